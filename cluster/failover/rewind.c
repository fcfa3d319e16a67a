/*
 * rewind.c - a fenced node gets freed records back from the bucket, because its log parts from the
 * new epoch's below its base. copy_log.c can then set them aside and cut them like any others.
 *
 * One round undoes the freeing of one pack: the records become a local pack, and then the state
 * before them becomes the base. After a crash in between, the start removes that local pack.
 *
 * The bucket has the segments of the node that uploaded them. If this node's own ones ended
 * elsewhere, the last records are divided anew, so that they lead into its first local segment:
 *
 *   the bucket   | copied | copied |         |         |
 *   this node    | copied | copied | between     | own   | local
 *                first             between       own    last
 *
 * If a prune has taken the beginning of `own`, `between` reaches up to `last`. If even that is too
 * little for a segment, write/rebuild.c joins it with the first local one.
 *
 * The cut may also take back a prune that this node has carried out: see rewind_prune().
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
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/failover/failover.h"
#include "cluster/disk/base.h"
#include "cluster/write/pack_job.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/snapshot/checkpoint.h"

#define AGAIN_NS (2 * NS_PER_S)

/* Each part begins with that record, and is empty if the next one does, too. */
struct round {
    uint64_t first, between, own, last;
    bool has_local; /* a segment begins behind `last` */
    int stub;       /* the open one that begins with `first`, and has the segments to copy */
};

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

/* The archiver writes a stub that is missing, if the bucket has its pack. */
static int open_stub(struct disk *d, uint64_t last, struct segment *ret)
{
    const uint64_t archived = d->tiers->archived_first;
    const int file = tiers_open_stub(d, last, ret);

    assert(file < 0 || ret->first <= last);
    if (file != -EILSEQ && (file != -ENOENT || archived == 0 || archived > last))
        return file;
    return tiers_unavailable("its stub is missing or damaged: if that lasts, stop this node, and "
                             "remove the files *.stub from its folder log");
}

/* A segment that is divided anew. */
struct piece {
    uint64_t first, last;
    struct pack_writer *writer; /* if this and `rebuild` are NULL, it is only measured */
    struct log_rebuild *rebuild;
    struct segment_header *header;
    uint64_t previous_first;
    uint64_t segment_bytes; /* of a file that is full with the last record, and no earlier one */
    bool has_seal;
};

static int take_record(struct piece *p, const struct pack_record *at)
{
    const struct log_record *r = &at->record;
    int e = 0;

    assert(r->index >= p->first && r->index <= p->last);
    if (p->rebuild != NULL) {
        e = log_rebuild_add(p->rebuild, at->before, r, at->payload,
                            crc32c(0, at->payload, r->payload_bytes));
        return e == 0 && r->index < p->last ? -ENOENT : MIN(e, 0);
    }
    if (p->writer == NULL) {
        p->segment_bytes += record_bytes(r->payload_bytes);
        p->has_seal = r->type == LOG_SEAL;
        return p->has_seal && r->index < p->last ? -ENOENT : 0;
    }
    if (r->index == p->first) {
        segment_encode(p->header,
                       &(struct segment){ .epoch = segment_epoch(r->term), .first = r->index },
                       p->previous_first, MAX(p->segment_bytes, SEGMENT_BYTES_MIN), at->before);
        e = pack_writer_segment(p->writer, p->header);
    }
    return e ?: pack_writer_record(p->writer, r, at->payload);
}

/* The records may be in several packs. */
static int take_records(struct disk *d, struct piece *p)
{
    int e = 0;

    for (uint64_t next = p->first; e == 0 && next <= p->last;) {
        struct segment s;
        const int file = open_stub(d, next, &s);
        struct packed *stub = file >= 0 ? tiers_packed(d, file) : NULL;
        const struct pack_frame *f = stub != NULL ? pack_frame_of(stub->pack, next) : NULL;
        struct cached_frame *c;

        if (stub == NULL)
            return file;
        if ((e = packed_take_frame(stub, f, &c)) == 0) {
            for (; e == 0 && next <= MIN(p->last, MIN(f->range.last, packed_last(stub))); next++)
                e = take_record(p, &c->record[next - f->range.first]);
            pack_cache_give_frame(stub->cache, c);
        }
        d->ops->close(d, file);
    }
    return e;
}

