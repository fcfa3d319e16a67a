/*
 * trade_check.h - asks the cluster which trades of a batch it already has under other ids, for
 * `sluice send` and `sluice collect` (docs/design/trades.md).
 *
 * The sender calls trade_check(), and sends the unknown trades with the resulting fence. A batch
 * comes back if the leader refuses its fence, or if it is live and has waited too long. The sender
 * then has to check it again.
 *
 * Thread:  the sender's, unless a function names libsluice's. Each question opens a connection.
 */
#ifndef SLUICE_TRADES_TRADE_CHECK_H
#define SLUICE_TRADES_TRADE_CHECK_H

#include "client/sluice.h"
#include "net/fault.h"
#include "net/trades/trade_exchanges.h"
#include "net/trades/trade_holder.h"
#include "trades/trade_pairs.h"

#define TRADE_LEASED  0u /* the due_ns of a batch under a lease, which has no deadline */
#define TRADE_LIVE_NS (3 * NS_PER_S) /* a live trade that waits longer is checked again */

/* Returns true if the sender does not want to wait any longer for a lease or an answer. */
typedef bool (*trade_gives_up_fn)(void *arg, uint64_t waited_ms);

struct trade_check {
    const struct sluice_options *options;
    trade_gives_up_fn gives_up;
    void *arg;
    bool may_be_live;    /* the input may be a live stream, whose fresh trades need no question */
    bool has_aggregates; /* a trade with a known id but another size is new, and no conflict */

    sluice_v1_TradesQuestion question; /* the sender adds the sources; without any, none is asked */
    bool has_many_symbols;
    uint64_t empty_from_ms, empty_to_ms; /* the log has no trades between these times */
    struct trade_pairs pairs;
    struct trade_digest paired[TRADE_PAIRS_MAX];
    size_t address_at; /* the offset in options->addresses of the node to ask first */
    unsigned timeouts;
    char error[512];
    sluice_v1_FaultKind fault; /* the kind of `error` */
    bool is_collected;         /* an answer has said that a collector writes one of the sources */

    struct trade_holder holder;
    uint64_t fence;  /* the fence for the batch that was checked last */
    uint64_t due_ns; /* the time until which the last checked batch may be sent, or TRADE_LEASED */
    _Atomic bool was_refused;   /* a leased batch has come back, and the holder is not yet told */
    _Atomic unsigned losses;    /* counts lost leases; each loss makes later leases longer */
    _Atomic unsigned in_flight; /* leased batches without a receipt; the sender counts them up */
    _Atomic bool is_recalled;   /* batches are coming back; the sender clears this when all have */
};

/* Prepares the check for a new input. It keeps the pointer to the options, so they must outlive the
 * check. *c must not be copied or moved afterwards, because c->pairs points into it. */
void trade_check_init(struct trade_check *c, const struct sluice_options *options,
                      trade_gives_up_fn gives_up, void *arg);
/* Gives each event a verdict, and sets c->fence and c->due_ns. It asks about live trades only if
 * they have come back. Returns 0, or one of these errors among others, with c->error:
 *   -ETIMEDOUT  gives_up() has ended the wait
 *   -EINVAL     no node takes such questions
 *   -EREMOTEIO  the node cannot read the bucket */
int trade_check(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                bool are_back, struct trade_verdict *ret);
/* Asks a question that needs no lease, and whose answer has so many bytes. Returns as above. */
int trade_check_ask(struct trade_check *c, const sluice_v1_TradesQuestion *q, void *answer,
                    size_t bytes);
/* The same for a question about the loads of a source. */
int trade_check_ask_loads(struct trade_check *c, const char *source,
                          const sluice_v1_LoadQuestion *q, sluice_v1_LoadAnswer *ret);
/* Sets c->fence and c->due_ns for a live batch of the source holder.lease.writes, without asking.
 * first_ms is the time of the batch's earliest trade, or UINT64_MAX if it has no trades. */
void trade_check_live(struct trade_check *c, uint64_t first_ms);
/* Extends the lease if batches are in flight, and otherwise gives it back. The sender calls this
 * while it waits. It acts once a second, but gives the lease back at once if the input `ends`. */
void trade_check_tend(struct trade_check *c, bool ends);
/* Returns true if a batch has to be checked again before it is sent. All later batches then have to
 * be, too, which keeps their order. It is for libsluice's thread. */
bool trade_check_is_stale(struct trade_check *c, uint64_t due_ns);
/* Takes note of the receipt for a batch with this due_ns. It is for libsluice's thread. */
void trade_check_receipt(struct trade_check *c, uint64_t due_ns, const struct sluice_receipt *r);
/* Returns the enum Reason to report for a trade that is not sent, or 0 if it has to be sent. */
uint32_t trade_verdict_reason(const struct trade_verdict *v);

#endif
