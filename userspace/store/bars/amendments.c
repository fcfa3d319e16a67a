/*
 * amendments.c - finds the trades that were cancelled or corrected.
 *
 * An amendment is a cancel or a correction. It names the last trade or correction before it that
 * has the id, and changes the trade to which that leads, if that is at most WINDOW_NS older. So the
 * amendments of the range and of the WINDOW_NS after it are collected first; the indexes count them
 * by minute. Then the trades of their symbols are read, to find those that they name.
 */
#include <errno.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/event_bounds.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"
#include "store/bars/making.h"

#define WINDOW_NS      (7ull * PERIODS_DAY_S * NS_PER_S)
#define AMENDMENTS_MAX 500000u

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
    struct moment at;
    struct moment named, trade; /* as far as they are known */
    struct change change;
};

struct finding {
    struct making *making;
    struct query query;
    struct opened *part;
    uint64_t from_ns, to_ns; /* in that part */
    struct amendment *at;    /* after they are collected: by the id that they name, then by time */
    uint32_t n, room;
    struct amendment **by_time;
};

static int compare_moments(const struct moment *a, const struct moment *b)
{
    return COMPARE(a->ns, b->ns) ?: COMPARE(a->rank, b->rank) ?: COMPARE(a->sequence, b->sequence)
        ?: COMPARE(a->index, b->index) ?: COMPARE(a->slot, b->slot);
}

static int by_id(const void *a, const void *b)
{
    const struct amendment *x = a, *y = b;

    return memcmp(&x->names, &y->names, sizeof x->names) ?: compare_moments(&x->at, &y->at);
}

static int by_time(const void *a, const void *b)
{
    return compare_moments(&(*(struct amendment *const *)a)->at,
                           &(*(struct amendment *const *)b)->at);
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
    const int e = making_detail(f->making, event, sluice_v1_Event_trade_tag, &d);
    const bool cancels = e == 1 && detail_bytes(&d, sluice_v1_Trade_cancels_tag) > 0;

    if (e <= 0)
        return e;
    if (f->n == AMENDMENTS_MAX)
        return text_fail(f->making->error, MAKING_ERROR_BYTES, -E2BIG,
                         "this time and the week after it have more than %u cancels and "
                         "corrections; ask for a shorter time, or fewer symbols",
                         AMENDMENTS_MAX);
    if (!ALLOC_GROW(f->at, f->room, f->n + 1))
        return -ENOMEM;
    a = &f->at[f->n++];
    *a = (struct amendment){
        .names = id_of(&d, cancels ? sluice_v1_Trade_cancels_tag : sluice_v1_Trade_corrects_tag),
        .own = id_of(&d, sluice_v1_Trade_trade_id_tag),
        .at = moment_of(event, &d, cancels ? RANK_CANCEL : RANK_CORRECTION),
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

        e = making_part_has(m, part, PART_HAS_AMENDMENTS);
        if (e == 1)
            e = run_aggregate_part(&m->run, &(struct aggregate){ collect_part, has_none, f }, part);
    }
    return e;
}

/* --- finding their trades --------------------------------------------------------------------- */

/* Tells the next amendment that names this id about an event that has it. */
static void offer(struct finding *f, const struct id *id, const struct moment *at)
{
    uint32_t low = 0, high = f->n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const struct amendment *a = &f->at[middle];

        if ((memcmp(&a->names, id, sizeof *id) ?: compare_moments(&a->at, at)) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low < f->n && memcmp(&f->at[low].names, id, sizeof *id) == 0 &&
        compare_moments(&f->at[low].named, at) < 0)
        f->at[low].named = *at;
}

static int offer_trade(void *arg, const struct event_out *event)
{
    struct finding *f = arg;
    struct detail d;
    const int e = making_detail(f->making, event, sluice_v1_Event_trade_tag, &d);

    if (e == 1) {
        const struct id id = id_of(&d, sluice_v1_Trade_trade_id_tag);
        const struct moment at = moment_of(event, &d, RANK_TRADE);

        offer(f, &id, &at);
    }
    return e < 0 ? e : 0;
}

/* Follows each amendment to its trade. Returns the time after the last one that has a trade. */
static uint64_t resolve(struct finding *f)
{
    uint64_t end_ns = 0;

    for (struct amendment *a = f->at + 1; a < f->at + f->n; a++)
        if (memcmp(&a->names, &a[-1].names, sizeof a->names) == 0 &&
            compare_moments(&a->named, &a[-1].named) < 0)
            a->named = a[-1].named;
    for (uint32_t i = 0; i < f->n; i++) {
        struct amendment *a = f->by_time[i];

        a->trade = a->named.rank == RANK_CORRECTION ? f->at[a->named.amendment].trade : a->named;
        if (a->trade.rank == RANK_NONE || a->at.ns - a->trade.ns > WINDOW_NS)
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

static int find_trades(struct finding *f)
{
    const struct query *range = &f->making->query;
    struct query *q = &f->query;
    uint64_t first_ns;
    int e;

    qsort(f->at, f->n, sizeof *f->at, by_id);
    for (uint32_t i = 0; i < f->n; i++) {
        struct amendment *a = f->by_time[i] = &f->at[i];

        a->at.amendment = i;
        if (a->at.rank == RANK_CORRECTION)
            offer(f, &a->own, &a->at);
    }
    qsort(f->by_time, f->n, sizeof *f->by_time, by_time);
    first_ns = f->by_time[0]->at.ns;
    q->match = NULL;
    q->amendments = AMENDMENTS_NONE;
    q->from_ns = MAX(range->from_ns, first_ns - MIN(first_ns, WINDOW_NS));
    q->to_ns = MIN(range->to_ns - 1, f->by_time[f->n - 1]->at.ns) + 1;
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
        m->change[m->changes++] = a->change;
        e = making_stale(m, a->names.symbol, a->trade.ns);
    }
    return e;
}

int amendments_find(struct making *m)
{
    struct finding f = { .making = m, .query = m->query };
    int e;

    f.query.amendments = AMENDMENTS_ONLY;
    f.query.to_ns += MIN(WINDOW_NS, UINT64_MAX - f.query.to_ns);
    e = making_run(m, &f.query, collect, &f);
    if (e == 0 && f.n > 0) {
        f.by_time = malloc(f.n * sizeof *f.by_time);
        m->change = malloc(f.n * sizeof *m->change);
        e = f.by_time != NULL && m->change != NULL ? find_trades(&f) : -ENOMEM;
        e = e ?: list_changes(&f);
    }
    free(f.at);
    free(f.by_time);
    return e;
}
