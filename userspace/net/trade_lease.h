/*
 * trade_lease.h - keeps two senders from storing one trade between their questions (known_trades.h)
 * and their receipts.
 *
 * A sender writes batches only for LEASE_SEND_NS after it has asked for its lease. The leader keeps
 * rivals out for LEASE_DRAIN_NS longer, and serves them in the order of their asking. It has the
 * leases only in memory, so a new leader first lets those of the last one run out.
 *
 * Thread:  the cluster's.
 */
#ifndef SLUICE_NET_TRADE_LEASE_H
#define SLUICE_NET_TRADE_LEASE_H

#include <stdbool.h>

#include "base/clock.h"

#define LEASE_SEND_NS  (3 * NS_PER_S)
#define LEASE_DRAIN_NS (6 * NS_PER_S) /* a follower may try for 5 s to forward a block */
#define LEASES_MAX     256u           /* further senders wait */

/* A request, little-endian. Without `takes` it extends a busy lease, and ends an idle one. */
struct trade_lease {
    uint64_t holder;           /* random; 0 asks only for a barrier */
    uint32_t serial;           /* an overtaken request changes nothing */
    uint32_t writes, looks[4]; /* hashes of sources; the node fills in those of the question */
    uint32_t symbol;           /* a hash, or 0 for all */
    uint32_t ids;              /* senders that agree in it make the same ids, unless it is 0 */
    uint16_t first_day, last_day;
    uint16_t takes, is_busy; /* busy: trades of this lease may still be stored */
};

_Static_assert(sizeof(struct trade_lease) == 48, "is sent");

struct trade_leases {
    uint64_t genesis_term, opens_ns;
    struct lease_entry {
        struct trade_lease held, asked;
        uint64_t held_until_ns; /* after it, the lease lasts until a rival comes; 0: none is held */
        uint64_t waits_since_ns, waits_until_ns;
    } entry[LEASES_MAX];
};

/* Returns true if the asker holds the lease now; if it is busy, also that it never lost it. */
bool trade_lease_decide(struct trade_leases *all, const struct trade_lease *asked, uint64_t now_ns);

#endif
