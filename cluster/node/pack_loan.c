/*
 * pack_loan.c - see pack_loan.h. Each step deals with one pack.
 */
#include "cluster/node/pack_loan.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/node/file_loan.h"
#include "cluster/repair/repair.h"
#include "cluster/write/pack_append.h"

#define TRYING_NS       (5 * NS_PER_S) /* after the first failure, which outlasts an election */
#define RETRY_NS        (200 * NS_PER_MS)
#define BUSY_NS         (10 * NS_PER_MS) /* while the lender reads for others */
#define BUSY_TRIES      200u
#define STRETCH_RECORDS 65536u /* are fetched before a silent lender is asked again */
#define REPORT_NS       (60 * NS_PER_S)

struct attempt {
    struct cluster *c;
    struct job *job;
    struct disk *disk;
    struct file_loan loan;
    uint64_t from, to;       /* the records that the fetch lacks; 0: it does not wait for the job */
    bool ends_segment;       /* the log does, so a pack can follow */
    uint64_t records_to;     /* for skip() */
    struct pack_append pack; /* for append(), like the result */
    int result;
};

/* --- on the cluster thread -------------------------------------------------------------------- */

static void look(void *arg)
{
    struct attempt *a = arg;
    const struct cluster *c = a->c;

    a->from = 0;
    if (!fetch_awaits_pack(c))
        return;
    a->from = log_last_index(c->log) + 1;
    a->to = c->fetch->to.index;
    a->ends_segment = log_segment_first(c->log) == a->from;
    a->loan.node = consensus_leader(c) ?: c->fetch->offered_by;
}

/* The node may have opened its log anew since look(). */
static bool is_still_awaited(const struct attempt *a)
{
    return fetch_awaits_pack(a->c) && log_last_index(a->c->log) + 1 == a->from;
}

static void skip(void *arg)
{
    const struct attempt *a = arg;

    if (is_still_awaited(a))
        fetch_skip_packs(a->c, a->records_to);
}

static void append(void *arg)
{
    struct attempt *a = arg;

    a->result = is_still_awaited(a) ? fetch_take_pack(a->c, &a->pack) : -ECANCELED;
}

/* --- one pack --------------------------------------------------------------------------------- */

/* piece NULL: asks for the name of the pack. */
static int ask(struct attempt *a, void *piece)
{
    for (unsigned tries = 1;; tries++) {
        const int e = piece != NULL ? file_loan_next(&a->loan, piece) : file_loan_open(&a->loan);

        if (e != -EBUSY || tries == BUSY_TRIES)
            return e;
        if (!job_sleep_until(a->job, job_now_ns(a->job) + BUSY_NS))
            return -ESHUTDOWN;
    }
}

static int find(struct attempt *a)
{
    const struct file_stamp *s = &a->loan.stamp;
    int e;

    a->loan.request = (sluice_v1_FileRequest){ sluice_v1_FileRequest_Kind_PACK, .first = a->from };
    e = ask(a, NULL);
    if (e == 0 && (s->last < a->from || s->last < s->first || s->bytes == 0))
        return -EBADMSG;
    return e;
}

/* A start after a crash has to unpack the last segment, beside the prepared one. */
static bool has_room(const struct attempt *a)
{
    const struct log_config *log = &a->c->config.log;
    const int64_t free_bytes = a->disk->ops->free_bytes(a->disk);
    const uint64_t kept = 2 * log->segment_bytes + log->disk_free_bytes_min;

    return free_bytes > (int64_t)kept && (uint64_t)free_bytes - kept >= a->loan.stamp.bytes;
}

/* At a low rate, one piece takes minutes. Each second of that counts as a step, or the status would
 * say that the log has stalled. Returns false if the job has to stop. */
static bool pace(struct attempt *a, uint64_t until_ns)
{
    do {
        a->c->copy_steps++;
        if (!job_sleep_until(a->job, MIN(until_ns, job_now_ns(a->job) + NS_PER_S)))
            return false;
    } while (job_now_ns(a->job) < until_ns);
    return true;
}

static int copy_pieces(struct attempt *a, const struct byte_sink *sink, void *piece)
{
    const uint64_t rate = a->c->config.fetch_bytes_per_s;
    int more = 1;

    while (more > 0) {
        const uint64_t asked_ns = job_now_ns(a->job), offset = a->loan.request.offset;
        int e = more = ask(a, piece);

        if (e < 0 || (e = sink->write(sink->arg, piece, a->loan.request.bytes, offset)) < 0)
            return e;
        if (!pace(a, asked_ns + (rate > 0 ? a->loan.request.bytes * NS_PER_S / rate : 0)))
            return -ESHUTDOWN;
    }
    return 0;
}

/* The name leaves out the segments that this node has already, and those beyond the fetch. */
static int download(struct attempt *a)
{
    const struct file_stamp *s = &a->loan.stamp;
    void *piece = malloc(FILE_LOAN_PIECE_BYTES);
    struct pack_output o;
    int e = pack_output_open(&o, a->disk, PACK_LOAN_TEMPORARY);
    const struct byte_sink sink = pack_output_sink(&o);

    a->loan.window = a->c->copy_window;
    if (e == 0)
        e = piece != NULL ? copy_pieces(a, &sink, piece) : -ENOMEM;
    file_loan_close(&a->loan);
    a->c->copy_window = a->loan.window;
    e = e ?: pack_output_finish(&o, 0, "");
    a->pack = (struct pack_append){ PACK_LOAN_TEMPORARY, o.written,
                                    .name = { a->from, MIN(s->last, a->to), .id = o.id } };
    pack_output_close(&o, false);
    free(piece);
    return e;
}

