/*
 * liveness.c - measures the progress of this node's disk, and hands the lead to another voter if
 * that disk hangs or is much slower than theirs. docs/design/liveness.md has the rules and states.
 *
 * This file sets no timer: a leader has a turn for each heartbeat, and any node one a second.
 *
 * Thread: the node's. Memory: struct liveness. Errors: a negative errno is final for the node.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "net/fault.h"

#define TURN_NS_MAX     NS_PER_S /* counted between two turns; a longer gap is a pause */
#define SLOW_NS         (100 * NS_PER_MS)
#define SCORE_NS_MAX    (20 * NS_PER_S)
#define REPORTED_NS     (10 * NS_PER_S) /* the score from which the status names the disk */
#define OUTDATED_NS     (60 * NS_PER_S) /* unless the last sample is this old */
#define IDLE_NS_MAX     (2 * NS_PER_S)  /* counted between two samples */
#define FAST_WEIGHT     3u              /* so a score grows only if 3/4 of the time are slow */
#define PROBE_NS        (2 * NS_PER_S)  /* into a hang, the other disks are tested */
#define DRAIN_ELECTIONS 2u
#define RETRY_NS        (60 * NS_PER_S) /* after a transfer that has failed */
#define BACKOFF_NS_MIN  (15 * NS_PER_S) /* after the first one that has succeeded */
#define BACKOFF_NS_MAX  (3600 * NS_PER_S)
#define BACKOFF_FACTOR  4u

/* --- measuring -------------------------------------------------------------------------------- */

static uint64_t score(uint64_t score_ns, bool is_slow, uint64_t weight_ns)
{
    return is_slow ? MIN(score_ns + weight_ns, SCORE_NS_MAX)
                   : score_ns - MIN(score_ns, FAST_WEIGHT * weight_ns);
}

static void sample_end(struct cluster *c, uint64_t now_ns)
{
    struct liveness *l = &c->engine->liveness;
    const struct write_sample *s = &l->sample;
    const uint64_t weight_ns = MIN(now_ns - l->sampled_ns, s->taken_ns + IDLE_NS_MAX);
    const bool is_slow = s->taken_ns >= SLOW_NS && !log_is_under_load(c->log);
    const bool trails = s->trails_ns >= SLOW_NS && 2 * s->trails_ns >= s->taken_ns;

    assert(s->trails_ns <= s->taken_ns);
    l->trail_score_ns = score(l->trail_score_ns, is_slow && trails, weight_ns);
    /* A single hung write is not reported as a slow disk afterwards. */
    l->slow_score_ns = score(l->slow_score_ns, is_slow, MIN(weight_ns, REPORTED_NS / 2));
    l->has_trailed = l->trail_score_ns >= REPORTED_NS || (l->has_trailed && l->slow_score_ns > 0);
    if (is_slow)
        l->write_ns = s->taken_ns;
    l->sampled_ns = now_ns;
    l->sample.index = 0;
}

/* Follows one entry at a time, from the turn of its append until it is durable or truncated. */
static void sample_turn(struct cluster *c, uint64_t now_ns, uint64_t passed_ns)
{
    struct liveness *l = &c->engine->liveness;
    struct write_sample *s = &l->sample;
    const uint64_t last = log_last_index(c->log);

    if (s->index != 0) {
        s->taken_ns += passed_ns;
        s->trails_ns += l->committed >= s->index ? passed_ns : 0;
    } else if (last > l->last) {
        *s = (struct write_sample){ .index = last };
    }
    if (s->index != 0 && log_persisted_index(c->log) >= MIN(s->index, last))
        sample_end(c, now_ns);
}

/* Attributes the time since the previous turn to the state that the log had in that turn. */
static void measure(struct cluster *c, uint64_t now_ns)
{
    struct liveness *l = &c->engine->liveness;
    const uint64_t passed_ns = MIN(now_ns - l->turn_ns, TURN_NS_MAX);
    const uint64_t durable = log_persisted_index(c->log), last = log_last_index(c->log);
    const uint64_t preparation = durable == last ? log_awaited_preparation(c->log) : 0;
    const bool waits = durable < MIN(last, l->last) || preparation != 0;

    if (waits && durable == l->durable && preparation == l->preparation) {
        l->waited_ns += passed_ns;
        l->hung_ns += l->committed > durable ? passed_ns : 0;
    } else {
        l->waited_ns = l->hung_ns = l->probed = 0;
    }
    assert(l->hung_ns <= l->waited_ns);
    sample_turn(c, now_ns, passed_ns);
    l->last = last;
    l->durable = durable;
    l->preparation = preparation;
    l->committed = consensus_leads(c) ? c->commit_index : 0;
}

