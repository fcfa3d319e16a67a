/*
 * send_format.c - `sluice send --format`: finds the mapping, and reads the input by it. Finds the
 * numbers of types, too, which come from the server as a mapping does.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "cli/common/cli.h"
#include "cli/send/send_tcp.h"
#include "client/format.h"
#include "import/mapping/mapping_set.h"
#include "config/settings/settings.h"
#include "schema/misread.h"

#define TYPE_STEP_MS 100 /* of the wait for a node that knows the types */

bool send_options_fit_mappings(const struct send_options *o)
{
    const struct table_options *t = &o->table;

    return t->maps == 0 && t->symbol_parts == 0 && t->columns == NULL && t->type == NULL &&
           t->rest == TABLE_REST_REFUSE && t->price_decimals == 0 && !t->has_time_unit &&
           !t->signed_sizes && !o->round.on && !o->text_ids && !o->base64_ids && !o->now &&
           o->numbers == FORM_NUMBERS_UNSAID;
}

int send_format_check(struct send_options *o)
{
    if (o->format != NULL && strcmp(o->format, MAPPING_STRICT) == 0)
        o->format = NULL;
    if (o->format == NULL)
        return 0;
    if (o->from == SEND_FROM_GENERATOR)
        return cli_usage("--format is for --json and --csv");
    if (!send_options_fit_mappings(o) || o->table.row_ids)
        return cli_usage("with --format, the mapping says how columns, numbers, times and ids are "
                         "read, and the options for these do not apply");
    o->format_name = mapping_name_is_good(o->format) ? o->format : NULL;
    return 0;
}

/* A printed copy of a ready format gives the events of that format. A mapping without
 * that line keeps its own source. */
static void based_on_find(struct send_events *e)
{
    const char *line = strstr(e->own_text, SEND_BASED_ON);

    if (line == NULL || (line > e->own_text && line[-1] != '\n') ||
        sscanf(line + strlen(SEND_BASED_ON), "%63s", e->based_on) != 1 ||
        mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, e->based_on) == NULL)
        e->based_on[0] = '\0';
}

int send_format_find(struct send_events *e)
{
    const struct send_options *o = e->options;
    const char *name = o->format_name, *text = e->tcp != NULL ? send_tcp_format(e->tcp) : NULL;
    const char *ready =
        name != NULL ? mapping_list_find(mapping_ready_list, mapping_ready_list_bytes, name) : NULL;
    char names[256];
    int rc;

    if (text == NULL)
        text = ready;
    /* A cluster's own format wins over a vendor's name. */
    if (name != NULL && (text == NULL || (ready != NULL && strcmp(text, ready) == 0)) &&
        mapping_vendor_names(name, names, sizeof names) > (ready != NULL)) {
        if (o->recognises && (ready == NULL || strchr(name, '-') == NULL)) {
            e->vendor = name;
            return 0;
        }
        if (ready == NULL)
            return cli_usage("%s has several formats: %s", name, names);
    }
    if (text == NULL && name != NULL)
        return cli_error(SEND_USAGE, "there is no format \"%s\"; %s", name,
                         e->tcp != NULL ? "`sluice format list` shows the cluster's formats"
                         : o->dry_run   ? "--dry-run takes a ready format or a mapping's file"
                                        : "over UDP, give a ready format or a mapping's file");
    e->own_text = cli_alloc(MAPPING_TEXT_BYTES_MAX + 1);
    if (name != NULL)
        snprintf(e->own_text, MAPPING_TEXT_BYTES_MAX + 1, "%s", text);
    rc = name == NULL ? mapped_file_mapping(&e->own_mapping, o->format, e->own_text)
                      : mapped_file_compile(&e->own_mapping, name, text, strlen(text));
    if (rc == 0 && name == NULL)
        based_on_find(e);
    if (rc == 0 && mapping_is_for_csv(e->own_mapping) && o->from == SEND_FROM_JSON)
        return cli_usage("the format %s is for tables: give the file with --csv", o->format);
    return rc;
}

