/*
 * trade_holder.c - see trade_holder.h.
 */
#include "net/trades/trade_holder.h"

#include <assert.h>
#include <sys/param.h>

static_assert(HOLDER_TURN_NS < LEASE_NS, "a holder asks again before a rival may take its lease");

void trade_holder_init(struct trade_holder *h, uint64_t random)
{
    *h = (struct trade_holder){ .lease.holder = MAX(random, 1), .periods = 1 };
}

void trade_holder_need(struct trade_holder *h, struct trade_span span, bool is_busy,
                       uint64_t now_ns)
{
    struct trade_lease *l = &h->lease;
    const bool is_young = h->state == HOLDER_CURRENT && now_ns - h->granted_ns < HOLDER_TURN_NS;

    assert(!h->awaits_answer);
    if (is_young && span.first_day >= l->first_day && span.last_day <= l->last_day &&
        span.until_s <= l->until_s)
        return;
    /* The new lease keeps the old days if batches in flight need them. A young lease keeps them
     * too, so that an input which alternates between days needs no grant for each batch. */
    if (is_busy || is_young) {
        span.first_day = MIN(span.first_day, l->first_day);
        span.last_day = MAX(span.last_day, l->last_day);
    }
    l->first_day = span.first_day;
    l->last_day = span.last_day;
    l->until_s = MAX(l->until_s, span.until_s);
    trade_holder_spend(h);
}

const struct trade_lease *trade_holder_request(struct trade_holder *h, enum holder_request kind,
                                               bool is_busy)
{
    assert(h->lease.holder != 0 && !h->awaits_answer);
    assert(kind == HOLDER_TEND || h->state != HOLDER_CURRENT);
    h->awaits_answer = true;
    h->lease.serial++;
    h->lease.periods = kind == HOLDER_TAKE ? h->periods : 0;
    h->lease.is_busy = is_busy;
    return &h->lease;
}

void trade_holder_answer(struct trade_holder *h, const struct trade_grant *answer, uint64_t now_ns)
{
    const bool has_asked_for_grant = h->lease.periods > 0;

    assert(h->awaits_answer);
    h->awaits_answer = false;
    h->answered_ns = now_ns;
    if (answer == NULL || answer->barrier == 0) {
        /* A busy holder keeps its lease until the leader denies an extension. Any other holder has
         * given up its old lease by asking. */
        if (!h->lease.is_busy || (answer != NULL && !has_asked_for_grant))
            h->state = HOLDER_FREE;
    } else if (has_asked_for_grant) {
        h->state = HOLDER_CURRENT;
        h->grant = *answer;
        h->granted_ns = now_ns;
    }
}

struct trade_grant trade_holder_grant(const struct trade_holder *h)
{
    assert(h->state == HOLDER_CURRENT && !h->awaits_answer && h->grant.barrier != 0);
    return h->grant;
}

void trade_holder_spend(struct trade_holder *h)
{
    if (h->state == HOLDER_CURRENT)
        h->state = HOLDER_SPENT;
}

void trade_holder_lengthen(struct trade_holder *h, uint64_t periods)
{
    h->periods = (uint8_t)MIN(MAX(h->periods, periods), LEASE_PERIODS_MAX);
}

uint64_t trade_holder_due_ns(const struct trade_holder *h)
{
    return h->state == HOLDER_FREE ? UINT64_MAX : h->answered_ns + HOLDER_TURN_NS;
}
