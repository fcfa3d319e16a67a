/*
 * table_lease.h - the leader's choice of the node that writes the table
 * (docs/design/shared-work.md#who-writes-the-table). Each member's side is table/lease.h.
 *
 * Thread:  the cluster thread.
 */
#ifndef SLUICE_CLUSTER_NODE_TABLE_LEASE_H
#define SLUICE_CLUSTER_NODE_TABLE_LEASE_H

#include "base/clock.h"
#include "cluster/cluster.h"

#define TABLE_LEASE_NS (4 * NS_PER_S)

/* The leader keeps this record of each member during a term. Times are monotonic. */
struct table_candidate {
    uint16_t node; /* 0: the place is free */
    bool has_seen, has_crashed;
    uint64_t place, rebuild_requests;      /* as in its last offer */
    uint64_t offered_ns;                   /* 0: it has made none */
    uint64_t writes_until_ns;              /* T1: it may be writing until then */
    uint64_t passed_until_ns;              /* after a problem */
    uint64_t risk_origin, origin_until_ns; /* T4: the former counts until then */
};

struct table_lease {
    uint64_t term;
    struct table_candidate candidate[2 * CLUSTER_MEMBERS_MAX]; /* with those that were replaced */
    uint16_t holder;                                           /* of the last lease; 0: none */
    uint64_t number;                                           /* of its leases */
    sluice_v1_TableOffer report;                               /* its last offer */
    uint64_t needs;              /* the last one that a holder has reported */
    uint64_t strangers_until_ns; /* a former member may be writing until then */
    uint64_t kept_until_ns;      /* after a follower's problem, the leader writes until then */
    uint64_t stuck_ns; /* since then, the leader has the lease and cannot write; 0: not so */
};

struct node_caller;
void table_lease_answer(const struct node_caller *to, const sluice_v1_TableOffer *offer);

#endif
