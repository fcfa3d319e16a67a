/*
 * bar_set.h - the bars of a query while they are made.
 *
 * Prices may be added in any order of time, but those of one timestamp in the order of the log.
 * Among these, the trades of each source take that source's places in the order of their sequence.
 *
 * Thread:  one owner.
 * Memory:  BAR_SET_BYTES for each bar; at most bars_max bars, and QUERY_GROUPS_MAX conditional
 *          prices.
 * Errors:  -E2BIG; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_BAR_SET_H
#define SLUICE_STORE_BARS_BAR_SET_H

#include "base/compare.h"
#include "query/bars/periods.h"
#include "query/bars/turnover.h"
#include "query/index/format/names.h"

#define BAR_SOURCE_INDEX UINT32_MAX /* a minute's bar in an index does not tell its sources */

/* A price that may open or close a bar. Sources, venues and symbols are numbers of names.h. */
struct bar_price {
    __int128 price; /* of 10^-18 */
    uint64_t ns, sequence;
    uint64_t arrival; /* set by these functions */
    uint32_t source, venue;
};

#define BAR_SYMBOL_BITS 22

struct bar {
    struct bar_price open, close;
    __int128 high, low;
    struct decimal_sum volume;
    uint64_t time_ns, trades;
    const struct calendar *calendar; /* of its first event */
    uint32_t currency;               /* as a code of traits.h */
    uint32_t symbol : BAR_SYMBOL_BITS;
    bool has_ticks : 1; /* trades, quotes or the shorter of several lengths count in it */
    /* It has a symbol's trades before the range or the window, or those after the window. It is not
     * part of the answer. */
    bool is_outside : 1;
    bool has_open_close : 1, has_high_low : 1;
    bool open_is_tied : 1, close_is_tied : 1; /* with a price from an index: the order is unknown */
    bool lacks_trades : 1, lacks_turnover : 1; /* a stored bar has not stated them */
    bool is_whole : 1;    /* it is made of stored bars of its own length, so no range can cut it */
    bool is_of_dates : 1; /* it is made of stored bars that were placed by their dates */
};
static_assert(sizeof(struct bar) == 192, "three cache lines");

/* With the bar's turnover, and what finds and orders it. */
#define BAR_SET_BYTES (sizeof(struct bar) + sizeof(struct turnover) + 24)

/* The bars of one symbol. Each of the three is a number + 1, or 0. */
struct bar_series {
    uint64_t latest_ns;
    uint32_t latest, before, after;
    uint32_t rising, lates; /* how many were made as the latest, and how many not */
    uint32_t place;         /* in bar_set_end(): the next one in the order */
};

struct bar_key;
struct bar_waiting;

/* It begins as zeros. The owner may set the first members while the set is empty. */
struct bar_set {
    uint32_t bars_max; /* 0: QUERY_GROUPS_MAX */
    bool has_turnover;
    uint64_t window_from_ns, window_to_ns; /* the times of the wanted bars; window_to_ns 0: all */

    struct bar *at;
    struct turnover *turnover;
    /* For each bar that was made as its symbol's latest: that symbol + 1. For others: 0. */
    uint32_t *rising_in;
    uint32_t n, room;
    uint32_t *order; /* after bar_set_end(): the bars that are not outside, by symbol and time */
    uint32_t ordered, order_room;
    struct bar_series *series; /* by symbol */
    uint32_t symbols, series_room;
    struct bar_key *late; /* the bars that were made after a later one of their symbol */
    uint32_t lates, lates_room;
    uint32_t *slot, slots; /* a hash table of numbers + 1 */
    uint32_t hashed;       /* it has only the first bars */
    uint64_t arrivals;
    struct bar_waiting *waiting;
    uint32_t waitings, waitings_room;
    struct names
        tied; /* (bar, source): the source has lost the close to another at the same time */
    struct bar_price *tied_close;
    uint32_t tied_room;
};

void bar_set_fini(struct bar_set *s);
/* Removes all bars, and keeps the memory. */
void bar_set_clear(struct bar_set *s);

/* Finds or makes a bar. *ret is valid until the next call. It is quickest if the times of each
 * symbol do not fall. */
int bar_set_get(struct bar_set *s, uint32_t symbol, uint64_t time_ns, bool is_before,
                struct bar **ret);

/* Fetches the latest bar of a symbol into the cache. `symbol` may be any number. */
static inline void bar_set_prefetch(const struct bar_set *s, uint32_t symbol)
{
    const uint32_t latest = symbol < s->symbols ? s->series[symbol].latest : 0;

    for (size_t at = 0; latest > 0 && at < sizeof *s->at; at += 64)
        __builtin_prefetch((const char *)&s->at[latest - 1] + at, 1);
}

static inline struct turnover *bar_turnover(const struct bar_set *s, const struct bar *b)
{
    assert(s->has_turnover);
    return &s->turnover[b - s->at];
}

static inline void bar_add_high_low(struct bar *b, __int128 high, __int128 low)
{
    if (!b->has_high_low || high > b->high)
        b->high = high;
    if (!b->has_high_low || low < b->low)
        b->low = low;
    b->has_high_low = true;
}

/* For bar_add_open_close(): adds prices of which the first is not later than the bar's close. */
int bar_add_among(struct bar_set *s, struct bar *b, struct bar_price open, struct bar_price close);

__attribute__((always_inline)) static inline int
bar_add_open_close(struct bar_set *s, struct bar *b, struct bar_price open, struct bar_price close)
{
    open.arrival = close.arrival = ++s->arrivals;
    if (!b->has_open_close)
        b->open = open;
    else if (open.ns <= b->close.ns)
        return bar_add_among(s, b, open, close);
    b->close = close;
    b->has_open_close = true;
    b->close_is_tied = false;
    return 0;
}

/* The same for a price that depends on the trades before it, or is official. rule: conditions.h. */
int bar_add_conditional(struct bar_set *s, struct bar *b, struct bar_price price, unsigned rule);

/* Puts the bars in order, and decides about the conditional prices. */
int bar_set_end(struct bar_set *s, const struct names *symbols);

/* After bar_set_end(): the earliest bar of a symbol, or NULL. */
static inline const struct bar *bar_set_first(const struct bar_set *s, uint32_t symbol)
{
    const struct bar_series *series = symbol < s->symbols ? &s->series[symbol] : NULL;
    const uint32_t bars = series != NULL ? series->rising + series->lates : 0;

    return bars > 0 ? &s->at[s->order[series->place - bars]] : NULL;
}

#endif
