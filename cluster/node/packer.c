/*
 * packer.c - makes one pack in each step. Records that cannot be packed are left out for a while,
 * so that they cost only themselves.
 */
#include "cluster/node/packer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/disk/tiers.h"
#include "cluster/node/genesis.h"
#include "cluster/node/packer_limits.h"
#include "cluster/peers/peer.h"
#include "cluster/read/recent.h"
#include "cluster/repair/readback.h"
#include "cluster/repair/repair.h"

#define LOOK_NS    NS_PER_S
#define LOOK_SHARE 50u             /* looking takes at most this part of the time */
#define AGAIN_NS   (10 * NS_PER_S) /* also while a segment waits, since the disk may fill */

struct limits {
    uint64_t log_bytes_max, free_bytes_min;
};

struct packer {
    struct cluster *c;
    struct disk *disk;
    struct pack_policy policy;
    uint8_t hash_key[HASH_KEY_BYTES];
    bool may_pack, polls;
    uint64_t rewrite; /* taken from pack_wanted, and not done yet */
    uint64_t look_ns; /* LOOK_SHARE */
    struct {
        uint64_t first, last;
    } * left_out; /* in the order of the log, until again_ns */
    size_t left_out_n, left_out_room;
    uint64_t again_ns, pause_ns;
    uint64_t failed; /* the record that was left out first, until it is packed; 0: none */
    uint64_t first, tidied_first; /* of readers: now, and when it has tidied last */
    struct pack_job job;
    _Atomic uint64_t begun_ns; /* of that job; 0: there is none */
    int committed;
    struct limits limits; /* of the cluster thread */
};

static unsigned setting_of(const struct cluster *c)
{
    return c->config.packs != NULL ? atomic_load(c->config.packs) : PACKS_OFF;
}

static bool is_on(const struct cluster *c, const sluice_v1_Genesis *g)
{
    return setting_of(c) == PACKS_ON || (setting_of(c) == PACKS_AUTO && g->packs);
}

bool packer_is_on(const struct cluster *c)
{
    return c->have_genesis && is_on(c, &c->engine->genesis);
}

static bool is_down(const struct cluster *c) { return c->repairing || c->fenced; }

bool packer_is_wanted(const struct cluster *c)
{
    return is_down(c) || c->pack_wanted != 0 ||
           (c->have_genesis && (is_on(c, &c->engine->genesis) || c->engine->begins.archived > 0 ||
                                c->engine->forget.archived_first > 0));
}

/* The end of the segments that may be packed now. A cut can take back any of them. */
static uint64_t packable(const struct cluster *c)
{
    if (c->repairing)
        return repair_whole_to(c);
    if (c->fenced && c->log != NULL && log_persisted_index(c->log) > 0)
        return log_segment_end(c->log, log_persisted_index(c->log) - 1);
    return archived_committed(c);
}

static bool disk_fills(const struct cluster *c, int64_t free_bytes)
{
    const struct log_config *log = &c->config.log;
    const struct limits limits = c->packer != NULL ? c->packer->limits : (struct limits){ 0 };
    const uint64_t all = c->log != NULL ? log_disk_bytes(c->log) : 0;
    const uint64_t plain = c->log != NULL ? all - log_pack_bytes(c->log) : 0;
    uint64_t wanted = 4 * log->segment_bytes + 2 * log->disk_free_bytes_min;

    wanted = wanted > plain / 4 ? wanted : plain / 4;
    return (free_bytes >= 0 && (uint64_t)free_bytes < wanted + limits.free_bytes_min) ||
           (limits.log_bytes_max > 0 && all > limits.log_bytes_max / 4 * 3);
}

