/*
 * regions.c - see regions.h.
 */
#include "cluster/node/regions.h"

#include "cluster/raft/consensus.h"

struct question {
    struct cluster *cluster;
    bool may_be_two;
};

static void answer(void *arg)
{
    struct question *q = arg;

    q->may_be_two = !q->cluster->raft_open || region_has_two(q->cluster);
}

bool regions_may_be_two(struct cluster *c)
{
    struct question q = { c, true };

    (void)cluster_call(c, answer, &q);
    return q.may_be_two;
}
