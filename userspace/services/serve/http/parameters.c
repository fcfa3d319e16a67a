/*
 * parameters.c - see parameters.h.
 */
#include "serve/http/parameters.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/protobuf/event_bounds.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "base/time/when.h"
#include "config/quantity.h"
#include "net/http/http_query.h"
#include "config/settings/settings_zone.h"
#include "query/answer/changed.h"
#include "query/market/times_table.h"
#include "serve/admin/admin.h"
#include "serve/query_flags.h"
#include "telemetry/ledger.h"
#include "query/follow/position.h"

#define TIMEOUT_S     60u
#define TIMEOUT_S_MAX 86400u

#define COUNT_OF(a) (sizeof(a) / sizeof((a)[0]))

#define TIME_MAX    63u /* bytes of a time or a zone */
#define NO_DECIMALS UINT32_MAX
#define REFUSED     1 /* for a flag_call: the error has a sentence */

/* The routes that take a parameter. NO_ROUTE is for options of the command line alone. */
enum group {
    NO_ROUTE,
    EVENTS,
    BARS,
    SUBSCRIBE = 4,
    GAPS = 8,
    LATEST = 16,
    BOOK = 32,
    ONE = 64,
    COVERAGE = 128
};
#define NOT_BOOK  (EVENTS | BARS | LATEST)
#define ANY_QUERY (NOT_BOOK | BOOK | COVERAGE)

/* Its texts point into `values`, and are NULL if they were not given. */
struct reading {
    const struct parameters_from *with;
    sluice_v1_QueryRequest request;
    struct watch_list watch; /* only queries and /gaps collect one */
    struct gaps_parameters gaps;
    const char *from, *to, *as_of, *at, *zone, *after, *where, *conditions, *columns, *times_file;
    const char *venue, *producer, *dir; /* only the command line has the last one */
    enum query_order order;
    enum http_format format;
    enum event_shape shape;
    enum time_form times;
    uint32_t timeout_s, lag_s_max, heartbeat_s, decimals, changes;
    bool verbatim, barrier, allows_doubt, has_limit, has_all_others;
    char *error;
    char values[HTTP_HEAD_BYTES_MAX];
};

#define REFUSE(error, ...)   text_refuse(error, PARAMETERS_ERROR_BYTES, __VA_ARGS__)
#define REFUSE_VALUE(r, ...) text_fail((r)->error, PARAMETERS_ERROR_BYTES, REFUSED, __VA_ARGS__)

/* --- single values ---------------------------------------------------------------------------- */

/* Copies a short text, which may be NULL. Returns 0 or REFUSED. */
static int copy(struct reading *r, const char *name, char *ret, size_t cap, const char *value)
{
    if (value != NULL && strlen(value) >= cap)
        return REFUSE_VALUE(r, "%s has at most %zu bytes", name, cap - 1);
    strcpy(ret, value != NULL ? value : "");
    return 0;
}
#define COPY(r, name, to, value) (copy(r, name, to, sizeof(to), value) == 0 ? 0 : -EINVAL)

