/*
 * stub_loan.h - a node copies a stub from another member, if the bucket cannot give it. The stub's
 * times and filters tell which late events and which queries have nothing to do with a lost pack.
 *
 * Errors:  -ENOENT: no member that has answered has such a stub. None is final.
 */
#ifndef SLUICE_CLUSTER_STUB_LOAN_H
#define SLUICE_CLUSTER_STUB_LOAN_H

#include "cluster/cluster.h"

struct disk;
struct node_caller;

/* On the cluster thread. */
void stub_loan_answer(const struct node_caller *to, const sluice_v1_StubRequest *q);
/* For the thread that writes this node's stubs (cluster/disk/stub.h): the one with that record. */
int stub_loan_take(struct cluster *c, struct disk *d, uint64_t index);

#endif
