/*
 * packer.c - runs one job after the other, and works around those that fail.
 */
#include "cluster/node/packer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <pb_decode.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/step_back.h"
#include "cluster/log/tiers.h"
#include "cluster/node/packer_limits.h"
#include "cluster/peers/peer.h"
#include "cluster/repair/repair.h"

#define LOOK_NS    NS_PER_S
#define LOOK_SHARE 50u /* looking takes at most this part of the time */
#define AGAIN_NS   (10 * NS_PER_S)

#define GENESIS_INDEX_MAX 64u /* only the first entries of failed terms precede it */

struct limits {
    uint64_t log_bytes_max, free_bytes_min;
};

struct packer {
    struct cluster *c;
    struct disk *disk;
    struct pack_policy policy;
    uint8_t hash_key[HASH_KEY_BYTES];
    bool may_pack;
    uint64_t skipped, skipped_until_ns; /* records up to here belong to a job that has failed */
    uint64_t first, tidied_first;       /* of readers: now, and when it has tidied last */
    struct pack_job job;
    _Atomic uint64_t begun_ns; /* of that job; 0: there is none */
    int committed;
    struct limits limits; /* of the cluster thread */
    struct thread thread;
};

static unsigned setting_of(const struct cluster *c)
{
    return c->config.packs != NULL ? atomic_load(c->config.packs) : PACKS_OFF;
}

static bool is_on(const struct cluster *c, const sluice_v1_Genesis *g)
{
    return setting_of(c) == PACKS_ON || (setting_of(c) == PACKS_AUTO && g->packs);
}

static bool is_down(const struct cluster *c) { return c->repairing || c->fenced; }

bool packer_is_wanted(const struct cluster *c)
{
    return is_down(c) ||
           (c->have_genesis && (is_on(c, &c->engine->genesis) || c->engine->begins.archived > 0 ||
                                c->engine->forget.archived_first > 0));
}

