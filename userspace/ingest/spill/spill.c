/*
 * spill.c - see spill.h.
 */
#include "ingest/spill/spill.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/job/job.h"
#include "base/report.h"
#include "ingest/core/worker.h"
#include "ingest/spill/replay.h"
#include "ingest/spill/survey.h"

#define SEGMENT_BYTES_MAX (64u << 20)
#define SEGMENTS_MIN      16u /* of a full spill, so that a replay frees space as it goes */
#define RELEASE_NS        NS_PER_S
#define REPORT_NS         (10 * NS_PER_S)
#define RANGES_MAX        16384u

/* Where a worker leaves its block. The job may read the block while result is -EINPROGRESS. */
struct handover {
    const struct block *block;
    _Atomic uint64_t since_ns;
    _Atomic int result;
};

struct spill {
    struct spill_config config;
    char *path;
    struct job job;
    _Atomic bool is_running;
    struct handover handover[CLUSTER_WORKERS_MAX];

    /* Only the job uses these. */
    bool is_open; /* `spool` and `replay` are valid */
    struct spool spool;
    struct replay replay;
    uint64_t found_end;                    /* the spool's end when it was opened */
    struct survey found;                   /* the events before found_end */
    uint64_t appended_events;              /* behind found_end */
    uint64_t release_ns;                   /* when the next release is due */
    uint64_t running_ns, running_position; /* when and where the replay last stopped waiting */
    struct spill_status status;

    pthread_mutex_t lock; /* for the rest; never held during a disk call */
    struct spill_status published;
    struct buffer ranges; /* struct worker_range */
    size_t ranges_taken_bytes;
};

/* --- results of the replay -------------------------------------------------------------------- */

/* Keeps the ranges of a block that made no entry, for the job that writes them to the log. */
static void keep_ranges(struct spill *s, const struct block *b)
{
    pthread_mutex_lock(&s->lock);
    for (const struct block_range *r = b->range; r < b->range + b->ranges; r++) {
        const struct worker_range item = { *r, b->term >> CLUSTER_EPOCH_SHIFT };
        const size_t before = s->ranges.bytes;

        if (before < RANGES_MAX * sizeof item)
            buffer_put(&s->ranges, &item, sizeof item);
        if (s->ranges.bytes == before)
            s->status.unreported += r->last - r->first + 1;
    }
    pthread_mutex_unlock(&s->lock);
    jobs_tell(JOB_ON_RANGES);
}

bool spill_take_range(struct spill *s, struct worker_range *ret)
{
    bool has_one;

    pthread_mutex_lock(&s->lock);
    has_one = s->ranges_taken_bytes < s->ranges.bytes;
    if (has_one) {
        memcpy(ret, s->ranges.data + s->ranges_taken_bytes, sizeof *ret);
        s->ranges_taken_bytes += sizeof *ret;
    } else {
        buffer_reset(&s->ranges);
        s->ranges_taken_bytes = 0;
    }
    pthread_mutex_unlock(&s->lock);
    return has_one;
}

static void on_decided(void *arg, const struct block *b)
{
    static struct report_limit limit;
    struct spill *s = arg;
    uint32_t n[VERDICT_N] = { 0 }, refused;

    for (uint32_t i = 0; i < b->events; i++)
        n[b->verdict[i]]++;
    refused = b->events - n[VERDICT_COMMITTED] - n[VERDICT_DUPLICATE];
    s->status.committed += n[VERDICT_COMMITTED];
    s->status.duplicates += n[VERDICT_DUPLICATE];
    s->status.refused += refused;
    if (refused > 0)
        report_every(&limit, REPORT_NS, REPORT_WARN, "spill_refused",
                     "the cluster has refused %" PRIu64
                     " spilled events so far; in the last block, "
                     "%u had the id of another event, and %u were withdrawn",
                     s->status.refused, n[VERDICT_CONFLICT], n[VERDICT_WITHDRAWN]);
    if (b->ranges > 0 && n[VERDICT_COMMITTED] == 0)
        keep_ranges(s, b);
}

/* --- the files -------------------------------------------------------------------------------- */

static int open_files(struct spill *s)
{
    const uint64_t segment_bytes =
        s->config.segment_bytes ?: MIN(SEGMENT_BYTES_MAX, s->config.bytes_max / SEGMENTS_MIN);
    const int e = spool_open_strict(&s->spool, s->path, segment_bytes);

    assert(!s->is_open);
    if (e < 0) {
        spool_close(&s->spool);
        s->status.is_known = false; /* so a later step finds a half-made spool, and removes it */
        return e;
    }
    s->replay = (struct replay){ &s->config, &s->spool, on_decided, s, .next = s->spool.released };
    s->found_end = s->spool.end;
    survey_init(&s->found, &s->spool);
    s->appended_events = 0;
    s->running_ns = job_now_ns(&s->job);
    s->running_position = s->spool.released;
    s->is_open = s->status.is_known = true;
    return 0;
}

