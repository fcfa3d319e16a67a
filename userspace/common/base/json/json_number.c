/*
 * json_number.c - see json_number.h.
 */
#include "base/json/json_number.h"

#include <assert.h>

#define EXPONENT_MAX INT64_C(1000000000000) /* far above all that a pattern can have */

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static int64_t exponent_read(const char *at, const char *end)
{
    bool negative = false;
    int64_t e = 0;

    if (at == end)
        return 0;
    at++; /* the e */
    if (*at == '-' || *at == '+')
        negative = *at++ == '-';
    assert(end > at);
    for (; at < end && e < EXPONENT_MAX; at++)
        e = 10 * e + (*at - '0');
    return negative ? -e : e;
}

struct decimal decimal_read(const char *text, size_t bytes)
{
    const char *at = text, *end = text + bytes, *first = NULL, *last = NULL, *point = NULL;
    struct decimal d = { 0 };

    assert(bytes > 0);
    d.negative = *at == '-';
    for (at += d.negative; at < end && (is_digit(*at) || *at == '.'); at++) {
        if (*at == '.') {
            point = at;
        } else if (*at != '0') {
            first = first != NULL ? first : at;
            last = at;
        }
    }
    if (first == NULL)
        return (struct decimal){ 0 }; /* 0, -0, 0e9 */
    point = point != NULL ? point : at;
    d.digits = first;
    d.bytes = (uint32_t)(last - first) + 1;
    d.magnitude = (first < point ? point - first - 1 : point - first) + exponent_read(at, end);
    return d;
}

static int digits_compare(const struct decimal *a, const struct decimal *b)
{
    const char *x = a->digits, *x_end = x + a->bytes, *y = b->digits, *y_end = y + b->bytes;

    for (; x < x_end && y < y_end; x++, y++) {
        x += *x == '.';
        y += *y == '.';
        if (*x != *y)
            return *x < *y ? -1 : 1;
    }
    return (x < x_end) - (y < y_end); /* the last digit is not 0 */
}

int decimal_compare(const struct decimal *a, const struct decimal *b)
{
    int sign;

    if (a->bytes == 0 || b->bytes == 0) /* 0 is above what is negative, and below the rest */
        return (a->bytes > 0 ? (a->negative ? -1 : 1) : 0) -
               (b->bytes > 0 ? (b->negative ? -1 : 1) : 0);
    if (a->negative != b->negative)
        return a->negative ? -1 : 1;
    sign = a->negative ? -1 : 1;
    if (a->magnitude != b->magnitude)
        return a->magnitude < b->magnitude ? -sign : sign;
    return sign * digits_compare(a, b);
}

__int128 decimal_units(const struct decimal *d, unsigned scale, bool *ret_is_exact)
{
    const char *at = d->digits;
    uint32_t left = d->bytes;
    __int128 n = 0;

    for (int64_t place = d->magnitude + scale; d->bytes > 0 && place >= 0; place--) {
        if (n >= DECIMAL_UNITS_MAX / 10) {
            *ret_is_exact = false;
            return d->negative ? -DECIMAL_UNITS_MAX : DECIMAL_UNITS_MAX;
        }
        n *= 10;
        if (left > 0 && *at == '.')
            at++, left--;
        if (left > 0)
            n += *at++ - '0', left--;
    }
    *ret_is_exact = left == 0;
    return d->negative ? -n - (left > 0) : n;
}
