/*
 * epoch.h - how far a restore moves the epoch, and how readers tell it from a failover by that.
 *
 * A failover takes one of the next two epochs. A restore skips EPOCH_RESTORE_GAP epochs, which are
 * left to the failovers of the old cluster, and draws one of the EPOCH_RESTORE_SPAN after them.
 * Half of these belong to its region, so two restores draw the same epoch once in 2^29 times. The
 * span is no wider so that terms stay below 2^53, which every reader of JSON can hold, even after
 * seven restores in a row.
 */
#ifndef SLUICE_CLUSTER_LOG_EPOCH_H
#define SLUICE_CLUSTER_LOG_EPOCH_H

#include <stdint.h>

#define EPOCH_RESTORE_GAP  (1ull << 20)
#define EPOCH_RESTORE_SPAN (1ull << 30)

/* Are two epochs further apart than failovers take a cluster? The limit is well below the gap, so
 * that two restores of one backup are recognized, too. */
static inline bool epoch_restore_between(uint64_t a, uint64_t b)
{
    return (a > b ? a - b : b - a) >= 4096;
}

#endif
