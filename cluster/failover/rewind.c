/*
 * rewind.c - a fenced node gets freed records back from the bucket, because its log parts from the
 * new epoch's below its base. copy_log.c can then set them aside and cut them like any others.
 *
 * One round undoes the freeing of one pack: the records become a local pack, and then the state
 * before them becomes the base. After a crash in between, the start removes that local pack.
 *
 * Thread: the node's, and c->background(), while nothing else changes the log.
 * Errors: a negative errno is final for the node. It waits for the bucket, a key, and room.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/failover/failover.h"
#include "cluster/disk/base.h"
#include "cluster/write/pack_job.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/snapshot/checkpoint.h"

#define AGAIN_NS (2 * NS_PER_S)

/* The base of a log that begins with this archived segment. */
static int read_base(struct disk *d, const struct packed *stub, struct log_base *ret)
{
    const struct pack_range *range = &stub->pack->range;
    const struct pack_section *s = pack_section_of(stub->pack, range->first, TIERS_BASE_SECTION);
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    void *bytes = NULL;
    int e = k == NULL                                                   ? -ENOMEM
            : s == NULL || s->extent.plain_bytes > CHECKPOINT_BYTES_MAX ? -ENOENT
                                                                        : 0;

    e = e ?: pack_read_section(stub->pack, &stub->source, s, &bytes, packed_error());
    e = e ?: checkpoint_decode(bytes, s->extent.plain_bytes, k);
    if (e == 0 && (k->message.index + 1 != range->first ||
                   memcmp(k->message.digest, range->before, SHA256_BYTES) != 0))
        e = -EILSEQ;
    if (e == 0) {
        k->message.archived_first =
            d->tiers->archived_first < range->first ? d->tiers->archived_first : 0;
        e = checkpoint_make_base(k, ret);
    }
    free(bytes);
    free(k);
    return e;
}

/* A fenced node does not fetch its stubs again, so the operator has to mend one. */
static int open_stub(struct disk *d, uint64_t last, struct segment *ret)
{
    const uint64_t archived = d->tiers->archived_first;
    const int file = tiers_open_stub(d, last, ret);

    assert(file < 0 || ret->first <= last);
    if (file != -EILSEQ && (file != -ENOENT || archived == 0 || archived > last))
        return file;
    return tiers_unavailable("its stub is missing or damaged: stop this node, and copy the stubs "
                             "of another fenced node into its folder log");
}

/* Returns the first record of the pack with record `last`, and the base before it. -ENOENT: it is
 * not archived, or its segment is not the one that the local segments name as theirs. */
static int64_t look_at_stub(struct disk *d, uint64_t last, struct log_base *ret)
{
    struct segment_header *h = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    struct segment_list list = { 0 };
    int e = h != NULL ? segment_list_read(&list, d) : -ENOMEM;
    const struct segment *next = segment_list_find(&list, last + 1);
    struct segment s;
    uint64_t first = 0;
    int file;

    e = e ?: next != NULL ? segment_header_of(d, next, h) : -ENOENT;
    e = file = e ?: open_stub(d, last, &s);
    if (file >= 0) {
        const struct packed *p = tiers_packed(d, file);

        first = p->pack->range.first;
        e = p->segment->range.last != last || (h->previous_first ?: s.first) != s.first ? -ENOENT
            : first > 1 ? read_base(d, p, ret)
                        : 0;
        d->ops->close(d, file);
    }
    segment_list_fini(&list);
    free(h);
    return e < 0 ? e : (int64_t)first;
}

static int rewind_on(struct disk *d, struct rewind *w)
{
    struct log_base base = { .state = NULL };
    const int64_t first = look_at_stub(d, w->last, &base);
    int e = first < 0 ? (int)first : pack_job_fetch(d, (uint64_t)first, w->last);

    if (e == 0) {
        assert(base.at.index + 1 == (uint64_t)first && base.at.index < w->last);
        e = first > 1 ? base_write(d, &base) : d->ops->remove(d, BASE_NAME) ?: d->ops->sync_dir(d);
        w->has_changed = e != -ENOSPC && e != -EDQUOT;
    }
    free(base.state);
    return e;
}

/* Beside the node. */
static void rewind_work(struct cluster *c)
{
    struct rewind *w = &c->recovery->rewind;
    struct disk *d = c->config.disk;
    char dir[PATH_MAX];
    int e = 0;

    if (d == NULL)
        e = snprintf(dir, sizeof dir, "%s/log", c->config.dir) < (int)sizeof dir
                ? disk_uring_open_beside(&d, dir)
                : -ENAMETOOLONG;
    w->result = e ?: rewind_on(d, w);
    snprintf(w->error, sizeof w->error, "%s", tiers_strerror(w->result));
    if (d != NULL && d != c->config.disk)
        d->ops->fini(d);
}

static void rewind_done(struct cluster *c, int status)
{
    assert(c->engine->checkpoint_writing && c->recovery->rewind.last > 0);
    c->engine->checkpoint_writing = false;
}

int rewind_begin(struct cluster *c, uint64_t now_ns)
{
    struct rewind *w = &c->recovery->rewind;

    assert(c->fenced && !c->raft_open && c->config.log.base.index > 0 && w->last == 0);
#ifdef PLANT_FREED_STAYS_FENCED
    return 0;
#endif
    if (now_ns < w->again_ns || c->engine->checkpoint_writing ||
        log_persisted_index(c->log) < log_last_index(c->log))
        return 0;
    *w = (struct rewind){ .last = c->config.log.base.index, .result = -ECANCELED };
    c->engine->checkpoint_writing = true;
    if (c->background(c, rewind_work, rewind_done) != 0)
        c->engine->checkpoint_writing = false;
    return 0;
}

int rewind_turn(struct cluster *c, uint64_t now_ns)
{
    struct recovery *r = c->recovery;
    struct rewind *w = &r->rewind;
    const uint64_t last = w->last;
    uint8_t digest[SHA256_BYTES];
    int e;

    assert(c->fenced && last > 0);
    if (c->engine->checkpoint_writing)
        return 0;
    w->last = 0;
    if (w->result < 0 && w->has_changed)
        return cluster_fail(c, w->result, "the log's base: %s", w->error);
    if (w->result == -ENOENT)
        cluster_note(r->note, "recovery",
                     "fenced: this node has removed the place where its log and that of node %u "
                     "part: " RECOVERY_WAY_OUT,
                     r->source);
    else if (w->result < 0)
        cluster_note(r->note, "recovery",
                     "fenced: it needs record %" PRIu64
                     " from the archive, to set it aside: %.400s",
                     last, w->error);
    if (w->result < 0) {
        w->again_ns = now_ns + AGAIN_NS;
        return 1;
    }
    e = c->control->reopen(c);
    if (e < 0)
        return e;
    assert(c->config.log.base.index < last);
    report_info("base", "the records %" PRIu64 " to %" PRIu64 " are back from the archive",
                c->config.log.base.index + 1, last);
    memcpy(digest, r->target_digest, sizeof digest);
    if (c->repairing)
        r->copy = COPY_NONE;
    else if (r->copy == COPY_SEARCH || r->copy == COPY_FETCH)
        recovery_copy_begin(c, r->source, r->target, digest);
    return 1;
}
