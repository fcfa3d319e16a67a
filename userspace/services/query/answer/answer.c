/*
 * answer.c - see answer.h.
 */
#include "query/answer/answer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "cluster/log/epoch.h"
#include "cluster/disk/tiers.h"
#include "event/rows.h"
#include "pattern/pattern_set.h"
#include "query/answer/changed.h"
#include "query/answer/coverage.h"
#include "query/answer/unreplaced.h"
#include "query/bars/bars.h"
#include "query/bars/dates.h"
#include "query/bars/overlaps.h"
#include "query/bars/standing.h"
#include "query/market/market.h"
#include "query/engine/filter.h"
#include "query/engine/symbols.h"

/* For a request that reads the events of one withdrawal. */
struct withdrawn_reading {
    const struct withdrawal *withdrawal;
    struct expiry expiry; /* hides no withdrawn event */
    bool has_pattern;
};

struct asking {
    const struct answer_from *from;
    const sluice_v1_QueryRequest *request;
    const struct answer_sink *sink;
    struct query query;
    struct matcher matcher;
    struct watch_list of_pattern;
    struct withdrawn_reading withdrawn;
    struct market *market;
    struct dates own_dates, *dates;
    struct standing standing;
    struct overlaps *overlaps;
    struct query_result *result;
    const struct tiers_hole *hole;
};

static int refuse(char error[ANSWER_ERROR_BYTES], int e, const char *sentence)
{
    snprintf(error, ANSWER_ERROR_BYTES, "%s", sentence);
    return e;
}

/* Says why an event that the request names is not in the log. */
static int refuse_missing(const struct asking *a, const char *what, uint64_t index, uint64_t epoch,
                          char error[ANSWER_ERROR_BYTES])
{
    const char *why = "; retention may have removed it";
    uint64_t there;

    if (epoch != 0 && query_epoch_at(a->from->parts, &a->query, index, &there) == 0) {
        if (epoch_restore_between(epoch, there))
            why = ": it belongs to another history, which a restore from a backup has separated "
                  "from this one";
        else if (there > epoch)
            why = ": a forced failover, or a restore with an earlier release, has removed it";
    }
    snprintf(error, ANSWER_ERROR_BYTES, "%s is not in the log%s", what, why);
    return -ENOENT;
}

int query_take_names(struct query *q, const sluice_v1_QueryRequest *r,
                     const struct watch_list *watch, char error[ANSWER_ERROR_BYTES])
{
    static_assert(sizeof r->symbols / sizeof r->symbols[0] <= QUERY_NAMES_MAX &&
                      sizeof r->sources / sizeof r->sources[0] <= QUERY_NAMES_MAX &&
                      sizeof r->types / sizeof r->types[0] <= QUERY_NAMES_MAX,
                  "a query takes all");
    for (pb_size_t i = 0; i < r->symbols_count; i++) {
        bool known = false;

        for (unsigned k = 0; k < q->symbols; k++)
            known |= strcmp(q->symbol[k].text, r->symbols[i]) == 0;
        if (!known)
            snprintf(q->symbol[q->symbols++].text, sizeof q->symbol[0].text, "%s", r->symbols[i]);
    }
    if (watch != NULL && watch->n > 0)
        query_watch(q, watch);
    for (pb_size_t i = 0; i < r->sources_count; i++)
        snprintf(q->source[q->sources++].text, sizeof q->source[0].text, "%s", r->sources[i]);
    for (pb_size_t i = 0; i < r->types_count; i++) {
        if (r->types[i] >= BLOCK_TYPES)
            return refuse(error, -EINVAL, "an event type is a number below 128");
        q->type[q->types++] = (uint8_t)r->types[i];
    }
    return 0;
}

/* The log may have taken a record that is dated in the future at any time since the one before. */
static int find_as_of(const struct asking *a, uint64_t *ret, char error[ANSWER_ERROR_BYTES])
{
    const uint64_t present_ns = clock_unix_ns() + EXPIRY_AHEAD_NS, last = a->from->last;
    uint64_t present = 0;
    int e = parts_find_time(a->from->parts, last, a->request->as_of_ns, ret);

    if (e < 0 || *ret >= last || a->request->as_of_ns > present_ns)
        return e;
    e = parts_find_time(a->from->parts, last, present_ns, &present);
    if (e < 0 || present > *ret)
        return e;
    return refuse(
        error, -EINVAL,
        "the log's last records are dated in the future, so it is not known which of them "
        "it had at that time: give an index or an event's id");
}

