/*
 * fence.c - keeps all but one history of a cluster from changing its bucket.
 *
 * A copy of a data directory has the cluster's id. home.h recognises most copies, and only the log
 * tells the others from the original.
 *
 * Before a leader uploads or removes anything, the newest head (catalog.h) has to cover the part of
 * its log from which that follows. It creates the next head only if the newest one is of its own
 * log, and the store lets only one writer create it. So the heads are a single history.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archive/home.h"
#include "archiver/archiver_private.h"
#include "cluster/read/pack_segments.h"
#include "cluster/disk/tiers.h"

/* The log may be pruned past the head that has fenced it. This empty file keeps the verdict. */
#define FENCED_FILE "archive.fenced"
/* In this time, a leader learns that it is deposed, and a follower hears of a commit. */
#define GRACE_NS   (10 * NS_PER_S)
#define HEADS_KEPT 16u
#define TRIES      3

enum head_verdict {
    OURS,
    UNKNOWN,   /* the head is damaged, or this node no longer has its record */
    OVERTAKEN, /* it is not ours, but a failover has ended its epoch */
    UNCLAIMED, /* it is unknown, and no member that answers has written it */
    AHEAD,
    OTHER,
};

struct own_log {
    struct cluster_tiers tiers;
    struct cluster_status status;
};

/* After the bucket was read, so that a leader knows all that its cluster has written there. */
static int look(struct archiver *a, struct own_log *ret)
{
    cluster_status(a->cluster, &ret->status);
    return cluster_tiers(a->cluster, &ret->tiers) == 0 && ret->tiers.open
               ? 0
               : FAIL(&a->call, -EAGAIN, "the log is not open");
}

static bool is_ahead(const struct own_log *log, const struct catalog_head *h)
{
    const struct cluster_status *s = &log->status;

    return h->epoch > s->epoch ||
           (h->epoch == s->epoch &&
            (h->index >= MIN(s->commit_index, s->persisted_index) || h->first > log->tiers.first));
}

static bool is_alone(const struct archiver *a)
{
    return a->facts.members == 1 && a->facts.member[0] == a->facts.node;
}

static uint64_t claim_of(const struct catalog_head *h)
{
    static_assert(sizeof *h == 48 + CATALOG_DIGEST_BYTES, "its hash is stored");

    return claims_hash(h, sizeof *h);
}

uint64_t archiver_place(const struct archiver *a)
{
    const char *url = bucket_url(a->bucket);

    return claims_hash(url, strlen(url)) ^ claims_hash(cluster_id(a->cluster), 16);
}

void archiver_wake(struct archiver *a) { job_wake(&a->job); }

bool archiver_had_head(const struct archiver *a)
{
    return a->fence.claims.file.place == archiver_place(a);
}

/* A node that is only behind gets there. */
static bool stays_behind(struct archiver *a, const struct own_log *log,
                         const struct catalog_head *h)
{
    struct archiver_fence *f = &a->fence;
    const uint64_t now_ns = job_now_ns(&a->job);

    assert(is_ahead(log, h));
    if (f->awaited_ns == 0 || !is_ahead(log, &f->awaited) ||
        (!log->tiers.leads && log->status.lag_ns > GRACE_NS / 2)) {
        f->awaited = *h;
        f->awaited_ns = now_ns;
    }
    return is_alone(a) || now_ns >= f->awaited_ns + GRACE_NS;
}

/* Returns a verdict, or an error. */
static int judge(struct archiver *a, const struct own_log *log, const struct catalog_head *h)
{
    const bool is_older = h->epoch < log->status.epoch;
    const bool is_pruned = h->index + 1 < log->tiers.first;
    struct catalog_object end = { .first = h->index, .last = h->index };
    int e;

    if (h->epoch == 0)
        return UNKNOWN;
    if (is_ahead(log, h))
        return AHEAD;
    if (h->index >= log->status.commit_index || h->first > log->tiers.first)
        return OVERTAKEN;
    if (h->index == 0 || (memcmp(h, &a->fence.head, sizeof *h) == 0 && a->fence.is_ours &&
                          a->fence.epoch == log->status.epoch))
        return OURS;
    memcpy(end.digest, h->digest, sizeof end.digest);
    if (!is_pruned)
        e = archiver_compare(a, &a->call, &end);
    else /* the disk may still have the record */
        e = h->index < log->tiers.base ? -ENOENT : archiver_compare_old(a, &a->call, &end);
    if (e == 0 || is_older)
        return e == 0 ? OURS : OVERTAKEN;
    return e == -EXDEV                                               ? OTHER
           : e == -ENOENT || is_pruned || h->index < log->tiers.base ? UNKNOWN
                                                                     : e;
}

