/*
 * parquet_footer.h - reads the null counts from the footer of a file that parquet.h has written.
 *
 * Thread:  any; nothing is allocated.
 * Errors:  -EBADMSG: these bytes are no such footer.
 */
#ifndef SLUICE_TABLE_PARQUET_PARQUET_FOOTER_H
#define SLUICE_TABLE_PARQUET_PARQUET_FOOTER_H

#include "table/columns/column.h"

#define PARQUET_TRAILER_BYTES 8u /* after the footer: its length, and "PAR1" */

struct parquet_nulls {
    uint64_t rows;
    unsigned leaves; /* the columns that have no children */
    struct {
        uint64_t id, nulls;
    } leaf[3 * COLUMNS_MAX];
};

int parquet_footer_bytes(const uint8_t trailer[PARQUET_TRAILER_BYTES], uint32_t *ret);
int parquet_footer_nulls(const void *footer, size_t bytes, struct parquet_nulls *ret);

#endif
