/*
 * verify.c - reads packs back from the bucket, and writes the verdict into the catalog.
 *
 * Every log.scrub_pause_s, each node samples one pack, and the leader follows the hash chain
 * through 256 packs. A failed read or a changed size also causes a check. A pack is a problem if it
 * is missing, or unreadable in two attempts.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "archiver/archiver_private.h"
#include "base/report.h"
#include "cluster/read/pack_segments.h"
#include "cluster/disk/tiers.h"

#define UNVERIFIED_NS (10 * NS_PER_S) /* after which a leader tries to open a pack itself */

int archiver_open_log(const struct archiver *a, struct bucket_call *call, struct disk **ret)
{
    const int e = disk_real_open_beside(ret, a->log_dir);

    if (e < 0)
        return FAIL(call, e, "cannot open %s: %s", a->log_dir, strerror(-e));
    tiers_set_reach(*ret, TIERS_ALL);
    return 0;
}

static int compare(const struct archiver *a, struct bucket_call *call,
                   const struct catalog_object *o, const uint8_t *digest, size_t bytes, bool is_old)
{
    uint8_t own[SHA256_BYTES];
    struct cluster_tiers t;
    bool is_local;
    struct disk *d;
    int e = archiver_open_log(a, call, &d);

    if (e < 0)
        return e;
    e = log_digest_before(d, o->last + 1, own);
    d->ops->fini(d);
    is_local = cluster_tiers(a->cluster, &t) == 0 && t.base <= o->last && o->last <= t.settled;
    /* Without a segment that begins there, the pack is of another log. */
    if (e < 0 && (e != -ENOENT || !is_local || is_old))
        return FAIL(call, -EAGAIN, "this node's log has no digest for record %" PRIu64 ": %s",
                    o->last, tiers_strerror(e));
    if (e < 0 || memcmp(own, digest, bytes) != 0)
        return FAIL(call, -EXDEV,
                    "the records %" PRIu64 " to %" PRIu64 " in %s differ from this node's, so "
                    "they are not trusted: does a copy of this cluster use the same archive.url?",
                    o->first, o->last, bucket_url(a->bucket));
    return 0;
}

int archiver_compare(const struct archiver *a, struct bucket_call *call,
                     const struct catalog_object *o)
{
    return compare(a, call, o, o->digest, sizeof o->digest, false);
}

int archiver_compare_old(const struct archiver *a, struct bucket_call *call,
                         const struct catalog_object *o)
{
    return compare(a, call, o, o->digest, sizeof o->digest, true);
}

int archiver_mark_bad(const struct archiver *a, struct bucket_call *call,
                      const struct catalog_object *o)
{
    struct bucket_call marking = { .stop = call->stop };

    if (!o->has[CATALOG_BAD]) {
        report_warn("archive_damaged", "%s", call->why);
        (void)catalog_write(a->bucket, &marking, o, CATALOG_BAD, call->why, strlen(call->why));
    }
    return -EILSEQ;
}

/* One garbled read proves nothing, so it takes two for a verdict. */
static int open_twice(struct object_reader *r, struct archiver *a, const struct catalog_object *o)
{
    const int e = object_open(r, a->bucket, &a->call, a->access->ring, o);

    if (e != -EILSEQ && e != -ENOKEY && e != -EPROTONOSUPPORT)
        return e;
    object_close(r);
    return object_open(r, a->bucket, &a->call, a->access->ring, o);
}

/* The pack is not of this log. A failover that gives up nodes can cut records that both regions
 * had, and until their packs are marked, a restore gives the abandoned history. A pack of this
 * epoch or a later one is another writer's. One that cannot be opened is kept like a cut one. */
