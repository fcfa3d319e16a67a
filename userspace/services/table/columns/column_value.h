/*
 * column_value.h - fits decimals, times and text into the types of columns, and says when that
 * changes them.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_TABLE_COLUMNS_COLUMN_VALUE_H
#define SLUICE_TABLE_COLUMNS_COLUMN_VALUE_H

#include "base/decimal.h"
#include "table/columns/column_batch.h"

/* digits / 10^dropped, rounded half to even. Sets *inexact if there was a rest. */
__int128 column_rounded(__int128 digits, unsigned dropped, bool *inexact);

/* digits / 10^scale in units of 10^-decimals. Digits of 64 bits always fit into a column. */
static inline __int128 column_scaled(__int128 digits, unsigned scale, unsigned decimals,
                                     bool *inexact)
{
    return scale <= decimals ? digits * decimal_power(decimals - scale)
                             : column_rounded(digits, scale - decimals, inexact);
}

/* The same for a sum. Returns 0, or -ERANGE if it has too many digits for a column. */
int column_sum(const struct decimal_sum *sum, unsigned decimals, __int128 *ret, bool *inexact);

/* Divides many numbers by the same power of ten. */
struct column_divisor {
    unsigned dropped;
    int64_t unit;     /* 10^dropped */
    uint64_t inverse; /* of 5^dropped, modulo 2^64 */
};

struct column_divisor column_divisor_of(unsigned dropped);

/* As column_rounded(). A quotient of 64 bits without a rest takes two multiplications, and no
 * division (Granlund and Montgomery, "Division by invariant integers", section 9). */
static inline __int128 column_divided(__int128 digits, const struct column_divisor *by,
                                      bool *inexact)
{
    const int64_t exact = (int64_t)((uint64_t)(digits >> (by->dropped & 63)) * by->inverse);

    return (__int128)exact * by->unit == digits ? exact
                                                : column_rounded(digits, by->dropped, inexact);
}

/* Puts a time into the batch's next row. False: it is after 2262, where nanoseconds end. */
static inline bool column_put_time(const struct column_batch *b, struct column_vector *v,
                                   uint64_t ns)
{
    if (b->schema.nanoseconds && ns > INT64_MAX)
        return false;
    column_put_long(v, b->rows, (int64_t)(b->schema.nanoseconds ? ns : ns / 1000));
    return true;
}

/* Puts U+FFFD in the place of each byte that is not UTF-8. Returns whether there was none. */
bool column_put_any_text(struct column_vector *v, uint32_t row, const void *text, size_t bytes);

#endif
