/*
 * query_print.c - prints the table for people itself, and leaves the other formats to an export.
 */
#include "cli/query/query_print.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/text.h"
#include "cli/print/print_event.h"
#include "cli/query/query.h"
#include "cli/query/query_chart.h"
#include "event/bar_columns.h"
#include "event/rows.h"

#define STDOUT_BYTES (64u << 10)

static struct buffer written; /* by the export, during one call */

static int printed(void) { return ferror(stdout) ? -EIO : 0; }

/* Prints what a call of the export has written. e is its result. */
static int print_written(int e)
{
    if (written.bytes > 0 && fwrite(written.data, 1, written.bytes, stdout) < written.bytes)
        e = e ?: -EIO;
    written.bytes = 0;
    return e;
}

int query_print_piece(const void *data, size_t bytes)
{
    for (ssize_t n; bytes > 0; data = (const char *)data + n, bytes -= (size_t)n) {
        n = write(STDOUT_FILENO, data, bytes);
        if (n < 0)
            return -errno;
    }
    return 0;
}

/* The export writes the table of books over time, too. */
static bool is_aligned(const struct query_options *o)
{
    return o->format == QUERY_TABLE &&
           o->request.market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME;
}

static enum rows_format rows(enum query_format format)
{
    return format == QUERY_CSV            ? ROWS_CSV
           : format == QUERY_CSV_VERBATIM ? ROWS_CSV_VERBATIM
           : format == QUERY_ENVELOPE     ? ROWS_ENVELOPE
           : format == QUERY_ORIGINAL     ? ROWS_ORIGINAL
                                          : ROWS_JSON;
}

static struct export_options options_of(const struct query_options *o)
{
    return (struct export_options){
        .format = o->format == QUERY_PARQUET ? EXPORT_PARQUET
                  : o->format == QUERY_ARROW ? EXPORT_ARROW
                                             : EXPORT_TEXT,
        .text = is_aligned(o) ? ROWS_CSV : rows(o->format),
        .is_aligned = is_aligned(o),
        .columns = o->columns,
        .has_decimals = o->has_decimals,
        .decimals = o->decimals,
        .times = o->times,
    };
}

void query_print_describe(const struct query_options *o, sluice_v1_QueryOutput *ret)
{
    const struct export_options options = options_of(o);

    export_options_write(ret, &options);
}

int query_print_open(struct query_options *o)
{
    static char collected[STDOUT_BYTES];
    const struct export_options options = options_of(o);
    char error[EXPORT_ERROR_BYTES];

    if ((o->format == QUERY_TABLE && !is_aligned(o)) || o->format == QUERY_CHART)
        return options.has_decimals ? cli_usage("--decimals is for --format parquet or arrow")
               : o->columns != NULL
                   ? cli_usage("--columns is for --format json, csv, parquet or arrow")
                   : CLI_OK;
    if (options.format != EXPORT_TEXT && isatty(STDOUT_FILENO))
        return cli_usage(
            "this format is binary: send it to a file or a program, as with > events.%s",
            o->format == QUERY_PARQUET ? "parquet" : "arrows");
    if (!isatty(STDOUT_FILENO))
        setvbuf(stdout, collected, _IOFBF, sizeof collected);
    return export_open(&o->export, &options, &o->request, &written, error) < 0
               ? cli_usage("%s", error)
               : CLI_OK;
}

const char *query_print_error(const struct query_options *o, const char *otherwise)
{
    return o->export != NULL && export_error(o->export)[0] != '\0' ? export_error(o->export)
                                                                   : otherwise;
}

/* print_event.h needs one piece of memory. */
static int line_event(const struct event_out *event, const char *(*type_name)(unsigned type))
{
    static uint8_t whole[UINT16_MAX + 256];

    if (event_out_bytes(event) > sizeof whole)
        return -EBADMSG;
    event_out_write(event, whole);
    if (event->quote != NULL)
        return event_print_with_quote(stdout, whole, event_out_bytes(event), event->quote->event,
                                      event->quote->event_bytes);
    return event_print_named(stdout, whole, event_out_bytes(event), type_name);
}

int query_print_event(const struct query_options *o, const struct event_out *event,
                      const char *(*type_name)(unsigned type))
{
    int e;

    if (o->export != NULL)
        return print_written(export_event(o->export, event, type_name));
    if (o->format == QUERY_CHART)
        return query_chart_add_stored(event->event, event->event_bytes);
    e = line_event(event, type_name);
    return e < 0 ? e : printed();
}

