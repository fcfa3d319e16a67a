/*
 * amendments.c - finds the trades that were cancelled or corrected.
 *
 * An amendment is a cancel or a correction. It names the last trade or correction before it that
 * has the id and no other venue, and changes the trade to which that leads, if that is at most
 * AMENDMENTS_WINDOW_NS older. So the amendments of the range and of that time after it are
 * collected first; the indexes count them by minute. Then the trades of their symbols are scanned,
 * the latest stripe first, until each amendment has met the trade that it names.
 */
#include "query/bars/amendments.h"

#include <errno.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "query/bars/making.h"
#include "query/bars/noted.h"

#define NO_TRADE     UINT32_MAX
#define TRADE_BIT(f) EVENT_DETAIL_BIT(sluice_v1_Trade_##f##_tag)

struct amendment {
    const struct noted *noted;
    struct moment named; /* as far as it is known */
    uint32_t root;       /* the amendment of its chain that names a trade, or NO_TRADE */
    uint32_t symbol;     /* a number in the changes' `symbols` */
};

/* An amendment looks for events of its venue and for those without one, or else for any. */
struct lookup {
    uint64_t hash; /* of the symbol and the id */
    uint32_t amendment;
    bool wants_no_venue;
    struct moment found;
};

struct finding {
    struct query query;      /* of the run, whose range the steps change */
    uint64_t from_ns, to_ns; /* of the trades that are asked about */
    uint64_t end_ns;         /* of the amendments that count */
    struct changes changes;
    struct unpacked **note; /* the amendments point into these */
    uint32_t notes, notes_room;
    struct amendment *at; /* after they are collected: by time */
    uint32_t n, room;
    struct lookup *lookup; /* by hash, key and time */
    uint32_t lookups;
    uint32_t *first_lookup; /* by the high bits of the hash */
    unsigned hash_shift;
    uint32_t *open; /* the numbers of the amendments that the current step looks for */
    uint32_t opens, steps;
    bool may_read; /* of amendments_may_correct() */
};

static int compare_moments(const struct moment *a, const struct moment *b)
{
    return COMPARE(a->ns, b->ns) ?: COMPARE(a->rank, b->rank) ?: COMPARE(a->sequence, b->sequence)
        ?: COMPARE(a->index, b->index) ?: COMPARE(a->slot, b->slot);
}

/* --- collecting amendments -------------------------------------------------------------------- */

static int add_amendment(struct finding *f, const struct noted *a)
{
    const int64_t symbol = names_get(&f->changes.symbols, 0, a->text, a->end[SYMBOL]);

    if (f->n == AMENDMENTS_MAX)
        return -EMLINK;
    if (symbol < 0 || !ALLOC_GROW(f->at, f->room, f->n + 1))
        return -ENOMEM;
    f->at[f->n++] = (struct amendment){ .noted = a, .symbol = (uint32_t)symbol };
    return 0;
}

static int collect_segment(struct finding *f, struct run *r, struct part *segment, bool may_read)
{
    struct unpacked *cached;
    int e = ALLOC_GROW(f->note, f->notes_room, f->notes + 1)
                ? noted_get(r, segment, may_read, &f->changes.may_hide_trades, &cached)
                : -ENOMEM;

    if (e != 0 || cached == NULL)
        return e;
    f->note[f->notes++] = cached;
    const struct buffer *note = cached->data;

    for (size_t at = 0; e == 0 && at < note->bytes;) {
        const struct noted *a = (const struct noted *)(note->data + at);

        if (a->at.ns >= f->from_ns && a->at.ns < f->end_ns)
            e = run_count(r) ?: add_amendment(f, a);
        at += noted_bytes(a);
    }
    return e;
}

static void drop_collected(struct finding *f)
{
    while (f->notes > 0)
        unpacked_put(f->note[--f->notes]);
    f->n = 0;
}

static int collect(void *finding, struct run *r)
{
    struct finding *f = finding;
    struct part_list segments;
    int e = search_segments(r, PART_HAS_AMENDMENTS, &segments);

    drop_collected(f);
    for (size_t i = 0; e == 0 && i < segments.n; i++)
        e = collect_segment(f, r, segments.at[i], true);
    parts_put(&segments);
    return e;
}

