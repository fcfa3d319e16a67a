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
#include "ingest/spill/spill.h"
#include "store/gaps/reopen.h"
#include "store/gaps/runs.h"
#include "store/gaps/streams.h"

#define TURN_NS       (50 * NS_PER_MS)
#define ASK_NS        NS_PER_S
#define MESSAGE_NS    (10 * NS_PER_S)
#define ROUND_REPORTS 256u
#define RESULT(name)  sluice_v1_FeedAnswer_Result_##name

struct reporter {
    struct pipeline *p;
    struct worker_range waiting[GAPS_ENTRY_RANGES]; /* from the workers, in their order */
    uint32_t waiting_n;
    uint32_t looked_n; /* of those: the log lacked them a turn ago, too */
    unsigned next_worker;
    struct gaps_entry received, due;
    uint32_t due_n;
    bool has_looked, has_unopened; /* gaps, due or not */
    bool had_idle_run;             /* when a run was last evicted */
    char error[ADMIN_ERROR_BYTES];
    sluice_v1_GapCounts counts;
    uint64_t first;                              /* where the log began in the last step */
    struct worker_report *report[ROUND_REPORTS]; /* that are being answered */
    uint32_t reports_n, packed_n, answered_n;
    size_t packed_bytes; /* in `received` */
};

/* Senders with random names leave idle runs behind, whose eviction is no sign of a full table. */
static bool has_idle_run(const struct cluster_gaps *g, uint64_t now_ns)
{
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (run->unit == GAPS_BATCHES && !runs_is_in_use(g, run, now_ns))
            return true;
    }
    return false;
}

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
    if (g->counts.evicted > r->counts.evicted)
        r->had_idle_run = has_idle_run(g, job_unix_ns(&r->p->gaps));
    r->counts = g->counts;
}

static bool is_of_heartbeats(const struct worker_range *x)
{
    return x->epoch == 0 && x->range.latest_ns == 0 && gaps_range_is_good(&x->range);
}

/* Adds the range. A heartbeat extends its producer's last range if it can, so that those of a long
 * outage do not fill the workers' queues. An idle sender may also repeat its last heartbeat. */
static void add_waiting(struct reporter *r, const struct worker_range *x)
{
    struct worker_range *last = NULL;

    for (uint32_t i = 0; is_of_heartbeats(x) && i < r->waiting_n; i++) {
        if (strcmp(r->waiting[i].range.producer, x->range.producer) == 0)
            last = &r->waiting[i];
    }
    if (last != NULL && is_of_heartbeats(last) && last->range.flags == x->range.flags &&
        !last->is_from_spill && x->range.first != 0 &&
        (x->range.first == last->range.last || x->range.first - 1 == last->range.last))
        last->range.last = x->range.last;
    else
        r->waiting[r->waiting_n++] = *x;
}

/* Returns true if the workers or the spill may have more. */
static bool collect(struct reporter *r)
{
    struct worker_range x;

    for (unsigned i = 0; i < r->p->workers; i++) {
        struct worker *w = r->p->worker[r->next_worker++ % r->p->workers];

        while (r->waiting_n < GAPS_ENTRY_RANGES && worker_take_range(w, &x))
            add_waiting(r, &x);
        if (r->waiting_n == GAPS_ENTRY_RANGES)
            return true;
    }
    while (r->waiting_n < GAPS_ENTRY_RANGES &&
           spill_take_range(r->p->spill, &r->waiting[r->waiting_n]))
        r->waiting_n++;
    return r->waiting_n == GAPS_ENTRY_RANGES;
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

static void tell_limits(const struct reporter *r, const sluice_v1_GapCounts *before)
{
    const sluice_v1_GapCounts *now = &r->counts;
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
                     "the table of gaps is full, so neighbours are joined: send the batches "
                     "again, or use `sluice gaps accept`");
    if (now->untracked > before->untracked || (now->evicted > before->evicted && !r->had_idle_run))
        report_every(
            &runs, MESSAGE_NS, REPORT_WARN, "too_many_producers",
            "there are more than %u runs of producers, so not all are tracked: exclude some "
            "in gaps.producers, or accept old gaps",
            CLUSTER_RUNS_MAX);
}

static bool has_ranges_of_spill(const struct reporter *r)
{
    for (uint32_t i = 0; i < r->waiting_n; i++) {
        if (r->waiting[i].is_from_spill)
            return true;
    }
    return false;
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
        tell_limits(r, &before);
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
    if (!has_ranges_of_spill(r))
        spill_confirm_ranges(r->p->spill);
    r->looked_n = r->waiting_n;
    return e ?: more;
}

/* These two run on the cluster thread. This one fills an entry with the next reports' news, or
 * first with a GAPS_WIDEN if the streams need more room. */