static int take_type(void *reading, const char *parameter, const char *value)
{
    static const char *const own[] = { "", "trade", "quote", "orderbook" };
    struct reading *r = reading;
    sluice_v1_QueryRequest *q = &r->request;
    uint64_t number;
    unsigned type = 1;

    if (q->types_count == COUNT_OF(q->types))
        return REFUSE_VALUE(r, "at most %zu types", COUNT_OF(q->types));
    while (type < COUNT_OF(own) && strcasecmp(own[type], value) != 0)
        type++;
    for (; type >= COUNT_OF(own) && type < LEDGER_TYPES; type++) {
        const char *name = r->with->type_name != NULL ? r->with->type_name(type) : NULL;

        if (name != NULL && type != sluice_v1_EventType_BAR && strcasecmp(name, value) == 0)
            break;
    }
    if (type == LEDGER_TYPES &&
        (strcasecmp(value, "bar") == 0 || strcmp(value, EXTRA_BAR_NAME) == 0)) {
        q->types[q->types_count++] = sluice_v1_EventType_BAR;
        /* Events of an unknown type may have that name, too. */
        if (*value == '_' || !parameters_expect_other_types(r->with) ||
            q->types_count == COUNT_OF(q->types) || q->what == sluice_v1_QueryRequest_What_BARS)
            return 0;
    }
    if (type == LEDGER_TYPES) {
        const bool is_number = text_uint64(value, strlen(value), &number) == 0;

        if (is_number ? number == 0 || number >= LEDGER_TYPES
                      : value[0] == '\0' || strlen(value) >= sizeof q->other_types[0])
            return REFUSE_VALUE(r, "type takes " PARAMETERS_TYPES);
        if (!is_number) {
            strcpy(q->other_types[q->other_types_count++], value);
            q->types[q->types_count++] = sluice_v1_EventType_OTHER;
            return 0;
        }
        type = (unsigned)number;
    }
    r->has_all_others |= type == sluice_v1_EventType_OTHER;
    q->types[q->types_count++] = type;
    return 0;
}

static int take_symbols_file(void *reading, const char *name, const char *value)
{
    struct reading *r = reading;
    const struct http_text body = r->with->body;

    static_assert(WATCH_LIST_ERROR_BYTES <= PARAMETERS_ERROR_BYTES, "the sentence fits");
    if (strcmp(value, "body") != 0 || body.at == NULL)
        return REFUSE_VALUE(r, "%s takes `body`, in a POST with one symbol on each line", name);
    return watch_list_read(&r->watch, body.at, body.bytes, r->error) < 0 ? REFUSED : 0;
}

static int take_source(void *reading, const char *name, const char *value)
{
    struct reading *r = reading;
    sluice_v1_QueryRequest *q = &r->request;

    if (q->sources_count == COUNT_OF(q->sources))
        return REFUSE_VALUE(r, "at most %zu sources", COUNT_OF(q->sources));
    return copy(r, name, q->sources[q->sources_count++], sizeof q->sources[0], value);
}

static int take_stream_format(void *format, const char *name, const char *value)
{
    *(enum http_format *)format = strcmp(value, "sse") == 0 ? FORMAT_SSE : FORMAT_NDJSON;
    return command_line_choice("sse|ndjson", value) >= 0 ? 0 : -EINVAL;
}

#define FLAG_STRUCT struct reading
#define HEADING(text)
#define ROW(routes, ...) { routes, { __VA_ARGS__ } },
#define TAKE(what)       take_##what

/* clang-format off */
static const struct parameter {
    unsigned of; /* enum group */
    struct flag flag;
} parameters[] = {
    QUERY_FLAGS(HEADING, ROW, TAKE)
    COVERAGE_FLAGS(ROW)
    /* These are not in that table, or have another name or other values there. */
    ROW(ANY_QUERY | ONE, "barrier", NULL, FLAG_BOOL(barrier), "")
    ROW(ANY_QUERY | ONE | SUBSCRIBE, "max-lag-s", "N",
        FLAG_NUMBER(lag_s_max, 1, UINT32_MAX / 1000, .takes = "a number of seconds, from 1 on"), "")
    ROW(ANY_QUERY, "format", "FORMAT",
        FLAG_CHOICE(format, "json|ndjson|csv|parquet|arrow", .min = FORMAT_JSON), "")
    ROW(SUBSCRIBE, "format", "FORMAT",
        FLAG_CALL(format, take_stream_format, .takes = "sse or ndjson"), "")
    ROW(SUBSCRIBE, "heartbeat-s", "N",
        FLAG_NUMBER(heartbeat_s, 1, 15, .takes = "a number of seconds, from 1 to 15"), "")
    ROW(EVENTS, "changes", "N", FLAG_NUMBER(changes, 1, CHANGED_LISTED_MAX), "")
    ROW(BARS, "length", "LENGTH", FLAG_CALL(request, bars_take_length, .takes = BARS_LENGTHS), "")
    ROW(BOOK, "at", "TIME", FLAG_TEXT(at), "")
    ROW(BOOK, "every", "STEP",
        FLAG_CALL(request, market_take_book_every, .takes = MARKET_BOOK_EVERY), "")
    ROW(BOOK, "venue", "VENUE", FLAG_TEXT(venue), "")
    ROW(BOOK, "depth", "N", FLAG_NUMBER(request.book_depth, 1, EVENT_LEVELS_MAX), "")
    ROW(EVENTS | LATEST | BOOK, "allow-doubtful", NULL, FLAG_BOOL(allows_doubt), "")
    ROW(GAPS, "producer", "NAME", FLAG_TEXT(producer), "")
    ROW(GAPS, "show", "KIND", FLAG_CHOICE(gaps.request.kind, "open|closed|runs"), "")
    ROW(GAPS, "skip", "N", FLAG_NUMBER(gaps.skip, 0, UINT64_MAX), "")
    ROW(GAPS, "limit", "N",
        FLAG_NUMBER(gaps.limit, 0, PARAMETERS_LIMIT, .takes = "a number up to 1000"), "")
};
/* clang-format on */

