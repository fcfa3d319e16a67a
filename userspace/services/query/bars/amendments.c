/*
 * amendments.c - finds the trades that were cancelled or corrected.
 *
 * An amendment is a cancel or a correction. It names the last trade or correction before it that
 * has the id and no other venue, and changes the trade to which that leads, if that is at most
 * AMENDMENTS_WINDOW_NS older. So the amendments of the range and of that time after it are
 * collected first; the indexes count them by minute. Then the trades of their symbols are read
 * backwards from there, until each amendment has met the trade that it names.
 */
#include "query/bars/amendments.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/protobuf/event_bounds.h"
#include "base/protobuf/wire_copy.h"
#include "proto/event.pb.h"
#include "query/bars/daily_numbers.h"
#include "query/bars/making.h"
#include "query/engine/scan.h"
#include "query/engine/visible.h"

#define BETWEEN_EVENTS 256u   /* cost about as much as finding a minute in an index */
#define STEP_EVENTS    65536u /* a step back in time should read about so many */
#define FEW_AMENDMENTS 8192u
#define STEP_NS_MIN    NS_PER_S
#define VALUES_BYTES   (4 * 11 + 2 + NAMES_BYTES_MAX) /* four numbers and a text */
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
    uint64_t trade_ns_min; /* an earlier trade is too old, or of another day's numbers */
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
    uint64_t end_ns;      /* of the amendments that count */
    struct amendment *at; /* after they are collected: by time */
    uint32_t n, room;
    struct search *search; /* by id, venue and time */
    uint32_t searches;
    uint32_t *open; /* the numbers of the amendments that the current step looks for */
    uint32_t opens;
    uint32_t waiting; /* the steps have not reached so many amendments yet */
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

/* Keeps what a correction gives its trade. */
static int keep_values(struct changes *c, const struct event_out *event, const struct detail *d,
                       struct change *change)
{
    const struct wire extra =
        wire_find(wire_init(event->event, event->event_bytes), sluice_v1_Event_extra_tag);
    uint8_t *to;

    if (!ALLOC_GROW(c->values, c->values_room, c->values_bytes + VALUES_BYTES + wire_left(&extra)))
        return -ENOMEM;
    change->values_at = c->values_bytes;
    to = c->values + c->values_bytes;
    for (unsigned field = sluice_v1_Trade_price_tag; field <= sluice_v1_Trade_size_scale_tag;
         field++)
        to = wire_put_number(to, field, d->number[field]);
    to =
        wire_copy_bytes(to, sluice_v1_Trade_conditions_tag, d->text[sluice_v1_Trade_conditions_tag],
                        detail_bytes(d, sluice_v1_Trade_conditions_tag));
    change->values_bytes = (uint32_t)(to - c->values - change->values_at);
    change->extra_bytes = (uint32_t)wire_left(&extra);
    if (change->extra_bytes > 0)
        memcpy(to, extra.at, change->extra_bytes);
    c->values_bytes += change->values_bytes + change->extra_bytes;
    return 0;
}

static int collect_event(void *arg, const struct event_out *event)
{
    struct finding *f = arg;
    struct making *m = f->making;
    struct amendment *a;
    struct detail d;
    const bool is_trade = making_is_trade(event);
    const int e = !is_trade && event->time_ns >= m->query.from_ns && event->time_ns < f->end_ns
                      ? making_detail(m, event, sluice_v1_Event_trade_tag, &d)
                      : 0;

    m->has_hidden_trades |= is_trade;
    if (e <= 0)
        return e;
    const bool cancels = detail_bytes(&d, sluice_v1_Trade_cancels_tag) > 0;
    const int64_t venue = venue_of(m, &d);

    if (f->n == AMENDMENTS_MAX)
        return -EMLINK;
    if (venue < 0 || !ALLOC_GROW(f->at, f->room, f->n + 1))
        return -ENOMEM;
    a = &f->at[f->n++];
    *a = (struct amendment){
        .names = id_of(&d, cancels ? sluice_v1_Trade_cancels_tag : sluice_v1_Trade_corrects_tag),
        .own = id_of(&d, sluice_v1_Trade_trade_id_tag),
        .venue = (uint32_t)venue,
        .trade_ns_min = MAX(daily_numbers_begin_ns(event, DAILY_CANCEL),
                            event->time_ns - MIN(event->time_ns, AMENDMENTS_WINDOW_NS)),
        .at = moment_of(event, &d, cancels ? RANK_CANCEL : RANK_CORRECTION),
        .change = { .is_cancelled = cancels,
                    .by = { .index = event->index, .slot = event->slot },
                    .by_ns = event->time_ns },
    };
    a->change.is_cancelled |= !making_trade(m, &d, &a->change.trade);
    return cancels ? 0 : keep_values(&m->changes, event, &d, &a->change);
}

