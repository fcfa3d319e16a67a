/*
 * pipeline_burst.c - the job that pauses other jobs in a burst, slows producers while those jobs
 * are behind, and indexes new records while somebody is querying (docs/design/bursts.md). It
 * collects the facts for burst_decide(). While the log grows slowly and nobody queries, a look
 * reads no file.
 */
#include <stdlib.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "base/job/budget.h"
#include "base/job/burst.h"
#include "base/job/disturb.h"
#include "base/job/pause.h"
#include "base/thread/step_back.h"
#include "daemon/state/operate.h"
#include "doctor/cores.h"
#include "doctor/memory.h"
#include "query/engine/keep_up.h"
#include "query/index/handover.h"

#define LOOK_NS  (100 * NS_PER_MS)
#define GRANT_NS NS_PER_S /* a pause ends so long after the last look */
/* Queries must still be answered at the end of a pause. */
#define BACKLOG_BYTES_MAX (PARTS_WITHOUT_BYTES_MAX / 4 * 3)
#define SPARE_BYTES       (2ull << 30) /* a pause needs so much above log.disk_free_bytes_min */
#define UNSAVED_BYTES_MAX (512u << 20) /* of indexes that wait for the job `index` */
#define NOT_COUNTED       UINT64_MAX

/* Both are NOT_COUNTED while the load is light. */
struct datagram_counts {
    uint64_t seen;
    uint64_t lost; /* because the workers did not take them in time */
};

struct burst_watch {
    struct job job;
    struct burst burst;
    struct cores cores;
    struct cores_sample sample;       /* of the last look; zeros if it took none */
    uint64_t looked_ns, given_bytes;  /* at the last look */
    uint64_t opened_index;            /* the commit index when the state became BURST_OPEN */
    uint64_t fitting_bytes;           /* the largest backlog that the node's memory allows */
    struct datagram_counts datagrams; /* at the last look */
    bool has_stepped_back;
    bool sheds; /* the queries' memory is still to be freed */
};

/* The queries after a pause index the backlog in memory, and can take about as many bytes as it
 * has. They may fill half of the memory that the configuration leaves free. */
static uint64_t backlog_that_fits(const struct config *config)
{
    struct memory_limit limit;
    struct memory_need need;

    memory_limit_of(config, &limit);
    memory_need(config, limit.bytes, &need);
    need.full += memory_for_log_cache(config, limit.bytes);
    return (limit.bytes - MIN(need.full, limit.bytes)) / 2;
}

/* A backlog counts only events, but queries and retention count the bytes of segments. So the limit
 * leaves room for the header and the padding of each record since the pause began. */
static uint64_t backlog_bytes_max(struct pipeline *p, uint64_t records)
{
    uint64_t bytes = BACKLOG_BYTES_MAX - MIN(p->config->log.segment_bytes, BACKLOG_BYTES_MAX);
    uint64_t kept_bytes;

    pthread_mutex_lock(&p->policy_lock);
    kept_bytes = p->policy->admission.settings.retention_bytes;
    pthread_mutex_unlock(&p->policy_lock);
    if (!disturb_feigns_burst())
        bytes = MIN(bytes, p->burst_watch->fitting_bytes);
    if (kept_bytes > 0)
        bytes = MIN(bytes, kept_bytes / 4);
    return bytes - MIN(records * (LOG_HEADER_BYTES + LOG_ALIGN), bytes);
}

/* The records since the pause began. A failover may have cut the log meanwhile. */
static uint64_t count_records(const struct burst_watch *w, uint64_t index)
{
    return w->burst.state == BURST_OPEN ? index - MIN(w->opened_index, index) : 0;
}

static bool disk_is_short(const struct pipeline *p)
{
    struct statvfs v;

    return statvfs(p->log_dir, &v) < 0 ||
           (uint64_t)v.f_bavail * v.f_frsize < p->config->log.disk_free_bytes_min + SPARE_BYTES;
}

/* The signer reads no further than the tree, and nothing before the tree has found its place. */
static bool signer_waits(struct pipeline *p)
{
    const uint64_t awaited = cluster_hurried(p->cluster, CLUSTER_HURRY_SIGNER);
    struct frontier f;

    if (pipeline_wants_tree(p) == SETTINGS_PACKS_OFF)
        return false;
    return tree_now(p->tree, &f) < 0 || f.index < awaited || f.index < jobs_signed_index();
}

static struct datagram_counts count_datagrams(struct pipeline *p)
{
    struct ledger l;
    uint64_t n;

    pipeline_ledger(p, &l, NULL);
    n = l.datagram_drop[DROP_KERNEL] + l.datagram_drop[DROP_FILL_EMPTY];
    for (unsigned c = 0; c < LEDGER_CLASSES; c++)
        n += l.datagram_drop[DROP_OVERLOAD_0 + c] + l.datagram_drop[DROP_RING_FULL_0 + c];
    return (struct datagram_counts){ l.datagrams_seen, n };
}

