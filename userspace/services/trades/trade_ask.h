/*
 * trade_ask.h - takes leases and searches for trades on behalf of the node itself, which does so
 * for HTTP bodies and for a reconcile. It tries again while a rival has the lease, no leader
 * answers, or the other region has not confirmed a stored trade.
 *
 * Thread:  any that may sleep.
 * Errors:  0 or a negative errno, with the sentence in query.error of the search.
 */
#ifndef SLUICE_TRADES_TRADE_ASK_H
#define SLUICE_TRADES_TRADE_ASK_H

#include "net/trades/trade_holder.h"
#include "trades/trade_search.h"

/* Asks the leader until the holder has a current lease for the span, or patience_ns have passed. */
int trade_ask_lease(struct trade_search *s, struct trade_holder *h, struct trade_span span,
                    uint64_t patience_ns);
/* Runs the search until it succeeds, fails for good, or patience_ns have passed. */
int trade_ask_search(struct trade_search *s, uint64_t patience_ns);
/* Tries once to give the holder's lease back, or its place in the leader's queue. */
void trade_ask_release(struct trade_search *s, struct trade_holder *h);

#endif
