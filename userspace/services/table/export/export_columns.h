/*
 * export_columns.h - finds the columns of an answer: those that the user names, or the usual ones.
 *
 * Case and underscores make no difference in a name, so bid_price and bidPrice are the same in
 * every format. A column is called as the user has spelled it.
 *
 * Thread:  any.  Errors:  -EINVAL with a sentence.
 */
#ifndef SLUICE_TABLE_EXPORT_EXPORT_COLUMNS_H
#define SLUICE_TABLE_EXPORT_EXPORT_COLUMNS_H

#include "event/event_message.h"
#include "table/export/export.h"

struct export_columns {
    struct event_reading reading; /* `chosen` borrows it */
    /* For events as Parquet or Arrow, `at` is an enum event_column. */
    struct rows_columns chosen;
    char names[EXPORT_COLUMNS_BYTES];
    struct offsets offsets;                       /* n is 0 in an answer without markouts */
    char made[ROWS_COLUMNS_MAX][ROWS_PATH_BYTES]; /* the names of columns that have several parts */
};

static inline bool export_has_books(const sluice_v1_QueryRequest *r)
{
    return r->market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME;
}

/* For events as text without options->columns, none are chosen. */
int export_columns_find(struct export_columns *ret, const struct export_options *options,
                        sluice_v1_QueryRequest *request, char error[EXPORT_ERROR_BYTES]);

#endif
