/*
 * loads.h - the cluster's records of loaded files (docs/design/loads.md#the-guard).
 *
 * A LOG_POSITIONS carries them. A record replaces the one with its run, file and source that has
 * the same part, or the part 0. A closed record with the part 0 only removes. If the table is full,
 * the oldest record makes room.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_STATE_LOADS_H
#define SLUICE_STORE_STATE_LOADS_H

#include "cluster/cluster.h"

/* Returns the size of a LOG_POSITIONS with these records and spans, or 0 without room. */
size_t loads_encode(uint64_t epoch, const sluice_v1_LoadQuestion *q, uint8_t *to, size_t room);
/* Applies a committed LOG_POSITIONS, and skips what it cannot read. */
void loads_apply(struct cluster_loads *t, const struct log_record *r, const void *payload);
void loads_copy(struct cluster_loads *to, const struct cluster_loads *from);

#endif
