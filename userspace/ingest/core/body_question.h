/*
 * body_question.h - asks which trades of an HTTP body the log has under other ids
 * (net/known_trades.h).
 *
 * Thread:  a worker fills it in, and reads the answer. In between, it belongs to its own thread.
 */
#ifndef SLUICE_INGEST_CORE_BODY_QUESTION_H
#define SLUICE_INGEST_CORE_BODY_QUESTION_H

#include "net/known_trades.h"
#include "net/trade_lease.h"

#define BODY_EVENTS_MAX 1024u

struct body_question {
    sluice_v1_TradesQuestion where; /* has only sources and symbols */
    struct trade_lease lease;       /* without `takes`, the lease is only given back */
    uint16_t durability;
    size_t n;
    struct trade_digest trade[BODY_EVENTS_MAX];

    char error[256]; /* "": it is answered */
    uint64_t fence;
    uint32_t duplicates;
    bool is_degraded;
    struct trade_verdict known[BODY_EVENTS_MAX]; /* by place; TRADE_SAME or TRADE_NEW */
};

#endif