static void close_files(struct spill *s)
{
    replay_fini(&s->replay);
    spool_close(&s->spool);
    s->is_open = false;
}

/* Opens the spill of an earlier process, if there is one. */
static int find_files(struct spill *s)
{
    const int e = access(s->path, F_OK) < 0 ? -errno : 0;

    s->status.is_known = e == -ENOENT;
    return e == -ENOENT ? 0 : e ?: open_files(s);
}

/* The spill leaves as much spare space as it takes, because the log needs that for the replay (S4).
 * So each new byte counts twice. */
static uint64_t room_bytes(const struct spill *s)
{
    const uint64_t used = s->is_open ? spool_bytes(&s->spool) : 0;
    const uint64_t spare = s->config.node.spare_bytes(s->config.node.arg);

    if (used >= spare || used >= s->config.bytes_max)
        return 0;
    return MIN((spare - used) / 2, s->config.bytes_max - used);
}

static int append(struct spill *s, const struct block *b)
{
    const uint32_t bytes = b->write.record.payload_bytes;
    int e;

    if (bytes > room_bytes(s))
        return -ENOSPC;
    e = s->is_open ? 0 : open_files(s);
    e = e ?: spool_append(&s->spool, block_payload(b), bytes, true);
    s->appended_events += e == 0 ? b->events : 0;
    return e;
}

/* Estimates the waiting events. */
static uint64_t events_from(const struct spill *s, uint64_t position)
{
    const uint64_t end = s->spool.end, own_from = MAX(position, s->found_end);
    double events = 0.5 + survey_events_from(&s->found, position);

    if (end > s->found_end)
        events +=
            (double)(end - own_from) * (double)s->appended_events / (double)(end - s->found_end);
    return (uint64_t)events;
}

/* Uses the measured rate once the replay has run for a second, and the configured one before. */
static uint64_t left_ms(const struct spill *s, const struct spill_status *now)
{
    const uint64_t done_bytes = replay_position(&s->replay) - s->running_position;
    const uint64_t ran_ms = (job_now_ns(&s->job) - s->running_ns) / NS_PER_MS;

    if (ran_ms < 1000 || done_bytes == 0)
        return now->events * 1000 / s->config.events_per_s;
    return (uint64_t)((double)now->bytes * (double)ran_ms / (double)done_bytes);
}

static void publish(struct spill *s)
{
    const struct replay *r = &s->replay;
    struct spill_status now = s->status;

    if (s->is_open) {
        now.bytes = s->spool.end - replay_position(r);
        now.room_bytes = room_bytes(s);
        now.events = events_from(s, replay_position(r));
        now.oldest_unix_ns = replay_oldest_ns(r);
        now.left_ms = left_ms(s, &now);
        now.wait = r->wait == SPILL_WAIT_NONE && r->was_refused ? SPILL_WAIT_REFUSED : r->wait;
    }
    pthread_mutex_lock(&s->lock);
    s->published = now;
    pthread_mutex_unlock(&s->lock);
}

/* Appends the blocks of all workers, and answers them after one sync (S1). */
static void write_blocks(struct spill *s)
{
    static struct report_limit limit;
    struct {
        struct handover *from;
        int result;
    } taken[CLUSTER_WORKERS_MAX];
    unsigned n = 0;
    int sync_error = 0;

    for (struct handover *h = s->handover; h < s->handover + s->config.workers; h++) {
        if (h->result != -EINPROGRESS)
            continue;
        taken[n].from = h;
        taken[n++].result = append(s, h->block);
    }
    if (n == 0)
        return;
#ifndef PLANT_SPILL_NO_SYNC
    if (s->is_open)
        sync_error = spool_sync(&s->spool);
#endif
    s->status.write_error = 0;
    for (unsigned i = 0; i < n; i++) {
        taken[i].result = taken[i].result ?: sync_error;
        if (taken[i].result == 0)
            s->status.written += taken[i].from->block->events;
        else
            s->status.write_error = taken[i].result;
    }
    publish(s); /* first, so that the events are always visible as queued or as spilled */
    for (unsigned i = 0; i < n; i++)
        taken[i].from->result = taken[i].result;
    if (s->status.write_error < 0)
        report_every(&limit, REPORT_NS, REPORT_WARN, "spill_not_written",
                     "queued datagrams stay in memory, because %s cannot take them: %s", s->path,
                     s->status.write_error == -ENOSPC
                         ? "it has reached ingest.udp.spill_bytes_max, or its share of the disk"
                         : strerror(-s->status.write_error));
}