/* Reads the amendments of a part in [from_ns, to_ns). */
struct reading {
    struct making *making;
    int (*each)(void *arg, const struct event_out *event); /* NULL: it only sets `has_any` */
    void *arg;
    struct opened *part;
    uint64_t from_ns, to_ns;
    bool has_any;
};

static int read_event(void *arg, const struct event_out *event, bool matches)
{
    const struct reading *r = arg;

    return r->each(r->arg, event);
}

/* Reads the minutes that have amendments. Those with few events between them are read together. */
static int read_row(void *arg, uint32_t row)
{
    struct reading *r = arg;
    uint64_t from_ns = 0, to_ns = 0, between = 0;
    struct index_count count;
    struct index_list l;
    int e = index_counts_open(&l, r->part->index, row);

    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        const uint64_t ns = count.minute * INDEX_MINUTE_NS;

        e = 0;
        if (ns >= r->to_ns)
            break;
        between += count.events;
        if (!opened_wants(r->part, count.kind) || count.minute < r->from_ns / INDEX_MINUTE_NS)
            continue;
        r->has_any = true;
        if (r->each == NULL)
            return 0;
        if (to_ns == 0 || (ns >= to_ns && between > BETWEEN_EVENTS)) {
            e = making_read(r->making, r->part, row, from_ns, to_ns, read_event, r);
            from_ns = MAX(ns, r->from_ns);
        }
        to_ns = ns + MIN(r->to_ns - ns, INDEX_MINUTE_NS);
        between = 0;
    }
    return e ?: making_read(r->making, r->part, row, from_ns, to_ns, read_event, r);
}

/* Asks only the counts, which a summary has, too. */
static int has_any(struct making *m, struct opened *o, uint64_t from_ns, uint64_t to_ns, bool *ret)
{
    struct reading r = { .making = m, .part = o, .from_ns = from_ns, .to_ns = to_ns };
    int e = 0;

    if (opened_wants_any(o))
        e = query_rows(&m->query, o->index, read_row, &r);
    *ret = r.has_any;
    return e;
}

static int read_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct reading *r = arg;
    bool any;
    const int e = has_any(r->making, o, from_ns, to_ns, &any);

    r->part = o;
    r->from_ns = from_ns;
    r->to_ns = to_ns;
    return e != 0 || !any ? e : making_rows(r->making, o, read_row, r);
}

/* All amendments of a segment for the query's symbols and sources, each as a struct event_out and
 * its bytes. They are cached, because every page of an answer looks at the week after it. */
struct copies {
    uint8_t *data;
    size_t bytes, room;
};

static void copies_free(void *copies)
{
    free(((struct copies *)copies)->data);
    free(copies);
}

static int add_copy(void *arg, const struct event_out *event)
{
    struct copies *c = arg;

    if (!ALLOC_GROW(c->data, c->room, c->bytes + sizeof *event + event->event_bytes))
        return -ENOMEM;
    memcpy(mempcpy(c->data + c->bytes, event, sizeof *event), event->event, event->event_bytes);
    c->bytes += sizeof *event + event->event_bytes;
    return 0;
}

static int get_copies(struct making *m, struct opened *o, struct unpacked **ret)
{
    const struct whole_minutes all = { 0, UINT64_MAX };
    const struct unpacked_key key = visible_key(o, m->run.query, all, UNPACKED_AMENDMENTS, 0);
    struct copies *c;

    *ret = unpacked_get(key);
    if (*ret != NULL)
        return 0;
    c = calloc(1, sizeof *c);
    if (c == NULL)
        return -ENOMEM;
    const int e = visible_walk(&m->run, o->part, all, read_part,
                               &(struct reading){ .making = m, .each = add_copy, .arg = c });

    if (e != 0) {
        copies_free(c);
        return e;
    }
    *ret = unpacked_add(key, c, sizeof *c + c->room, copies_free);
    return *ret != NULL ? 0 : -ENOMEM;
}

