/*
 * send_dry_run.c - checks each file, shows how its first rows are understood, and prints a mapping.
 *
 * All but the mapping is written as comments, so the whole output is a file for --format.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "cli/common/cli.h"
#include "event/event_json.h"
#include "event/event_view.h"
#include "import/csv/csv_header.h"

#define EVENTS_SHOWN  5u
#define PIPE_ROWS_MAX 1000000u /* a pipe may never end */

static void comment_print(const char *before, const char *text, size_t bytes)
{
    printf("# %s", before);
    text_plain_print(stdout, text, bytes);
    putchar('\n');
}

/* Shows the table's first row to the spare mapper, which then knows its columns. */
static bool mapper_prepare(struct send_events *e, const struct mapping_context *context)
{
    struct csv_row *row = e->mapping != NULL && !e->is_json ? layout_rows(&e->layout) : NULL;
    struct mapping_fault fault;

    return row != NULL && csv_row_read(row) > 0 &&
           mapper_begin(e->mapper, e->mapping, context, &fault) == 0 &&
           mapper_header(e->mapper, row, &fault) >= 0;
}

static void columns_print(struct send_events *e)
{
    const struct mapping_context context = send_format_context(e);
    const struct plan *p = e->plan;
    const bool is_mapped = mapper_prepare(e, &context);

    if (e->capture != NULL || p == NULL || p->survey.columns == 0)
        return;
    printf("#\n#   %-26s %-32s%s\n", "column", "first value",
           e->is_planned || is_mapped ? " becomes" : "");
    for (unsigned i = 0; i < p->survey.columns; i++) {
        const struct survey_column *c = &p->survey.column[i];
        char line[4 * SURVEY_NAME_BYTES], fields[SURVEY_NAME_BYTES] = "", number[16];
        const char *name = is_mapped && i < mapper_columns(e->mapper)
                               ? mapper_column_describe(e->mapper, i, fields, sizeof fields)
                               : c->name;

        snprintf(number, sizeof number, "(%u)", i + 1);
        snprintf(line, sizeof line, "%-26s %-32s %s%s", *name != '\0' ? name : number, c->first,
                 !e->is_planned                            ? fields
                 : strcmp(p->field[i], PLAN_LEFT_OUT) == 0 ? "(left out)"
                                                           : p->field[i],
                 e->is_planned && p->options.volume_column == i + 1 ? ", volume" : "");
        comment_print("  ", line, strlen(line));
    }
    printf("#\n");
}

static void event_print(const struct send_events *e, const struct send_batch *batch)
{
    static char text[EVENT_JSON_BYTES_MAX];
    static struct event_view view;
    char where[32];
    ssize_t n = event_view_init(&view, batch->event[0], batch->event_bytes[0], NULL, 0, NULL);

    n = n == 0 ? event_json_put(text, sizeof text, &view) : n;
    snprintf(where, sizeof where, "line %ju: ", (uintmax_t)e->place);
    comment_print(where, text, n > 0 ? (size_t)n : 0);
}

/* Prints the first rows, reads on as a load does, and returns false after a bad row or a doubt. It
 * does not wait for the later rows of a pipe. */
static bool events_check(struct send_events *e, struct send_batch *batch, uint64_t *events)
{
    const struct send_options *o = e->options;
    bool is_good = true;
    int rc = 1;

    for (uint64_t i = 0; (rc > 0 || rc == -EINVAL) && !send_is_interrupted(); i++) {
        if (i >= EVENTS_SHOWN && !is_good && !o->skip_bad)
            break;
        if (i >= EVENTS_SHOWN && ((o->count > 0 && *events >= o->count) || !send_events_ready(e) ||
                                  (i == PIPE_ROWS_MAX && !e->unpack.is_file))) {
            printf("# Rows after line %ju were not checked.\n", (uintmax_t)e->place);
            if (e->is_planned && send_doubts_check(e) < 0)
                return send_error(false, "%s: %s", e->name, e->error);
            break;
        }
        batch->n = batch->bytes = 0;
        rc = send_events_next(e, batch);
        if (rc == -EINVAL && e->capture != NULL && i >= EVENTS_SHOWN) /* it stops no load */
            continue;
        *events += rc > 0;
        if (rc > 0 && i < EVENTS_SHOWN)
            event_print(e, batch);
        else if (rc < 0 && rc != -ECANCELED)
            is_good = send_error(false, "%s: %s", e->name, e->error);
    }
    return is_good;
}

static void feeds_print(struct capture *c)
{
    char list[CAPTURE_LIST_BYTES];

    capture_list(c, list);
    if (list[0] != '\0')
        comment_print("feeds: ", list, strlen(list));
}

/* --- values that a mapping reads differently -------------------------------------------------- */

static bool has_end(const char *text, size_t bytes, const char *end)
{
    const size_t n = strlen(end);

    return bytes >= n && (memcmp(text, end, n) == 0 || memcmp(text + bytes - n, end, n) == 0);
}

/* A mapping takes spaces and tabs from the ends of a cell without quotes, and changes no other
 * text. csv_value.h has the rules of a direct send. */
