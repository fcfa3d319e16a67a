/*
 * followed.h - the packs in the bucket whose hash chain this node has just followed, for the
 * members that are about to free them (docs/design/shared-work.md#who-follows-the-hash-chain).
 *
 * A pack is a hash of its bucket, name and size, and never 0.
 *
 * Thread:  the archiver's, except for followed_answer().
 */
#ifndef SLUICE_CLUSTER_NODE_FOLLOWED_H
#define SLUICE_CLUSTER_NODE_FOLLOWED_H

#include "base/clock.h"
#include "cluster/cluster.h"

#define FOLLOWED_NS    (15 * NS_PER_S) /* for so long, a node vouches for a pack */
#define FOLLOWED_PACKS 64u

/* Under the cluster's lock. */
struct followed {
    struct {
        uint64_t pack, at_ns;
    } ring[FOLLOWED_PACKS];
    unsigned next;
    uint64_t wanted; /* the last one that a member has asked for in vain; 0: none */
};

void followed_note(struct cluster *c, uint64_t pack);
/* Returns the pack that a member waits for, or 0. With `takes`, the next call returns 0. A new one
 * is told as JOB_ON_LOG. */
uint64_t followed_wanted(struct cluster *c, bool takes);
/* Returns 1 if that member has followed the chain, 0 if it is to do so now, or the errors of
 * cluster_ask_node(). */
int followed_ask(struct cluster *c, uint16_t node, uint64_t pack);

/* On the cluster thread. */
struct node_caller;
void followed_answer(const struct node_caller *to, uint64_t pack);

#endif