bool packer_look(struct cluster *c, struct pack_policy *policy, uint8_t ret_key[HASH_KEY_BYTES])
{
    const int64_t free_bytes = c->disk->ops->free_bytes(c->disk);
    sluice_v1_Genesis genesis = c->engine->genesis;

    policy->last = packable(c);
    if (policy->last == 0)
        return false;
    policy->disk_fills = disk_fills(c, free_bytes);
    if (is_down(c) && (!policy->disk_fills || (!c->have_genesis && genesis_read(c, &genesis) == 0)))
        return false;
    /* A node that is down may not know the settings, but its directory shows that it has packed. */
    genesis.packs = genesis.packs || (is_down(c) && pack_marker_exists(c->disk));
    policy->first = c->config.log.base.index + 1;
    policy->unix_ns = node_unix_ns(c);
    policy->padded_after_ns = c->config.pack_padded_after_ns;
    policy->after_ns = c->config.pack_after_ns;
    policy->alone = (free_bytes >= 0 && (uint64_t)free_bytes < c->config.log.segment_bytes) ||
                    node_now_ns(c) < c->lends_until_ns;
    policy->only_mends = !is_on(c, &genesis);
    policy->uses_stripes = cluster_writes(c, PEER_VERSION_MIN); /* K4 */
    memcpy(ret_key, genesis.hash_key, HASH_KEY_BYTES);
    return true;
}

int packer_commit(struct cluster *c, struct pack_job *j)
{
    int e = j->name.last > packable(c) ? -ESTALE
            : c->log != NULL           ? pack_job_commit(j, c->log)
                                       : pack_job_commit_closed(j, c->disk);

    if (e < 0)
        return e;
    /* A removed file keeps its space while it is open. */
    log_reader_begin(c->reader, j->name.last + 1);
    log_reader_begin(c->fetch->reader, j->name.last + 1);
    readback_invalidate(c);
    repair_replaced(c, j->name.first, j->name.last);
    return 0;
}

struct limits_call {
    struct cluster *c;
    struct limits limits;
    bool packs;
    uint64_t begun_ns;
};

static void limits_run(void *arg)
{
    struct limits_call *l = arg;

    if (l->c->packer == NULL)
        return;
    if (memcmp(&l->c->packer->limits, &l->limits, sizeof l->limits) != 0)
        job_wake(&l->c->pack_job);
    l->c->packer->limits = l->limits;
    l->begun_ns = l->c->packer->begun_ns;
    l->packs = is_on(l->c, &l->c->engine->genesis);
}

bool packer_set_limits(struct cluster *c, uint64_t log_bytes_max, uint64_t free_bytes_min,
                       uint64_t *ret_begun_ns)
{
    struct limits_call l = { c, { log_bytes_max, free_bytes_min }, false, 0 };
    const int e = cluster_call(c, limits_run, &l);

    *ret_begun_ns = l.begun_ns;
    return e == 0 && l.packs;
}

/* --- the job ---------------------------------------------------------------------------------- */

static void look_run(void *arg)
{
    struct packer *p = arg;

    app_tell_packs(p->c);
    p->may_pack = packer_look(p->c, &p->policy, p->hash_key);
    /* No event tells of a repair's progress, or that an older member is gone. */
    p->polls = is_down(p->c) || (!p->may_pack && p->policy.last > 0);
    p->first = p->c->engine->forget.archived_told;
}

static void commit_run(void *arg)
{
    struct packer *p = arg;

    p->committed = packer_commit(p->c, &p->job);
    if (p->committed >= 0)
        recent_prune(p->c->recent, p->job.request.last);
}

static bool go_on(void *arg, uint64_t bytes)
{
    struct job *job = &((struct packer *)arg)->c->pack_job;

    job_progress(job);
    return !job_stops(job);
}

/* The damaged part of the old pack may not be needed, or the bucket may have a good copy. */
static int write_somehow(struct packer *p)
{
    struct pack_job *j = &p->job;
    int e = -EILSEQ;

    assert(j->request.first > 0);
    j->request.pace = go_on;
    j->request.arg = p;
    for (unsigned o = PACK_FROM_FRAMES; e == -EILSEQ && o <= PACK_FROM_BUCKET; o++) {
        j->request.origin = o;
        e = pack_job_write(j, p->disk, p->disk, p->hash_key);
    }
    return e;
}

