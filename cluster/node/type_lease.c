/*
 * type_lease.c - see type_lease.h.
 */
#include "cluster/node/type_lease.h"

#include <assert.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define RENEW_MS (LOG_TIME_ASK_NS / NS_PER_MS) /* as often as a follower asks its leader */
static_assert(CLUSTER_TYPE_LEASE_NS >= 4 * LOG_TIME_ASK_NS, "a late answer leaves no gap");

static _Atomic uint64_t *until_ns(const struct cluster *c)
{
    return &cluster_common(c->config.link)->types_until_ns;
}

static bool can_renew(const struct cluster *c)
{
    return c->peers != NULL && c->config.links > 0 && c->raft_open && !c->repairing;
}

/* Returns the member's last answer, or else the oldest of all answers. */
static struct term_answer *answer_of(const struct cluster *c, uint64_t node)
{
    struct term_answer *const all = c->engine->type_lease.answer, *oldest = all;

    for (struct term_answer *a = all; a < all + CLUSTER_MEMBERS_MAX; a++) {
        if (a->node == node)
            return a;
        oldest = a->called_ms < oldest->called_ms ? a : oldest;
    }
    return oldest;
}

/* A node that is behind keeps the promise that it is about to reach. */
static void take_promise(struct type_lease *l, struct promise next)
{
    if (l->awaited.ms == 0 || next.term > l->awaited.term)
        l->awaited = next;
}

void type_lease_note(struct cluster *c, const sluice_v1_NodeStatus *s, uint64_t called_ns)
{
    struct type_lease *l = &c->engine->type_lease;
    const uint64_t called_ms = called_ns / NS_PER_MS;

    assert(called_ns != 0);
    *answer_of(c, s->node) = (struct term_answer){ s->node, s->term, called_ms };
    if (s->leader == s->node && s->term == c->state.term)
        take_promise(l, (struct promise){ s->commit_index, s->term, called_ms });
    l->has_news = true;
}

/* Returns a time at which this voter had not begun a term after `term`, or 0. */
static uint64_t loyal_ms(const struct cluster *c, uint64_t node, uint64_t term)
{
    const struct term_answer *a = answer_of(c, node);

    if (node == c->config.node)
        return c->state.term <= term ? UINT64_MAX : 0;
    return a->node == node && a->term <= term ? a->called_ms : 0;
}

/* Returns a time at which no later term can have had a leader, or 0. */
static uint64_t unrivalled_ms(const struct cluster *c, uint64_t term)
{
    const struct raft_configuration *all = &c->raft.configuration;
    uint64_t ms[CLUSTER_MEMBERS_MAX], latest = 0;
    unsigned voters = 0;

    assert(all->n <= CLUSTER_MEMBERS_MAX);
    for (const struct raft_server *s = all->servers; s < all->servers + all->n; s++) {
        if (s->role == RAFT_VOTER)
            ms[voters++] = loyal_ms(c, s->id, term);
    }
    for (unsigned i = 0; i < voters; i++) {
        unsigned loyal = 0;

        for (unsigned k = 0; k < voters; k++)
            loyal += ms[k] >= ms[i];
        latest = loyal > voters / 2 ? MAX(latest, ms[i]) : latest;
    }
    return latest;
}

void type_lease_turn(struct cluster *c, uint64_t now_ns)
{
    struct type_lease *l = &c->engine->type_lease;
    const uint64_t now_ms = now_ns / NS_PER_MS;

    if (!can_renew(c))
        return;
    if (consensus_leads(c) && (now_ms >= l->kept.ms + RENEW_MS || l->kept.term != c->state.term))
        take_promise(l, (struct promise){ c->commit_index, c->state.term, now_ms });
    if (lag_has_kept(c, &l->awaited)) {
        l->kept = l->awaited;
        l->awaited.ms = 0;
    } else if (!l->has_news) {
        return;
    }
    l->has_news = false;
    const uint64_t sure_ms = MIN(l->kept.ms, unrivalled_ms(c, l->kept.term));

    assert(sure_ms <= now_ms);
    if (sure_ms != 0)
        *until_ns(c) = MAX(*until_ns(c), sure_ms * NS_PER_MS + CLUSTER_TYPE_LEASE_NS);
}

bool type_lease_is_wanted(const struct cluster *c, uint64_t now_ns)
{
    return can_renew(c) && now_ns >= *until_ns(c) && consensus_leader(c) != 0;
}

bool type_lease_awaits(const struct cluster *c, uint16_t node)
{
    const struct type_lease *l = &c->engine->type_lease;

    if (node == consensus_leader(c))
        return MAX(l->kept.term, l->awaited.term) != c->state.term;
    return loyal_ms(c, node, c->state.term) == 0;
}
