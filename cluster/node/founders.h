/*
 * founders.h - lets waiting nodes form their cluster without an operator (bootstrap.c).
 *
 * Thread: any but the cluster's. The calls wait, until cluster_interrupt() at most.
 */
#ifndef SLUICE_CLUSTER_FOUNDERS_H
#define SLUICE_CLUSTER_FOUNDERS_H

#include "cluster/cluster.h"

enum found_mode {
    FOUND_ORDERED, /* by an operator: cluster_found() */
    FOUND_LOOK,    /* only asks whether all nodes are up and empty */
    FOUND_BEGIN,   /* and if so, begins the cluster, provided that this node has the lowest id */
};

/* Takes the members as cluster_found() does. Returns 0, or a negative errno and what the node waits
 * for. */
int found_try(struct cluster *c, enum found_mode mode, const sluice_v1_Member *member,
              unsigned members, char sentence[LOG_ERROR_BYTES]);
/* Shows this sentence in the node's status while it waits, and logs it if it is new. */
void found_note(struct cluster *c, const char *sentence);

#endif