/* The score of an idle node is old, but still the best guess for choosing a leader. */
bool liveness_disk_is_slow(const struct cluster *c)
{
    const struct liveness *l = &c->engine->liveness;

    return l->slow_score_ns >= REPORTED_NS || l->waited_ns >= PULSE_HUNG_NS;
}

/* --- handing over ----------------------------------------------------------------------------- */

/* Appends an entry that the other voters have to commit, because their disks may have stopped just
 * after this one. If the log has no room, its last entry serves instead. */
static int probe_others(struct cluster *c)
{
    const bool may_append = c->lead == LEAD_READY && yield_allows_routine(c);
    struct proposal *p = may_append ? proposal_new(LOG_BARRIER, NULL, 0) : NULL;
    const int e = p != NULL ? propose_entry(c, p) : 0;

    if (e == -EAGAIN || e == -ENOSPC) {
        proposal_free(p);
    } else if (e < 0) {
        proposal_failed(c, p);
        return e;
    }
    c->engine->liveness.probed = log_last_index(c->log);
    return 1;
}

static bool hangs(const struct liveness *l)
{
    return l->hung_ns >= PULSE_HUNG_NS && l->probed != 0 && l->committed >= l->probed;
}

/* Could the other voters elect a leader, and commit entries, without this node? */
static bool others_can_lead(struct cluster *c, uint64_t now_ns)
{
    const struct raft_configuration *all = &c->raft.configuration;
    unsigned voters = 0, healthy = 0;

    for (const struct raft_server *s = all->servers; s < all->servers + all->n; s++) {
        if (s->role != RAFT_VOTER)
            continue;
        voters++;
        healthy += s->id != c->raft.id && guard_healthy(c, (uint16_t)s->id);
    }
    return healthy > voters / 2 && yield_next_voter(c, now_ns / NS_PER_MS, false) != NULL;
}

/* Returns what is wrong with this leader's disk, or NULL if there is no reason to hand over now. */
static const char *handover_reason(const struct cluster *c, uint64_t now_ns)
{
    const struct liveness *l = &c->engine->liveness;

    if (hangs(l))
        return "finishes no write, while the other voters do";
    if (now_ns < l->keep_until_ns || c->changing)
        return NULL;
    if (l->preparation != 0 && l->waited_ns >= PULSE_STALLED_NS)
        return "finishes no write to the next segment";
    return l->trail_score_ns == SCORE_NS_MAX ? "is much slower than those of the other voters"
                                             : NULL;
}

static int handover_begin(struct cluster *c, uint64_t now_ns)
{
    struct liveness *l = &c->engine->liveness;
    const char *reason = handover_reason(c, now_ns);

    if (reason == NULL || !others_can_lead(c, now_ns))
        return 0;
    report_warn("lead_yielded", "this node hands over the lead, because its disk %s", reason);
    l->handover = HANDOVER_DRAINS;
    l->drain_until_ns = now_ns + DRAIN_ELECTIONS * NS_PER_MS * c->raft.election_timeout;
    l->is_for_hang = hangs(l);
    return 1;
}

/* Delays this node's next handover, each time for longer, because a load that slows down every
 * leader would otherwise move the lead in a circle. A long calm resets the delay. */
static void handover_back_off(struct liveness *l, uint64_t now_ns)
{
    if (l->backoff_ns == 0 || now_ns >= l->keep_until_ns + BACKOFF_NS_MAX)
        l->backoff_ns = BACKOFF_NS_MIN;
    else
        l->backoff_ns = MIN(BACKOFF_FACTOR * l->backoff_ns, BACKOFF_NS_MAX);
    l->keep_until_ns = now_ns + l->backoff_ns;
}

/* A slow leader is better than none, so only a leader whose disk hangs forces an election. */
static int handover_fail(struct liveness *l, uint64_t now_ns)
{
    l->handover = hangs(l) ? HANDOVER_SILENT : HANDOVER_NONE;
    l->keep_until_ns = now_ns + RETRY_NS;
    return 1;
}

