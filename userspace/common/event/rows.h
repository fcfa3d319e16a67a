/*
 * rows.h - the answer to a query as JSON, one object a line, or as CSV: events, counts and bars.
 *
 * ROWS_CSV guards text against spreadsheets (base/output/formula_guard.h), and ROWS_CSV_VERBATIM
 * does not. `sluice send --csv` reads the events of both back. So that it takes no apostrophe off a
 * text that only looks guarded, such a row has `true` in the column `verbatim`.
 *
 * Thread:  any.
 * Memory:  600 KiB of the stack.
 * Errors:  -EIO: the stream refused; -EBADMSG: the bytes are no event.
 */
#ifndef SLUICE_EVENT_ROWS_H
#define SLUICE_EVENT_ROWS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "event/bar_out.h"
#include "event/time_form.h"
#include "proto/admin.pb.h"

#define ROWS_GROUP_BYTES 40u
#define ROWS_COLUMNS_MAX 96u
#define ROWS_OF_QUOTE    128u /* added to a member's number: it is that of a trade's quote */

/* The last two are JSON with the events in another shape: see event_json.h. */
enum rows_format { ROWS_JSON, ROWS_CSV, ROWS_CSV_VERBATIM, ROWS_ENVELOPE, ROWS_ORIGINAL };

enum { ROWS_COUNT_GROUP, ROWS_COUNT_EVENTS };

/* A choice of columns. For events `at` is the number of a member, for bars the place in
 * bar_columns(), and for counts one of the two above. The names need no quotes or escapes. */
struct rows_columns {
    unsigned n;
    uint8_t at[ROWS_COLUMNS_MAX];
    const char *name[ROWS_COLUMNS_MAX];
    enum time_form times; /* of all columns that have times */
};

static inline bool rows_are_counts(const sluice_v1_QueryRequest *r)
{
    return r->what >= sluice_v1_QueryRequest_What_COUNT &&
           r->what <= sluice_v1_QueryRequest_What_BY_MINUTE;
}

/* The names of the columns, if the format has such a line. Events may have no columns chosen here
 * and below, and then have all. */
void rows_head(FILE *out, enum rows_format format, const struct rows_columns *columns);

/* Writes an event with its enrichment, which may be in separate memory (enrichment_bytes 0: it is
 * not). quote: the bytes for columns with ROWS_OF_QUOTE; there may be none. */
int rows_event(FILE *out, enum rows_format format, const struct rows_columns *columns,
               const void *event, size_t event_bytes, const void *enrichment,
               size_t enrichment_bytes, const void *quote, size_t quote_bytes,
               const char *(*type_name)(unsigned type));
int rows_count(FILE *out, enum rows_format format, const struct rows_columns *columns,
               sluice_v1_QueryRequest_What what, const sluice_v1_QueryCount *count,
               const char *(*type_name)(unsigned type));
int rows_bar(FILE *out, enum rows_format format, const struct rows_columns *columns,
             const sluice_v1_QueryRequest *request, const struct bar_out *bar);

/* What the counts are grouped by: "symbol"; NULL: by nothing. */
const char *rows_group_name(sluice_v1_QueryRequest_What what);
/* The name of one group. Returns ret, or a part of count. */
const char *rows_group(char ret[ROWS_GROUP_BYTES], sluice_v1_QueryRequest_What what,
                       const sluice_v1_QueryCount *count, enum time_form times,
                       const char *(*type_name)(unsigned type));

#endif
