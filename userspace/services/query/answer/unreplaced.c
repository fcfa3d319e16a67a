/*
 * unreplaced.c - see unreplaced.h. It reads the events as they were sent (query.h), so a second
 * copy replaces nothing, and refuses nothing.
 */
#include "query/answer/unreplaced.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/protobuf/wire.h"
#include "event/markout.h"
#include "proto/event.pb.h"
#include "query/bars/amendments.h"
#include "query/market/market.h"
#include "query/engine/symbols.h"
#include "query/index/format/fields.h"

#define COUNTING_NS (30 * NS_PER_S) /* for all withdrawals together */
#define MEMO_KEYS   8192u
#define MEMO_WAYS   8u
#define BATCH_KEYS  65536u /* hidden events that are compared together */

/* What earlier checks have found, so that a query does not pay again for each load that was ever
 * withdrawn. Later records only add replacements, which have the times of the missing events. */
static struct finding {
    uint64_t key;
    uint64_t last, expiry; /* of the log; these two matter only if something is missing */
    uint64_t missing, first_ns, last_ns;
} memo[MEMO_KEYS / MEMO_WAYS][MEMO_WAYS];
static pthread_mutex_t memo_lock = PTHREAD_MUTEX_INITIALIZER;

/* The check of one withdrawal. Each query sees exactly the records from its expiry's `first` on. */
struct check {
    struct parts *parts;
    const struct withdrawal *w;
    struct query asked;      /* what the answer is made of */
    struct withdrawn before; /* the list up to w, so that an event counts for one withdrawal */
    uint64_t missing;
    uint64_t first_ns, last_ns; /* the missing events lie within these times */

    struct query hidden, later; /* in the withdrawal's records, and after them */
    struct expiry hidden_expiry, later_expiry;
    uint64_t *key; /* of a batch of hidden events, which has the times of `later` */
    size_t keys, keys_room;
    uint64_t *later_key;
    size_t later_keys, later_keys_room;
    int error; /* of a batch; query_events() would take it for its own */

    struct query_count *symbol; /* by name; with events if a hidden quote may still be in force */
    size_t symbols;
};

static bool has_name(const struct query_name *name, unsigned n, const char *text)
{
    for (unsigned i = 0; i < n; i++) {
        if (strcmp(name[i].text, text) == 0)
            return true;
    }
    return n == 0;
}

/* Narrows a query to the withdrawal's scope. Returns false if the two have nothing in common. */
static bool narrow(struct query *q, const struct withdrawal *w)
{
    const unsigned asked_types = q->types;

    if (!has_name(q->source, q->sources, w->source) ||
        (w->scope.by_symbol && !query_wants_symbol(q, w->scope.symbol, strlen(w->scope.symbol))))
        return false;
    q->sources = 1;
    strcpy(q->source[0].text, w->source);
    if (w->scope.by_symbol) {
        q->symbols = 1;
        strcpy(q->symbol[0].text, w->scope.symbol);
    }
    q->types = asked_types == 0 ? w->scope.types : 0;
    memcpy(q->type, w->scope.type, q->types);
    for (unsigned i = 0; i < asked_types; i++) {
        if (withdrawal_has_type(w, q->type[i]))
            q->type[q->types++] = q->type[i];
    }
    q->from_ns = MAX(q->from_ns, w->scope.from_ns);
    q->to_ns = MIN(q->to_ns, w->scope.to_ns ?: UINT64_MAX);
    return (asked_types == 0 || q->types > 0) && q->from_ns < q->to_ns;
}

static int count(struct parts *p, const struct query *q, enum query_group group,
                 struct query_count **ret, size_t *ret_n)
{
    struct query_result result = { 0 };

    if (q->first > q->last || q->from_ns >= q->to_ns)
        return 0;
    return query_counts(p, q, group, ret, ret_n, &result) ?: result.late ? -ETIME : 0;
}

static int count_all(struct parts *p, const struct query *q, uint64_t *ret)
{
    struct query_count *all = NULL;
    size_t n = 0;
    const int e = count(p, q, GROUP_NONE, &all, &n);

    *ret = n > 0 ? all->events : 0;
    free(all);
    return e;
}

static int read_events(struct parts *p, const struct query *q, bool newest_first,
                       int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct query_result result = { 0 };
    const int e =
        query_events(p, q, newest_first, 0, (struct query_place){ 0 }, each, arg, &result);

    return e < 0 ? e : result.late ? -ETIME : 0;
}

