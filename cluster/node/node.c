/*
 * node.c - a node as a state machine: opened, and then turned.
 *
 * A turn takes blocks, appends them, hands the writes to the disk, takes completions, tells the
 * engine, applies and answers. It never waits: work that is not possible yet is left to a later
 * turn, and node_deadline_ns() returns the latest time for that. The caller provides time, random
 * numbers and messages: it is the cluster thread (cluster.c), or a test with a clock of its own.
 *
 * A node that has become leader first commits an entry of its own term, which commits all entries
 * before it, and the genesis if there is none. Only then it takes blocks.
 */
#include "base/report.h"
#include "cluster/node/node.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/failover/failover.h"
#include "cluster/peers/peer.h"
#include "cluster/peers/peer_delay.h"
#include "cluster/raft/consensus.h"
#include "cluster/repair/repair.h"
#include "net/fault.h"
#include "net/trades/trade_lease.h"

#define RETRY_NS        (1 * NS_PER_MS) /* until work without room is tried again */
#define CHANGE_RETRY_NS (5 * NS_PER_MS) /* a change of members, for what time alone changes */

/* --- leading ------------------------------------------------------------------------------------
 */

static struct proposal *genesis_new(struct cluster *c)
{
    sluice_v1_Genesis g = {
        .created_ns = log_time_now(c), .format = BLOCK_VERSION, .packs = true, .tree = true
    };
    uint8_t bytes[sluice_v1_Genesis_size];
    size_t n;

    /* A new cluster begins with a finished upgrade, unless a node has the previous release. */
    g.version = PEER_VERSION_MIN;
    if (c->beginning->version >= PEER_VERSION_MAX || peers_absent_or_older(c->peers) == 0)
        g.version = PEER_VERSION_MAX;
    memcpy(g.cluster_id, state_log_id(&c->state), sizeof g.cluster_id);
    node_random(c, g.hash_key, sizeof g.hash_key);
    n = cluster_encode(bytes, sizeof bytes, sluice_v1_Genesis_fields, &g);
    return proposal_new(LOG_GENESIS, bytes, n);
}

/* A sole voter leads even without room (see guard_may_lead()), and no other node could take its
 * place if it exited. A node without peers is still starting, and exits with the reason. */
static bool waits_for_room(const struct cluster *c)
{
    static struct report_limit limit;
    const struct raft_configuration *all = &c->raft.configuration;
    unsigned voters = 0;

    for (unsigned i = 0; i < all->n; i++)
        voters += all->servers[i].role == RAFT_VOTER;
    if (voters != 1 || c->environment.post == NULL)
        return false;
    report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "disk_full",
                 "the disk has no room for the first entry of this term: free at least 1 MiB");
    return true;
}

/* Returns 1 when it is appended, 0 when there is no room yet. */
static int lead_append(struct cluster *c, struct proposal *p)
{
    int e = p ? propose_entry(c, p) : -ENOMEM;

    if (e == 0) {
        assert(consensus_leads(c));
        c->lead_index = log_last_index(c->log);
        return 1;
    }
    if (e == -EAGAIN || (e == -ENOSPC && waits_for_room(c))) {
        proposal_free(p);
        return 0;
    }
    proposal_failed(c, p);
    return cluster_fail(c, e, "start: the first entry of this term cannot be written: %s",
                        strerror(-e));
}

/* Takes one step towards accepting blocks. Returns the work done or a negative errno. */
static int lead_turn(struct cluster *c, uint64_t now_ns)
{
    struct trade_leases *leases = c->config.leases;
    int e;

    if (!consensus_leads(c) || c->lead == LEAD_READY)
        return 0;
    /* This node was elected for its log, but its app may have no room. Another node may have
     * some. */
    if (c->lead == LEAD_BEGUN && c->engine->apply_wait == -ENOSPC && !consensus_is_quiet(c)) {
        e = yield_lead(c);
        return e < 0 ? e : 0;
    }
    if (c->applied_index < c->lead_index)
        return 0;
    if (c->lead == LEAD_BEGUN && c->have_genesis) {
        c->lead = LEAD_READY;
        if (leases != NULL) {
            uint64_t random;

            node_random(c, &random, sizeof random);
            trade_leases_init(leases, random, c->engine->events > 0, node_unix_ns(c));
        }
        return 1;
    }
    e = lead_append(c, c->lead == LEAD_NONE ? proposal_new(LOG_BARRIER, NULL, 0) : genesis_new(c));
    if (e == 1)
        c->lead = LEAD_BEGUN;
    return e;
}

