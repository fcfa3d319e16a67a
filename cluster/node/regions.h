/*
 * regions.h - tells other threads whether the cluster spans two regions.
 */
#ifndef SLUICE_CLUSTER_REGIONS_H
#define SLUICE_CLUSTER_REGIONS_H

#include "cluster/cluster.h"

/* Returns false only if all members are known to be in one region. Waits for the cluster thread. */
bool regions_may_be_two(struct cluster *c);

#endif
