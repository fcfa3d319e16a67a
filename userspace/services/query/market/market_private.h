/*
 * market_private.h - shared by the files that prepare the answers of market.h.
 *
 * Their functions return 0, a negative errno, or 1 if the query has ended late or full.
 */
#ifndef SLUICE_STORE_MARKET_MARKET_PRIVATE_H
#define SLUICE_STORE_MARKET_MARKET_PRIVATE_H

#include "query/bars/standing.h"
#include "query/market/last_events.h"
#include "query/market/market.h"
#include "query/market/quote_sides.h"

#define MARKET_TRADES_MAX 4096u /* that get their quotes together */
#define MARKET_NO_QUOTE   UINT32_MAX

struct market {
    /* Of the current call. */
    struct parts *parts;
    const struct query *query;
    const sluice_v1_QueryRequest *request;
    struct query_result *result;
    unsigned *downloads; /* that the job `latest` may still begin, or NULL */

    struct event_list events; /* those from `next` on wait to be given */
    size_t next;
    bool is_last; /* no others follow them */

    /* Only for trades with quotes. */
    struct scans *scans; /* of the trades */
    struct event_list quotes;
    uint32_t quote_of[MARKET_TRADES_MAX]; /* its number in `quotes`, for each event */
    struct query_place after;             /* the last trade that was prepared */
    struct standing standing;
    struct quote_lane *lanes; /* a list */
    struct quote_stream *stream;
    bool needs_lanes; /* the stream has met a quote that is not ordinary */
};

/* Each of these fills m->events. */
int latest_prepare(struct market *m, uint8_t own_type); /* 0: trades and quotes */
int with_quote_prepare(struct market *m);
int book_prepare(struct market *m);

/* Brings what is settled for all symbols up to date. The table has to be complete for the query. */
int latest_settle(struct market *m, const struct query *q, struct last_events *t,
                  enum last_kind kind);

/* Gives trades with their quotes, until the reader or the query ends, or m->needs_lanes is set. */
int quote_stream_give(struct market *m, struct query_reader *to);
void quote_stream_free(struct quote_stream *s); /* safe on NULL */

/* The time of the oldest quote that a trade of this time may get. */
static inline uint64_t market_oldest_quote_ns(const struct market *m, uint64_t trade_ns)
{
    const uint64_t age_ms = m->request->quote_age_ms_max;

    return age_ms > 0 && age_ms <= trade_ns / NS_PER_MS ? trade_ns - age_ms * NS_PER_MS : 0;
}

/* Frees what is known of the quotes in force. */
void with_quote_forget(struct market *m);

/* The query for events of one type, with the other conditions of m's. */
struct query market_query(const struct market *m, uint8_t type);

/* Adds a part of the work, which has ended with e, to m's result. */
int market_account(struct market *m, const struct query_result *part, int e);

/* query_events() and last_events_search(), within the limits of m's query. */
int market_read(struct market *m, const struct query *q, bool newest_first, uint64_t limit,
                struct query_place after, int (*each)(void *arg, const struct event_out *event),
                void *arg);
int market_search(struct market *m, struct last_events *t, const struct query *q);

#endif
