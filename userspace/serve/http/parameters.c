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
#include "store/bars/options.h"
#include "telemetry/ledger.h"

#define EXCHANGE_ZONE "America/New_York"
#define TIMEOUT_S     60u
#define TIMEOUT_S_MAX 86400u

#define COUNT_OF(a) (sizeof(a) / sizeof((a)[0]))

enum group { QUERY = 1, BARS = 2, SUBSCRIBE = 4, GAPS = 8, LATEST = 16, BOOK = 32, ONE = 64 };

struct reading {
    const struct parameters_from *from;
    sluice_v1_QueryRequest *query; /* NULL: it is one of the next two */
    sluice_v1_Subscribe *subscribe;
    struct gaps_parameters *gaps;
    struct http_output *output;
    char from_text[64], to_text[64], as_of[64], at[64], zone[64];
    char *error;
    const char *name; /* of the parameter that is being read */
    bool has_limit, has_all_others;
};

#define REFUSE(error, ...) text_refuse(error, PARAMETERS_ERROR_BYTES, __VA_ARGS__)

static int takes(const struct reading *r, const char *what)
{
    return REFUSE(r->error, "%s takes %s", r->name, what);
}

/* --- single values ---------------------------------------------------------------------------- */

/* Copies a short text. */
static int take_text(struct reading *r, char *ret, size_t cap, const char *value)
{
    size_t n = strlen(value);

    if (n >= cap)
        return REFUSE(r->error, "%s has at most %zu bytes", r->name, cap - 1);
    memcpy(ret, value, n + 1);
    return 0;
}

static int take_number(struct reading *r, const char *value, uint64_t max, uint64_t *ret)
{
    if (text_uint64(value, strlen(value), ret) < 0 || *ret > max)
        return takes(r, "a number");
    return 0;
}

/* Returns the place of the value in the list, which ends with NULL. */
static int take_word(struct reading *r, const char *value, const char *const *words,
                     const char *what)
{
    for (int i = 0; words[i] != NULL; i++)
        if (strcmp(words[i], value) == 0)
            return i;
    return takes(r, what);
}

static int take_after(struct reading *r, const char *value)
{
    struct ingestion_id id;

    if (ingestion_id_parse(&id, value) < 0)
        return takes(r, "the ingestionId of the last event that you have, like 1-42-7");
    if (r->subscribe != NULL)
        return take_text(r, r->subscribe->after, sizeof r->subscribe->after, value);
    r->query->after_index = id.index;
    r->query->after_slot = id.slot;
    r->query->after_epoch = id.epoch;
    return 0;
}