/* --- the table of lookups --------------------------------------------------------------------- */

static uint64_t hash_of(struct wire symbol, struct wire id)
{
    return XXH3_64bits_withSeed(id.at, wire_left(&id), XXH3_64bits(symbol.at, wire_left(&symbol)));
}

static int compare_texts(struct wire a, struct wire b)
{
    return COMPARE(wire_left(&a), wire_left(&b))
               ?: (wire_left(&a) > 0 ? memcmp(a.at, b.at, wire_left(&a)) : 0);
}

static struct key key_of(const struct noted *a, enum text id)
{
    return (struct key){ text_of(a, SYMBOL), text_of(a, id), text_of(a, SOURCE), text_of(a, VENUE),
                         .has_any_venue = false };
}

static struct key wanted_by(const struct finding *f, const struct lookup *l)
{
    struct key key = key_of(f->at[l->amendment].noted, NAMED_ID);

    key.has_any_venue = wire_left(&key.venue) == 0;
    if (l->wants_no_venue)
        key.venue.end = key.venue.at;
    return key;
}

static int compare_keys(struct key a, struct key b)
{
    return compare_texts(a.id, b.id) ?: compare_texts(a.symbol, b.symbol)
        ?: compare_texts(a.source, b.source) ?: COMPARE(a.has_any_venue, b.has_any_venue)
        ?: compare_texts(a.venue, b.venue);
}

static int compare_lookup(const struct finding *f, const struct lookup *l, uint64_t hash,
                          const struct key *key)
{
    return COMPARE(l->hash, hash) ?: compare_keys(wanted_by(f, l), *key);
}

static int by_wanted(const void *a, const void *b, void *finding)
{
    const struct lookup *x = a, *y = b;

    return COMPARE(x->hash, y->hash) ?: compare_keys(wanted_by(finding, x), wanted_by(finding, y))
        ?: COMPARE(x->amendment, y->amendment);
}

static int by_time(const void *a, const void *b)
{
    const struct amendment *x = a, *y = b;

    return compare_moments(&x->noted->at, &y->noted->at);
}

