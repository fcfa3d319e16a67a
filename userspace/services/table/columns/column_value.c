/*
 * column_value.c - rounds decimals, and mends text that is not UTF-8.
 */
#include "table/columns/column_value.h"

#include <errno.h>

#include "base/utf8.h"

#define REPLACEMENT "\xef\xbf\xbd"

__int128 column_rounded(__int128 digits, unsigned dropped, bool *inexact)
{
    const uint64_t unit = decimal_power(dropped);
    const unsigned __int128 all = (unsigned __int128)(digits < 0 ? -digits : digits);
    unsigned __int128 whole = all / unit;
    const uint64_t rest = (uint64_t)(all - whole * unit);

    *inexact |= rest != 0;
    whole += 2 * rest > unit || (2 * rest == unit && whole % 2 == 1);
    return digits < 0 ? -(__int128)whole : (__int128)whole;
}

int column_sum(const struct decimal_sum *sum, unsigned decimals, __int128 *ret, bool *inexact)
{
    const unsigned __int128 end = (unsigned __int128)DECIMAL_ONE * DECIMAL_ONE * 100; /* 10^38 */
    /* Without decimals, the last whole digit decides which neighbour is even. */
    const unsigned odd = sum->part != 0 && sum->whole % 2 == 1;
    unsigned __int128 value;

    if (__builtin_mul_overflow(sum->whole - odd, decimal_power(decimals), &value) || value >= end)
        return -ERANGE;
    if (sum->part != 0)
        value += (unsigned __int128)column_rounded(odd * DECIMAL_ONE + sum->part,
                                                   DECIMAL_SCALE_MAX - decimals, inexact);
    if (value >= end)
        return -ERANGE;
    *ret = (__int128)value;
    return 0;
}

struct column_divisor column_divisor_of(unsigned dropped)
{
    const uint64_t inverse_of_5 = 0xcccccccccccccccd;
    struct column_divisor by = { dropped, (int64_t)decimal_power(dropped), 1 };

    for (unsigned i = 0; i < dropped; i++)
        by.inverse *= inverse_of_5;
    return by;
}

bool column_put_any_text(struct column_vector *v, uint32_t row, const void *text, size_t bytes)
{
    const uint8_t *from = text;
    size_t wrong = 0, n;
    uint8_t *to;

    if (utf8_valid(text, bytes)) {
        column_put_text(v, row, text, bytes);
        return true;
    }

    for (size_t at = 0; at < bytes; at += n + (n == 0)) {
        n = utf8_bytes(from + at, bytes - at);
        wrong += n == 0;
    }
    to = column_put_room(v, row, bytes + wrong * (strlen(REPLACEMENT) - 1));
    for (size_t at = 0; to != NULL && at < bytes; at += n + (n == 0)) {
        n = utf8_bytes(from + at, bytes - at);
        to = n > 0 ? mempcpy(to, from + at, n) : mempcpy(to, REPLACEMENT, strlen(REPLACEMENT));
    }
    return false;
}
