/*
 * body_question.h - asks which trades of HTTP bodies the log has under other ids
 * (net/known_trades.h). Bodies that follow each other share one lease, and are asked in rounds.
 *
 * Thread:  a worker adds trades, and reads the verdicts of earlier rounds. Its own thread asks.
 */
#ifndef SLUICE_INGEST_CORE_BODY_QUESTION_H
#define SLUICE_INGEST_CORE_BODY_QUESTION_H

#include "net/known_trades.h"
#include "net/trade_lease.h"

#define BODY_EVENTS_MAX 1024u

struct body_question {
    sluice_v1_TradesQuestion where; /* has only sources and symbols */
    struct trade_lease lease;       /* the first round takes it */
    uint16_t durability;
    struct trade_digest trade[BODY_EVENTS_MAX];
    size_t from, to; /* the trades of this round; one without any gives the lease back */

    char error[256]; /* "": it is answered */
    uint64_t fence, index;
    struct trade_verdict known[BODY_EVENTS_MAX]; /* by place; TRADE_NEW, _AWAY or _SAME */
};

#endif
