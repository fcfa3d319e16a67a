/*
 * rows.h - the answer to a query as JSON, one object a line, or as CSV: events, counts and bars.
 *
 * ROWS_CSV guards text against spreadsheets (base/output/formula_guard.h), and ROWS_CSV_VERBATIM
 * does not. `sluice send --csv` reads the events of both back. So that it takes no apostrophe off a
 * text that only looks guarded, such a row has `true` in the column `verbatim`.
 *
 * Thread:  one owner.
 * Memory:  700 KiB of the stack. The rows are appended to the caller's buffer.
 * Errors:  -ENOMEM; -EBADMSG: the bytes are no event. The buffer then has only whole rows.
 */
#ifndef SLUICE_EVENT_ROWS_H
#define SLUICE_EVENT_ROWS_H

#include "base/output/buffer.h"
#include "base/protobuf/event_vectors.h"
#include "event/bar_out.h"
#include "event/markout.h"
#include "event/time_form.h"
#include "proto/admin.pb.h"
#include "schema/schemas.h"

#define ROWS_GROUP_BYTES  40u
#define ROWS_COLUMNS_MAX  96u
#define ROWS_NAME_BYTES   48u /* of all but a schema's fields */
#define ROWS_PATH_BYTES   200u
#define ROWS_NAME_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_."
#define ROWS_OF_QUOTE     128u /* added to a member's number: it is that of a trade's quote */

/* The last two are JSON with the events in another shape: see event_json.h. */
enum rows_format { ROWS_JSON, ROWS_CSV, ROWS_CSV_VERBATIM, ROWS_ENVELOPE, ROWS_ORIGINAL };

/* Coverage has all but the first. It can add up over the four before the events. */
enum {
    ROWS_COUNT_GROUP,
    ROWS_COVERAGE_SOURCE,
    ROWS_COVERAGE_TYPE,
    ROWS_COVERAGE_SYMBOL,
    ROWS_COVERAGE_DAY,
    ROWS_COUNT_EVENTS,
    ROWS_COVERAGE_FIRST,
    ROWS_COVERAGE_LAST,
    ROWS_COVERAGE_STATE,
    ROWS_COVERAGE_REASON,
    ROWS_COVERAGE_BEGINS,
    ROWS_COVERAGE_ENDS,
    ROWS_COVERAGE_COLUMNS,
};

/* A choice of columns. For events `at` is the number of a member, for bars the place in
 * bar_columns(), and for counts one of those above. The names need no quotes or escapes. */
struct rows_columns {
    unsigned n;
    uint8_t at[ROWS_COLUMNS_MAX];
    const char *name[ROWS_COLUMNS_MAX];
    const struct schema_field *field[ROWS_COLUMNS_MAX]; /* if not NULL, the column has this field */
    struct markout_column markout[ROWS_COLUMNS_MAX];    /* the same, unless it is MARKOUT_NONE */
    unsigned offsets;                                   /* the markouts of each row */
    /* If the user has chosen no columns: those of these schemas follow the usual ones. */
    struct schemas whole;
    struct event_reading *reading; /* borrowed; as of struct event_view */
    enum time_form times;          /* of all columns that have times */
};

/* A column's name as JSON has it before a value. The text is copied 16 bytes at a time. */
struct rows_key {
    char text[ROWS_PATH_BYTES + 24];
    unsigned bytes;
};

struct rows {
    struct buffer *out;
    enum rows_format format;
    bool is_array; /* each row but the first begins with a comma */
    bool has_rows;
    bool is_whole;                  /* no columns were chosen, so events have all members */
    bool has_messages;              /* it is a whole CSV, and columns.whole has a schema */
    bool has_misfits;               /* a row had a chosen field that does not fit its schema */
    const struct markout *markouts; /* of the next rows_event(), if columns.offsets is not 0 */
    struct rows_columns columns;
    struct rows_key key[ROWS_COLUMNS_MAX];
};

static inline bool rows_are_coverage(const sluice_v1_QueryRequest *r)
{
    return r->what == sluice_v1_QueryRequest_What_COVERAGE;
}

