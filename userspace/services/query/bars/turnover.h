/*
 * turnover.h - the exact sum of prices times sizes, and the average price that follows from it.
 *
 * A price and a size in 10^-18 are each below 2^124, so 320 bits hold the sum of 2^64 products.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_STORE_BARS_TURNOVER_H
#define SLUICE_STORE_BARS_TURNOVER_H

#include "base/decimal.h"

#define TURNOVER_WORDS 5u

struct turnover {
    uint64_t word[TURNOVER_WORDS]; /* of 10^-36, in two's complement, the lowest first */
};

/* price: of 10^-18. */
void turnover_add(struct turnover *t, __int128 price, uint64_t size, unsigned size_scale);

/* volume: the sum of the sizes, above 0. Returns a price of 10^-18, rounded half to even. */
__int128 turnover_average(const struct turnover *t, const struct decimal_sum *volume);

#endif
