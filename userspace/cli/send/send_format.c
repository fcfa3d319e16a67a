/*
 * send_format.c - `sluice send --format`: finds the mapping, and reads the input by it.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "cli/common/cli.h"
#include "import/mapping/mapping_set.h"

int send_format_check(struct send_options *o)
{
    if (o->format != NULL && strcmp(o->format, MAPPING_STRICT) == 0)
        o->format = NULL;
    if (o->format == NULL)
        return 0;
    if (o->from == SEND_FROM_GENERATOR)
        return cli_usage("--format is for --json and --csv");
    if ((o->table_option != NULL && strcmp(o->table_option, "take-last-row") != 0) ||
        o->table.has_time_unit || o->round.on || o->text_ids || o->base64_ids || o->now ||
        o->numbers != FORM_NUMBERS_UNSAID)
        return cli_usage("with --format, the mapping says how columns, numbers, times and ids are "
                         "read, and the options for these do not apply");
    o->format_name = mapping_name_is_good(o->format) ? o->format : NULL;
    return 0;
}

static int mapping_find(struct send_events *e, struct send_tcp *t)
{
    const char *name = e->options->format_name, *text;

    if (name == NULL)
        return mapped_file_mapping(&e->mapping, e->options->format, NULL);
    text = t != NULL ? send_tcp_format(t) : NULL;
    if (text == NULL)
        text = mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, name);
    if (text != NULL)
        return mapped_file_compile(&e->mapping, name, text, strlen(text));
    return cli_error(SEND_USAGE, "there is no format \"%s\"; %s", name,
                     t != NULL ? "`sluice format list` shows the cluster's formats"
                               : "over UDP, give a ready format or a mapping's file");
}

int send_format_open(struct send_events *e, struct send_tcp *t)
{
    const struct send_options *o = e->options;
    const int rc = mapping_find(e, t);

    if (rc != 0)
        return rc;
    if (mapping_is_for_csv(e->mapping) && o->from != SEND_FROM_CSV)
        return cli_usage("the format %s is for tables: give the file with --csv", o->format);
    e->mapped = cli_alloc(sizeof *e->mapped);
    e->mapped->context = (struct mapping_context){
        .source = o->source != NULL        ? o->source
                  : o->format_name != NULL ? o->format_name
                                           : "file",
        .type_of = e->form.type_of,
        .type_arg = e->form.type_arg,
    };
    if (mapped_file_open(e->mapped, e->mapping, &(struct input){ .file = e->file },
                         o->from == SEND_FROM_CSV) < 0)
        return cli_error(SEND_BAD_INPUT, "%s: %s", o->file, e->mapped->error);
    e->mapped->rows.row.unended_last |= o->table.unended_last;
    return 0;
}

void send_format_close(struct send_events *e)
{
    if (e->mapped != NULL)
        mapped_file_close(e->mapped);
    free(e->mapped);
    mapping_free(e->mapping);
}

/* An event without an id gets one of this run, so that a new connection does not store it twice. */
int send_format_next(struct send_events *e, struct send_batch *batch)
{
    struct mapping_context *c = &e->mapped->context;
    char id[48], *end = text_uint64_put(id, e->options->generate.run);
    ssize_t n;

    *end++ = '/';
    c->id = id;
    c->id_bytes = (size_t)(text_uint64_put(end, e->next++) - id);
    c->now_ns = clock_unix_ns();
    n = mapped_file_next(e->mapped, batch->data + batch->bytes, SEND_EVENT_BYTES_MAX);
    c->id = NULL;
    e->mapped_bytes = n > 0 ? (size_t)n : 0;
    return n > 0 ? 1 : (int)n;
}

void send_left_out_say(struct send_events *e)
{
    const char *why = mapper_left_out(e->mapped->mapper);

    if (why == NULL || e->left_out_said || e->options->quiet)
        return;
    e->left_out_said = true;
    fprintf(stderr,
            "sluice send: line %ju: stored without its prices and sizes: %s. `sluice format test` "
            "lists all such lines.\n",
            (uintmax_t)e->place, why);
}