/* With `latest`, a time alone may mean the log or the market at that time, so the result has to be
 * the same for both. Before the log began, only the market can be meant. */
static int take_as_of_time(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;
    uint64_t index;
    const int e = find_as_of(a, &index, error);

    if (e < 0)
        return e;
    if (r->market == sluice_v1_QueryRequest_Market_LATEST && r->to_ns == 0)
        a->query.known_last = index;
    else if (index < a->query.last)
        a->query.last = index;
    return 0;
}

/* An event without a symbol has no such member for a pattern, but an empty name in an index. */
static bool take_symbol_of_pattern(void *list, const char *text, size_t bytes)
{
    return bytes > 0 && watch_list_add(list, text, bytes) == 0;
}

/* A pattern has to read every event. So the indexes find the symbols that it lists, and a pattern
 * that has nothing else is not asked at all. */
static void take_symbols_of_pattern(struct asking *a)
{
    const struct pattern *p = a->matcher.pattern;

    if (p == NULL || a->query.symbols > 0 ||
        !pattern_texts_of(p, "symbol", take_symbol_of_pattern, &a->of_pattern))
        return;
    watch_list_sort(&a->of_pattern);
    query_watch(&a->query, &a->of_pattern);
    if (pattern_has_one_field(p) && a->request->other_types_count == 0)
        a->query.match = NULL;
}

/* If only some types can match, as for `size` or `execution.qty`, the query reads no others. */
static void take_types_of_pattern(struct asking *a)
{
    static const char *const name[] = { [sluice_v1_EventType_TRADE] = "trade",
                                        [sluice_v1_EventType_QUOTE] = "quote",
                                        [sluice_v1_EventType_ORDERBOOK] = "orderbook",
                                        [sluice_v1_EventType_BAR] = EXTRA_BAR_NAME };
    const struct pattern *p = a->matcher.pattern;
    struct query *q = &a->query;

    if (q->types > 0 || a->request->market != sluice_v1_QueryRequest_Market_NO_MARKET ||
        a->request->what >= sluice_v1_QueryRequest_What_BARS || /* BY_FIELD has its type */
        pattern_may_match_type(p, EXTRA_OTHER_NAME))
        return;
    for (uint8_t type = sluice_v1_EventType_TRADE; type <= sluice_v1_EventType_BAR; type++)
        if (pattern_may_match_type(p, name[type]))
            q->type[q->types++] = type;
    for (uint8_t type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = schemas_of_type(type);

        if (s == NULL || !pattern_may_match_type(p, schema_name(s)))
            continue;
        if (q->types == QUERY_NAMES_MAX) {
            q->types = 0;
            return;
        }
        q->type[q->types++] = type;
    }
}

/* Counts by a field are of the field's type. */
static int take_group_field(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    struct query *q = &a->query;

    static_assert(ANSWER_ERROR_BYTES >= SCHEMA_ERROR_BYTES, "the sentence fits");
    if (a->request->what != sluice_v1_QueryRequest_What_BY_FIELD)
        return 0;
    if (rows_group_field(a->request, &q->group_field, error) < 0)
        return -EINVAL;
    const uint8_t type = (uint8_t)q->group_field->schema->type;

    if (q->types > 1 || (q->types == 1 && q->type[0] != type))
        return refuse(error, -EINVAL, "counts by a field are of that field's type, and no other");
    q->type[0] = type;
    q->types = 1;
    return 0;
}

static int take_pattern(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;

    if (r->pattern[0] == '\0' && r->other_types_count == 0)
        return 0;
    for (pb_size_t i = 0; i < r->other_types_count; i++)
        matcher_add_other_type(&a->matcher, r->other_types[i]);
    a->matcher.type_name = a->from->type_name;
    a->query.match = matcher_matches;
    a->query.match_arg = &a->matcher;
    const int e = matcher_init(&a->matcher, r->pattern, error);

    if (e < 0)
        return e;
    take_symbols_of_pattern(a);
    take_types_of_pattern(a);
    return 0;
}

static bool is_first_text(void *texts, const char *text, size_t bytes)
{
    return (*(unsigned *)texts)++ == 0;
}

/* Lets the layer that says what stands compare the sources of trades. Those that the request names
 * add up, and a pattern for one source gets all its trades. */