static void widen(struct check *c, uint64_t first_ns, uint64_t last_ns)
{
    c->first_ns = MIN(c->first_ns, first_ns);
    c->last_ns = MAX(c->last_ns, last_ns);
}

static int take_time(void *time_ns, const struct event_out *event)
{
    *(uint64_t *)time_ns = event->time_ns;
    return 1;
}

/* Prepares c->hidden and c->later. Returns false if the withdrawal has no such events. A
 * replacement that is withdrawn in turn counts for its own withdrawal. */
static bool choose(struct check *c, const struct query *q)
{
    c->hidden = *q;
    if (!narrow(&c->hidden, c->w))
        return false;
    c->hidden_expiry = *q->expiry;
    c->hidden_expiry.withdrawn = c->before.n > 0 ? &c->before : NULL;
    c->later_expiry = c->hidden_expiry;
    c->later = c->hidden;
    c->hidden.first = c->hidden_expiry.first = MAX(c->hidden_expiry.first, c->w->first);
    c->hidden.last = MIN(c->hidden.last, c->w->last);
    c->hidden.expiry = &c->hidden_expiry;
    c->later.first = c->later_expiry.first = c->w->last + 1;
    c->later.expiry = &c->later_expiry;
    return true;
}

/* --- hidden events and their replacements ----------------------------------------------------- */

/* Hashes what an event shares with its replacement. */
static uint64_t identity_of(const struct event_out *event)
{
    static const uint32_t ids[] = { sluice_v1_Trade_trade_id_tag, sluice_v1_Trade_cancels_tag,
                                    sluice_v1_Trade_corrects_tag };
    uint64_t number[FIELDS_NUMBERS];
    struct index_fields f;

    index_fields_of(&f, event);
    (void)index_fields_numbers(number, event->event, event->event_bytes);
    const uint64_t facts[] = { event->time_ns, number[sluice_v1_Event_type_tag] };
    uint64_t key = XXH3_64bits_withSeed(f.symbol, f.symbol_bytes, XXH3_64bits(facts, sizeof facts));

    /* A cancel's own id only numbers the message. */
    for (size_t i = f.amends; f.which == sluice_v1_Event_trade_tag && i < 3; i++) {
        const struct wire id = wire_find(wire_init(f.detail, f.detail_bytes), ids[i]);

        key = XXH3_64bits_withSeed(id.at, wire_left(&id), key);
    }
    return key;
}

static int by_key(const void *a, const void *b)
{
    return COMPARE(*(const uint64_t *)a, *(const uint64_t *)b);
}

static int take_later(void *arg, const struct event_out *event)
{
    struct check *c = arg;
    const uint64_t key = identity_of(event);

    if (bsearch(&key, c->key, c->keys, sizeof key, by_key) == NULL)
        return 0;
    if (!ALLOC_GROW(c->later_key, c->later_keys_room, c->later_keys + 1))
        return -ENOMEM;
    c->later_key[c->later_keys++] = key;
    return 0;
}

/* Each later event replaces at most one of the batch. */
static int end_batch(struct check *c)
{
    if (c->keys == 0)
        return 0;
    qsort(c->key, c->keys, sizeof *c->key, by_key);
    c->later_keys = 0;
    const int e = read_events(c->parts, &c->later, false, take_later, c);

    if (c->later_keys > 0)
        qsort(c->later_key, c->later_keys, sizeof *c->later_key, by_key);
    for (size_t h = 0, l = 0; e == 0 && h < c->keys; h++) {
        while (l < c->later_keys && c->later_key[l] < c->key[h])
            l++;
        if (l < c->later_keys && c->later_key[l] == c->key[h])
            l++;
        else
            c->missing++;
    }
    c->keys = 0;
    return e;
}

static int take_hidden(void *arg, const struct event_out *event)
{
    struct check *c = arg;

    if (c->keys >= BATCH_KEYS && event->time_ns >= c->later.to_ns)
        c->error = end_batch(c);
    if (c->error != 0)
        return 1;
    if (!ALLOC_GROW(c->key, c->keys_room, c->keys + 1))
        return -ENOMEM;
    if (c->keys == 0)
        c->later.from_ns = event->time_ns;
    c->later.to_ns = event->time_ns + 1;
    c->key[c->keys++] = identity_of(event);
    return 0;
}

/* Adds the events of c->hidden that have no replacement. They are read only if the indexes count
 * later events in their time. */
