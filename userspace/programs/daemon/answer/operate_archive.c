/*
 * operate_archive.c - the tiers' part of the status, and the requests of `sluice archive`.
 *
 * Thread:  any but workers and the cluster thread.
 */
#include <string.h>
#include <sys/param.h>
#include <sys/statvfs.h>

#include "archive/home.h"
#include "audit/tree/span.h"
#include "base/date.h"
#include "daemon/state/operate.h"
#include "query/index/segments.h"

#define PAUSE_DAYS_MAX 4u /* without events, as over a long weekend */

/* See forecast_facts.expiry_s. In a log that has lost its beginning, an oldest event that will
 * expire within a few days means that events already expire. */
static uint64_t find_expiry_s(const struct settings *s, const struct retention_turn *t)
{
    const uint64_t now_s = t->cluster.time_ns / NS_PER_S;
    uint64_t days = 0, at_s;

    for (uint32_t type = 0; type < SETTINGS_TYPES; type++) {
        if (settings_days(s, type) == 0)
            return 0;
        days = MAX(days, settings_days(s, type));
    }
    at_s = t->plan.held_ns / NS_PER_S + days * DAY_S;
    if (t->plan.held_ns == 0 || t->plan.clock_leaps ||
        at_s <= now_s + (t->plan.first > 1 ? PAUSE_DAYS_MAX * DAY_S : 0))
        return 0;
    return at_s - now_s;
}

void pipeline_note_disk(struct pipeline *p, const struct retention_turn *t,
                        const struct settings *s, const struct segments *segments, bool packs)
{
    const struct cluster_status *c = &t->cluster;
    const uint64_t reserve = p->config->log.disk_free_bytes_min;
    struct forecast_facts f = {
        .free_bytes = c->disk_free_bytes - MIN(reserve, c->disk_free_bytes),
        .segment_bytes = c->log_bytes - c->pack_bytes,
        .pack_bytes = c->pack_bytes,
        .unused_bytes = c->log_bytes - c->content_bytes,
        .packs = packs,
        .is_catching_up = c->behind_ms == UINT64_MAX,
        .log_bytes_max = s->retention_bytes,
        .expiry_s = find_expiry_s(s, t),
    };
    struct dedupe_stats dedupe;
    struct statvfs disk;

    store_stats(p->store, &dedupe);
    f.derived_bytes = dedupe.disk_bytes;
    /* Each index takes a system call, and its size matters only in these cases. */
    if (p->archiver != NULL || s->retention_bytes > 0 || s->retention_disk_percent > 0)
        f.derived_bytes += segments_index_bytes(segments);
    if (s->retention_disk_percent > 0 && statvfs(p->log_dir, &disk) == 0)
        f.keeps_disk_free =
            disk.f_blocks * disk.f_frsize / 100 * (100 - s->retention_disk_percent) > reserve;
    forecast_note(&p->forecast, clock_monotonic_ns() / NS_PER_S, &f);
}

void pipeline_archive_status(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    struct cluster_tiers t = { 0 };
    const int e = cluster_tiers(p->cluster, &t);

    r->has_archive = true;
    r->archive = (sluice_v1_ArchiveStatus){
        .segment_bytes = t.segment_bytes,
        .pack_bytes = t.pack_bytes,
        .first_local_index = t.base + 1,
        .archived_index = t.archived,
        .cache_bytes = cache_bytes(p->access->cache),
        .encrypts = p->access->ring != NULL,
    };
    if (p->archiver != NULL)
        archiver_status(p->archiver, r->events, &r->archive);
    if (e == -ETIMEDOUT)
        snprintf(r->archive.problem, sizeof r->archive.problem,
                 "this node is blocked, so the sizes and positions of its tiers are unknown");
    if (r->archive.problem[0] == '\0' && r->archive.unsafe_events > 0 && r->region_lost_ns > 0)
        snprintf(r->archive.problem, sizeof r->archive.problem,
                 "new events are not uploaded until both regions have them: bring the other region "
                 "back, or remove its nodes");
    if (p->archiver == NULL && t.open && t.archived >= t.first)
        snprintf(r->archive.problem, sizeof r->archive.problem,
                 "the cluster has a bucket, but this node has no archive.url: configure it as on "
                 "the other nodes");
    if (t.open)
        r->archive.disk_full_s =
            forecast_full_s(&p->forecast, p->archiver != NULL && r->archive.problem[0] == '\0');
}

int pipeline_archive(struct pipeline *p, const sluice_v1_ArchiveRequest *request,
                     const struct admin_asker *asker, sluice_v1_ArchiveResponse *ret,
                     char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_ArchivePack *last = &ret->packs[0];
    struct bucket_call call = { .attempts = 2 };
    int e;

    if (request->kind == sluice_v1_ArchiveRequest_Kind_TAKE_OVER) {
        memset(ret, 0, sizeof *ret);
        e = request->dry_run ? 0 : home_take_over(p->config->data.dir);
        job_wake(&p->keeper[KEEPER_HOME]);
        job_wake(&p->keeper[KEEPER_RUNS]);
        return e < 0 ? refuse(error, e, "the data directory cannot be changed: %s", strerror(-e))
                     : 0;
    }
    if (p->archiver == NULL)
        return refuse(error, -ENOTSUP, "this node has no bucket: set archive.url");
    archiver_await_start(p->archiver);
    e = archiver_answer(p->archiver, request, ret, error);
    /* A check of objects ends with the first bad one. */
    if (e == 0 && ret->packs_count == 1 && last->state == sluice_v1_ArchivePack_State_DAMAGED &&
        strncmp(last->name, SPAN_FOLDER, strlen(SPAN_FOLDER)) == 0 &&
        signer_mend_span(p->signer, &call, last->name) == 0) {
        last->state = sluice_v1_ArchivePack_State_VERIFIED;
        ret->problem[0] = '\0';
    }
    return e;
}
