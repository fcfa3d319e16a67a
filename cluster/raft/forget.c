/*
 * forget.c - frees the disk of segments below the log's beginning (begins.c).
 *
 * Of the removed entries, a node still needs what they have led to: settings, members, named
 * positions, the hash key. So this state is first folded into the base, segment by segment, by a
 * thread beside the node. The base is durable (disk/base.h) before the segments are removed.
 *
 * A segment is removed only if
 * - the entry with the new beginning is durable in both regions, so no failover takes it back;
 * - the engine does not remember the terms of its entries, so it sends them to nobody. A node that
 *   lacks them gets the base instead (repair/adopt.c).
 *
 * Segments that the bucket has are removed in the same way, but readers still see them
 * (archived.c).
 *
 * A node whose disk is full does not wait for the checkpoint that makes the engine forget. It may
 * also have no room for the entry with the new beginning. Then it removes what another member has
 * removed, because that member has seen the first condition met.
 *
 * Thread: the node's, and c->background().  Memory: one checkpoint while it works.
 * Errors: without room on the disk, or with a damaged segment, it tries again later.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/disk/base.h"
#include "cluster/disk/tiers.h"
#include "cluster/write/walk.h"
#include "cluster/snapshot/checkpoint.h"
#include "cluster/raft/consensus.h"
#include "cluster/read/recent.h"

#define FOLD_SEGMENTS_MAX 16u /* before a base is written, so that a crash costs little work */
#define RETRY_NS          (5 * NS_PER_S)

#define NARROW_STATE_BYTES (4u * 1024u * 1024u) /* the limit before GAPS_WIDEN */
static_assert(CHECKPOINT_BYTES_MAX <= BASE_STATE_BYTES_MAX, "a base has room for a checkpoint");

/* --- the base --------------------------------------------------------------------------------- */

int forget_read_state(struct cluster *c, struct cluster_checkpoint *ret)
{
    struct log_base b;
    int e = base_read(c->disk, &b);

    if (e < 0)
        return e;
    e = checkpoint_decode(b.state, b.bytes, ret);
    free(b.state);
    if (e == 0 && ret->message.index != b.at.index)
        e = -EILSEQ;
    return e;
}

/* The members below the beginning are for those who get a log that begins there. */
static void remember_base(struct cluster *c, const sluice_v1_Checkpoint *m)
{
    struct forget *f = &c->engine->forget;

    f->archived_first = m->archived_first;
    f->configuration_index = m->configuration_index;
    f->configuration_bytes = m->configuration.size;
    memcpy(f->configuration, m->configuration.bytes, m->configuration.size);
}

static int refuse_base(struct cluster *c, int e, const char *why)
{
    return cluster_fail(c, e,
                        "%s/log/%s: %s; it stands for the removed beginning of the log, so replace "
                        "this node by a new one, with another id and an empty directory",
                        c->config.dir, BASE_NAME, why);
}

int forget_open(struct cluster *c)
{
    struct cluster_checkpoint *k = c->engine->checkpoint;
    struct log_origin *base = &c->config.log.base;
    struct log_base b;
    int e = base_read(c->disk, &b);

    *base = (struct log_origin){ .index = 0 };
    c->engine->forget.archived_first = c->engine->forget.archived_told = 0;
    sha256(base->digest, state_log_id(&c->state), sizeof c->state.log_id, NULL, 0);
    if (e == -ENOENT)
        return 0;
    if (e == -EILSEQ)
        return refuse_base(c, e, "both copies are damaged");
    if (e < 0)
        return cluster_fail(c, e, "%s/log/%s: %s", c->config.dir, BASE_NAME, strerror(-e));
    if (e > 0)
        e = base_write(c->disk, &b);
    if (e == 0 || e == -ENOSPC || e == -EDQUOT) /* one copy will do for now */
        e = checkpoint_decode(b.state, b.bytes, k);
    free(b.state);
    if (e == -EILSEQ || (e == 0 && k->message.index != b.at.index))
        return refuse_base(c, -EILSEQ, "its content cannot be read");
    if (e == 0 && memcmp(b.log_id, state_log_id(&c->state), sizeof b.log_id) != 0)
        return refuse_base(c, -EILSEQ, "it belongs to another cluster");
    if (e == 0)
        e = log_prune_disk(c->disk, &b.at);
    if (e < 0)
        return cluster_fail(c, e, "%s/log: %s", c->config.dir, strerror(-e));
    if (c->engine->kept.is && c->engine->kept.applied < b.at.index)
        app_drop(c); /* it came from another node, and this one was far behind */
    *base = b.at;
    remember_base(c, &k->message);
    return 0;
}

