/*
 * http_trades.h - the worker's part in finding the trades of an HTTP body that the log has under
 * other ids (docs/design/trades.md). It adds the body to a question, and later reads the verdicts.
 *
 * Thread:  the worker's. Other threads answer the questions (http_askers.h).
 * Limits:  HTTP_QUESTIONS_MAX questions at a time; further bodies wait.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_TRADES_H
#define SLUICE_INGEST_PROTOCOL_HTTP_TRADES_H

#include "ingest/protocol/http_exchange.h"

/* Returns the fence (net/trades/trade_lease.h) for the body that was just read, or 0 if it needs
 * none. It also returns 0 after it has refused the request, or has put it into the state HTTP_ASK
 * to wait for verdicts. names_source is true if the URL has given the source. */
uint64_t http_trades_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source);
/* Returns true if a request in the state HTTP_ASK has no more reason to wait. */
bool http_trades_is_answered(const struct worker *w, const struct http_exchange *x);
/* Returns a verdict for each event of an answered request, or NULL if it had no question. */
const struct trade_verdict *http_trades_known(const struct http_exchange *x);

#endif
