/*
 * minute_bars.c - see minute_bars.h.
 */
#include "query/index/minute_bars.h"

#include "base/decimal.h"
#include "query/index/format/pack.h"

struct bar {
    uint64_t minute, trades, first_ns, last_ns;
    __int128 open, high, low, close;
    struct decimal_sum volume;
};

static int write_bar(struct pages *p, const struct bar *bar, const struct index_symbol *row,
                     struct bar *before)
{
    __int128 unit = decimal_power(DECIMAL_SCALE_MAX - row->price_scale);
    int e = pages_reserve(p, INDEX_BAR_BYTES_MAX);
    uint8_t *to;

    if (e < 0)
        return e;
    if (e == 1)
        *before = (struct bar){ 0 };
    to = wire_put_varint(pages_end(p), bar->minute - before->minute);
    to = wire_put_varint(to, bar->trades);
    to = wire_put_varint(to, bar->first_ns - bar->minute * INDEX_MINUTE_NS);
    to = wire_put_varint(to, bar->last_ns - bar->first_ns);
    to = pack_put_wide(to, pack_sign_wide((bar->open - before->close) / unit));
    to = pack_put_wide(to, (unsigned __int128)((bar->high - bar->open) / unit));
    to = pack_put_wide(to, (unsigned __int128)((bar->open - bar->low) / unit));
    to = pack_put_wide(to, pack_sign_wide((bar->close - bar->open) / unit));
    to = pack_put_wide(to, bar->volume.whole);
    to = wire_put_varint(to, bar->volume.part / decimal_power(DECIMAL_SCALE_MAX - row->size_scale));
    pages_take(p, to);
    *before = *bar;
    return 0;
}

/* Goes from a bar's first or last trade through those of the same time, and returns the price of
 * the one that its source has numbered as the first or last. */
static __int128 edge_price(const struct item *edge, const struct item *other_edge)
{
    const int step = edge < other_edge ? 1 : -1;
    const struct item *best = edge;

    for (const struct item *t = edge; t != other_edge && (t += step)->time_ns == edge->time_ns;)
        if (t->is_trade && t->kind == edge->kind &&
            (step > 0 ? t->sequence < best->sequence : t->sequence > best->sequence))
            best = t;
    return decimal_of(best->price, best->price_scale);
}

int minute_bars_write(struct pages *p, const struct item *item, size_t n,
                      const struct index_symbol *row)
{
    struct bar before = { 0 };
    int e = 0;

    for (const struct item *t = item, *end = item + n; e == 0 && t < end;) {
        struct bar bar = { .minute = t->time_ns / INDEX_MINUTE_NS };
        const uint64_t minute_ns = bar.minute * INDEX_MINUTE_NS;
        const struct item *first = NULL, *last = NULL;

        for (; t < end && t->time_ns - minute_ns < INDEX_MINUTE_NS; t++) {
            __int128 price;

            item_prefetch_later(t);
            if (!t->is_trade)
                continue;
            price = decimal_of(t->price, t->price_scale);
            if (bar.trades++ == 0) {
                first = t;
                bar.high = bar.low = price;
            }
            last = t;
            bar.high = price > bar.high ? price : bar.high;
            bar.low = price < bar.low ? price : bar.low;
            decimal_add(&bar.volume, t->size, t->size_scale);
        }
        if (first == NULL)
            continue;
        bar.first_ns = first->time_ns;
        bar.last_ns = last->time_ns;
        bar.open = edge_price(first, last);
        bar.close = edge_price(last, first);
        e = write_bar(p, &bar, row, &before);
    }
    return e;
}