/* Returns 1 if it has made a pack, 0 if none is due, or an error. */
static int make_pack(struct packer *p, struct pack_policy *policy)
{
    struct pack_job *j = &p->job;
    int e = pack_job_plan(j, p->disk, policy);

    p->policy.dense_before = policy->dense_before;
    if (policy->wait_ns > 0)
        job_due(&p->c->pack_job, job_now_ns(&p->c->pack_job) + MIN(policy->wait_ns, AGAIN_NS));
    if (e <= 0) {
        *j = (struct pack_job){ .request.first = policy->first };
        snprintf(j->error, sizeof j->error, "%s", tiers_strerror(e));
        return e;
    }
    p->begun_ns = job_now_ns(&p->c->pack_job);
    e = write_somehow(p);
    if (e == 0)
        e = cluster_call(p->c, commit_run, p);
    if (e == 0 && (e = p->committed) < 0)
        snprintf(j->error, sizeof j->error, "%s", strerror(-e));
    pack_job_end(j, p->disk);
    p->begun_ns = 0;
    return e < 0 ? e : 1;
}

/* Is the error one of these records alone, so that others can be packed? */
static bool is_local(int e)
{
    return e == -EILSEQ || e == -EREMOTEIO || e == -ENOKEY || e == -ENOENT;
}

static bool covers(const struct pack_request *r, uint64_t index)
{
    return r->first <= index && index <= r->last;
}

/* Of the records first..last. A damaged neighbour, or too little room for all, does not keep one
 * segment from its pack. */
static int pack_between(struct packer *p, uint64_t first, uint64_t last)
{
    struct pack_policy policy = p->policy;
    int e;

    policy.first = MAX(policy.first, first);
    policy.last = MIN(policy.last, last);
    if (policy.first > policy.last)
        return 0;
    policy.rewrite = policy.first <= p->rewrite && p->rewrite <= policy.last ? p->rewrite : 0;
    e = make_pack(p, &policy);
    if ((is_local(e) || e == -ENOSPC || e == -EDQUOT) && !policy.alone && p->job.files > 0 &&
        p->job.files + p->job.packs > 1) {
        policy.alone = true;
        e = make_pack(p, &policy);
    }
    if (policy.rewrite != 0 && (e == 0 || (e == 1 && covers(&p->job.request, p->rewrite))))
        p->rewrite = 0;
    return e;
}

/* Makes the first pack that is due outside the records that are left out. */
static int pack_next(struct packer *p)
{
    uint64_t first = 0;
    int e = 0;

    for (size_t i = 0; e == 0 && i < p->left_out_n; i++) {
        if (p->left_out[i].first >= first) /* packs may overlap, and so may these */
            e = pack_between(p, first, p->left_out[i].first - 1);
        first = first > p->left_out[i].last ? first : p->left_out[i].last + 1;
    }
    return e != 0 ? e : pack_between(p, first, UINT64_MAX);
}

/* Leaves out the records of the pack that has failed. Of two packs that were to be joined, either
 * may be the damaged one, so the second one is tried again with its other neighbour. */
static bool leave_out(struct packer *p)
{
    const struct pack_job *j = &p->job;
    const bool joins = j->files == 0 && j->packs > 1;
    size_t at = p->left_out_n;

    if (j->request.last == 0 || !ALLOC_GROW(p->left_out, p->left_out_room, p->left_out_n + 1))
        return false;
    for (p->left_out_n++; at > 0 && p->left_out[at - 1].first > j->request.first; at--)
        p->left_out[at] = p->left_out[at - 1];
    p->left_out[at].first = j->request.first;
    p->left_out[at].last = joins ? MIN(j->pack[0].last, j->request.last) : j->request.last;
    return true;
}

