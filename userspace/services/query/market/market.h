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

struct book_out;
struct market;

/* Returns NULL if the request's options go together, or else a sentence. */
const char *market_check(const sluice_v1_QueryRequest *request);

static inline bool market_gives_books(const sluice_v1_QueryRequest *request)
{
    return request->market == sluice_v1_QueryRequest_Market_BOOK ||
           request->market == sluice_v1_QueryRequest_Market_BOOK_OVER_TIME;
}

/* Can another request go on after the last event of this one? */
static inline bool market_can_continue(const sluice_v1_QueryRequest *request)
{
    return request->what == sluice_v1_QueryRequest_What_EVENTS && !request->has_times &&
           request->market != sluice_v1_QueryRequest_Market_LATEST && !market_gives_books(request);
}

/* Gives events to the reader, with the order and the limit of the request. *market begins as NULL.
 * With the same one, the next call continues where the reader has ended this one. */
int market_give(struct market **market, struct parts *p, const struct query *q,
                const sluice_v1_QueryRequest *request, struct query_reader *to,
                struct query_result *ret);

/* The same for books over time. each() returns 0, 1 to end this call, or a negative errno. */
typedef int market_book_fn(void *arg, const struct book_out *book);
int market_give_books(struct market **market, struct parts *p, const struct query *q,
                      const sluice_v1_QueryRequest *request, market_book_fn *each, void *arg,
                      struct query_result *ret);

/* Gives a quote for each change of a book's best levels, in the order of their times. Adds its work
 * to the result, and returns 1 if the query has ended late or full. */
int market_read_book_quotes(struct parts *p, const struct query *q,
                            const sluice_v1_QueryRequest *request,
                            int (*each)(void *arg, const struct event_out *quote), void *arg,
                            struct query_result *result);

/* Finds QueryEnd.has_other_quotes. seems_right: the answer has the quotes that it needs, so only
 * the newest events are checked. */
int market_check_quotes(struct parts *p, const struct query *q,
                        const sluice_v1_QueryRequest *request, bool seems_right, bool *ret);

void market_free(struct market *m); /* safe on NULL */

#define MARKET_BOOK_EVERY "change, or a duration from 1ms to 365d, like 100ms, 1s or 5m"
/* For FLAG_CALL with a QueryRequest, which then asks for books over time. */
int market_take_book_every(void *request, const char *name, const char *value);

#define MARKET_QUOTE_AGES "a duration from 1ms on, with its unit, like 500ms, 5s or 1h"
/* For FLAG_CALL with a QueryRequest. Returns 0, or -EINVAL for a wrong value. */
int market_take_quote_age(void *request, const char *name, const char *value);

#endif