static int collect_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct finding *f = arg;
    struct reading uncached = { .making = f->making, .each = collect_event, .arg = f };
    struct unpacked *cached = NULL;
    struct event_out event;
    bool any;

    if (o->part->memory != NULL || o->part->form == PART_FRAME || !opened_is_whole(o, &f->query))
        return read_part(&uncached, o, from_ns, to_ns);
    int e = has_any(f->making, o, from_ns, to_ns, &any);

    if (e == 0 && any)
        e = get_copies(f->making, o, &cached);
    const struct copies *c = cached != NULL ? cached->data : NULL;

    for (size_t at = 0; e == 0 && c != NULL && at < c->bytes;
         at += sizeof event + event.event_bytes) {
        memcpy(&event, c->data + at, sizeof event);
        event.event = c->data + at + sizeof event;
        if (event.time_ns >= from_ns && event.time_ns < to_ns)
            e = run_count(&f->making->run) ?: collect_event(f, &event);
    }
    unpacked_put(cached);
    return e;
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
            e = run_aggregate_part(&m->run, &(struct aggregate){ .add = collect_part, .arg = f },
                                   part);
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
    if (low == f->searches || compare_wanted(&f->search[low], id, venue) != 0)
        return;
    if (compare_moments(&f->search[low].found, at) < 0)
        f->search[low].found = *at;
    if (compare_moments(&f->search[low].of->named, at) < 0)
        f->search[low].of->named = *at;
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
    const int e = !f->making->has_hidden_trades || making_is_trade(event)
                      ? making_detail(f->making, event, sluice_v1_Event_trade_tag, &d)
                      : 0;
    const int64_t venue = e == 1 ? venue_of(f->making, &d) : e;

    if (e == 1 && venue >= 0) {
        const struct id id = id_of(&d, sluice_v1_Trade_trade_id_tag);
        const struct moment at = moment_of(event, &d, RANK_TRADE);

        offer(f, &id, (uint32_t)venue, &at);
    }
    return (int)MIN(venue, 0);
}

/* Follows each amendment to its trade. */
static void resolve(struct finding *f)
{
    for (struct search *s = f->search; s < f->search + f->searches; s++) {
        if (s > f->search && compare_wanted(s - 1, &s->of->names, s->venue) == 0 &&
            compare_moments(&s->found, &s[-1].found) < 0)
            s->found = s[-1].found;
        if (compare_moments(&s->of->named, &s->found) < 0)
            s->of->named = s->found;
    }
    for (struct amendment *a = f->at; a < f->at + f->n; a++) {
        a->trade = a->named.rank == RANK_CORRECTION ? f->at[a->named.amendment].trade : a->named;
        if (a->trade.ns < a->trade_ns_min)
            a->trade = (struct moment){ 0 };
    }
}

/* Narrows the query to the symbols of the open amendments, if it has room for them. */
static void choose_symbols(struct finding *f)
{
    const struct query *range = &f->making->query;
    uint32_t chosen[QUERY_NAMES_MAX], n = 0;

    for (uint32_t k = 0; k < f->opens; k++) {
        const uint32_t symbol = f->at[f->open[k]].names.symbol;
        uint32_t i = 0;

        while (i < n && chosen[i] != symbol)
            i++;
        if (i == QUERY_NAMES_MAX) {
            assert(range->symbols == 0 || query_has_watch_list(range));
            f->query.symbols = range->symbols;
            return;
        }
        chosen[i] = symbol;
        n += i == n;
    }
    for (uint32_t i = 0; i < n; i++) {
        const struct name *name = &f->making->symbols.at[chosen[i]];

        *(char *)mempcpy(f->query.symbol[i].text, name->text, name->bytes) = '\0';
    }
    f->query.symbols = n;
}

/* May a trade before that time still be the one that the amendment names? */
static bool is_open(const struct amendment *a, uint64_t before_ns)
{
    return MAX(a->trade_ns_min, a->named.ns) < before_ns;
}

/* Opens the waiting amendments that the query's step has reached. If there are few in all, it
 * shortens the step instead of opening more than a query can name symbols. */
static void open_reached(struct finding *f, bool only_resolved)
{
    struct query *q = &f->query;

    for (; f->waiting > 0 && f->at[f->waiting - 1].at.ns >= q->from_ns; f->waiting--) {
        const struct amendment *a = &f->at[f->waiting - 1];

        if ((only_resolved && a->trade.rank == RANK_NONE) || !is_open(a, q->to_ns))
            continue;
        if (f->opens == QUERY_NAMES_MAX && f->n <= FEW_AMENDMENTS &&
            a->at.ns + STEP_NS_MIN < q->to_ns) {
            q->from_ns = a->at.ns + 1;
            return;
        }
        f->open[f->opens++] = f->waiting - 1;
    }
}

/* Offers the trades of [from_ns, to_ns) in steps, the latest step first. It skips the times and
 * symbols in which no amendment has to look. */
