/*
 * bar_out.h - a bar as a query gives it out: numbers, of which only the writers of text make text.
 *
 * Thread:  any; no state.
 * Memory:  the symbol is borrowed from the query, until the function that gets the bar returns.
 */
#ifndef SLUICE_EVENT_BAR_OUT_H
#define SLUICE_EVENT_BAR_OUT_H

#include "base/decimal.h"

#define BAR_SYMBOL_BYTES_MAX 80u

/* In a query that follows: docs/read/follow.md. */
enum bar_state : uint8_t { BAR_CLOSED, BAR_OPEN, BAR_REVISED, BAR_REMOVED };

struct bar_out {
    __int128 open, high, low, close, vwap; /* of 10^-18 */
    struct decimal_sum volume;
    uint64_t time_ns;   /* when it begins */
    uint64_t trades;    /* or quotes */
    const char *symbol; /* not terminated */
    uint32_t symbol_bytes;
    bool has_open_close, has_high_low, has_volume, has_vwap;
    enum bar_state state; /* only set in a query that follows */
};

#endif
