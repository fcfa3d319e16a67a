/*
 * confirmed.c - a node whose disk has not kept what the node had confirmed to its leader.
 *
 * A disk that reports a write as durable before it is loses the end of the log with a power cut,
 * or a file system does. At its start the node notices if entries are missing that the mark covers
 * (open.c). Behind the mark, the log looks like a shorter one that is sound, and the node
 * cannot know better. Its leader can: as long as it leads, it knows how far each follower has
 * confirmed the log. The engine is of no help there: it takes the follower's word for as good as
 * ever, and sends nothing again.
 *
 * So a leader that hears a follower refuse for lack of what it had confirmed tells it so, and the
 * follower believes that if its log really ends before. Then the mark says from now on what was
 * confirmed, and the node opens its log again, as after a start. That finds rot: what is missing
 * comes from the other nodes (repair.c), and until it is there the node neither votes nor leads nor
 * acknowledges. For the leader may have committed an entry because this node had it; with the vote
 * of a log that seems shorter, another node without that entry could lead. Since the mark is
 * durable, the same holds after any crash.
 *
 * The leader has to be heard before somebody asks for a vote. So a node that has just started gives
 * none for an election timeout. If the leader is gone by then, nobody knows.
 *
 *   CONFIRMED   0      8       16
 *               | term | index |
 *
 * Thread: the node's. Memory: struct cluster.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"

struct confirmed_post {
    uint64_t term, index;
};
static_assert(sizeof(struct confirmed_post) == 16, "sent");

/* --- the leader's side --------------------------------------------------------------------------
 */

static int tell(struct cluster *c, uint16_t node, uint64_t index)
{
    const struct confirmed_post p = { .term = c->state.term, .index = index };
    const struct iovec iov = { (void *)(uintptr_t)&p, sizeof p };
    const struct node_post post = { .to = node, .type = PEER_CONFIRMED, .iov = &iov, .iovs = 1 };
    int e = c->environment.post(c->environment.arg, &post);

    /* It refuses again with the next heartbeat, and is told again. */
    return e < 0 && e != -EAGAIN
               ? cluster_fail(c, e, "a message to node %u: %s", node, strerror(-e))
               : 0;
}

/* One that still has the entries, but others behind them, may seem to lack some (E15): it knows
 * better, and the next message that it takes ends it. */
int confirmed_check(struct cluster *c, const struct raft_message *m)
{
    const struct raft_append_entries_result *r = &m->append_entries_result;
    const uint64_t now_ms = node_now_ns(c) / NS_PER_MS;
    struct peer_heard *h = guard_heard_of(c, (uint16_t)m->server_id);
    raft_index match;

    if (!consensus_leads(c) || r->term != c->state.term || h == NULL ||
        raft_match_index(&c->raft, m->server_id, &match) != 0)
        return 0;
    if (r->last_log_index >= match) {
        h->lacks_ms = 0;
        return 0;
    }
    if (r->rejected == 0) /* an answer to a message of before */
        return 0;
    if (h->lacks_ms == 0)
        h->lacks_ms = now_ms;
    /* Up to INFLIGHT_MAX messages may be refused at once. */
    if (now_ms < h->told_ms + c->raft.heartbeat_timeout / 2)
        return 0;
    h->told_ms = now_ms;
    return tell(c, (uint16_t)m->server_id, match);
}

#define LOST_MS 5000u /* much longer than it takes to tell a node, and for that to mend its log */

/* One that was told, and still lacks the entries. */
uint16_t confirmed_lost_node(const struct cluster *c)
{
    const uint64_t now_ms = node_now_ns(c) / NS_PER_MS;

    for (unsigned i = 0; consensus_leads(c) && i < CLUSTER_MEMBERS_MAX; i++) {
        const struct peer_heard *h = &c->engine->heard[i];

        if (h->lacks_ms != 0 && now_ms >= h->lacks_ms + LOST_MS && guard_healthy(c, h->node))
            return h->node;
    }
    return 0;
}

/* --- the follower's side ------------------------------------------------------------------------
 */

/* This node cannot have confirmed an index above the highest one that this leader has spoken of. */
static bool is_lost(const struct cluster *c, uint16_t from, const struct confirmed_post *p)
{
    return p->term == c->state.term && !consensus_leads(c) && from == consensus_leader(c) &&
           !c->fetching && p->index > log_last_index(c->log) &&
           p->index <= c->engine->following.spoken;
}

int confirmed_told(struct cluster *c, uint16_t from, const void *body, size_t bytes)
{
    const struct confirmed_post *p = body;

    assert(((uintptr_t)body & 7) == 0);
    if (bytes != sizeof *p)
        return -EBADMSG;
    if (!c->raft_open || c->engine->lacks != 0 || !is_lost(c, from, p))
        return 0;
    c->engine->lacks = p->index;
    return 0;
}

int confirmed_turn(struct cluster *c, uint64_t now_ns)
{
    uint64_t last = log_last_index(c->log), lacks = c->engine->lacks;
    int e;

    if (lacks == 0)
        return 0;
    assert(lacks > last && !consensus_leads(c));
    e = c->control->stand_down(c);
    if (e < 0)
        return e == -EAGAIN ? 0 : e;
    report_warn("log_lost",
                "this node had confirmed its log up to index %" PRIu64 ", and has it up to %" PRIu64
                " only: its disk has lost writes that it had reported as durable. The other nodes "
                "send the missing entries; check that disk",
                lacks, last);
    e = log_lost(c->log, lacks);
    if (e < 0)
        return cluster_fail(c, e, "log: the mark cannot be written: %s", strerror(-e));
    c->engine->lacks = 0;
    e = c->control->reopen(c);
    return e < 0 ? e : 1;
}

/* --- votes --------------------------------------------------------------------------------------
 */

void confirmed_started(struct cluster *c)
{
    if (c->engine->has_started) /* it has not been away since */
        return;
    c->engine->has_started = true;
    c->engine->votes_ms = node_now_ns(c) / NS_PER_MS + c->raft.election_timeout;
}

bool confirmed_may_vote(const struct cluster *c)
{
    return node_now_ns(c) / NS_PER_MS >= c->engine->votes_ms;
}