/* --- all of them ------------------------------------------------------------------------------ */

/* Reads a value as the command line does, except that a switch has one, and a limit may be 0. */
static int take(struct reading *r, struct flag f, char *value)
{
    const bool is_switch = f.to.kind == FLAG_IS_SET;
    const bool counts =
        command_line_choice("count|group-by", f.name) >= 0 && !rows_are_coverage(&r->request);
    struct command_words w = { .error = "" };
    bool on = true;
    int e;

    if (is_switch && value[0] != '\0' && !quantity_switch(value, &on))
        return REFUSE(r->error, "%s takes true or false", f.name);
    if (counts && !on)
        return 0;
    if (counts && r->request.what != sluice_v1_QueryRequest_What_EVENTS)
        return REFUSE(r->error, "give one of count and group-by, and only once");
    if (strcmp(f.name, "columns") == 0 && r->columns != NULL)
        return REFUSE(r->error, "give columns once, with commas between the names");
    if (command_line_choice("from|to|as-of|at|time-zone", f.name) >= 0 && strlen(value) > TIME_MAX)
        return REFUSE(r->error, "%s has at most %u bytes", f.name, TIME_MAX);
    if (!on || command_line_choice("limit|scan-max|timeout", f.name) >= 0)
        f.to.min = 0;
    r->has_limit |= strcmp(f.name, "limit") == 0;
    r->gaps.has_kind |= strcmp(f.name, "show") == 0;
    /* No zone has a blank. This one was the plus of +03:00 or Etc/GMT+3, not escaped in the URL. */
    for (char *blank = value; strcmp(f.name, "time-zone") == 0 && (blank = strchr(blank, ' '));)
        *blank = '+';
    e = command_line_take(&f, r, is_switch ? NULL : value);
    if (e >= 0)
        return e == 0 ? 0 : -EINVAL;
    command_line_tell_values(&w, &f);
    return REFUSE(r->error, "%s", w.error);
}

static int take_all(struct reading *r, unsigned of)
{
    char name[32], *value = r->values;
    struct http_text rest = r->with->query, n, v;
    int e = 0;

    while (e == 0 && http_query_next(&rest, &n, &v)) {
        size_t i = 0;

        if (http_unescape(n, true, name, sizeof name) < 0)
            name[0] = '\0';
        while (i < COUNT_OF(parameters) &&
               (strcmp(parameters[i].flag.name, name) != 0 || (parameters[i].of & of) == 0))
            i++;
        if (i == COUNT_OF(parameters) && of == ONE)
            continue;
        if (i == COUNT_OF(parameters))
            return REFUSE(r->error, "there is no parameter '%s' here", name);
        /* All values fit, because each has come with its name in a head of that size. */
        if (http_unescape(v, true, value, (size_t)(r->values + sizeof r->values - value)) < 0)
            return REFUSE(r->error, "%s is not UTF-8, or has a wrong escape", name);
        e = take(r, parameters[i].flag, value);
        value += strlen(value) + 1;
    }
    return e;
}

