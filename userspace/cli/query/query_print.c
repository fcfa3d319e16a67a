/*
 * query_print.c - see query_print.h.
 */
#include "cli/query/query_print.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "cli/print/print_event.h"
#include "cli/query/query_chart.h"
#include "event/bar_columns.h"
#include "event/rows.h"

static int printed(void) { return ferror(stdout) ? -EIO : 0; }

static enum rows_format rows(enum query_format format)
{
    return format == QUERY_CSV            ? ROWS_CSV
           : format == QUERY_CSV_VERBATIM ? ROWS_CSV_VERBATIM
           : format == QUERY_ENVELOPE     ? ROWS_ENVELOPE
           : format == QUERY_ORIGINAL     ? ROWS_ORIGINAL
                                          : ROWS_JSON;
}

static bool is_rows(enum query_format format)
{
    return format != QUERY_TABLE && format != QUERY_CHART;
}

/* print_event.h needs one piece of memory. */
static int line_event(const uint8_t *event, size_t event_bytes, const uint8_t *enrichment,
                      size_t enrichment_bytes, const char *(*type_name)(unsigned type))
{
    static uint8_t whole[UINT16_MAX + 256];

    if (event_bytes + enrichment_bytes > sizeof whole)
        return -EBADMSG;
    memcpy(whole, event, event_bytes);
    if (enrichment_bytes > 0)
        memcpy(whole + event_bytes, enrichment, enrichment_bytes);
    return event_print_named(stdout, whole, event_bytes + enrichment_bytes, type_name);
}

int query_print_event(enum query_format format, const uint8_t *event, size_t event_bytes,
                      const uint8_t *enrichment, size_t enrichment_bytes,
                      const char *(*type_name)(unsigned type))
{
    int e;

    if (is_rows(format))
        return rows_event(stdout, rows(format), event, event_bytes, enrichment, enrichment_bytes,
                          type_name);
    e = line_event(event, event_bytes, enrichment, enrichment_bytes, type_name);
    return e < 0 ? e : printed();
}

int query_print_count(enum query_format format, sluice_v1_QueryRequest_What what,
                      const sluice_v1_QueryCount *count, const char *(*type_name)(unsigned type))
{
    char made[ROWS_GROUP_BYTES];
    const char *group;

    if (is_rows(format))
        return rows_count(stdout, rows(format), what, count, type_name);
    if (rows_group_name(what) == NULL) {
        printf("%" PRIu64 "\n", count->events);
        return printed();
    }
    group = rows_group(made, what, count, type_name);
    printf("%12" PRIu64 "  ", count->events);
    text_plain_print(stdout, group[0] ? group : "-", group[0] ? strlen(group) : 1);
    putchar('\n');
    return printed();
}

/* Prints a line of the table: a bar, or without one the names of the columns. */
static void line_bar(const sluice_v1_QueryRequest *request, const sluice_v1_QueryBar *bar)
{
    const struct bar_column *column[BAR_COLUMNS_MAX];
    const unsigned n = bar_columns(request, column);

    for (unsigned i = 0; i < n; i++) {
        const struct bar_column *c = column[i];
        char made[TEXT_TIME_BYTES_MAX] = "";
        const char *text = bar != NULL ? bar_column_text(made, c, request, bar) : made;

        for (size_t k = 0; bar == NULL && c->name[k] != '\0'; k++)
            made[k] = (char)toupper((unsigned char)c->name[k]);
        if (c->kind == BAR_TIME) {
            printf("%-*s ", request->bar_seconds % 60 != 0 ? 20 : 17, text);
        } else if (c->kind == BAR_TEXT) {
            text_plain_print(stdout, text, strlen(text));
            printf("%*s", strlen(text) < 8 ? (int)(8 - strlen(text)) : 0, "");
        } else {
            printf(" %*s",
                   c->kind == BAR_COUNT ? 8
                   : c->is_quotient     ? 24
                                        : 12,
                   text[0] ? text : "-");
        }
    }
    putchar('\n');
}

int query_print_bar(enum query_format format, const sluice_v1_QueryRequest *request,
                    const sluice_v1_QueryBar *bar)
{
    if (format == QUERY_CHART)
        return bar->open[0] != '\0' ? query_chart_add(bar) : 0;
    if (is_rows(format))
        return rows_bar(stdout, rows(format), request, bar);
    line_bar(request, bar);
    return printed();
}

void query_print_head(enum query_format format, const sluice_v1_QueryRequest *request)
{
    if (request->what == sluice_v1_QueryRequest_What_BARS && format == QUERY_TABLE)
        line_bar(request, NULL);
    if (is_rows(format))
        rows_head(stdout, rows(format), request);
}
