/*
 * pack_loan.h - the job `copy`, with which a node that fetches the log copies the leader's packs
 * (docs/design/shared-work.md#a-new-node-copies-packs).
 *
 * Thread:  its own, which is c->copy_job. The cluster thread appends each pack.
 * Memory:  up to 17 MiB of the file, and what pack_verify() needs.
 * Errors:  none. The node fetches the records of a pack that it cannot copy.
 */
#ifndef SLUICE_CLUSTER_NODE_PACK_LOAN_H
#define SLUICE_CLUSTER_NODE_PACK_LOAN_H

#include "cluster/core.h"

#define PACK_LOAN_TEMPORARY "copy.tmp"

/* On the cluster thread. Starts the job when a fetch first waits for it. */
void pack_loan_turn(struct cluster *c);

#endif