/* An empty time or zone counts as none. */
static bool is_given(const char *text) { return text != NULL && text[0] != '\0'; }

static int read_after(struct reading *r, uint64_t *ret_log_epoch)
{
    struct ingestion_id id = { 0 };

    if (r->request.follow)
        return COPY(r, "after", r->request.follow_after, r->after);
    if (r->after != NULL && position_parse(&id, ret_log_epoch, r->after) < 0)
        return REFUSE(r->error,
                      "after takes the ingestionId of the last event that you have, like 1-42-7");
    r->request.after_index = id.index;
    r->request.after_slot = id.slot;
    r->request.after_epoch = id.epoch;
    return 0;
}

static int put_output(struct reading *r, struct http_output *ret)
{
    *ret = (struct http_output){
        .read_point = { .barrier = r->barrier, .lag_ms_max = r->lag_s_max * 1000 },
        .heartbeat_s = r->heartbeat_s,
        .changes = r->changes,
        .format = r->format,
        .shape = r->shape,
        .times = r->times,
        .verbatim = r->verbatim,
        .allows_doubt = r->allows_doubt,
        .has_columns = r->columns != NULL,
        .has_decimals = r->decimals != NO_DECIMALS,
        .decimals = r->decimals != NO_DECIMALS ? r->decimals : 0,
    };
    if (r->times != TIME_FORM_SHORT && r->shape != EVENT_SHAPE_FLAT)
        return REFUSE(r->error, "times cannot change an envelope or a producer's original object");
    return COPY(r, "columns", ret->columns, r->columns);
}

static int read_when(struct reading *r, const char *name, const char *text, const struct zone *z,
                     uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES];

    if (!is_given(text) || when_read(text, z, r->with->now_ns, ret_ns, error) == 0)
        return 0;
    return REFUSE(r->error, "%s: %s", name, error);
}

/* An index, a time, or an event's id. 2026-12-21 is a date, and not event 21 of record 12. */
static int read_as_of(struct reading *r, const struct zone *z)
{
    sluice_v1_QueryRequest *q = &r->request;
    struct ingestion_id id;
    uint64_t number;

    if (!is_given(r->as_of))
        return 0;
    if (text_uint64(r->as_of, strlen(r->as_of), &number) == 0 && !when_number_is_time(number)) {
        q->as_of_index = number;
        return number > 0 ? 0 : REFUSE(r->error, "as-of: the first record has the index 1");
    }
    if (read_when(r, "as-of", r->as_of, z, &q->as_of_ns) == 0)
        return 0;
    if (ingestion_id_parse(&id, r->as_of) < 0)
        return -EINVAL;
    q->as_of_index = id.index;
    q->as_of_epoch = id.epoch;
    q->as_of_slot = id.slot;
    return 0;
}

static int take_setting(void *zone, const sluice_v1_SettingEntry *e)
{
    settings_zone_take(zone, e->key, e->value);
    return 0;
}

static int find_cluster_zone(struct reading *r, struct cluster_zone *ret)
{
    const struct admin_source *node = r->with->node;

    *ret = (struct cluster_zone){ 0 };
    if (node != NULL && node->settings(node->arg, false, take_setting, ret) < 0)
        return REFUSE(r->error, "the cluster's time zone is not known now: give time-zone");
    return 0;
}

/* Opens the zone of time-zone, or the cluster's if a time needs it. Otherwise *ret stays NULL. */
static int open_zone(struct reading *r, struct zone **ret)
{
    const char *const times[] = { r->from, r->to, r->at, r->as_of }, *in_need = NULL;
    char error[ZONE_ERROR_BYTES];
    struct cluster_zone cluster;

    if (is_given(r->zone))
        return zone_open(ret, r->zone, error) == 0 ? 0 : REFUSE(r->error, "time-zone: %s", error);
    for (size_t i = 0; i < COUNT_OF(times) && in_need == NULL; i++)
        in_need = when_needs_zone(times[i]) ? times[i] : NULL;
    if (in_need == NULL && r->times_file == NULL)
        return 0;
    if (find_cluster_zone(r, &cluster) < 0)
        return -EINVAL;
    if (cluster.name[0] == '\0' && in_need == NULL) /* the times of a table may have their own */
        return 0;
    if (cluster.name[0] == '\0')
        return REFUSE(r->error, "'%.60s' has no time zone: give time-zone, " SETTINGS_ZONE_ADVICE,
                      in_need);
    return zone_open(ret, cluster.name, error) == 0
               ? 0
               : REFUSE(r->error, "the setting " SETTINGS_ZONE_KEY ": %s", error);
}

