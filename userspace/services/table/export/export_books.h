/*
 * export_books.h - writes a book as rows, one for each level, with the bid beside the ask.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_TABLE_EXPORT_EXPORT_BOOKS_H
#define SLUICE_TABLE_EXPORT_EXPORT_BOOKS_H

#include <sys/param.h>

#include "event/rows.h"
#include "query/market/book_out.h"
#include "table/columns/column_value.h"

enum book_column {
    BOOK_COLUMN_TIME,
    BOOK_COLUMN_TIME_NS, /* for Parquet, whose times have only microseconds */
    BOOK_COLUMN_SYMBOL,
    BOOK_COLUMN_SOURCE,
    BOOK_COLUMN_VENUE,
    BOOK_COLUMN_LEVEL,
    BOOK_COLUMN_BID_PRICE,
    BOOK_COLUMN_BID_SIZE,
    BOOK_COLUMN_BID_ORDERS,
    BOOK_COLUMN_ASK_PRICE,
    BOOK_COLUMN_ASK_SIZE,
    BOOK_COLUMN_ASK_ORDERS,
    BOOK_COLUMN_DOUBTFUL,
    BOOK_COLUMNS
};

extern const struct book_column_kind {
    const char *name, *text_name; /* the second is for JSON and CSV */
    enum column_type type;
    int width; /* in a table for people */
} book_columns[BOOK_COLUMNS];

/* An empty book has one row without prices. */
static inline uint32_t export_books_rows(const struct book_out *b)
{
    return MAX(MAX(b->levels[BOOK_BIDS], b->levels[BOOK_ASKS]), 1u);
}

/* Appends a book's rows, or without a book the head of an aligned table. Returns 0 or -ENOMEM. */
int export_books_text(struct rows *r, const struct book_out *b, bool is_aligned);
/* Adds the rows from `from` on and before `to` to a batch. Returns whether it has rounded. */
bool export_books_put(struct column_batch *batch, const struct rows_columns *chosen,
                      const struct column_divisor *of_prices, const struct book_out *b,
                      uint32_t from, uint32_t to);

#endif