static int fail(struct packer *p, struct job *job, int e)
{
    const struct pack_job *j = &p->job;
    /* The log has changed meanwhile, or the node stops. */
    const bool waits = e == -ESTALE || e == -ENOENT || e == -ECANCELED || e == -ESHUTDOWN;

    assert(e < 0);
    /* Only damage makes the packer ask the bucket. */
    if ((e == -EILSEQ || e == -EREMOTEIO) && !covers(&j->request, p->rewrite))
        cluster_want_scrub(p->c, j->request.first);
    if (e == -EILSEQ) /* a pack that cannot be read any more is not waited for */
        tiers_forget(p->disk);
    if (is_local(e) && leave_out(p)) {
        if (p->left_out_n == 1) {
            p->failed = j->request.first;
            p->pause_ns = MIN(MAX(2 * p->pause_ns, LOOK_NS), AGAIN_NS);
        }
        p->again_ns = job_now_ns(job) + p->pause_ns;
        job_wake(job);
    }
    return job_fail(job, waits ? -EAGAIN : e,
                    "the segments from index %" PRIu64 " on cannot be packed yet: %s",
                    j->request.first, j->error);
}

/* While records are left out, the job has not recovered, whatever else it packs. */
static int succeed(struct packer *p, struct job *job, int e)
{
    assert(e == 0 || e == 1);
    if (p->left_out_n == 0 &&
        (e == 0 || p->failed < p->policy.first || covers(&p->job.request, p->failed)))
        p->failed = p->pause_ns = 0;
    if (p->failed == 0)
        return e;
    job_due(job, e == 1 ? 0 : p->again_ns);
    return job_fail(job, -EAGAIN, "the segments from index %" PRIu64 " on cannot be packed yet",
                    p->failed);
}

static int packer_step(void *arg, struct job *job)
{
    struct packer *p = arg;
    const uint64_t begun_ns = job_now_ns(job);
    int e;

    p->rewrite = atomic_exchange(&p->c->pack_wanted, 0) ?: p->rewrite;
    if (p->rewrite == 0 && begun_ns < p->look_ns) {
        job_due(job, p->look_ns);
        return p->failed != 0 ? -EAGAIN : 0;
    }
    if (cluster_call(p->c, look_run, p) < 0)
        return -EAGAIN;
    if (p->first != p->tidied_first && pack_job_tidy(p->disk) == 0)
        p->tidied_first = p->first;
    if (p->polls)
        job_due(job, begun_ns + LOOK_NS);
    if (begun_ns >= p->again_ns)
        p->left_out_n = 0;
    if (p->rewrite < p->policy.first)
        p->rewrite = 0;
    e = p->may_pack ? pack_next(p) : 0;
    if (e == 0) {
        p->look_ns = begun_ns + MIN((job_now_ns(job) - begun_ns) * LOOK_SHARE, AGAIN_NS);
    } else if (e == 1) {
        p->tidied_first = UINT64_MAX;
        jobs_tell(JOB_ON_LOG);
    }
    return e < 0 ? fail(p, job, e) : succeed(p, job, e);
}

static const struct job_kind packer_kind = {
    .name = "pack",
    .report = "pack_failed",
    .priority = JOB_IDLE,
    .events = JOB_ON_LOG | JOB_ON_SETTINGS,
    .pace_ns = LOOK_NS,
    .retry_ns_min = LOOK_NS,
    .retry_ns_max = AGAIN_NS,
    .step = packer_step,
};

int packer_start(struct packer **ret, struct cluster *c)
{
    struct packer *p = calloc(1, sizeof *p);
    char dir[PATH_MAX];
    int e = p == NULL ? -ENOMEM : -ENAMETOOLONG;

    assert(c->config.disk == NULL);
    if (p != NULL && snprintf(dir, sizeof dir, "%s/log", c->config.dir) < (int)sizeof dir)
        e = disk_real_open_beside(&p->disk, dir);
    if (e == 0) {
        p->c = c;
        p->tidied_first = UINT64_MAX;
        e = job_start(&c->pack_job, &packer_kind, p);
        if (e < 0)
            p->disk->ops->fini(p->disk);
    }
    if (e < 0)
        free(p);
    else
        *ret = p;
    return e;
}

void packer_stop(struct packer *p)
{
    if (p == NULL)
        return;
    job_stop(&p->c->pack_job);
    free(p->left_out);
    p->disk->ops->fini(p->disk);
    free(p);
}