/* Returns 1 if the records are too few to end a segment. */
static int measure(struct disk *d, struct piece *p)
{
    int e;

    assert(p->writer == NULL && p->first <= p->last);
    p->segment_bytes = LOG_RECORD_BYTES_MAX;
    e = take_records(d, p);
    if (e < 0 || p->segment_bytes > SEGMENT_BYTES_MAX)
        return e ?: -ENOENT;
    return !p->has_seal && p->segment_bytes < SEGMENT_BYTES_MIN;
}

static int write_piece(struct disk *d, struct pack_writer *w, struct piece p)
{
    int e = p.first <= p.last ? measure(d, &p) : 0;

    if (e != 0 || p.first > p.last)
        return e > 0 ? -ENOENT : e;
    p.writer = w;
    p.header = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    e = p.header != NULL ? take_records(d, &p) : -ENOMEM;
    free(p.header);
    return e;
}

static int write_round(void *arg, struct disk *d, struct pack_writer *w)
{
    const struct round *r = arg;
    const struct packed *stub = tiers_packed(d, r->stub);
    const uint64_t previous = stub->segment->previous_first;
    int e = 0;

    assert(r->first <= r->between && r->between <= r->own && r->own <= r->last + 1);
    for (const struct pack_segment *s = stub->pack->segment;
         e == 0 && s <= stub->segment && s->range.first < r->between; s++)
        e = packed_copy(w, stub, s);
    e = e
            ?: write_piece(d, w,
                           (struct piece){ r->between, r->own - 1, .previous_first = previous });
    return e
               ?: write_piece(d, w,
                              (struct piece){ r->own, r->last,
                                              .previous_first =
                                                  r->between < r->own ? r->between : previous });
}

/* The first local segment says where the one before it began, unless it does not know. A node that
 * has just taken a base has none. */
static int find_own(struct disk *d, struct round *r)
{
    struct segment_header *h = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    struct segment_list list = { 0 };
    int e = h != NULL ? segment_list_read(&list, d) : -ENOMEM;
    const struct segment *next = segment_list_find(&list, r->last + 1);

    if (e == 0 && next != NULL)
        e = segment_header_of(d, next, h);
    if (e == 0)
        r->own = (next != NULL ? h->previous_first : 0) ?: r->last + 1;
    r->has_local = next != NULL;
    segment_list_fini(&list);
    free(h);
    return e;
}

/* Goes back by the bucket's segments, until the records between fill one. -ENOENT: they are not
 * archived. */
static int find_between(struct disk *d, struct round *r)
{
    for (uint64_t index = MIN(r->own, r->last);; index = r->between - 1) {
        const struct packed *p;
        struct segment s;
        int e = 0;

        if ((r->stub = index > 0 ? open_stub(d, index, &s) : -ENOENT) < 0)
            return r->stub;
        p = tiers_packed(d, r->stub);
        r->first = p->pack->range.first;
        r->between = s.first;
        if (p->segment->range.last == r->last && (r->own == s.first || r->own > r->last))
            r->between = r->own = r->last + 1;
        if (r->between < r->own)
            e = measure(d, &(struct piece){ .first = r->between, r->own - 1 });
        if (e <= 0)
            return e;
        d->ops->close(d, r->stub);
    }
}

/* Returns 1 if all archived records up to r->last are too few for a segment. */
static int find_round(struct disk *d, struct round *r)
{
    struct segment s;
    int e = find_between(d, r);

    if (e == -ENOENT && r->stub < 0 && r->own <= r->last) {
        r->own = r->last + 1;
        e = find_between(d, r);
    }
    if (e != -ENOENT || r->stub >= 0 || r->first <= 1 || r->between != r->first)
        return e;
    r->stub = open_stub(d, r->first, &s);
    return r->stub < 0 ? r->stub : 1;
}