/* --- posts --------------------------------------------------------------------------------------
 */

int node_receive(struct cluster *c, uint16_t from, enum peer_type type, const void *body,
                 size_t bytes)
{
    int e;

    if (c->repairing && type != PEER_FETCH && type != PEER_FETCHED && type != PEER_RECOVER &&
        type != PEER_BASE)
        return 0;
    switch (type) {
    case PEER_FETCH:
        return fetch_asked(c, from, body, bytes);
    case PEER_RECOVER:
        return recovery_receive(c, from, body, bytes);
    case PEER_FETCHED:
        e = fetch_decompress(c, &body, &bytes);
        if (e < 0)
            return e;
        if (recovery_expects(c, from))
            return recovery_fetched(c, from, body, bytes);
        if (!c->fetching && repair_expects(c, from))
            return repair_received(c, from, body, bytes);
        return fetch_received(c, from, body, bytes);
    case PEER_BASE:
        return c->fetching || recovery_expects(c, from) || repair_expects(c, from)
                   ? adopt_received(c, from, body, bytes)
                   : 0;
    case PEER_FORWARD:
        return forward_receive(c, from, body, bytes);
    case PEER_FORWARDED:
        return forward_receive_answer(c, from, body, bytes);
    case PEER_REGION:
        return region_told(c, from, body, bytes);
    case PEER_CONFIRMED:
        return confirmed_told(c, from, body, bytes);
    default:
        return -EBADMSG;
    }
}

/* The flag is set by refusals, and by entries that cannot be applied. A follower refuses nothing
 * itself while its leader does so for it. Without new blocks, only another check can show that
 * there is room again. */
bool node_disk_is_full(struct cluster *c)
{
    if (!c->engine->app_open)
        return c->engine->disk_full;
    if (!log_has_room(c->log))
        c->engine->disk_full |= !consensus_leads(c);
    else if (c->engine->disk_full && c->engine->apply_wait != -ENOSPC &&
             c->app.ready(c->app.arg, 1) != -ENOSPC)
        c->engine->disk_full = false;
    return c->engine->disk_full;
}

/* A slow link makes no node unready. It only explains why a node hears no leader. */
static sluice_v1_FaultKind describe_slowness(const struct cluster *c, bool lacks_leader,
                                             char ret[CLUSTER_DELAY_BYTES])
{
    const sluice_v1_FaultKind of_disk = liveness_describe(c, ret);
    const bool has_sick_link = ret[0] == '\0' && peer_delay_describe(c->peers, lacks_leader, ret);

    if (!has_sick_link)
        return of_disk;
    return lacks_leader ? FAULT_KIND(NO_PROGRESS) : FAULT_KIND(LINK_SLOW);
}

/* A node that does not hear its leader either is unready already, for lack of a leader. */
sluice_v1_FaultKind node_describe_delay(const struct cluster *c, char ret[CLUSTER_DELAY_BYTES])
{
    const uint64_t now_ns = node_now_ns(c);
    const uint16_t leader = c->raft_open && !consensus_leads(c) ? consensus_leader(c) : 0;
    const bool is_heard = leader != 0 && now_ns / NS_PER_MS <= c->heard_ms + CLUSTER_FORWARD_MS;
    const uint64_t down_ns = is_heard && c->peers != NULL ? peers_down_ns(c->peers, leader) : 0;

    if (down_ns == 0 || now_ns < down_ns + PULSE_STALLED_NS)
        return describe_slowness(c, c->raft_open && !consensus_leads(c) && !is_heard, ret);
    snprintf(ret, CLUSTER_DELAY_BYTES,
             "the link from node %u to the leader, node %u, has been down for %llu s: %.100s",
             c->config.node, leader, (now_ns - down_ns) / NS_PER_S,
             peers_said(c->peers, leader)[0] != '\0' ? peers_said(c->peers, leader) : "no answer");
    return FAULT_KIND(NO_PROGRESS);
}

