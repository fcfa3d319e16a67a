/*
 * query_options.c - makes a QueryRequest from the options of `sluice query`.
 */
#include "cli/query/query.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/time/when.h"
#include "cli/common/read_point.h"
#include "cli/common/ask.h"
#include "cli/common/text_file.h"
#include "cli/common/times.h"
#include "cli/common/type_names.h"
#include "cli/common/where.h"
#include "cli/files/schema_dir.h"
#include "cli/files/zone_dir.h"
#include "config/settings/settings.h"
#include "query/answer/following.h"
#include "query/market/market.h"
#include "query/market/times_table.h"
#include "store/event_out.h"

/* Appends to a list of `max` texts of `cap` bytes each. */
static int take_name(char *list, size_t cap, pb_size_t *n, size_t max, const char *name,
                     const char *value)
{
    if (*n == max)
        return cli_usage("at most %zu %ss", max, name);
    if (strlen(value) >= cap)
        return cli_usage("a %s has at most %zu bytes", name, cap - 1);
    snprintf(list + cap * (*n)++, cap, "%s", value);
    return CLI_OK;
}

int query_take_symbol(void *options, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = &((struct query_options *)options)->request;

    return take_name((char *)r->symbols, sizeof r->symbols[0], &r->symbols_count,
                     sizeof r->symbols / sizeof r->symbols[0], name, value);
}

int query_take_symbols_file(void *options, const char *name, const char *path)
{
    struct query_options *o = options;
    char error[WATCH_LIST_ERROR_BYTES];
    struct text_file file = { 0 };
    int rc = text_file_read(&file, path, WATCH_LIST_BYTES_MAX, CLI_USAGE);

    if (rc == CLI_OK && watch_list_read(&o->watch, file.data, file.bytes, error) < 0)
        rc = cli_error(CLI_USAGE, "%s: %s", file.name, error);
    free(file.data);
    return rc;
}

int query_take_source(void *options, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = &((struct query_options *)options)->request;

    return take_name((char *)r->sources, sizeof r->sources[0], &r->sources_count,
                     sizeof r->sources / sizeof r->sources[0], name, value);
}

int query_take_type(void *options, const char *name, const char *value)
{
    struct query_options *o = options;

    if (o->types == sizeof o->type / sizeof *o->type)
        return cli_usage("at most %u types", o->types);
    o->type[o->types++] = value;
    return CLI_OK;
}

int query_refuse_arguments(const struct query_options *o, int rc)
{
    const struct command_words *w = &o->common.words;

    if (rc >= 0 || w->args == 0)
        return rc;
    return cli_usage("'%s' has no option before it, like --symbol %s", w->arg[0], w->arg[0]);
}

/* --- what they mean together ------------------------------------------------------------------ */

/* No name has SETTINGS_NAME_BYTES letters, so what is cut off was none. */
static void small_letters(char *ret, size_t cap, const char *text)
{
    size_t n = 0;

    for (; text[n] != '\0' && n < cap - 1; n++)
        ret[n] = (char)tolower((unsigned char)text[n]);
    ret[n] = '\0';
}

static int on_other(void *found, const struct event_out *event)
{
    *(bool *)found = true;
    return 0;
}

/* Does the node expect events of unknown types, or has the directory some? */
static int find_other_types(struct query_options *o, bool *ret)
{
    bool found = o->request.other_types_count > 0;
    int rc = CLI_OK;

    if (!found && o->dir == NULL) {
        sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);

        rc = cli_status(&o->common, status);
        found = rc == CLI_OK && status->expects_other_types;
        free(status);
    } else if (!found) {
        struct query_options *probe = cli_alloc(sizeof *probe);

        *probe = (struct query_options){ .common = o->common,
                                         .dir = o->dir,
                                         .event = on_other,
                                         .arg = &found,
                                         .request = { .types = { sluice_v1_EventType_OTHER },
                                                      .types_count = 1,
                                                      .limit = 1,
                                                      .newest_first = true } };
        rc = query_local(probe);
        free(probe);
    }
    *ret = found;
    return rc;
}

/* Takes a name for that of an unknown type where there are such. Anywhere else, it is a mistake. */
static int read_other_type(struct query_options *o, const char *name)
{
    sluice_v1_QueryRequest *r = &o->request;
    bool found;
    const int rc = find_other_types(o, &found);

    if (rc != CLI_OK)
        return rc;
    if (!found || name[0] == '\0' || strlen(name) >= sizeof r->other_types[0])
        return cli_usage(
            "there is no event type '%.60s'; write trade, quote, orderbook, bar, or the "
            "%s of a type of your own",
            name, o->dir != NULL ? "number" : "name or number");
    strcpy(r->other_types[r->other_types_count++], name);
    return CLI_OK;
}

