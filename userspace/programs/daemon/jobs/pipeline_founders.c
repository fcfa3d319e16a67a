/*
 * pipeline_founders.c - the job that forms the cluster of peer.founders, or says why the node still
 * waits. It rests for good once the node has a cluster.
 */
#include <errno.h>

#include "base/text_fault.h"
#include "cluster/node/founders.h"
#include "daemon/state/pipeline_internal.h"

#define AGAIN_NS        NS_PER_S
#define BUCKET_AGAIN_NS (5 * NS_PER_S)

static_assert(CONFIG_MEMBERS_MAX == CLUSTER_MEMBERS_MAX, "any cluster can be listed");

/* If all disks were lost, only the bucket knows that there was a cluster. */
static int check_bucket(struct bucket *b, struct job *j, char why[LOG_ERROR_BYTES])
{
    struct bucket_call call = { .stop = &j->thread.stop, .attempts = 1 };
    uint8_t owner[16];
    const int e = b != NULL ? catalog_read_owner(b, &call, owner) : -ENOENT;

    if (e == -ENOENT)
        return 0;
    if (e < 0)
        return text_fail(why, LOG_ERROR_BYTES, e,
                         "it waits until archive.url shows that it holds no cluster: %s", call.why);
    return text_fail(why, LOG_ERROR_BYTES, -EEXIST,
                     "archive.url already holds a cluster: bring it back with `sluice restore`, or "
                     "give the new one another archive.url");
}

int pipeline_founders_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    const struct config_members *all = &p->config->peer.founders;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX] = { 0 };
    char why[LOG_ERROR_BYTES] = "";
    struct cluster_status status;
    uint64_t again_ns = AGAIN_NS;
    int e;

    cluster_status(p->cluster, &status);
    if (status.state != CLUSTER_WAITING)
        return 0;
    for (uint32_t i = 0; i < all->n; i++) {
        member[i].node = all->at[i].node;
        snprintf(member[i].address, sizeof member[i].address, "%s", all->at[i].place);
    }
    e = found_try(p->cluster, FOUND_LOOK, member, all->n, why);
    if (e == 0 && (e = check_bucket(p->access->bucket, j, why)) < 0)
        again_ns = BUCKET_AGAIN_NS;
    if (e == 0)
        e = found_try(p->cluster, FOUND_BEGIN, member, all->n, why);
    if (e < 0 && e != -ESHUTDOWN && !job_stops(j))
        found_note(p->cluster, why);
    job_due(j, job_now_ns(j) + again_ns);
    return 0;
}
