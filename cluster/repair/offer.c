/*
 * offer.c - the leader's offer of a snapshot, with which a fetch begins (fetch.c).
 *
 * An offer has the chain's digest at its last entry, and the members at that entry. Both are
 * usually in memory. Otherwise they are read from the log.
 *
 * Thread:  the cluster thread's.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/report.h"
#include "cluster/repair/repair.h"

static int find_digest(struct cluster *c, uint64_t index, uint8_t ret[SHA256_BYTES])
{
    const sluice_v1_Checkpoint *m = &c->engine->checkpoint->message;

    if (c->engine->checkpoint_writing || c->engine->checkpoint_index != index || m->index != index)
        return entry_digest(c, index, ret);
    memcpy(ret, m->digest, SHA256_BYTES);
    return 0;
}

/* Borrows the encoded configuration of the entry at index. */
static int find_configuration(struct cluster *c, uint64_t index, struct raft_buffer *ret)
{
    struct forget *f = &c->engine->forget;
    struct peer_entry entry;
    int e;

    if (index <= c->config.log.base.index) {
        assert(f->configuration_index == index);
        *ret = (struct raft_buffer){ f->configuration, f->configuration_bytes };
        return 0;
    }
    if (index == c->engine->configuration_index) {
        *ret = (struct raft_buffer){ c->engine->configuration, c->engine->configuration_bytes };
        return 0;
    }
    e = entry_get(c, index, &entry);
    if (e < 0 || entry.record->type != LOG_CHANGE)
        return e ?: -EILSEQ;
    *ret = (struct raft_buffer){ (void *)(uintptr_t)entry.payload, entry.record->payload_bytes };
    return 0;
}

int fetch_offer(struct cluster *c, struct raft_install_snapshot *m)
{
    struct raft_buffer b;
    uint64_t index = m->last_index;
    int e = find_digest(c, index, c->fetch->offer);

    raft_configuration_init(&m->conf);
    assert(m->last_index <= c->applied_index && m->conf_index <= m->last_index);
    if (e == 0) {
        m->data = (struct raft_buffer){ c->fetch->offer, sizeof c->fetch->offer };
        index = m->conf_index;
        e = find_configuration(c, index, &b);
    }
    if (e == -EILSEQ || e == -ENOENT) { /* or its file is gone */
        cluster_want_scrub(c, index);
        report_warn("offer", "entry %" PRIu64 " is damaged here: no snapshot is offered", index);
        return -EAGAIN;
    }
    if (e < 0)
        return cluster_fail(c, e, "log: index %" PRIu64 " cannot be read: %s", index, strerror(-e));
    if (raft_configuration_decode(&b, &m->conf) != 0)
        return cluster_fail(c, -EBADMSG,
                            "log: the configuration at index %" PRIu64 " cannot be read", index);
    return 0;
}

void fetch_offer_end(struct raft_install_snapshot *m) { raft_configuration_close(&m->conf); }
