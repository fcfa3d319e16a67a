/*
 * share.h - passes lines of the audit trail to a member whose log has lost their records before it
 * had read them. All nodes make the same lines from a record, so its files end up like the others.
 *
 * Thread:  trail_share_answer() on the cluster thread, which only copies memory. The rest is for
 *          the step of the job that copies the trail.
 * Memory:  the lines of one day, until they are fetched. The asker holds all, up to 512 MiB.
 */
#ifndef SLUICE_AUDIT_TRAIL_SHARE_H
#define SLUICE_AUDIT_TRAIL_SHARE_H

#include "base/job/job.h"
#include "cluster/cluster.h"
#include "audit/trail/files.h"
#include "query/follow/source.h"

/* It begins as zeros, before the cluster starts. */
struct trail_share {
    pthread_mutex_t lock;
    struct job *job; /* is woken to prepare an answer; NULL: there is none now */
    /* This node itself looks for the lines from that record on, or 0. It has the older ones. */
    _Atomic uint64_t lacks;
    enum { SHARE_FREE, SHARE_ASKED, SHARE_READY } state;
    sluice_v1_TrailRequest asked;
    uint64_t used_ns, day;
    int result;
    struct buffer lines;
};

void trail_share_open(struct trail_share *s, struct job *job);
/* As cluster_config.trail. */
int trail_share_answer(void *arg, const sluice_v1_TrailRequest *request, sluice_v1_TrailPage *ret);
/* Reads what was asked for from the files, which have all lines up to this record. */
void trail_share_prepare(struct trail_share *s, struct trail_files *f, bool has_bucket,
                         const struct record_source *log, uint64_t epoch, uint64_t index);
/* Appends all the lines that are asked for to the files, or none. They come from a member that has
 * every day from `whole_day` on. -ENODATA: there is no such member. -EAGAIN: one that may have
 * them cannot tell now. Other errors are those of the files. */
int trail_share_fetch(struct cluster *cluster, struct job *j, struct trail_files *f,
                      const sluice_v1_TrailRequest *request, uint64_t whole_day);

#endif
