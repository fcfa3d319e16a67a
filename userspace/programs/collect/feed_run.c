/*
 * feed_run.c - starts and ends a feed, and reports its state and its ranges to the cluster.
 */
#include "collect/feed_run.h"

#include <sys/param.h>

#include "base/text_fault.h"
#include "client/format.h"
#include "store/gaps/streams.h"

#define REPORT_MS_MAX 2000
#define DRAIN_NS      (5 * NS_PER_S) /* how long a stop waits for a cluster that is there */
/* Each range takes room in the log, so many are reported less often, but still in time to cover
 * another collector's hole before that becomes a gap. */
#define PAUSE_NS_OF_RANGE (30 * NS_PER_MS)
#define PAUSE_NS_MAX      (STREAMS_WAIT_NS - NS_PER_S / 2)

struct reporter {
    struct feed_report report;
    struct feed_progress progress;
    struct buffer ranges;
    size_t reported; /* bytes of them */
    uint64_t pause_ns;
    uint64_t stale_welcome_epoch; /* a connection can outlast a failover */
    bool has_warned, is_saved;
};

void feed_wake(struct thread *t, bool *flag)
{
    pthread_mutex_lock(&t->lock);
    if (flag != NULL)
        *flag = true;
    pthread_mutex_unlock(&t->lock);
    pthread_cond_signal(&t->changed);
}

static void failure_count(void *state, const struct feed_trouble *t)
{
    struct feed_state *s = state;

    if (s->failing_streams == 0)
        strcpy(s->failure, t->failure);
    s->failing_streams++;
}

struct feed_state feed_state_now(struct feed *f)
{
    const uint64_t heard_ns = f->heard_ns;

    pthread_mutex_lock(&f->reporting.lock);
    struct feed_state s = f->state;

    pthread_mutex_unlock(&f->reporting.lock);
    feed_failures_visit(f, failure_count, &s);
    s.has_ended = f->has_read_all && !f->has_failed;
    s.events = f->stored + f->duplicates;
    s.spool_bytes = spool_bytes(&f->spool);
    s.lost = f->lost;
    s.lag_ms = f->lag_ms;
    s.silent_ms = (clock_monotonic_ns() - heard_ns) / NS_PER_MS;
    return s;
}

static void on_state(void *feed, int is_connected, const char *sentence)
{
    struct feed *f = feed;

    f->misses_cluster = !is_connected;
    if (is_connected)
        report_info("cluster_connected", "%s: %s", f->state.name, sentence);
    else
        report_every(&f->cluster_log_limit, 10 * NS_PER_S, REPORT_WARN, "cluster_away",
                     "%s: cannot send to the cluster: %s", f->state.name, sentence);
}

/* A client ends when it is refused. A new one reads the certificate and the token again. The
 * batches of the old one go back to the sender. */
static int client_renew(struct feed *f)
{
    struct sluice_client *old = f->client, *c;
    const int rc = sluice_open_for_held(&c, &f->options, feed_on_held);
    struct sluice_stats stats;

    if (rc < 0)
        return rc;
    if (f->has_daily_files)
        sluice_recall_if(c, feed_is_stale);
    pthread_mutex_lock(&f->client_lock);
    f->client = c;
    pthread_mutex_unlock(&f->client_lock);
    sluice_close(old);
    sluice_stats(c, &stats);
    if (stats.connects > 0) /* the old one may have had the last word */
        f->misses_cluster = false;
    return 0;
}

static void progress_take(struct feed *f, struct reporter *r)
{
    pthread_mutex_lock(&f->sending.lock);
    if (!f->must_rewind) {
        r->progress = f->progress;
        r->ranges = f->coverage.ranges;
        f->coverage.ranges = (struct buffer){ 0 };
        if (f->spool.dir >= 0 && r->ranges.bytes > 0)
            coverage_save(&f->coverage, &f->spool.summary);
    }
    pthread_mutex_unlock(&f->sending.lock);
    pthread_cond_signal(&f->sending.changed);
}

static int report_send(struct feed *f, struct reporter *r)
{
    const size_t n = strlen(f->source);
    struct feed_report *q = &r->report;
    size_t at = r->reported;
    struct feed_gaps gaps;
    int rc;

    if (r->ranges.bytes > 0 && !r->is_saved) {
        spool_save(&f->spool);
        r->is_saved = true;
    }
    strcpy(q->source, f->source);
    q->state = feed_state_now(f);
    q->state.spool_bytes = f->spool.end - MAX(r->progress.position, f->spool.released);
    q->epoch = f->spool.log.epoch;
    q->has_final_gaps = f->kind->has_final_gaps != NULL && f->kind->has_final_gaps(f->reader);
    for (q->ranges = 0; at < r->ranges.bytes && q->ranges < FEED_REPORT_RANGES;) {
        const struct feed_range *range = (const void *)(r->ranges.at + at);

        /* An earlier process may have spooled them under another source. */
        if (strncmp(range->stream, f->source, n) == 0 && range->stream[n] == '/')
            q->range[q->ranges++] = *range;
        at += sizeof *range;
    }
    rc = sluice_feed_report(f->client, q, REPORT_MS_MAX, &gaps);
    if (rc == 0)
        f->skew_past_ms = gaps.skew_past_ms;
    if (rc == 0 || rc == -EOPNOTSUPP || rc == -EACCES)
        f->has_answer = true;
    if (rc < 0)
        return rc;
    r->reported = at;
    pthread_mutex_lock(&f->reporting.lock);
    f->gaps = gaps;
    f->has_gaps = true;
    pthread_mutex_unlock(&f->reporting.lock);
    return 0;
}

