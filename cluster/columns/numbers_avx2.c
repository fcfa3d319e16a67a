/*
 * numbers_avx2.c - unpacks four numbers at a time, with AVX2.
 */
#include "cluster/columns/numbers.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define LANES           4
#define EACH_LANE(f, x) f(0, x), f(1, x), f(2, x), f(3, x)
#define TARGET          __attribute__((target("avx2")))
#include "cluster/columns/numbers_lanes.h"

INLINE lanes spread(const uint8_t *from, const size_t offset[LANES / 2], lanes order)
{
    const __m256i bytes =
        _mm256_loadu2_m128i((const void *)(from + offset[1]), (const void *)(from + offset[0]));

    return (lanes)_mm256_shuffle_epi8(bytes, (__m256i)order);
}

static bool works(void) { return __builtin_cpu_supports("avx2"); }

const struct numbers_loops numbers_avx2 = { works, get_codes, get_values, get_sums };
#endif