static int take_type(struct reading *r, const char *value)
{
    static const char *const own[] = { "", "trade", "quote", "orderbook" };
    sluice_v1_QueryRequest *q = r->query;
    uint64_t number;
    unsigned type = 1;

    if (q->types_count == COUNT_OF(q->types))
        return REFUSE(r->error, "at most %zu types", COUNT_OF(q->types));
    while (type < COUNT_OF(own) && strcasecmp(own[type], value) != 0)
        type++;
    for (; type >= COUNT_OF(own) && type < LEDGER_TYPES; type++) {
        const char *name = r->from->type_name != NULL ? r->from->type_name(type) : NULL;

        if (name != NULL && type != sluice_v1_EventType_BAR && strcasecmp(name, value) == 0)
            break;
    }
    if (type == LEDGER_TYPES &&
        (strcasecmp(value, "bar") == 0 || strcmp(value, EXTRA_BAR_NAME) == 0)) {
        q->types[q->types_count++] = sluice_v1_EventType_BAR;
        /* Events of an unknown type may have that name, too. */
        if (*value == '_' || !r->from->expects_other_types ||
            q->types_count == COUNT_OF(q->types) || q->what == sluice_v1_QueryRequest_What_BARS)
            return 0;
    }
    if (type == LEDGER_TYPES) {
        const bool is_number = text_uint64(value, strlen(value), &number) == 0;

        if (is_number ? number == 0 || number >= LEDGER_TYPES
                      : value[0] == '\0' || strlen(value) >= sizeof q->other_types[0])
            return takes(r, PARAMETERS_TYPES);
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

static int take_names(struct reading *r, const char *value)
{
    sluice_v1_QueryRequest *q = r->query;

    if (strcmp(r->name, "symbol") == 0) {
        if (q->symbols_count == COUNT_OF(q->symbols))
            return REFUSE(r->error, "at most %zu symbols; where={\"symbol\":[...]} takes more",
                          COUNT_OF(q->symbols));
        return take_text(r, q->symbols[q->symbols_count++], sizeof q->symbols[0], value);
    }
    if (q->sources_count == COUNT_OF(q->sources))
        return REFUSE(r->error, "at most %zu sources", COUNT_OF(q->sources));
    return take_text(r, q->sources[q->sources_count++], sizeof q->sources[0], value);
}

static int take_bars(struct reading *r, const char *value)
{
    const char *right;

    if (strcmp(r->name, "conditions") == 0)
        return value[0] != '\0'
                   ? take_text(r, r->query->bar_conditions, sizeof r->query->bar_conditions, value)
                   : takes(r, "cta, utp, or a table as YAML or JSON");
    right = bars_option(r->query, r->name, value);
    return right != NULL ? takes(r, right) : 0;
}

static int take_what(struct reading *r, sluice_v1_QueryRequest_What what)
{
    if (r->query->what != sluice_v1_QueryRequest_What_EVENTS)
        return REFUSE(r->error, "give one of count and group-by, and only once");
    r->query->what = what;
    return 0;
}

static int take_flag(struct reading *r, const char *value)
{
    bool on = true;

    if (value[0] != '\0' && !quantity_switch(value, &on))
        return takes(r, "true or false");
    if (strcmp(r->name, "count") == 0)
        return on ? take_what(r, sluice_v1_QueryRequest_What_COUNT) : 0;
    if (strcmp(r->name, "with-quote") == 0)
        r->query->market =
            on ? sluice_v1_QueryRequest_Market_WITH_QUOTE : sluice_v1_QueryRequest_Market_NO_MARKET;
    else if (strcmp(r->name, "barrier") == 0)
        r->output->read_point.barrier = on;
    else if (strcmp(r->name, "vwap") == 0)
        r->query->bar_vwap = on;
    else if (strcmp(r->name, "fill") == 0)
        r->query->bar_fill = on;
    else
        r->output->verbatim = on;
    return 0;
}

static int take_choice(struct reading *r, const char *value)
{
    static const char *const orders[] = { "oldest", "newest", "log", NULL };
    static const char *const groups[] = { "type", "symbol", "source", "minute", NULL };
    static const char *const formats[] = {
        "json", "ndjson", "csv", "sse", "parquet", "arrow", NULL
    };
    int i;

    if (strcmp(r->name, "order") == 0) {
        i = take_word(r, value, orders, "oldest, newest or log");
        r->query->newest_first = i == 1;
        r->query->log_order = i == 2;
    } else if (strcmp(r->name, "shape") == 0) {
        i = take_word(r, value, event_shape_name, "event, envelope or original");
        r->output->shape = i >= 0 ? (enum event_shape)i : EVENT_SHAPE_FLAT;
    } else if (strcmp(r->name, "group-by") == 0) {
        i = take_word(r, value, groups, "type, symbol, source or minute");
        if (i >= 0)
            i = take_what(r,
                          (sluice_v1_QueryRequest_What)(sluice_v1_QueryRequest_What_BY_TYPE + i));
    } else {
        const char *known =
            r->query != NULL ? "json, ndjson, csv, parquet or arrow" : "sse or ndjson";

        i = take_word(r, value, formats, known);
        r->output->format = i >= 0 ? (enum http_format)(FORMAT_JSON + i) : FORMAT_ANY;
        if (i >= 0 && (r->query != NULL
                           ? r->output->format == FORMAT_SSE
                           : r->output->format != FORMAT_SSE && r->output->format != FORMAT_NDJSON))
            return takes(r, known);
    }
    return i < 0 ? i : 0;
}

static int take_columns(struct reading *r, const char *value)
{
    if (r->output->has_columns)
        return REFUSE(r->error, "give columns once, with commas between the names");
    r->output->has_columns = true;
    return take_text(r, r->output->columns, sizeof r->output->columns, value);
}

static int take_decimals(struct reading *r, const char *value)
{
    uint64_t n;

    if (take_number(r, value, EVENT_SCALE_MAX, &n) < 0)
        return takes(r, "a number from 0 to 18");
    r->output->has_decimals = true;
    r->output->decimals = (unsigned)n;
    return 0;
}

static int take_lag(struct reading *r, const char *value)
{
    uint64_t seconds;

    if (take_number(r, value, UINT32_MAX / 1000, &seconds) < 0 || seconds == 0)
        return takes(r, "a number of seconds, from 1 on");
    r->output->read_point.lag_ms_max = (uint32_t)seconds * 1000;
    return 0;
}

static int take_limits(struct reading *r, const char *value)
{
    uint64_t n;
    int e = take_number(r, value, strcmp(r->name, "timeout") == 0 ? TIMEOUT_S_MAX : UINT64_MAX, &n);

    if (e < 0)
        return e;
    r->has_limit |= strcmp(r->name, "limit") == 0;
    if (strcmp(r->name, "limit") == 0)
        r->query->limit = n;
    else if (strcmp(r->name, "scan-max") == 0)
        r->query->scan_max = n;
    else
        r->query->timeout_ms = (uint32_t)n * 1000;
    return 0;
}

static int take_when(struct reading *r, const char *value)
{
    if (strcmp(r->name, "from") == 0)
        return take_text(r, r->from_text, sizeof r->from_text, value);
    if (strcmp(r->name, "to") == 0)
        return take_text(r, r->to_text, sizeof r->to_text, value);
    if (strcmp(r->name, "as-of") == 0)
        return take_text(r, r->as_of, sizeof r->as_of, value);
    int e = take_text(r, r->zone, sizeof r->zone, value);

    /* No zone has a blank. This one was the plus of +03:00 or Etc/GMT+3, not escaped in the URL. */
    for (char *blank = r->zone; (blank = strchr(blank, ' ')) != NULL;)
        *blank = '+';
    return e;
}

static int take_where(struct reading *r, const char *value)
{
    return r->query != NULL
               ? take_text(r, r->query->pattern, sizeof r->query->pattern, value)
               : take_text(r, r->subscribe->pattern, sizeof r->subscribe->pattern, value);
}

static int take_book(struct reading *r, const char *value)
{
    uint64_t depth;

    if (strcmp(r->name, "at") == 0)
        return take_text(r, r->at, sizeof r->at, value);
    if (strcmp(r->name, "venue") == 0)
        return take_text(r, r->query->book_venue, sizeof r->query->book_venue, value);
    if (take_number(r, value, EVENT_LEVELS_MAX, &depth) < 0 || depth == 0)
        return takes(r, "a number from 1 to 1000");
    r->query->book_depth = (uint32_t)depth;
    return 0;
}

static int take_gaps(struct reading *r, const char *value)
{
    static const char *const kinds[] = { "open", "closed", "runs", NULL };
    struct gaps_parameters *g = r->gaps;
    int i;

    if (strcmp(r->name, "producer") == 0)
        return take_text(r, g->request.producer, sizeof g->request.producer, value);
    if (strcmp(r->name, "skip") == 0)
        return take_number(r, value, UINT64_MAX, &g->skip);
    if (strcmp(r->name, "limit") == 0)
        return take_number(r, value, PARAMETERS_LIMIT, &g->limit) < 0
                   ? takes(r, "a number up to 1000")
                   : 0;
    i = take_word(r, value, kinds, "open, closed or runs");
    g->request.kind = i > 0 ? (sluice_v1_GapsRequest_Kind)i : sluice_v1_GapsRequest_Kind_OPEN;
    return i < 0 ? i : 0;
}

static const struct parameter {
    const char *name;
    unsigned of; /* enum group */
    int (*take)(struct reading *r, const char *value);
} parameters[] = {
    { "symbol", QUERY | BARS | LATEST | BOOK, take_names },
    { "source", QUERY | BARS | LATEST | BOOK, take_names },
    { "type", QUERY | BARS | LATEST, take_type },
    { "from", QUERY | BARS | SUBSCRIBE | GAPS | LATEST, take_when },
    { "to", QUERY | BARS | SUBSCRIBE | GAPS | LATEST, take_when },
    { "time-zone", QUERY | BARS | SUBSCRIBE | GAPS | LATEST | BOOK, take_when },
    { "as-of", QUERY | BARS | LATEST | BOOK, take_when },
    { "where", QUERY | BARS | SUBSCRIBE | LATEST, take_where },
    { "limit", QUERY | BARS | LATEST, take_limits },
    { "timeout", QUERY | BARS | LATEST | BOOK, take_limits },
    { "scan-max", QUERY | BARS | LATEST | BOOK, take_limits },
    { "barrier", QUERY | BARS | LATEST | BOOK | ONE, take_flag },
    { "max-lag-s", QUERY | BARS | LATEST | BOOK | ONE, take_lag },
    { "order", QUERY, take_choice },
    { "count", QUERY, take_flag },
    { "verbatim", QUERY | BARS | LATEST | BOOK, take_flag },
    { "group-by", QUERY, take_choice },
    { "after", QUERY | SUBSCRIBE, take_after },
    { "format", QUERY | BARS | SUBSCRIBE | LATEST | BOOK, take_choice },
    { "columns", QUERY | BARS | LATEST | BOOK, take_columns },
    { "decimals", QUERY | BARS | LATEST | BOOK, take_decimals },
    { "shape", QUERY | SUBSCRIBE, take_choice },
    { "length", BARS, take_bars },
    { "session", BARS, take_bars },
    { "calendar", BARS, take_bars },
    { "conditions", BARS, take_bars },
    { "listing-venue", BARS, take_bars },
    { "price", BARS, take_bars },
    { "vwap", BARS, take_flag },
    { "fill", BARS, take_flag },
    { "with-quote", QUERY, take_flag },
    { "at", BOOK, take_book },
    { "venue", BOOK, take_book },
    { "depth", BOOK, take_book },
    { "producer", GAPS, take_gaps },
    { "show", GAPS, take_gaps },
    { "skip", GAPS, take_gaps },
    { "limit", GAPS, take_gaps },
};

/* --- all of them ------------------------------------------------------------------------------ */

static int take_all(struct reading *r, unsigned of)
{
    char name[32], value[HTTP_HEAD_BYTES_MAX];
    struct http_text rest = r->from->query, n, v;
    int e = 0;

    while (e == 0 && http_query_next(&rest, &n, &v)) {
        size_t i = 0;

        if (http_unescape(n, true, name, sizeof name) < 0)
            name[0] = '\0';
        while (i < COUNT_OF(parameters) &&
               (strcmp(parameters[i].name, name) != 0 || (parameters[i].of & of) == 0))
            i++;
        if (i == COUNT_OF(parameters) && of == ONE)
            continue;
        if (i == COUNT_OF(parameters))
            return REFUSE(r->error, "there is no parameter '%s' here", name);
        r->name = parameters[i].name;
        if (http_unescape(v, true, value, sizeof value) < 0)
            return REFUSE(r->error, "%s is not UTF-8, or has a wrong escape", r->name);
        e = parameters[i].take(r, value);
    }
    return e;
}

static int read_when(struct reading *r, const char *name, const char *text, const struct zone *z,
                     uint64_t *ret_ns)
{
    char error[WHEN_ERROR_BYTES];

    if (text[0] == '\0' || when_read(text, z, r->from->now_ns, ret_ns, error) == 0)
        return 0;
    return REFUSE(r->error, "%s: %s", name, error);
}

/* An index, a time, or an event's id. 2026-12-21 is a date, and not event 21 of record 12. */
static int read_as_of(struct reading *r, const struct zone *z)
{
    sluice_v1_QueryRequest *q = r->query;
    struct ingestion_id id;

    if (r->as_of[0] == '\0')
        return 0;
    if (text_uint64(r->as_of, strlen(r->as_of), &q->as_of_index) == 0)
        return q->as_of_index > 0 ? 0 : REFUSE(r->error, "as-of: the first record has the index 1");
    if (read_when(r, "as-of", r->as_of, z, &q->as_of_ns) == 0)
        return 0;
    if (ingestion_id_parse(&id, r->as_of) < 0)
        return -EINVAL;
    q->as_of_index = id.index;
    q->as_of_epoch = id.epoch;
    q->as_of_slot = id.slot;
    return 0;
}

static int read_times(struct reading *r, uint64_t *from_ns, uint64_t *to_ns)
{
    char error[ZONE_ERROR_BYTES];
    struct zone *z;
    int e;

    if (r->from_text[0] == '\0' && r->to_text[0] == '\0' && r->as_of[0] == '\0' &&
        r->at[0] == '\0' && r->zone[0] == '\0')
        return 0; /* without a look at the system's files */
    e = zone_open(&z, r->zone[0] != '\0' ? r->zone : EXCHANGE_ZONE, error);
    if (e < 0)
        return REFUSE(r->error, "time-zone: %s", error);
    e = read_when(r, "from", r->from_text, z, from_ns);
    if (e == 0)
        e = read_when(r, "to", r->to_text, z, to_ns);
    if (e == 0)
        e = read_when(r, "at", r->at, z, to_ns);
    *to_ns += r->at[0] != '\0'; /* that moment is included */
    if (e == 0 && r->query != NULL)
        e = read_as_of(r, z);
    zone_close(z);
    if (e == 0 && r->to_text[0] != '\0' && *from_ns >= *to_ns)
        e = REFUSE(r->error, "the range ends before it begins");
    return e;
}

int parameters_query(sluice_v1_QueryRequest *ret, struct http_output *ret_output,
                     const struct parameters_from *from, enum query_route route,
                     char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = { .from = from, .query = ret, .output = ret_output, .error = error };
    static const enum group groups[] = {
        [ROUTE_EVENTS] = QUERY, [ROUTE_BARS] = BARS, [ROUTE_LATEST] = LATEST, [ROUTE_BOOK] = BOOK
    };
    const bool bars = route == ROUTE_BARS;
    bool events, is_export;
    int e;

    *ret = (sluice_v1_QueryRequest)sluice_v1_QueryRequest_init_zero;
    *ret_output = (struct http_output){ .format = from->accepted };
    if (bars) {
        ret->what = sluice_v1_QueryRequest_What_BARS;
        ret->bar_minutes = 1;
    }
    if (route == ROUTE_LATEST || route == ROUTE_BOOK)
        ret->market = route == ROUTE_LATEST ? sluice_v1_QueryRequest_Market_LATEST
                                            : sluice_v1_QueryRequest_Market_BOOK;
    e = take_all(&r, groups[route]);
    if (e == 0)
        e = read_times(&r, &ret->from_ns, &ret->to_ns);
    if (r.has_all_others)
        ret->other_types_count = 0;
    if (e == 0 && bars) {
        const char *wrong = bars_options_end(ret);

        snprintf(ret->bar_zone, sizeof ret->bar_zone, "%s", r.zone);
        e = wrong != NULL ? REFUSE(error, "%s", wrong) : 0;
    }
    events = ret->what == sluice_v1_QueryRequest_What_EVENTS;
    /* Only events as JSON can say that more follow. All other answers would be cut silently. */
    is_export = events && ret_output->format > FORMAT_JSON;
    if (events && !is_export && !r.has_limit && route == ROUTE_EVENTS)
        ret->limit = PARAMETERS_LIMIT;
    if (ret->timeout_ms == 0)
        ret->timeout_ms = (is_export && ret->limit == 0 ? TIMEOUT_S_MAX : TIMEOUT_S) * 1000;
    if (e == 0 && !events && (ret->after_index != 0 || ret->newest_first || ret->log_order))
        e = REFUSE(error, "after and order are for events, not for counts");
    if (e == 0 && ret_output->shape != EVENT_SHAPE_FLAT &&
        (!events || ret_output->format > FORMAT_NDJSON))
        e = REFUSE(error, "shape is for events as JSON");
    return e;
}

int parameters_event(struct http_output *ret_output, struct http_text query,
                     char error[PARAMETERS_ERROR_BYTES])
{
    const struct parameters_from from = { .query = query };
    struct reading r = { .from = &from, .output = ret_output, .error = error };

    *ret_output = (struct http_output){ .format = FORMAT_NDJSON };
    return take_all(&r, ONE);
}

int parameters_gaps(struct gaps_parameters *ret, const struct parameters_from *from,
                    char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = { .from = from, .gaps = ret, .error = error };

    *ret = (struct gaps_parameters){ .limit = PARAMETERS_LIMIT };
    return take_all(&r, GAPS) ?: read_times(&r, &ret->request.from_ns, &ret->request.to_ns);
}

int parameters_subscribe(sluice_v1_Subscribe *ret, struct http_output *ret_output,
                         const struct parameters_from *from, char error[PARAMETERS_ERROR_BYTES])
{
    struct reading r = { .from = from, .subscribe = ret, .output = ret_output, .error = error };
    int e;

    *ret = (sluice_v1_Subscribe)sluice_v1_Subscribe_init_zero;
    *ret_output = (struct http_output){ .format = FORMAT_ANY };
    e = take_all(&r, SUBSCRIBE);
    if (e < 0)
        return e;
    if (strcmp(r.from_text, "first") == 0) {
        ret->from_first = true;
        r.from_text[0] = '\0';
    }
    if (strcmp(r.to_text, "now") == 0) {
        ret->to_now = true;
        r.to_text[0] = '\0';
    }
    return read_times(&r, &ret->from_time_ns, &ret->to_time_ns);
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
