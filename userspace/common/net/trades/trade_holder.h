/*
 * trade_holder.h - the sender's side of a lease on trades (docs/design/trades.md).
 *
 * This state machine has no thread, clock or sleep. Its user passes in the time, carries each
 * request to the leader, and reports the answer:
 *
 *   trade_holder_need(), and then until the state is HOLDER_CURRENT:
 *       trade_holder_request() -> the leader -> trade_holder_answer()
 *   trade_holder_grant() gives the barrier for the search, and the fence for the batch.
 *
 * A holder is called busy while it has batches in flight, which still need their fence.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_NET_TRADES_TRADE_HOLDER_H
#define SLUICE_NET_TRADES_TRADE_HOLDER_H

#include "net/trades/trade_lease.h"

/* A holder asks the leader again after this time, which gives a waiting rival its turn. */
#define HOLDER_TURN_NS NS_PER_S

enum holder_state {
    HOLDER_FREE,    /* the holder knows of no lease */
    HOLDER_CURRENT, /* new trades may be checked and sent under the lease */
    HOLDER_SPENT,   /* the lease only protects the batches in flight; new trades need a new grant */
};

enum holder_request {
    HOLDER_TAKE, /* asks for a grant */
    HOLDER_TEND, /* extends the lease of a busy holder, and gives any other lease back */
};

/* The leader's answer to a request. */
struct trade_grant {
    uint64_t barrier; /* a search must see the log up to here; 0 if the request is denied */
    uint64_t fence;   /* the number that the batches carry */
};

/* The times of the trades that a lease has to cover, as in struct trade_lease. */
struct trade_span {
    uint16_t first_day, last_day;
    uint32_t until_s;
};

struct trade_holder {
    enum holder_state state;
    struct trade_lease lease; /* the request; the user sets its writes, looks, symbol and ids */
    struct trade_grant grant;
    uint8_t periods; /* the length of the next lease, in units of LEASE_NS */
    bool awaits_answer;
    uint64_t granted_ns, answered_ns;
};

/* Makes a holder without a lease. The random number becomes its id at the leader. */
void trade_holder_init(struct trade_holder *h, uint64_t random);
/* Announces the next trades. The state stays HOLDER_CURRENT only if the lease covers them and is
 * younger than HOLDER_TURN_NS. Otherwise the next request asks for them. */
void trade_holder_need(struct trade_holder *h, struct trade_span span, bool is_busy,
                       uint64_t now_ns);
/* Returns the next request for the leader. Each request needs one trade_holder_answer(). */
const struct trade_lease *trade_holder_request(struct trade_holder *h, enum holder_request kind,
                                               bool is_busy);
/* Takes the leader's answer to the last request, or NULL if no answer has come. */
void trade_holder_answer(struct trade_holder *h, const struct trade_grant *answer, uint64_t now_ns);
/* Returns the barrier and the fence for new trades. The state must be HOLDER_CURRENT (T4). */
struct trade_grant trade_holder_grant(const struct trade_holder *h);
/* Makes the next trades need a new grant, for example because the leader has refused a batch. */
void trade_holder_spend(struct trade_holder *h);
/* Makes all later leases last at least this many times LEASE_NS, up to the leader's limit. */
void trade_holder_lengthen(struct trade_holder *h, uint64_t periods);
/* Returns the time at which a HOLDER_TEND request is due, or UINT64_MAX without a lease. */
uint64_t trade_holder_due_ns(const struct trade_holder *h);

#endif