/* Tells the next lookup for this key about an event that has it. */
static void offer_to(struct finding *f, uint64_t hash, const struct key *key,
                     const struct moment *at)
{
    const uint32_t end = f->first_lookup[(hash >> f->hash_shift) + 1];
    uint32_t low = f->first_lookup[hash >> f->hash_shift], high = end;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const struct lookup *l = &f->lookup[middle];

        if ((compare_lookup(f, l, hash, key)
                 ?: compare_moments(&f->at[l->amendment].noted->at, at)) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    struct lookup *l = &f->lookup[low];

    if (low == end || compare_lookup(f, l, hash, key) != 0)
        return;
    if (compare_moments(&l->found, at) < 0)
        l->found = *at;
    if (compare_moments(&f->at[l->amendment].named, at) < 0)
        f->at[l->amendment].named = *at;
}

static void offer(struct finding *f, struct key key, struct moment at)
{
    const uint64_t hash = hash_of(key.symbol, key.id);

    offer_to(f, hash, &key, &at);
    key.venue.end = key.venue.at;
    key.has_any_venue = true;
    offer_to(f, hash, &key, &at);
}

static bool is_looked_up(const struct finding *f, uint64_t hash)
{
    const uint32_t *first = &f->first_lookup[hash >> f->hash_shift];

    return first[0] < first[1] && f->lookup[first[0]].hash <= hash &&
           hash <= f->lookup[first[1] - 1].hash;
}

/* Counts the lookups of each slot of hashes, or else puts them in front of their slot's end. */
static void add_lookups(struct finding *f, bool only_counts)
{
    for (uint32_t i = 0; i < f->n; i++) {
        const struct key key = key_of(f->at[i].noted, NAMED_ID);
        const uint64_t hash = hash_of(key.symbol, key.id);
        uint32_t *slot = &f->first_lookup[hash >> f->hash_shift];

        for (unsigned k = 0; k < (wire_left(&key.venue) > 0 ? 2 : 1); k++) {
            if (only_counts)
                ++*slot;
            else
                f->lookup[--*slot] = (struct lookup){ hash, i, .wants_no_venue = k == 1 };
        }
    }
}

static int begin_lookups(struct finding *f)
{
    f->hash_shift = (unsigned)__builtin_clzll(f->n + 1024);
    const uint32_t slots = 1u << (64 - f->hash_shift);
    uint32_t *first = f->first_lookup = calloc(slots + 1, sizeof *first);

    f->lookup = malloc(2 * f->n * sizeof *f->lookup);
    f->open = malloc(f->n * sizeof *f->open);
    if (first == NULL || f->lookup == NULL || f->open == NULL)
        return -ENOMEM;
    qsort(f->at, f->n, sizeof *f->at, by_time);
    add_lookups(f, true);
    for (uint32_t i = 0; i < slots; i++)
        first[i + 1] += first[i];
    f->lookups = first[slots];
    add_lookups(f, false);
    for (uint32_t i = 0; i < slots; i++)
        if (first[i + 1] - first[i] > 1)
            qsort_r(f->lookup + first[i], first[i + 1] - first[i], sizeof *f->lookup, by_wanted, f);
    for (uint32_t i = 0; i < f->n; i++) {
        struct moment at = f->at[i].noted->at;

        at.amendment = i;
        if (at.rank == RANK_CORRECTION)
            offer(f, key_of(f->at[i].noted, OWN_ID), at);
    }
    return 0;
}

/* Follows each amendment to its trade. */
static void resolve(struct finding *f)
{
    for (struct lookup *l = f->lookup; l < f->lookup + f->lookups; l++) {
        if (l == f->lookup || l[-1].hash != l->hash ||
            compare_keys(wanted_by(f, l - 1), wanted_by(f, l)) != 0)
            continue;
        if (compare_moments(&l->found, &l[-1].found) < 0)
            l->found = l[-1].found;
        if (compare_moments(&f->at[l->amendment].named, &l->found) < 0)
            f->at[l->amendment].named = l->found;
    }
    for (struct amendment *a = f->at; a < f->at + f->n; a++) {
        a->root = a->named.rank == RANK_CORRECTION ? f->at[a->named.amendment].root
                  : a->named.rank == RANK_TRADE    ? (uint32_t)(a - f->at)
                                                   : NO_TRADE;
        if (a->root != NO_TRADE && f->at[a->root].named.ns < a->noted->trade_ns_min)
            a->root = NO_TRADE;
    }
}

/* --- finding the trades ----------------------------------------------------------------------- */

/* No trade before this time can be the one that the amendment names. */
static uint64_t earliest_ns(const struct amendment *a)
{
    return MAX(a->noted->trade_ns_min, a->named.ns);
}

/* Offers the trades of a scan. It restores only those whose ids an amendment may name. Returns 1 if
 * no amendment needs this stripe, and so none needs an earlier one. */
static int offer_scan(void *finding, struct scan *s)
{
    struct finding *f = finding;
    uint32_t closed = 0;

    while (closed < f->opens && earliest_ns(&f->at[f->open[closed]]) > s->part->time_max)
        closed++;
    if (closed == f->opens)
        return 1;
    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++) {
        const struct stripe_symbol *symbol = &s->stripe->symbol[row->symbol];
        struct index_fields fields;
        struct event_out event;

        if ((row->flags & ROW_HAS_TRADE_ID) == 0)
            continue;
        if (stripe_value(&s->vector[row->chunk][STRIPE_LAYOUT], row->row) != STRIPE_KEPT_WHOLE) {
            const struct wire id = stripe_text(
                scan_column(s, row->chunk, SCAN_TRADE, sluice_v1_Trade_trade_id_tag), row->row);

            if (!is_looked_up(
                    f, hash_of(at_most(wire_init(symbol->text, symbol->bytes), INDEX_SYMBOL_BYTES),
                               at_most(id, EVENT_TRADE_ID_BYTES_MAX))))
                continue;
        }
        const int e = scan_event(s, row, &event);

        if (e < 0)
            return e;
        index_fields_of(&fields, &event);
        if (fields.has_trade)
            offer(f, noted_key(&fields), noted_moment(&event, &fields, RANK_TRADE));
    }
    return 0;
}

