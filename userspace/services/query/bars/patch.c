/*
 * patch.c - makes a patch in two passes over a part. The first pass marks the minutes that may
 * have a hidden trade. The second pass scans the visible trades of these minutes.
 */
#include "query/bars/patch.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "query/bars/ticks.h"
#include "query/engine/scans.h"

struct patch_minute {
    uint64_t symbol; /* a hash of its name, because an index and a stripe have different numbers */
    uint32_t number; /* of its bar in patching.set */
    struct index_bar bar;
};

struct patch {
    bool is_too_large;
    uint32_t n;
    struct patch_minute at[]; /* by symbol, then by minute */
};

struct patching {
    struct making *making;
    struct bar_set set;  /* a bar for each minute with a hidden trade */
    struct patch *patch; /* from the second pass on */
    const struct opened *part;
    struct part_list stripes;
    struct whole_minutes minutes;
};

static int by_symbol_and_minute(const void *a, const void *b)
{
    const struct patch_minute *x = a, *y = b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->bar.minute, y->bar.minute);
}

static const struct patch_minute *find(const struct patch *p, const void *symbol, size_t bytes,
                                       uint64_t minute)
{
    const struct patch_minute key = { .symbol = XXH3_64bits(symbol, bytes), .bar.minute = minute };

    return bsearch(&key, p->at, p->n, sizeof key, by_symbol_and_minute);
}

const struct index_bar *patch_apply(const struct unpacked *patch, const struct index_symbol *symbol,
                                    const struct index_bar *bar)
{
    const struct patch_minute *other =
        find(patch->data, symbol->name, symbol->name_bytes, bar->minute);

    return other != NULL ? &other->bar : bar;
}

/* --- the first pass --------------------------------------------------------------------------- */

static int mark(struct patching *p, const void *name, size_t bytes, uint64_t ns)
{
    struct bar *marked;
    uint32_t *const symbol = &p->making->symbol_hint;
    const int e = making_symbol(p->making, name, bytes, symbol)
                      ?: bar_set_get(&p->set, *symbol, ns - ns % INDEX_MINUTE_NS, false, &marked);

    return p->set.n > PATCH_MINUTES_MAX ? -E2BIG : e;
}

/* Marks the minutes of the kinds that are hidden as a whole, by the index's counts. */
static int mark_row(void *arg, uint32_t row, const struct index_symbol *name)
{
    struct patching *p = arg;
    const struct opened all_kinds = { .index = p->part->index };
    struct opened_counts c;
    int e = 0;

    opened_counts_open(&c, &all_kinds, row, p->minutes.from_ns, p->minutes.to_ns);
    while (e == 0 && opened_counts_next(&c)) {
        const struct index_kind *kind = &p->part->kind[c.at.kind];

        if (kind->type == sluice_v1_EventType_TRADE && (kind->flags & KIND_AMENDS) == 0 &&
            !opened_wants(p->part, c.at.kind))
            e = mark(p, name->name, name->name_bytes, c.at.minute * INDEX_MINUTE_NS);
    }
    return e ?: c.error;
}

static int mark_scan(void *arg, struct scan *s)
{
    int e = 0;

    for (const struct scan_row *row = s->row; e == 0 && row < s->row + s->rows; row++)
        e = mark(arg, s->stripe->symbol[row->symbol].text, s->stripe->symbol[row->symbol].bytes,
                 row->time_ns);
    return e;
}

/* Marks the minutes of the trades that have a withdrawal's records, times and symbol. */
static int mark_withdrawal(struct patching *p, const struct withdrawal *by)
{
    const size_t first = parts_search(&p->stripes, by->first);
    const size_t end = MIN(parts_search(&p->stripes, by->last) + 1, p->stripes.n);
    struct query q = p->making->query;
    const struct scan_wish w = { .query = &q,
                                 .from_ns = MAX(p->minutes.from_ns, by->scope.from_ns),
                                 .to_ns = MIN(p->minutes.to_ns, by->scope.to_ns ?: UINT64_MAX) };

    q.expiry = NULL;
    q.first = MAX(q.first, by->first);
    q.last = MIN(q.last, by->last);
    if (by->scope.by_symbol) {
        q.symbols = 1;
        strcpy(q.symbol[0].text, by->scope.symbol);
    }
    return scans_visit(&p->making->run,
                       &(struct part_list){ .at = p->stripes.at + first, .n = end - first }, &w,
                       mark_scan, p);
}

