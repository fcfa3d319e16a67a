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
#include "ingest/spill/waited.h"

#define SEGMENT_BYTES_MAX (64u << 20)
#define SEGMENTS_MIN      16u /* of a full spill, so that a replay frees space as it goes */
#define RELEASE_NS        NS_PER_S
#define REPORT_NS         (10 * NS_PER_S)
#define STALL_NS          (3 * NS_PER_S) /* without progress, a replay counts as waiting */
#define NOTES_NS          (200 * NS_PER_MS)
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
    _Atomic bool is_ending, has_ended; /* spill_end_replay() */
    _Atomic bool takes_notes;          /* of all decided ranges: spill_note_ranges() */
    _Atomic uint64_t offered;          /* spill_status.offered */
    struct handover handover[CLUSTER_WORKERS_MAX];

    /* Only the job uses these. */
    bool is_open; /* `spool` and `replay` are valid */
    struct spool spool;
    struct replay replay;
    struct survey found;                   /* the events before replay.found_end */
    struct buffer waited;                  /* waited.h */
    uint64_t release_ns;                   /* when the next release is due */
    uint64_t running_ns, running_position; /* when and where the replay last stopped waiting */
    struct spill_status status;

    pthread_mutex_t lock; /* for the rest; never held during a disk call */
    struct spill_status published;
    uint64_t stalls_ns; /* from then on, a replay that is published as running does not */
    bool is_empty;      /* there are no files */
    /* For spill_settle(): the results before the spool's saved position, and behind it. */
    struct replay_results released, unreleased;
    uint64_t missing;     /* events that the ledger has as spilled, and that no replay has found */
    struct buffer notes;  /* struct block_range, for `waited` */
    struct buffer ranges; /* struct worker_range */
    size_t ranges_taken_bytes;
    bool has_unconfirmed; /* ranges that were taken: spill_confirm_ranges() */
};

/* --- the numbers of batches ------------------------------------------------------------------- */

/* Keeps a range for the job that writes it to the log. */
static void keep_range(struct spill *s, const struct block_range *r, uint64_t epoch,
                       bool is_on_disk)
{
    const struct worker_range item = { *r, epoch, .is_from_spill = true, .is_on_disk = is_on_disk };
    size_t before;

    pthread_mutex_lock(&s->lock);
    before = s->ranges.bytes;
    if (before < RANGES_MAX * sizeof item)
        buffer_put(&s->ranges, &item, sizeof item);
    if (s->ranges.bytes == before)
        s->status.unreported += r->last >= r->first ? r->last - r->first + 1 : 1;
    pthread_mutex_unlock(&s->lock);
    s->config.node.on_ranges(s->config.node.arg);
}

bool spill_take_range(struct spill *s, struct worker_range *ret)
{
    bool has_one;

    pthread_mutex_lock(&s->lock);
    has_one = s->ranges_taken_bytes < s->ranges.bytes;
    if (has_one) {
        memcpy(ret, s->ranges.data + s->ranges_taken_bytes, sizeof *ret);
        s->ranges_taken_bytes += sizeof *ret;
        s->has_unconfirmed = true;
    } else {
        buffer_reset(&s->ranges);
        s->ranges_taken_bytes = 0;
    }
    pthread_mutex_unlock(&s->lock);
    return has_one;
}

void spill_confirm_ranges(struct spill *s)
{
    bool had_unconfirmed;

    pthread_mutex_lock(&s->lock);
    had_unconfirmed = s->has_unconfirmed;
    s->has_unconfirmed = false;
    pthread_mutex_unlock(&s->lock);
    if (had_unconfirmed)
        job_wake(&s->job);
}

/* Does the log still lack a range that keep_range() was given? */
static bool owes_ranges(struct spill *s)
{
    bool owes;

    pthread_mutex_lock(&s->lock);
    owes = s->has_unconfirmed || s->ranges_taken_bytes < s->ranges.bytes;
    pthread_mutex_unlock(&s->lock);
    return owes;
}

static void on_range_left(void *arg, const struct block_range *r, uint64_t epoch)
{
    keep_range(arg, r, epoch, true);
}

static void reopen_gap(void *arg, const struct block_range *r) { keep_range(arg, r, 0, false); }

static void on_submit(void *arg, const struct block_range *r)
{
    struct spill *s = arg;

    waited_add(&s->waited, r, &s->config.node);
}

