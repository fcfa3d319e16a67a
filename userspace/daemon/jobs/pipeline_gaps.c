/*
 * pipeline_gaps.c - the job that writes LOG_GAPS entries. On every node it reports the numbers
 * of batches that brought no new event, and commits the reports of collectors. On the leader it
 * opens the gaps that have waited for gaps.wait_ms. It exists only where anything is tracked.
 *
 * Errors:  an entry that is not committed is tried again. It does no harm if both copies are.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/operate.h"
#include "store/gaps/streams.h"

#define TURN_NS    (50 * NS_PER_MS)
#define ASK_NS     NS_PER_S
#define MESSAGE_NS (10 * NS_PER_S)

struct reporter {
    struct pipeline *p;
    struct worker_range waiting[GAPS_ENTRY_RANGES]; /* from the workers, in their order */
    uint32_t waiting_n;
    uint32_t looked_n; /* of those: the log lacked them a turn ago, too */
    unsigned next_worker;
    struct gaps_entry received, due;
    uint32_t due_n;
    bool has_looked, has_unopened; /* gaps, due or not */
    char error[ADMIN_ERROR_BYTES];
    sluice_v1_GapCounts counts;
    struct worker_report *report; /* that is being answered */
    bool has_news;
};

/* On the cluster thread. Most ranges are second copies, whose first one the log has. */
static void look(void *arg)
{
    struct reporter *r = arg;
    const struct cluster_gaps *g = store_gaps(r->p->store);
    const uint64_t wait_ns = store_settings(r->p->store)->gaps_wait_ms * NS_PER_MS;
    uint32_t kept = 0, looked = 0;

    for (uint32_t i = 0; i < r->waiting_n; i++) {
        if (gaps_has(g, &r->waiting[i].range))
            continue;
        looked += i < r->looked_n;
        r->waiting[kept++] = r->waiting[i];
    }
    r->waiting_n = kept;
    r->looked_n = looked;
    r->has_unopened = gaps_due(g, UINT64_MAX, r->due.range) > 0;
    r->due_n = r->has_unopened ? gaps_due(g, job_unix_ns(&r->p->gaps) - wait_ns, r->due.range) : 0;
    r->counts = g->counts;
}

/* Returns true if the workers may have more. */
static bool collect(struct reporter *r)
{
    for (unsigned i = 0; i < r->p->workers; i++) {
        struct worker *w = r->p->worker[r->next_worker++ % r->p->workers];

        while (r->waiting_n < GAPS_ENTRY_RANGES && worker_take_range(w, &r->waiting[r->waiting_n]))
            r->waiting_n++;
        if (r->waiting_n == GAPS_ENTRY_RANGES)
            return true;
    }
    return false;
}

/* After a failover, the events of which a range had duplicates may be gone. */
static int report_received(struct reporter *r, uint64_t epoch)
{
    uint32_t n = 0;
    int e;

    r->received.head = (struct gaps_head){ .kind = GAPS_RECEIVED, .epoch = epoch };
    for (uint32_t i = 0; i < r->waiting_n; i++) {
        if (r->waiting[i].epoch == 0 || r->waiting[i].epoch == epoch)
            r->received.range[n++] = r->waiting[i].range;
    }
    e = n > 0 ? pipeline_gaps_commit(r->p, &r->received, gaps_entry_bytes(n), ASK_NS, r->error) : 0;
    if (e == 0)
        r->waiting_n = 0;
    return e;
}

static int open_due(struct reporter *r, uint64_t epoch)
{
    static struct report_limit limit;
    const struct block_range *first = &r->due.range[0];
    int e;

    r->due.head = (struct gaps_head){ .kind = GAPS_OPEN, .epoch = epoch };
    e = pipeline_gaps_commit(r->p, &r->due, gaps_entry_bytes(r->due_n), ASK_NS, r->error);
    if (e == 0 && (first->flags & RANGE_STREAM))
        report_every(&limit, MESSAGE_NS, REPORT_WARN, "gap",
                     "a part of the stream '%s' is missing: `sluice gaps` lists all gaps",
                     first->producer);
    else if (e == 0 && first->first == first->last)
        report_every(&limit, MESSAGE_NS, REPORT_WARN, "gap",
                     "the batch %" PRIu64
                     " of the producer '%s' is missing: `sluice gaps` lists all gaps",
                     first->first, first->producer);
    else if (e == 0)
        report_every(&limit, MESSAGE_NS, REPORT_WARN, "gap",
                     "the batches %" PRIu64 " to %" PRIu64
                     " of the producer '%s' are missing: `sluice gaps` lists all gaps",
                     first->first, first->last, first->producer);
    return e;
}

static void tell_limits(const sluice_v1_GapCounts *before, const sluice_v1_GapCounts *now)
{
    static struct report_limit jumps, gaps, runs, streams;

    if (now->streams_untracked > before->streams_untracked)
        report_every(&streams, MESSAGE_NS, REPORT_WARN, "stream_untracked",
                     "'%s' is not tracked, so its losses may go unnoticed", now->untracked_name);
    if (now->jumps > before->jumps)
        report_every(&jumps, MESSAGE_NS, REPORT_WARN, "sequence_jump",
                     "a producer's seq has jumped by more than 2^31, which begins a new run and is "
                     "no gap: see `sluice gaps --runs`");
    if (now->joined > before->joined)
        report_every(&gaps, MESSAGE_NS, REPORT_WARN, "gaps_joined",
                     "there are more than %u gaps, so neighbours are joined: send the batches "
                     "again, or use `sluice gaps accept`",
                     CLUSTER_GAPS_MAX);
    if (now->evicted + now->untracked > before->evicted + before->untracked)
        report_every(&runs, MESSAGE_NS, REPORT_WARN, "too_many_producers",
                     "there are more than %u runs of producers, so not all are tracked: name fewer "
                     "in gaps.producers, or accept old gaps",
                     CLUSTER_RUNS_MAX);
}

