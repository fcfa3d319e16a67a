/*
 * turnover.c - see turnover.h.
 */
#include "query/bars/turnover.h"

void turnover_add(struct turnover *t, __int128 price, uint64_t size, unsigned size_scale)
{
    const unsigned __int128 amount =
        (unsigned __int128)size * decimal_power(DECIMAL_SCALE_MAX - size_scale);

    t->sum += (_BitInt(320))price * amount;
}

__int128 turnover_average(const struct turnover *t, const struct decimal_sum *volume)
{
    const _BitInt(320) divisor = (_BitInt(320))volume->whole * DECIMAL_ONE + volume->part;
    const _BitInt(320) dividend = t->sum < 0 ? -t->sum : t->sum;
    const __int128 quotient = (__int128)(dividend / divisor);
    const _BitInt(320) rest = dividend - divisor * quotient, lack = divisor - rest;
    const __int128 rounded = quotient + (rest > lack || (rest == lack && quotient % 2 != 0));

    return t->sum < 0 ? -rounded : rounded;
}
