/*
 * trade_ask.c - see trade_ask.h.
 */
#include "trades/trade_ask.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "net/fault.h"

#define PAUSE_NS_MAX (20 * NS_PER_MS)

/* Returns true if the last attempt has failed for a passing reason, and there is time left. */
static bool may_retry(const struct trade_search *s, uint64_t until_ns)
{
    const struct live_query *q = &s->query;

    if (q->result == 0 || *s->node.stop || clock_monotonic_ns() >= until_ns)
        return false;
    return q->result == -EBUSY || q->result == -EAGAIN || q->result == BUDGET_SHORT ||
           q->fault == FAULT_KIND(NODE_BEHIND);
}

/* Sleeps for 1 ms after the first attempt, and twice as long after each further one. */
static void pause_after(unsigned attempt)
{
    const struct timespec pause = clock_timespec(MIN(NS_PER_MS << MIN(attempt, 8), PAUSE_NS_MAX));

    nanosleep(&pause, NULL);
}

/* Carries one request of the holder to the leader, and the answer back. */
static void request_carry(struct trade_search *s, struct trade_holder *h, enum holder_request kind)
{
    trade_search_lease(s, trade_holder_request(h, kind, false));
    const struct trade_grant answer = { .barrier = s->known.index, .fence = s->known.fence };

    trade_holder_answer(h, s->query.result == 0 ? &answer : NULL, clock_monotonic_ns());
}

int trade_ask_lease(struct trade_search *s, struct trade_holder *h, struct trade_span span,
                    uint64_t patience_ns)
{
    const uint64_t now_ns = clock_monotonic_ns();

    trade_holder_need(h, span, false, now_ns);
    if (h->state == HOLDER_CURRENT)
        return 0;
    for (unsigned attempt = 0;; attempt++) {
        request_carry(s, h, HOLDER_TAKE);
        if (s->query.result == 0 && h->state != HOLDER_CURRENT) {
            strcpy(s->query.error, "a sender of trades awaits receipts");
            s->query.result = -EBUSY;
        }
        if (!may_retry(s, now_ns + patience_ns))
            return s->query.result;
        pause_after(attempt);
    }
}

int trade_ask_search(struct trade_search *s, uint64_t patience_ns)
{
    const uint64_t until_ns = clock_monotonic_ns() + patience_ns;

    assert(s->barrier != 0); /* T4: the node searches only under a lease */
    for (unsigned attempt = 0;; attempt++) {
        trade_search_run(s);
        if (!may_retry(s, until_ns))
            return s->query.result;
        pause_after(attempt);
    }
}

void trade_ask_release(struct trade_search *s, struct trade_holder *h)
{
    request_carry(s, h, HOLDER_TEND);
}
