/*
 * sieve.h - before failover/reconcile.c offers a block with trades, the app finds those that the
 * log has under other ids.
 */
#ifndef SLUICE_CLUSTER_SIEVE_H
#define SLUICE_CLUSTER_SIEVE_H

#include "cluster/log/block.h"

struct cluster;

/* It lasts for one file, and begins as zeros and `first`. */
struct sifting {
    uint64_t first;                    /* the index at which the file was cut from the log */
    uint64_t last;                     /* the last entry that has any of it by now */
    uint64_t barrier, fence, taken_ns; /* of its lease; these and the rest are the app's */
    void *taken;                       /* a tree of tsearch(); the cluster frees it and its keys */
    bool has_failed;
};

struct sieve {
    /* Runs on a thread of its own, one at a time, and may wait. It gives VERDICT_DUPLICATE to such
     * trades, and VERDICT_CONFLICT to those that have to stay in the file. If it has looked for
     * any, the block gets a fence (net/trade_lease.h), and is answered before the next comes. */
    void (*sift)(struct sieve *s, struct sifting *file, struct block *b);
};

/* Borrows the sieve until cluster_halt(). A node that has leases reconciles only with one. */
void cluster_set_sieve(struct cluster *c, struct sieve *s);

#endif
