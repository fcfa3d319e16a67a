/*
 * peer_delay.h - judges the link to a member by the round trips of calls, and by TCP's counters.
 * The result is only reported. docs/design/liveness.md has the rules.
 *
 * Thread: the cluster thread.  Memory: one struct peer_delay for each dialled node.
 */
#ifndef SLUICE_CLUSTER_PEER_DELAY_H
#define SLUICE_CLUSTER_PEER_DELAY_H

#include "base/clock.h"
#include "cluster/cluster.h"
#include "net/tcp_totals.h"

#define PEER_DELAY_NS_MAX (30 * NS_PER_S) /* of a timed call; also how long a sample is valid */

struct peers;

struct peer_sample {
    uint64_t at_ns, round_trip_ns;
    bool is_busy;        /* a disk or the load may have caused the delay */
    uint64_t connection; /* identifies the connection to which the following totals belong */
    struct tcp_totals tcp;
};

struct peer_delay {
    struct cluster *c;
    uint64_t called_ns; /* when the timed call began; 0: none is under way */
    struct peer_sample last;
    uint64_t score_ns;
    uint64_t round_trip_ns; /* of the last bad sample */
    double packets, lost;   /* recent counts, in which older samples weigh less */
    bool is_sick;
};

/* Returns NULL for an unknown node. The result outlives all calls to that node. */
struct peer_delay *peer_delay_of(struct peers *p, uint16_t node);
/* Takes a sample, because the timed call has been answered. d is from peer_delay_of(). */
void peer_delay_measure(struct peer_delay *d, bool is_busy);
void peer_delay_add(struct peer_delay *d, const struct peer_sample *s);

/* Describes the sick link with the longest delay, and returns false if there is none. For a node
 * that hears no leader, half the usual score is enough. p may be NULL. */
bool peer_delay_describe(const struct peers *p, bool lacks_leader, char ret[CLUSTER_DELAY_BYTES]);

#endif
