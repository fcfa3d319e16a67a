/*
 * ticks.h - what ticks.c shares with tick_rows.c, which adds the rows of stripes to their bars, and
 * with one_sided.c. Their functions return as the steps of making.h.
 */
#ifndef SLUICE_STORE_BARS_TICKS_H
#define SLUICE_STORE_BARS_TICKS_H

#include "base/protobuf/wire.h"
#include "query/bars/making.h"

#define TRADE(field)     sluice_v1_Trade_##field##_tag
#define QUOTE(field)     sluice_v1_Quote_##field##_tag
#define TRADE_BIT(field) EVENT_DETAIL_BIT(TRADE(field))
#define QUOTE_BIT(field) EVENT_DETAIL_BIT(QUOTE(field))
#define TRADE_NUMBERS                                                                              \
    (TRADE_BIT(price) | TRADE_BIT(price_scale) | TRADE_BIT(size) | TRADE_BIT(size_scale) |         \
     TRADE_BIT(sequence))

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
};

/* Takes the numbers of a Quote, by field. */
static inline struct tick_quote ticks_quote(const uint64_t *n)
{
    return (struct tick_quote){ n[QUOTE(bid_price)], n[QUOTE(bid_size)], n[QUOTE(ask_price)],
                                n[QUOTE(ask_size)] };
}

/* Twice the quote's price, in its scale. False if the quote lacks a side that the price needs. */
static inline bool ticks_quote_halves(const struct tick_quote *q,
                                      sluice_v1_QueryRequest_Price which, __int128 *ret)
{
    const bool has_bid = q->bid_price || q->bid_size, has_ask = q->ask_price || q->ask_size;
    const __int128 bid = wire_unzigzag(q->bid_price), ask = wire_unzigzag(q->ask_price);

    switch (which) {
    case sluice_v1_QueryRequest_Price_BID:
        *ret = 2 * bid;
        return has_bid;
    case sluice_v1_QueryRequest_Price_ASK:
        *ret = 2 * ask;
        return has_ask;
    case sluice_v1_QueryRequest_Price_MID:
        *ret = bid + ask;
        return has_bid && has_ask;
    default:
        *ret = 2 * (ask - bid);
        return has_bid && has_ask;
    }
}

/* Does the quote with these numbers lack a side that the bars need? */
static inline bool ticks_quote_lacks(const struct making *m, const uint64_t *number)
{
    const struct tick_quote q = ticks_quote(number);

    return !ticks_quote_halves(&q, m->request->bar_price, &(__int128){ 0 });
}

/* The field with the venue whose calendar a quote has. */
static inline uint32_t ticks_quote_venue(const struct making *m, const struct detail *d)
{
    if (m->request->bar_price == sluice_v1_QueryRequest_Price_ASK &&
        detail_bytes(d, QUOTE(ask_venue)) > 0)
        return QUOTE(ask_venue);
    return detail_bytes(d, QUOTE(bid_venue)) > 0 ? QUOTE(bid_venue) : QUOTE(ask_venue);
}

/* Finds a quote's price and bar, and widens the bar's high and low. With `counts`, the bar counts
 * the quote. Returns 1, 0 if it has no price or no bar, or an error. */
int ticks_place_quote(struct making *m, const struct detail *d, uint64_t ns, bool counts,
                      struct bar_price *ret_price, struct bar **ret);

/* Each adds one trade or quote. A trade's detail has not been cancelled or corrected. */
int ticks_take_event(void *adding, const struct event_out *event, bool matches);
int ticks_take_detail(struct adding *a, const struct detail *d, uint64_t ns);
/* Notes trades which the caller adds to their bars. */
void ticks_note(struct adding *a, const struct detail *d, bool has_conditions, bool has_sequence);

/* Do a symbol's trades of these times count, whatever stored bars and other sources have? */
static inline bool ticks_are_ordinary(const struct making *m, uint32_t symbol, uint64_t first_ns,
                                      uint64_t last_ns)
{
    const struct bar_cover *contested = &m->contested;

    return m->cover.n == 0 &&
           (contested->n == 0 || !bar_cover_meets(contested, symbol, first_ns, last_ns));
}

/* tick_rows.c */
/* The fields of the detail that bars of this price need. */
uint32_t tick_rows_fields(const struct making *m, sluice_v1_QueryRequest_Price price);
int tick_rows_add(struct adding *a, struct making *m, const struct part_list *stripes,
                  uint64_t from_ns, uint64_t to_ns);

#endif
