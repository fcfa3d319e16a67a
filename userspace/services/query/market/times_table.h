/*
 * times_table.h - a user's table of symbols and times, as the left side of a join with quotes.
 * In memory, it has the form of QueryRequest.times (admin.proto).
 *
 * Thread:  any; no state.
 * Limits:  TIMES_ROWS_MAX rows, TIMES_BYTES_MAX bytes, and the symbols of a watch list.
 */
#ifndef SLUICE_QUERY_MARKET_TIMES_TABLE_H
#define SLUICE_QUERY_MARKET_TIMES_TABLE_H

#include "base/output/buffer.h"
#include "base/time/zone.h"
#include "import/input.h"
#include "net/watch_list.h"

#define TIMES_ROWS_MAX    500000u
#define TIMES_ERROR_BYTES 256u

struct times_row {
    uint64_t time_ns;
    const uint8_t *symbol;
    uint8_t bytes;
};

/* Where times_table_read() puts the table. The caller owns all of it, also after an error. */
struct times_table {
    struct buffer *rows;
    struct watch_list *watch;        /* gets their symbols; watch_list_end() is still due */
    sluice_v1_QueryRequest *request; /* gets their range */
};

/* Reads CSV with a header. zone: of the times that have none, or NULL. Returns 0, or a negative
 * errno with a sentence. */
int times_table_read(struct times_table to, const struct input *in, const struct zone *zone,
                     char error[TIMES_ERROR_BYTES]);

/* Takes the row at *at, and moves on. False: the bytes there are no row. */
bool times_table_next(const struct buffer *rows, size_t *at, struct times_row *ret);

#endif
