/*
 * verify.c - reads packs back from the bucket, and writes the verdict into the catalog.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "archive/archiver_private.h"
#include "base/report.h"
#include "cluster/log/pack_segments.h"
#include "cluster/log/tiers.h"

int archiver_open_log(const struct archiver *a, struct bucket_call *call, struct disk **ret)
{
    const int e = disk_uring_open_beside(ret, a->log_dir);

    if (e < 0)
        return FAIL(call, e, "cannot open %s: %s", a->log_dir, strerror(-e));
    tiers_set_reach(*ret, TIERS_ALL);
    return 0;
}

static int compare(const struct archiver *a, struct bucket_call *call,
                   const struct catalog_object *o, const uint8_t *digest, size_t bytes)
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
    if (e < 0 && (e != -ENOENT || !is_local))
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
    return compare(a, call, o, o->digest, sizeof o->digest);
}

/* A failover that gives up nodes can cut records that both regions had. A pack of this epoch or a
 * later one is not ours to judge. One that is too damaged to tell is kept like a cut one. */
static int mark_if_cut(struct archiver *a, const struct catalog_object *o, uint64_t epoch)
{
    static const char sentence[] = "A failover has cut these records from the log.";
    struct bucket_call call = { .stop = a->call.stop };
    char name[BUCKET_NAME_BYTES];
    struct object_reader r;
    const int e = object_open(&r, a->bucket, &call, a->access->ring, o);
    const bool is_cut =
        e == 0 ? r.pack->range.last_term >> CLUSTER_EPOCH_SHIFT < epoch : e == -EILSEQ && epoch > 1;

    object_close(&r);
    if (!is_cut)
        return e == 0 || e == -EILSEQ ? -EXDEV : FAIL(&a->call, e, "%s", call.why);
    catalog_name(o, CATALOG_PACK, name);
    report_warn("archive_cut",
                "a failover has cut records from the log, and %s/%s may be their only copy: it has "
                "%" PRIu64 " events, and stays until retention passes it",
                bucket_url(a->bucket), name, o->events);
    return catalog_write(a->bucket, &a->call, o, CATALOG_CUT, sentence, sizeof sentence - 1) ?: 1;
}

/* A pack reaches beyond the settled records. It is cut if a later epoch than its own has committed
 * an entry at or before its end. Until it is marked, a restore gives the abandoned history. */
static int mark_if_overtaken(struct archiver *a, const struct catalog_object *o)
{
    const uint64_t committed = cluster_commit_index(a->cluster);
    const uint64_t index = o->last < committed ? o->last : committed;
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    struct log_reader *reader = NULL;
    struct log_record record;
    const void *payload;
    uint64_t epoch = 0;
    int e;

    if (buf != NULL && index > a->facts.base && log_reader_open(&reader, a->log_dir) == 0 &&
        log_reader_get(reader, index, buf, LOG_RECORD_BYTES_MAX, &record, &payload) == 0)
        epoch = segment_epoch(record.term);
    log_reader_close(reader);
    free(buf);
    e = epoch > 1 ? mark_if_cut(a, o, epoch) : 0;
    return e == -EXDEV ? 0 : e;
}

int archiver_compare_all(struct archiver *a, uint64_t epoch)
{
    const struct archive_facts *f = &a->facts;

    CATALOG_EACH (o, &a->catalog) {
        int e;

        if (!o->has[CATALOG_PACK] || o->has[CATALOG_CUT] || o->notes.compared_epoch == epoch ||
            o->last < f->first || (o->last <= f->base && o->last <= f->archived))
            continue;
        if (o->last > f->settled) {
            e = f->leads && epoch > 1 && o->last > f->archived ? mark_if_overtaken(a, o) : 0;
            if (e != 0)
                return e;
            continue;
        }
        e = job_stops(&a->job) ? -ECANCELED : archiver_compare(a, &a->call, o);
        e = e == -EXDEV ? mark_if_cut(a, o, epoch) : e;
        /* Nothing is recorded or freed because of a damaged pack, so it need not be ours. */
        if (e != 0 && !(o->has[CATALOG_BAD] && (e == -EXDEV || e == -EAGAIN)))
            return e;
        pthread_mutex_lock(&a->job.thread.lock);
        o->notes.compared_epoch = epoch;
        pthread_mutex_unlock(&a->job.thread.lock);
    }
    return 0;
}

static int mark_bad(const struct archiver *a, struct bucket_call *call,
                    const struct catalog_object *o)
{
    struct bucket_call marking = { .stop = call->stop };

    if (!o->has[CATALOG_BAD]) {
        report_warn("archive_damaged", "%s", call->why);
        (void)catalog_write(a->bucket, &marking, o, CATALOG_BAD, call->why, strlen(call->why));
    }
    return -EILSEQ;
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
    return e == -EILSEQ ? mark_bad(a, call, o) : e;
}

/* The chain leads through every record to the last digest, so that one vouches for all. */
int archiver_verify(const struct archiver *a, struct bucket_call *call,
                    const struct catalog_object *o)
{
    struct object_reader r;
    int e = open_checked(&r, a, call, o, UINT64_MAX);

    if (e == 0)
        e = compare(a, call, o, r.pack->range.after, SHA256_BYTES);
    if (e == 0 && a->access->ring != NULL && r.pack->key_id[0] == '\0') {
        FAIL(call, e, "node %u has uploaded %s without encryption, so it is replaced", o->node,
             r.object.name);
        e = mark_bad(a, call, o);
    }
    if (e == 0 && !o->is_recent && archiver_may_freeze(a))
        e = object_keep_tail(&r, a->access->ring, o);
    if (e == 0)
        e = catalog_write_entry(a->bucket, call, o, &r.object, a->config->node.id);
    object_close(&r);
    return e;
}

int archiver_check(const struct archiver *a, struct bucket_call *call,
                   const struct catalog_object *o, uint64_t bytes_max)
{
    struct object_reader r;
    const int e = open_checked(&r, a, call, o, bytes_max);

    object_close(&r);
    return e;
}