static int go_back(struct finding *f, uint64_t from_ns, uint64_t to_ns, bool only_resolved)
{
    struct query *q = &f->query;
    uint64_t step_ns = STEP_NS_MIN;
    int e = 0;

    f->opens = 0;
    f->waiting = f->n;
    for (q->to_ns = to_ns; e == 0 && (f->opens > 0 || f->waiting > 0); q->to_ns = q->from_ns) {
        const uint64_t read_before = f->making->result->events_read;
        uint32_t kept = 0;

        if (f->opens == 0)
            q->to_ns = MIN(q->to_ns, f->at[f->waiting - 1].at.ns + 1);
        if (q->to_ns <= from_ns)
            break;
        q->from_ns = q->to_ns - MIN(step_ns, q->to_ns - from_ns);
        open_reached(f, only_resolved);
        if (f->opens == 0)
            continue;
        choose_symbols(f);
        e = making_events(f->making, q, offer_trade, f);
        for (uint32_t i = 0; i < f->opens; i++)
            if (is_open(&f->at[f->open[i]], q->from_ns))
                f->open[kept++] = f->open[i];
        f->opens = kept;
        step_ns = f->making->result->events_read - read_before < STEP_EVENTS
                      ? MIN(4 * step_ns, AMENDMENTS_WINDOW_NS)
                      : MAX(step_ns / 4, STEP_NS_MIN);
    }
    return e;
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
    int e;

    begin_searches(f);
    f->query.amendments = f->making->has_hidden_trades ? AMENDMENTS_TOO : AMENDMENTS_NONE;
    e = go_back(f, range->from_ns, range->to_ns, false);
    resolve(f);
    /* An id may have been used again after the range, and then an amendment names that trade. */
    e = e ?: go_back(f, range->to_ns, UINT64_MAX, true);
    resolve(f);
    return e;
}

static void list_void(struct changes *c, const struct amendment *a, uint64_t time_ns)
{
    c->voids[c->voids_n++] = (struct void_row){ time_ns, a->names.source, a->names.symbol };
}

static int list_changes(struct finding *f)
{
    struct making *m = f->making;
    int e = 0;

    m->changes.at = malloc(f->n * sizeof *m->changes.at);
    m->changes.voids = malloc(2 * f->n * sizeof *m->changes.voids);
    if (m->changes.at == NULL || m->changes.voids == NULL)
        return -ENOMEM;
    qsort(f->at, f->n, sizeof *f->at, by_trade);
    for (struct amendment *a = f->at; e == 0 && a < f->at + f->n; a++) {
        if (a->at.ns < m->query.to_ns)
            list_void(&m->changes, a, a->at.ns);
        if (a->trade.rank == RANK_NONE || a->trade.ns >= m->query.to_ns ||
            (a + 1 < f->at + f->n && compare_moments(&a->trade, &a[1].trade) == 0))
            continue;
        a->change.index = a->trade.index;
        a->change.slot = a->trade.slot;
        a->change.time_ns = a->trade.ns;
        m->changes.at[m->changes.n++] = a->change;
        if (a->change.is_cancelled)
            list_void(&m->changes, a, a->trade.ns);
        e = making_stale(m, a->names.symbol, a->trade.ns);
    }
    return e;
}

/* ahead_ns: so long after the range, amendments still count. */
static int find(struct making *m, uint64_t ahead_ns)
{
    struct finding f = { .making = m, .query = m->query };
    struct query *q = &f.query;
    int e;

    f.end_ns = q->to_ns + MIN(ahead_ns, UINT64_MAX - q->to_ns);
    /* With whole minutes, a pack's summary tells whether its frames are needed. */
    q->from_ns -= q->from_ns % INDEX_MINUTE_NS;
    q->to_ns = f.end_ns +
               MIN(INDEX_MINUTE_NS - 1 - (f.end_ns - 1) % INDEX_MINUTE_NS, UINT64_MAX - f.end_ns);
    q->type[0] = sluice_v1_EventType_TRADE;
    q->types = 1;
    q->amendments = AMENDMENTS_ONLY;
    q->match = NULL;
    q->needed_at = NULL;
    q->frames = NULL;
    q->skips = NULL;
    e = making_run(m, q, collect, &f);
    m->changes.amendments = f.n;
    if (e == 0 && f.n > 0) {
        f.search = malloc(2 * f.n * sizeof *f.search);
        f.open = malloc(f.n * sizeof *f.open);
        e = f.search != NULL && f.open != NULL ? find_trades(&f) : -ENOMEM;
        e = e ?: list_changes(&f);
    }
    free(f.at);
    free(f.search);
    free(f.open);
    if (m->has_hidden_trades)
        m->query.amendments = AMENDMENTS_TOO;
    return e;
}