static int take_overlaps(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;
    struct overlaps **kept = a->from->overlaps ?: &a->overlaps, *o;
    struct query *q = &a->query;
    const struct pattern *p = a->matcher.pattern;
    unsigned texts = 0;

    if (r->as_sent || r->log_order || r->withdrawal != 0 || q->sources > 0 || r->has_times ||
        r->market == sluice_v1_QueryRequest_Market_LATEST || market_gives_books(r) ||
        rows_are_coverage(r) ||
        (q->types > 0 && memchr(q->type, sluice_v1_EventType_TRADE, q->types) == NULL) ||
        (p != NULL && (!pattern_may_match_type(p, "trade") ||
                       pattern_texts_of(p, "source", is_first_text, &texts))))
        return 0;
    o = *kept = *kept ?: calloc(1, sizeof *o);
    if (o == NULL)
        return -ENOMEM;
    o->query = q;
    o->choices.setting = a->from->bars_setting;
    o->choices.error = error;
    o->is_limited = r->what == sluice_v1_QueryRequest_What_EVENTS && r->limit > 0;
    o->never_refuses = r->what == sluice_v1_QueryRequest_What_BY_SOURCE;
    q->overlaps = o;
    return 0;
}

static int take_request(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;
    struct query *q = &a->query;
    int e;

    q->from_ns = r->from_ns;
    q->to_ns = r->to_ns != 0 ? r->to_ns : UINT64_MAX;
    q->last = a->from->last;
    q->history = a->from->history;
    q->expiry = a->from->expiry;
    q->stop = a->from->stop;
    q->progress = a->from->progress;
    q->gaps = a->from->gaps;
    q->times = a->from->times;
    /* A replay is told at the hole, and the state of a market cannot do without any event. */
    if (!r->log_order && r->market == sluice_v1_QueryRequest_Market_NO_MARKET)
        q->hole = a->from->hole ?: &a->hole;
    q->on_cold = a->sink->on_cold;
    q->on_cold_arg = a->sink->arg;
    q->events_read_max = r->scan_max;
    if (r->timeout_ms > 0)
        q->deadline_ns = clock_monotonic_ns() + r->timeout_ms * NS_PER_MS;
    if (r->market == sluice_v1_QueryRequest_Market_LATEST && r->as_of_ns != 0 &&
        r->as_of_ns < q->to_ns)
        q->to_ns = r->as_of_ns + 1;
    if (q->from_ns >= q->to_ns)
        return refuse(error, -EINVAL, "the range ends before it begins");
    if (r->log_order && r->newest_first)
        return refuse(error, -EINVAL, "events come in the order of the log, or the newest first");
    if (r->as_of_epoch != 0) {
        e = query_find_event(a->from->parts, q,
                             (struct query_place){ r->as_of_index, r->as_of_slot, r->as_of_epoch },
                             NULL, NULL);
        if (e == -ENOENT)
            return refuse_missing(a, "the event of --as-of", r->as_of_index, r->as_of_epoch, error);
        if (e < 0)
            return e;
    }
    if (r->as_of_index != 0 && r->as_of_index < q->last)
        q->last = r->as_of_index;
    e = r->as_of_ns != 0 ? take_as_of_time(a, error) : 0;
    e = e ?: query_take_names(q, r, a->from->watch, error);
    return e ?: take_group_field(a, error) ?: take_pattern(a, error);
}

static int is_asked_withdrawn(void *arg, const struct event_out *event)
{
    struct asking *a = arg;

    if (!withdrawal_has_event(a->withdrawn.withdrawal, event->index, event->event,
                              event->event_bytes))
        return 0;
    return a->withdrawn.has_pattern ? matcher_matches(&a->matcher, event) : 1;
}

/* Lets the query find exactly the events that the request's withdrawal hides. */
static int take_withdrawal(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;
    const struct withdrawal *w = withdrawn_by_number(query_withdrawn(&a->query), r->withdrawal);
    struct query *q = &a->query;

    if (r->what != sluice_v1_QueryRequest_What_EVENTS ||
        r->market != sluice_v1_QueryRequest_Market_NO_MARKET)
        return refuse(error, -EINVAL, ANSWER_ONLY_EVENTS);
    if (w == NULL)
        return refuse(error, -EINVAL, "there is no such withdrawal: see `sluice withdraw list`");
    a->withdrawn = (struct withdrawn_reading){ w, *q->expiry, q->match != NULL };
    a->withdrawn.expiry.withdrawn = NULL;
    q->expiry = &a->withdrawn.expiry;
    q->first = w->first;
    q->last = MIN(q->last, w->last);
    q->match = is_asked_withdrawn;
    q->match_arg = a;
    if (q->sources == 0)
        strcpy(q->source[q->sources++].text, w->source);
    return 0;
}