/* --- steps --------------------------------------------------------------------------------------
 * Those that are not the turn of another file.
 */

static uint64_t lead_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return consensus_leads(c) && c->lead != LEAD_READY ? now_ns + RETRY_NS : UINT64_MAX;
}

static uint64_t change_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return c->changing ? now_ns + CHANGE_RETRY_NS : UINT64_MAX;
}

/* The workers may be running already, so blocks that have waited for too long are refused. */
static int answers_turn(struct cluster *c, uint64_t now_ns) { return commit_answers(c); }

/* forward_turn() or blocks_turn() releases a group that is due, unless this node is handing over
 * the lead. */
static uint64_t submitted_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    const uint64_t forward_ns = forward_deadline_ns(c, now_ns);
    uint64_t group_ns = group_due_ns(&c->engine->group);

    if (group_ns <= now_ns && consensus_is_quiet(c))
        group_ns = now_ns + RETRY_NS;
    return group_ns < forward_ns ? group_ns : forward_ns;
}

static int blocks_turn(struct cluster *c, uint64_t now_ns)
{
    return c->lead == LEAD_READY && !consensus_is_quiet(c) ? propose_turn(c, now_ns) : 0;
}

static uint64_t blocks_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    uint64_t at = c->engine->seal_due_ns != 0 ? c->engine->seal_due_ns : UINT64_MAX;

    if (c->lead != LEAD_READY)
        return UINT64_MAX;
    if (at <= now_ns) /* the seal waits for the end of a handover */
        return now_ns + RETRY_NS;
    if ((c->engine->arrived != NULL || c->engine->forward.waiting > 0) && now_ns + RETRY_NS < at)
        at = now_ns + RETRY_NS;
    return at;
}

/* The step before may have taken a while. */
static int log_turn(struct cluster *c, uint64_t now_ns)
{
    int done = log_do_work(c->log, node_now_ns(c));

    return done < 0 ? cluster_fail(c, done,
                                   "log: write failed: %s; nothing more is accepted or answered",
                                   strerror(-done))
                    : done;
}

static uint64_t log_turn_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return log_deadline_ns(c->log);
}

/* Tells the engine which entries are durable. The first entry may have come from another node, or
 * this one may have died before it could note that it has a log. From then on, an empty log is a
 * lost one. */
static int persisted_turn(struct cluster *c, uint64_t now_ns)
{
    int e = 0;

    lag_note_disk(c, now_ns);
    lag_publish(c, now_ns);
    if (!c->state.bootstrapped && log_persisted_index(c->log) > 0) {
        c->state.bootstrapped = 1;
        e = state_write(c);
    }
    return e < 0 ? e : consensus_persisted(c, log_persisted_index(c->log));
}

static int tick_turn(struct cluster *c, uint64_t now_ns) { return consensus_tick(c); }

/* A leader that can have no peers has no heartbeats to send. */
static uint64_t tick_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    if (c->environment.send == NULL && c->lead == LEAD_READY && !forget_lacks_room(c))
        return now_ns + NS_PER_S;
    return c->engine->raft_timeout_ms * NS_PER_MS;
}

static int apply_turn(struct cluster *c, uint64_t now_ns) { return commit_turn(c); }

static uint64_t apply_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return c->engine->apply_wait != 0 ? c->engine->apply_again_ns : UINT64_MAX;
}

/* --- turns --------------------------------------------------------------------------------------
 */

enum node_mode {
    NODE_REPAIRS = 1, /* it is not open until its log is sound */
    NODE_FENCED = 2,  /* its engine stops until the node has entered a later epoch */
    NODE_OPEN = 4,
    NODE_ANY = NODE_REPAIRS | NODE_FENCED | NODE_OPEN,
};

/* A flag for steps that open the log anew: after such a step has done something, the other steps
 * wait for the next turn. */
