/*
 * book_out.h - the best levels of an order book at one time, as a replay lends them to its reader.
 */
#ifndef SLUICE_STORE_MARKET_BOOK_OUT_H
#define SLUICE_STORE_MARKET_BOOK_OUT_H

#include "query/market/book_state.h"

struct book_out {
    uint64_t time_ns; /* the book includes the events of this time */
    const char *symbol, *source, *venue;
    const struct level *level[BOOK_SIDES]; /* the best one first */
    uint32_t levels[BOOK_SIDES];
    bool is_doubtful;
};

#endif
