/*
 * digits.h - writes decimal numbers eight digits at a time, for answers with millions of them.
 *
 * Each function returns the end of its text, which is not terminated. It may overwrite
 * DIGITS_SLACK_BYTES after that end.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_BASE_DIGITS_H
#define SLUICE_BASE_DIGITS_H

#include <string.h>

#include "base/decimal.h"

#define DIGITS_SLACK_BYTES 8u
#define DIGITS_NUMBER_MAX  21u /* the bytes of digits_put_scaled() */
#define DIGITS_EIGHT       100000000u
#define DIGITS_ZEROS       0x3030303030303030u

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the first digit is the lowest byte");

/* The digits of a number below 10^8, as bytes from 0 to 9. It divides two lanes by 100, and then
 * four lanes by 10, each with one multiplication. */
static inline uint64_t digits_split(uint32_t n)
{
    const uint64_t fours = n / 10000 | (uint64_t)(n % 10000) << 32;
    const uint64_t hundreds = fours * 10486 >> 20 & 0x0000007f0000007fu;
    const uint64_t twos = hundreds | (fours - 100 * hundreds) << 16;
    const uint64_t tens = twos * 103 >> 10 & 0x000f000f000f000fu;

    return tens | (twos - 10 * tens) << 8;
}

/* Writes the first n of the digits that digits_split() has made. */
static inline char *digits_store(char *to, uint64_t digits, unsigned n)
{
    digits |= DIGITS_ZEROS;
    memcpy(to, &digits, sizeof digits);
    return to + n;
}

/* With zeros in front. */
static inline char *digits_put_eight(char *to, uint32_t n)
{
    return digits_store(to, digits_split(n), 8);
}

/* Writes the point, and then the digits of a fraction without its last zeros; for 0 nothing. */
static inline char *digits_store_fraction(char *to, uint64_t digits)
{
    *to = '.';
    digits_store(to + 1, digits, 8);
    return to + (digits != 0 ? 9 - (unsigned)__builtin_clzll(digits) / 8 : 0);
}

/* Writes whole + part / 10^18 in its shortest form. */
char *digits_put_parts(char *to, unsigned __int128 whole, uint64_t part);

/* The same for a price of decimal.h. */
char *digits_put_price(char *to, __int128 price);

/* The slow way of digits_put_scaled(). */
char *digits_put_long(char *to, uint64_t n, unsigned scale);

/* Writes n / 10^scale in its shortest form: 187.5, 0.01, 300. The scale is at most 18. */
__attribute__((always_inline)) static inline char *digits_put_scaled(char *to, uint64_t n,
                                                                     unsigned scale)
{
    if (__builtin_expect(n >= DIGITS_EIGHT || scale >= 8, 0))
        return digits_put_long(to, n, scale);
    const uint64_t digits = digits_split((uint32_t)n);
    const unsigned zeros = (unsigned)__builtin_ctzll(digits | 1ull << 8 * (7 - scale)) / 8;

    to = digits_store(to, digits >> 8 * zeros, 8 - scale - zeros);
    return scale > 0 ? digits_store_fraction(to, digits >> 8 * (8 - scale)) : to;
}

#endif