static int read_bar_zone(struct reading *r)
{
    struct cluster_zone cluster = { 0 };
    const int e =
        !is_given(r->zone) && bars_need_zone(&r->request) ? find_cluster_zone(r, &cluster) : 0;

    r->request.bar_zone_is_default = !is_given(r->zone);
    snprintf(r->request.bar_zone, sizeof r->request.bar_zone, "%s",
             is_given(r->zone) ? r->zone : cluster.name);
    return e;
}

static int read_times(struct reading *r, uint64_t *from_ns, uint64_t *to_ns)
{
    struct zone *z = NULL;
    int e = open_zone(r, &z);

    if (e < 0)
        return e;
    e = read_when(r, "from", r->from, z, from_ns);
    if (e == 0)
        e = read_when(r, "to", r->to, z, to_ns);
    if (e == 0)
        e = read_when(r, "at", r->at, z, to_ns);
    *to_ns += is_given(r->at); /* that moment is included */
    if (e == 0)
        e = read_as_of(r, z);
    r->request.from_date = when_date(r->from, z, r->with->now_ns);
    r->request.to_date = when_date(r->to, z, r->with->now_ns);
    zone_close(z);
    if (e == 0 && is_given(r->to) && *from_ns >= *to_ns)
        e = REFUSE(r->error, "the range ends before it begins");
    return e;
}

static ssize_t read_body(void *rest, void *to, size_t bytes_max)
{
    struct http_text *body = rest;
    const size_t bytes = MIN(body->bytes, bytes_max);

    memcpy(to, body->at, bytes);
    *body = (struct http_text){ body->at + bytes, body->bytes - bytes };
    return (ssize_t)bytes;
}

static int read_times_file(struct reading *r, struct buffer *ret)
{
    struct http_text body = r->with->body;
    const struct input in = { .read = read_body, .arg = &body, .is_whole = true };
    char error[TIMES_ERROR_BYTES];
    struct zone *z = NULL;

    if (strcmp(r->times_file, "body") != 0 || body.at == NULL)
        return REFUSE(r->error, TIMES_PARAMETER " takes `body`, in a POST with the table as CSV");
    int e = open_zone(r, &z);

    if (e == 0 &&
        times_table_read((struct times_table){ ret, &r->watch, &r->request }, &in, z, error) < 0)
        e = REFUSE(r->error, TIMES_PARAMETER ": %s", error);
    zone_close(z);
    return e;
}

/* Puts the options that were kept aside into the request. */
static int end_request(struct reading *r, uint64_t *ret_log_epoch)
{
    sluice_v1_QueryRequest *q = &r->request;
    const char *wrong;
    int e;

    q->timeout_ms = r->timeout_s * 1000;
    q->allows_stale |= r->lag_s_max > 0; /* the reader has set its own limit */
    q->newest_first = r->order == QUERY_NEWEST;
    q->log_order = r->order == QUERY_LOG_ORDER;
    if (r->has_all_others)
        q->other_types_count = 0;
    if (r->conditions != NULL && r->conditions[0] == '\0')
        return REFUSE(r->error, "conditions takes cta, utp, none, or a table as YAML or JSON");
    if (q->market == sluice_v1_QueryRequest_Market_BOOK ? is_given(r->from) || is_given(r->to)
                                                        : is_given(r->at))
        return REFUSE(r->error, "give at for one book, or every with from and to");
    e = COPY(r, "where", q->pattern, r->where) ?: COPY(r, "venue", q->book_venue, r->venue);
    e = e ?: read_after(r, ret_log_epoch) ?: read_times(r, &q->from_ns, &q->to_ns);
    if (e == 0 && rows_are_coverage(q))
        return read_bar_zone(r);
    if (e < 0 || q->what != sluice_v1_QueryRequest_What_BARS)
        return e;
    e = read_bar_zone(r) ?: COPY(r, "conditions", q->bar_conditions, r->conditions);
    wrong = bars_options_end(q);
    return e == 0 && wrong != NULL ? REFUSE(r->error, "%s", wrong) : e;
}

