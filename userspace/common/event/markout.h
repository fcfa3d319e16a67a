/*
 * markout.h - the offsets of a join with quotes, and the columns that each of them adds to a row
 * (docs/reference/market-data.md#markouts). A markout is the quote of one row at one offset.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_EVENT_MARKOUT_H
#define SLUICE_EVENT_MARKOUT_H

#include <sys/param.h>

#include "base/decimal.h"
#include "proto/admin.pb.h"
#include "proto/event.pb.h"

#define OFFSETS_MAX         32u /* of a row */
#define OFFSET_SUFFIX_BYTES 24u
#define MARKOUT_OFFSETS                                                                            \
    "1 to 32 different offsets of up to 366d, like -1s,0,500ms,1m; the units are ns, us, ms, s, "  \
    "m, h and d"

struct markout {
    uint64_t time_ns; /* of the quote; 0: there is none, and all members are 0 */
    int64_t bid_price, ask_price;
    uint64_t bid_size, ask_size;
    uint8_t price_scale, size_scale;
};

struct offsets {
    unsigned n;
    int64_t ns[OFFSETS_MAX];
    char suffix[OFFSETS_MAX][OFFSET_SUFFIX_BYTES]; /* of the columns' names: "_minus_1s" */
};

enum markout_value : uint8_t {
    MARKOUT_NONE,
    MARKOUT_BID_PRICE,
    MARKOUT_BID_SIZE,
    MARKOUT_ASK_PRICE,
    MARKOUT_ASK_SIZE,
    MARKOUT_MID,
    MARKOUT_TIME,
    MARKOUT_TIME_NS, /* only in Parquet and Arrow */
};

struct markout_column {
    enum markout_value value;
    uint8_t offset; /* its number in struct offsets */
};

/* Is the left side of this join a stored trade? */
static inline bool markout_is_of_trades(const sluice_v1_QueryRequest *r)
{
    return !r->has_times && (r->types_count == 0 || r->types[0] == sluice_v1_EventType_TRADE);
}

/* Does the answer have markouts? Trades without offsets get their whole quotes instead. */
static inline bool markout_is_wanted(const sluice_v1_QueryRequest *r)
{
    return r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
           (r->offsets[0] != '\0' || !markout_is_of_trades(r));
}

/* An empty text is the offset 0, without a suffix. Returns 0 or -EINVAL. */
int markout_read_offsets(struct offsets *ret, const char *text);

/* For FLAG_CALL with a QueryRequest: adds to its offsets, and makes it a join. */
int markout_take_offsets(void *request, const char *name, const char *value);

/* Widens a range of the left side by the request's offsets. An end of 0 stays none. */
void markout_widen(const sluice_v1_QueryRequest *r, uint64_t *from_ns, uint64_t *to_ns);

/* A time at an offset. It stays within 1970 and 2554. */
static inline uint64_t markout_shift(uint64_t time_ns, int64_t offset_ns)
{
    return offset_ns < 0 ? time_ns - MIN(time_ns, (uint64_t)-offset_ns)
                         : MIN(time_ns, UINT64_MAX - 2 - (uint64_t)offset_ns) + (uint64_t)offset_ns;
}

/* A price or a size in units of 10^-18. False: the quote lacks a side that the value needs. */
static inline bool markout_decimal(const struct markout *m, enum markout_value value, __int128 *ret)
{
    const bool has_bid = m->bid_price || m->bid_size, has_ask = m->ask_price || m->ask_size;
    const bool is_bid = value <= MARKOUT_BID_SIZE;

    if (value == MARKOUT_MID) {
        *ret = decimal_of_halves((__int128)m->bid_price + m->ask_price, m->price_scale);
        return has_bid && has_ask;
    }
    if (value == MARKOUT_BID_PRICE || value == MARKOUT_ASK_PRICE)
        *ret = decimal_of(is_bid ? m->bid_price : m->ask_price, m->price_scale);
    else
        *ret = decimal_of(1, m->size_scale) * (is_bid ? m->bid_size : m->ask_size);
    return is_bid ? has_bid : has_ask;
}

#endif
