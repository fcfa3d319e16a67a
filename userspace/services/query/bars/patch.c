/*
 * patch.c - makes a patch in two passes over a part. The first pass reads only indexes, and finds
 * the minutes with a hidden trade. The second pass reads the visible trades of these minutes.
 */
#include "query/bars/patch.h"

#include <errno.h>
#include <stdlib.h>
#include <xxhash.h>

#include "proto/event.pb.h"

struct patch_minute {
    uint64_t symbol; /* a hash of its name, because a summary and its frames have different rows */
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
    struct opened *part;
    struct whole_minutes minutes;
};

static uint32_t count_below(const struct patch *p, uint64_t symbol, bool or_equal)
{
    uint32_t low = 0, high = p->n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (p->at[middle].symbol < symbol || (or_equal && p->at[middle].symbol == symbol))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct patch_cursor cursor_of(const struct patch *p, const struct index_symbol *symbol)
{
    const uint64_t hash = XXH3_64bits(symbol->name, symbol->name_bytes);

    return (struct patch_cursor){ p->at + count_below(p, hash, false),
                                  p->at + count_below(p, hash, true) };
}

struct patch_cursor patch_cursor_of(const struct unpacked *patch, const struct index_symbol *symbol)
{
    return patch != NULL ? cursor_of(patch->data, symbol) : (struct patch_cursor){ 0 };
}

const struct index_bar *patch_apply(struct patch_cursor *c, const struct index_bar *bar)
{
    while (c->at != c->end && c->at->bar.minute < bar->minute)
        c->at++;
    return c->at != c->end && c->at->bar.minute == bar->minute ? &c->at->bar : bar;
}

/* --- the first pass --------------------------------------------------------------------------- */

struct marking {
    struct patching *patching;
    bool *is_trade; /* for each kind of the index: do the index's bars have its events? */
};

static int bar_of(struct patching *p, uint32_t symbol, uint64_t ns, struct bar **ret)
{
    const int e = bar_set_get(&p->set, symbol, ns - ns % INDEX_MINUTE_NS, false, ret);

    return p->set.n > PATCH_MINUTES_MAX ? -E2BIG : e;
}

/* Marks the minutes in which a division hides a trade. No selection is open, so its cursor is
 * free. */
static int mark_divided(struct patching *p, uint32_t row, uint32_t symbol)
{
    struct index_cursor *cursor = &p->making->selection.cursor;
    const struct index_event *event;
    struct bar *marked;
    int e = index_cursor_open(cursor, p->part->index, row, p->minutes.from_ns, false);

    while (e == 0 && (e = index_cursor_next(cursor, &event)) == 1) {
        if (event->time_ns >= p->minutes.to_ns)
            return 0;
        e = opened_hides(p->part, event) ? bar_of(p, symbol, event->time_ns, &marked) : 0;
    }
    return e;
}

static int mark_row(void *arg, uint32_t row)
{
    const struct marking *k = arg;
    struct patching *p = k->patching;
    const struct opened *o = p->part;
    struct index_symbol name;
    struct index_count count;
    struct index_list l;
    struct bar *marked;
    bool is_divided = false;
    int e = index_get_symbol(o->index, row, &name);
    const int64_t symbol = e ?: names_get(&p->making->symbols, 0, name.name, name.name_bytes);

    e = symbol < 0 ? (int)symbol : index_counts_open(&l, o->index, row);
    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        const uint64_t ns = count.minute * INDEX_MINUTE_NS;

        e = 0;
        if (!k->is_trade[count.kind] || ns < p->minutes.from_ns || ns >= p->minutes.to_ns)
            continue;
        if (!opened_wants(o, count.kind))
            e = bar_of(p, (uint32_t)symbol, ns, &marked);
        is_divided |= o->divided != NULL && o->divided[count.kind] != 0;
    }
    return e == 0 && is_divided ? mark_divided(p, row, (uint32_t)symbol) : e;
}

static int mark_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct marking k = { arg, calloc(o->index->header.kinds + 1, sizeof(bool)) };
    int e = k.is_trade != NULL ? 0 : -ENOMEM;

    for (uint32_t i = 0; e == 0 && i < o->index->header.kinds; i++) {
        struct index_kind kind = { 0 };

        e = index_get_kind(o->index, i, &kind);
        k.is_trade[i] = kind.type == sluice_v1_EventType_TRADE && (kind.flags & KIND_AMENDS) == 0;
    }
    k.patching->part = o;
    e = e ?: making_rows(k.patching->making, o, mark_row, &k);
    free(k.is_trade);
    return e;
}

static int by_symbol_and_minute(const void *a, const void *b)
{
    const struct patch_minute *x = a, *y = b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->bar.minute, y->bar.minute);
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
static int on_trade(void *arg, const struct event_out *event, bool matches)
{
    struct patching *p = arg;
    struct bar_price price;
    struct detail d;
    struct trade t;
    struct bar *b;
    int e = making_detail(p->making, event, sluice_v1_Event_trade_tag, &d);

    if (e <= 0 || !making_trade(p->making, &d, &t))
        return MIN(e, 0);
    e = bar_of(p, d.symbol, event->time_ns, &b);
    if (e < 0)
        return e;
    price = (struct bar_price){ t.price, event->time_ns, d.number[sluice_v1_Trade_sequence_tag],
                                .source = d.source };
    b->trades++;
    decimal_add(&b->volume, t.size, t.size_scale);
    bar_add_high_low(b, t.price, t.price);
    return bar_add_open_close(&p->set, b, price, price);
}

/* Reads each run of consecutive marked minutes. */
static int read_row(void *arg, uint32_t row)
{
    struct patching *p = arg;
    struct index_symbol name;
    int e = index_get_symbol(p->part->index, row, &name);

    if (e < 0)
        return e;
    for (struct patch_cursor c = cursor_of(p->patch, &name); e == 0 && c.at != c.end;) {
        const uint64_t first = c.at->bar.minute;
        uint64_t end = first;

        for (; c.at != c.end && c.at->bar.minute == end; c.at++)
            end++;
        e = making_read(p->making, p->part, row, first * INDEX_MINUTE_NS, end * INDEX_MINUTE_NS,
                        on_trade, p);
    }
    return e;
}

static int read_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct patching *p = arg;

    p->part = o;
    return making_rows(p->making, o, read_row, p);
}

static int make(struct patching *p, struct part *part)
{
    struct run *run = &p->making->run;
    int e = visible_walk(run, part, p->minutes, mark_part, p);

    if (e == 0 || e == -E2BIG)
        e = list_marked(p, e == -E2BIG);
    if (e == 0 && p->patch->n > 0)
        e = visible_walk(run, part, p->minutes, read_part, p);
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

int patch_get(struct making *m, const struct opened *o, struct whole_minutes minutes,
              struct unpacked **ret)
{
    const struct unpacked_key key = visible_key(o, &m->query, minutes, UNPACKED_VISIBLE_BARS, 0);
    struct unpacked *cached = unpacked_get(key);

    if (cached == NULL) {
        struct patching p = { .making = m, .minutes = minutes };
        const int e = make(&p, o->part);

        bar_set_fini(&p.set);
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