/* Closes the amendments that need nothing from this segment on. Narrows q to the times and symbols
 * in which the others have to look there, and returns whether there are any. */
static bool narrow(struct finding *f, const struct part *segment, struct search_symbols *symbols,
                   struct query *q)
{
    uint64_t first_ns = UINT64_MAX, last_ns = 0;
    uint32_t kept = 0;

    f->steps++;
    for (uint32_t i = 0; i < f->opens; i++) {
        const struct amendment *a = &f->at[f->open[i]];
        struct name *symbol = &f->changes.symbols.at[a->symbol];

        if (earliest_ns(a) > MIN(segment->time_max, q->to_ns - 1))
            continue;
        f->open[kept++] = f->open[i];
        if (a->noted->at.ns < MAX(segment->time_min, q->from_ns))
            continue;
        first_ns = MIN(first_ns, earliest_ns(a));
        last_ns = MAX(last_ns, a->noted->at.ns);
        if (!symbols->are_too_many && symbol->uses != f->steps) {
            symbol->uses = f->steps;
            search_symbols_add(symbols, symbol->text, symbol->bytes);
        }
    }
    f->opens = kept;
    if (first_ns > last_ns)
        return false;
    q->from_ns = MAX(q->from_ns, first_ns);
    q->to_ns = MIN(q->to_ns - 1, last_ns) + 1;
    search_symbols_apply(symbols, q);
    return true;
}

static int offer_segment(struct finding *f, struct run *r, struct part *segment)
{
    struct query q = f->query;
    struct search_symbols symbols = { 0 };
    struct part_list stripes = { 0 };
    int e = 0;

    r->query = &q;
    if (narrow(f, segment, &symbols, &q) && !run_excludes(r, segment)) {
        const struct scan_wish wish = { &q, q.from_ns, q.to_ns,
                                        EVENT_TOP_BIT(sluice_v1_Event_source_tag) |
                                            TRADE_BIT(trade_id) | TRADE_BIT(venue) |
                                            TRADE_BIT(sequence),
                                        .needs_places = true };

        e = stripes_list(r, segment, &stripes);
        parts_sort_latest_first(&stripes);
        e = e ?: scans_visit(r, &stripes, &wish, offer_scan, f);
    }
    r->query = &f->query;
    parts_put(&stripes);
    watch_list_fini(&symbols.list);
    return e < 0 ? e : r->result->late || r->result->full;
}

/* Offers the trades of the run's range. After the range that is asked about, only those amendments
 * look that have found a trade in it. */
static int go_back(void *finding, struct run *r)
{
    struct finding *f = finding;
    const bool is_after = f->query.from_ns >= f->to_ns;
    uint32_t waiting = f->n;
    struct part_list segments;
    int e = search_segments(r, 0, &segments);

    f->opens = 0;
    parts_sort_latest_first(&segments);
    for (size_t i = 0; e == 0 && i < segments.n; i++) {
        for (; waiting > 0 && f->at[waiting - 1].noted->at.ns >= segments.at[i]->time_min;
             waiting--)
            if (!is_after || f->at[waiting - 1].root != NO_TRADE)
                f->open[f->opens++] = waiting - 1;
        e = offer_segment(f, r, segments.at[i]);
    }
    parts_put(&segments);
    return e;
}