/* Events of an unknown type may be called "bar", too. */
static int add_other_bars(struct query_options *o, const char *name)
{
    sluice_v1_QueryRequest *r = &o->request;
    bool found = false;
    int rc = CLI_OK;

    if (r->what != sluice_v1_QueryRequest_What_BARS && o->format != QUERY_CHART &&
        r->types_count + o->types < sizeof r->types / sizeof r->types[0])
        rc = find_other_types(o, &found);
    if (found) {
        strcpy(r->other_types[r->other_types_count++], name);
        r->types[r->types_count++] = sluice_v1_EventType_OTHER;
    }
    return rc;
}

static int read_types(struct query_options *o)
{
    struct settings *settings = cli_alloc(sizeof *settings);
    sluice_v1_QueryRequest *r = &o->request;
    bool all_others = false;
    int rc = CLI_OK;

    settings_init(settings);
    for (unsigned i = 0; rc == CLI_OK && i < o->types; i++) {
        char name[SETTINGS_NAME_BYTES + 1];
        uint64_t number;
        int type;

        small_letters(name, sizeof name, o->type[i]); /* an event is printed as TRADE */
        type = settings_type(settings, name);
        if (type < 0 && cli_number(name, SETTINGS_TYPES - 1, &number))
            type = (int)number;
        if ((type < 0 || strcmp(name, "bar") == 0) &&
            o->dir == NULL) { /* the settings may name it */
            rc = type_names_fetch(&o->common, settings);
            type = settings_type(settings, name);
        }
        for (int own = SETTINGS_CUSTOM_MIN; type < 0 && o->dir && own < (int)SETTINGS_TYPES; own++)
            type = strcmp(type_name((unsigned)own) ?: "", name) == 0 ? own : type;
        all_others |= type == sluice_v1_EventType_OTHER;
        if (rc == CLI_OK && type < 0)
            rc = read_other_type(o, o->type[i]);
        r->types[r->types_count++] = type < 0 ? sluice_v1_EventType_OTHER : (uint32_t)type;
        if (rc == CLI_OK && type == sluice_v1_EventType_BAR && strcmp(name, "bar") == 0)
            rc = add_other_bars(o, o->type[i]);
    }
    if (all_others)
        r->other_types_count = 0;
    free(settings);
    return rc;
}

static int read_as_of(struct query_options *o, uint64_t now_ns)
{
    struct as_of point = { 0 };
    int rc = o->as_of != NULL ? times_read_point("as-of", o->as_of, now_ns, &point) : CLI_OK;

    if (point.event.index == 0 && when_number_is_time(point.index))
        point = (struct as_of){ .ns = point.index * NS_PER_MS };
    o->request.as_of_index = point.index;
    o->request.as_of_ns = point.ns;
    o->request.as_of_epoch = point.event.epoch;
    o->request.as_of_slot = point.event.slot;
    return rc;
}

static int read_bar_zone(struct query_options *o)
{
    sluice_v1_QueryRequest *r = &o->request;
    const struct zone *zone = NULL;
    const char *name = "";
    const int rc = (r->what == sluice_v1_QueryRequest_What_BARS || rows_are_coverage(r)) &&
                           (o->zone != NULL || bars_need_zone(r))
                       ? times_chosen_zone(&zone, &name)
                       : CLI_OK;

    if ((r->bar_local_midnight || rows_are_coverage(r)) && o->dir == NULL &&
        strcmp(name, "local") == 0)
        return cli_usage("the node may have another local zone: give --time-zone with a name");
    o->bar_zone = bars_length_s(r) % 86400 == 0 ? zone : NULL;
    r->bar_zone_is_default = o->zone == NULL && name[0] != '\0';
    snprintf(r->bar_zone, sizeof r->bar_zone, "%s", name);
    return rc;
}

static int read_times(struct query_options *o)
{
    const struct times_source source = { o->zone, &o->common, .dir = o->dir,
                                         .read_dir = zone_dir_read };
    const uint64_t now_ns = clock_unix_ns();
    const int rc = times_from(&source) ?: times_read("from", o->from, now_ns, &o->request.from_ns)
             ?: times_read("to", o->to, now_ns, &o->request.to_ns)
             ?: read_as_of(o, now_ns) ?: read_bar_zone(o);

    o->request.from_date = times_date(o->from, now_ns);
    o->request.to_date = times_date(o->to, now_ns);
    if (rc == CLI_OK && o->to != NULL && o->request.from_ns >= o->request.to_ns) {
        char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];

        return cli_usage("the range ends (%s) before it begins (%s)",
                         cli_time(to, o->request.to_ns), cli_time(from, o->request.from_ns));
    }
    return rc;
}

