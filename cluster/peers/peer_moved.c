/*
 * peer_moved.c - follows members to their new addresses. The cluster thread's.
 *
 * A node answers at the address that its own log names. If it lags behind the entry that has moved
 * the leader, it could never confirm anything, and so would never get that entry. So it asks the
 * member at the address of its HELLO, and believes that member's log if it is newer. A HELLO alone
 * is not enough: a copy of a node would get the votes of those who cannot reach the original.
 */
#include <assert.h>
#include <pb_decode.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/peers/peer_internal.h"

#define SEEK_NS NS_PER_S

void out_readdress(struct peer_out *o, const char *host, uint16_t port)
{
    if (strcmp(o->host, host) == 0 && o->port == port)
        return;
    snprintf(o->host, sizeof o->host, "%s", host);
    o->port = port;
    out_forget_addresses(o);
    o->backoff_ms = PEER_BACKOFF_MS_MIN;
    if (o->state != OUT_IDLE)
        out_lost(o, NULL);
    o->dial_ns = 0;
}

static bool is_ahead(const struct cluster *c, const sluice_v1_NodeStatus *s)
{
    const uint64_t epoch = c->state.term >> CLUSTER_EPOCH_SHIFT;
    const uint64_t changed =
        MAX(c->raft.configuration_committed_index, c->raft.configuration_uncommitted_index);

    if (memcmp(s->cluster_id, c->state.cluster_id, sizeof s->cluster_id) != 0)
        return false;
    /* This node's log may be longer, by entries that the leader will replace. */
    if (s->leader == s->node && s->term >= c->state.term)
        return true;
    return s->epoch != epoch ? s->epoch > epoch : s->last_index > MAX(c->commit_index, changed);
}

static void on_status(void *arg, const struct peer_answer *a)
{
    struct peers *p = arg;
    pb_istream_t in = pb_istream_from_buffer(a->body, a->bytes);
    sluice_v1_NodeReply reply;
    const sluice_v1_NodeStatus *s = &reply.status;
    struct peer_out *o;

    if (!a->there || !pb_decode(&in, sluice_v1_NodeReply_fields, &reply) || !is_ahead(p->c, s))
        return;
    o = peers_out(p, (uint16_t)s->node);
    if (o == NULL || o->state == OUT_UP || consensus_leads(p->c))
        return;
    assert(o->call == 0);
    for (unsigned i = 0; i < s->members_count; i++) {
        struct member m = { 0 };

        if (s->members[i].node == s->node && member_parse(s->members[i].address, &m) == NULL &&
            m.port != 0)
            out_readdress(o, m.host, m.port);
    }
}

void out_seek(struct peer_out *o, uint64_t now_ns)
{
    char host[PEER_HOST_BYTES];
    uint16_t port;

    assert(o->member && o->state != OUT_UP);
    if (now_ns < o->seek_ns || o->failures == 0 || consensus_leads(o->p->c))
        return;
    o->seek_ns = now_ns + SEEK_NS;
    if (link_split(o->claimed, host, &port) == 0 &&
        (port != o->port || strcmp(host, o->host) != 0)) {
        const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag };
        uint8_t bytes[16];
        const size_t n =
            cluster_encode(bytes, sizeof bytes, sluice_v1_NodeRequest_fields, &request);

        (void)peers_call(o->p, o->known.node, o->claimed, bytes, n, PEER_HELLO_MS * NS_PER_MS,
                         on_status, o->p);
    }
}
