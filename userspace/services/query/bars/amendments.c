/*
 * amendments.c - finds the trades that were cancelled or corrected.
 *
 * An amendment is a cancel or a correction. It names the last trade or correction before it that
 * has the id and no other venue, and changes the trade to which that leads, if that is at most
 * WINDOW_NS older. So the amendments of the range and of the WINDOW_NS after it are collected
 * first; the indexes count them by minute. Then the trades of their symbols are read, to find those
 * that they name. An event that turns out to be a trade (amenders.h) is left to ticks.c.
 */
#include "query/bars/amendments.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/event_bounds.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "query/bars/daily_numbers.h"
#include "query/bars/making.h"

#define WINDOW_NS      (AMENDERS_DAYS * NS_PER_S * PERIODS_DAY_S)
#define AMENDMENTS_MAX 500000u
#define VENUE_NONE     UINT32_MAX
#define VENUE_ANY      (UINT32_MAX - 1)

/* The order among events of the same time. */
enum rank { RANK_NONE, RANK_TRADE, RANK_CORRECTION, RANK_CANCEL };

struct moment {
    uint64_t ns, sequence, index;
    uint16_t slot, rank;
    uint32_t amendment; /* its number, unless it is a trade */
};

struct id {
    uint32_t source, symbol, bytes;
    uint8_t text[EVENT_TRADE_ID_BYTES_MAX];
};

struct amendment {
    struct id names, own;
    uint32_t venue;
    uint64_t trade_ns_min; /* an earlier trade with that id is of another day's numbers */
    struct moment at;
    struct moment named, trade; /* as far as they are known */
    struct change change;
};

/* An amendment looks for events of its venue and for those without one, or else for any. */
struct search {
    struct amendment *of;
    uint32_t venue;
    struct moment found;
};

struct finding {
    struct making *making;
    struct query query;
    struct opened *part;
    uint64_t from_ns, to_ns; /* in that part */
    struct amendment *at;    /* after they are collected: by time */
    uint32_t n, room;
    struct search *search; /* by id, venue and time */
    uint32_t searches;
};

static int compare_moments(const struct moment *a, const struct moment *b)
{
    return COMPARE(a->ns, b->ns) ?: COMPARE(a->rank, b->rank) ?: COMPARE(a->sequence, b->sequence)
        ?: COMPARE(a->index, b->index) ?: COMPARE(a->slot, b->slot);
}

static int compare_wanted(const struct search *s, const struct id *id, uint32_t venue)
{
    return memcmp(&s->of->names, id, sizeof *id) ?: COMPARE(s->venue, venue);
}

static int by_wanted(const void *a, const void *b)
{
    const struct search *x = a, *y = b;

    return compare_wanted(x, &y->of->names, y->venue) ?: COMPARE(x->of, y->of);
}

static int by_time(const void *a, const void *b)
{
    return compare_moments(&((const struct amendment *)a)->at, &((const struct amendment *)b)->at);
}

/* The amendment that decides about a trade comes last: a cancel, or else the newest correction. */
static int by_trade(const void *a, const void *b)
{
    const struct amendment *x = a, *y = b;

    return COMPARE(x->trade.index, y->trade.index) ?: COMPARE(x->trade.slot, y->trade.slot)
        ?: COMPARE(x->at.rank, y->at.rank) ?: compare_moments(&x->at, &y->at);
}

static struct id id_of(const struct detail *d, uint32_t field)
{
    struct id id = { d->source, d->symbol, MIN(detail_bytes(d, field), sizeof id.text), { 0 } };

    if (id.bytes > 0)
        memcpy(id.text, d->text[field], id.bytes);
    return id;
}

static int64_t venue_of(struct making *m, const struct detail *d)
{
    const size_t bytes = detail_bytes(d, sluice_v1_Trade_venue_tag);

    return bytes > 0 ? names_get_hinted(&m->names, &m->venue_hint, 0,
                                        d->text[sluice_v1_Trade_venue_tag], bytes)
                     : VENUE_NONE;
}

