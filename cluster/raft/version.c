/*
 * version.c - reads from the log up to which version's formats the cluster may write.
 *
 * A new cluster names the version in its genesis, and `sluice cluster upgrade finish` raises it
 * with an entry. The state keeps it in its copy of the genesis, so checkpoints and bases have it.
 * Logs of release 0.3 and before name no version, so their entries show it.
 *
 * Thread: the node's, except the functions of cluster.h.
 */
#include <assert.h>
#include <pb_decode.h>
#include <stdio.h>

#include "cluster/raft/consensus.h"

#define VERSION_OF_0_3 10u

void version_raise(struct cluster *c, uint32_t version)
{
    if (version > PEER_VERSION_MAX) /* a later release has finished its upgrade */
        version = PEER_VERSION_MAX;
    if (version > atomic_load(&c->writes))
        atomic_store(&c->writes, (uint16_t)version);
    if (c->config.links > 0)
        cluster_common(c->config.link)->writes = c->writes;
}

bool cluster_writes(const struct cluster *c, uint16_t version)
{
    assert(version <= PEER_VERSION_MAX);
    return version <= atomic_load(&c->writes);
}

struct cluster_lack cluster_lack(uint32_t lacking)
{
    struct cluster_lack ret = { "the upgrade is not finished (sluice cluster upgrade finish)" };

    assert(lacking > 0 && lacking <= CLUSTER_UNFINISHED);
    if (lacking != CLUSTER_UNFINISHED)
        snprintf(ret.text, sizeof ret.text, "node %u does not answer, or has an earlier release",
                 lacking);
    return ret;
}

void version_take(struct cluster *c) { version_raise(c, c->engine->genesis.version); }

void version_fold(sluice_v1_Genesis *g, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Audit audit;
    uint32_t version = 0;

    if (r->type == LOG_GAPS || r->type == LOG_SIGNED || r->type == LOG_TRAIL)
        version = VERSION_OF_0_3;
    else if (r->type == LOG_AUDIT &&
             pb_decode_ex(&in, sluice_v1_Audit_fields, &audit, PB_DECODE_NULLTERMINATED))
        version = audit.finishes;
    if (version > g->version)
        g->version = version;
}
