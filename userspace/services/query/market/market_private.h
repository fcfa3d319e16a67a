/*
 * market_private.h - shared by the files that prepare the answers of market.h.
 *
 * Their functions return 0, a negative errno, or 1 if the query has ended late or full.
 */
#ifndef SLUICE_STORE_MARKET_MARKET_PRIVATE_H
#define SLUICE_STORE_MARKET_MARKET_PRIVATE_H

#include "query/market/last_events.h"
#include "query/market/market.h"
#include "query/market/quote_sides.h"

struct market {
    /* Of the current call. */
    struct parts *parts;
    const struct query *query;
    const sluice_v1_QueryRequest *request;
    struct query_result *result;
    unsigned *downloads; /* that the job `latest` may still begin, or NULL */

    struct event_list events; /* those from `next` on wait to be given */
    size_t next;
    bool is_prepared;

    struct with_quote *with_quote; /* in place of those three, for trades with quotes */
    struct with_times *with_times; /* the same for a user's table */
    struct book_replay *replay;    /* for books over time, and for their quotes */
};

/* Each of these fills m->events. */
int latest_prepare(struct market *m, uint8_t own_type); /* 0: trades and quotes */
int book_prepare(struct market *m);
int book_quotes_add_latest(struct market *m); /* between the trades that it has */

/* Gives books over time, until the reader or the query ends. */
int book_series_give(struct market *m, market_book_fn *each, void *arg);

/* Brings what is settled for all symbols up to date. The table has to be complete for the query. */
int latest_settle(struct market *m, const struct query *q, struct last_events *t,
                  enum last_kind kind);

/* Gives trades with their quotes, until the reader or the query ends. */
int with_quote_give(struct market *m, struct query_reader *to);
void with_quote_free(struct with_quote *w); /* safe on NULL */
/* The same for the rows of query.times. */
int with_times_give(struct market *m, struct query_reader *to);
void with_times_free(struct with_times *w);

/* The query for events of one type, with the other conditions of m's. With book_quotes, books
 * take the place of quotes. */
struct query market_query(const struct market *m, uint8_t type);

/* Adds a part of the work, which has ended with e, to m's result. */
int market_account(struct market *m, const struct query_result *part, int e);

/* query_events(), within the limits of m's query. */
int market_read(struct market *m, const struct query *q, bool newest_first, uint64_t limit,
                int (*each)(void *arg, const struct event_out *event), void *arg);

#endif