static int replay_and_release(struct spill *s, struct job *j)
{
    static struct report_limit limit;
    const uint64_t now_ns = job_now_ns(j), damaged_before = s->replay.damaged_bytes;
    int e = replay_turn(&s->replay, now_ns);
    const uint64_t position = replay_position(&s->replay);

    if (s->replay.wait != SPILL_WAIT_NONE || s->replay.was_refused) {
        s->running_ns = now_ns;
        s->running_position = position;
    }
    s->status.damaged_bytes += s->replay.damaged_bytes - damaged_before;
    if (s->replay.damaged_bytes > damaged_before)
        report_every(&limit, REPORT_NS, REPORT_WARN, "spill_damaged",
                     "%s: skipped %" PRIu64 " damaged bytes so far; their events are lost", s->path,
                     s->status.damaged_bytes);
    if (position == s->spool.end && s->replay.parts == 0) {
        e = spool_remove(&s->spool, s->path);
        close_files(s);
        s->status.is_known = e == 0; /* otherwise the next step opens what is left */
        return e;
    }
    if (position > s->spool.released && now_ns >= s->release_ns) {
        spool_release(&s->spool, position);
        s->release_ns = now_ns + RELEASE_NS;
    }
    job_due(j, replay_deadline_ns(&s->replay, now_ns));
    return e;
}

static int step(void *arg, struct job *j)
{
    struct spill *s = arg;
    int e = s->status.is_known ? 0 : find_files(s);

    write_blocks(s);
    if (s->is_open)
        e = replay_and_release(s, j);
    if (!s->is_open && cluster_common(s->config.link)->queued.events == 0)
        s->status.write_error = 0;
    if (s->status.write_error < 0 || !s->status.is_known)
        job_due(j, job_now_ns(j) + NS_PER_S);
    s->status.read_error = e;
    publish(s);
    if (e == -EPROTONOSUPPORT)
        return job_fail(j, e, "%s has files of an unknown version", s->path);
    if (e == -EWOULDBLOCK)
        return job_fail(j, -EBUSY, "%s is in use by another process", s->path);
    return e < 0 ? job_fail(j, e, "%s: %s", s->path, strerror(-e)) : 0;
}

/* --- for other threads ------------------------------------------------------------------------ */

int spill_open(struct spill **ret, const struct spill_config *config)
{
    struct spill *s = ALLOC_ALIGNED(struct spill);
    char *path = strdup(config->path);

    assert(config->workers <= CLUSTER_WORKERS_MAX && config->events_per_s > 0);
    if (s == NULL || path == NULL) {
        free(s);
        free(path);
        return -ENOMEM;
    }
    s->config = *config;
    s->config.path = s->path = path;
    pthread_mutex_init(&s->lock, NULL);
    *ret = s;
    return 0;
}

int spill_start(struct spill *s)
{
    static const struct job_kind kind = {
        .name = "spill",
        .report = "spill_not_replayed",
        .failure = "spilled datagrams cannot be replayed",
        .retry_ns_min = 100 * NS_PER_MS,
        .retry_ns_max = NS_PER_S,
        .step = step,
    };
    const int e = job_start(&s->job, &kind, s);

    s->is_running = e == 0;
    return e;
}

void spill_stop(struct spill *s)
{
    if (s == NULL)
        return;
    s->is_running = false;
    job_stop(&s->job);
}

void spill_close(struct spill *s)
{
    if (s == NULL)
        return;
    assert(!s->is_running);
    if (s->is_open)
        close_files(s);
    buffer_fini(&s->ranges);
    pthread_mutex_destroy(&s->lock);
    free(s->path);
    free(s);
}

static bool has_overdue_write(const struct spill *s)
{
    for (const struct handover *h = s->handover; h < s->handover + s->config.workers; h++) {
        if (h->result == -EINPROGRESS && job_now_ns(&s->job) >= h->since_ns + SPILL_PATIENCE_NS)
            return true;
    }
    return false;
}

void spill_status(struct spill *s, struct spill_status *ret)
{
    *ret = (struct spill_status){ .is_known = true };
    if (s == NULL)
        return;
    pthread_mutex_lock(&s->lock);
    *ret = s->published;
    pthread_mutex_unlock(&s->lock);
    ret->is_writing = spill_is_on(s) && ret->write_error == 0 && !has_overdue_write(s);
}

bool spill_is_on(const struct spill *s)
{
    return s != NULL && s->is_running && s->config.bytes_max > 0 &&
           s->config.node.may_write(s->config.node.arg);
}

void spill_write(struct spill *s, unsigned worker, const struct block *b)
{
    struct handover *h = &s->handover[worker];

    assert(worker < s->config.workers && h->result != -EINPROGRESS && b->events > 0);
    h->block = b;
    h->since_ns = job_now_ns(&s->job);
    h->result = -EINPROGRESS;
    job_wake(&s->job);
}

int spill_result(struct spill *s, unsigned worker) { return s->handover[worker].result; }
