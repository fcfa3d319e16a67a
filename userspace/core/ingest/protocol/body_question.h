/*
 * body_question.h - asks which trades of HTTP bodies the log has under other ids.
 *
 * Bodies that follow each other join one question, and share its lease. The question is answered in
 * rounds, each for the trades that were added since the last one.
 *
 * Thread:  a worker adds trades, and reads the verdicts of finished rounds. Another thread runs the
 *          rounds, because they wait and allocate (http_askers.h).
 */
#ifndef SLUICE_INGEST_PROTOCOL_BODY_QUESTION_H
#define SLUICE_INGEST_PROTOCOL_BODY_QUESTION_H

#include "net/trades/known_trades.h"
#include "net/trades/trade_holder.h"

#define BODY_EVENTS_MAX 1024u

/* The arrays `looks` and `known` are indexed by trade_digest.place. */
struct body_question {
    sluice_v1_TradesQuestion where; /* the sources and symbols to search; none means all */
    struct trade_lease lease;       /* describes the lease that the first round has to take */
    uint16_t durability;
    struct trade_digest trade[BODY_EVENTS_MAX];
    struct trade_looks looks[BODY_EVENTS_MAX]; /* each trade's sources, used if `where` has none */
    size_t from, to; /* the next round is for trade[from] to trade[to - 1] */

    struct trade_holder holder; /* the worker does not touch the holder while rounds may run */
    char error[256];            /* why a round has failed; empty if none has */
    uint64_t fence;             /* the fence for the blocks of all bodies of this question */
    struct trade_verdict known[BODY_EVENTS_MAX]; /* each is TRADE_NEW, TRADE_AWAY or TRADE_SAME */
};

#endif
