/*
 * ticks.h - what ticks.c shares with tick_rows.c, which adds the rows of stripes to their bars.
 * Their functions return as the steps of making.h.
 */
#ifndef SLUICE_STORE_BARS_TICKS_H
#define SLUICE_STORE_BARS_TICKS_H

#include "base/protobuf/wire.h"
#include "query/bars/making.h"

struct adding;

/* Finds the bar of an event that counts at counts_ns. Returns 1, 0 if it has none, or an error. */
static inline int ticks_find_bar(struct making *m, uint32_t symbol, const struct calendar *c,
                                 uint64_t ns, uint64_t counts_ns, struct bar **ret)
{
    bool is_before;
    int e;

    making_period(m, c, counts_ns);
    if (!m->period.is_open || ns >= m->range.to_ns)
        return 0;
    is_before = ns < m->range.from_ns;
    e = bar_set_get(&m->set, symbol, is_before ? 0 : m->period.time_ns, is_before, ret);
    if (e == 0 && (*ret)->calendar == NULL)
        (*ret)->calendar = c;
    return e < 0 ? e : 1;
}

/* The bid and the ask of a quote, as on the wire. */
struct tick_quote {
    uint64_t bid_price, bid_size, ask_price, ask_size;
    uint32_t scale;
};

/* False if the quote lacks a side that the price needs. */
static inline bool ticks_quote_price(const struct tick_quote *q, sluice_v1_QueryRequest_Price which,
                                     __int128 *ret)
{
    const bool has_bid = q->bid_price || q->bid_size, has_ask = q->ask_price || q->ask_size;
    const __int128 bid = decimal_of(wire_unzigzag(q->bid_price), q->scale);
    const __int128 ask = decimal_of(wire_unzigzag(q->ask_price), q->scale);

    switch (which) {
    case sluice_v1_QueryRequest_Price_BID:
        *ret = bid;
        return has_bid;
    case sluice_v1_QueryRequest_Price_ASK:
        *ret = ask;
        return has_ask;
    case sluice_v1_QueryRequest_Price_MID: /* rounded half to even */
        *ret = ((bid + ask) >> 1) + (((bid + ask) & 3) == 3);
        return has_bid && has_ask;
    default:
        *ret = ask - bid;
        return has_bid && has_ask;
    }
}

/* The field with the venue whose calendar a quote has. */
static inline uint32_t ticks_quote_venue(const struct detail *d)
{
    return detail_bytes(d, sluice_v1_Quote_bid_venue_tag) > 0 ? sluice_v1_Quote_bid_venue_tag
                                                              : sluice_v1_Quote_ask_venue_tag;
}

/* Each adds one trade or quote. A trade's detail has not been cancelled or corrected. */
int ticks_take_event(void *adding, const struct event_out *event, bool matches);
int ticks_take_trade(struct adding *a, const struct detail *d, uint64_t ns);
/* Does this trade, and any other with its texts, count in full and without a look at its time? */
bool ticks_is_ordinary(const struct adding *a, const struct detail *d, uint32_t venue);
/* Notes ordinary trades of these times, which the caller has added to their bars. */
int ticks_note(struct adding *a, const struct detail *d, uint64_t first_ns, uint64_t last_ns);

/* tick_rows.c */
int tick_rows_add(struct adding *a, struct making *m, const struct part_list *stripes,
                  uint64_t from_ns, uint64_t to_ns);

#endif
