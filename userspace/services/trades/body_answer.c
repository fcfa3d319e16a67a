/*
 * body_answer.c - see body_answer.h.
 */
#include "trades/body_answer.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/report.h"
#include "trades/trade_ask.h"
#include "trades/trade_pairs.h"

#define PATIENCE_NS (5 * NS_PER_S)
/* A question for several sources gives up early, because its bodies can still ask separately. */
#define SEVERAL_PATIENCE_NS (100 * NS_PER_MS)

struct body_round {
    struct trade_search search;
    struct trade_digest trade[BODY_EVENTS_MAX]; /* the round's trades, ordered by time */
    struct trade_pairs pairs;
    struct trade_digest paired[BODY_EVENTS_MAX];
    bool has_warned;
};

static bool has_asked(const struct body_question *q) { return q->holder.lease.serial > 0; }

/* Takes the question's only lease. It is never replaced, because all bodies share its fence. */
static int lease_begin(struct body_question *q, struct trade_search *s, uint64_t patience_ns)
{
    const struct trade_span span = { q->lease.first_day, q->lease.last_day, q->lease.until_s };
    struct trade_holder *h = &q->holder;
    uint64_t random;

    arc4random_buf(&random, sizeof random);
    trade_holder_init(h, random);
    trade_holder_lengthen(h, q->lease.periods);
    h->lease.writes = q->lease.writes;
    h->lease.symbol = q->lease.symbol;
    h->lease.ids = q->lease.ids;
    memcpy(h->lease.looks, s->lease.looks, sizeof h->lease.looks);
    const int e = trade_ask_lease(s, h, span, patience_ns);

    if (e == 0)
        q->fence = trade_holder_grant(h).fence;
    return e;
}

/* Turns the search's verdict for its i-th trade into the verdict for the worker. Returns -EAGAIN if
 * a search in all sources cannot decide, so that the body has to ask for its own sources. */
static int verdict_take(struct body_question *q, struct body_round *r, size_t i)
{
    const struct trade_search *s = &r->search;
    const struct trade_verdict *v = &s->known.verdict[i];
    struct trade_verdict *known = &q->known[s->trade[i].place];

    if (s->looks != NULL &&
        (v->likeness == TRADE_AWAY || v->likeness == TRADE_UNREADABLE || v->alike > 0))
        return -EAGAIN;
    /* Refuses the body while the bucket is away. An unreadable pack may never come back, so it
     * refuses the body only if a collector has probably stored the same trades. */
    if (v->likeness == TRADE_AWAY || (v->likeness == TRADE_UNREADABLE && s->known.is_collected)) {
        known->likeness = TRADE_AWAY;
        return 0;
    }
    if (v->likeness == TRADE_UNREADABLE && !r->has_warned) {
        r->has_warned = true;
        report_warn("trades_unchecked", "the trades of an HTTP body may count twice: a pack "
                                        "of their time is frozen, missing or damaged");
    }
    const bool is_paired = trade_pairs_take(&r->pairs, &s->trade[i], v->alike);

    if (v->likeness == TRADE_SAME || is_paired) {
        *known = *v;
        known->likeness = TRADE_SAME;
    }
    return 0;
}

static void round_run(struct body_question *q, struct body_round *r)
{
    struct trade_search *s = &r->search;
    const size_t n = q->to - q->from;
    const uint64_t patience_ns = s->looks != NULL ? SEVERAL_PATIENCE_NS : PATIENCE_NS;
    int e = 0;

    assert(q->error[0] == '\0');
    r->pairs = (struct trade_pairs){ .paired = r->paired, .room = BODY_EVENTS_MAX };
    memcpy(r->trade, q->trade + q->from, n * sizeof *r->trade);
    qsort(r->trade, n, sizeof *r->trade, trade_digest_compare);
    if (!has_asked(q))
        e = lease_begin(q, s, patience_ns);
    if (e == 0)
        s->barrier = trade_holder_grant(&q->holder).barrier;
    for (size_t at = 0; e == 0 && at < n; at += s->n) {
        s->n = MIN(n - at, KNOWN_TRADES_MAX);
        memcpy(s->trade, r->trade + at, s->n * sizeof *s->trade);
        s->trade[0].durability = q->durability;
        e = trade_ask_search(s, patience_ns);
        for (size_t i = 0; e == 0 && i < s->n; i++)
            e = verdict_take(q, r, i);
    }
    if (*s->node.stop)
        strcpy(q->error, "the node stops");
    else if (e < 0)
        snprintf(q->error, sizeof q->error, "%.255s",
                 s->query.error[0] != '\0' ? s->query.error : strerror(-e));
}

void body_question_answer(struct body_question *q, const struct trade_node *node)
{
    struct body_round *r = node != NULL && !*node->stop ? calloc(1, sizeof *r) : NULL;

    assert(q->from <= q->to && q->to <= BODY_EVENTS_MAX);
    if (r == NULL) {
        strcpy(q->error, "the node starts, stops or has no memory");
        return;
    }
    r->search.node = *node;
    trade_search_aim(&r->search, &q->where);
    r->search.looks = q->where.sources_count == 0 ? q->looks : NULL;
    if (q->to > q->from)
        round_run(q, r);
    else if (has_asked(q))
        trade_ask_release(&r->search, &q->holder);
    free(r);
}