/* May the log lack what was released, also by an earlier process? A cluster that is made anew can
 * have the same epoch. The node checks the epoch that is noted here, also of an idle feed. */
static bool log_is_new(struct feed *f, const struct reporter *r)
{
    const struct spool_log before = f->spool.log, unknown = { 0 };
    const uint64_t welcome_epoch = sluice_welcome_epoch(f->client);
    struct spool_log *now = &f->spool.log;

    (void)sluice_cluster_id(f->client, now->cluster_id);
    now->epoch = r->progress.epoch ?: before.epoch;
    if (now->epoch == 0 && welcome_epoch != r->stale_welcome_epoch)
        now->epoch = welcome_epoch;
    return (before.epoch != 0 && before.epoch != now->epoch) ||
           (memcmp(before.cluster_id, unknown.cluster_id, sizeof now->cluster_id) != 0 &&
            memcmp(before.cluster_id, now->cluster_id, sizeof now->cluster_id) != 0);
}

static void progress_report(struct feed *f, struct reporter *r)
{
    int rc;

    if (r->progress.position == 0 && r->ranges.at == NULL)
        progress_take(f, r);
    do
        rc = log_is_new(f, r) ? -EREMCHG : report_send(f, r);
    while (rc == 0 && r->reported < r->ranges.bytes);
    if (log_is_new(f, r) || rc == -EREMCHG || rc == -ESTALE) {
        if (rc == -ESTALE && r->report.epoch == sluice_welcome_epoch(f->client))
            r->stale_welcome_epoch = r->report.epoch;
        report_every(&f->rewind_log_limit, 10 * NS_PER_S, REPORT_WARN, "log_changed",
                     "%s: the cluster has failed over, was restored or is new: the spool is sent "
                     "again, and other events that it lacks become gaps",
                     f->state.name);
        f->spool.log.epoch = 0;
        r->progress.position = 0;
        feed_loss_note(f, NULL, UINT64_MAX);
        feed_wake(&f->sending, &f->must_rewind);
    } else if (rc == -EOPNOTSUPP) {
        if (!r->has_warned)
            feed_error(f, "the cluster records no gaps of feeds until its upgrade is finished");
        r->has_warned = true;
        pthread_mutex_lock(&f->sending.lock);
        coverage_forget(&f->coverage);
        buffer_reset(&f->spool.summary);
        pthread_mutex_unlock(&f->sending.lock);
    } else if (rc < 0) {
        if (rc != -EAGAIN)
            feed_error(f, "the cluster refuses reports about %s: %s", f->source, strerror(-rc));
        /* Stored events must not crowd out new ones. Their ranges are left as a hole. */
        if (rc == -EAGAIN || f->kind->can_wait || !feed_is_behind(f))
            return;
    }
    spool_doubt(&f->spool, f->has_loss || f->spool.released < f->doubt_end);
    if (r->progress.position > 0) {
        spool_release(&f->spool, r->progress.position);
        f->settled = r->progress.items;
    }
    r->pause_ns = MIN(r->reported / sizeof(struct feed_range) * PAUSE_NS_OF_RANGE, PAUSE_NS_MAX);
    r->progress = (struct feed_progress){ 0 };
    r->reported = 0;
    r->is_saved = false;
    buffer_fini(&r->ranges);
}

static void rest_tell(struct feed *f)
{
    const uintmax_t lost = spool_memory_bytes(&f->spool), kept = spool_bytes(&f->spool) - lost;

    if (kept > 0)
        report_warn("spool_left", "%s: %ju bytes wait in the spool for the next start",
                    f->state.name, kept);
    f->has_lost_rest = lost > 0;
    if (f->has_lost_rest)
        report_error("spool_lost",
                     "%s: %ju bytes of events are lost: they were only in memory, "
                     "because the spool's disk failed",
                     f->state.name, lost);
}

