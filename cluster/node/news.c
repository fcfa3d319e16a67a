/*
 * news.c - compares the node's log with what the jobs were last told.
 */
#include "cluster/node/news.h"

#include <string.h>

#include "base/job/job.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/repair.h"

void news_tell(struct cluster *c, enum cluster_state state, struct log_news *told)
{
    struct log_news now = { .state = state };

    if (c->log != NULL && c->raft_open)
        now = (struct log_news){ cluster_commit_index(c),     c->applied_index,
                                 log_persisted_index(c->log), cluster_history(c),
                                 cluster_first_index(c),      c->engine->forget.archived_told,
                                 log_first_index(c->log),     c->config.log.base.index,
                                 c->engine->region.index,     log_segment_first(c->log),
                                 c->repair->segments,         state,
                                 consensus_leader(c),         c->writes,
                                 forget_lacks_room(c),        .day = 0 };
    if (c->app.time_ns != NULL)
        now.day = *c->app.time_ns / (86400 * NS_PER_S);
    if (memcmp(&now, told, sizeof now) == 0)
        return;
    *told = now;
    jobs_tell(JOB_ON_LOG);
}
