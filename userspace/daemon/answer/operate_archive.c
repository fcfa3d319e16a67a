/*
 * operate_archive.c - the tiers' part of the status, and the requests of `sluice archive`.
 *
 * Thread:  any but workers and the cluster thread.
 */
#include <string.h>

#include "archive/home.h"
#include "audit/tree/span.h"
#include "daemon/state/operate.h"

uint64_t pipeline_disk_full_s(struct pipeline *p, uint64_t free_bytes)
{
    const uint64_t reserve = p->config->log.disk_free_bytes_min;

    return forecast_full_s(&p->forecast, clock_monotonic_ns() / NS_PER_S,
                           free_bytes > reserve ? free_bytes - reserve : 0);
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
        .disk_full_s = t.open ? pipeline_disk_full_s(p, r->disk_free_bytes) : 0,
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