/* --- answers ---------------------------------------------------------------------------------- */

/* Returns 0, 1 if the query's time is over, or an error. */
static int find_dates(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    struct choices choices = { .setting = a->from->bars_setting, .error = error };

    a->dates = a->from->dates ?: &a->own_dates;
    return dates_find(a->dates, a->from->parts, &a->query, a->request->from_date,
                      a->request->to_date, &choices, a->result)
               ?: a->result->late;
}

static int give_count(const struct asking *a, const struct query_count *count)
{
    const struct answer_sink *sink = a->sink;
    const bool is_of_field = a->query.group_field != NULL;
    sluice_v1_QueryCount m = { .type = is_of_field ? 0 : count->type,
                               .has_no_value = is_of_field && count->type != 0,
                               .minute = count->minute,
                               .events = count->events };

    memcpy(m.name, count->name.text, sizeof m.name);
    return sink->count(sink->arg, &m);
}

/* The totals and what does not stand are read one after the other. So this counts again if the log
 * has lost its beginning meanwhile. */
static int count_standing(struct asking *a, enum query_group group, struct query_count **ret,
                          size_t *ret_n)
{
    struct parts *p = a->from->parts;
    const struct query as_sent = a->query;
    uint64_t first, before;
    int e = parts_first(p, a->query.last, &first);

    dates_apply(a->dates, &a->query);
    do {
        before = first;
        free(*ret);
        *ret = NULL;
        if (a->query.overlaps != NULL)
            overlaps_clear(a->query.overlaps);
        e = e ?: dates_count(a->dates, p, &as_sent, group, ret, ret_n, a->result)
            ?: standing_counts(p, &a->query, group, ret, ret_n, a->result)
            ?: parts_first(p, a->query.last, &first);
    } while (e == 0 && first > before);
    return e;
}

static int give_counts(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    static const enum query_group groups[] = {
        [sluice_v1_QueryRequest_What_COUNT] = GROUP_NONE,
        [sluice_v1_QueryRequest_What_BY_TYPE] = GROUP_TYPE,
        [sluice_v1_QueryRequest_What_BY_SYMBOL] = GROUP_SYMBOL,
        [sluice_v1_QueryRequest_What_BY_SOURCE] = GROUP_SOURCE,
        [sluice_v1_QueryRequest_What_BY_MINUTE] = GROUP_MINUTE,
        [sluice_v1_QueryRequest_What_BY_FIELD] = GROUP_FIELD,
    };
    const enum query_group group = groups[a->request->what];
    struct query_count *counts = NULL, none = { 0 };
    size_t n = 0;
    int e = find_dates(a, error);

    if (e == 0 && a->request->as_sent)
        e = dates_count(a->dates, a->from->parts, &a->query, group, &counts, &n, a->result);
    else if (e == 0)
        e = count_standing(a, group, &counts, &n);
    if (e == 0 && n == 0 && a->request->what == sluice_v1_QueryRequest_What_COUNT &&
        !a->result->late && !a->result->full)
        e = give_count(a, &none);
    for (size_t i = 0; e == 0 && i < n && (a->request->limit == 0 || i < a->request->limit); i++)
        e = give_count(a, &counts[i]);
    free(counts);
    return e;
}

static int give_bars(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const struct bars_wanted wanted = {
        a->request,    a->from->calendars,     a->sink->bar, a->sink->arg, a->from->bars_setting,
        a->from->bars, market_read_book_quotes
    };

    static_assert(ANSWER_ERROR_BYTES >= BARS_ERROR_BYTES, "the sentence fits");
    return bars_answer(a->from->parts, &a->query, &wanted, a->result, error);
}

static int give_event(void *arg, const struct event_out *event)
{
    struct asking *a = arg;
    const int e = a->sink->event(a->sink->arg, event);

    a->result->last = (struct query_place){ event->index, event->slot, event->epoch };
    a->result->cut = e > 0;
    return e;
}

static int give_vectors(void *arg, const struct event_vectors *events, struct query_place last)
{
    struct asking *a = arg;
    const int e = a->sink->vectors(a->sink->arg, events);

    a->result->last = last;
    a->result->cut = e > 0;
    return e;
}