static struct moment moment_of(const struct event_out *event, const struct detail *d,
                               enum rank rank)
{
    return (struct moment){ .ns = event->time_ns,
                            .sequence = d->number[sluice_v1_Trade_sequence_tag],
                            .index = event->index,
                            .slot = (uint16_t)event->slot,
                            .rank = (uint16_t)rank };
}

/* --- collecting amendments -------------------------------------------------------------------- */

static int collect_event(void *arg, const struct event_out *event, bool matches)
{
    struct finding *f = arg;
    struct amendment *a;
    struct detail d;
    const int is_trade = making_is_trade(f->making, event);
    const int e = is_trade == 0 ? making_detail(f->making, event, sluice_v1_Event_trade_tag, &d)
                                : MIN(is_trade, 0);
    const bool cancels = e == 1 && detail_bytes(&d, sluice_v1_Trade_cancels_tag) > 0;
    const int64_t venue = e == 1 ? venue_of(f->making, &d) : 0;

    f->making->has_hidden_trades |= is_trade == 1;
    if (e <= 0)
        return e;
    if (f->n == AMENDMENTS_MAX)
        return text_fail(f->making->error, MAKING_ERROR_BYTES, -E2BIG,
                         "this time and the week after it have more than %u cancels and "
                         "corrections; ask for a shorter time, or fewer symbols",
                         AMENDMENTS_MAX);
    if (venue < 0 || !ALLOC_GROW(f->at, f->room, f->n + 1))
        return -ENOMEM;
    a = &f->at[f->n++];
    *a = (struct amendment){
        .names = id_of(&d, cancels ? sluice_v1_Trade_cancels_tag : sluice_v1_Trade_corrects_tag),
        .own = id_of(&d, sluice_v1_Trade_trade_id_tag),
        .venue = (uint32_t)venue,
        .trade_ns_min = daily_numbers_begin_ns(event, DAILY_CANCEL),
        .at = moment_of(event, &d, cancels ? RANK_CANCEL : RANK_CORRECTION),
        .change = { .by = { .index = event->index, .slot = event->slot }, .by_ns = event->time_ns },
    };
    a->change.counts = !cancels && matches && making_trade(f->making, &d, &a->change.trade);
    return 0;
}

static int collect_row(void *arg, uint32_t row)
{
    struct finding *f = arg;
    uint64_t from_ns = f->from_ns;
    struct index_count count;
    struct index_list l;
    int e = index_counts_open(&l, f->part->index, row);

    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        const uint64_t ns = count.minute * INDEX_MINUTE_NS;
        const uint64_t to_ns = ns < f->to_ns ? ns + MIN(f->to_ns - ns, INDEX_MINUTE_NS) : 0;

        e = 0;
        if (opened_wants(f->part, count.kind) && to_ns > from_ns) {
            e = making_read(f->making, f->part, row, MAX(from_ns, ns), to_ns, collect_event, f);
            from_ns = to_ns;
        }
    }
    return e;
}

static int has_none(void *arg, const struct opened *o, bool *ret)
{
    *ret = memchr(o->kinds, 1, o->index->header.kinds) == NULL;
    return 0;
}

static int collect_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct finding *f = arg;
    bool none;

    f->part = o;
    f->from_ns = from_ns;
    f->to_ns = to_ns;
    (void)has_none(f, o, &none);
    return none ? 0 : making_rows(f->making, o, collect_row, f);
}

static int collect(struct making *m, void *arg)
{
    struct finding *f = arg;
    int e = 0;

    f->n = 0;
    for (size_t i = 0; e == 0 && i < m->run.list.n; i++) {
        struct part *part = m->run.list.at[i];

        e = making_part_has(&m->run, part, PART_HAS_AMENDMENTS);
        if (e == 1)
            e = run_aggregate_part(&m->run, &(struct aggregate){ collect_part, has_none, f }, part);
    }
    return e;
}

