/*
 * http_trades.h - finds the trades of an HTTP body that the log has under other ids.
 *
 * Thread:  the worker's. Each question has a thread that asks, and holds its lease.
 * Limits:  HTTP_QUESTIONS_MAX at a time; further bodies wait.
 */
#ifndef SLUICE_INGEST_PROTOCOL_HTTP_TRADES_H
#define SLUICE_INGEST_PROTOCOL_HTTP_TRADES_H

#include "ingest/protocol/http_exchange.h"

/* Returns the fence (net/trade_lease.h) for the events that this form has just read, or 0. If their
 * trades need a question first, the request is in HTTP_ASK afterwards, or is refused. */
uint64_t http_trades_fence(struct worker *w, struct connection *c, const struct http_form *form,
                           bool names_source);
/* Can a request in HTTP_ASK go on? */
bool http_trades_is_answered(const struct worker *w, const struct http_exchange *x);
/* The verdicts for the events of a request whose question is answered, or NULL without one. */
const struct trade_verdict *http_trades_known(const struct http_exchange *x);
/* Gives the lease of a question back. */
void http_trades_question_end(struct http_question *q);

#endif