static void feed_report(void *feed)
{
    uint64_t last_ns = THREAD_FOREVER, earlier_end = 0;
    struct reporter r = { 0 };
    struct feed *f = feed;

    for (;;) {
        const bool is_ending = f->is_stopping && f->has_read_all;
        const uint64_t now_ns = clock_monotonic_ns();
        const int disk_error = atomic_exchange(&f->spool.disk_error, 0);

        if (disk_error < 0)
            feed_error(f, "the spool's disk fails, so events wait in memory: %s",
                       strerror(-disk_error));
        if (sluice_failed(f->client) < 0)
            (void)client_renew(f);
        r.pause_ns = 0;
        if (!f->misses_cluster)
            progress_report(f, &r);
        if (is_ending || f->spool.released < earlier_end) /* else the cluster is as quick */
            (void)spool_sync(&f->spool); /* the next turn reports spool.disk_error */
        last_ns = is_ending ? MIN(last_ns, now_ns + DRAIN_NS) : last_ns;
        if (is_ending && (spool_bytes(&f->spool) == 0 || f->misses_cluster || now_ns > last_ns))
            break;
        earlier_end = f->spool.end;
        pthread_mutex_lock(&f->reporting.lock);
        while (!f->is_report_due && thread_wait(&f->reporting.changed, &f->reporting.lock,
                                                now_ns + MAX(r.pause_ns, NS_PER_S))) {
        }
        earlier_end = f->is_report_due ? 0 : earlier_end;
        f->is_report_due = false;
        pthread_mutex_unlock(&f->reporting.lock);
    }
    buffer_fini(&r.ranges);
    if (!f->kind->can_wait)
        rest_tell(f);
}

int feed_open(struct feed *f, const char *folder, char error[YAML_ERROR_BYTES])
{
    char path[PATH_MAX];
    int rc;

    snprintf(path, sizeof path, "%s/%s", folder, f->state.name);
    rc = f->kind->can_wait ? spool_open(&f->spool, NULL, SPOOL_MEMORY_BYTES_MAX / 4)
                           : spool_open(&f->spool, path, f->spool_bytes_max);
    if (rc < 0)
        return text_fail(error, YAML_ERROR_BYTES, rc, "%s: %s", path,
                         rc == -EWOULDBLOCK
                             ? "another collector uses this spool: give this one another --name"
                         : rc == -EPROTONOSUPPORT ? "a later release has written this spool"
                                                  : strerror(-rc));
    if (f->spool.has_lost_summary)
        feed_lose(f, "both copies of the spool's summary are damaged, so earlier events that a "
                     "failover or a restore removes may leave no gap");
    f->late_end = f->renewed_end = f->spool.end;
    f->progress.position = f->spool.released;
    f->doubt_end = f->spool.is_doubtful ? f->spool.end : 0;
    coverage_load(&f->coverage, wire_init(f->spool.summary.at, f->spool.summary.bytes),
                  clock_unix_ns());
    f->coverage.source = f->has_symbol_streams ? f->source : NULL;
    f->coverage.is_spoiled = true; /* the spool may begin within a message */
    if (f->spool.released < f->doubt_end)
        coverage_rewind(&f->coverage);
    f->heard_ns = clock_monotonic_ns();
    f->options.retry_ms_max = 0; /* the client's own retries would change the order */
    f->options.requests_in_flight_max = FEED_IN_FLIGHT_MAX + 1; /* and a report */
    f->options.bytes_in_flight_max = 2 * FEED_ROUND_BYTES_MAX;
    f->options.on_receipt = feed_on_receipt;
    f->options.on_state = on_state;
    f->options.arg = f;
    if (client_renew(f) < 0)
        return text_refuse(error, YAML_ERROR_BYTES,
                           "cannot use the address %s, or the files for it", f->options.addresses);
    return 0;
}

int feed_start(struct feed *f)
{
    return thread_start(&f->sending, "feed-sender", feed_send, f)
               ?: thread_start(&f->reading, "feed-reader", feed_read, f)
               ?: thread_start(&f->reporting, "feed-reporter", feed_report, f);
}

void feed_fini(struct feed *f)
{
    thread_join(&f->reading);
    feed_wake(&f->reporting, &f->is_report_due);
    thread_join(&f->reporting);
    thread_stop(&f->sending, NULL);
    if (f->reader != NULL)
        f->kind->close(f->reader);
    sluice_close(f->client);
    sluice_close(f->names);
    if (f->spool.bytes_max > 0)
        spool_close(&f->spool);
    for (size_t i = 0; i < f->mappings.bytes / sizeof(struct mapping *); i++)
        mapping_free(((struct mapping **)f->mappings.at)[i]);
    coverage_fini(&f->coverage);
    coverage_fini(&f->dropped);
    buffer_fini(&f->mappings);
    buffer_fini(&f->batch);
    buffer_fini(&f->parcels);
    buffer_fini(&f->unsent);
    buffer_fini(&f->refusals);
    buffer_fini(&f->troubles);
}