/* wanted: 1 makes the file, 0 removes it, and -1 leaves it. Returns whether it was there. A full
 * disk must not keep the bucket from getting the log, so errors do not count. */
static bool fenced_file(struct archiver *a, int wanted)
{
    struct bucket_call call = { 0 };
    struct disk *d;
    bool was_there;
    int file;

    if (archiver_open_log(a, &call, &d) < 0)
        return false;
    file = d->ops->open(d, FENCED_FILE, false);
    was_there = file >= 0;
    if (!was_there && wanted == 1)
        file = d->ops->open(d, FENCED_FILE, true);
    if (file >= 0)
        d->ops->close(d, file);
    if (was_there && wanted == 0)
        (void)d->ops->remove(d, FENCED_FILE);
    if (wanted == !was_there)
        (void)d->ops->sync_dir(d);
    d->ops->fini(d);
    return was_there;
}

/* Fences the node, for the reason in the job's call. */
static int fence(struct archiver *a)
{
    pthread_mutex_lock(&a->job.thread.lock);
    memcpy(a->problem, a->call.why, sizeof a->problem);
    bucket_set_gate(a->bucket, BUCKET_FENCED);
    pthread_mutex_unlock(&a->job.thread.lock);
    a->loop.noted_epoch = 0;
    return -EXDEV;
}

static int close_gate(struct archiver *a, const char *name, const char *how)
{
    FAIL(&a->call, -EXDEV,
         "%.120s has another history of this cluster, so this node changes nothing there: a copy "
         "of a data directory has used the same archive.url, or this one was set back (%.130s %s)",
         bucket_url(a->bucket), name, how);
    return fence(a);
}

/* A read may be garbled, and a head may leave after it was listed. */
static int read_and_judge(struct archiver *a, struct own_log *log, struct catalog_head *h)
{
    int verdict = -EIO;

    for (int i = 0; i < 2 && verdict != OURS && verdict != -ECANCELED; i++) {
        verdict = catalog_read_head(a->bucket, &a->call, h, &a->fence.oldest) ?: look(a, log);
        if (verdict == 0 && h->number > 0)
            verdict = judge(a, log, h);
    }
    return verdict;
}

/* For a head that the log cannot judge. One whose record is in a bad pack waits for no member. A
 * follower may have read a head that its leader has long replaced, so it is not fenced for that. */
static int judge_by_claims(struct archiver *a, const struct own_log *log,
                           const struct catalog_head *h)
{
    const int found = h->epoch != 0 ? claims_find(&a->fence.claims, claim_of(h)) : -ENOENT;

    if (found > 0)
        return OURS;
    if (fenced_file(a, -1) || (found == 0 && log->tiers.leads))
        return OTHER;
    return found == 0 || (h->epoch != 0 && h->index + 1 < log->tiers.first) ? UNCLAIMED : UNKNOWN;
}

static int await_claim(struct archiver *a)
{
    if (!bucket_is_fenced(a->bucket))
        bucket_set_gate(a->bucket, BUCKET_UNDECIDED);
    return FAIL(&a->call, -EXDEV,
                "this log no longer has the record of the newest head in %.120s, and no member "
                "that answers has written that head: start or upgrade all members, or remove the "
                "folder heads if no copy of this cluster has used that bucket",
                bucket_url(a->bucket));
}

