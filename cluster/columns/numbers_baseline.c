/*
 * numbers_baseline.c - unpacks two numbers at a time, with the instructions that the whole program
 * needs anyway: NEON on arm64, and SSE4.2 on amd64.
 */
#if defined(__x86_64__)
#include <tmmintrin.h>
#else
#include <arm_neon.h>
#endif

#define LANES           2
#define EACH_LANE(f, x) f(0, x), f(1, x)
#define TARGET
#include "cluster/columns/numbers_lanes.h"

INLINE lanes spread(const uint8_t *from, const size_t offset[LANES / 2], lanes order)
{
#if defined(__x86_64__)
    return (lanes)_mm_shuffle_epi8(_mm_loadu_si128((const void *)(from + *offset)), (__m128i)order);
#else
    return (lanes)vqtbl1q_u8(vld1q_u8(from + *offset), (uint8x16_t)order);
#endif
}

static bool works(void) { return true; }

const struct numbers_loops numbers_baseline = { works, get_codes, get_values, get_sums };