bool parameters_expect_other_types(const struct parameters_from *from)
{
    return from->expects_other_types != NULL && from->expects_other_types(from->node->arg);
}

int parameters_query(sluice_v1_QueryRequest *ret, struct watch_list *ret_watch,
                     struct buffer *ret_times, struct http_output *ret_output,
                     const struct parameters_from *from, enum query_route route,
                     char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = {
        .with = from, .format = from->accepted, .decimals = NO_DECIMALS, .error = error
    };
    static const enum group groups[] = { [ROUTE_EVENTS] = EVENTS,
                                         [ROUTE_BARS] = BARS,
                                         [ROUTE_LATEST] = LATEST,
                                         [ROUTE_BOOK] = BOOK,
                                         [ROUTE_COVERAGE] = COVERAGE };
    bool events, is_export;
    int e;

    if (route == ROUTE_COVERAGE)
        r.request.what = sluice_v1_QueryRequest_What_COVERAGE;
    if (route == ROUTE_BARS) {
        r.request.what = sluice_v1_QueryRequest_What_BARS;
        r.request.bar_minutes = 1;
    }
    if (route == ROUTE_LATEST || route == ROUTE_BOOK)
        r.request.market = route == ROUTE_LATEST ? sluice_v1_QueryRequest_Market_LATEST
                                                 : sluice_v1_QueryRequest_Market_BOOK;
    e = take_all(&r, groups[route]) ?: put_output(&r, ret_output);
    e = e ?: end_request(&r, &ret_output->log_epoch);
    if (e == 0 && r.times_file != NULL)
        e = read_times_file(&r, ret_times);
    watch_list_end(&r.watch, &r.request);
    *ret_watch = r.watch;
    if (e < 0)
        return e;
    *ret = r.request;
    if (ret->follow && ret_output->format == FORMAT_JSON)
        ret_output->format = FORMAT_NDJSON;
    if (ret->follow && ret_output->format != FORMAT_NDJSON && ret_output->format != FORMAT_ARROW)
        return REFUSE(error, "follow takes the format ndjson or arrow, which have room for marks");
    if (ret->follow && ret_output->shape != EVENT_SHAPE_FLAT)
        return REFUSE(error, "follow takes no shape, because such a row could look like a mark");
    if (r.changes > 0 && ret_output->format > FORMAT_JSON)
        return REFUSE(error, "changes takes the format json, and no follow");
    events = ret->what == sluice_v1_QueryRequest_What_EVENTS;
    /* Only events as JSON can say that more follow. All other answers would be cut silently. */
    is_export = (events || route == ROUTE_BARS || route == ROUTE_COVERAGE) &&
                ret_output->format > FORMAT_JSON;
    if (events && !is_export && !r.has_limit && route == ROUTE_EVENTS && !ret->has_times)
        ret->limit = PARAMETERS_LIMIT;
    if (ret->timeout_ms == 0)
        ret->timeout_ms = (is_export && ret->limit == 0 ? TIMEOUT_S_MAX : TIMEOUT_S) * 1000;
    if (!events && (ret->after_index != 0 || ret->newest_first || ret->log_order))
        return REFUSE(error, "after and order are for events, not for counts and bars");
    if (ret_output->shape != EVENT_SHAPE_FLAT && (!events || ret_output->format > FORMAT_NDJSON))
        return REFUSE(error, "shape is for events as JSON");
    return 0;
}