int archiver_check_head(struct archiver *a)
{
    struct archiver_fence *f = &a->fence;
    char name[BUCKET_NAME_BYTES];
    struct catalog_head h;
    struct own_log log;
    int verdict = read_and_judge(a, &log, &h), e;

    if (verdict < 0)
        return verdict;
    if (verdict == UNKNOWN)
        verdict = judge_by_claims(a, &log, &h);
    if (verdict == OURS && h.number > 0) {
        claims_confirm(&f->claims, claim_of(&h));
        claims_set_place(&f->claims, archiver_place(a));
    }
    if (verdict == OURS && (!f->is_ours || h.number != f->head.number))
        (void)fenced_file(a, 0);
    f->head = h;
    f->epoch = log.status.epoch;
    f->is_ours = verdict == OURS;
    f->is_overtaken = verdict == OVERTAKEN;
    f->is_accepted = verdict == OURS || verdict == UNKNOWN || verdict == OVERTAKEN;
    if (verdict == UNCLAIMED)
        return await_claim(a);
    if (verdict == OTHER || (verdict == AHEAD && stays_behind(a, &log, &h))) {
        if (h.epoch == log.status.epoch)
            (void)fenced_file(a, 1);
        catalog_head_name(h.number, name);
        return close_gate(a, name,
                          verdict == OTHER ? "differs from this log" : "is ahead of this log");
    }
    if (verdict == AHEAD && bucket_is_fenced(a->bucket) && !f->has_other_pack)
        return close_gate(a, "its newest head", "is ahead of this log");
    e = home_check(a->config->data.dir, HOME_ARCHIVE, archiver_place(a), a->call.why);
    if (e < 0) {
        f->is_accepted = false;
        return e == -EXDEV ? fence(a) : e;
    }
    /* A follower writes only about records that it has, so it may write while it is behind. */
    if (!f->has_other_pack)
        bucket_set_gate(a->bucket,
                        verdict == AHEAD && log.tiers.leads ? BUCKET_UNDECIDED : BUCKET_OPEN);
    return verdict == AHEAD && log.tiers.leads;
}

/* Release 0.3 writes no heads. An operator who has removed them has decided for this node. After a
 * move, the log's word that records are archived is about another bucket. */
int archiver_lacks_proof(struct archiver *a, const struct catalog_object *o)
{
    const struct catalog_head *h = &a->fence.head;
    const bool has_moved = h->number == 0 && a->fence.claims.file.place != 0;
    const bool is_pruned = o->last < a->facts.first;
    int e;

    if (!catalog_is_usable(o) || o->notes.compared_epoch != 0 || o->last <= h->index ||
        (o->last <= a->facts.archived ? !has_moved : !is_pruned) ||
        (h->epoch == 0 && (h->number > 0 || archiver_had_head(a))))
        return 0;
    for (size_t i = a->catalog.n; i-- > 0;) {
        if (a->catalog.at[i].last > o->last && catalog_is_usable(&a->catalog.at[i]))
            return 0;
    }
    e = archiver_compare(a, &a->call, o); /* the disk may still have pruned records */
    if (e == -EXDEV || (e < 0 && is_pruned))
        return 1;
    if (e == 0 || !a->facts.leads)
        return 0;
    (void)archiver_borrow_stub(a);
    return FAIL(&a->call, e,
                "%.120s has packs and no head, and this node cannot read its own record %" PRIu64
                " to compare them: if this lasts, set archive.url to an empty prefix",
                bucket_url(a->bucket), o->last + 1);
}

int archiver_note_other_pack(struct archiver *a, const struct catalog_object *o)
{
    char name[BUCKET_NAME_BYTES];
    struct catalog_head h;
    struct own_log log;
    int e;

    if (o == NULL) {
        if (a->fence.has_other_pack)
            bucket_set_gate(a->bucket, BUCKET_OPEN);
        a->fence.has_other_pack = false;
        return 0;
    }
    e = look(a, &log);
    if (e < 0)
        return e;
    h = (struct catalog_head){ .epoch = log.status.epoch, .index = o->last };
    if (is_ahead(&log, &h) && !stays_behind(a, &log, &h))
        return 2;
    a->fence.has_other_pack = true;
    catalog_name(o, CATALOG_PACK, name);
    return close_gate(a, name,
                      is_ahead(&log, &h) ? "is ahead of this log"
                      : o->last < a->facts.first
                          ? "cannot be compared, because its records are pruned"
                          : "has records that differ from this node's");
}

