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

int column_decimal_read(const char *text, unsigned decimals, __int128 *ret, bool *rounded)
{
    const __int128 end = (__int128)DECIMAL_ONE * DECIMAL_ONE * 100; /* has 39 digits */
    const char *whole = text + (text[0] == '-');
    const size_t digits = strspn(whole, "0123456789");
    const char *fraction = whole + digits + (whole[digits] == '.');
    const size_t scale = strspn(fraction, "0123456789");
    __int128 value = 0, rest;

    if (digits == 0 || scale > DECIMAL_SCALE_MAX || fraction[scale] != '\0')
        return -EBADMSG;
    if (digits + decimals > COLUMN_PRECISION)
        return -ERANGE;
    for (size_t i = 0; i < digits; i++)
        value = 10 * value + (whole[i] - '0');
    rest = value % 2; /* without decimals, it decides which neighbour is even */
    value -= rest;
    for (size_t i = 0; i < scale; i++)
        rest = 10 * rest + (fraction[i] - '0');
    value =
        value * decimal_power(decimals) + column_scaled(rest, (unsigned)scale, decimals, rounded);
    if (value >= end)
        return -ERANGE;
    *ret = text[0] == '-' ? -value : value;
    return 0;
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