int parameters_event(struct http_output *ret_output, struct http_text query,
                     char error[PARAMETERS_ERROR_BYTES])
{
    const struct parameters_from from = { .query = query };
    struct reading r = {
        .with = &from, .format = FORMAT_NDJSON, .decimals = NO_DECIMALS, .error = error
    };

    return take_all(&r, ONE) ?: put_output(&r, ret_output);
}

int parameters_gaps(struct gaps_parameters *ret, const struct parameters_from *from,
                    char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = { .with = from, .gaps.limit = PARAMETERS_LIMIT, .error = error };
    int e = take_all(&r, GAPS);

    watch_list_end(&r.watch, &r.request);
    if (e == 0 && r.watch.n > 0)
        e = REFUSE(error, "at most %zu symbols", WATCH_LIST_SHORT_MAX);
    watch_list_fini(&r.watch);
    *ret = r.gaps;
    ret->query = r.request;
    e = e ?: COPY(&r, "producer", ret->request.producer, r.producer)
          ?: read_times(&r, &ret->request.from_ns, &ret->request.to_ns);
    return e;
}

int parameters_subscribe(sluice_v1_Subscribe *ret, struct http_output *ret_output,
                         const struct parameters_from *from, char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = { .with = from, .decimals = NO_DECIMALS, .error = error };
    struct ingestion_id after;
    int e = take_all(&r, SUBSCRIBE) ?: put_output(&r, ret_output);

    e = e ?: read_after(&r, &ret_output->log_epoch);
    *ret = (sluice_v1_Subscribe)sluice_v1_Subscribe_init_zero;
    e = e ?: COPY(&r, "where", ret->pattern, r.where);
    if (e < 0)
        return e;
    if (r.after != NULL && position_parse(&after, &ret->after_epoch, r.after) == 0)
        position_text(ret->after, &after);
    ret->from_first = r.from != NULL && strcmp(r.from, "first") == 0;
    ret->to_now = r.to != NULL && strcmp(r.to, "now") == 0;
    r.from = ret->from_first ? NULL : r.from;
    r.to = ret->to_now ? NULL : r.to;
    e = read_times(&r, &ret->from_time_ns, &ret->to_time_ns);
    return e;
}

/* --- paths ------------------------------------------------------------------------------------ */

int event_path_read(struct event_path *ret, struct http_text path,
                    char error[PARAMETERS_ERROR_BYTES])
{
    const char *at = (const char *)memchr(path.at + 1, '/', path.bytes - 1) + 1;
    const char *end = path.at + path.bytes;
    const int route = (int)(at - path.at);
    const char *slash = memchr(at, '/', (size_t)(end - at));
    struct http_text first = { at, (size_t)((slash != NULL ? slash : end) - at) };
    struct http_text id = { slash != NULL ? slash + 1 : end,
                            slash != NULL ? (size_t)(end - slash - 1) : 0 };
    char text[160];
    ssize_t n;

    *ret = (struct event_path){ 0 };
    if (slash == NULL) {
        if (http_unescape(first, false, text, sizeof text) < 0 ||
            ingestion_id_parse(&ret->place, text) < 0)
            return REFUSE(error,
                          "an event is %.*sSOURCE/ID, or its place in the log, like %.*s1-42-7",
                          route, path.at, route, path.at);
        return 0;
    }
    if (http_unescape(first, false, ret->source, sizeof ret->source) <= 0)
        return REFUSE(error, "a source has 1 to %zu bytes", sizeof ret->source - 1);
    n = http_unescape(id, false, text, sizeof text);
    if (n > 4 && strncmp(text, "hex:", 4) == 0) {
        n = text_hex(text + 4, (size_t)n - 4, ret->id, sizeof ret->id);
    } else if (n > 0 && (size_t)n <= sizeof ret->id) {
        memcpy(ret->id, text, (size_t)n);
    } else {
        n = -EINVAL;
    }
    if (n <= 0)
        return REFUSE(error, "an id has 1 to %zu bytes (hex: two digits each)", sizeof ret->id);
    ret->id_bytes = (size_t)n;
    return 0;
}