int amendments_find(struct making *m) { return find(m, AMENDMENTS_WINDOW_NS); }

static int find_alone(struct parts *p, const struct query *q, uint64_t ahead_ns,
                      struct query_result *result, struct changes *ret)
{
    struct making *m = calloc(1, sizeof *m);
    int e;

    if (m == NULL)
        return -ENOMEM;
    m->parts = p;
    m->query = *q;
    m->result = result;
    e = find(m, ahead_ns);
    if (e == 0) {
        *ret = m->changes;
        ret->sources = m->names;
        ret->symbols = m->symbols;
        m->changes = (struct changes){ 0 };
        m->names = m->symbols = (struct names){ 0 };
    }
    making_fini(m);
    free(m);
    return e;
}

int amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                  struct changes *ret)
{
    return find_alone(p, q, AMENDMENTS_WINDOW_NS, result, ret);
}

int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret)
{
    return find_alone(p, q, 0, result, ret);
}

/* --- applying the changes --------------------------------------------------------------------- */

void amendments_fini(struct changes *c)
{
    free(c->at);
    free(c->voids);
    free(c->values);
    free(c->corrected);
    names_fini(&c->sources);
    names_fini(&c->symbols);
    *c = (struct changes){ 0 };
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

bool amendments_change_row(const struct changes *c, const struct scan *scan,
                           const struct scan_row *row)
{
    if (c->n == 0 || (row->flags & ROW_HAS_TRADE_ID) == 0)
        return false;
    const struct query_place at = scan_place(scan, row);

    return amendments_change(c, &(struct event_out){ .index = at.index, .slot = at.slot }) != NULL;
}

int amendments_correct(struct changes *c, const struct change *change,
                       const struct event_out *trade, struct event_out *ret)
{
    const uint32_t values = 1u << sluice_v1_Trade_price_tag |
                            1u << sluice_v1_Trade_price_scale_tag | 1u << sluice_v1_Trade_size_tag |
                            1u << sluice_v1_Trade_size_scale_tag |
                            1u << sluice_v1_Trade_conditions_tag;
    const struct wire event = wire_init(trade->event, trade->event_bytes);
    const struct wire extra = wire_find(event, sluice_v1_Event_extra_tag);
    const size_t room = trade->event_bytes + change->values_bytes + change->extra_bytes + 16;
    uint64_t of_extra[FIELDS_NUMBERS];
    uint8_t *detail, *to;

    assert(!change->is_cancelled);
    if (!ALLOC_GROW(c->corrected, c->corrected_room, 2 * room))
        return -ENOMEM;
    detail = c->corrected + room;
    to = mempcpy(detail, c->values + change->values_at, change->values_bytes);
    to = wire_copy_fields(to, wire_find(event, sluice_v1_Event_trade_tag), ~values);
    const size_t detail_bytes = (size_t)(to - detail);

    /* The producer's whole object has the old values, so the correction's takes its place. */
    (void)index_fields_numbers(of_extra, extra.at, (uint32_t)wire_left(&extra));
    const bool is_whole = of_extra[sluice_v1_Extra_is_whole_tag] != 0;
    const uint32_t replaced = is_whole ? 1u << sluice_v1_Event_extra_tag : 0;

    to = wire_copy_fields(c->corrected, event, ~(1u << sluice_v1_Event_trade_tag | replaced));
    *to++ = sluice_v1_Event_trade_tag << 3 | WIRE_LENGTH; /* also if its reader needs no field */
    to = mempcpy(wire_put_varint(to, detail_bytes), detail, detail_bytes);
    to = wire_copy_bytes(to, sluice_v1_Event_extra_tag,
                         c->values + change->values_at + change->values_bytes,
                         is_whole ? change->extra_bytes : 0);
    if (to - c->corrected > UINT16_MAX)
        return -EMSGSIZE;
    *ret = *trade;
    ret->event = c->corrected;
    ret->event_bytes = (uint32_t)(to - c->corrected);
    return 0;
}

int amendments_match(struct changes *c, const struct change *change, const struct event_out *trade,
                     const struct query *q)
{
    struct event_out corrected;

    if (change->is_cancelled || q->match == NULL)
        return !change->is_cancelled;
    return amendments_correct(c, change, trade, &corrected) ?: q->match(q->match_arg, &corrected);
}
