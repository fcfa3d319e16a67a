/*
 * send_dry_run.c - shows how the first rows of each file are understood, and prints a mapping.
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

#define EVENTS_SHOWN 5u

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

    if (p->survey.columns == 0)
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

/* Returns false if one of the first rows is bad. */
static bool events_print(struct send_events *e, struct send_batch *batch)
{
    bool is_good = true;
    int rc = 1;

    for (unsigned i = 0; i < EVENTS_SHOWN && (rc > 0 || rc == -EINVAL); i++) {
        batch->n = batch->bytes = 0;
        rc = send_events_next(e, batch);
        if (rc > 0)
            event_print(e, batch);
        else if (rc < 0 && rc != -ECANCELED)
            is_good = send_error(false, "%s: %s", e->name, e->error);
    }
    return is_good;
}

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
    if (e->is_planned)
        plan_mapping_print(e->plan, &e->layout, e->source, stdout);
    else if (e->mapping_text != NULL)
        fputs(old_comments_skip(e->mapping_text), stdout);
    else if (e->is_open)
        printf("# It needs no mapping.\n");
}

int send_dry_run(struct send_events *e)
{
    struct send_batch *batch = cli_alloc(sizeof *batch);
    bool is_good = true, is_first = true;
    int rc;

    while (!send_is_interrupted() && (rc = send_file_next(e)) != 0) {
        while (rc > 0 && (rc = send_member_next(e)) != 0) {
            if (e->kind[0] == '\0')
                break;
            comment_print("", e->name, strlen(e->name));
            comment_print("", e->kind, strlen(e->kind));
            columns_print(e);
            is_good &= rc > 0 && events_print(e, batch);
            if (is_first)
                mapping_print(e);
            is_first = false;
        }
        if (rc < 0)
            is_good = send_error(false, "%s: %s", e->name, e->error);
    }
    free(batch);
    return send_is_interrupted() ? SEND_INTERRUPTED
                                 : cli_finish(is_good ? SEND_OK : SEND_BAD_INPUT);
}