int forget_write_base(struct cluster *c, struct cluster_checkpoint *k)
{
    const sluice_v1_Checkpoint *m = &k->message;
    struct log_base b = { .state = NULL };
    int e = checkpoint_make_base(k, &b);

    if (e == 0)
        e = m->archived_first > 0 ? tiers_set_first(c->disk, m->archived_first)
                                  : tiers_raise_first(c->disk, m->index + 1);
    if (e == 0)
        e = base_write(c->disk, &b);
    free(b.state);
    return e;
}

/* The log begins behind that state from now on. -ENOSPC and -EDQUOT: later; others are final. */
static int begin_behind(struct cluster *c, struct cluster_checkpoint *k)
{
    const sluice_v1_Checkpoint *m = &k->message;
    int e = forget_write_base(c, k);

    if (e == -ENOSPC || e == -EDQUOT)
        return e;
    if (e < 0)
        return cluster_fail(c, e, "the log's base: %s", strerror(-e));
    c->config.log.base = (struct log_origin){ m->index, m->term, m->record_time_ns, { 0 } };
    memcpy(c->config.log.base.digest, m->digest, SHA256_BYTES);
    remember_base(c, m);
    app_tell_base(c);
    begins_set(c, &c->engine->begins, c->engine->begins_entry); /* the base may be ahead of it */
    c->engine->forget.has_spare = false;
    return 0;
}

bool forget_lacks_room(const struct cluster *c)
{
    return yield_capacity(c) != CAPACITY_FREE || c->engine->disk_full;
}

/* --- the fold --------------------------------------------------------------------------------- */

static int fold_record(void *arg, const struct log_record *r, const void *payload)
{
    struct cluster *c = arg;

    return checkpoint_fold(&c->app, c->engine->forget.state, r, payload);
}

/* Beside the node: one segment. */
static void fold_work(struct cluster *c)
{
    struct forget *f = &c->engine->forget;
    sluice_v1_Checkpoint *m = &f->state->message;
    struct log_origin at = { m->index, m->term, m->record_time_ns, { 0 } };
    struct disk *d = c->config.disk;
    char dir[PATH_MAX];
    int e = 0;

    memcpy(at.digest, m->digest, SHA256_BYTES);
    if (d == NULL && snprintf(dir, sizeof dir, "%s/log", c->config.dir) < (int)sizeof dir)
        e = disk_real_open_shared(&d, dir);
    if (e == 0)
        e = log_walk_segment(d, &f->segment, &at, fold_record, c);
    if (d != NULL && d != c->config.disk)
        d->ops->fini(d);
    if (e == 0) {
        m->index = at.index;
        m->term = at.term;
        m->record_time_ns = at.time_ns;
        memcpy(m->digest, at.digest, SHA256_BYTES);
    }
    f->result = e;
}

void forget_close(struct cluster *c)
{
    assert(!c->engine->checkpoint_writing);
    free(c->engine->forget.state);
    c->engine->forget.state = NULL;
    c->engine->forget.folded = false;
}

static int put_off(struct cluster *c, int e, uint64_t index)
{
    static struct report_limit limit;

    forget_close(c);
    c->engine->forget.retry_ns = node_now_ns(c) + RETRY_NS;
    if (e == -EILSEQ || e == -ENOENT || e == -EIO)
        cluster_want_scrub(c, index);
    report_every(&limit, 3600 * NS_PER_S, REPORT_WARN, "retention",
                 "the old segment with record %" PRIu64 " cannot be removed yet: %s", index,
                 e == -EILSEQ ? "it is damaged" : strerror(-e));
    return 0;
}

