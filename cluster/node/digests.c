/*
 * digests.c - asks each member for its digest at one settled entry, and remembers who differs.
 */
#include "cluster/node/digests.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/read/pack_segments.h"
#include "cluster/write/walk.h"
#include "cluster/peers/peer.h"
#include "cluster/raft/consensus.h"

#define EVERY_NS  (60 * NS_PER_S)
#define ANSWER_NS (5 * NS_PER_S)

struct question {
    struct cluster *c;
    uint16_t node;
    uint64_t epoch, index;
    uint8_t digest[SHA256_BYTES];
};

static uint64_t epoch_of(const struct cluster *c) { return c->state.term >> CLUSTER_EPOCH_SHIFT; }

static int read_digest(struct cluster *c, uint64_t index, uint8_t ret[SHA256_BYTES])
{
    struct segment next;

    if (index == 0 || index < c->config.log.base.index || index > archived_settled(c))
        return -ENOENT;
    /* The segments of the asker end elsewhere if their sizes differ, or their records do. */
    return log_segment_from(c->log, index + 1, &next) ? segment_digest_before(c->disk, &next, ret)
                                                      : entry_digest(c, index, ret);
}

void digests_answer(const struct node_caller *to, uint64_t index)
{
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;
    int e = to->ask != NULL || to->remote.member ? read_digest(to->c, index, reply.digest.bytes)
                                                 : -EACCES;

    reply.digest.size = e == 0 ? SHA256_BYTES : 0;
    reply.index = epoch_of(to->c);
    node_answer(to, e, &reply);
}

static void on_answer(void *arg, const struct peer_answer *a)
{
    static struct report_limit limit;
    struct question *q = arg;
    struct cluster *c = q->c;
    sluice_v1_NodeReply reply;

    assert(q->index > 0);
    if (node_reply_decode(&reply, a) < 0 || reply.digest.size != SHA256_BYTES ||
        reply.index != q->epoch || epoch_of(c) != q->epoch) {
        /* Nothing was learned. */
    } else if (memcmp(reply.digest.bytes, q->digest, SHA256_BYTES) != 0) {
        if (c->differs_from != q->node)
            c->differs_at = q->index;
        c->differs_from = q->node;
        report_every(&limit, 3600 * NS_PER_S, REPORT_ERROR, "logs_differ",
                     "the committed entries up to index %" PRIu64
                     " are not the same here and on node %u",
                     q->index, q->node);
    } else if (c->differs_from == q->node) {
        c->differs_from = 0;
        c->differs_at = 0;
    }
    free(q);
}

static void ask(const struct question *asked)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_digest_tag,
                                            .body.digest.index = asked->index };
    uint8_t bytes[sluice_v1_NodeRequest_size];
    struct question *q = malloc(sizeof *q);

    assert(asked->node != asked->c->config.node);
    if (q == NULL)
        return;
    *q = *asked;
    if (peers_call(q->c->peers, q->node, NULL, bytes, node_request_encode(&request, bytes),
                   ANSWER_NS, on_answer, q) < 0)
        free(q);
}

void digests_turn(struct cluster *c, uint64_t now_ns)
{
    const uint64_t pause_ns = c->config.scrub_pause_ms * NS_PER_MS;
    struct member member[CLUSTER_MEMBERS_MAX];
    struct question q = { .c = c };
    bool is_member = false;
    int n;

    if (c->peers == NULL || now_ns < c->digests_ns)
        return;
    c->digests_ns = now_ns + (pause_ns > 0 && pause_ns < EVERY_NS ? pause_ns : EVERY_NS);
    q.epoch = epoch_of(c);
    q.index = archived_settled(c);
    if (read_digest(c, q.index, q.digest) < 0)
        return;
    n = consensus_members(c, member);
    for (int i = 0; i < n; i++) {
        q.node = member[i].node;
        is_member |= q.node == c->differs_from;
        if (q.node != c->config.node)
            ask(&q);
    }
    if (!is_member) { /* it was replaced */
        c->differs_from = 0;
        c->differs_at = 0;
    }
}
