/*
 * trade_search.h - searches a node's log for twins: stored copies of given trades that have other
 * ids (docs/design/trades.md). It also carries requests for leases to the leader.
 *
 * Thread:  any that may wait, so neither a worker nor the cluster thread.
 * Errors:  are left in query.result, query.error and query.fault of the search.
 */
#ifndef SLUICE_TRADES_TRADE_SEARCH_H
#define SLUICE_TRADES_TRADE_SEARCH_H

#include "net/trades/known_trades.h"
#include "net/trades/trade_lease.h"
#include "query/answer/live.h"

/* The parts of a node that a search borrows. */
struct trade_node {
    const struct record_source *log;
    struct parts *parts;
    struct cluster *cluster;
    struct store *store;
    const _Atomic bool *stop; /* becomes true when the search has to end soon */
    /* Tells whether the entry at `index` is durable enough for a receipt. NULL skips this check. */
    bool (*is_durable)(void *arg, uint64_t index, uint32_t durability, bool *ret_degraded);
    void *arg;
};

struct trade_search {
    struct trade_node node;
    void (*on_cold)(void *arg); /* is called before the search waits for the bucket; may be NULL */
    void *cold_arg;

    struct trade_digest trade[KNOWN_TRADES_MAX]; /* the trades to look for, ordered by time */
    size_t n;
    uint64_t barrier;         /* the lease's barrier; with 0, the search asks the leader for one */
    struct trade_lease lease; /* a client's request for a lease, which comes in place of trades */
    bool is_for_client;
    uint64_t alike_first; /* stored trades before this index are not counted as alike */
    /* The source may have several events for one trade, so twins must also be plain (see
     * trade_search_is_plain()), and have the same side and different units of time. */
    bool is_strict;
    /* If the query covers all sources, this has each trade's own sources, by trade_digest.place. */
    const struct trade_looks *looks;

    struct live_query query;
    size_t at, end; /* the running query has yet to pass trade[at] to trade[end - 1] */
    size_t passed;  /* the number of stored events in a row that were near none of the trades */
    bool has_met;   /* the search has been given a stored event */
    struct trades_known known; /* the answer */
};

/* Fills a zeroed search from a client's question. Returns false if the question is malformed. */
bool trade_search_read(struct trade_search *s, const sluice_v1_TradesQuestion *q);
/* Answers the question that trade_search_read() has read, be it for a lease or about trades. */
void trade_search_answer(struct trade_search *s);

/* Limits a new search to the sources and symbols of a question, and sets lease.looks. */
void trade_search_aim(struct trade_search *s, const sluice_v1_TradesQuestion *q);
/* Sends a request for a lease to the leader, and sets known.index and known.fence. */
void trade_search_lease(struct trade_search *s, const struct trade_lease *lease);
/* Waits until the node has committed the barrier, and then gives each trade its verdict. */
void trade_search_run(struct trade_search *s);
/* Only waits for the barrier. Returns false after an error. */
bool trade_search_pass_barrier(struct trade_search *s);
/* Begins a query for one source, up to the log's present end. It borrows the expiry, which this
 * function fills, and the place for a lost pack. */
struct query trade_search_query(const struct trade_search *s, const char *source,
                                struct expiry *expiry, const struct tiers_hole **hole,
                                uint64_t timeout_ns);
/* Fails the search unless the entry at `index`, which may be 0, has reached this enum Durability.
 * Returns true if its receipt would say DEGRADED. */
bool trade_search_confirm(struct trade_search *s, uint64_t index, uint32_t durability);
/* Returns true if the trade has no venue, conditions, currency, attributes or extra, like the
 * trades that the ready formats of exchanges make. */
bool trade_search_is_plain(const struct trade_fields *f);
/* Returns true if a collector writes an exchange's trades to one of the search's sources. */
bool trade_search_has_collector(struct trade_search *s);

#endif