/* --- finding their trades --------------------------------------------------------------------- */

/* Tells the next search for this id and venue about an event that has them. */
static void offer_to(struct finding *f, const struct id *id, uint32_t venue,
                     const struct moment *at)
{
    uint32_t low = 0, high = f->searches;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const struct search *s = &f->search[middle];

        if ((compare_wanted(s, id, venue) ?: compare_moments(&s->of->at, at)) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low < f->searches && compare_wanted(&f->search[low], id, venue) == 0 &&
        compare_moments(&f->search[low].found, at) < 0)
        f->search[low].found = *at;
}

static void offer(struct finding *f, const struct id *id, uint32_t venue, const struct moment *at)
{
    offer_to(f, id, venue, at);
    offer_to(f, id, VENUE_ANY, at);
}

static int offer_trade(void *arg, const struct event_out *event)
{
    struct finding *f = arg;
    struct detail d;
    const int is_trade = f->making->has_hidden_trades ? making_is_trade(f->making, event) : 1;
    const int e =
        is_trade == 1 ? making_detail(f->making, event, sluice_v1_Event_trade_tag, &d) : is_trade;
    const int64_t venue = e == 1 ? venue_of(f->making, &d) : e;

    if (e == 1 && venue >= 0) {
        const struct id id = id_of(&d, sluice_v1_Trade_trade_id_tag);
        const struct moment at = moment_of(event, &d, RANK_TRADE);

        offer(f, &id, (uint32_t)venue, &at);
    }
    return (int)MIN(venue, 0);
}

/* Follows each amendment to its trade. Returns the time after the last one that has a trade. */
static uint64_t resolve(struct finding *f)
{
    uint64_t end_ns = 0;

    for (struct search *s = f->search; s < f->search + f->searches; s++) {
        if (s > f->search && compare_wanted(s - 1, &s->of->names, s->venue) == 0 &&
            compare_moments(&s->found, &s[-1].found) < 0)
            s->found = s[-1].found;
        if (compare_moments(&s->of->named, &s->found) < 0)
            s->of->named = s->found;
    }
    for (struct amendment *a = f->at; a < f->at + f->n; a++) {
        a->trade = a->named.rank == RANK_CORRECTION ? f->at[a->named.amendment].trade : a->named;
        if (a->trade.rank == RANK_NONE || a->at.ns - a->trade.ns > WINDOW_NS ||
            a->trade.ns < a->trade_ns_min)
            a->trade = (struct moment){ 0 };
        else
            end_ns = a->at.ns + 1;
    }
    return end_ns;
}

/* Narrows the query to the symbols that have amendments, if it has room for them. */
static void choose_symbols(struct finding *f, bool only_resolved)
{
    uint32_t chosen[QUERY_NAMES_MAX], n = 0;

    for (const struct amendment *a = f->at; a < f->at + f->n; a++) {
        uint32_t i = 0;

        while (i < n && chosen[i] != a->names.symbol)
            i++;
        if (i < n || (only_resolved && a->trade.rank == RANK_NONE))
            continue;
        if (n == QUERY_NAMES_MAX)
            return;
        chosen[n++] = a->names.symbol;
    }
    for (uint32_t i = 0; i < n; i++) {
        const struct name *name = &f->making->symbols.at[chosen[i]];

        *(char *)mempcpy(f->query.symbol[i].text, name->text, name->bytes) = '\0';
    }
    f->query.symbols = n;
}

static void begin_searches(struct finding *f)
{
    qsort(f->at, f->n, sizeof *f->at, by_time);
    for (struct amendment *a = f->at; a < f->at + f->n; a++) {
        const bool has_venue = a->venue != VENUE_NONE;

        a->at.amendment = (uint32_t)(a - f->at);
        f->search[f->searches++] = (struct search){ a, .venue = has_venue ? a->venue : VENUE_ANY };
        if (has_venue)
            f->search[f->searches++] = (struct search){ a, .venue = VENUE_NONE };
    }
    qsort(f->search, f->searches, sizeof *f->search, by_wanted);
    for (const struct amendment *a = f->at; a < f->at + f->n; a++)
        if (a->at.rank == RANK_CORRECTION)
            offer(f, &a->own, a->venue, &a->at);
}

