/*
 * clocks.c - see clocks.h.
 */
#include "cluster/node/clocks.h"

#include <assert.h>

#include "cluster/node/node_call.h"
#include "cluster/peers/peer.h"
#include "cluster/raft/consensus.h"

/* An answer that was long on its way makes that clock seem behind. */
#define ANSWER_NS LOG_TIME_NEAR_NS

static void on_answer(void *arg, const struct peer_answer *a)
{
    struct cluster *c = arg;
    sluice_v1_NodeReply reply;

    if (node_reply_decode(&reply, a) == 0 && reply.has_status && reply.status.node != 0 &&
        reply.status.node <= UINT16_MAX && reply.status.node != c->config.node)
        log_time_heard(c, (uint16_t)reply.status.node, reply.status.unix_ns);
}

int clocks_turn(struct cluster *c, uint64_t now_ns)
{
    static const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag };
    uint8_t bytes[sluice_v1_NodeRequest_size];
    struct member member[CLUSTER_MEMBERS_MAX];
    int n, asked = 0;

    if (now_ns < c->time.ask_ns)
        return 0;
    c->time.ask_ns = now_ns + LOG_TIME_ASK_NS;
    c->time.slept_ns = clock_slept_ns();
    n = c->peers != NULL && c->log != NULL ? consensus_newest_members(c, member) : 0;
    assert(n <= (int)CLUSTER_MEMBERS_MAX);
    for (int i = 0; i < n; i++) {
        if (member[i].node != c->config.node &&
            peers_call(c->peers, member[i].node, NULL, bytes, node_request_encode(&request, bytes),
                       ANSWER_NS, on_answer, c) == 0)
            asked++;
    }
    return asked;
}
