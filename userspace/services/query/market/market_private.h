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
#include "query/engine/frames.h"
#include "query/market/quote_sides.h"

#define MARKET_TRADES_MAX 4096u /* that get their quotes together */
#define MARKET_NO_QUOTE   UINT32_MAX

struct market {
    /* Of the current call. */
    struct parts *parts;
    const struct query *query;
    const sluice_v1_QueryRequest *request;
    struct query_result *result;

    struct event_list events; /* those from `next` on wait to be given */
    size_t next;
    bool is_last; /* no others follow them */

    /* Only for trades with quotes. */
    struct frame_reader frames; /* of the trades */
    struct event_list quotes;
    uint32_t quote_of[MARKET_TRADES_MAX]; /* its number in `quotes`, for each event */
    struct query_place after;             /* the last trade that was prepared */
    struct standing standing;
    struct quote_lane *lanes; /* a list */
};

/* Each of these fills m->events. */
int latest_prepare(struct market *m);
int with_quote_prepare(struct market *m);
int book_prepare(struct market *m);

/* Brings what is settled for a symbol up to date. The table has to be complete for the query. */
int latest_settle(struct market *m, const struct query *q, struct last_events *t, uint32_t number,
                  enum last_kind kind);

/* Frees what is known of the quotes in force. */
void with_quote_forget(struct market *m);

/* The query for events of one type, with the other conditions of m's. */
struct query market_query(const struct market *m, uint8_t type);

/* query_events(), standing_events() and last_events_search(), within the limits of m's query. */
int market_read(struct market *m, const struct query *q, bool newest_first, uint64_t limit,
                struct query_place after, int (*each)(void *arg, const struct event_out *event),
                void *arg);
int market_read_standing(struct market *m, const struct query *q, bool newest_first, uint64_t limit,
                         struct query_place after,
                         int (*each)(void *arg, const struct event_out *event), void *arg);
int market_search(struct market *m, struct last_events *t, const struct query *q);

#endif
