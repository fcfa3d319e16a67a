/*
 * clocks.c - see clocks.h.
 */
#include "cluster/node/clocks.h"

#include <assert.h>

#include "cluster/node/node_call.h"
#include "cluster/node/type_lease.h"
#include "cluster/peers/peer.h"
#include "cluster/peers/peer_delay.h"
#include "cluster/raft/consensus.h"
#include "net/fault.h"

/* An answer that was long on its way makes that clock seem behind. */
#define ANSWER_NS LOG_TIME_NEAR_NS
#define HURRY_NS  (50 * NS_PER_MS) /* between the calls that is_awaited() wants */

static void take_clock(struct cluster *c, const sluice_v1_NodeStatus *s)
{
    if (s->node != 0 && s->node <= UINT16_MAX && s->node != c->config.node)
        log_time_heard(c, (uint16_t)s->node, s->unix_ns);
}

static void on_answer(void *arg, const struct peer_answer *a)
{
    sluice_v1_NodeReply reply;

    if (node_reply_decode(&reply, a) == 0 && reply.has_status)
        take_clock(arg, &reply.status);
}

/* A call waits behind entries that the member cannot write yet. So the link is not blamed under
 * load, or while the member's note names a slow disk or a repair. */
static bool is_busy(const struct cluster *c, const sluice_v1_NodeStatus *s)
{
    return (c->log != NULL && log_is_under_load(c->log)) ||
           (s->note[0] != '\0' && s->note_kind != FAULT_KIND(LINK_SLOW) &&
            s->note_kind != FAULT_KIND(NO_PROGRESS));
}

static void on_timed_answer(void *arg, const struct peer_answer *a)
{
    struct peer_delay *d = arg;
    sluice_v1_NodeReply reply;
    const int e = node_reply_decode(&reply, a);

    if (e == 0 && reply.has_status) {
        const sluice_v1_NodeStatus *s = &reply.status;

        lag_note_answer(d->c, (uint16_t)s->node, s->term,
                        s->leader == s->node ? s->commit_index : 0, d->called_ns / NS_PER_MS);
        type_lease_note(d->c, s, d->called_ns);
        peer_delay_measure(d, is_busy(d->c, s));
        if (d->last.round_trip_ns <= ANSWER_NS)
            take_clock(d->c, s);
    }
    d->called_ns = 0;
}

/* One call at a time also measures the link, and therefore has a longer timeout. */
static int ask(struct cluster *c, uint16_t node)
{
    static const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag };
    uint8_t bytes[sluice_v1_NodeRequest_size];
    const size_t n = node_request_encode(&request, bytes);
    struct peer_delay *d = peer_delay_of(c->peers, node);
    int e;

    if (d == NULL || d->called_ns != 0)
        return peers_call(c->peers, node, NULL, bytes, n, ANSWER_NS, on_answer, c);
    e = peers_call(c->peers, node, NULL, bytes, n, PEER_DELAY_NS_MAX, on_timed_answer, d);
    if (e == 0)
        d->called_ns = node_now_ns(c);
    return e;
}

static bool is_awaited(struct cluster *c, uint16_t node, uint64_t now_ns)
{
    const struct peer_delay *d = peer_delay_of(c->peers, node);

    return d != NULL && d->called_ns == 0 &&
           (lag_awaits(c, node) || (type_lease_is_wanted(c, now_ns) && type_lease_awaits(c, node)));
}

int clocks_turn(struct cluster *c, uint64_t now_ns)
{
    const bool is_due = now_ns >= c->time.ask_ns;
    struct silence *silence = &c->engine->silence;
    struct member member[CLUSTER_MEMBERS_MAX];
    int n, asked = 0;

    type_lease_turn(c, now_ns);
    if (!is_due &&
        (now_ns < silence->ask_ns || !(lag_is_in_doubt(c) || type_lease_is_wanted(c, now_ns))))
        return 0;
    silence->ask_ns = now_ns + HURRY_NS;
    if (is_due) {
        c->time.ask_ns = now_ns + LOG_TIME_ASK_NS;
        c->time.slept_ns = clock_slept_ns();
    }
    n = c->peers != NULL && c->log != NULL ? consensus_newest_members(c, member) : 0;
    assert(n <= (int)CLUSTER_MEMBERS_MAX);
    for (int i = 0; i < n; i++) {
        if (member[i].node != c->config.node && (is_due || is_awaited(c, member[i].node, now_ns)))
            asked += ask(c, member[i].node) == 0;
    }
    return asked;
}