void spill_note_ranges(struct spill *s, const struct block_range *ranges, uint32_t n,
                       bool has_waited)
{
    bool took_notes;

    if (s == NULL || !(has_waited || s->takes_notes))
        return;
    pthread_mutex_lock(&s->lock);
    if (s->notes.bytes < RANGES_MAX * sizeof *ranges)
        buffer_put(&s->notes, ranges, n * sizeof *ranges);
    took_notes = atomic_exchange(&s->takes_notes, true);
    pthread_mutex_unlock(&s->lock);
    if (!took_notes)
        job_wake(&s->job);
}

/* Adds the workers' notes to the list, and ends the list once no event waits for its first try. */
static void follow_numbers(struct spill *s)
{
    const bool waits = !s->status.is_known || (s->is_open && !replay_is_through(&s->replay)) ||
                       cluster_common(s->config.link)->queued.events > 0;
    struct buffer notes;

    pthread_mutex_lock(&s->lock);
    notes = s->notes;
    s->notes = (struct buffer){ 0 };
    s->takes_notes = waits;
    pthread_mutex_unlock(&s->lock);
    for (size_t i = 0; i < notes.bytes / sizeof(struct block_range); i++)
        waited_add(&s->waited, (const struct block_range *)notes.data + i, &s->config.node);
    buffer_fini(&notes);
    if (waits || waited_end(&s->waited, reopen_gap, s) < 0)
        job_due(&s->job, job_now_ns(&s->job) + NOTES_NS);
}

/* --- results of the replay -------------------------------------------------------------------- */

static void on_offer(void *arg, uint32_t events)
{
    struct spill *s = arg;

    s->offered += events;
}

static uint64_t sum_of(const struct replay_results *r, enum verdict verdict)
{
    uint64_t sum = 0;

    for (unsigned t = 0; t < BLOCK_TYPES; t++)
        sum += r->n[verdict][t];
    return sum;
}

static void move_results(struct replay_results *to, struct replay_results *from)
{
    for (unsigned v = 0; v < VERDICT_N; v++) {
        for (unsigned t = 0; t < BLOCK_TYPES; t++)
            to->n[v][t] += from->n[v][t];
    }
    memset(from, 0, sizeof *from);
}

static void take_results(struct spill *s)
{
    static struct report_limit refusals, asides;
    struct replay_results *r = &s->replay.results;
    const uint64_t conflicts = sum_of(r, VERDICT_CONFLICT),
                   withdrawn = sum_of(r, VERDICT_WITHDRAWN);

    s->status.committed += sum_of(r, VERDICT_COMMITTED);
    s->status.duplicates += sum_of(r, VERDICT_DUPLICATE);
    s->status.refused += conflicts + withdrawn;
    if (conflicts + withdrawn > 0)
        report_every(&refusals, REPORT_NS, REPORT_WARN, "spill_refused",
                     "the cluster has refused %" PRIu64 " spilled events so far; of the last ones, "
                     "%" PRIu64 " had the id of another event, and %" PRIu64 " were withdrawn",
                     s->status.refused, conflicts, withdrawn);
    if (s->replay.set_aside > 0)
        report_every(&asides, REPORT_NS, REPORT_WARN, "spill_unchecked",
                     "%" PRIu64 " spilled events cannot be checked for duplicates, because the "
                     "archive is unreadable: they are set aside in %s, and tried again",
                     s->replay.set_aside, s->path);
    s->replay.set_aside = 0;
    pthread_mutex_lock(&s->lock);
    move_results(&s->unreleased, r);
    pthread_mutex_unlock(&s->lock);
}

/* Removes the results that it can give to spilled events. */
static void settle(struct ledger *l, const struct ledger *run, struct replay_results *r)
{
    for (unsigned t = 0; t < LEDGER_TYPES; t++) {
        uint64_t *committed = &r->n[VERDICT_COMMITTED][t], *duplicate = &r->n[VERDICT_DUPLICATE][t];
        uint64_t *conflict = &r->n[VERDICT_CONFLICT][t], *withdrawn = &r->n[VERDICT_WITHDRAWN][t];
        uint64_t refused;

        *committed -= ledger_settle_spill(l, run, l->committed, t, *committed);
        *conflict -= ledger_settle_spill(l, run, l->conflict, t, *conflict);
        refused = ledger_settle_spill(l, run, l->refused, t, *withdrawn);
        l->reason[sluice_v1_Reason_WITHDRAWN] += refused;
        *withdrawn -= refused;
        *duplicate -= ledger_settle_spill(l, run, l->duplicate, t, *duplicate);
    }
}

