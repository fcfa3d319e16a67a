/*
 * expire.h - drops the gaps among events that retention has removed (docs/design/gap-tables.md).
 *
 * The log has no record from before removed_ns.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_GAPS_EXPIRE_H
#define SLUICE_STORE_GAPS_EXPIRE_H

#include "cluster/gaps.h"

/* Is a table half full? Until then old gaps stay, as an operator may not have seen them yet. */
bool gaps_want_room(const struct cluster_gaps *g);
/* Would a GAPS_EXPIRE drop a gap, or let a stream of a wide table give way? */
bool gaps_expire_is_due(const struct cluster_gaps *g, uint64_t removed_ns);
/* Applies a GAPS_EXPIRE. */
void gaps_expire(struct cluster_gaps *g, uint64_t removed_ns);

#endif
