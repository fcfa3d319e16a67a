/*
 * yield.c - a node whose disk is full says so, and hands the lead to one with room, without being
 * asked.
 *
 * Each node says with its answers whether it has room, in a field that the engine has for that and
 * makes no use of here. Builds that do not know of it always say that they have. So that the lead
 * does not go round between nodes that have none, no node hands it to the same node twice in ten
 * seconds.
 *
 * The entries that free a disk must be committed, too. So a leader keeps the last room of a
 * majority for them: it refuses events first, and later the routine entries of readers and rules.
 *
 * Thread: the node's. Errors: a negative errno is final for the node.
 */
#include <assert.h>
#include <errno.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/raft/consensus.h"

#define ROUTINE_PERCENT 65u /* of the last segment, as LOG_EVENTS_PERCENT */
#define CHANGE_PERCENT  80u

#define AGAIN_MS  10000u /* to the same node */
#define PAUSE_MS  1000u  /* after an attempt that has come to nothing */
#define SAYS_MS   10000u /* between two lines in the log */
#define ELECTIONS 2u     /* how long the log stands still for a hand-over */

uint16_t yield_capacity(const struct cluster *c)
{
    if (c->engine->apply_wait == -ENOSPC || !log_has_room(c->log))
        return CAPACITY_FULL;
    return log_is_cramped(c->log) ? CAPACITY_CRAMPED : CAPACITY_FREE;
}

/* This node counts as having it: the caller asks its own log. */
bool yield_majority_has(struct cluster *c, enum yield_capacity capacity)
{
    const struct raft_configuration *all = &c->raft.configuration;
    unsigned voters = 0, have = 0, lack = 0;

    for (unsigned i = 0; i < all->n; i++) {
        const struct raft_server *s = &all->servers[i];
        const struct peer_heard *h = guard_heard_of(c, (uint16_t)s->id);

        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        if (s->id == c->raft.id)
            have++;
        else if (h != NULL && guard_healthy(c, h->node))
            ++*(h->capacity >= capacity ? &have : &lack);
    }
    assert(have + lack <= voters);
    return lack == 0 || have > voters / 2;
}

/* A record has the same place in the segments of all nodes, so the leader's own log tells how much
 * a cramped follower has left. */
static bool allows_up_to(struct cluster *c, unsigned percent)
{
    if (!log_is_cramped(c->log) && yield_majority_has(c, CAPACITY_FREE))
        return true;
    return log_tail_is_below(c->log, percent);
}

bool yield_allows_routine(struct cluster *c) { return allows_up_to(c, ROUTINE_PERCENT); }

bool yield_allows_change(struct cluster *c) { return allows_up_to(c, CHANGE_PERCENT); }

struct peer_heard *yield_next_voter(struct cluster *c, uint64_t now_ms, bool whole)
{
    const struct raft_configuration *all = &c->raft.configuration;
    struct peer_heard *next = NULL;
    uint16_t best = UINT16_MAX;

    for (unsigned i = 0; i < all->n; i++) {
        const struct raft_server *s = &all->servers[i];
        struct peer_heard *h = guard_heard_of(c, (uint16_t)s->id);
        uint16_t distance = (uint16_t)(s->id - c->raft.id);

        if (s->role != RAFT_VOTER || s->id == c->raft.id || h == NULL ||
            !guard_healthy(c, h->node) || h->capacity == CAPACITY_FULL ||
            (h->yielded_ms != 0 && now_ms < h->yielded_ms + AGAIN_MS) ||
            (whole && !guard_transfer(c, h->node)))
            continue;
        assert(distance > 0);
        if (next == NULL ||
            (h->has_slow_disk == next->has_slow_disk ? distance < best : next->has_slow_disk)) {
            best = distance;
            next = h;
        }
    }
    return next;
}

bool yield_may_transfer(const struct cluster *c)
{
    return c->lead != LEAD_NONE && !c->changing && c->raft.configuration_uncommitted_index == 0 &&
           c->raft.leader_state.promotee_id == 0 && raft_transferee(&c->raft) == 0;
}

int yield_lead(struct cluster *c)
{
    const uint64_t now = node_now_ns(c) / NS_PER_MS;
    const uint64_t still_ms = ELECTIONS * c->raft.election_timeout;
    struct peer_heard *to;
    int e;

    assert(consensus_leads(c) && !consensus_is_quiet(c));
    if (!yield_may_transfer(c))
        return 0;
    if (c->engine->yield_term != c->state.term ||
        now >= c->engine->yield_ms + still_ms + PAUSE_MS) {
        if (yield_next_voter(c, now, false) == NULL)
            return 0;
        c->engine->yield_term = c->state.term;
        c->engine->yield_ms = now;
    }
    if (now >= c->engine->yield_ms + still_ms)
        return 0;
    to = yield_next_voter(c, now, true);
    if (to == NULL)
        return yield_next_voter(c, now, false) != NULL;
    assert(to->node != c->config.node);
    report_warn("disk_full", "this node's disk is full: it hands the lead to node %u", to->node);
    to->yielded_ms = now;
    e = consensus_transfer(c, to->node);
    return e < 0 ? e : 1;
}

/* Whichever part of the node met the full disk. The disk may waver at its limit. */
void yield_report(struct cluster *c)
{
    static struct report_limit full, room;

    if (c->engine->disk_full == c->engine->disk_full_told)
        return;
    c->engine->disk_full_told = c->engine->disk_full;
    if (c->engine->disk_full)
        report_every(&full, SAYS_MS * NS_PER_MS, REPORT_WARN, "disk_full",
                     "this node's disk is full: no events are taken here until it has room");
    else
        report_every(&room, SAYS_MS * NS_PER_MS, REPORT_INFO, "disk_room",
                     "this node's disk has room again");
}