/* With an empty spill, counts the events that have no result as unaccounted, and returns their
 * number. Surplus results, as of a spill from another node, must not settle the next outage's
 * events. Only the results for written events that a worker has yet to count are kept. */
static uint64_t settle_rest(struct spill *s, struct ledger *l, const struct ledger *run)
{
    uint64_t missing = 0, uncounted = s->published.written;

    for (unsigned t = 0; t < LEDGER_TYPES; t++) {
        missing += ledger_settle_spill(l, run, l->unaccounted, t, UINT64_MAX);
        uncounted -= MIN(run->spilled[t], uncounted);
    }
    for (unsigned v = 0; v < VERDICT_N; v++) {
        for (unsigned t = 0; t < LEDGER_TYPES; t++)
            s->released.n[v][t] = MIN(s->released.n[v][t], MIN(uncounted, run->in_flight[t]));
    }
    return missing;
}

void spill_settle(struct spill *s, struct ledger *before, const struct ledger *run,
                  struct ledger *ret_now)
{
    struct replay_results newer;
    uint64_t missing;

    pthread_mutex_lock(&s->lock);
    settle(before, run, &s->released);
    missing = s->is_empty ? settle_rest(s, before, run) : 0;
    s->missing += missing;
    newer = s->unreleased;
    pthread_mutex_unlock(&s->lock);
    if (missing > 0)
        report_warn("spill_damaged",
                    "%" PRIu64 " spilled events are lost, because files in %s were missing or "
                    "damaged: the ledger counts the events as unaccounted",
                    missing, s->path);
    if (ret_now == NULL)
        return;
    *ret_now = *before;
    settle(ret_now, run, &newer);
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
    replay_init(&s->replay, &s->config, &s->spool,
                (struct replay_owner){ s, on_submit, on_range_left, on_offer });
    survey_init(&s->found, &s->spool);
    if (s->waited.bytes == 0 && s->spool.summary.bytes % sizeof(struct block_range) == 0)
        buffer_put(&s->waited, s->spool.summary.data, s->spool.summary.bytes);
    s->running_ns = s->replay.progress_ns = job_now_ns(&s->job);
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
    if (e == 0)
        replay_on_append(&s->replay, b->events);
    return e;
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

static enum spill_wait wait_of(const struct spill *s)
{
    const struct replay *r = &s->replay;

