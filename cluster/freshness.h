/*
 * freshness.h - how current this node's log is, for the heartbeats of readers.
 *
 * Thread:  any. Nothing here waits for the cluster thread. Times are monotonic.
 */
#ifndef SLUICE_CLUSTER_FRESHNESS_H
#define SLUICE_CLUSTER_FRESHNESS_H

#include "cluster/cluster.h"
#include "proto/wire.pb.h"

sluice_v1_Freshness freshness_of_link(struct cluster_link *link, uint64_t now_ns);
sluice_v1_Freshness freshness_of_cluster(const struct cluster *c, uint64_t now_ns);

/* As cluster_knows_types(), now. */
bool freshness_has_types(const struct cluster *c);

/* The last record that a failover surely keeps. UINT64_MAX: there is no region to fail over to. */
uint64_t freshness_safe_index(const struct cluster *c);

#endif