int archiver_mark_if_cut(struct archiver *a, const struct catalog_object *o, uint64_t epoch)
{
    static const char sentence[] = "A failover has cut these records from the log.";
    char name[BUCKET_NAME_BYTES];
    struct object_reader r;
    int e = open_twice(&r, a, o);
    const bool is_shut = e == -EILSEQ || e == -ENOKEY || e == -ENOMEDIUM;
    const bool is_cut =
        e == 0 ? r.pack->range.last_term >> CLUSTER_EPOCH_SHIFT < epoch : is_shut && epoch > 1;

    object_close(&r);
    if (!is_cut)
        return e < 0 && !is_shut ? e : -EEXIST;
    e = archiver_note_other_pack(a, NULL) ?: archiver_advance_head(a);
    if (e < 0)
        return e;
    catalog_name(o, CATALOG_PACK, name);
    report_warn("archive_cut",
                "a failover has cut records from the log, and %s/%s may be their only copy: it has "
                "%" PRIu64 " events, and stays until retention passes it",
                bucket_url(a->bucket), name, o->events);
    return catalog_write(a->bucket, &a->call, o, CATALOG_CUT, sentence, sizeof sentence - 1) ?: 1;
}

/* No later pack is recorded before this one is verified. The leader still has its records, so it
 * replaces one that has a key of which it does not know, or that has become frozen meanwhile. */
static int mark_if_unverifiable(struct archiver *a, struct catalog_object *o)
{
    const struct archive_facts *f = &a->facts;
    struct object_reader r;
    int e;

    if (!f->leads || !catalog_is_usable(o) || o->has[CATALOG_ENTRY] || o->last <= f->archived ||
        f->now_ns < (o->notes.opened_ns ?: o->notes.seen_ns) + UNVERIFIED_NS)
        return 0;
    e = open_twice(&r, a, o);
    if (e == 0 && r.object.thaw != BUCKET_READABLE)
        e = FAIL(&a->call, -ENOMEDIUM, "%s is frozen, and was never verified", r.object.name);
    object_close(&r);
    pthread_mutex_lock(&a->job.thread.lock);
    o->notes.opened_ns = f->now_ns;
    pthread_mutex_unlock(&a->job.thread.lock);
    if (e != -ENOKEY && e != -ENOMEDIUM)
        return 0;
    (void)archiver_mark_bad(a, &a->call, o);
    return 1;
}

/* `reach` is the last record of the usable packs in front of this one. */
static bool overlaps(const struct catalog *c, const struct catalog_object *o, uint64_t reach)
{
    for (const struct catalog_object *n = o + 1; n < c->at + c->n && n->first <= o->last; n++) {
        if (catalog_is_usable(n))
            return true;
    }
    return o->first <= reach;
}

/* A pack of cut records may return when the log has freed their range. No node needs it then, but
 * a restore would find two histories. Returns 1 if it has marked one, 0, or an error. */
static int mark_returned(struct archiver *a, uint64_t epoch)
{
    const struct archive_facts *f = &a->facts;
    static struct report_limit limit;
    uint64_t reach = 0;

    CATALOG_EACH (o, &a->catalog) {
        int e;

        if (!catalog_is_usable(o) || o->last < f->first)
            continue;
        if (job_stops(&a->job))
            return -ECANCELED;
        if (o->last <= f->base && o->notes.compared_epoch != epoch &&
            (o->notes.opened_ns == 0 || f->now_ns >= o->notes.opened_ns + UNVERIFIED_NS) &&
            overlaps(&a->catalog, o, reach)) {
            e = archiver_compare_old(a, &a->call, o);
            pthread_mutex_lock(&a->job.thread.lock);
            o->notes.opened_ns = f->now_ns;
            if (e == 0)
                o->notes.compared_epoch = epoch;
            else if (o->is_recent) /* or the plan would remove it as replaced */
                o->notes.retry_ns = f->now_ns + UNVERIFIED_NS;
            pthread_mutex_unlock(&a->job.thread.lock);
            e = e == -EXDEV ? archiver_mark_if_cut(a, o, epoch) : 0;
            if (e > 0 || (e < 0 && bucket_is_fenced(a->bucket)))
                return e;
            if (e < 0) /* one pack must not stop the uploads */
                report_every(&limit, 3600 * NS_PER_S, REPORT_WARN, "archive_damaged", "%s",
                             a->call.why);
        }
        reach = o->last > reach ? o->last : reach;
    }
    return 0;
}

/* The uploader's segments may end elsewhere, so a leader also compares beyond its settled records.
 * Each pack of its log is followed by a committed record. */
