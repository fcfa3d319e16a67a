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

__int128 turnover_average(const struct turnover *t, const struct decimal_sum *volume)
{
    struct turnover rest = is_negative(*t) ? minus(wide(0), *t) : *t, divisor = wide(volume->part);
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
    if (is_negative(minus(divisor, rest)) ||
        (quotient % 2 != 0 && !is_negative(minus(rest, divisor))))
        quotient++;
    return is_negative(*t) ? -quotient : quotient;
}