static struct query_reader reader_of(struct asking *a)
{
    const sluice_v1_QueryRequest *r = a->request;

    return (struct query_reader){ r->newest_first,
                                  r->limit,
                                  { r->after_index, r->after_slot, r->after_epoch },
                                  give_event,
                                  a,
                                  a->sink->fields ?: UINT32_MAX,
                                  a->sink->vectors != NULL ? give_vectors : NULL,
                                  .scans = a->from->scans };
}

/* An answer that will cover its whole range is refused before its first row. */
static int check_overlaps(struct asking *a)
{
    struct overlaps *o = a->query.overlaps;

    return o != NULL && !o->is_limited && o->width_ns == 0
               ? overlaps_check(o, a->from->parts, a->result)
               : 0;
}

static int give_events(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;
    struct query_reader to = reader_of(a);
    int e;

    if (r->market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME)
        return a->sink->book == NULL
                   ? refuse(error, -EINVAL, "books over time need an output")
                   : market_give_books(a->from->market ?: &a->market, a->from->parts, &a->query, r,
                                       a->sink->book, a->sink->arg, a->result);
    if (r->market != sluice_v1_QueryRequest_Market_NO_MARKET)
        return check_overlaps(a)
                   ?: market_give(a->from->market ?: &a->market, a->from->parts, &a->query, r, &to,
                                  a->result);
    if ((e = find_dates(a, error)) != 0)
        return e;
    dates_apply(a->dates, &a->query);
    if (r->log_order)
        return query_log_order(a->from->parts, &a->query, r->limit, to.after, give_event, a,
                               a->result);
    if (r->as_sent || r->withdrawal != 0)
        return query_read(a->from->parts, &a->query, &to, a->result);
    return check_overlaps(a)
               ?: standing_read(a->from->standing ?: &a->standing, a->from->parts, &a->query, &to,
                                a->result);
}

static int give(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    const sluice_v1_QueryRequest *r = a->request;

    switch (r->what) {
    case sluice_v1_QueryRequest_What_EVENTS:
        return give_events(a, error);
    case sluice_v1_QueryRequest_What_BARS:
    case sluice_v1_QueryRequest_What_BARS_WITH_OPTIONS:
        return give_bars(a, error);
    case sluice_v1_QueryRequest_What_COVERAGE:
        return coverage_answer(a->from, &a->query, r, a->sink, a->result, error);
    default:
        return rows_are_counts(r) ? give_counts(a, error) : -EOPNOTSUPP;
    }
}

/* Is it a join or a query for bars of quotes? The latest events check their quotes themselves. */
static bool needs_quotes(const sluice_v1_QueryRequest *r, const struct query *q)
{
    if (r->what == sluice_v1_QueryRequest_What_BARS)
        return r->bar_price != sluice_v1_QueryRequest_Price_TRADED;
    return r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
           !(r->has_times && q->symbols == 0); /* an empty table */
}

/* Answers, and then counts what withdrawals have taken from the range that the answer has used. */
static int give_and_count(struct asking *a, char error[ANSWER_ERROR_BYTES])
{
    struct query asked = a->query;
    bool has_other_quotes = false;
    int e = a->from->counts_withdrawn && needs_quotes(a->request, &asked)
                ? market_check_quotes(a->from->parts, &asked, a->request, false, &has_other_quotes)
                : 0;

    e = e ?: give(a, error);
    a->result->has_other_quotes |= has_other_quotes;
    asked.group_field = NULL;
    if (a->result->bars_to_ns != 0) {
        asked.from_ns = a->result->bars_from_ns;
        asked.to_ns = a->result->bars_to_ns;
    }
    if (e >= 0 && a->from->counts_withdrawn && !rows_are_coverage(a->request))
        unreplaced_count(a->from->parts, &asked, a->request, a->result, a->from->periods);
    if (e >= 0 && a->from->changed != NULL)
        e = changed_list(a->from->parts, &asked, a->result, a->from->changed);
    return e;
}

