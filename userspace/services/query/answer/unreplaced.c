/*
 * unreplaced.c - see unreplaced.h.
 */
#include "query/answer/unreplaced.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "proto/event.pb.h"

#define COUNTING_NS (30 * NS_PER_S) /* for all withdrawals together */
#define MEMO_KEYS   8192u

/* The keys of the checks that have found nothing missing. Later records only add replacements, so
 * that result stays true, and a query does not pay again for each load that was ever corrected. */
static _Atomic uint64_t memo[MEMO_KEYS];

/* The check of one withdrawal. Each query sees exactly the records from its expiry's `first` on. */
struct check {
    struct parts *parts;
    struct query hidden, later; /* in the withdrawal's records, and after them */
    struct expiry hidden_expiry, later_expiry;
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
        (w->scope.by_symbol && !has_name(q->symbol, q->symbols, w->scope.symbol)))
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

static uint64_t key_of(const struct parts *p, const struct query *q, const struct withdrawal *w,
                       uint64_t as_of)
{
    const uint64_t facts[] = { (uintptr_t)p, q->history, w->digest,        w->time_ns,
                               q->from_ns,   q->to_ns,   q->skips != NULL, as_of };
    uint64_t key = XXH3_64bits_withSeed(q->type, q->types, XXH3_64bits(facts, sizeof facts));

    for (unsigned i = 0; i < q->symbols; i++)
        key = XXH3_64bits_withSeed(q->symbol[i].text, strlen(q->symbol[i].text) + 1, key);
    return key;
}

static int count(struct parts *p, const struct query *q, enum query_group group,
                 struct query_count **ret, size_t *ret_n)
{
    struct query_result result = { 0 };

    return query_counts(p, q, group, ret, ret_n, &result) ?: result.late ? -ETIME : 0;
}

static int take_time(void *time_ns, const struct event_out *event)
{
    *(uint64_t *)time_ns = event->time_ns;
    return 1;
}

static int find_time(struct parts *p, const struct query *q, bool is_last, uint64_t *ret)
{
    struct query_result result = { 0 };
    const int e =
        query_events(p, q, is_last, 1, (struct query_place){ 0 }, take_time, ret, &result);

    return e < 0 ? e : result.late ? -ETIME : 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct query_count *)a)->name.text,
                  ((const struct query_count *)b)->name.text);
}

/* Adds the hidden events of one type that exceed the later events of their symbol and time. */
static int add_type(struct check *c, uint8_t type, uint64_t *missing)
{
    struct query_count *hidden = NULL, *later = NULL;
    size_t hidden_n = 0, later_n = 0;
    uint64_t last_ns = 0;

    c->hidden.types = c->later.types = 1;
    c->hidden.type[0] = c->later.type[0] = type;
    int e = count(c->parts, &c->hidden, GROUP_SYMBOL, &hidden, &hidden_n)
                ?: find_time(c->parts, &c->hidden, false, &c->later.from_ns)
                ?: find_time(c->parts, &c->hidden, true, &last_ns);

    c->later.to_ns = last_ns + 1;
    if (e == 0 && c->later.first <= c->later.last)
        e = count(c->parts, &c->later, GROUP_SYMBOL, &later, &later_n);
    if (later_n > 0)
        qsort(later, later_n, sizeof *later, by_name);
    for (const struct query_count *h = hidden; e == 0 && h != NULL && h < hidden + hidden_n; h++) {
        const struct query_count *l =
            later_n > 0 ? bsearch(h, later, later_n, sizeof *later, by_name) : NULL;

        *missing += h->events - MIN(h->events, l != NULL ? l->events : 0);
    }
    free(hidden);
    free(later);
    return e;
}

/* c->hidden is narrowed to the withdrawal. It sees the list before that withdrawal, so that an
 * event counts once. A replacement that is withdrawn in turn counts for its own withdrawal. */
static int count_missing(struct check *c, const struct withdrawn *list, uint32_t place,
                         uint64_t *missing)
{
    const struct withdrawal *w = &list->at[place];
    struct withdrawn before = *list;
    struct query_count *types = NULL;
    size_t n = 0;

    before.n = place;
    c->hidden_expiry = *c->hidden.expiry;
    c->hidden_expiry.withdrawn = place > 0 ? &before : NULL;
    c->later_expiry = c->hidden_expiry;
    c->later = c->hidden;
    c->hidden.first = c->hidden_expiry.first = MAX(c->hidden_expiry.first, w->first);
    c->hidden.last = MIN(c->hidden.last, w->last);
    c->hidden.expiry = &c->hidden_expiry;
    c->later.first = c->later_expiry.first = w->last + 1;
    c->later.expiry = &c->later_expiry;
    int e =
        c->hidden.first <= c->hidden.last ? count(c->parts, &c->hidden, GROUP_TYPE, &types, &n) : 0;

    for (size_t i = 0; e == 0 && i < n; i++)
        e = add_type(c, types[i].type, missing);
    free(types);
    return e;
}

/* The state of the market is known without the archive, and must not wait for it. */
static bool is_archived(void *arg, struct run *r, struct part *part)
{
    return part->segment.tier == SEALED_COLD;
}

/* Gives a query without types those that its answer is made of. */
static void take_types(struct query *q, const sluice_v1_QueryRequest *r)
{
    const bool is_bars = r->what >= sluice_v1_QueryRequest_What_BARS;
    const bool is_market = r->market != sluice_v1_QueryRequest_Market_NO_MARKET;

    if (r->market == sluice_v1_QueryRequest_Market_BOOK) {
        q->types = 1;
        q->type[0] = sluice_v1_EventType_ORDERBOOK;
    } else if (is_bars && r->bar_price != sluice_v1_QueryRequest_Price_TRADED) {
        q->types = 1;
        q->type[0] = sluice_v1_EventType_QUOTE;
    } else if (((is_bars || is_market) && q->types == 0) ||
               r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE) {
        q->types = 2;
        q->type[0] = sluice_v1_EventType_TRADE;
        q->type[1] = is_bars ? sluice_v1_EventType_BAR : sluice_v1_EventType_QUOTE;
    }
}

void unreplaced_count(struct parts *p, const struct query *q, const sluice_v1_QueryRequest *request,
                      struct query_result *result)
{
    const struct withdrawn *list = query_withdrawn(q);
    const uint64_t deadline_ns = clock_monotonic_ns() + COUNTING_NS;
    const bool is_past = request->as_of_index != 0 || request->as_of_ns != 0;
    const struct tiers_hole *hole = NULL;

    for (uint32_t i = 0; i < withdrawn_count(list); i++) {
        struct check c = { .parts = p, .hidden = *q };
        uint64_t missing = 0;

        c.hidden.match = NULL; /* a pattern may fit the wrong events, and not their replacements */
        c.hidden.events_read_max = c.hidden.known_last = 0;
        c.hidden.deadline_ns = deadline_ns;
        c.hidden.hole = &hole;
        c.hidden.skips =
            request->market != sluice_v1_QueryRequest_Market_NO_MARKET ? is_archived : NULL;
        take_types(&c.hidden, request);
        if (withdrawn_is_settled(list, &list->at[i]) || !narrow(&c.hidden, &list->at[i]))
            continue;
        const uint64_t key = key_of(p, &c.hidden, &list->at[i], is_past ? q->last : 0);

        if (memo[key % MEMO_KEYS] == key)
            continue;
        if (count_missing(&c, list, i, &missing) == 0 && missing == 0)
            memo[key % MEMO_KEYS] = key;
        else
            result->withdrawal = list->at[i].number;
        result->withdrawn += missing;
    }
}
