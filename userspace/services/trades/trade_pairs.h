/*
 * trade_pairs.h - counts equal trades that have no common id, such as Bybit's spot trades.
 *
 * Several real trades may agree in millisecond, symbol, side, price and size. If the log has two of
 * them and an input has three, only two are duplicates. So each stored trade is paired with at most
 * one trade of the input (T6 in docs/design/trades.md).
 *
 * Memory:  the caller's.
 */
#ifndef SLUICE_TRADES_TRADE_PAIRS_H
#define SLUICE_TRADES_TRADE_PAIRS_H

#include "net/trades/known_trades.h"

#define TRADE_PAIRS_MAX 2048u /* the pairs to remember for an input that is ordered by time */

/* The trades of an input that were paired. When the ring is full, the oldest is forgotten. */
struct trade_pairs {
    struct trade_digest *paired; /* a ring of `room` digests */
    size_t room;
    size_t n; /* the number of pairs so far, including forgotten ones */
};

/* Pairs the trade with one of the `stored` equal trades of the log. Returns true if one was left
 * for it, which makes the trade a duplicate. A trade that is checked again keeps its partner. */
bool trade_pairs_take(struct trade_pairs *all, const struct trade_digest *d, unsigned stored);
/* Counts one more stored trade with the values of d as paired. */
void trade_pairs_add(struct trade_pairs *all, const struct trade_digest *d);

#endif
