/*
 * pipeline_spill.c - connects the spill job (ingest/spill/spill.h) with the node.
 */
#include <stdio.h>
#include <sys/statvfs.h>

#include "base/file.h"
#include "cluster/node/regions.h"
#include "cluster/wire/peer_frame.h"
#include "daemon/state/pipeline_internal.h"
#include "ingest/spill/spill.h"
#include "store/gaps/gaps.h"

static bool may_write(void *arg)
{
    const struct pipeline *p = arg;

    return cluster_writes(p->cluster, PEER_VERSION_EDGE);
}

static bool is_paused(void *arg)
{
    struct pipeline *p = arg;
    bool paused;

    pthread_mutex_lock(&p->policy_lock);
    paused = p->policy->admission.settings.ingest_paused;
    pthread_mutex_unlock(&p->policy_lock);
    return paused;
}

static bool has_two_regions(void *arg)
{
    const struct pipeline *p = arg;

    return regions_may_be_two(p->cluster);
}

static const uint8_t *hash_key(void *arg)
{
    const struct pipeline *p = arg;

    return p->workers_started > 0 ? cluster_hash_key(p->cluster) : NULL;
}

static uint64_t spare_bytes(void *arg)
{
    const struct config *c = ((const struct pipeline *)arg)->config;
    const uint64_t reserve = c->log.disk_free_bytes_min + 2 * c->log.segment_bytes;
    struct statvfs disk;
    const int e = statvfs(c->data.dir, &disk);
    const uint64_t free_bytes = e == 0 ? (uint64_t)disk.f_bavail * disk.f_frsize : 0;

    return free_bytes > reserve ? free_bytes - reserve : 0;
}

struct restart_question {
    const struct pipeline *p;
    const struct block_range *range;
    bool answer;
};

/* On the cluster thread. */
static void answer_restart(void *arg)
{
    struct restart_question *q = arg;

    q->answer = gaps_shows_restart(store_gaps(q->p->store), q->range);
}

static bool shows_restart(void *arg, const struct block_range *range)
{
    struct restart_question q = { .p = arg, .range = range };

    return cluster_call(q.p->cluster, answer_restart, &q) == 0 && q.answer;
}

/* The job `ledger` reports a file that cannot be saved. Before the workers start, the file may not
 * be open, and the replay has no results. */
static void save_ledger(void *arg)
{
    struct pipeline *p = arg;
    const int e = p->workers_started > 0 ? pipeline_ledger_save(p, false) : -EAGAIN;

    if (e == 0)
        (void)(file_sync_path(AT_FDCWD, p->ledger_file.path)
                   ?: file_sync_path(AT_FDCWD, p->config->data.dir));
}

int pipeline_spill_open(struct pipeline *p)
{
    char path[CONFIG_PATH_BYTES + sizeof SPILL_DIRECTORY];
    const struct spill_config config = {
        .path = path,
        .workers = p->workers,
        .node_id = (uint16_t)p->config->node.id,
        .region = (uint8_t)p->config->node.region,
        .bytes_max = p->config->ingest.udp.spill_bytes_max,
        .events_per_s = p->config->ingest.udp.replay_events_per_s,
        .link = &p->link[p->workers + 1],
        .node = { p, may_write, is_paused, has_two_regions, hash_key, spare_bytes, shows_restart,
                  save_ledger, pipeline_gaps_on_report },
    };

    snprintf(path, sizeof path, "%s/" SPILL_DIRECTORY, p->config->data.dir);
    return spill_open(&p->spill, &config);
}