/* Coverage is then a check, in which no day may be missing. */
static inline bool rows_have_range(const sluice_v1_QueryRequest *r)
{
    return r->from_ns != 0 || r->to_ns != 0;
}

static inline bool rows_are_counts(const sluice_v1_QueryRequest *r)
{
    return (r->what >= sluice_v1_QueryRequest_What_COUNT &&
            r->what <= sluice_v1_QueryRequest_What_BY_MINUTE) ||
           r->what == sluice_v1_QueryRequest_What_BY_FIELD || rows_are_coverage(r);
}

/* Borrows the buffer and the names. Events may have no columns chosen, and then have all. */
void rows_init(struct rows *r, struct buffer *out, enum rows_format format,
               const struct rows_columns *columns, bool is_array);

/* The names of the columns, if the format has such a line. */
int rows_head(struct rows *r);

/* Writes an event with its enrichment, which may be in separate memory (enrichment_bytes 0: it is
 * not). quote: the bytes for columns with ROWS_OF_QUOTE; there may be none. */
int rows_event(struct rows *r, const void *event, size_t event_bytes, const void *enrichment,
               size_t enrichment_bytes, const void *quote, size_t quote_bytes,
               const char *(*type_name)(unsigned type));
int rows_count(struct rows *r, sluice_v1_QueryRequest_What what, const sluice_v1_QueryCount *count,
               const char *(*type_name)(unsigned type));
int rows_bar(struct rows *r, const sluice_v1_QueryRequest *request, const struct bar_out *bar);

/* The set of event_vectors.h that a column of this field needs. Any but a scalar also needs
 * EVENT_BODY, with which rows_vectors() takes no type with a schema. */
uint32_t rows_fields_of(const struct schema_field *f);
/* The fields that rows_event() reads, as a set of event_vectors.h. */
uint32_t rows_fields(const struct rows *r);
/* Writes the same as rows_event() for each row. Columns were chosen, and need no enrichment. */
int rows_vectors(struct rows *r, const struct event_vectors *events);

/* For FLAG_CALL: takes the value of --group-by into a request. */
#define ROWS_GROUPS "type, symbol, source, minute, or a field like execution.account"
int rows_take_group(void *request, const char *name, const char *value);
/* Finds the group_field of a request. Returns 0, or -EINVAL and a sentence. */
int rows_group_field(const sluice_v1_QueryRequest *r, const struct schema_field **ret,
                     char error[SCHEMA_ERROR_BYTES]);
/* What the counts are grouped by: "symbol"; NULL: by nothing. */
const char *rows_group_name(const sluice_v1_QueryRequest *r);
/* The name of one group. Returns ret, or a part of count. */
const char *rows_group(char ret[ROWS_GROUP_BYTES], sluice_v1_QueryRequest_What what,
                       const sluice_v1_QueryCount *count, enum time_form times,
                       const char *(*type_name)(unsigned type));

/* For FLAG_CALL: takes the --group-by of coverage into a request. */
#define ROWS_COVERAGE_GROUPS                                                                       \
    "some of source, type, symbol and day, with commas between them, or none"
int rows_take_coverage_groups(void *request, const char *name, const char *value);
/* Returns NULL for a column that the request adds up over. */
const char *rows_coverage_name(const sluice_v1_QueryRequest *r, unsigned column);

static inline bool rows_coverage_is_time(unsigned column)
{
    return column > ROWS_COUNT_EVENTS && column != ROWS_COVERAGE_STATE &&
           column != ROWS_COVERAGE_REASON;
}

/* The value of such a column; UINT64_MAX: it has none. */
uint64_t rows_coverage_ns(const sluice_v1_QueryCount *row, unsigned column);
/* The value of any column as text, which is empty if there is none. It may be in ret. */
const char *rows_coverage_text(char ret[ROWS_GROUP_BYTES], const sluice_v1_QueryCount *row,
                               unsigned column, enum time_form times,
                               const char *(*type_name)(unsigned type));

#endif
