/*
 * genesis.h - reads the genesis from the log. A member that starts without a checkpoint does not
 * apply it until a leader says what is committed.
 *
 * Thread:  the cluster thread's.
 */
#ifndef SLUICE_CLUSTER_GENESIS_H
#define SLUICE_CLUSTER_GENESIS_H

#include "cluster/core.h"

/* Returns the index of the genesis, or 0 if it cannot be read. */
uint64_t genesis_read(struct cluster *c, sluice_v1_Genesis *ret);

#endif