bool archiver_head_covers(const struct archiver *a)
{
    const struct catalog_head *h = &a->fence.head;

    return a->fence.is_accepted && h->epoch == a->fence.epoch && h->index >= a->facts.settled &&
           h->first >= a->facts.first_kept;
}

static int create_head(struct archiver *a)
{
    const struct archiver_fence *f = &a->fence;
    struct catalog_head h = { 0 };
    uint8_t digest[SHA256_BYTES];
    struct disk *d;
    int e;

    if (!f->is_overtaken)
        h = f->head;
    assert(a->facts.leads && f->is_accepted && h.epoch <= f->epoch);
    h.number = f->head.number + 1;
    h.epoch = f->epoch;
    h.first = MAX(h.first, a->facts.first_kept);
    memcpy(h.cluster, cluster_id(a->cluster), sizeof h.cluster);
    if (a->facts.settled > h.index) {
        e = archiver_open_log(a, &a->call, &d);
        if (e < 0)
            return e;
        e = log_digest_before(d, a->facts.settled + 1, digest);
        d->ops->fini(d);
        if (e < 0)
            return FAIL(&a->call, e, "cannot read the log's digest: %s", tiers_strerror(e));
        h.index = a->facts.settled;
        memcpy(h.digest, digest, sizeof h.digest);
    }
    if (cluster_history(a->cluster) != a->history)
        return FAIL(&a->call, -EAGAIN, "a failover has cut the log meanwhile");
    (void)claims_add(&a->fence.claims, claim_of(&f->head), claim_of(&h));
    return catalog_create_head(a->bucket, &a->call, &h);
}

/* A create also succeeds under the name of a removed head, so only the list is trusted. */
int archiver_advance_head(struct archiver *a)
{
    struct bucket_call call = { .stop = a->call.stop, .attempts = 1 };
    int e = 0;

    if (!a->facts.leads || archiver_head_covers(a))
        return 0;
    if (!a->fence.is_accepted) /* it was judged while this node followed */
        e = archiver_check_head(a);
    for (int i = 0; e == 0 && i < TRIES && a->fence.is_accepted && !archiver_head_covers(a); i++)
        e = create_head(a) ?: archiver_check_head(a);
    if (e > 0 || (e == 0 && !archiver_head_covers(a)))
        return FAIL(&a->call, -EAGAIN, "%s does not list the head that this node has written",
                    bucket_url(a->bucket));
    for (uint64_t n = a->fence.oldest;
         e == 0 && n < a->fence.oldest + TRIES && n + HEADS_KEPT <= a->fence.head.number; n++)
        (void)catalog_remove_head(a->bucket, &call, n, a->features.versions);
    return e;
}

/* Earlier releases wrote no heads. A restored cluster has the same records, but a later epoch. */
static int has_own_pack(struct archiver *a, uint64_t epoch)
{
    const struct catalog_object *newest = NULL;
    struct object_reader r = { 0 };
    struct catalog list;
    int e = catalog_list(&list, a->bucket, &a->call, 0);

    CATALOG_EACH (o, &list) {
        if (catalog_is_usable(o) && (newest == NULL || o->last > newest->last))
            newest = o;
    }
    if (newest != NULL && archiver_compare(a, &a->call, newest) == 0)
        e = object_open(&r, a->bucket, &a->call, a->access->ring, newest)
                ?: r.pack->range.last_term >> CLUSTER_EPOCH_SHIFT == epoch;
    object_close(&r);
    catalog_fini(&list);
    return e == -ENOENT ? 0 : e;
}

int archiver_recognise_bucket(struct archiver *a)
{
    struct catalog_head h;
    struct own_log log;
    uint64_t oldest;
    const int e = catalog_read_head(a->bucket, &a->call, &h, &oldest) ?: look(a, &log);

    if (e < 0 || h.epoch == 0)
        return e == -ENOENT ? 0 : e ?: has_own_pack(a, log.status.epoch);
    return catalog_refuse_other(a->bucket, &a->call, h.cluster, cluster_id(a->cluster)) ?: 1;
}
