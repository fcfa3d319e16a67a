/*
 * trade_search.h - a task that answers a TradesQuestion (net/known_trades.h) from the log.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_TRADE_SEARCH_H
#define SLUICE_SERVE_SUBSCRIBE_TRADE_SEARCH_H

#include "cluster/sieve.h"
#include "ingest/core/body_question.h"
#include "serve/task.h"
#include "store/answer/live.h"

#define KNOWN_EPOCH_SHIFT 48 /* trades_known.index has the epoch in its high bits */

struct trade_search {
    struct task task;
    const struct record_source *log;
    struct parts *parts;
    struct cluster *cluster;
    struct store *store;
    const _Atomic bool *stop;
    bool (*is_durable)(void *arg, uint64_t index, bool wants_region, bool *ret_degraded);
    void *arg;
    struct trade_lease lease;
    struct live_query query; /* has the error */
    size_t n, at, passed;    /* trades; the first one still to come; events since one was near */
    size_t end;              /* of the trades that the query is for */
    uint64_t alike_first;    /* no trade before this index is alike */
    bool needs_precision;    /* twins are plain, and have one side and different units of time */
    const struct trade_looks *looks; /* by place, if the query is for all sources */
    struct trade_digest trade[KNOWN_TRADES_MAX];
    struct trades_known known;
};

/* Takes the sources and symbols of a question, for the query and for the lease. */
void trade_search_aim(struct trade_search *s, const sluice_v1_TradesQuestion *q);
/* Returns NULL if the question is malformed, or without memory. task_leave() frees it. */
struct trade_search *trade_search_make(const sluice_v1_TradesQuestion *q);
void trade_search_run(struct task *t);
/* Does it lack all that the ready formats of exchanges leave out? */
bool trade_search_is_plain(const struct trade_fields *f);
/* Does a collector write an exchange's trades to one of the query's sources? */
bool trade_search_has_collector(struct trade_search *s);

/* Its owner sets sieve.sift, `log`, the pointers after search.task, and then is_ready. */
struct trade_sieve {
    struct sieve sieve;
    struct record_source log;
    struct trade_search search;
    _Atomic bool is_ready, stop;
    bool (*is_durable)(void *arg, uint64_t index, bool wants_region, bool *ret_degraded);
};

void trade_sieve_sift(struct sieve *sieve, struct sifting *file, struct block *b);
/* Answers a round of the question, or gives its lease back. Any thread; it may wait. */
void trade_sieve_ask(struct trade_sieve *sieve, struct body_question *q);

#endif
