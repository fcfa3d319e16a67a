/*
 * decimal.h - exact sums and comparisons of decimal numbers that have different scales.
 *
 * A price is a signed number of 10^-18, which holds all that an event may state: |price| < 2^63
 * with a scale of 0 to 18 is below 2^123. A sum of sizes is kept as whole units and a rest, so that
 * it never overflows.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_BASE_DECIMAL_H
#define SLUICE_BASE_DECIMAL_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>

#define DECIMAL_SCALE_MAX  18u
#define DECIMAL_ONE        1000000000000000000ull
#define DECIMAL_TEXT_BYTES 64u

struct decimal_sum {
    unsigned __int128 whole;
    uint64_t part; /* of 10^-18, below DECIMAL_ONE */
};

static inline uint64_t decimal_power(unsigned n)
{
    static const uint64_t power[DECIMAL_SCALE_MAX + 1] = {
        1ull,
        10ull,
        100ull,
        1000ull,
        10000ull,
        100000ull,
        1000000ull,
        10000000ull,
        100000000ull,
        1000000000ull,
        10000000000ull,
        100000000000ull,
        1000000000000ull,
        10000000000000ull,
        100000000000000ull,
        1000000000000000ull,
        10000000000000000ull,
        100000000000000000ull,
        1000000000000000000ull,
    };

    assert(n <= DECIMAL_SCALE_MAX);
    return power[n];
}

/* price / 10^scale. */
static inline __int128 decimal_of(int64_t price, unsigned scale)
{
    return (__int128)price * (int64_t)decimal_power(DECIMAL_SCALE_MAX - scale);
}

/* The same for so many halves of 10^-scale, rounded half to even. */
static inline __int128 decimal_of_halves(__int128 halves, unsigned scale)
{
    return scale < DECIMAL_SCALE_MAX
               ? halves * (int64_t)(decimal_power(DECIMAL_SCALE_MAX - scale) / 2)
               : (halves >> 1) + ((halves & 3) == 3);
}

/* Adds size / 10^scale. */
static inline void decimal_add(struct decimal_sum *sum, uint64_t size, unsigned scale)
{
    uint64_t unit = decimal_power(scale);

    assert(sum->part < DECIMAL_ONE);
    sum->whole += scale == 0 ? size : size / unit;
    sum->part += scale == 0 ? 0 : size % unit * decimal_power(DECIMAL_SCALE_MAX - scale);
    if (sum->part >= DECIMAL_ONE) {
        sum->part -= DECIMAL_ONE;
        sum->whole++;
    }
}

static inline void decimal_join(struct decimal_sum *sum, const struct decimal_sum *more)
{
    assert(sum->part < DECIMAL_ONE && more->part < DECIMAL_ONE);
    sum->whole += more->whole;
    sum->part += more->part;
    if (sum->part >= DECIMAL_ONE) {
        sum->part -= DECIMAL_ONE;
        sum->whole++;
    }
}

/* As text without needless zeros: 187.5, -0.01, 3. Returns ret. */
const char *decimal_price_text(char ret[DECIMAL_TEXT_BYTES], __int128 price);
const char *decimal_sum_text(char ret[DECIMAL_TEXT_BYTES], const struct decimal_sum *sum);

#endif