int archiver_compare_all(struct archiver *a, uint64_t epoch)
{
    const struct archive_facts *f = &a->facts;

    CATALOG_EACH (o, &a->catalog) {
        const bool is_settled = o->last <= f->settled;
        int e = archiver_lacks_proof(a, o);

        if (e < 0)
            return e;
        if (e > 0) {
            e = archiver_mark_if_cut(a, o, epoch);
            return e == -EEXIST ? archiver_note_other_pack(a, o) : e;
        }
        if (!o->has[CATALOG_PACK] || o->has[CATALOG_CUT] || o->last < f->first ||
            (o->last <= f->archived && (o->last <= f->base || !is_settled)) ||
            (!is_settled && !f->leads))
            continue;
        if (o->notes.compared_epoch != epoch)
            e = job_stops(&a->job)                            ? -ECANCELED
                : o->last >= cluster_commit_index(a->cluster) ? -EXDEV
                                                              : archiver_compare(a, &a->call, o);
        if (e == -EAGAIN && !is_settled)
            continue;
        /* Nothing is recorded or freed because of such a pack, so it need not be ours. */
        if ((e == -EXDEV || e == -EAGAIN) && o->has[CATALOG_GONE])
            continue;
        if (e == -EAGAIN && o->has[CATALOG_BAD])
            e = 0;
        if (e == -EXDEV)
            e = archiver_mark_if_cut(a, o, epoch);
        if (e == -EEXIST)
            e = o->has[CATALOG_BAD] ? 0 : archiver_note_other_pack(a, o);
        if (e != 0)
            return e;
        pthread_mutex_lock(&a->job.thread.lock);
        o->notes.compared_epoch = epoch;
        pthread_mutex_unlock(&a->job.thread.lock);
        if (!bucket_is_fenced(a->bucket) && mark_if_unverifiable(a, o) > 0)
            return 1;
    }
    (void)archiver_note_other_pack(a, NULL);
    return f->leads && epoch > 1 ? mark_returned(a, epoch) : 0;
}

/* Bytes may be damaged on their way, so a pack is marked only if it fails twice. */
static int open_checked(struct object_reader *r, const struct archiver *a, struct bucket_call *call,
                        const struct catalog_object *o, uint64_t bytes_max)
{
    int e = object_open(r, a->bucket, call, a->access->ring, o) ?: object_verify(r, bytes_max);

    if (e == -EILSEQ) {
        object_close(r);
        e = object_open(r, a->bucket, call, a->access->ring, o) ?: object_verify(r, UINT64_MAX);
    }
    return e == -EILSEQ ? archiver_mark_bad(a, call, o) : e;
}

/* The chain leads through every record to the last digest, so that one vouches for all. */
int archiver_verify(const struct archiver *a, struct bucket_call *call,
                    const struct catalog_object *o)
{
    struct object_reader r;
    int e = open_checked(&r, a, call, o, UINT64_MAX);

    if (e == 0)
        e = compare(a, call, o, r.pack->range.after, SHA256_BYTES, false);
    if (e == 0 && a->access->ring != NULL && r.pack->key_id[0] == '\0') {
        FAIL(call, e, "node %u has uploaded %s without encryption, so it is replaced", o->node,
             r.object.name);
        e = archiver_mark_bad(a, call, o);
    }
    if (e == 0 && !o->is_recent && archiver_may_freeze(a))
        e = object_keep_tail(&r, a->access->ring, o, false);
    if (e == 0)
        e = catalog_write_entry(a->bucket, call, o, &r.object, a->config->node.id);
    object_close(&r);
    return e;
}

int archiver_check(struct archiver *a, struct bucket_call *call, const struct catalog_object *o,
                   uint64_t bytes_max)
{
    struct object_reader r;
    struct bucket_call of_tail = *call;
    const int tail =
        o->has[CATALOG_TAIL] || o->has[CATALOG_LOST] ? archiver_mend_tail(a, &of_tail, o) : 0;
    int e = 0;

    /* A damaged pack makes its tail look wrong, too, so the verdict on the pack comes first. */
    if (!o->has[CATALOG_LOST]) {
        e = open_checked(&r, a, call, o, bytes_max);
        object_close(&r);
    }
    return e == 0 && tail < 0 && (o->has[CATALOG_LOST] || tail == -EILSEQ)
               ? FAIL(call, tail, "%s", of_tail.why)
               : e;
}