    if (r->wait != SPILL_WAIT_NONE)
        return r->wait;
    if (r->was_refused)
        return SPILL_WAIT_REFUSED;
    return replay_is_through(r) && replay_position(r) < s->spool.end ? SPILL_WAIT_ARCHIVE
                                                                     : SPILL_WAIT_NONE;
}

static void publish(struct spill *s)
{
    const struct replay *r = &s->replay;
    struct spill_status now = s->status;

    if (s->is_open) {
        now.bytes = s->spool.end - replay_position(r);
        now.room_bytes = room_bytes(s);
        now.events =
            (uint64_t)(0.5 + survey_events_from(&s->found, replay_position(r))) + r->own_events;
        now.oldest_unix_ns = replay_oldest_ns(r);
        now.left_ms = left_ms(s, &now);
        now.wait = wait_of(s);
    }
    pthread_mutex_lock(&s->lock);
    s->published = now;
    s->stalls_ns = r->progress_ns + STALL_NS;
    s->is_empty = now.is_known && !s->is_open;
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
    if (s->is_open)
        sync_error = spool_sync(&s->spool);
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

/* Prepares the release of the records up to the replay's position. The ledger is saved with their
 * results first, because a crash in between would leave their events unaccounted (S6). */
static void prepare_release(struct spill *s)
{
    pthread_mutex_lock(&s->lock);
    move_results(&s->released, &s->unreleased);
    pthread_mutex_unlock(&s->lock);
    s->config.node.save_ledger(s->config.node.arg);
    buffer_reset(&s->spool.summary);
    buffer_put(&s->spool.summary, s->waited.data, s->waited.bytes);
}

static int replay_and_release(struct spill *s, struct job *j)
{
    static struct report_limit limit;
    const uint64_t now_ns = job_now_ns(j), damaged_before = s->replay.damaged_bytes;
    uint64_t position;
    bool is_at_end, may_release;
    int e;

    s->replay.is_ending = s->is_ending;
    e = replay_turn(&s->replay, now_ns);
    position = replay_position(&s->replay);
    take_results(s);
    if (wait_of(s) != SPILL_WAIT_NONE) {
        s->running_ns = now_ns;
        s->running_position = position;
    }
    s->status.damaged_bytes += s->replay.damaged_bytes - damaged_before;
    if (s->replay.damaged_bytes > damaged_before)
        report_every(&limit, REPORT_NS, REPORT_WARN, "spill_damaged",
                     "%s: skipped %" PRIu64 " damaged bytes so far; their events are lost", s->path,
                     s->status.damaged_bytes);
    is_at_end = position == s->spool.end && s->replay.parts == 0;
    may_release = !owes_ranges(s); /* S7 */
    if (is_at_end && may_release && s->waited.bytes == 0) {
        publish(s);
        prepare_release(s);
        e = spool_remove(&s->spool, s->path);
        close_files(s);
        s->status.is_known = e == 0; /* otherwise the next step opens what is left */
        publish(s);
        s->config.node.save_ledger(s->config.node.arg); /* which finds the missing events */
        return e;
    }
    if (position > s->spool.released && may_release &&
        (now_ns >= s->release_ns || s->replay.is_ending || is_at_end)) {
        publish(s);
        prepare_release(s);
        spool_release(&s->spool, position);
        s->release_ns = now_ns + RELEASE_NS;
    }
    job_due(j, is_at_end ? now_ns + NOTES_NS : replay_deadline_ns(&s->replay, now_ns));
    return e;
}

/* Without a leader, the log cannot take the ranges that hold the release back. */
static bool has_finished_replay(const struct spill *s)
{
    const struct replay *r = &s->replay;

    return r->is_ending && r->parts == 0 &&
           (replay_position(r) <= s->spool.released || r->wait != SPILL_WAIT_NONE);
}

static int step(void *arg, struct job *j)
{
    struct spill *s = arg;
    int e = s->status.is_known ? 0 : find_files(s);

    write_blocks(s);
    if (s->is_open)
        e = replay_and_release(s, j);
    follow_numbers(s);
    if (s->is_ending && (!s->is_open || has_finished_replay(s)))
        s->has_ended = true;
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

bool spill_end_replay(struct spill *s)
{
    const struct timespec pause = { .tv_nsec = (long)NS_PER_MS };
    const uint64_t until_ns = clock_monotonic_ns() + SPILL_PATIENCE_NS;

    if (s == NULL || !s->is_running)
        return true;
    s->is_ending = true;
    job_wake(&s->job);
    while (!s->has_ended && clock_monotonic_ns() < until_ns)
        nanosleep(&pause, NULL);
    return s->has_ended;
}

void spill_stop(struct spill *s)
{
    if (s == NULL)
        return;
    s->is_running = false;
    job_stop(&s->job);
}

int spill_save_ranges(struct spill *s, const struct block_range *ranges, uint32_t n)
{
    struct block *b = ALLOC_ALIGNED(struct block);
    int e = b != NULL ? block_init(b, 0) : -ENOMEM;

    assert(!s->is_running && n > 0 && n <= BLOCK_RANGES_MAX);
    if (e == 0 && !s->status.is_known)
        e = find_files(s);
    if (e == 0) {
        memcpy(b->range, ranges, n * sizeof *ranges);
        b->ranges = n;
        block_seal(b, s->config.node_id, s->config.region);
        e = append(s, b) ?: spool_sync(&s->spool);
    }
    if (b != NULL)
        block_fini(b);
    free(b);
    return e;
}

void spill_close(struct spill *s)
{
    if (s == NULL)
        return;
    assert(!s->is_running);
    if (s->is_open)
        close_files(s);
    buffer_fini(&s->ranges);
    buffer_fini(&s->notes);
    buffer_fini(&s->waited);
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
    if (ret->bytes > 0 && ret->wait == SPILL_WAIT_NONE && job_now_ns(&s->job) >= s->stalls_ns)
        ret->wait = SPILL_WAIT_REFUSED;
    ret->damaged_bytes = MAX(ret->damaged_bytes, s->missing * sizeof(struct block_desc));
    pthread_mutex_unlock(&s->lock);
    ret->offered = s->offered;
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
