/*
 * decimal.c - writes decimal numbers as text: see decimal.h and digits.h.
 */
#include "base/decimal.h"

#include "base/digits.h"

static_assert(DECIMAL_TEXT_BYTES >= 39 + 1 + DECIMAL_SCALE_MAX + 1, "a sum fits");

static char *put_whole(char *to, unsigned __int128 whole)
{
    if (whole < DIGITS_EIGHT)
        return digits_put_scaled(to, (uint64_t)whole, 0);
    const unsigned __int128 high =
        whole <= UINT64_MAX ? (uint64_t)whole / DIGITS_EIGHT : whole / DIGITS_EIGHT;

    return digits_put_eight(put_whole(to, high), (uint32_t)(whole - high * DIGITS_EIGHT));
}

char *digits_put_parts(char *to, unsigned __int128 whole, uint64_t part)
{
    const uint64_t ten_digits = 100ull * DIGITS_EIGHT, rest = part % ten_digits;
    const uint64_t first = digits_split((uint32_t)(part / ten_digits));

    assert(part < DECIMAL_ONE);
    to = put_whole(to, whole);
    if (rest == 0)
        return digits_store_fraction(to, first);
    *to++ = '.';
    to = digits_store(to, first, 8);
    *to++ = (char)('0' + rest / DIGITS_EIGHT / 10);
    *to++ = (char)('0' + rest / DIGITS_EIGHT % 10);
    to = digits_put_eight(to, (uint32_t)(rest % DIGITS_EIGHT));
    while (to[-1] == '0')
        to--;
    return to;
}

char *digits_put_long(char *to, uint64_t n, unsigned scale)
{
    const uint64_t unit = decimal_power(scale);

    return digits_put_parts(to, n / unit, n % unit * decimal_power(DECIMAL_SCALE_MAX - scale));
}

char *digits_put_price(char *to, __int128 price)
{
    const unsigned __int128 all = price < 0 ? -(unsigned __int128)price : (unsigned __int128)price;
    const unsigned __int128 whole = all / DECIMAL_ONE;

    *to = '-';
    return digits_put_parts(to + (price < 0), whole, (uint64_t)(all - whole * DECIMAL_ONE));
}

const char *decimal_price_text(char ret[DECIMAL_TEXT_BYTES], __int128 price)
{
    *digits_put_price(ret, price) = '\0';
    return ret;
}

const char *decimal_sum_text(char ret[DECIMAL_TEXT_BYTES], const struct decimal_sum *sum)
{
    *digits_put_parts(ret, sum->whole, sum->part) = '\0';
    return ret;
}
