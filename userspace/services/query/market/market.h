/*
 * market.h - the state of the market at a moment: the last trade and quote of each symbol, trades
 * with the quotes that were in force, and order books. docs/read/market-state.md has the rules.
 *
 * All three answer with events. What is left of them waits in a struct market for
 * the next slice of the answer (query/answer/live.h).
 *
 * Thread:  any; a struct market has one owner.
 * Memory:  that of last_events.h or asof.h, and copies of the events that wait. The log's parts
 *          keep up to MARKET_MEMO_BYTES of last trades and quotes for the next query, as much of
 *          the users' own types together, and as much of books.
 * Errors:  as query.h; -ERANGE: a book's numbers do not fit into one event; -EOVERFLOW: it has
 *          more than LEVELS_MAX levels, or too many events have one timestamp.
 */
#ifndef SLUICE_STORE_MARKET_MARKET_H
#define SLUICE_STORE_MARKET_MARKET_H

#include "proto/admin.pb.h"
#include "query/engine/query.h"

#define MARKET_MEMO_BYTES (64u << 20)

struct market;

/* Returns NULL if the request's options go together, or else a sentence. */
const char *market_check(const sluice_v1_QueryRequest *request);

/* Can another request go on after the last event of this one? */
static inline bool market_can_continue(const sluice_v1_QueryRequest *request)
{
    return request->what == sluice_v1_QueryRequest_What_EVENTS && !request->has_times &&
           request->market != sluice_v1_QueryRequest_Market_LATEST &&
           request->market != sluice_v1_QueryRequest_Market_BOOK;
}

/* Gives events to the reader, with the order and the limit of the request. *market begins as NULL.
 * With the same one, the next call continues where the reader has ended this one. */
int market_give(struct market **market, struct parts *p, const struct query *q,
                const sluice_v1_QueryRequest *request, struct query_reader *to,
                struct query_result *ret);

void market_free(struct market *m); /* safe on NULL */

#define MARKET_QUOTE_AGES "a duration from 1ms on, with its unit, like 500ms, 5s or 1h"
/* For FLAG_CALL with a QueryRequest. Returns 0, or -EINVAL for a wrong value. */
int market_take_quote_age(void *request, const char *name, const char *value);

#endif
