/*
 * news.h - wakes the jobs that wait for the log (JOB_ON_LOG), after a node's turns.
 *
 * Thread:  the node's.
 */
#ifndef SLUICE_CLUSTER_NODE_NEWS_H
#define SLUICE_CLUSTER_NODE_NEWS_H

#include "cluster/cluster.h"

/* What JOB_ON_LOG tells of. */
struct log_news {
    uint64_t commit, applied, persisted, history, first, first_kept, first_local, base, region;
    uint64_t segment, repaired, state, leader, writes, lacks_room, day;
};

/* Wakes them if anything differs from *told, which it updates. */
void news_tell(struct cluster *c, enum cluster_state state, struct log_news *told);

#endif
