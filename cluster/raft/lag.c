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
 * After a silence, as when the process was paused, messages may be of any age. So they promise
 * nothing until this node has applied what the leader has answered to a later call. A leader may
 * have been replaced during its own silence, so it lags until a majority has answered in its term.
 *
 * Thread: the node's. Memory: struct cluster.
 */
#include <assert.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

#define PUBLISH_NS          (50 * NS_PER_MS) /* the precision of cluster_common.current_ns */
#define BACKLOG_ENTRIES_MIN 1024u            /* fewer are not worth a segment with slower appends */
#define HEARTBEATS_MISSED   2ull             /* after so many, a leader counts as silent */
#define SILENCE_MS          2000u            /* much longer than an election */

bool lag_has_kept(const struct cluster *c, const struct promise *p)
{
    return p->ms != 0 && c->applied_index >= p->index &&
           consensus_term(c, c->applied_index) >= p->term;
}

/* Returns the time up to which this node has all that was committed, by the promises; or 0. */
static uint64_t current_ms(const struct cluster *c)
{
    const struct promise *p = &c->engine->promise;

    return MAX(c->engine->current_ms, lag_has_kept(c, p) ? p->ms : 0);
}

/* One at a time: a node that is behind keeps the one that it is about to reach. */
static void take_promise(struct cluster *c, struct promise next)
{
    struct promise *p = &c->engine->promise;

    assert(next.ms <= node_now_ns(c) / NS_PER_MS);
    /* That of a newer leader is noted already, though it could not be taken yet. */
    if (next.term < p->term || (p->ms != 0 && p->term == next.term && !lag_has_kept(c, p)))
        return;
    c->engine->current_ms = current_ms(c);
    *p = next;
}

/* --- silences --------------------------------------------------------------------------------- */

/* Only a node with peers can be left behind, and can ask them. */
static bool is_silent(const struct cluster *c, uint64_t now_ms)
{
    const uint64_t contact_ms = c->engine->silence.contact_ms;

    return c->peers != NULL && contact_ms != 0 && now_ms > contact_ms + SILENCE_MS;
}

bool lag_is_in_doubt(const struct cluster *c)
{
    return c->raft_open && c->engine->silence.ended_ms > current_ms(c);
}

static void note_contact(struct cluster *c, uint64_t now_ms)
{
    struct silence *s = &c->engine->silence;

    assert(s->began_ms <= s->contact_ms && s->contact_ms <= now_ms);
    if (is_silent(c, now_ms)) {
        s->began_ms = lag_is_in_doubt(c) ? s->began_ms : s->contact_ms;
        s->ended_ms = now_ms;
        s->witnesses = 0;
    }
    s->contact_ms = now_ms;
}

static bool is_witness(const struct silence *s, uint64_t node)
{
    assert(s->witnesses <= CLUSTER_MEMBERS_MAX);
    for (unsigned i = 0; i < s->witnesses; i++)
        if (s->witness[i] == node)
            return true;
    return false;
}

static bool majority_has_answered(const struct cluster *c)
{
    const struct raft_configuration *all = &c->raft.configuration;
    unsigned voters = 0, answered = 0;

    for (const struct raft_server *s = all->servers; s < all->servers + all->n; s++) {
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        answered += s->id == c->raft.id || is_witness(&c->engine->silence, s->id);
    }
    return answered > voters / 2;
}

/* A new leader hears a majority anyway before it is ready. */
static void note_leading(struct cluster *c)
{
    struct silence *s = &c->engine->silence;

    assert(consensus_leads(c));
    if (s->led_term != c->state.term)
        *s = (struct silence){ .led_term = c->state.term };
    note_contact(c, node_now_ns(c) / NS_PER_MS);
    if (s->ended_ms != 0 && majority_has_answered(c))
        s->ended_ms = 0;
}

bool lag_awaits(const struct cluster *c, uint16_t node)
{
    if (!lag_is_in_doubt(c))
        return false;
    if (consensus_leads(c))
        return !is_witness(&c->engine->silence, node);
    return node == consensus_leader(c) && c->engine->promise.ms < c->engine->silence.ended_ms;
}

void lag_note_answer(struct cluster *c, uint16_t node, uint64_t term, uint64_t commit,
                     uint64_t called_ms)
{
    struct silence *s = &c->engine->silence;

    if (!lag_is_in_doubt(c) || term != c->state.term)
        return;
    if (commit != 0)
        take_promise(c, (struct promise){ commit, term, called_ms });
    else if (consensus_leads(c) && called_ms >= s->ended_ms && !is_witness(s, node) &&
             s->witnesses < CLUSTER_MEMBERS_MAX)
        s->witness[s->witnesses++] = node;
}

/* --- the lag ---------------------------------------------------------------------------------- */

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

void lag_note(struct cluster *c, const struct raft_append_entries *a, uint64_t arrived_ms)
{
    assert(c->heard_ms >= c->engine->promise.ms && c->heard_ms >= arrived_ms);
    follow(c, a);
    note_contact(c, c->heard_ms);
    if (!lag_is_in_doubt(c))
        take_promise(c, (struct promise){ a->leader_commit, a->term, arrived_ms });
}

uint64_t lag_ms(const struct cluster *c)
{
    const struct silence *s = &c->engine->silence;
    const uint64_t now_ms = node_now_ns(c) / NS_PER_MS, at = current_ms(c);

    assert(at <= now_ms && s->contact_ms <= now_ms);
    if (!consensus_leads(c) || c->lead != LEAD_READY)
        return at != 0 ? now_ms - at : UINT64_MAX;
    if (lag_is_in_doubt(c))
        return now_ms - s->began_ms;
    return is_silent(c, now_ms) ? now_ms - s->contact_ms : 0;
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

    if (consensus_leads(c))
        note_leading(c);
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
