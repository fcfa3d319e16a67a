/*
 * bar_columns.h - the columns of an answer with bars, for all formats.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_EVENT_BAR_COLUMNS_H
#define SLUICE_EVENT_BAR_COLUMNS_H

#include "event/time_form.h"
#include "proto/admin.pb.h"

#define BAR_COLUMNS_MAX 9u

struct bar_column {
    const char *name;
    /* Times and counts are uint64_t. The others are text, and an empty decimal has no value. */
    enum { BAR_TIME, BAR_TEXT, BAR_DECIMAL, BAR_COUNT } kind;
    size_t offset;    /* in sluice_v1_QueryBar */
    bool is_quotient; /* it has been rounded, so it may be rounded further */
};

/* Returns the number of columns. */
unsigned bar_columns(const sluice_v1_QueryRequest *r,
                     const struct bar_column *ret[BAR_COLUMNS_MAX]);

/* The cell as text, which is in `made` or in the bar. */
const char *bar_column_text(char made[TEXT_TIME_BYTES_MAX], const struct bar_column *c,
                            const sluice_v1_QueryRequest *r, const sluice_v1_QueryBar *bar,
                            enum time_form times);

#endif
