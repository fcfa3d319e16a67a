/*
 * decimal.c - see decimal.h.
 */
#include "base/decimal.h"

#include <string.h>

static const char *put(char ret[DECIMAL_TEXT_BYTES], bool negative, unsigned __int128 whole,
                       uint64_t part)
{
    char text[DECIMAL_TEXT_BYTES];
    size_t at = sizeof text;
    unsigned decimals = DECIMAL_SCALE_MAX;

    assert(part < DECIMAL_ONE);
    text[--at] = '\0';
    for (; part > 0 && part % 10 == 0; part /= 10)
        decimals--;
    for (; part > 0 || (decimals > 0 && text[at] != '\0'); part /= 10, decimals--)
        text[--at] = (char)('0' + part % 10);
    if (text[at] != '\0')
        text[--at] = '.';
    do {
        text[--at] = (char)('0' + (unsigned)(whole % 10));
        whole /= 10;
    } while (whole > 0);
    if (negative)
        text[--at] = '-';
    memcpy(ret, text + at, sizeof text - at);
    return ret;
}

const char *decimal_price_text(char ret[DECIMAL_TEXT_BYTES], __int128 price)
{
    unsigned __int128 p = price < 0 ? -(unsigned __int128)price : (unsigned __int128)price;

    return put(ret, price < 0, p / DECIMAL_ONE, (uint64_t)(p % DECIMAL_ONE));
}

const char *decimal_sum_text(char ret[DECIMAL_TEXT_BYTES], const struct decimal_sum *sum)
{
    return put(ret, false, sum->whole, sum->part);
}
