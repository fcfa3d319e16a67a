/*
 * patience.c - E23: delays the next election while votes take too long for the current one.
 *
 * An election needs two durable writes in a row: the candidate's vote, and then a voter's. If they
 * take longer than the election timeout, the engine begins a new term before any vote arrives, and
 * never gets a leader. So a node without a leader waits longer once it has seen a slow vote, its
 * own or another node's. The wait has a random part of its own size, or two candidates would
 * collide again and again. Only the timer moves, which cannot affect Raft's safety.
 */
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define SLOW_VOTE_MS_MAX 5000u /* a longer time is a hang, which says little about the next write */

static bool knows_leader(const struct cluster *c)
{
    return consensus_leads(c) ||
           (c->raft.state == RAFT_FOLLOWER && c->raft.follower_state.current_leader.id != 0);
}

/* Is it a vote for a term that this candidate has given up, for a later term or its pre-vote? */
static bool is_late_vote(const struct cluster *c, const struct raft_event *event)
{
    if (event->type != RAFT_RECEIVE || event->receive.message->type != RAFT_REQUEST_VOTE_RESULT)
        return false;
    const struct raft_request_vote_result *r = &event->receive.message->request_vote_result;

    return r->vote_granted && !r->pre_vote &&
           (r->term < c->state.term || c->raft.candidate_state.in_pre_vote);
}

void patience_note(struct cluster *c, const struct raft_event *event, uint64_t save_ms)
{
    struct patience *p = &c->engine->patience;
    const bool stands = c->raft.state == RAFT_CANDIDATE &&
                        (p->stands_since_ms != 0 || !c->raft.candidate_state.in_pre_vote);
    uint32_t chance;

    if (knows_leader(c)) {
        *p = (struct patience){ 0 };
        return;
    }
    p->stands_since_ms = !stands ? 0 : p->stands_since_ms ?: event->time;
    const uint64_t vote_ms =
        stands && is_late_vote(c, event) ? event->time - p->stands_since_ms : save_ms;

    if (3 * vote_ms <= c->raft.election_timeout) /* two such writes fit, with time to spare */
        return;
    const uint64_t wait_ms = 2 * MIN(vote_ms, SLOW_VOTE_MS_MAX);

    node_random(c, &chance, sizeof chance);
    p->until_ms = MAX(p->until_ms, node_now_ns(c) / NS_PER_MS + wait_ms + chance % wait_ms);
}