static int find_trades(struct finding *f, struct parts *p, struct query_result *result)
{
    const uint64_t first_ns = f->at[0].noted->at.ns, last_ns = f->at[f->n - 1].noted->at.ns;
    struct query *q = &f->query;
    int e;

    q->amendments = AMENDMENTS_TOO; /* see changes.may_hide_trades */
    q->from_ns = MAX(f->from_ns, first_ns - MIN(first_ns, AMENDMENTS_WINDOW_NS));
    q->to_ns = MIN(f->to_ns, last_ns + 1);
    e = run_query(p, q, result, go_back, f);
    resolve(f);
    if (e != 0 || last_ns < f->to_ns)
        return e;
    /* An id may have been used again after the range, and then an amendment names that trade. */
    q->from_ns = f->to_ns;
    q->to_ns = last_ns + 1;
    e = run_query(p, q, result, go_back, f);
    resolve(f);
    return e;
}

/* --- the changes ------------------------------------------------------------------------------ */

static const struct moment *trade_of(const struct finding *f, uint32_t amendment)
{
    return &f->at[f->at[amendment].root].named;
}

/* The amendment that decides about a trade comes last: a cancel, or else the newest correction. */
static int by_trade(const void *a, const void *b, void *finding)
{
    const struct finding *f = finding;
    const uint32_t i = *(const uint32_t *)a, k = *(const uint32_t *)b;
    const struct moment *x = trade_of(f, i), *y = trade_of(f, k);

    return COMPARE(x->index, y->index) ?: COMPARE(x->slot, y->slot)
        ?: COMPARE(f->at[i].noted->at.rank, f->at[k].noted->at.rank) ?: COMPARE(i, k);
}

static int add_void(struct changes *c, const struct amendment *a, const struct moment *at)
{
    const struct wire text = text_of(a->noted, SOURCE);
    const int64_t source = names_get(&c->sources, 0, text.at, wire_left(&text));

    if (source < 0 || !ALLOC_GROW(c->voids, c->voids_room, c->voids_n + 1))
        return -ENOMEM;
    c->voids[c->voids_n++] =
        (struct void_row){ at->index,        at->slot,  sluice_v1_EventType_TRADE,
                           (uint32_t)source, a->symbol, at->ns };
    return 0;
}

/* A correction with invalid scales cancels its trade. */
static int add_change(struct changes *c, const struct amendment *a, const struct moment *trade)
{
    const struct wire values = text_of(a->noted, VALUES), extra = text_of(a->noted, EXTRA);
    const size_t bytes = wire_left(&values) + wire_left(&extra);
    const struct moment *by = &a->noted->at;
    struct change *change = &c->at[c->n++];
    uint64_t number[FIELDS_NUMBERS];

    (void)index_fields_numbers(number, values.at, (uint32_t)wire_left(&values));
    const uint32_t price_scale = (uint32_t)number[sluice_v1_Trade_price_scale_tag];
    const uint32_t size_scale = (uint32_t)number[sluice_v1_Trade_size_scale_tag];

    *change = (struct change){ .index = trade->index,
                               .slot = trade->slot,
                               .is_cancelled = by->rank == RANK_CANCEL ||
                                               MAX(price_scale, size_scale) > DECIMAL_SCALE_MAX,
                               .by = { .index = by->index, .slot = by->slot },
                               .by_ns = by->ns,
                               .time_ns = trade->ns,
                               .values_at = c->values_bytes,
                               .values_bytes = (uint32_t)wire_left(&values),
                               .extra_bytes = (uint32_t)wire_left(&extra) };
    if (change->is_cancelled)
        return add_void(c, a, trade);
    change->trade =
        (struct trade){ .price = decimal_of(wire_unzigzag(number[sluice_v1_Trade_price_tag]),
                                            price_scale),
                        .size = number[sluice_v1_Trade_size_tag],
                        .size_scale = size_scale };
    if (!ALLOC_GROW(c->values, c->values_room, c->values_bytes + bytes + 1))
        return -ENOMEM;
    memcpy(c->values + c->values_bytes, values.at, bytes);
    c->values_bytes += bytes;
    return 0;
}