static int add_hidden(struct check *c)
{
    uint64_t hidden, later = 0, last_ns = 0;
    int e = count_all(c->parts, &c->hidden, &hidden);

    if (e != 0 || hidden == 0)
        return e;
    e = read_events(c->parts, &c->hidden, false, take_time, &c->later.from_ns)
            ?: read_events(c->parts, &c->hidden, true, take_time, &last_ns);
    c->later.to_ns = last_ns + 1;
    widen(c, c->later.from_ns, last_ns);
    e = e ?: count_all(c->parts, &c->later, &later);
    if (e == 0 && later == 0)
        c->missing += hidden;
    else if (e == 0)
        e = read_events(c->parts, &c->hidden, false, take_hidden, c) ?: c->error ?: end_batch(c);
    return e;
}

/* --- quotes before the range ------------------------------------------------------------------ */

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct query_count *)a)->name.text,
                  ((const struct query_count *)b)->name.text);
}

static struct query_count *find_symbol(const struct check *c, const struct query_count *name)
{
    return bsearch(name, c->symbol, c->symbols, sizeof *name, by_name);
}

static int may_be_in_force(void *arg, const struct event_out *event)
{
    struct query_count name = { 0 };
    struct index_fields f;

    index_fields_of(&f, event);
    memcpy(name.name.text, f.symbol, f.symbol_bytes);
    const struct query_count *found = find_symbol(arg, &name);

    return found != NULL && found->events > 0;
}

/* Drops the symbols that the source has quoted between the last hidden quote and the range. It
 * looks in growing steps, because a feed usually goes on at once. */
static int drop_requoted(struct check *c, size_t *left)
{
    struct query next = c->later;
    uint64_t last_ns = 0;
    int e = read_events(c->parts, &c->hidden, true, take_time, &last_ns);

    next.first = 0;
    next.expiry = c->asked.expiry;
    next.to_ns = last_ns + 1;
    while (e == 0 && *left > 0 && next.to_ns < c->asked.from_ns) {
        struct query_count *quoted = NULL;
        size_t n = 0;

        next.from_ns = next.to_ns;
        next.to_ns += MIN(MAX(next.to_ns - last_ns, 60 * NS_PER_S), c->asked.from_ns - next.to_ns);
        e = count(c->parts, &next, GROUP_SYMBOL, &quoted, &n);
        for (size_t i = 0; i < n; i++) {
            struct query_count *found = find_symbol(c, &quoted[i]);

            if (found != NULL && found->events > 0) {
                found->events = 0;
                --*left;
            }
        }
        free(quoted);
    }
    return e;
}

/* Adds the hidden quotes before the range that a trade in it might have got. */
static int add_earlier_quotes(struct check *c, uint64_t age_ms_max)
{
    struct query q = c->asked;

    q.to_ns = q.from_ns;
    q.from_ns =
        age_ms_max > 0 && age_ms_max <= q.to_ns / NS_PER_MS ? q.to_ns - age_ms_max * NS_PER_MS : 0;
    q.types = 1;
    q.type[0] = sluice_v1_EventType_QUOTE;
    int e = choose(c, &q) ? count(c->parts, &c->hidden, GROUP_SYMBOL, &c->symbol, &c->symbols) : 0;
    size_t left = c->symbols;

    if (e != 0 || left == 0)
        return e;
    qsort(c->symbol, c->symbols, sizeof *c->symbol, by_name);
    e = drop_requoted(c, &left);
    c->hidden.match = left < c->symbols ? may_be_in_force : NULL;
    c->hidden.match_arg = c;
    return e != 0 || left == 0 ? e : add_hidden(c);
}

/* --- cancels and corrections after the range -------------------------------------------------- */

static int find_changes(struct check *c, const struct withdrawn *list, struct changes *ret)
{
    struct query_result result = { 0 };
    struct expiry expiry = *c->asked.expiry;
    struct query q = c->later;

    expiry.withdrawn = list->n > 0 ? list : NULL;
    q.expiry = &expiry;
    q.first = 0;
    q.from_ns = c->asked.from_ns;
    q.to_ns = c->asked.to_ns;
    const int e = amendments_of(c->parts, &q, &result, ret);

    return e > 0 ? -ETIME : e;
}

/* Adds one for each visible trade of the range whose deciding cancel or correction comes after the
 * range, and is lost through the withdrawal. */
