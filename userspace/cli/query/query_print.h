/*
 * query_print.h - prints the results of `sluice query` as lines to read, JSON lines, or CSV.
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

#include "proto/admin.pb.h"

enum query_format {
    QUERY_TABLE,
    QUERY_JSON,
    QUERY_CSV,
    QUERY_CHART,
    QUERY_CSV_VERBATIM,
    QUERY_ENVELOPE,
    QUERY_ORIGINAL
};

/* Prints the names of the columns before the first row, if the format has such a line. */
void query_print_head(enum query_format format, const sluice_v1_QueryRequest *request);

/* Prints an event with its enrichment, which may be in separate memory (enrichment_bytes 0: it is
 * not). */
int query_print_event(enum query_format format, const uint8_t *event, size_t event_bytes,
                      const uint8_t *enrichment, size_t enrichment_bytes,
                      const char *(*type_name)(unsigned type));
int query_print_count(enum query_format format, sluice_v1_QueryRequest_What what,
                      const sluice_v1_QueryCount *count, const char *(*type_name)(unsigned type));
int query_print_bar(enum query_format format, const sluice_v1_QueryRequest *request,
                    const sluice_v1_QueryBar *bar);

#endif
