/*
 * turnover.c - adds, multiplies and divides numbers of 320 bits, word by word.
 */
#include "query/bars/turnover.h"

#define QUOTIENT_BITS 125u

static struct turnover wide(__int128 v)
{
    const uint64_t sign = v < 0 ? UINT64_MAX : 0;

    return (struct turnover){ { (uint64_t)v, (uint64_t)(v >> 64), sign, sign, sign } };
}

/* *sum += a * b */
static void add_product(struct turnover *sum, struct turnover a, uint64_t b)
{
    unsigned __int128 carry = 0;

    for (unsigned i = 0; i < TURNOVER_WORDS; i++) {
        carry += (unsigned __int128)a.word[i] * b + sum->word[i];
        sum->word[i] = (uint64_t)carry;
        carry >>= 64;
    }
}

static struct turnover times(struct turnover a, uint64_t b)
{
    struct turnover product = { 0 };

    add_product(&product, a, b);
    return product;
}

static struct turnover minus(struct turnover a, struct turnover b)
{
    bool borrow = false;

    for (unsigned i = 0; i < TURNOVER_WORDS; i++) {
        const unsigned __int128 rest = (unsigned __int128)a.word[i] - b.word[i] - borrow;

        a.word[i] = (uint64_t)rest;
        borrow = rest >> 64 != 0;
    }
    return a;
}

static struct turnover half(struct turnover a)
{
    for (unsigned i = 0; i < TURNOVER_WORDS; i++)
        a.word[i] = a.word[i] >> 1 | (i + 1 < TURNOVER_WORDS ? a.word[i + 1] << 63 : 0);
    return a;
}

static bool is_negative(struct turnover a) { return a.word[TURNOVER_WORDS - 1] >> 63 != 0; }

void turnover_add(struct turnover *t, __int128 price, uint64_t size, unsigned size_scale)
{
    add_product(t, times(wide(price), size), decimal_power(DECIMAL_SCALE_MAX - size_scale));
}

/* *a /= divisor. Returns the rest. */
static uint64_t divide(struct turnover *a, uint64_t divisor)
{
    uint64_t rest = 0;

    for (unsigned i = TURNOVER_WORDS; i-- > 0;) {
        const unsigned __int128 part = (unsigned __int128)rest << 64 | a->word[i];

        a->word[i] = part >= divisor ? (uint64_t)(part / divisor) : 0;
        rest = (uint64_t)part - a->word[i] * divisor;
    }
    return rest;
}

/* Divides by a volume of `digits` times `unit`, which is a power of ten. */
static __int128 divide_by_words(struct turnover t, uint64_t digits, uint64_t unit)
{
    const uint64_t rest_of_unit = divide(&t, unit);
    const unsigned __int128 rest = (unsigned __int128)divide(&t, digits) * unit + rest_of_unit;
    const unsigned __int128 divisor = (unsigned __int128)digits * unit;
    const __int128 quotient = (__int128)((unsigned __int128)t.word[1] << 64 | t.word[0]);

    return quotient + (2 * rest > divisor || (2 * rest == divisor && quotient % 2 != 0));
}

static __int128 divide_by_bits(struct turnover rest, const struct decimal_sum *volume)
{
    struct turnover divisor = wide(volume->part);
    __int128 quotient = 0;

    add_product(&divisor, wide((__int128)volume->whole), DECIMAL_ONE);
    divisor = times(times(divisor, 1ull << 63), 1ull << (QUOTIENT_BITS - 63));
    for (unsigned i = 0; i < QUOTIENT_BITS; i++) {
        struct turnover less;

        divisor = half(divisor);
        less = minus(rest, divisor);
        quotient = 2 * quotient + !is_negative(less);
        if (!is_negative(less))
            rest = less;
    }
    rest = times(rest, 2);
    return quotient + (is_negative(minus(divisor, rest)) ||
                       (quotient % 2 != 0 && !is_negative(minus(rest, divisor))));
}

/* The digits of nearly any volume fit into one word. */
__int128 turnover_average(const struct turnover *t, const struct decimal_sum *volume)
{
    const struct turnover amount = is_negative(*t) ? minus(wide(0), *t) : *t;
    unsigned scale = 0;

    while (volume->part % decimal_power(DECIMAL_SCALE_MAX - scale) != 0)
        scale += 3;
    const uint64_t unit = decimal_power(DECIMAL_SCALE_MAX - scale);
    const unsigned __int128 digits = volume->whole * decimal_power(scale) + volume->part / unit;
    const __int128 average = volume->whole <= UINT64_MAX && digits <= UINT64_MAX
                                 ? divide_by_words(amount, (uint64_t)digits, unit)
                                 : divide_by_bits(amount, volume);

    return is_negative(*t) ? -average : average;
}