static bool cell_differs(const struct plan *p, const struct csv_row *row, unsigned i,
                         bool is_padded)
{
    const struct form_field *f = csv_name_find(p->field[i]);
    const bool is_action = csv_name_is(p->survey.column[i].name, "action");
    const bool is_quoted = row->cell[i].quoted;
    const char *text = row->text + row->cell[i].at;
    size_t bytes = row->cell[i].bytes;

    if (f != NULL ? f->kind != FORM_STRING && f->kind != FORM_BYTES
        : strncasecmp(p->field[i], "attributes.", 11) == 0 ? is_quoted
                                                           : !is_action)
        return false;
    for (; !is_quoted && bytes > 0 && (*text == ' ' || *text == '\t'); bytes--)
        text++;
    while (!is_quoted && bytes > 0 && (text[bytes - 1] == ' ' || text[bytes - 1] == '\t'))
        bytes--;
    if (f != NULL && strcmp(f->name, "conditions") == 0 && !is_padded)
        return bytes != row->cell[i].bytes;
    if (f != NULL && f->kind == FORM_BYTES &&
        (strncmp(text, "hex:", 4) == 0 || strncmp(text, "base64:", 7) == 0 ||
         strncmp(text, "text:", 5) == 0))
        return true;
    return has_end(text, bytes, " ") || has_end(text, bytes, "\t") || has_end(text, bytes, "\n") ||
           has_end(text, bytes, "\r") || has_end(text, bytes, "\u00a0");
}

/* Names the first such value of each column, in the beginning of the table. */
static void differences_print(struct send_events *e)
{
    const struct plan *p = e->plan;
    struct csv_row *row = e->layout.kind == LAYOUT_TABLE ? layout_rows(&e->layout) : NULL;
    bool is_padded[CSV_COLUMNS_MAX] = { false }, is_said[CSV_COLUMNS_MAX] = { false }, any = false;
    int rc;

    if (row == NULL || (p->options.columns == NULL && csv_row_read(row) <= 0))
        return;
    for (unsigned i = 0; p->options.columns == NULL && i < row->cells; i++)
        is_padded[i] = row->cell[i].bytes != strlen(p->survey.column[i].name);
    while ((rc = csv_row_read(row)) > 0 || rc == -EINVAL) {
        for (unsigned i = 0; rc > 0 && i < row->cells && i < p->survey.columns; i++) {
            char line[2 * SURVEY_NAME_BYTES];

            if (is_said[i] || !cell_differs(p, row, i, is_padded[i]))
                continue;
            if (!any)
                printf("#\n# This mapping reads these values differently from a direct send, for "
                       "their blanks or their prefix.\n# Send the file in one way only, or such "
                       "rows may be stored twice.\n");
            any = is_said[i] = true;
            snprintf(line, sizeof line, "%s in line %ju: \"%.60s\"", p->survey.column[i].name,
                     (uintmax_t)row->line_number, row->text + row->cell[i].at);
            comment_print("  ", line, strlen(line));
        }
    }
}

/* --- the mapping ------------------------------------------------------------------------------ */

/* The comments of an earlier dry run are about another file. */
static const char *old_comments_skip(const char *text)
{
    const char *at = text, *event = strstr(text, "\n# line ");

    while (*at == '#' && strchr(at, '\n') != NULL)
        at = strchr(at, '\n') + 1;
    return event != NULL && event < at ? at : text;
}

static void mapping_print(const struct send_events *e)
{
    if (!e->is_planned && e->mapping_text != NULL && e->mapping_name != NULL)
        printf("#\n# Send with the options of this run. The next line gives the events the source "
               "and the\n# symbols of that format: without it, they are no duplicates of a direct "
               "send.\n" SEND_BASED_ON "%s\n",
               e->mapping_name);
    if (e->is_planned) {
        plan_mapping_print(e->plan, &e->layout, e->source, true, stdout);
        plan_ignore_print(e->plan, &e->options->table, stdout);
    } else if (e->mapping_text != NULL) {
        fputs(old_comments_skip(e->mapping_text), stdout);
    } else if (e->is_open) {
        printf("# It needs no mapping.\n");
    }
}

int send_dry_run(struct send_events *e)
{
    struct send_batch *batch = cli_alloc(sizeof *batch);
    bool is_good = true, is_first = true;
    uint64_t events = 0;
    int rc;

    while (!send_is_interrupted() && (rc = send_file_next(e)) != 0) {
        while (rc > 0 && (rc = send_member_next(e)) != 0) {
            if (e->kind[0] == '\0')
                break;
            comment_print("", e->name, strlen(e->name));
            comment_print("", e->kind, strlen(e->kind));
            columns_print(e);
            is_good &= rc > 0 && events_check(e, batch, &events);
            if (e->capture != NULL)
                feeds_print(e->capture);
            if (e->is_planned)
                differences_print(e);
            if (is_first)
                mapping_print(e);
            is_first = false;
            if (!is_good && strcmp(e->error, e->unpack.error) == 0 && e->error[0] != '\0')
                break; /* the file's error is final, and is said once */
        }
        if (rc < 0)
            is_good = send_error(false, "%s: %s", e->name, e->error);
    }
    free(batch);
    return send_is_interrupted() ? SEND_INTERRUPTED
                                 : cli_finish(is_good ? SEND_OK : SEND_BAD_INPUT);
}