static void pack_news(void *arg)
{
    struct reporter *r = arg;

    if (streams_need_widening(store_gaps(r->p->store))) {
        r->received.head = (struct gaps_head){ .kind = GAPS_WIDEN };
        r->packed_bytes = gaps_entry_bytes(0);
        return;
    }
    for (r->packed_bytes = 0; r->packed_n < r->reports_n; r->packed_n++) {
        struct worker_report *w = r->report[r->packed_n];

        if (w->answer.result != RESULT(AGAIN) ||
            !streams_keep_news(store_gaps(r->p->store), &w->report, job_unix_ns(&r->p->gaps)))
            continue;
        const size_t bytes = streams_entry(&w->report, r->packed_bytes, &r->received);

        if (bytes == 0)
            return;
        r->packed_bytes = bytes;
    }
}

static void answer_packed(void *arg)
{
    struct reporter *r = arg;

    while (r->answered_n < r->packed_n) {
        struct worker_report *w = r->report[r->answered_n++];

        if (w->answer.result != RESULT(AGAIN))
            continue;
        w->answer.result = RESULT(COMMITTED);
        w->answer.skew_past_ms = store_settings(r->p->store)->skew_past_ms;
        streams_gaps(store_gaps(r->p->store), w->report.source, job_random(&r->p->gaps),
                     &w->answer);
    }
}

/* An answer is AGAIN until it is decided. A restored or new cluster may have a lower epoch than the
 * report, and lack its events just as after a failover. */
static void commit_reports(struct reporter *r)
{
    struct cluster *c = r->p->cluster;
    const uint64_t epoch = cluster_epoch(c, ASK_NS);

    if (epoch == 0)
        return;
    for (uint32_t i = 0; i < r->reports_n; i++) {
        struct worker_report *w = r->report[i];

        if (w->report.epoch != 0 && w->report.epoch != epoch)
            w->answer.result = RESULT(STALE);
    }
    while (r->packed_n < r->reports_n && !job_stops(&r->p->gaps) &&
           cluster_call(c, pack_news, r) == 0) {
        r->received.head.epoch = epoch;
        if (r->packed_bytes > 0 &&
            pipeline_gaps_commit(r->p, &r->received, r->packed_bytes, ASK_NS, r->error) < 0)
            return;
        (void)cluster_call(c, answer_packed, r);
    }
}

/* Answers the reports that wait. Returns true if there was any. */
static bool answer_reports(struct reporter *r)
{
    r->reports_n = r->packed_n = r->answered_n = 0;
    for (unsigned i = 0; i < r->p->workers && r->reports_n < ROUND_REPORTS; i++) {
        struct worker *w = r->p->worker[r->next_worker++ % r->p->workers];

        while (r->reports_n < ROUND_REPORTS && (r->report[r->reports_n] = worker_report(w)) != NULL)
            r->reports_n++;
    }
    if (r->reports_n == 0)
        return false;
    commit_reports(r);
    for (unsigned i = 0; i < r->p->workers; i++)
        worker_report_done(r->p->worker[i]);
    return true;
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
    const uint64_t first = cluster_first_index(r->p->cluster);

    if (first != r->first)
        job_wake(&r->p->retain); /* for pipeline_gaps_expire() */
    r->first = first;
    if (r->waiting_n > 0 || r->has_unopened)
        job_due(j, job_now_ns(j) + TURN_NS);
    return e < 0 ? job_fail(j, -EAGAIN, "the log takes no entry about gaps: %s", r->error)
                 : e || has_answered;
}

static int open_reporter(struct pipeline *p)
{
    p->reporter = calloc(1, sizeof *p->reporter);
    if (p->reporter == NULL)
        return -ENOMEM;
    p->reporter->p = p;
    return 0;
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
    e = open_reporter(p) ?: job_start(&p->gaps, &kind, p->reporter);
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
}

/* Saves the waiting ranges that need no event in the log. Returns 0 or a negative errno. */
static int save_waiting(struct reporter *r)
{
    uint32_t n = 0;

    for (const struct worker_range *x = r->waiting; x < r->waiting + r->waiting_n; x++) {
        if (!x->is_on_disk && !(x->range.flags & RANGE_CLIENT) &&
            (is_of_heartbeats(x) || reopen_is_range(&x->range)))
            r->received.range[n++] = x->range;
    }
    r->waiting_n = 0;
    return n > 0 ? spill_save_ranges(r->p->spill, r->received.range, n) : 0;
}

static int save_all(struct reporter *r)
{
    bool has_more = true;
    int e = 0;

    while (has_more && e == 0) {
        has_more = collect(r);
        e = save_waiting(r);
    }
    return e;
}

/* Ranges may wait although the job has never started. A node that its peers refuse may go back to a
 * release that takes a record without events for damage. */
void pipeline_gaps_leave(struct pipeline *p)
{
    int e = 0;

    if (p->cluster != NULL && p->config->ingest.udp.spill_bytes_max > 0 &&
        cluster_writes(p->cluster, PEER_VERSION_MIN))
        e = (p->reporter != NULL ? 0 : open_reporter(p)) ?: save_all(p->reporter);
    if (e < 0)
        report_warn("spill_not_written",
                    "the numbers of heartbeats are lost, so `sluice gaps` may list them: %s",
                    strerror(-e));
    free(p->reporter);
    p->reporter = NULL;
}