/* A node that is down and has no checkpoint has not applied its genesis. */
static bool read_genesis(struct cluster *c, sluice_v1_Genesis *ret)
{
    struct log_record r = { 0 };
    struct log_reader *reader = NULL;
    const void *payload = NULL;
    pb_istream_t s;
    int e = log_reader_open_on(&reader, c->disk);

    for (uint64_t i = 1; e == 0 && r.type != LOG_GENESIS && i <= GENESIS_INDEX_MAX; i++)
        e = log_reader_get(reader, i, c->read_buf, LOG_RECORD_BYTES_MAX, &r, &payload);
    log_reader_close(reader);
    if (e < 0 || r.type != LOG_GENESIS)
        return false;
    s = pb_istream_from_buffer(payload, r.payload_bytes);
    return pb_decode_ex(&s, sluice_v1_Genesis_fields, ret, PB_DECODE_NULLTERMINATED);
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
    /* A node that replaces a dead member never meets it, and has to pack the log as it gets it. */
    if (policy->last == 0 || peers_met_older(c->peers, PEER_VERSION_PACKS))
        return false;
    policy->disk_fills = disk_fills(c, free_bytes);
    if (is_down(c) && (!policy->disk_fills || (!c->have_genesis && !read_genesis(c, &genesis))))
        return false;
    /* A node that is down may not know the settings, but its directory shows that it has packed. */
    genesis.packs = genesis.packs || (is_down(c) && pack_marker_exists(c->disk));
    policy->first = c->config.log.base.index + 1;
    policy->unix_ns = node_unix_ns(c);
    policy->padded_after_ns = c->config.pack_padded_after_ns;
    policy->after_ns = c->config.pack_after_ns;
    policy->alone = free_bytes >= 0 && (uint64_t)free_bytes < c->config.log.segment_bytes;
    policy->only_mends = !is_on(c, &genesis);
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

/* --- the thread ------------------------------------------------------------------------------- */

static void look_run(void *arg)
{
    struct packer *p = arg;

    p->may_pack = packer_look(p->c, &p->policy, p->hash_key);
    p->first = p->c->engine->forget.archived_told;
}

static void commit_run(void *arg)
{
    struct packer *p = arg;

    p->committed = packer_commit(p->c, &p->job);
}

static bool go_on(void *arg, uint64_t bytes)
{
    return !thread_stops(&((struct packer *)arg)->thread);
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
static int run_job(struct packer *p)
{
    struct pack_job *j = &p->job;
    int e = pack_job_plan(j, p->disk, &p->policy);

    if (e <= 0) {
        j->request.last = 0;
        snprintf(j->error, sizeof j->error, "%s", tiers_strerror(e));
        return e;
    }
    p->begun_ns = clock_monotonic_ns();
    e = write_somehow(p);
    if (e == 0)
        e = cluster_call(p->c, commit_run, p);
    if (e == 0 && (e = p->committed) < 0)
        snprintf(j->error, sizeof j->error, "%s", strerror(-e));
    pack_job_end(j, p->disk);
    p->begun_ns = 0;
    return e < 0 ? e : 1;
}

static void note_failure(struct packer *p, int e)
{
    static struct report_limit limit;

    assert(e < 0);
    p->skipped_until_ns = clock_monotonic_ns() + AGAIN_NS;
    if (e == -ESTALE || e == -ENOENT || e == -ECANCELED || e == -ESHUTDOWN || e == -EAGAIN)
        return;
    if (e == -EILSEQ && p->policy.rewrite == 0)
        cluster_want_scrub(p->c, p->job.request.first);
    report_every(&limit, 3600 * NS_PER_S, REPORT_WARN, "pack_failed",
                 "the segments from index %" PRIu64 " on cannot be packed yet: %s",
                 p->job.request.first, p->job.error);
}

/* Returns whether to go on at once. */
static bool turn(struct packer *p)
{
    const uint64_t rewrite = atomic_exchange(&p->c->pack_wanted, 0);
    int e;

    if (cluster_call(p->c, look_run, p) < 0)
        return false;
    if (p->first != p->tidied_first && pack_job_tidy(p->disk) == 0)
        p->tidied_first = p->first;
    if (!p->may_pack)
        return false;
    if (rewrite == 0 && clock_monotonic_ns() < p->skipped_until_ns && p->policy.first <= p->skipped)
        p->policy.first = p->skipped + 1;
    p->policy.rewrite = rewrite;
    e = run_job(p);
    /* A damaged neighbour, or too little room for all, does not keep one segment from its pack. */
    if ((e == -EILSEQ || e == -ENOSPC || e == -EDQUOT) && !p->policy.alone &&
        (p->job.files > 1 || p->job.packs > 0) && p->job.request.last > 0) {
        p->policy.alone = true;
        e = run_job(p);
    }
    if (e < 0) {
        note_failure(p, e);
        if (e == -EILSEQ) /* a pack that cannot be read any more is not waited for */
            tiers_forget(p->disk);
        p->skipped = e == -EILSEQ ? p->job.request.last : e == -ESTALE ? 0 : UINT64_MAX - 1;
    } else if (e == 1) {
        p->tidied_first = UINT64_MAX;
    }
    return e == 1;
}

static void packer_main(void *arg)
{
    struct packer *p = arg;

    step_back();
    while (!thread_stops(&p->thread)) {
        const uint64_t begun_ns = clock_monotonic_ns();
        uint64_t pause_ns;

        if (turn(p))
            continue;
        pause_ns = (clock_monotonic_ns() - begun_ns) * LOOK_SHARE;
        pause_ns = pause_ns < LOOK_NS ? LOOK_NS : pause_ns < AGAIN_NS ? pause_ns : AGAIN_NS;
        (void)thread_sleep_until(&p->thread, clock_monotonic_ns() + pause_ns);
    }
}

int packer_start(struct packer **ret, struct cluster *c)
{
    struct packer *p = calloc(1, sizeof *p);
    char dir[PATH_MAX];
    int e = p == NULL ? -ENOMEM : -ENAMETOOLONG;

    assert(c->config.disk == NULL);
    if (p != NULL && snprintf(dir, sizeof dir, "%s/log", c->config.dir) < (int)sizeof dir)
        e = disk_uring_open_beside(&p->disk, dir);
    if (e == 0) {
        p->c = c;
        p->tidied_first = UINT64_MAX;
        e = thread_start(&p->thread, "sluice-pack", packer_main, p);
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
    thread_stop(&p->thread, NULL);
    p->disk->ops->fini(p->disk);
    free(p);
}
