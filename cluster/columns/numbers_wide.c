/*
 * numbers_wide.c - the two steps of unpacking numbers, for eight at a time with AVX-512.
 */
#include "cluster/columns/numbers_wide.h"

#include <assert.h>

#if defined(__x86_64__)
#include <immintrin.h>

/* Processors with VBMI are new enough to keep their clock for these instructions. */
#define WIDE __attribute__((target("avx512vbmi,avx512bw,avx512dq")))

bool numbers_wide_works(void)
{
    return __builtin_cpu_supports("avx512vbmi") && __builtin_cpu_supports("avx512bw") &&
           __builtin_cpu_supports("avx512dq");
}

static inline __mmask8 rows_from(uint32_t first, uint32_t n)
{
    return (__mmask8)(n - first < 8 ? (1u << (n - first)) - 1 : 0xff);
}

/* Eight codes fill `width` bytes. Each lane gets the 8 bytes at which its code begins. */
WIDE void numbers_wide_codes(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret)
{
    const __m512i bit =
        _mm512_mullo_epi64(_mm512_setr_epi64(0, 1, 2, 3, 4, 5, 6, 7), _mm512_set1_epi64(width));
    const __m512i byte =
        _mm512_add_epi64(_mm512_mullo_epi64(_mm512_srli_epi64(bit, 3), _mm512_set1_epi8(1)),
                         _mm512_set1_epi64(0x0706050403020100));
    const __m512i shift = _mm512_and_si512(bit, _mm512_set1_epi64(7));
    const __m512i mask = _mm512_set1_epi64((int64_t)numbers_mask(width));
    size_t left = (n * width + 7) / 8;

    assert(width <= 64);
    for (uint32_t i = 0; i < n; i += 8, from += width, left -= width) {
        const __m512i bytes = left >= 64 ? _mm512_loadu_si512(from)
                                         : _mm512_maskz_loadu_epi8((1ull << left) - 1, from);
        const __m512i code = _mm512_srlv_epi64(_mm512_permutexvar_epi8(byte, bytes), shift);

        _mm512_mask_storeu_epi64(ret + i, rows_from(i, n), _mm512_and_si512(code, mask));
    }
}

/* Rising steps add up modulo range + 1. The second value wraps if the sum is in range. */
WIDE __attribute__((always_inline)) static inline __m512i add(enum numbers_form form, __m512i a,
                                                              __m512i b, __m512i modulus)
{
    const __m512i sum = _mm512_add_epi64(a, b);

    return form == NUMBERS_RISING_STEPS ? _mm512_min_epu64(sum, _mm512_sub_epi64(sum, modulus))
                                        : sum;
}

WIDE __attribute__((always_inline)) static inline void
get_numbers(enum numbers_form form, const struct numbers *head, uint32_t n, uint64_t *code)
{
    const __m512i zero = _mm512_setzero_si512(), one = _mm512_set1_epi64(1);
    const __m512i lowest = _mm512_set1_epi64((int64_t)head->lowest);
    const __m512i unit = _mm512_set1_epi64((int64_t)head->unit);
    const __m512i range = _mm512_set1_epi64((int64_t)head->range);
    const __m512i modulus = _mm512_add_epi64(range, one);
    __m512i before = zero; /* the sum of all earlier steps, in each lane */

    for (uint32_t i = 0; i < n; i += 8) {
        const __mmask8 rows = rows_from(i, n);
        __m512i x = _mm512_maskz_loadu_epi64(rows, code + i);

        if (form == NUMBERS_SIGNED_STEPS)
            x = _mm512_xor_si512(_mm512_srli_epi64(x, 1),
                                 _mm512_sub_epi64(zero, _mm512_and_si512(x, one)));
        if (form != NUMBERS_PLAIN) {
            x = add(form, x, _mm512_alignr_epi64(x, zero, 7), modulus);
            x = add(form, x, _mm512_alignr_epi64(x, zero, 6), modulus);
            x = add(form, x, _mm512_alignr_epi64(x, zero, 4), modulus);
            const __m512i all = _mm512_permutexvar_epi64(_mm512_set1_epi64(7), x);

            x = add(form, x, before, modulus);
            before = add(form, before, all, modulus);
        }
        x = _mm512_mullo_epi64(_mm512_min_epu64(x, range), unit);
        _mm512_mask_storeu_epi64(code + i, rows, _mm512_add_epi64(x, lowest));
    }
}

WIDE void numbers_wide_values(enum numbers_form form, const struct numbers *head, uint32_t n,
                              uint64_t *code)
{
    if (form == NUMBERS_PLAIN)
        get_numbers(NUMBERS_PLAIN, head, n, code);
    else if (form == NUMBERS_SIGNED_STEPS)
        get_numbers(NUMBERS_SIGNED_STEPS, head, n, code);
    else
        get_numbers(NUMBERS_RISING_STEPS, head, n, code);
}
#else
bool numbers_wide_works(void) { return false; }

void numbers_wide_codes(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret)
{
    assert(numbers_wide_works());
}

void numbers_wide_values(enum numbers_form form, const struct numbers *head, uint32_t n,
                         uint64_t *code)
{
    assert(numbers_wide_works());
}
#endif
