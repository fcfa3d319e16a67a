/*
 * type_lease.h - the time until which this node surely has every acknowledged change of a schema or
 * of a type's name (docs/design/schemas.md#a-node-that-lags). The answers to the calls of clocks.c
 * renew it, and the workers read it in cluster_common.types_until_ns.
 *
 * Thread: the node's.  Memory: struct type_lease, in the engine.
 */
#ifndef SLUICE_CLUSTER_TYPE_LEASE_H
#define SLUICE_CLUSTER_TYPE_LEASE_H

#include "cluster/core.h"

/* A member has answered a call that was made at called_ns. */
void type_lease_note(struct cluster *c, const sluice_v1_NodeStatus *s, uint64_t called_ns);
void type_lease_turn(struct cluster *c, uint64_t now_ns);
/* Does this node know a leader, but has no lease? */
bool type_lease_is_wanted(const struct cluster *c, uint64_t now_ns);
/* Has this member not answered in the present term yet? */
bool type_lease_awaits(const struct cluster *c, uint16_t node);

#endif