struct mapping_context send_format_context(struct send_events *e)
{
    const struct send_options *o = e->options;

    return (struct mapping_context){
        .source = o->source != NULL         ? o->source
                  : send_is_bitmex(e)       ? "bitmex"
                  : e->mapping_name != NULL ? e->mapping_name
                                            : SEND_SOURCE,
        .now_ns = clock_unix_ns(),
        .is_recording = e->unpack.is_file,
        .type_of = e->form.type_of,
        .type_arg = e->form.type_arg,
        .file = e->full_name,
        .symbol = o->table.symbol,
        .date = o->table.date,
        .zone = o->table.time_zone,
        .bar_length = e->plan != NULL ? e->plan->options.bar_length : o->table.bar_length,
        .date_order = e->plan != NULL ? e->plan->options.date_order : o->table.date_order,
        .may_change_unit = e->is_planned && !o->table.has_time_unit,
        .numbers = e->numbers.on ? &e->numbers : NULL,
        .table = e->is_planned ? &e->plan->options : &o->table,
        .is_planned = e->is_planned,
    };
}

/* --- the options that a file needs ---------------------------------------------------------- */

static int first_take(void *fault, const struct mapped *r)
{
    struct mapping_fault *f = fault;

    if (r->kind == MAPPED_REFUSED) {
        snprintf(f->sentence, sizeof f->sentence, "%s", r->why);
        f->lacks = r->lacks;
    }
    return r->kind == MAPPED_SKIPPED ? 0 : -ECANCELED;
}

/* Returns the reason why the file or its first record is refused in this context, or "". */
static struct mapping_fault first_try(struct send_events *e, struct mapping_context c)
{
    struct csv_row *row = e->is_json ? NULL : layout_rows(&e->layout);
    struct mapping_fault fault = { 0 };
    size_t at = e->input.list_depth > 0 ? e->input.list_at + 1 : 0, bytes;
    int rc;

    c.is_recording = false;
    c.numbers = NULL; /* it would remember what it has seen */
    c.type_of = NULL;
    c.take = first_take;
    c.take_arg = &fault;
    rc = mapper_begin(e->mapper, e->mapping, &c, &fault);
    if (rc == 0 && row != NULL && csv_row_read(row) > 0)
        rc = mapper_header(e->mapper, row, &fault);
    if (rc >= 0 && row != NULL && row->cells > 0 && (rc == 0 || csv_row_read(row) > 0))
        mapper_row(e->mapper, row, 1);
    while (rc == 0 && e->is_json && (bytes = layout_record(&e->layout, &at)) > 0)
        rc = mapper_object(e->mapper, e->layout.text + at - bytes, bytes, NULL, 1);
    return fault;
}

/* A mapper stops at the first fact that it lacks. So each option is left out in turn, with
 * stand-ins for the others. Returns how many are needed; e->error gets their sentences. */
static unsigned needs_find(struct send_events *e)
{
    static const enum mapping_lack lacks[] = { MAPPING_LACKS_SYMBOL, MAPPING_LACKS_DATE,
                                               MAPPING_LACKS_ZONE, MAPPING_LACKS_BAR_LENGTH };
    static const char *const stand_ins[] = { "A", "2000-01-03", "UTC", "1d" };
    const struct mapping_context given = send_format_context(e);
    unsigned needs = 0;

    if (first_try(e, given).sentence[0] == '\0')
        return 0;
    for (size_t i = 0, used = 0; i < sizeof lacks / sizeof *lacks; i++) {
        struct mapping_context c = given;
        const char **facts[] = { &c.symbol, &c.date, &c.zone, &c.bar_length };

        for (size_t j = 0; j < sizeof lacks / sizeof *lacks; j++)
            *facts[j] = *facts[j] == NULL && j != i ? stand_ins[j] : *facts[j];
        const struct mapping_fault fault = first_try(e, c);

        if (*facts[i] == NULL && (fault.lacks & lacks[i]) != 0)
            used += (size_t)snprintf(e->error + used, sizeof e->error - used, "%s%s",
                                     needs++ > 0 ? "; and " : "", fault.sentence);
    }
    return needs;
}