static int add_later_amendments(struct check *c)
{
    struct changes was = { 0 }, is = { 0 };
    struct withdrawn with = c->before;
    struct query q = c->asked;
    uint64_t hidden = 0;

    q.from_ns = q.to_ns;
    q.to_ns += MIN(AMENDMENTS_WINDOW_NS, UINT64_MAX - q.to_ns);
    q.types = 1;
    q.type[0] = sluice_v1_EventType_TRADE;
    with.n++;
    int e = choose(c, &q) ? count_all(c->parts, &c->hidden, &hidden) : 0;

    if (e == 0 && hidden > 0)
        e = find_changes(c, &c->before, &was);
    if (e == 0 && was.n > 0)
        e = find_changes(c, &with, &is);
    for (uint32_t i = 0; e == 0 && i < was.n; i++) {
        const struct change *old = &was.at[i];
        const struct change *now =
            amendments_change(&is, &(struct event_out){ .index = old->index, .slot = old->slot });
        const bool is_hidden =
            withdrawal_meets(c->w, old->index, old->index) && old->time_ns >= c->w->scope.from_ns;
        const bool is_kept =
            now != NULL && ((now->by.index == old->by.index && now->by.slot == old->by.slot) ||
                            (now->is_cancelled && old->is_cancelled));

        if (old->by_ns >= c->asked.to_ns && !is_hidden && !is_kept) {
            c->missing++;
            widen(c, old->time_ns, old->time_ns);
        }
    }
    amendments_fini(&was);
    amendments_fini(&is);
    return e;
}

/* --- the request ------------------------------------------------------------------------------ */

/* Gives a query without types those that its answer is made of. */
static void take_types(struct query *q, const sluice_v1_QueryRequest *r)
{
    const bool is_bars = r->what == sluice_v1_QueryRequest_What_BARS;
    const bool is_market = r->market != sluice_v1_QueryRequest_Market_NO_MARKET;

    if (r->book_quotes) {
        q->type[0] = q->types > 0 && q->type[0] != sluice_v1_EventType_QUOTE
                         ? q->type[0]
                         : sluice_v1_EventType_TRADE;
        q->types = 1;
    } else if (is_bars && r->bar_price != sluice_v1_QueryRequest_Price_TRADED) {
        q->types = 1;
        q->type[0] = sluice_v1_EventType_QUOTE;
    } else if (r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE) {
        q->type[0] = q->types > 0 ? q->type[0] : sluice_v1_EventType_TRADE;
        q->types = !r->has_times;
        q->type[q->types++] = sluice_v1_EventType_QUOTE;
    } else if ((is_bars || is_market) && q->types == 0) {
        q->types = 2;
        q->type[0] = sluice_v1_EventType_TRADE;
        q->type[1] = is_bars ? sluice_v1_EventType_BAR : sluice_v1_EventType_QUOTE;
    }
}

/* The latest trades count only the amendments within their range. */
static bool takes_later_amendments(const struct query *q, const sluice_v1_QueryRequest *r)
{
    return !r->as_sent && !r->log_order && r->market != sluice_v1_QueryRequest_Market_LATEST &&
           (q->types == 0 || memchr(q->type, sluice_v1_EventType_TRADE, q->types) != NULL);
}

/* Identifies the check of c->hidden. */
static uint64_t key_of(const struct check *c, const sluice_v1_QueryRequest *r)
{
    const struct query *q = &c->hidden;
    const uint64_t as_of = r->as_of_index != 0 || r->as_of_ns != 0 ? c->asked.last : 0;
    const uint64_t symbols = query_names_hash(query_symbols(q), q->symbols);
    const uint64_t facts[] = { (uintptr_t)c->parts, q->history, c->w->digest, c->w->time_ns,
                               q->from_ns,          q->to_ns,   as_of,        symbols };

    return XXH3_64bits_withSeed(q->type, q->types, XXH3_64bits(facts, sizeof facts));
}

/* Returns the memo's finding with that key, or one with the key 0. `is` replaces it unless NULL. */
static struct finding exchange_finding(uint64_t key, const struct finding *is)
{
    struct finding *set = memo[key % (MEMO_KEYS / MEMO_WAYS)], was = { 0 };
    unsigned at = 0;

    pthread_mutex_lock(&memo_lock);
    while (at < MEMO_WAYS - 1 && set[at].key != key)
        at++;
    was = set[at].key == key ? set[at] : was;
    if (is != NULL) {
        memmove(set + 1, set, at * sizeof *set);
        set[0] = *is;
    }
    pthread_mutex_unlock(&memo_lock);
    return was;
}

/* Changes with retention, and each minute while that is on, so expired events count no longer. */
static uint64_t expiry_of(const struct check *c)
{
    const struct expiry *x = c->asked.expiry;
    uint64_t minutes[SETTINGS_TYPES];

    for (unsigned type = 0; type < SETTINGS_TYPES; type++)
        minutes[type] = x->since_ns[type] / INDEX_MINUTE_NS;
    return XXH3_64bits_withSeed(minutes, sizeof minutes, x->first);
}

