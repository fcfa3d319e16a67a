/*
 * query_print.h - prints the results of `sluice query` as a table, or in a format for programs.
 *
 * Text of events stays text: in a terminal control characters become question marks, in JSON they
 * are escaped, and in CSV a cell that a spreadsheet would take for a formula begins with an
 * apostrophe, unless the user asks for it verbatim.
 *
 * Thread:  one.  Errors:  -EIO: stdout refused.
 */
#ifndef SLUICE_CLI_QUERY_QUERY_PRINT_H
#define SLUICE_CLI_QUERY_QUERY_PRINT_H

#include <stddef.h>
#include <stdint.h>

#include "table/export/export.h"

struct query_options;

enum query_format {
    QUERY_TABLE,
    QUERY_JSON,
    QUERY_CSV,
    QUERY_CHART,
    QUERY_PARQUET,
    QUERY_ARROW,
    QUERY_CSV_VERBATIM,
    QUERY_ENVELOPE,
    QUERY_ORIGINAL
};

/* Checks the options of the output, and opens o->export if the format needs it. Returns CLI_OK, or
 * an exit code after an error message. */
int query_print_open(struct query_options *o);

/* The options of o->export, for a node that writes the file itself. */
void query_print_describe(const struct query_options *o, sluice_v1_QueryOutput *ret);

/* Prints what comes before the first row. */
int query_print_head(const struct query_options *o);
int query_print_event(const struct query_options *o, const struct event_out *event,
                      const char *(*type_name)(unsigned type));
/* Only if export_takes_vectors(). */
int query_print_vectors(const struct query_options *o, const struct event_vectors *events);
int query_print_book(const struct query_options *o, const struct book_out *book);
int query_print_count(const struct query_options *o, const sluice_v1_QueryCount *count,
                      const char *(*type_name)(unsigned type));
int query_print_bar(const struct query_options *o, const struct bar_out *bar);
/* Prints what the export has after its last row. */
int query_print_end(const struct query_options *o, const sluice_v1_QueryEnd *end);
/* Prints a piece of the file that a node has written. */
int query_print_piece(const void *data, size_t bytes);

/* The sentence for an error of these functions, or `otherwise` if there is none. */
const char *query_print_error(const struct query_options *o, const char *otherwise);

#endif