/* An operator who has changed the key may expect that a new node does not need the old one. */
static bool has_own_key(const struct pack *p)
{
    struct keyring *ring = packed_access()->ring;
    char error[KEYRING_ERROR_BYTES];
    struct keyring_key key = { .id = "" };
    const int e = ring != NULL ? keyring_find(ring, NULL, &key, error) : 0;

    sodium_memzero(key.secret, sizeof key.secret);
    return e == 0 && strcmp(key.id, p->key_id) == 0;
}

static bool goes_on(struct job *j)
{
    job_progress(j);
    return !job_stops(j);
}

static bool on_checked(void *arg, uint64_t bytes)
{
    const struct attempt *a = arg;

    a->c->copy_steps++;
    return goes_on(a->job);
}

/* The records before the pack have to be applied first. */
static int hand_over(struct attempt *a)
{
    for (;;) {
        int e = cluster_call(a->c, append, a) ?: a->result;

        if (e != -EAGAIN)
            return e;
        e = cluster_wait(a->c, a->from - 1, RETRY_NS);
        if (e == -ESHUTDOWN || !goes_on(a->job))
            return -ESHUTDOWN;
    }
}

static int copy(struct attempt *a)
{
    struct packed *p = NULL;
    int e = has_room(a) ? download(a) : -ENOSPC;

    e = e ?: packed_open(&p, a->disk, a->disk->tiers->cache, &a->pack.name, PACK_LOAN_TEMPORARY);
    if (e == 0 && !has_own_key(p->pack))
        e = -ENOKEY;
    e = e ?: packed_verify(p, true, on_checked, a);
    if (e == 0) {
        a->pack.pack = p->pack;
        e = hand_over(a);
    }
    packed_close(p);
    if (e < 0)
        (void)a->disk->ops->remove(a->disk, PACK_LOAN_TEMPORARY);
    return e;
}

/* --- the job ---------------------------------------------------------------------------------- */

static const char *explain(int e)
{
    return e == -EILSEQ       ? "its pack is damaged"
           : e == -EXDEV      ? "its pack does not continue this node's segments"
           : e == -ENOKEY     ? "this node would encrypt the pack with another key"
           : e == -EOPNOTSUPP ? "it runs an older release"
                              : strerror(-e);
}

static bool is_lasting(int e)
{
    return e == -EILSEQ || e == -EXDEV || e == -ENOKEY || e == -EOPNOTSUPP || e == -ENOSPC ||
           e == -EDQUOT || e == -EPROTONOSUPPORT;
}

/* Returns 0 if it has appended a pack, 1 if records come next, or an error. The last two set
 * a->records_to. */
static int try_next(struct attempt *a)
{
    const struct file_stamp *s = &a->loan.stamp;
    const int e = find(a);

    if (e < 0) {
        a->records_to = e == -ENOENT || e == -EOPNOTSUPP ? a->to : a->from + STRETCH_RECORDS;
        return e == -ENOENT ? 1 : e;
    }
    a->records_to = s->first > a->from ? s->first - 1 : s->last;
    return s->first <= a->from && a->ends_segment ? copy(a) : 1;
}

static int try_repeatedly(struct attempt *a)
{
    for (uint64_t until_ns = 0;;) {
        const int e = try_next(a);

        until_ns = until_ns ?: job_now_ns(a->job) + TRYING_NS;
        if (e >= 0 || e == -ECANCELED || e == -ESHUTDOWN || is_lasting(e) ||
            job_now_ns(a->job) >= until_ns)
            return e;
        if (!job_sleep_until(a->job, job_now_ns(a->job) + RETRY_NS) ||
            cluster_call(a->c, look, a) < 0)
            return -ESHUTDOWN;
        if (a->from == 0)
            return -ECANCELED;
    }
}

static int step(void *arg, struct job *j)
{
    static struct report_limit limit;
    struct attempt a = { .c = arg, .job = j, .loan = { arg, .window_max = FILE_LOAN_WINDOW_MAX } };
    char dir[PATH_MAX];
    int e;

    if (cluster_call(a.c, look, &a) < 0 || a.from == 0)
        return 0;
    a.records_to = a.to;
    snprintf(dir, sizeof dir, "%s/log", a.c->config.dir);
    e = disk_real_open_beside(&a.disk, dir);
    if (e == 0) {
        (void)a.disk->ops->remove(a.disk, PACK_LOAN_TEMPORARY); /* an earlier attempt's */
        e = try_repeatedly(&a);
        a.disk->ops->fini(a.disk);
    }
    if (e == 0 || e == -ECANCELED || e == -ESHUTDOWN)
        return 0;
    if (e < 0)
        report_every(&limit, REPORT_NS, e == -EILSEQ ? REPORT_WARN : REPORT_INFO, "pack_not_copied",
                     "this node fetches records from index %" PRIu64
                     " on, instead of copying a pack of node %u: %s",
                     a.from, a.loan.node, explain(e));
    (void)cluster_call(a.c, skip, &a);
    return 0;
}

void pack_loan_turn(struct cluster *c)
{
    /* Each turn of a fetch that waits wakes the job. */
    static const struct job_kind kind = { "copy", "pack_not_copied", .retry_ns_min = RETRY_NS,
                                          .retry_ns_max = RETRY_NS, .step = step };
    int e;

    if (!fetch_awaits_pack(c) || c->copy_job.kind != NULL)
        return;
    e = job_start(&c->copy_job, &kind, c);
    if (e == 0)
        return;
    report_warn("pack_not_copied", "this node fetches records instead of packs: %s", strerror(-e));
    c->copies_packs = false;
}
