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

/* The same for a plain decimal text with at most 18 decimals. Returns 0, -ERANGE if it has too many
 * digits for a column, or -EBADMSG. */
int column_decimal_read(const char *text, unsigned decimals, __int128 *ret, bool *rounded);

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
