/*
 * lease.h - the job `lease`, which asks the leader who writes the table
 * (docs/design/shared-work.md#who-writes-the-table). It is apart from the job `table`, because a
 * request to the bucket may take longer than a lease.
 *
 * Thread:  its own. The functions are for the job `table`, unless they say otherwise.
 * Errors:  none. Without an answer, the lease ends.
 */
#ifndef SLUICE_TABLE_LEASE_H
#define SLUICE_TABLE_LEASE_H

#include "base/job/job.h"
#include "cluster/cluster.h"
#include "proto/admin.pb.h"

/* The job `table` reports this state to the leader with each offer. */
struct lease_report {
    uint64_t term, history; /* for which the rest holds */
    uint64_t place;         /* as in sluice.v1.TableOffer, like the next four */
    uint64_t needs;
    bool has_seen, has_crashed, fails;
    bool has_written;             /* in its last step, so the status is a writer's */
    sluice_v1_TableStatus status; /* with behind_ns as the Unix time since when it is behind */
};

/* The leader has sent this answer to the node's offer in the present term. */
struct lease_answer {
    uint64_t term, history;
    uint64_t number;       /* as in sluice.v1.TableGrant, like the next five */
    uint64_t commit_index; /* when this node got the lease */
    uint64_t awaited, rebuild_requests, needs;
    uint16_t writer;
    bool has_seen;
};

struct lease {
    struct cluster *cluster;
    struct job job;
    const char *log_dir;               /* set by the owner */
    struct job *table_job;             /* is woken by each new answer */
    _Atomic bool is_over;              /* the node has no lease: a `stop` for calls to the bucket */
    _Atomic uint64_t rebuild_requests; /* any thread adds one, and wakes the job */

    /* The job's. */
    uint64_t risk_origin, origin_due_ns;
    uint64_t table_beats, looked_ns; /* at the last step */

    /* With job.thread.lock. */
    uint64_t silent_ns;    /* for so long, the job `table` has made no progress when it had to */
    uint64_t unwritten_ns; /* since then, this node leads and finds no writer; 0: it is not so */
    uint64_t lag_index, lag_unix_ns; /* since then, a table at that position lacks an event */
    struct lease_report report;
    struct lease_answer answer;
    uint64_t until_ns;
    bool is_in_any_step, is_in_step; /* the latter: one that began with a lease */
    bool has_other_status;
    bool is_withheld;                   /* the leader's last answer named no writer */
    sluice_v1_TableStatus other_status; /* at the leader: of the follower that writes */
};

/* The lease begins as zeros, with is_over set, and the job `table` may use it already. */
int lease_start(struct lease *l, struct cluster *cluster, struct job *table_job);
void lease_stop(struct lease *l); /* any thread */

/* Returns whether the node may write. Each call is followed by lease_end_step(). */
bool lease_begin_step(struct lease *l, struct lease_answer *ret);
void lease_end_step(struct lease *l, const struct lease_report *report);

/* What the lease knows beyond this node's own writer. */
struct lease_view {
    uint16_t writer;              /* 0: not known */
    bool has_status;              /* this node leads, and a follower writes */
    sluice_v1_TableStatus status; /* that follower's, as in struct lease_report */
    bool is_withheld;             /* the leader names no writer at present */
    bool lacks_writer;            /* for some time, no node has been able to write */
    uint64_t
        behind_since_ns; /* Unix time when this node saw an event that the table lacks; 0: none */
};

void lease_view(struct lease *l, struct lease_view *ret); /* any thread */
/* Has the node applied an event behind this position of the table? */
bool lease_is_behind(const struct lease *l, const struct cluster_status *node, uint64_t index);

#endif
