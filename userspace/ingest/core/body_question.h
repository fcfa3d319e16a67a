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

/* XXH3 of the sources that a trade is looked for in. The first one is its own. */
struct trade_looks {
    uint64_t source[4];
};

static inline bool trade_looks_in(const struct trade_looks *l, uint64_t s)
{
    return l->source[0] == s || l->source[1] == s || l->source[2] == s || l->source[3] == s;
}

struct body_question {
    sluice_v1_TradesQuestion where; /* has only sources and symbols */
    struct trade_lease lease;       /* the first round takes it */
    uint16_t durability;
    struct trade_digest trade[BODY_EVENTS_MAX];
    struct trade_looks looks[BODY_EVENTS_MAX]; /* by place; they count if `where` has no source */
    size_t from, to; /* the trades of this round; one without any gives the lease back */

    char error[256]; /* "": it is answered */
    uint64_t fence, index;
    struct trade_verdict known[BODY_EVENTS_MAX]; /* by place; TRADE_NEW, _AWAY or _SAME */
};

#endif