/* --- whether a table fits --------------------------------------------------------------------- */

struct trial {
    uint64_t events, lines;
    uint64_t refused_line; /* the first one, or 0 */
};

static int trial_take(void *trial, const struct mapped *r)
{
    struct trial *t = trial;

    t->events += r->kind == MAPPED_EVENT;
    if (r->kind == MAPPED_REFUSED && t->refused_line == 0)
        t->refused_line = r->line;
    return 0;
}

/* Maps the rows at the table's beginning, up to one that shows a mismatch, and sends nothing. */
static struct trial rows_map(struct send_events *e, const struct mapping *m)
{
    struct mapping_context c = send_format_context(e);
    struct number_style numbers = e->numbers; /* reading changes it */
    struct csv_row *row = layout_rows(&e->layout);
    struct mapping_fault fault;
    struct trial t = { 0 };

    c.symbol = c.symbol ?: "A";
    c.date = c.date ?: "2000-01-03";
    c.zone = c.zone ?: "UTC";
    c.bar_length = c.bar_length ?: "1d";
    c.numbers = numbers.on ? &numbers : NULL;
    c.type_of = NULL;
    c.take = trial_take;
    c.take_arg = &t;
    if (mapper_begin(e->mapper, m, &c, &fault) < 0 || row == NULL)
        return t;
    while (mapper_mismatch(e->mapper) == NULL && csv_row_read(row) > 0) {
        const int header = t.lines == 0 ? mapper_header(e->mapper, row, &fault) : 0;

        t.lines = row->line_number;
        if (header < 0)
            return t;
        if (header == 0)
            mapper_row(e->mapper, row, t.lines);
    }
    mapper_end(e->mapper);
    return t;
}

bool send_format_fits(struct send_events *e, const struct mapping *m)
{
    if (e->is_json || !mapping_is_for_csv(m))
        return false;
    const struct trial t = rows_map(e, m);
    const bool is_only_cut = t.refused_line == t.lines && !e->unpack.ended;

    return t.events > 0 && mapper_mismatch(e->mapper) == NULL &&
           (t.refused_line == 0 || is_only_cut);
}

/* --- reading -------------------------------------------------------------------------------- */

int send_format_open(struct send_events *e)
{
    const struct send_options *o = e->options;

    /* The rows before a mismatch would be misread, so none is sent. */
    if (o->recognises && !e->is_json && mapping_can_refuse_input(e->mapping)) {
        const struct trial t = rows_map(e, e->mapping);

        if (mapper_mismatch(e->mapper) != NULL)
            return text_refuse(e->error, sizeof e->error, "line %ju: %s", (uintmax_t)t.lines,
                               mapper_mismatch(e->mapper));
    }
    if (o->recognises && needs_find(e) > 1)
        return -EINVAL;
    if (e->is_json)
        e->input.object_bytes_max = mapping_object_bytes_max(e->mapping);
    else if (!o->recognises)
        e->input.separator = o->table.separator;
    e->mapped = cli_alloc(sizeof *e->mapped);
    e->mapped->is_live = !e->unpack.is_file;
    e->mapped->is_quiet = e->is_checked;
    e->mapped->context = send_format_context(e);
    if (mapped_file_open(e->mapped, e->mapping, &e->input, !e->is_json) < 0)
        return text_refuse(e->error, sizeof e->error, "%s", e->mapped->error);
    e->mapped->rows.row.unended_last |= o->table.unended_last;
    if (e->is_planned) {
        e->mapped->json.on_outer_byte = survey_outer_byte_add;
        e->mapped->json.outer_arg = &e->plan->survey.outer;
    }
    return 1;
}

void send_format_close(struct send_events *e)
{
    if (e->mapped != NULL)
        mapped_file_close(e->mapped);
    free(e->mapped);
    e->mapped = NULL;
}

/* Is the table of Databento's schema cmbp-1 or tcbbo? */
static bool has_consolidated_trades(const struct send_events *e)
{
    return e->mapping_name != NULL && strcmp(e->mapping_name, "databento") == 0 &&
           mapper_has_column(e->mapped->mapper, "action") &&
           mapper_has_column(e->mapped->mapper, "bid_pb_00");
}

