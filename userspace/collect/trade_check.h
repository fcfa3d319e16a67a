/*
 * trade_check.h - asks the cluster which trades of a batch it has from the exchange's stream, or
 * from its daily file (net/known_trades.h). It leaves out a time that has just proved empty.
 * It asks under a lease (net/trade_lease.h), whose fence goes with the batches.
 *
 * Thread:  one at a time. Each question has its own connection.
 */
#ifndef SLUICE_COLLECT_TRADE_CHECK_H
#define SLUICE_COLLECT_TRADE_CHECK_H

#include "client/sluice.h"
#include "net/known_trades.h"
#include "net/trade_lease.h"

#define TRADE_LEASED  0u             /* as due_ns: the leader decides, by the fence */
#define TRADE_LIVE_NS (3 * NS_PER_S) /* a live trade that waits longer is checked again */

/* It begins as zeros and the first five members, and perhaps lease.ids. */
struct trade_check {
    const struct sluice_options *options;
    bool (*gives_up)(void *arg, uint64_t waited_ms);
    void *arg;
    bool may_be_live;    /* fresh trades need no question */
    bool has_aggregates; /* which have the id of their last trade, and another size */

    sluice_v1_TradesQuestion question;
    bool has_many_symbols;
    uint64_t empty_from_ms, empty_to_ms;
    struct trade_pairs pairs;
    size_t address_at; /* where in options->addresses the node is that it asks first */
    unsigned timeouts;
    char error[512];
    bool is_collected; /* as in struct trades_known */

    struct trade_lease lease;
    uint64_t lease_fence, tended_ns;
    bool holds;
    uint64_t fence, due_ns; /* for the events of the last check; until when they may be sent */
    _Atomic uint64_t taken_ns;
    _Atomic unsigned losses;    /* of its lease; each makes the next ones longer */
    _Atomic unsigned in_flight; /* the sender adds each batch that is TRADE_LEASED */
    _Atomic bool is_recalled;   /* the sender clears it when all batches are back */
};

/* Gives each event a verdict. It asks about live trades only if they have come back. Errors come
 * with c->error. -ETIMEDOUT: it has given up. -EINVAL: no node takes such questions. -EREMOTEIO:
 * the bucket is away. */
int trade_check(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                bool are_back, struct trade_verdict *ret);
/* In its place, for live trades of lease.writes from this time on, or with UINT64_MAX for none. */
void trade_check_live(struct trade_check *c, uint64_t first_ms);
/* Renews the lease or gives it back, once a second or if it `ends`. To be called while waiting. */
void trade_check_tend(struct trade_check *c, bool ends);
/* These two are for the client's thread. A stale batch has to be checked again, and to keep their
 * order, so have all behind it. */
bool trade_check_is_stale(struct trade_check *c, uint64_t due_ns);
void trade_check_receipt(struct trade_check *c, uint64_t due_ns, const struct sluice_receipt *r);
/* Returns the reason that stands for the trade's receipt, or 0 if the trade has to be sent. */
uint32_t trade_verdict_reason(const struct trade_verdict *v);

#endif
