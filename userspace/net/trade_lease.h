/*
 * trade_lease.h - keeps two senders from storing one trade between their questions (known_trades.h)
 * and their receipts.
 *
 * The leader grants a lease with a barrier for the questions, and with a new number, its fence.
 * Batches carry the fence into their block. When the leader admits the block, it refuses it as
 * TRADES_UNCHECKED if that lease has ended. A rival's lease ends it, and a new leader knows none.
 * So the barrier covers all that earlier holders will ever store. Times only decide whose turn it
 * is: rivals are served in the order of their asking.
 *
 * A node may take one lease for the HTTP bodies of several sources. That is a rival in all sources,
 * so it never waits for its turn: the node then asks for each source.
 *
 * Live trades are sent without a question. Their fence names their source and their first second.
 * The leader refuses them if it has granted a lease for trades of that second or a later one, or if
 * an earlier leader may have. Their sender then asks like any other.
 *
 * Thread:  the cluster's.
 */
#ifndef SLUICE_NET_TRADE_LEASE_H
#define SLUICE_NET_TRADE_LEASE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/clock.h"

#define LEASE_NS        (3 * NS_PER_S) /* rivals wait so long for a silent holder */
#define LEASE_TIMES_MAX 32u            /* for one whose searches take long */
#define LEASES_MAX      256u           /* further senders wait */
#define LEASE_SOURCES   256u           /* sources that share a place cause needless questions */
#define LEASE_COLLECTOR UINT16_MAX     /* as `ids` */
#define SEVERAL_SOURCES 2u             /* as `writes`, or in a live fence; no hash is even */
#define FENCE_LEASED    (1ull << 63)   /* lower ones are of trade_fence_live() */

/* A request, little-endian. Without `takes` it extends a busy lease, and ends an idle one. */
struct trade_lease {
    uint64_t holder;           /* random; 0 asks only for a barrier */
    uint32_t serial;           /* an overtaken request changes nothing */
    uint32_t writes, looks[4]; /* trade_source_hash(); a node's own lease has 0, for all */
    uint32_t symbol;           /* a hash, or 0 for all */
    uint32_t until_s;          /* trade_until_s(); 0: it has only a stream's trades */
    uint16_t first_day, last_day;
    uint16_t ids;    /* senders that agree in it make the same ids, unless it is 0 */
    uint8_t takes;   /* for so many times LEASE_NS */
    uint8_t is_busy; /* it keeps its fence for batches in flight, and may only grow */
};

_Static_assert(sizeof(struct trade_lease) == 48, "is sent");

/* It begins as zeros, a random last_fence, and all_until_s. */
struct trade_leases {
    uint64_t last_fence;
    uint64_t all_until_s, until_s[LEASE_SOURCES]; /* live trades have to be later */
    struct lease_entry {
        struct trade_lease held, asked;
        uint64_t fence;         /* 0: none is held */
        uint64_t held_until_ns; /* after it, the lease lasts until a rival comes */
        uint64_t waits_since_ns, waits_until_ns;
    } entry[LEASES_MAX];
};

/* Returns the lease's fence, or 0 if it is denied. A busy one is denied if it has ever ended. */
uint64_t trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked,
                            uint64_t now_ns);
bool trade_lease_admits(const struct trade_leases *all, uint64_t fence);

/* It has 31 bits, and is odd. */
uint32_t trade_source_hash(const void *source, size_t bytes);
/* For a lease under which trades up to this time are stored. */
uint32_t trade_until_s(uint64_t last_ms);
/* The same for all batches of a source in one second, so that they can share a block. */
uint64_t trade_fence_live(uint32_t source, uint64_t first_ms);
/* A live fence that is refused whenever one of these two is. */
uint64_t trade_fence_join(uint64_t a, uint64_t b);

#endif