/* Does an earlier finding still hold? Returns 1, 0 or an error. */
static int holds(const struct check *c, const struct finding *f)
{
    struct expiry expiry = c->later_expiry;
    struct query newer = c->later;
    uint64_t events;

    if (f->key == 0 || f->missing == 0)
        return f->key != 0;
    if (f->last > c->asked.last || f->expiry != expiry_of(c))
        return 0;
    newer.first = expiry.first = MAX(expiry.first, f->last + 1);
    newer.expiry = &expiry;
    newer.from_ns = f->first_ns;
    newer.to_ns = f->last_ns + 1;
    return count_all(c->parts, &newer, &events) ?: events == 0;
}

static int add_range(struct check *c, const sluice_v1_QueryRequest *r)
{
    if (!choose(c, &c->asked))
        return 0;
    const uint64_t key = key_of(c, r);
    const struct finding was = exchange_finding(key, NULL);
    int e = holds(c, &was);

    if (e == 1 && was.missing > 0) {
        c->missing = was.missing;
        widen(c, was.first_ns, was.last_ns);
    }
    e = e == 0 ? add_hidden(c) : MIN(e, 0);
    /* Without a bound, nobody knows up to which record a finding has looked. */
    if (e == 0 && (c->missing == 0 || c->asked.last != UINT64_MAX))
        (void)exchange_finding(key, &(struct finding){ key, c->asked.last, expiry_of(c), c->missing,
                                                       c->first_ns, c->last_ns });
    return e;
}

static void add_period(struct unreplaced_periods *all, const struct check *c)
{
    struct unreplaced_period p = { c->w->number, "", c->missing, c->first_ns, c->last_ns };

    if (all->n < UNREPLACED_PERIODS_MAX) {
        strcpy(p.source, c->w->source);
    } else {
        const struct unreplaced_period *last = &all->at[--all->n];

        p = (struct unreplaced_period){ 0, "", p.events + last->events,
                                        MIN(p.first_ns, last->first_ns),
                                        MAX(p.last_ns, last->last_ns) };
    }
    all->at[all->n++] = p;
}

/* Counts among the events of the query's types. */
static void count_types(struct parts *p, const struct query *q,
                        const sluice_v1_QueryRequest *request, struct query_result *result,
                        struct unreplaced_periods *periods)
{
    const struct withdrawn *list = query_withdrawn(q);
    const struct tiers_hole *hole = NULL;
    struct query asked = *q;

    asked.match = NULL; /* a pattern may fit the wrong events, and not their replacements */
    asked.events_read_max = asked.known_last = 0;
    asked.deadline_ns = clock_monotonic_ns() + COUNTING_NS;
    asked.hole = &hole;
    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        if (withdrawn_is_settled(list, &list->at[i]))
            continue;
        struct check c = { .parts = p, .w = &list->at[i], .asked = asked, .before = *list };

        c.before.n = i;
        c.first_ns = UINT64_MAX;
        int e = add_range(&c, request);

        if (e == 0 && takes_later_amendments(&asked, request))
            e = add_later_amendments(&c);
        if (e == 0 && request->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
            !request->book_quotes)
            e = add_earlier_quotes(&c, request->quote_age_ms_max);
        if (e != 0 || c.missing > 0)
            result->withdrawal = c.w->number;
        result->withdrawn += c.missing;
        if (periods != NULL && c.missing > 0)
            add_period(periods, &c);
        if (periods != NULL && periods->visit != NULL && (e != 0 || c.missing > 0) &&
            choose(&c, &asked))
            periods->visit(periods->arg, &c.hidden, c.w);
        free(c.key);
        free(c.later_key);
        free(c.symbol);
    }
}

void unreplaced_count(struct parts *p, const struct query *q, const sluice_v1_QueryRequest *request,
                      struct query_result *result, struct unreplaced_periods *periods)
{
    const bool of_bars = request->what == sluice_v1_QueryRequest_What_BARS;
    struct query asked = *q;

    take_types(&asked, request);
    markout_widen(request, &asked.from_ns, &asked.to_ns);
    if (!market_gives_books(request) && !(request->book_quotes && (of_bars || request->has_times)))
        count_types(p, &asked, request, result, periods);
    asked.from_ns = 0; /* a book may need any earlier event */
    asked.types = 1;
    asked.type[0] = sluice_v1_EventType_ORDERBOOK;
    if (market_gives_books(request) || request->book_quotes)
        count_types(p, &asked, request, result, periods);
}