static int list_changes(struct finding *f)
{
    struct changes *c = &f->changes;
    uint32_t *order = f->open, n = 0;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < f->n; i++) {
        if (f->at[i].noted->at.ns < f->to_ns)
            e = add_void(c, &f->at[i], &f->at[i].noted->at);
        if (f->at[i].root != NO_TRADE && trade_of(f, i)->ns < f->to_ns)
            order[n++] = i;
    }
    qsort_r(order, n, sizeof *order, by_trade, f);
    c->at = malloc((n + 1) * sizeof *c->at);
    if (c->at == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; e == 0 && i < n; i++)
        if (i + 1 == n || compare_moments(trade_of(f, order[i]), trade_of(f, order[i + 1])) != 0)
            e = add_change(c, &f->at[order[i]], trade_of(f, order[i]));
    return e;
}

/* ahead_ns: so long after the range, amendments still count. */
static void finding_init(struct finding *f, const struct query *asked, uint64_t ahead_ns)
{
    struct query *q = &f->query;

    *f = (struct finding){ .query = *asked, .from_ns = asked->from_ns, .to_ns = asked->to_ns };
    q->to_ns = f->end_ns = q->to_ns + MIN(ahead_ns, UINT64_MAX - q->to_ns);
    q->type[0] = sluice_v1_EventType_TRADE;
    q->types = 1;
    q->amendments = AMENDMENTS_ONLY;
    q->match = NULL;
    q->skips = NULL;
}

static void finding_fini(struct finding *f)
{
    drop_collected(f);
    amendments_fini(&f->changes);
    free(f->note);
    free(f->at);
    free(f->open);
}

static int find(struct parts *p, const struct query *q, uint64_t ahead_ns,
                struct query_result *result, struct changes *ret)
{
    struct finding f;
    int e;

    finding_init(&f, q, ahead_ns);
    e = run_query(p, &f.query, result, collect, &f);
    f.changes.amendments = f.n;
    if (e == 0 && f.n > 0) {
        e = begin_lookups(&f) ?: find_trades(&f, p, result);
        free(f.lookup);
        free(f.first_lookup);
        e = e ?: list_changes(&f) ?: changes_sort(&f.changes);
    }
    if (e == 0) {
        *ret = f.changes;
        f.changes = (struct changes){ 0 };
    }
    finding_fini(&f);
    return e;
}

int amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                  struct changes *ret)
{
    return find(p, q, AMENDMENTS_WINDOW_NS, result, ret);
}

int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret)
{
    return find(p, q, 0, result, ret);
}

static int find_correction(void *arg, struct run *r)
{
    struct finding *f = arg;
    struct part_list segments;
    int e = search_segments(r, PART_HAS_AMENDMENTS, &segments);

    for (size_t i = 0; e == 0 && i < segments.n; i++) {
        drop_collected(f);
        e = collect_segment(f, r, segments.at[i],
                            f->may_read && segments.at[i]->segment.tier < SEALED_COLD);
        for (uint32_t k = 0; e == 0 && k < f->n; k++)
            e = f->at[k].noted->at.rank == RANK_CORRECTION;
    }
    parts_put(&segments);
    return e;
}

bool amendments_may_correct(struct parts *p, const struct query *q, bool may_read)
{
    struct finding f;
    struct query_result result = { 0 };
    const struct tiers_hole *hole = NULL; /* the answer may end before it needs that pack */

    finding_init(&f, q, AMENDMENTS_WINDOW_NS);
    f.query.hole = &hole;
    f.may_read = may_read;
    const int e = run_query(p, &f.query, &result, find_correction, &f);

    finding_fini(&f);
    return e != 0;
}

int amendments_find(struct making *m)
{
    struct changes *c = &m->changes;
    int e = amendments_of(m->parts, &m->query, m->result, c);

    m->has_hidden_trades = c->may_hide_trades;
    if (m->has_hidden_trades)
        m->query.amendments = AMENDMENTS_TOO;
    for (struct change *change = c->at; e == 0 && change < c->at + c->n; change++) {
        if (!change->is_cancelled) {
            const struct wire text =
                wire_find(wire_init(c->values + change->values_at, change->values_bytes),
                          sluice_v1_Trade_conditions_tag);

            change->trade.rule = conditions_rule(&m->conditions, text.at, wire_left(&text));
        }
        e = bar_cover_add_minute(&m->stale, change->time_ns);
    }
    return e;
}
