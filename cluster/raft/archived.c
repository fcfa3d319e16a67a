/*
 * archived.c - which segments may be packed and uploaded, and which may leave the disk because the
 * bucket has them.
 *
 * To the engine, a freed segment is removed like one that retention has passed (forget.c). So a new
 * node gets a base in its place, and this thread never waits for a bucket. The base says from which
 * entry on readers still find the entries before it, through stubs (cluster/disk/tiers.h).
 *
 * Thread: the node's, but for the functions of cluster.h.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/disk/tiers.h"
#include "cluster/raft/consensus.h"

/* The last entry that is applied and durable here; 0 while the node is not open. */
static uint64_t committed_here(const struct cluster *c)
{
    if (c->log == NULL || !c->raft_open || c->repairing || c->fenced || c->state.copied ||
        !c->have_genesis)
        return 0;
    return c->applied_index < log_persisted_index(c->log) ? c->applied_index
                                                          : log_persisted_index(c->log);
}

/* The next segment has this record, so only a cut makes that one the last one again. */
static uint64_t segment_end_before(const struct cluster *c, uint64_t index)
{
    return index > 0 ? log_segment_end(c->log, index - 1) : 0;
}

uint64_t archived_committed(const struct cluster *c)
{
    return segment_end_before(c, committed_here(c));
}

uint64_t archived_settled(struct cluster *c)
{
    uint64_t index = committed_here(c);

    if (index > 0 && !region_keeps(c, index))
        index = c->engine->region.index;
    return segment_end_before(c, index);
}

uint64_t archived_freeable(struct cluster *c)
{
    /* After a cut, other records have these indexes, and this node has no stubs of them. */
    const uint64_t wanted = c->free_history == cluster_history(c) ? c->free_wanted : 0;

    return wanted < c->engine->begins.archived ? wanted : c->engine->begins.archived;
}

uint64_t archived_first_of_base(struct cluster *c, uint64_t index)
{
    const struct forget *f = &c->engine->forget;
    uint64_t first = cluster_first_index(c);

    /* A failover may take back a prune that one region lacks, but the disk's note only rises. */
    if (!region_keeps(c, c->engine->begins_entry))
        first = MAX(f->archived_told, f->archived_first ?: c->config.log.base.index + 1);
    /* Another member has removed these entries, and this node lacks the entry that allows it. */
    if (index > c->engine->begins.archived) {
        if (f->archived_elsewhere == 0)
            return 0;
        first = first > f->archived_elsewhere ? first : f->archived_elsewhere;
    }
    return first <= index ? first : 0;
}

uint64_t archived_first(const struct cluster *c)
{
    const uint64_t first = cluster_first_index(c);

    return first <= c->config.log.base.index ? first : 0;
}

int archived_turn(struct cluster *c)
{
    struct engine *g = c->engine;
    const uint64_t first = cluster_first_index(c);
    int e;

    assert(c->log != NULL && first > 0);
    if ((g->begins.archived == 0 && g->forget.archived_first == 0) ||
        g->forget.archived_told == first || !region_keeps(c, g->begins_entry))
        return 0;
    e = tiers_set_first(c->disk, first);
    if (e < 0 && e != -ENOSPC && e != -EDQUOT && e != -ENOMEM)
        return cluster_fail(c, e, "log: noting where the archive begins: %s", strerror(-e));
    g->forget.archived_told = first; /* after an error, the next base notes it */
    return 0;
}

void archived_tell(struct cluster *c, struct cluster_tiers *ret)
{
    *ret = (struct cluster_tiers){ .first = cluster_first_index(c) };
    memcpy(ret->log_id, state_log_id(&c->state), sizeof ret->log_id);
    if (c->log == NULL || !c->raft_open)
        return;
    ret->open = !c->repairing && !c->fenced && !c->state.copied && c->have_genesis;
    ret->epoch = c->state.term >> CLUSTER_EPOCH_SHIFT;
    ret->base = c->config.log.base.index;
    ret->settled = archived_settled(c);
    ret->archived = c->engine->begins.archived;
    ret->lost = c->engine->begins.lost;
    ret->losses = c->engine->begins.losses;
    ret->first_kept =
        region_keeps(c, c->engine->begins_entry) ? ret->first : c->engine->forget.archived_told;
    ret->pack_bytes = log_pack_bytes(c->log);
    ret->segment_bytes = log_disk_bytes(c->log) - ret->pack_bytes;
    ret->leads = c->lead == LEAD_READY;
    ret->lacks_room = forget_lacks_room(c);
    ret->wants_tree = c->engine->genesis.tree;
}

struct tiers_asked {
    struct cluster *c;
    struct cluster_tiers *ret;
};

static void tiers_run(void *arg)
{
    const struct tiers_asked *t = arg;

    archived_tell(t->c, t->ret);
}

int cluster_tiers(struct cluster *c, struct cluster_tiers *ret)
{
    return cluster_call(c, tiers_run, &(struct tiers_asked){ c, ret });
}

void cluster_free_archived(struct cluster *c, uint64_t history, uint64_t last)
{
    if (c->free_history != history) { /* in this order, no index is seen with another history */
        c->free_wanted = 0;
        c->free_history = history;
    }
    c->free_wanted = last;
}

void cluster_seal_by(struct cluster *c, uint64_t age_ns) { atomic_store(&c->seal_by_ns, age_ns); }

static void settle_run(void *arg)
{
    struct cluster *c = arg;

    if (c->lead != LEAD_READY)
        return;
    c->engine->seal_due_ns = node_now_ns(c);
    c->engine->settles = true;
}

int cluster_settle(struct cluster *c) { return cluster_call(c, settle_run, c); }

void cluster_note_claims(struct cluster *c, enum cluster_claim kind,
                         const uint64_t claim[CLUSTER_CLAIMS])
{
    static_assert(sizeof c->claims->claim == CLUSTER_CLAIMS * sizeof *claim, "node.options");

    assert(kind < CLUSTER_CLAIM_KINDS);
    pthread_mutex_lock(&c->lock);
    c->claims[kind].claim_count = CLUSTER_CLAIMS;
    memcpy(c->claims[kind].claim, claim, sizeof c->claims->claim);
    pthread_mutex_unlock(&c->lock);
}

void cluster_note_archive(struct cluster *c, bool has_problem)
{
    atomic_store(&c->archive_problem, has_problem);
}
