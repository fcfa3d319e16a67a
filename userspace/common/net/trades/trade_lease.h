/*
 * trade_lease.h - the leader's rules, which keep two senders from storing the same trade.
 *
 * A sender asks which of its trades the log has (known_trades.h), and then sends the others. In
 * between, a lease keeps its rivals out: the senders that may have the same trades under other ids.
 * Each grant has a new number, the fence, which the sender's batches carry. The leader refuses a
 * batch whose lease has ended, because a rival may have stored its trades since the question.
 *
 * Live trades are sent without a lease. Their fence names their source and their first second. The
 * leader refuses them unless they are later than the source's horizon, which is the last second for
 * which a file has had a lease. docs/design/trades.md has the invariants T1 to T6.
 *
 * Thread:  struct trade_leases belongs to the cluster thread.
 */
#ifndef SLUICE_NET_TRADES_TRADE_LEASE_H
#define SLUICE_NET_TRADES_TRADE_LEASE_H

#include <stddef.h>

#include "base/clock.h"

#define LEASE_NS          (3 * NS_PER_S) /* one period for which rivals wait for a silent holder */
#define LEASE_PERIODS_MAX 32u            /* the most periods that a slow holder gets */
#define LEASES_MAX        256u           /* the most senders that hold or await a lease */
#define LEASE_SOURCES     256u           /* the number of horizons; sources share them by hash */
#define LEASE_COLLECTOR   UINT16_MAX     /* the value of trade_lease.ids for all collectors */
#define FENCE_LEASED      (1ull << 63)   /* this bit is set in a lease's fence, not in a live one */

/* These two values take the place of a source's hash, which is always odd, and mean all sources. */
#define RECONCILED_SOURCES 0u /* a reconcile may write any source */
#define SEVERAL_SOURCES    2u /* HTTP bodies of several sources share one lease or one block */

/* A request for a lease, as it is sent (little-endian). */
struct trade_lease {
    uint64_t holder;   /* the sender's random id; 0 asks for a barrier without a lease */
    uint32_t serial;   /* counts the sender's requests, so that a delayed one is ignored */
    uint32_t writes;   /* trade_source_hash() of the source that the sender writes */
    uint32_t looks[4]; /* trade_source_hash() of each source that the sender searches */
    uint32_t symbol;   /* the hash of the trades' symbol, or 0 for all symbols */
    uint32_t until_s;  /* the horizon that the trades need (trade_until_s()); 0 for a stream */
    uint16_t first_day, last_day;
    /* Senders with the same value here give a trade the same id, so they are no rivals. It is a
     * trade_format.number or LEASE_COLLECTOR. The value 0 matches no other sender. */
    uint16_t ids;
    /* The sender wants the lease for this many times LEASE_NS. With 0, a busy sender extends the
     * lease that it has, and any other sender gives its lease back. */
    uint8_t periods;
    uint8_t is_busy; /* the sender has batches in flight, so it needs to keep its fence */
};

static_assert(sizeof(struct trade_lease) == 48, "is sent");

/* The leader's table of leases. It is neither stored nor replicated. */
struct trade_leases {
    uint64_t last_fence;
    uint64_t common_horizon_s; /* live trades of all sources must be later than this second */
    uint64_t horizon_s[LEASE_SOURCES]; /* a further horizon for each source, by its hash */
    struct lease_entry {
        struct trade_lease held;                 /* the sender's last request that was granted */
        struct trade_lease asked;                /* the sender's last request, granted or not */
        uint64_t fence;                          /* 0 if the sender holds no lease */
        uint64_t held_until_ns;                  /* after this time, a rival may take the lease */
        uint64_t waits_since_ns, waits_until_ns; /* a denied sender's time in the queue */
    } entry[LEASES_MAX];
};

/* Empties the table for a new leader. The random number keeps its fences apart from those of
 * earlier leaders. Unless the log has no events, it refuses live trades from before unix_ns. */
void trade_leases_init(struct trade_leases *all, uint64_t random, bool has_events,
                       uint64_t unix_ns);
/* Decides a request. Returns the lease's fence, or 0 if the lease is denied or was given back. A
 * busy sender whose lease has ended is denied, because its batches in flight have the old fence. */
uint64_t trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked,
                            uint64_t now_ns);
/* Returns true if a block with this fence may enter the log now (T2, T5). */
bool trade_lease_admits(const struct trade_leases *all, uint64_t fence);

/* Returns a hash of a source's name that has 31 bits and is odd. */
uint32_t trade_source_hash(const void *source, size_t bytes);
/* Returns the horizon for a lease on trades up to last_ms. It stays within a minute of the present,
 * so an old file needs no new lease for each second, and a wrong time cannot keep live trades out
 * for long. */
uint32_t trade_until_s(uint64_t last_ms);
/* Returns the fence for a live batch. All batches of a source that begin in the same second get the
 * same fence, so they can share a block. */
uint64_t trade_fence_live(uint32_t source, uint64_t first_ms);
/* Returns a live fence that the leader refuses whenever it would refuse the live fence a or b. */
uint64_t trade_fence_join(uint64_t a, uint64_t b);

#endif
