/*
 * bar_set.h - the bars of a query while they are made.
 *
 * Prices may be added in any order of time, but those of one timestamp in the order of the log.
 * Among these, the trades of each source take that source's places in the order of their sequence.
 *
 * Thread:  one owner.
 * Memory:  240 bytes for each bar; at most QUERY_GROUPS_MAX bars, and as many conditional prices.
 * Errors:  -E2BIG; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_BAR_SET_H
#define SLUICE_STORE_BARS_BAR_SET_H

#include "query/bars/periods.h"
#include "query/bars/turnover.h"
#include "query/index/format/names.h"

#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

#define BAR_SOURCE_INDEX UINT32_MAX /* a minute's bar in an index does not tell its sources */

/* A price that may open or close a bar. Sources, venues and symbols are numbers of names.h. */
struct bar_price {
    __int128 price; /* of 10^-18 */
    uint64_t ns, sequence;
    uint64_t arrival; /* set by these functions */
    uint32_t source, venue;
};

struct bar {
    struct bar_price open, close;
    __int128 high, low;
    struct decimal_sum volume;
    struct turnover turnover;
    uint64_t time_ns, trades;
    const struct calendar *calendar; /* of its first event */
    uint32_t symbol;
    uint32_t waiting;  /* in bar_set_end(): its first conditional price, plus 1 */
    uint32_t currency; /* as a code of traits.h */
    bool has_ticks;    /* trades or quotes count in it */
    bool is_before;    /* it has the day's trades before the range, and is not part of the answer */
    bool has_open_close, has_high_low;
    bool open_is_tied, close_is_tied;  /* with a price from an index, so the order is not known */
    bool lacks_trades, lacks_turnover; /* a stored bar has not stated them */
    bool is_whole;    /* it is made of stored bars of its own length, so no range can cut it */
    bool is_of_dates; /* it is made of stored bars that were placed by their dates */
};

struct bar_waiting;

struct bar_set {
    struct bar *at;
    uint32_t *order; /* after bar_set_end(): the bars by symbol, then by time */
    uint32_t n, room, last;
    uint32_t *slot, slots; /* a hash table of numbers + 1 */
    uint64_t arrivals;
    struct bar_waiting *waiting;
    uint32_t waitings, waitings_room;
    struct names
        tied; /* (bar, source): the source has lost the close to another at the same time */
    struct bar_price *tied_close;
    uint32_t tied_room;
};

void bar_set_fini(struct bar_set *s); /* it can be used again */

/* Finds or makes a bar. *ret is valid until the next call. */
int bar_set_get(struct bar_set *s, uint32_t symbol, uint64_t time_ns, bool is_before,
                struct bar **ret);

void bar_add_high_low(struct bar *b, __int128 high, __int128 low);
int bar_add_open_close(struct bar_set *s, struct bar *b, struct bar_price open,
                       struct bar_price close);
/* The same for a price that depends on the trades before it, or is official. rule: conditions.h. */
int bar_add_conditional(struct bar_set *s, struct bar *b, struct bar_price price, unsigned rule);

/* Sorts the bars, and decides about the conditional prices. */
int bar_set_end(struct bar_set *s, const struct names *symbols);

#endif