/* Writes the round's records and those of the first local segment as one segment. */
static int join_round(struct disk *d, const struct round *r, const struct log_origin *base)
{
    struct log_damage m = { .first = r->first,
                            .missing = true,
                            .last = !r->has_local,
                            .from = r->first,
                            .to = r->last,
                            .offset = LOG_ALIGN,
                            .segment_bytes = SEGMENT_BYTES_MIN,
                            .linked = true };
    struct piece p = { .first = r->first, .last = r->last };
    int e;

    memcpy(m.before, base->digest, SHA256_BYTES);
    e = log_rebuild_open(&p.rebuild, d, &m) ?: take_records(d, &p) ?: 1;
    while (e > 0)
        e = log_rebuild_step(p.rebuild);
    e = e ?: log_rebuild_commit(p.rebuild);
    log_rebuild_close(p.rebuild);
    return e == -ENOTEMPTY ? -EILSEQ : e;
}

static int rewind_on(struct disk *d, struct rewind *w)
{
    struct round r = { .last = w->last, .stub = -1 };
    struct log_base base = { .state = NULL };
    const int joins = find_own(d, &r) ?: find_round(d, &r);
    int e = MIN(joins, 0);

    if (e == 0 && r.first > 1)
        e = read_base(d, tiers_packed(d, r.stub), &base);
    if (e == 0)
        e = joins ? join_round(d, &r, &base.at) : pack_job_fetch_by(d, r.last, write_round, &r);
    if (r.stub >= 0)
        d->ops->close(d, r.stub);
    if (e == 0) {
        assert(base.at.index + 1 == r.first && base.at.index < w->last);
        e = r.first > 1 ? base_write(d, &base)
                        : d->ops->remove(d, BASE_NAME) ?: d->ops->sync_dir(d);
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
                ? disk_real_open_beside(&d, dir)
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

/* The directory's note goes first, and forget_write_base() makes one if there is none. */
static int lower_first(struct cluster *c, uint64_t first)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    struct forget *f = &c->engine->forget;
    int e = k != NULL ? tiers_lower_first(c->disk, first) : -ENOMEM;

    assert(!c->engine->checkpoint_writing && first <= cluster_first_index(c));
    f->archived_told = MIN(f->archived_told, first);
    if (e == 0 && first < cluster_first_index(c) && (e = forget_read_state(c, k)) == 0) {
        assert(first <= k->message.index);
        k->message.archived_first = first;
        if ((e = forget_write_base(c, k)) == 0)
            f->archived_first = first;
    }
    free(k);
    begins_set(c, &c->engine->begins, c->engine->begins_entry);
    if (e == 0)
        atomic_fetch_add_explicit(&c->history_public, 1, memory_order_release);
    return e;
}

/* The disk may also be ahead of the log's beginning because it has followed another node's. So
 * only a node that has caught up since then can tell. The archiver writes the stubs again. */
int rewind_prune(struct cluster *c, uint64_t now_ns)
{
    const struct engine *g = c->engine;
    const uint64_t first = g->begins.index ?: 1, own = cluster_first_index(c);
    struct recovery *r = c->recovery;
    int e;

    assert(!c->repairing);
    if (own <= first) {
        r->note[0] = '\0';
        r->rewind.unpruned = 0;
    }
    if (!c->raft_open || MAX(own, c->disk->tiers->archived_first) <= first ||
        lag_ms(c) == UINT64_MAX || g->forget.heard_ns + lag_ms(c) * NS_PER_MS >= now_ns ||
        g->checkpoint_writing || now_ns < r->rewind.again_ns)
        return 0;
    r->rewind.again_ns = now_ns + AGAIN_NS;
    if (own > MAX(first, g->begins.archived + 1)) {
        r->rewind.unpruned = own;
        cluster_note(r->note, "recovery",
                     "a failover has taken back a prune, and this node has removed those events, "
                     "so the leader will prune before index %" PRIu64 " again",
                     own);
        return 0;
    }
    e = lower_first(c, first);
    if (e == 0)
        report_warn("base", "a prune was cut, so the log begins at index %" PRIu64 " again", first);
    return e == 0 || e == -ENOSPC || e == -EDQUOT
               ? 0
               : cluster_fail(c, e, "the log's base: %s", strerror(-e));
}