static int read_times_file(struct query_options *o)
{
    const bool is_stdin = strcmp(o->times_file, "-") == 0;
    const struct times_table to = { &o->times_table, &o->watch, &o->request };
    char error[TIMES_ERROR_BYTES];
    const struct zone *zone;
    const char *zone_name;
    int rc = times_chosen_zone(&zone, &zone_name);
    FILE *file = is_stdin ? stdin : fopen(o->times_file, "re");

    if (file == NULL)
        return cli_error(CLI_USAGE, "%s: %s", o->times_file, strerror(errno));
    if (rc == CLI_OK && times_table_read(to, &(struct input){ .file = file }, zone, error) < 0)
        rc = cli_error(CLI_USAGE, "%s: %s", is_stdin ? "stdin" : o->times_file, error);
    if (!is_stdin)
        fclose(file);
    watch_list_end(&o->watch, &o->request);
    return rc;
}

/* As markout_is_wanted(), before the types and the file are read. */
static bool will_have_markouts(const struct query_options *o)
{
    uint64_t number = 0;
    const bool are_trades =
        o->types == 0 || strcasecmp(o->type[0], "trade") == 0 ||
        (cli_number(o->type[0], UINT8_MAX, &number) && number == sluice_v1_EventType_TRADE);

    return o->times_file != NULL || o->request.offsets[0] != '\0' ||
           (o->request.market == sluice_v1_QueryRequest_Market_WITH_QUOTE && !are_trades);
}

int query_options_end(struct query_options *o)
{
    sluice_v1_QueryRequest *r = &o->request;
    bool events = r->what == sluice_v1_QueryRequest_What_EVENTS;
    struct ingestion_id id;
    int rc;

    if (o->times_file == NULL)
        watch_list_end(&o->watch, r);
    r->newest_first |= o->order == QUERY_NEWEST;
    r->log_order |= o->order == QUERY_LOG_ORDER;
    if (o->common.json)
        o->format = QUERY_JSON;
    if (o->format == QUERY_TABLE && o->shape == EVENT_SHAPE_FLAT && will_have_markouts(o))
        o->format = QUERY_CSV; /* the lines of a table have no such columns */
    if (o->shape != EVENT_SHAPE_FLAT && (!events || o->format > QUERY_JSON))
        return cli_usage("--shape is for events as JSON");
    if (o->shape != EVENT_SHAPE_FLAT)
        o->format = o->shape == EVENT_SHAPE_ENVELOPE ? QUERY_ENVELOPE : QUERY_ORIGINAL;
    if (o->times != TIME_FORM_SHORT && o->shape != EVENT_SHAPE_FLAT)
        return cli_usage("--times cannot change an envelope or a producer's original object");
    if (o->times != TIME_FORM_SHORT &&
        (o->format == QUERY_CHART || (events && o->format == QUERY_TABLE)))
        return cli_usage("--times is for --format json or csv, and for tables of counts and bars");
    if (o->verbatim && o->format != QUERY_CSV)
        return cli_usage("--verbatim is for --format csv");
    if (o->verbatim)
        o->format = QUERY_CSV_VERBATIM;
    if (r->follow && (rc = query_follow_options(o)) != CLI_OK)
        return rc;
    if (!events && (o->after != NULL || r->newest_first || r->log_order))
        return cli_usage("--after and --order are for events, not for counts and bars");
    if (o->after != NULL && ingestion_id_parse(&id, o->after) < 0)
        return cli_usage(
            "--after takes the id of the last event that you have, like 1-42-7, not '%.60s'",
            o->after);
    if (o->after != NULL) {
        r->after_index = id.index;
        r->after_slot = id.slot;
        r->after_epoch = id.epoch;
    }
    if (o->dir != NULL && (o->common.barrier || o->common.lag_s_max > 0))
        return cli_usage("--barrier and --max-lag-s are for a node, not for --dir");
    type_names_from(o->dir == NULL ? &o->common : NULL);
    rc = read_times(o);
    if (rc == CLI_OK && o->times_file != NULL)
        rc = read_times_file(o);
    if (rc == CLI_OK && o->common.barrier) /* it covers the names of types and fields, too */
        rc = read_point(&o->common);
    if (rc == CLI_OK && o->dir != NULL)
        rc = schema_dir_from(o->dir, o->common.config);
    if (rc == CLI_OK)
        rc = read_types(o);
    if (rc == CLI_OK && o->format == QUERY_CHART && r->what != sluice_v1_QueryRequest_What_BARS &&
        !(events && r->types_count == 1 && r->types[0] == sluice_v1_EventType_BAR))
        rc = cli_usage("--format chart is for --bars, and for --type bar");
    if (rc == CLI_OK && !rows_are_coverage(r))
        rc = query_bars_end(o);
    if (rc == CLI_OK && market_check(r) != NULL)
        rc = cli_usage("%s", market_check(r));
    if (rc == CLI_OK && following_check(r) != NULL)
        rc = cli_usage("%s", following_check(r));
    return rc == CLI_OK ? where_read(o->where, r->pattern, sizeof r->pattern) : rc;
}
