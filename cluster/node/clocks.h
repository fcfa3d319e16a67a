/*
 * clocks.h - asks the other members what their clocks show, for raft/log_time.h. It asks for their
 * status, which all releases answer. The same calls measure the links for peers/peer_delay.h,
 * show raft/lag.c how far this node is behind after a silence, and renew the lease of type_lease.h.
 *
 * Thread: the node's.  Errors: a member that does not answer is asked again.
 */
#ifndef SLUICE_CLUSTER_CLOCKS_H
#define SLUICE_CLUSTER_CLOCKS_H

#include "cluster/core.h"

/* Returns the number of members that it has asked. */
int clocks_turn(struct cluster *c, uint64_t now_ns);

#endif
