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

#endif