const char *query_sentence(int e)
{
    switch (e) {
    case -EILSEQ:
        return "the log is damaged where this query reads it; a running node now tries to repair "
               "it, so repeat the query (see sluice status, or sluice log verify)";
    case -ENOENT:
    case -ESTALE:
        return "files of the log were removed while they were read: ask again";
    case -ETIME:
        return "the time of the query was over before it found its beginning";
    case -EFBIG:
        return "too much of the log has no index yet: make it with `sluice index rebuild DIR "
               "--missing`; a running node does so by itself";
    case -E2BIG:
        return "there are more than a million groups; ask for a shorter time, or fewer symbols";
    case -EDOM:
        return "the field has a value of more than 80 bytes, or one with a NUL, which cannot be "
               "the name of a group";
    case -EMLINK:
        return "this time and the week after it have more than 1500000 cancels and corrections; "
               "ask for a shorter time or fewer symbols, or for events with --as-sent";
    case -EOVERFLOW:
        return "the book has too many levels, or too many of the symbol's events have one "
               "timestamp";
    case -ERANGE:
        return "the prices or sizes of the book, or of a bid and its ask, need more than 18 digits "
               "at one scale; ask for fewer levels, or for other symbols";
    case -ENOMSG:
        return "none of these sources has quotes: source chooses the quotes too, so name their "
               "feed as well; a feed of books needs book-quotes";
    case -ENOTUNIQ:
        return "a latest event was stored after the time of --as-of: give --to TIME instead to "
               "include late arrivals, or both options to leave them out";
    case BUDGET_SHORT:
        return BUDGET_REFUSAL;
    case -EOPNOTSUPP:
        return "this version does not know that kind of query";
    default:
        return tiers_strerror(e);
    }
}

void query_take_range(sluice_v1_QueryRequest *request, const struct query_result *result)
{
    if (result->bars_to_ns != 0 && request->from_date != 0)
        request->from_ns = result->bars_from_ns;
    if (result->bars_to_ns != 0 && request->to_date != 0)
        request->to_ns = result->bars_to_ns;
}

int query_refuse_hole(const struct tiers_hole *hole, char error[ANSWER_ERROR_BYTES])
{
    snprintf(error, ANSWER_ERROR_BYTES,
             "the answer is incomplete: the records %" PRIu64 " to %" PRIu64
             " are lost, with %" PRIu64 " events",
             hole->first, hole->last, hole->events);
    return -EREMOTEIO;
}

int query_answer(const struct answer_from *from, const sluice_v1_QueryRequest *request,
                 const struct answer_sink *sink, struct query_result *ret,
                 char error[ANSWER_ERROR_BYTES])
{
    struct asking *a = calloc(1, sizeof *a);
    const char *why = NULL;
    int e;

    *ret = (struct query_result){ 0 };
    error[0] = '\0';
    if (a == NULL)
        return refuse(error, -ENOMEM, strerror(ENOMEM));
    a->from = from;
    a->request = request;
    a->sink = sink;
    a->result = ret;
    if (a->from->market == NULL || *a->from->market == NULL)
        why = market_check(request);
    e = why != NULL ? refuse(error, -EINVAL, why) : take_request(a, error);
    if (e == 0 && request->withdrawal != 0)
        e = take_withdrawal(a, error);
    if (e == 0)
        e = take_overlaps(a, error) ?: give_and_count(a, error);
    /* It may have left out the events of a type without asking the matcher. */
    const int outdated = e >= 0 ? matcher_check(&a->matcher) : 0;

    if (outdated != 0)
        e = outdated;
    if (e == PATTERN_OUTDATED)
        e = refuse(error, -EINVAL, PATTERN_OUTDATED_TEXT);
    if (a->dates != NULL)
        ret->has_unread_dates = a->dates->has_unread;
    ret->has_misfits |= a->matcher.has_misfits;
    ret->needs_lost_pack = e == -EREMOTEIO && tiers_error_is_of_hole();
    if (e >= 0 && a->hole != NULL) {
        ret->needs_lost_pack = true;
        e = query_refuse_hole(a->hole, error);
    }
    if (e < 0 && ret->fault.code != FOLLOW_OK && ret->fault.code != FOLLOW_NOT_READY)
        snprintf(error, ANSWER_ERROR_BYTES, "the event to continue after is not in the log: %s",
                 ret->fault.message);
    if (e == -ENOENT && error[0] == '\0' && request->after_index != 0)
        refuse_missing(a, "the event to continue after", request->after_index, request->after_epoch,
                       error);
    if (e < 0 && error[0] == '\0')
        refuse(error, e, query_sentence(e));
    market_free(a->market);
    standing_fini(&a->standing);
    overlaps_free(a->overlaps);
    matcher_fini(&a->matcher);
    watch_list_fini(&a->of_pattern);
    free(a);
    return e > 0 ? 0 : e;
}
