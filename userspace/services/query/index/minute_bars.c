/*
 * minute_bars.c - writes the one-minute bars of a symbol into an index, as format.h draws them.
 */
#include <sys/param.h>

#include "base/decimal.h"
#include "query/index/build_private.h"
#include "query/index/format/pack.h"

/* Unlike a reader's, these bars have their prices in the scale of the symbol's row. */
static int write_bar(struct pages *p, const struct index_bar *bar, const struct index_symbol *row,
                     struct index_bar *before)
{
    int e = pages_reserve(p, INDEX_BAR_BYTES_MAX);
    uint8_t *to;

    if (e < 0)
        return e;
    if (e == 1)
        *before = (struct index_bar){ 0 };
    to = wire_put_varint(pages_end(p), bar->minute - before->minute);
    to = wire_put_varint(to, bar->trades);
    to = wire_put_varint(to, bar->first_ns - bar->minute * INDEX_MINUTE_NS);
    to = wire_put_varint(to, bar->last_ns - bar->first_ns);
    to = pack_put_wide(to, pack_sign_wide(bar->open - before->close));
    to = pack_put_wide(to, (unsigned __int128)(bar->high - bar->open));
    to = pack_put_wide(to, (unsigned __int128)(bar->open - bar->low));
    to = pack_put_wide(to, pack_sign_wide(bar->close - bar->open));
    to = pack_put_wide(to, bar->volume.whole);
    to = wire_put_varint(to, bar->volume.part / decimal_power(DECIMAL_SCALE_MAX - row->size_scale));
    pages_take(p, to);
    *before = *bar;
    return 0;
}

static __int128 price_of(const struct item_trade *t, const struct index_symbol *row)
{
    return (__int128)t->price * (int64_t)decimal_power(row->price_scale - t->price_scale);
}

/* Goes from a bar's first or last trade towards `end`, through those of the same time, and returns
 * the one that its source has numbered as the first or last. */
static const struct item_trade *find_edge(const struct item *edge, const struct item *end, int step,
                                          const struct item_trade *trade)
{
    const struct item_trade *best = &trade[edge->trade];

    for (const struct item *i = edge; i != end;) {
        i += step;
        if (i->trade == ITEM_NO_TRADE || i->kind != edge->kind)
            continue;
        const struct item_trade *t = &trade[i->trade];

        if (t->time_ns == best->time_ns &&
            (step > 0 ? t->sequence < best->sequence : t->sequence > best->sequence))
            best = t;
    }
    return best;
}

int minute_bars_write(struct pages *p, const struct index_symbol *row, const struct item *item,
                      const struct item_trade *trade)
{
    struct index_bar before = { 0 };
    int e = 0;

    for (const struct item *i = item, *end = item + row->events; e == 0 && i < end;) {
        /* `first` and `last` have the bar's first and last time. So have the items at `first_tie`
         * and `last_tie`, which are the farthest from those two in the order of the log. */
        const struct item *first = NULL, *first_tie = NULL, *last = NULL, *last_tie = NULL;
        struct index_bar bar = { .minute = i->minute };

        for (; i < end && i->minute == bar.minute; i++) {
            if (i->trade == ITEM_NO_TRADE)
                continue;
            const struct item_trade *t = &trade[i->trade];
            const __int128 price = price_of(t, row);

            if (bar.trades++ == 0) {
                first = last_tie = i;
                bar.first_ns = bar.last_ns = t->time_ns;
                bar.high = bar.low = price;
            }
            first = t->time_ns < bar.first_ns ? i : first;
            first_tie = t->time_ns <= bar.first_ns ? i : first_tie;
            last = t->time_ns >= bar.last_ns ? i : last;
            last_tie = t->time_ns > bar.last_ns ? i : last_tie;
            bar.first_ns = MIN(bar.first_ns, t->time_ns);
            bar.last_ns = MAX(bar.last_ns, t->time_ns);
            bar.high = MAX(bar.high, price);
            bar.low = MIN(bar.low, price);
            decimal_add(&bar.volume, t->size, t->size_scale);
        }
        if (bar.trades == 0)
            continue;
        bar.open = price_of(find_edge(first, first_tie, 1, trade), row);
        bar.close = price_of(find_edge(last, last_tie, -1, trade), row);
        e = write_bar(p, &bar, row, &before);
    }
    return e;
}