/* A range waits for one turn, because this node may not have applied its first copy yet. Returns
 * 1 if there is more to do at once. */
static int turn(struct reporter *r, bool is_last)
{
    const sluice_v1_GapCounts before = r->counts;
    bool more = collect(r), reports;
    struct cluster_status status;
    int e = 0;

    if (cluster_call(r->p->cluster, look, r) < 0)
        return 0;
    if (r->has_looked)
        tell_limits(&before, &r->counts);
    r->has_looked = true;
    reports = r->looked_n > 0 || r->waiting_n == GAPS_ENTRY_RANGES || (is_last && r->waiting_n > 0);
    if (reports || r->due_n > 0) {
        cluster_status(r->p->cluster, &status);
        e = cluster_call(r->p->cluster, look, r); /* what is due has to be of that epoch */
        if (e == 0 && reports)
            e = report_received(r, status.epoch);
        if (e == 0 && r->due_n > 0 && status.state == CLUSTER_LEADER) {
            e = open_due(r, status.epoch);
            more |= r->due_n == GAPS_ENTRY_RANGES;
        }
    }
    r->looked_n = r->waiting_n;
    return e ?: more;
}

/* These two run on the cluster thread. */
static void find_news(void *arg)
{
    struct reporter *r = arg;

    r->has_news =
        streams_keep_news(store_gaps(r->p->store), &r->report->report, job_unix_ns(&r->p->gaps));
}

static void find_gaps(void *arg)
{
    const struct reporter *r = arg;

    streams_gaps(store_gaps(r->p->store), r->report->report.source, job_random(&r->p->gaps),
                 &r->report->answer);
}

static sluice_v1_FeedAnswer_Result commit_report(struct reporter *r)
{
    const sluice_v1_FeedReport *report = &r->report->report;
    const uint64_t epoch = cluster_epoch(r->p->cluster, ASK_NS);

    if (epoch == 0 || report->epoch > epoch)
        return sluice_v1_FeedAnswer_Result_AGAIN;
    if (!cluster_writes(r->p->cluster, PEER_VERSION_STREAMS))
        return sluice_v1_FeedAnswer_Result_UNSUPPORTED;
    if (report->epoch != 0 && report->epoch < epoch)
        return sluice_v1_FeedAnswer_Result_STALE;
    if (cluster_call(r->p->cluster, find_news, r) < 0 ||
        (r->has_news &&
         pipeline_gaps_commit(r->p, &r->received, streams_entry(report, epoch, &r->received),
                              ASK_NS, r->error) < 0))
        return sluice_v1_FeedAnswer_Result_AGAIN;
    (void)cluster_call(r->p->cluster, find_gaps, r);
    return sluice_v1_FeedAnswer_Result_COMMITTED;
}

/* Answers one report of each worker. Returns true if there was any. */
static bool answer_reports(struct reporter *r)
{
    bool any = false;

    for (unsigned i = 0; i < r->p->workers && !job_stops(&r->p->gaps); i++) {
        r->report = worker_report(r->p->worker[i]);
        if (r->report == NULL)
            continue;
        r->report->answer.result = commit_report(r);
        worker_report_done(r->p->worker[i]);
        any = true;
    }
    return any;
}

void pipeline_gaps_on_report(void *arg)
{
    struct pipeline *p = arg;

    if (!atomic_exchange(&p->has_reports, true))
        job_wake(&p->keeper[KEEPER_MAIN]);
    job_wake(&p->gaps);
}

/* Why the log takes no entry is a problem of its own, so the job merely waits. */
static int step(void *arg, struct job *j)
{
    struct reporter *r = arg;
    const int e = turn(r, false);
    const bool has_answered = answer_reports(r);

    if (r->waiting_n > 0 || r->has_unopened)
        job_due(j, job_now_ns(j) + TURN_NS);
    return e < 0 ? job_fail(j, -EAGAIN, "the log takes no entry about gaps: %s", r->error)
                 : e || has_answered;
}

int pipeline_gaps_start(struct pipeline *p)
{
    static const struct job_kind kind = { "gaps",
                                          "gaps_failed",
                                          .events = JOB_ON_LOG | JOB_ON_RANGES,
                                          .pace_ns = TURN_NS,
                                          .retry_ns_min = TURN_NS,
                                          .retry_ns_max = NS_PER_S,
                                          .step = step };
    int e;

    if (p->reporter != NULL || p->gaps_stop ||
        (p->policy->admission.settings.gaps_producers[0] == '\0' &&
         p->config->ingest.feeds.n == 0 && p->multicast == NULL && !atomic_load(&p->has_reports) &&
         !atomic_load(&p->feed_producers.log_has_ranges)))
        return 0;
    p->reporter = calloc(1, sizeof *p->reporter);
    if (p->reporter == NULL)
        return -ENOMEM;
    p->reporter->p = p;
    e = job_start(&p->gaps, &kind, p->reporter);
    if (e < 0) {
        free(p->reporter);
        p->reporter = NULL;
    }
    return e;
}

void pipeline_gaps_stop(struct pipeline *p)
{
    pthread_mutex_lock(&p->policy_lock);
    p->gaps_stop = true;
    pthread_mutex_unlock(&p->policy_lock);
    job_stop(&p->gaps);
    if (p->reporter != NULL)
        (void)turn(p->reporter, true);
    free(p->reporter);
    p->reporter = NULL;
}