#define STEP_ENDS_TURN 8u

/* A turn takes these steps in this order, except for those of other modes. */
static const struct node_step {
    unsigned modes;
    /* Returns the work done, 0 if nothing can be done now, or a negative errno, which is final. */
    int (*turn)(struct cluster *c, uint64_t now_ns);
    /* The latest time for the next call, if no completion or message comes before; UINT64_MAX: none
     * is needed. NULL: always UINT64_MAX. */
    uint64_t (*deadline_ns)(const struct cluster *c, uint64_t now_ns);
} steps[] = {
    { NODE_ANY, log_time_turn, NULL },
    { NODE_REPAIRS, repair_turn, repair_deadline_ns },
    /* Before the next two, because they would tell other nodes of a log that has lost its end. */
    { NODE_OPEN | STEP_ENDS_TURN, confirmed_turn, NULL },
    { NODE_OPEN | STEP_ENDS_TURN, grow_turn, grow_deadline_ns },
    { NODE_REPAIRS | NODE_OPEN | STEP_ENDS_TURN, adopt_turn, NULL },
    { NODE_FENCED | NODE_OPEN, failover_turn, failover_deadline_ns },
    { NODE_FENCED | NODE_OPEN, recovery_turn, recovery_deadline_ns },
    { NODE_OPEN, lead_turn, lead_deadline_ns },
    { NODE_OPEN, joining_turn, joining_deadline_ns },
    { NODE_OPEN, change_turn, change_deadline_ns },
    { NODE_ANY, forward_turn, submitted_deadline_ns },
    { NODE_REPAIRS, answers_turn, NULL },
    { NODE_REPAIRS, recovery_turn, recovery_deadline_ns },
    { NODE_OPEN, reconcile_turn, reconcile_deadline_ns },
    { NODE_OPEN, blocks_turn, blocks_deadline_ns },
    { NODE_ANY, fetch_turn, fetch_deadline_ns },
    { NODE_OPEN, repair_turn, repair_deadline_ns },
    { NODE_FENCED | NODE_OPEN, log_turn, log_turn_deadline_ns },
    { NODE_OPEN, persisted_turn, NULL },
    { NODE_ANY, liveness_turn, NULL }, /* after log_turn, which collects finished writes */
    { NODE_OPEN, tick_turn, tick_deadline_ns },
    { NODE_OPEN, read_index_turn, read_index_deadline_ns },
    { NODE_OPEN, region_turn, region_deadline_ns },
    { NODE_FENCED | NODE_OPEN, apply_turn, apply_deadline_ns },
    { NODE_OPEN, forget_turn, forget_deadline_ns },
};

#define STEPS (sizeof steps / sizeof *steps)

/* A step may change the mode. */
static enum node_mode mode_of(const struct cluster *c)
{
    if (c->repairing)
        return NODE_REPAIRS;
    assert(c->log != NULL && !(c->fenced && c->raft_open));
    return c->fenced ? NODE_FENCED : NODE_OPEN;
}

int node_turn(struct cluster *c)
{
    const uint64_t now = node_now_ns(c);
    int done = 0;

    assert(c->disk != NULL && c->engine != NULL);
    for (size_t i = 0; i < STEPS; i++) {
        const enum node_mode mode = mode_of(c);
        int e = (steps[i].modes & mode) != 0 ? steps[i].turn(c, now) : 0;

        if (e < 0)
            return e;
        done += e;
        /* The steps so far were for another log. */
        if (c->repairing != (mode == NODE_REPAIRS) ||
            (e > 0 && (steps[i].modes & STEP_ENDS_TURN) != 0))
            return done;
    }
    return done;
}

uint64_t node_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    uint64_t at = UINT64_MAX;

    for (size_t i = 0; i < STEPS; i++) {
        uint64_t step_at = (steps[i].modes & mode_of(c)) != 0 && steps[i].deadline_ns != NULL
                               ? steps[i].deadline_ns(c, now_ns)
                               : UINT64_MAX;

        at = step_at < at ? step_at : at;
    }
    return at;
}
