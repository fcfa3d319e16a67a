/*
 * lag.c - how far a read at this node may be behind what is committed, and whether its log gets on.
 *
 * Each message of a leader says its commit index. Once this node has applied to there, it has
 * everything that had been committed when the message was sent, provided that something of that
 * leader's own term is among it: before, the leader does not know of all itself (section 8 of the
 * Raft paper). Nothing else is counted on: neither the clocks of other nodes, nor that the leader
 * still leads. The time that the message was on its way is not in it; what it has waited here for
 * room, is.
 *
 * Thread: the node's. Memory: struct cluster.
 */
#include <assert.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define PUBLISH_NS          (50 * NS_PER_MS) /* the precision of cluster_common.current_ns */
#define BACKLOG_ENTRIES_MIN 1024u            /* fewer are not worth a segment with slower appends */
#define HEARTBEATS_MISSED   2ull             /* after so many, a leader counts as silent */

static bool is_kept(const struct cluster *c, const struct promise *p)
{
    return p->ms != 0 && c->applied_index >= p->index &&
           consensus_term(c, c->applied_index) >= p->term;
}

static void follow(struct cluster *c, const struct raft_append_entries *a)
{
    const uint64_t last = log_last_index(c->log);
    const uint64_t fetched = c->fetching ? c->copy_steps + c->applied_index : 0;
    struct following *f = &c->engine->following;

    if (f->term != a->term) {
        f->term = a->term;
        f->spoken = 0;
    }
    if (a->prev_log_index + a->n_entries > f->spoken)
        f->spoken = a->prev_log_index + a->n_entries;
    if (a->leader_commit <= last)
        f->still_ms = 0;
    else if (f->still_ms == 0 || f->last != last || f->fetched != fetched)
        f->still_ms = c->heard_ms;
    f->last = last;
    f->fetched = fetched;
    /* A node that has caught up once keeps its zeros, because receipts may be waiting for it. */
    if (c->engine->current_ms == 0 && c->engine->led_ms == 0 &&
        a->leader_commit > last + BACKLOG_ENTRIES_MIN)
        log_expect_backlog(c->log, a->leader_commit);
}

/* One at a time: a node that is behind keeps the one that it is about to reach. */
void lag_note(struct cluster *c, const struct raft_append_entries *a, uint64_t arrived_ms)
{
    assert(c->heard_ms >= c->engine->promise.ms && c->heard_ms >= arrived_ms);
    follow(c, a);
    /* That of a newer leader is noted already, though it could not be taken yet. */
    if (a->term < c->engine->promise.term)
        return;
    if (is_kept(c, &c->engine->promise))
        c->engine->current_ms = c->engine->promise.ms > c->engine->current_ms
                                    ? c->engine->promise.ms
                                    : c->engine->current_ms;
    else if (c->engine->promise.ms != 0 && c->engine->promise.term == a->term)
        return;
    c->engine->promise = (struct promise){ a->leader_commit, a->term, arrived_ms };
}

uint64_t lag_ms(const struct cluster *c)
{
    uint64_t at = is_kept(c, &c->engine->promise) ? c->engine->promise.ms : c->engine->current_ms;

    assert(at <= c->heard_ms);
    if (consensus_leads(c) && c->lead == LEAD_READY)
        return 0;
    return at != 0 ? node_now_ns(c) / NS_PER_MS - at : UINT64_MAX;
}

/* A node with more lag could not confirm a block before that block is refused. */
uint64_t lag_behind_ms(const struct cluster *c)
{
    const uint64_t since_lead_ms = node_now_ns(c) / NS_PER_MS - c->engine->led_ms;
    uint64_t ms = lag_ms(c);

    if (c->engine->led_ms != 0 && since_lead_ms < ms) /* it had everything while it led */
        ms = since_lead_ms;
    if (consensus_leads(c) || ms <= CLUSTER_FORWARD_MS + c->raft.heartbeat_timeout)
        return 0;
    return ms;
}

void lag_note_disk(struct cluster *c, uint64_t now_ns)
{
    const uint64_t next = log_persisted_index(c->log) + 1;
    const uint64_t unwritten = next <= log_last_index(c->log) ? next : 0;

    if (unwritten != c->engine->unwritten_index) {
        c->engine->unwritten_index = unwritten;
        c->engine->unwritten_ms = now_ns / NS_PER_MS;
    }
}

/* The last message may itself have brought the entries that it calls committed. */
uint64_t lag_still_ms(const struct cluster *c)
{
    const uint64_t since_ms = c->engine->following.still_ms;

    assert(since_ms <= c->heard_ms);
    if (c->engine->unwritten_index != 0 && consensus_leads(c))
        return node_now_ns(c) / NS_PER_MS - c->engine->unwritten_ms;
    return since_ms != 0 && consensus_leader(c) != 0 && !consensus_leads(c) &&
                   log_last_index(c->log) == c->engine->following.last
               ? node_now_ns(c) / NS_PER_MS - since_ms
               : 0;
}

/* A node that is catching up lags too, but its leader takes its blocks. This writes only changes,
 * because the workers keep the value in their caches. */
static void publish_leaderless(struct cluster *c, uint64_t now_ns)
{
    _Atomic uint64_t *since_ns = &cluster_common(c->config.link)->leaderless_ns;
    const uint64_t silent_ms = c->heard_ms + HEARTBEATS_MISSED * c->raft.heartbeat_timeout;
    const bool has_leader =
        consensus_leads(c) || (c->heard_ms != 0 && now_ns / NS_PER_MS < silent_ms);

    if (has_leader != (*since_ns == 0))
        *since_ns = has_leader ? 0 : now_ns;
}

/* Publishes a time instead of the lag, so that the lag grows while this thread is blocked. A leader
 * applies only what its own disk has written, so a hanging write counts as lag. */
void lag_publish(struct cluster *c, uint64_t now_ns)
{
    _Atomic uint64_t *current_ns;
    uint64_t ms;

    if (c->config.links == 0)
        return;
    publish_leaderless(c, now_ns);
    current_ns = &cluster_common(c->config.link)->current_ns;
    if (*current_ns >= now_ns || now_ns - *current_ns < PUBLISH_NS)
        return;
    ms = lag_ms(c);
    if (ms == 0 && consensus_leads(c))
        ms = lag_still_ms(c);
    if (ms == 0 && c->environment.send == NULL)
        *current_ns = UINT64_MAX;
    else if (ms < (now_ns - *current_ns) / NS_PER_MS)
        *current_ns = now_ns - ms * NS_PER_MS;
}