static void measure(struct pipeline *p, struct burst_facts *f)
{
    struct burst_watch *w = p->burst_watch;
    const uint64_t span_ms = (f->now_ns - w->looked_ns) / NS_PER_MS;
    struct cores_sample sample = { 0 };
    struct datagram_counts datagrams = { NOT_COUNTED, NOT_COUNTED };

    f->bytes_per_s = (f->given_bytes - w->given_bytes) * 1000 / MAX(span_ms, 1);
    if (f->bytes_per_s >= BURST_BYTES_PER_S || w->burst.pauses) {
        cores_sample(&w->cores, &sample);
        f->cores = sample.cores;
        f->idle_cores = cores_idle(&w->sample, &sample);
        f->disk_is_short = disk_is_short(p);
        datagrams = count_datagrams(p);
    }
    f->loses_datagrams = datagrams.lost != NOT_COUNTED && datagrams.lost > w->datagrams.lost;
    if (datagrams.seen != NOT_COUNTED && datagrams.seen > w->datagrams.seen)
        f->datagrams_per_s = (datagrams.seen - w->datagrams.seen) * 1000 / MAX(span_ms, 1);
    w->datagrams = datagrams;
    w->sample = sample;
    w->looked_ns = f->now_ns;
    w->given_bytes = f->given_bytes;
}

/* Indexes the new records, or ends the watch. Returns whether that is done. This job does it
 * because it has the workers' share of the CPU, which the job `index` may be unable to get back. */
static bool keep_up(struct pipeline *p, struct job *j)
{
    struct burst_watch *w = p->burst_watch;

    if (!w->burst.keeps_up)
        return parts_unwatch(p->parts);
    if (!w->has_stepped_back) /* the same share, but threads with receipts to send go first */
        step_back_to(getpriority(PRIO_PROCESS, 0));
    w->has_stepped_back = true;
    parts_follow(p->parts, cluster_history(p->cluster));
    return parts_keep_up(p->parts, cluster_commit_index(p->cluster), &j->thread.stop);
}

/* Keeping up holds the runs and the finished index of a segment beside its build. It reserves
 * nothing, so it ends when another build would not fit. */
static bool memory_is_short(const struct pipeline *p)
{
    return budget_is_tight() || budget_is_spent(budget_index_bytes()) ||
           handover_bytes() > UNSAVED_BYTES_MAX ||
           handover_bytes() + p->config->log.segment_bytes / 2 > p->burst_watch->fitting_bytes;
}

/* Frees what the queries keep in memory, if a task has lacked some. */
static void relieve_shortage(struct pipeline *p, struct job *j)
{
    struct burst_watch *w = p->burst_watch;

    w->sheds |= budget_take_shortage();
    if (w->sheds)
        w->sheds = !parts_shed(p->parts);
    if (w->sheds)
        job_due(j, job_now_ns(j) + LOOK_NS);
}

static int step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    struct burst_watch *w = p->burst_watch;
    const bool is_feigned = disturb_feigns_burst();
    const uint64_t index = cluster_commit_index(p->cluster);
    const uint64_t watched_ns = parts_watched_ns(p->parts);
    struct burst_facts f = { .now_ns = is_feigned ? w->looked_ns : job_now_ns(j),
                             .given_bytes = jobs_given_bytes(),
                             .backlog_bytes = jobs_backlog_bytes(),
                             .backlog_bytes_max = backlog_bytes_max(p, count_records(w, index)),
                             .pacing_bytes = is_feigned ? 0 : jobs_pacing_bytes(),
                             .is_demanded = jobs_take_demand(),
                             .signer_waits = signer_waits(p) };
    bool pauses;

    f.is_watched = watched_ns != 0 && job_now_ns(j) < watched_ns + BURST_WATCH_NS;
    relieve_shortage(p, j);
    f.memory_is_short = f.is_watched && memory_is_short(p);
    if (is_feigned) {
        f.bytes_per_s = BURST_BYTES_PER_S;
        f.datagrams_per_s = BURST_DATAGRAMS_PER_S;
    } else {
        measure(p, &f);
    }
    if (w->burst.state != BURST_OPEN)
        w->opened_index = index;
    pauses = burst_decide(&w->burst, &f);
    jobs_pause_until(!pauses ? 0 : is_feigned ? THREAD_FOREVER : f.now_ns + GRANT_NS);
    jobs_pace_until(w->burst.paces ? f.now_ns + GRANT_NS : 0,
                    w->burst.paced_per_s / MAX(p->workers, 1));
    if (w->burst.hurries)
        jobs_hurry("index");
    if (pauses || w->burst.paces || is_feigned)
        job_due(j, job_now_ns(j) + LOOK_NS);
    /* The usual pace counts from the end of a step, so it would add to the backlog. */
    if (w->burst.keeps_up && f.bytes_per_s >= BURST_BYTES_PER_S)
        job_due(j, job_now_ns(j) + LOOK_NS);
    if (watched_ns != 0)
        job_due(j, keep_up(p, j) ? watched_ns + BURST_WATCH_NS : job_now_ns(j) + LOOK_NS);
    return 0;
}

int pipeline_burst_start(struct pipeline *p)
{
    static const struct job_kind kind = {
        .name = "burst",
        .report = "bursts_not_watched",
        .events = JOB_ON_LOG,
        .pace_ns = LOOK_NS,
        .retry_ns_min = NS_PER_S,
        .retry_ns_max = NS_PER_S,
        .step = step,
    };
    struct burst_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return -ENOMEM;
    cores_init(&w->cores, "");
    w->fitting_bytes = backlog_that_fits(p->config);
    w->datagrams = (struct datagram_counts){ NOT_COUNTED, NOT_COUNTED };
    p->burst_watch = w;
    return job_start(&w->job, &kind, p);
}

void pipeline_burst_stop(struct pipeline *p)
{
    if (p->burst_watch == NULL)
        return;
    job_stop(&p->burst_watch->job);
    jobs_pause_until(0);
    jobs_pace_until(0, 0);
    free(p->burst_watch);
    p->burst_watch = NULL;
}