/* Begins the patch, with an empty bar for each marked minute. */
static int list_marked(struct patching *p, bool is_too_large)
{
    const uint32_t n = is_too_large ? 0 : p->set.n;

    p->patch = malloc(sizeof *p->patch + n * sizeof *p->patch->at);
    if (p->patch == NULL)
        return -ENOMEM;
    *p->patch = (struct patch){ is_too_large, n };
    for (uint32_t i = 0; i < n; i++) {
        const struct bar *b = &p->set.at[i];
        const struct name *name = &p->making->symbols.at[b->symbol];

        p->patch->at[i] = (struct patch_minute){ XXH3_64bits(name->text, name->bytes),
                                                 i,
                                                 { .minute = b->time_ns / INDEX_MINUTE_NS } };
    }
    qsort(p->patch->at, n, sizeof *p->patch->at, by_symbol_and_minute);
    return 0;
}

/* --- the second pass -------------------------------------------------------------------------- */

/* As in an index, a trade counts even if it is cancelled later: its minute is then a stale one. */
static int add_trade(struct patching *p, const struct event_out *event, struct bar *b)
{
    struct detail d;
    struct trade t;
    const int e = making_detail(p->making, event, sluice_v1_Event_trade_tag, &d);

    if (e <= 0 || !making_trade(p->making, &d, &t))
        return MIN(e, 0);
    const struct bar_price price = { t.price, event->time_ns, d.number[TRADE(sequence)],
                                     .source = d.source };

    b->trades++;
    decimal_add(&b->volume, t.size, t.size_scale);
    bar_add_high_low(b, t.price, t.price);
    return bar_add_open_close(&p->set, b, price, price);
}

static int add_scan(void *arg, struct scan *s)
{
    struct patching *p = arg;
    struct event_out event;
    int e = 0;

    for (const struct scan_row *row = s->row; e == 0 && row < s->row + s->rows; row++) {
        const struct stripe_symbol *name = &s->stripe->symbol[row->symbol];
        const struct patch_minute *marked =
            find(p->patch, name->text, name->bytes, row->time_ns / INDEX_MINUTE_NS);

        if (marked != NULL)
            e = scan_event(s, row, &event) ?: add_trade(p, &event, &p->set.at[marked->number]);
    }
    return e;
}

static int add_marked(struct patching *p)
{
    struct scan_wish w = { .query = &p->making->query,
                           .from_ns = UINT64_MAX,
                           .fields = EVENT_TOP_BIT(sluice_v1_Event_source_tag) | TRADE_NUMBERS };

    for (const struct bar *b = p->set.at; b < p->set.at + p->set.n; b++) {
        w.from_ns = MIN(w.from_ns, b->time_ns);
        w.to_ns = MAX(w.to_ns, b->time_ns + MIN(INDEX_MINUTE_NS, ~b->time_ns));
    }
    return scans_visit(&p->making->run, &p->stripes, &w, add_scan, p);
}

static int make(struct patching *p)
{
    int e = query_symbol_rows(&p->making->query, p->part->index, mark_row, p);

    if (e == 0 && (p->set.n > 0 || p->part->dividing_n > 0))
        e = stripes_list(&p->making->run, p->part->part, &p->stripes);
    for (uint32_t i = 0; e == 0 && i < p->part->dividing_n; i++)
        e = mark_withdrawal(p, p->part->dividing[i]);
    if (e == 0 || e == -E2BIG)
        e = list_marked(p, e == -E2BIG);
    if (e == 0 && p->patch->n > 0)
        e = add_marked(p);
    for (uint32_t i = 0; e == 0 && i < p->patch->n; i++) {
        const struct bar *b = &p->set.at[p->patch->at[i].number];

        p->patch->at[i].bar = (struct index_bar){ .minute = b->time_ns / INDEX_MINUTE_NS,
                                                  .trades = b->trades,
                                                  .first_ns = b->open.ns,
                                                  .last_ns = b->close.ns,
                                                  .open = b->open.price,
                                                  .high = b->high,
                                                  .low = b->low,
                                                  .close = b->close.price,
                                                  .volume = b->volume };
    }
    return e;
}

int patch_get(struct making *m, const struct opened *o, struct unpacked **ret)
{
    const struct whole_minutes minutes =
        whole_minutes_in(o->part, m->query.from_ns, m->query.to_ns);
    const struct unpacked_key key = opened_key(o, &m->query, minutes, UNPACKED_VISIBLE_BARS, 0);
    struct unpacked *cached = unpacked_get(key);

    if (cached == NULL) {
        struct patching p = { .making = m, .part = o, .minutes = minutes };
        const int e = make(&p);

        bar_set_fini(&p.set);
        parts_put(&p.stripes);
        if (e != 0) {
            free(p.patch);
            return e;
        }
        cached =
            unpacked_add(key, p.patch, sizeof *p.patch + p.patch->n * sizeof *p.patch->at, free);
    }
    if (cached == NULL)
        return -ENOMEM;
    if (((const struct patch *)cached->data)->is_too_large) {
        unpacked_put(cached);
        cached = NULL;
    }
    *ret = cached;
    return 0;
}