/* An event without an id gets one of this run, so that a new connection does not store it twice.
 * The id and the clock are made anew only for every tenth event. */
int send_format_next(struct send_events *e, struct send_batch *batch)
{
    struct mapping_context *c = &e->mapped->context;
    ssize_t n;

    if (batch->n == 0 || e->id[e->id_bytes - 1] == '9') {
        char *end = text_uint64_put(e->id, e->options->generate.run);

        *end++ = '/';
        e->id_bytes = (size_t)(text_uint64_put(end, e->next) - e->id);
        c->now_ns = clock_unix_ns();
    } else {
        e->id[e->id_bytes - 1]++;
    }
    e->next++;
    c->id = e->id;
    c->id_bytes = e->id_bytes;
    n = mapped_file_next(e->mapped, batch->data + batch->bytes,
                         SEND_EVENT_BYTES_MAX - strlen(send_market_suffix(e->market)));
    if (e->place == 0 && has_consolidated_trades(e))
        e->mapped->notices |= CSV_NOTICE_CONSOLIDATED;
    e->filtered += e->mapped->left_out;
    e->mapped->left_out = 0;
    e->mapped_bytes = n > 0 ? (size_t)n : 0;
    return n > 0 ? 1 : (int)n;
}

void send_left_out_say(struct send_events *e)
{
    const char *why = e->mapped->bare;

    if (why == NULL || e->left_out_said || e->options->quiet)
        return;
    e->left_out_said = true;
    fprintf(stderr,
            "sluice send: line %ju: stored without its prices and sizes: %s. `sluice format test` "
            "lists all such lines.\n",
            (uintmax_t)e->place, why);
}

void send_tcp_await_type(struct send_tcp *t, const char *name)
{
    const uint64_t begun_ns = clock_monotonic_ns();
    const double patience_s = t->options->give_up_s;

    while (!t->has_waited_for_types && client_types_may_be_old(t->client) &&
           !send_is_interrupted() && client_await_type(t->client, name, TYPE_STEP_MS) == -EAGAIN) {
        t->has_waited_for_types = !send_tcp_is_outlasting(t) && patience_s > 0 &&
                                  (double)(clock_monotonic_ns() - begun_ns) > patience_s * 1e9;
        if (t->has_waited_for_types)
            cli_error(CLI_NEGATIVE,
                      "no node can say whether the cluster has the type '%.60s': they are "
                      "behind, or have no leader",
                      name);
    }
}

int send_schema_find(struct send_events *e)
{
    static const char *const built_in[] = { "trade", "quote", "orderbook", "bar" };
    char format[sizeof MISREAD_SCHEMA_FORMAT + SETTINGS_NAME_BYTES];
    struct send_options options = *e->options;
    const char *type = options.table.type;
    struct send_tcp *tcp;

    if (type == NULL || options.udp || options.format != NULL ||
        strlen(type) >= SETTINGS_NAME_BYTES)
        return 0;
    for (size_t i = 0; i < sizeof built_in / sizeof *built_in; i++) {
        if (strcasecmp(type, built_in[i]) == 0)
            return 0;
    }
    snprintf(format, sizeof format, MISREAD_SCHEMA_FORMAT "%s", type);
    options.format_name = format;
    options.receipts_file = NULL;
    const int rc = send_tcp_open(&tcp, &options);

    if (rc == 0 && send_tcp_format(tcp) != NULL)
        e->own_schema = strdup(send_tcp_format(tcp));
    send_tcp_close(tcp);
    return rc;
}

int send_tcp_type(void *tcp, const char *name)
{
    struct send_tcp *t = tcp;
    int type = sluice_type(t->client, name);

    if (type == -ENOENT) {
        send_tcp_await_type(t, name);
        type = sluice_type(t->client, name);
    }
    t->lacks_type |= type < 0 && strcasecmp(name, "bar") != 0;
    return type;
}
