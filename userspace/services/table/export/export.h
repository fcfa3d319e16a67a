/*
 * export.h - writes the answer to a query as JSON, CSV, Parquet or Arrow, with the columns that
 * were asked for. `sluice query` and both servers use it.
 *
 * Thread:  one at a time.
 * Memory:  for Parquet one row group or three small ones, and for Arrow one record batch.
 * Errors:  a negative errno. export_error() may have a sentence for it.
 */
#ifndef SLUICE_TABLE_EXPORT_EXPORT_H
#define SLUICE_TABLE_EXPORT_EXPORT_H

#include "event/rows.h"
#include "store/event_out.h"

#define EXPORT_ERROR_BYTES   400u
#define EXPORT_COLUMNS_BYTES 2048u

enum export_format { EXPORT_TEXT, EXPORT_PARQUET, EXPORT_ARROW };

struct export_options {
    enum export_format format;
    enum rows_format text; /* with EXPORT_TEXT */
    const char *columns;   /* names with commas between them; NULL: the usual ones */
    bool has_decimals;     /* the user has asked for so many, and so for rounding */
    unsigned decimals;
    enum time_form times;
    bool is_array;   /* of JSON: each row but the first begins with a comma */
    bool is_aligned; /* of books over time as CSV: a table for people */
};

struct book_out;
struct export;

/* Reads the options of a request, and borrows its columns. Returns 0 or -EINVAL. */
int export_options_read(struct export_options *ret, const sluice_v1_QueryOutput *output);
/* The other way, for options that export_open() has accepted. */
void export_options_write(sluice_v1_QueryOutput *ret, const struct export_options *options);

/* Borrows the request, and adds to it what the columns need. Writes nothing yet. Later calls append
 * to `out`, which the caller may empty between them. -EINVAL: the options are wrong, and `error`
 * says why. */
int export_open(struct export **ret, const struct export_options *options,
                sluice_v1_QueryRequest *request, struct buffer *out,
                char error[EXPORT_ERROR_BYTES]);
/* Estimates the memory for a batch of Parquet or Arrow and its encoded copies; 0 for text. */
uint64_t export_memory_bytes(const struct export *x);
/* x may be NULL. */
void export_close(struct export *x);

/* As `fields` of struct answer_sink: what the columns need of each event. */
uint32_t export_fields(const struct export *x);
/* The fields that export_vectors() needs, or 0 if it may not be called. */
uint32_t export_vector_fields(const struct export *x);

static inline bool export_takes_vectors(const struct export *x)
{
    return export_vector_fields(x) != 0;
}

/* Writes what comes before the first row. */
int export_begin(struct export *x);
int export_event(struct export *x, const struct event_out *event,
                 const char *(*type_name)(unsigned type));
/* Writes the same bytes as export_event() for each of the rows. */
int export_vectors(struct export *x, const struct event_vectors *events);
int export_count(struct export *x, const sluice_v1_QueryCount *count,
                 const char *(*type_name)(unsigned type));
int export_bars(struct export *x, const struct bar_out *bar, uint32_t n);
int export_book(struct export *x, const struct book_out *book);
/* Writes the rows so far, and a mark of a query that follows: a line of JSON, or in Arrow the note
 * of a record batch. */
int export_mark(struct export *x, const char *json);
/* Before export_end(): a Parquet or Arrow file names in its metadata what the answer may lack, so
 * that the warning stays with the data. */
void export_note_end(struct export *x, const sluice_v1_QueryEnd *end);
/* Parquet and Arrow get their end only if the answer is complete, so that no reader takes a part
 * of it for the whole. */
int export_end(struct export *x, bool is_complete);

/* Why the last call has failed, or "" if its errno says it. */
const char *export_error(const struct export *x);
/* The number of events with a rounded value. */
uint64_t export_rounded(const struct export *x);
/* Has a column had no value so far, because a body does not fit its schema? */
bool export_has_misfits(const struct export *x);

#endif