static int handover_turn(struct cluster *c, uint64_t now_ns)
{
    struct liveness *l = &c->engine->liveness;
    const struct peer_heard *to;

    assert(consensus_leads(c));
    switch (l->handover) {
    case HANDOVER_NONE:
        return l->hung_ns >= PROBE_NS && l->probed == 0 ? probe_others(c)
                                                        : handover_begin(c, now_ns);
    case HANDOVER_DRAINS:
        if (now_ns >= l->drain_until_ns || !yield_may_transfer(c))
            return handover_fail(l, now_ns);
        to = yield_next_voter(c, now_ns / NS_PER_MS, true);
        if (to == NULL)
            return 0;
        l->handover = HANDOVER_TOLD;
        return consensus_transfer(c, to->node) ?: 1;
    case HANDOVER_TOLD:
        return raft_transferee(&c->raft) != 0 ? 0 : handover_fail(l, now_ns);
    case HANDOVER_SILENT:
        return hangs(l) ? 0 : handover_fail(l, now_ns);
    }
    return 0;
}

/* --- the pulse -------------------------------------------------------------------------------- */

static bool is_deposed(const struct cluster *c)
{
    return c->engine->liveness.led_term != 0 && c->state.term > c->engine->liveness.led_term;
}

static enum pulse_role role_of(const struct cluster *c)
{
    if (!c->raft_open || c->raft.configuration.n < 2 || c->config.ignores_sick_disk)
        return PULSE_KEEPS_PRODUCERS;
    /* A term that this node begins itself proves nothing about the other disks. */
    return is_deposed(c) && c->state.voted_for != c->config.node ? PULSE_DEPOSED : PULSE_MEMBER;
}

void liveness_publish(struct cluster *c)
{
    struct pulse *p;

    if (c->config.links == 0)
        return;
    p = &cluster_common(c->config.link)->pulse;
    atomic_store_explicit(&p->turn_ns, c->engine->liveness.turn_ns, memory_order_relaxed);
    atomic_store_explicit(&p->waited_ns, c->engine->liveness.waited_ns, memory_order_relaxed);
    atomic_store_explicit(&p->role, role_of(c), memory_order_release);
}

int liveness_turn(struct cluster *c, uint64_t now_ns)
{
    struct liveness *l = &c->engine->liveness;
    const bool is_open = c->raft_open && !c->repairing, leads = is_open && consensus_leads(c);

    if (is_open)
        measure(c, now_ns);
    else
        *l = (struct liveness){ .keep_until_ns = l->keep_until_ns, .backoff_ns = l->backoff_ns };
    l->turn_ns = now_ns;
    if (leads) {
        l->led_term = c->state.term;
        l->led_index = l->last;
    } else {
        if (l->handover != HANDOVER_NONE && !l->is_for_hang)
            handover_back_off(l, now_ns);
        l->handover = HANDOVER_NONE;
        l->trail_score_ns = l->hung_ns = l->probed = 0;
        if (is_deposed(c) && l->durable >= MIN(l->led_index, l->last))
            l->led_term = 0;
    }
    liveness_publish(c);
    return leads && !c->config.ignores_sick_disk ? handover_turn(c, now_ns) : 0;
}

/* A follower stops reading from its leader while its log has no room for entries. It is unready
 * then, and the reason is its disk. */
static bool hears_no_leader(const struct cluster *c)
{
    return consensus_leader(c) == 0 ||
           node_now_ns(c) / NS_PER_MS >= c->heard_ms + CLUSTER_FORWARD_MS;
}

sluice_v1_FaultKind liveness_describe(const struct cluster *c, char ret[CLUSTER_DELAY_BYTES])
{
    const struct liveness *l = &c->engine->liveness;
    const bool follows = c->raft_open && !consensus_leads(c);
    const bool is_unready =
        l->waited_ns >=
        (is_deposed(c) || (follows && hears_no_leader(c)) ? PULSE_HUNG_NS : PULSE_STALLED_NS);

    ret[0] = '\0';
    /* A follower may refuse blocks before it is unready, and its producers need the reason. */
    if (is_unready || (follows && l->waited_ns >= PULSE_HUNG_NS)) {
        snprintf(ret, CLUSTER_DELAY_BYTES, "the disk of node %u has finished no write for %llu s",
                 c->config.node, l->waited_ns / NS_PER_S);
        return is_unready ? FAULT_KIND(NO_PROGRESS) : FAULT_KIND(OTHER);
    }
    if (l->slow_score_ns < REPORTED_NS || l->turn_ns > l->sampled_ns + OUTDATED_NS)
        return FAULT_KIND(OTHER);
    snprintf(ret, CLUSTER_DELAY_BYTES, "the disk of node %u takes %llu ms for a write%s",
             c->config.node, l->write_ns / NS_PER_MS,
             l->has_trailed ? ", much longer than those of the other voters" : "");
    return l->has_trailed ? FAULT_KIND(DISK_SLOW) : FAULT_KIND(OTHER);
}