static void fold_done(struct cluster *c, int status)
{
    assert(c->engine->checkpoint_writing && c->engine->forget.state != NULL);
    c->engine->checkpoint_writing = false;
    c->engine->forget.folded = status == 0;
    if (!c->raft_open) /* the node has failed, and is being taken down */
        forget_close(c);
}

/* The segment is in the state now. Returns the work done, or a final error. */
static int take_folded(struct cluster *c)
{
    struct forget *f = &c->engine->forget;
    sluice_v1_Checkpoint *m = &f->state->message;
    uint64_t now_ns = node_now_ns(c);
    int e = f->result;

    f->folded = false;
    if (e < 0)
        return put_off(c, e, m->index + 1);
    f->segments++;
    f->retry_ns = now_ns + (now_ns - f->begun_ns); /* a checkpoint may need the thread */
    /* A full disk may have room for only one base. */
    if (m->index < f->to &&
        (f->segments < FOLD_SEGMENTS_MAX || !m->has_genesis || forget_lacks_room(c)))
        return 1;
    if (!m->has_genesis)
        return put_off(c, -EAGAIN, m->index);
    m->archived_first = archived_first_of_base(c, m->index);
    e = begin_behind(c, f->state);
    if (e == -ENOSPC || e == -EDQUOT)
        return put_off(c, e, m->index);
    forget_close(c);
    return e < 0 ? e : 1;
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Up to there the log is forgotten, and nobody is sent entries. */
static uint64_t removable(const struct cluster *c)
{
    const struct engine *g = c->engine;
    uint64_t to = g->begins.index > 0 ? g->begins.index - 1 : 0;

    return to < c->raft.trail.offset ? to : c->raft.trail.offset;
}

int forget_take(struct cluster *c, struct cluster_checkpoint *k)
{
    const uint64_t index = k->message.index;
    struct segment next;
    int e;

    if (c->engine->checkpoint_writing || !region_keeps(c, c->engine->begins_entry) ||
        !log_segment_from(c->log, index + 1, &next))
        return 0;
    if (index <= c->engine->begins.archived && index > c->raft.trail.offset) {
        e = index < c->applied_index ? consensus_forget(c, index) : 0;
        if (e < 0)
            return e;
    }
    if (index > c->raft.trail.offset ||
        (index > removable(c) && index > c->engine->begins.archived))
        return 0;
    k->message.archived_first = archived_first_of_base(c, index);
    forget_close(c);
    e = begin_behind(c, k);
    return e == -ENOSPC || e == -EDQUOT ? 0 : e < 0 ? e : 1;
}

void forget_heard(struct cluster *c, const sluice_v1_NodeStatus *s)
{
    struct forget *f = &c->engine->forget;

    if (memcmp(s->cluster_id, c->state.cluster_id, sizeof s->cluster_id) == 0 &&
        s->epoch == c->state.term >> CLUSTER_EPOCH_SHIFT &&
        s->first_index > f->removed_elsewhere + 1) {
        f->removed_elsewhere = s->first_index - 1;
        f->heard_ns = node_now_ns(c);
        f->archived_elsewhere = s->archived_first;
    }
}

/* The end of the last segment that may go now; 0: there is none. */
static int64_t removable_in_time(struct cluster *c)
{
    uint64_t to = c->fetching ? 0 : log_segment_end(c->log, removable(c));

    return to > 0 && region_keeps(c, c->engine->begins_entry) ? (int64_t)to : 0;
}

/* The same for a disk that cannot wait, and for segments that the bucket has. May return a final
 * error. */
static int64_t removable_at_once(struct cluster *c)
{
    const struct engine *g = c->engine;
    uint64_t to = forget_lacks_room(c) ? g->forget.removed_elsewhere : 0;
    int e = 0;

    if (g->begins.index > to + 1 && region_keeps(c, g->begins_entry))
        to = g->begins.index - 1;
    if (archived_freeable(c) > to && region_keeps(c, g->begins_entry))
        to = archived_freeable(c);
    if (to >= c->applied_index)
        to = c->applied_index > 0 ? c->applied_index - 1 : 0;
    to = log_segment_end(c->log, to);
    if (to > c->raft.trail.offset)
        e = consensus_forget(c, to);
    return e < 0 ? e : to <= c->raft.trail.offset ? (int64_t)to : 0;
}

bool forget_waits_for_region(struct cluster *c)
{
    const struct engine *g = c->engine;

    assert(c->log != NULL && c->raft_open);
    return g->begins.index > 0 && g->begins.index <= log_last_index(c->log) &&
           log_segment_end(c->log, g->begins.index - 1) > c->config.log.base.index &&
           !region_keeps(c, g->begins_entry);
}

static int stay_prepared(struct cluster *c)
{
    const uint64_t base = c->config.log.base.index;
    struct forget *f = &c->engine->forget;

    if (!f->has_spare && !forget_lacks_room(c)) {
        (void)base_keep_spare(c->disk, f->is_wide ? BASE_STATE_BYTES_MAX : NARROW_STATE_BYTES,
                              c->config.log.segment_bytes / 4);
        f->has_spare = true;
    }
    /* After a start at the base, the engine would offer a snapshot at an entry that is gone. */
    if (base > 0 && c->raft.trail.snapshot.index == base && c->applied_index > base)
        return consensus_forget(c, base);
    return 0;
}

static int begin_state(struct cluster *c)
{
    struct forget *f = &c->engine->forget;
    sluice_v1_Checkpoint *m;
    int e = 0;

    f->state = calloc(1, sizeof *f->state);
    if (f->state == NULL)
        return -ENOMEM;
    f->segments = 0;
    m = &f->state->message;
    if (c->config.log.base.index > 0)
        return forget_read_state(c, f->state);
    m->events_by_type_count = BLOCK_TYPES;
    memcpy(m->digest, c->config.log.base.digest, SHA256_BYTES);
    return e;
}

int forget_turn(struct cluster *c, uint64_t now_ns)
{
    const uint64_t base = c->config.log.base.index;
    struct forget *f = &c->engine->forget;
    int64_t to;
    int e;

    assert(c->log != NULL && c->raft_open);
    if (c->engine->checkpoint_writing)
        return 0;
    if (f->folded)
        return take_folded(c);
    if (log_first_index(c->log) <= c->config.log.base.index) {
        log_reader_begin(c->reader, c->config.log.base.index + 1);
        recent_prune(c->recent, c->config.log.base.index);
        e = log_prune(c->log, &c->config.log.base);
        return e < 0 ? cluster_fail(c, e, "log: removing a segment: %s", strerror(-e)) : e;
    }
    e = stay_prepared(c);
    if (e == 0)
        e = archived_turn(c);
    if (e < 0 || now_ns < f->retry_ns)
        return e;
    to = forget_lacks_room(c) || archived_freeable(c) > base ? removable_at_once(c)
                                                             : removable_in_time(c);
    if (to < 0)
        return (int)to;
    if (f->state != NULL && (uint64_t)to < f->to) /* it was begun for want of room */
        to = (int64_t)f->to;
    if ((uint64_t)to <= base)
        return 0;
    if (f->state == NULL) {
        e = begin_state(c);
        if (e < 0)
            return put_off(c, e, c->config.log.base.index);
    }
    f->to = (uint64_t)to;
    if (!log_segment_from(c->log, f->state->message.index + 1, &f->segment))
        return put_off(c, -ENOENT, f->state->message.index + 1);
    f->begun_ns = now_ns;
    c->engine->checkpoint_writing = true;
    if (c->background(c, fold_work, fold_done) != 0)
        c->engine->checkpoint_writing = false;
    return 0;
}

uint64_t forget_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const struct forget *f = &c->engine->forget;

    (void)now_ns;
    return f->state != NULL && !c->engine->checkpoint_writing ? f->retry_ns : UINT64_MAX;
}