static int find_trades(struct finding *f)
{
    const struct query *range = &f->making->query;
    struct query *q = &f->query;
    uint64_t first_ns;
    int e;

    begin_searches(f);
    first_ns = f->at[0].at.ns;
    q->match = NULL;
    q->amendments = f->making->has_hidden_trades ? AMENDMENTS_TOO : AMENDMENTS_NONE;
    q->from_ns = MAX(range->from_ns, first_ns - MIN(first_ns, WINDOW_NS));
    q->to_ns = MIN(range->to_ns - 1, f->at[f->n - 1].at.ns) + 1;
    choose_symbols(f, false);
    e = making_events(f->making, q, offer_trade, f);
    /* An id may have been used again after the range, and then an amendment names that trade. */
    q->from_ns = range->to_ns;
    q->to_ns = resolve(f);
    choose_symbols(f, true);
    e = e ?: making_events(f->making, q, offer_trade, f);
    (void)resolve(f);
    return e;
}

static int list_changes(struct finding *f)
{
    struct making *m = f->making;
    int e = 0;

    qsort(f->at, f->n, sizeof *f->at, by_trade);
    for (struct amendment *a = f->at; e == 0 && a < f->at + f->n; a++) {
        if (a->trade.rank == RANK_NONE ||
            (a + 1 < f->at + f->n && compare_moments(&a->trade, &a[1].trade) == 0))
            continue;
        a->change.index = a->trade.index;
        a->change.slot = a->trade.slot;
        m->changes.at[m->changes.n++] = a->change;
        e = making_stale(m, a->names.symbol, a->trade.ns);
    }
    return e;
}

/* ahead_ns: so long after the range, amendments still count. */
static int find(struct making *m, uint64_t ahead_ns)
{
    struct finding f = { .making = m, .query = m->query };
    int e;

    m->amenders = (struct amenders){ .parts = m->parts, .query = &m->query };
    f.query.amendments = AMENDMENTS_ONLY;
    f.query.to_ns += MIN(ahead_ns, UINT64_MAX - f.query.to_ns);
    e = making_run(m, &f.query, collect, &f);
    if (e == 0 && f.n > 0) {
        f.search = malloc(2 * f.n * sizeof *f.search);
        m->changes.at = malloc(f.n * sizeof *m->changes.at);
        e = f.search != NULL && m->changes.at != NULL ? find_trades(&f) : -ENOMEM;
        e = e ?: list_changes(&f);
    }
    free(f.at);
    free(f.search);
    if (m->has_hidden_trades)
        m->query.amendments = AMENDMENTS_TOO;
    m->result->late |= m->amenders.is_late;
    return e ?: m->amenders.is_late;
}

int amendments_find(struct making *m) { return find(m, WINDOW_NS); }

int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret)
{
    struct making *m = calloc(1, sizeof *m);
    char error[MAKING_ERROR_BYTES];
    int e;

    if (m == NULL)
        return -ENOMEM;
    m->parts = p;
    m->query = *q;
    m->result = result;
    m->error = error;
    e = find(m, 0);
    if (e == 0) {
        *ret = m->changes;
        m->changes.at = NULL;
    }
    making_fini(m);
    free(m);
    return e;
}

static int by_place(const void *key, const void *element)
{
    const struct event_out *event = key;
    const struct change *c = element;

    return COMPARE(event->index, c->index) ?: COMPARE(event->slot, c->slot);
}

const struct change *amendments_change(const struct changes *c, const struct event_out *trade)
{
    return c->n > 0 ? bsearch(trade, c->at, c->n, sizeof *c->at, by_place) : NULL;
}
