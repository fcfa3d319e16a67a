/*
 * numbers_avx512.c - unpacks eight numbers at a time, with AVX-512.
 */
#include "cluster/columns/numbers.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define LANES           8
#define EACH_LANE(f, x) f(0, x), f(1, x), f(2, x), f(3, x), f(4, x), f(5, x), f(6, x), f(7, x)
#define TARGET          __attribute__((target("avx512vbmi,avx512bw,avx512dq")))
#include "cluster/columns/numbers_lanes.h"

#define OFFSET(i, offset) (offset)[(i) / 2]

INLINE lanes spread(const uint8_t *from, const size_t offset[LANES / 2], lanes order)
{
    order += (lanes){ EACH_LANE(OFFSET, offset) } * 0x0101010101010101u;
    return (lanes)_mm512_permutexvar_epi8((__m512i)order, _mm512_loadu_si512(from));
}

/* Processors with VBMI are new enough to keep their clock for these instructions. */
static bool works(void)
{
    return __builtin_cpu_supports("avx512vbmi") && __builtin_cpu_supports("avx512bw") &&
           __builtin_cpu_supports("avx512dq");
}

const struct numbers_loops numbers_avx512 = { works, get_codes, get_values, get_sums };
#endif