int query_print_vectors(const struct query_options *o, const struct event_vectors *events)
{
    return print_written(export_vectors(o->export, events));
}

int query_print_book(const struct query_options *o, const struct book_out *book)
{
    return print_written(export_book(o->export, book));
}

/* Prints a line of the table: a row of coverage, or without one the names of the columns. */
static void line_coverage(const struct query_options *o, const sluice_v1_QueryCount *row,
                          const char *(*type_name)(unsigned type))
{
    static const int width[ROWS_COVERAGE_COLUMNS] = { 0, 24, 9, 12, 10, 12, 17, 17, 8, 15, 20 };
    int blanks = 0;

    for (unsigned i = 0; i < ROWS_COVERAGE_COLUMNS; i++) {
        const char *text = rows_coverage_name(&o->request, i);
        char made[ROWS_GROUP_BYTES] = "";

        if (text == NULL)
            continue;
        for (size_t k = 0; row == NULL && text[k] != '\0'; k++)
            made[k] = (char)toupper((unsigned char)text[k]);
        text = row != NULL ? rows_coverage_text(made, row, i, o->times, type_name) : made;
        if (text[0] == '\0' && i >= ROWS_COVERAGE_REASON)
            break;
        text = text[0] != '\0' ? text : "-";
        const int rest = MAX(width[i] - (int)strlen(text), 0);

        printf("%*s", blanks + (i == ROWS_COUNT_EVENTS ? rest : 0), "");
        text_plain_print(stdout, text, strlen(text));
        blanks = 2 + (i == ROWS_COUNT_EVENTS ? 0 : rest);
    }
    putchar('\n');
}

int query_print_count(const struct query_options *o, const sluice_v1_QueryCount *count,
                      const char *(*type_name)(unsigned type))
{
    const sluice_v1_QueryRequest_What what = o->request.what;
    char made[ROWS_GROUP_BYTES];
    const char *group;

    if (o->export != NULL)
        return print_written(export_count(o->export, count, type_name));
    if (rows_are_coverage(&o->request)) {
        line_coverage(o, count, type_name);
        return printed();
    }
    if (rows_group_name(&o->request) == NULL) {
        printf("%" PRIu64 "\n", count->events);
        return printed();
    }
    group = rows_group(made, what, count, o->times, type_name);
    if (what == sluice_v1_QueryRequest_What_BY_FIELD && group[0] == '\0' && !count->has_no_value)
        group = "\"\""; /* which is a value, unlike null */
    printf("%12" PRIu64 "  ", count->events);
    text_plain_print(stdout, group[0] ? group : "-", group[0] ? strlen(group) : 1);
    putchar('\n');
    return printed();
}

/* Prints a line of the table: a bar, or without one the names of the columns. */
static void line_bar(const struct query_options *o, const struct bar_out *bar)
{
    const sluice_v1_QueryRequest *request = &o->request;
    const struct bar_column *column[BAR_COLUMNS_MAX];
    const unsigned n = bar_columns(request, column);

    for (unsigned i = 0; i < n; i++) {
        const struct bar_column *c = column[i];
        char text[BAR_CELL_BYTES] = "";

        if (bar != NULL)
            bar_column_text(text, c, request, bar, o->times);
        for (size_t k = 0; bar == NULL && c->name[k] != '\0'; k++)
            text[k] = (char)toupper((unsigned char)c->name[k]);
        if (c->kind == BAR_TIME) {
            printf("%-*s ",
                   request->bar_seconds % 60 != 0 || o->times == TIME_FORM_RFC3339 ? 20 : 17, text);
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

int query_print_bar(const struct query_options *o, const struct bar_out *bar)
{
    if (o->format == QUERY_CHART)
        return bar->has_open_close ? query_chart_add(bar) : 0;
    if (o->export != NULL)
        return print_written(export_bars(o->export, bar, 1));
    line_bar(o, bar);
    return printed();
}

int query_print_head(const struct query_options *o)
{
    if (o->request.what == sluice_v1_QueryRequest_What_BARS && o->format == QUERY_TABLE)
        line_bar(o, NULL);
    if (rows_are_coverage(&o->request) && o->format == QUERY_TABLE)
        line_coverage(o, NULL, NULL);
    return o->export != NULL ? print_written(export_begin(o->export)) : 0;
}

int query_print_end(const struct query_options *o, const sluice_v1_QueryEnd *end)
{
    export_note_end(o->export, end);
    return print_written(export_end(o->export, !end->late && !end->full));
}
