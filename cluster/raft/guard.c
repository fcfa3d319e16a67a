/*
 * guard.c - what the host must add so that the engine (libraft 0.22) is safe; one function a rule.
 *
 * A rule is here with its reason, and test_guard.c has a test that fails without it.
 * docs/design/raft.md lists the rules E1 to E24, also those that other files keep.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

/* E3: a sole voter elects itself inside START, without a new term. After a crash it would lead the
 * same term twice, and entries that it lost the first time could be taken for new ones. So the term
 * is raised, with a vote for this node, and made durable before START. The counter of a term has 20
 * bits, and must never run into the next epoch. */
int guard_start_term(struct cluster *c, bool sole_voter)
{
    const uint64_t counter_max = (1u << CLUSTER_EPOCH_SHIFT) - 1;

    if (!sole_voter)
        return 0;
    if ((c->state.term & counter_max) == counter_max)
        return cluster_fail(c, -EOVERFLOW, "the terms of epoch %" PRIu64 " are used up",
                            c->state.term >> CLUSTER_EPOCH_SHIFT);
    c->state.term++;
    c->state.voted_for = c->config.node;
    assert(c->state.term >> CLUSTER_EPOCH_SHIFT > 0);
    return state_write(c);
}

static uint64_t term_of(const struct raft_message *m)
{
    switch (m->type) {
    case RAFT_REQUEST_VOTE:
        return m->request_vote.term;
    case RAFT_REQUEST_VOTE_RESULT:
        return m->request_vote_result.term;
    case RAFT_APPEND_ENTRIES:
        return m->append_entries.term;
    case RAFT_APPEND_ENTRIES_RESULT:
        return m->append_entries_result.term;
    case RAFT_INSTALL_SNAPSHOT:
        return m->install_snapshot.term;
    case RAFT_TIMEOUT_NOW:
        return m->timeout_now.term;
    default:
        return 0;
    }
}

/* If one node accepts a term, all nodes have to follow. A term of a later epoch would belong to the
 * other region, or be so high that no log can be started with it (guard_start_digits()). A term of
 * an earlier epoch is only old. */
bool guard_epoch(const struct cluster *c, const struct raft_message *m)
{
    return term_of(m) >> CLUSTER_EPOCH_SHIFT <= c->state.term >> CLUSTER_EPOCH_SHIFT;
}

/* E11: the engine votes only if this node is a voter by its own log. But the candidate's
 * configuration decides who votes, and a new voter whose vote is needed may not have that entry
 * yet, or no log at all (failover.c). So the engine is lent a configuration in which it is a voter.
 * It also forgets a leader that has been silent for an election timeout, which it would never do
 * itself as a non-voter. E18: the engine does not vote while it installs a snapshot, either. If the
 * leader is gone and the vote is needed, nobody could lead, and nobody could send the snapshot's
 * entries. It compares the candidate's log with the end of the snapshot, which is committed: so it
 * still votes for nobody who lacks committed entries. */
void guard_vote_begin(struct cluster *c, struct guard_vote *g)
{
    *g = (struct guard_vote){ .server = NULL };
    struct raft_server *self = NULL;

    for (unsigned i = 0; i < c->raft.configuration.n; i++) {
        if (c->raft.configuration.servers[i].id == c->raft.id)
            self = &c->raft.configuration.servers[i];
    }
    if (self == NULL) {
        g->lent = true;
        g->alone = (struct raft_server){ .id = c->raft.id, .address = "", .role = RAFT_VOTER };
        g->servers = c->raft.configuration.servers;
        g->n = c->raft.configuration.n;
        c->raft.configuration.servers = &g->alone;
        c->raft.configuration.n = 1;
    } else if (self->role != RAFT_VOTER) {
        g->server = self;
        g->role = self->role;
        self->role = RAFT_VOTER;
    }
    g->installing = c->raft.snapshot.installing;
    c->raft.snapshot.installing = false;
    if (c->raft.state == RAFT_FOLLOWER &&
        node_now_ns(c) / NS_PER_MS > c->heard_ms + c->raft.election_timeout &&
        (g->server != NULL || g->lent || g->installing || !guard_may_lead(c))) {
        c->raft.follower_state.current_leader.id = 0;
        /* By the address the engine sees whether there is a leader to answer. */
        raft_free(c->raft.follower_state.current_leader.address);
        c->raft.follower_state.current_leader.address = NULL;
    }
}

void guard_vote_end(struct cluster *c, const struct guard_vote *g)
{
    if (g->server != NULL)
        g->server->role = g->role;
    if (g->lent) {
        assert(c->raft.configuration.servers == &g->alone);
        c->raft.configuration.servers = g->servers;
        c->raft.configuration.n = g->n;
    }
    if (g->installing)
        c->raft.snapshot.installing = true;
}

/* E21: a log that was copied from another cluster (begin.c) has the configurations that were in
 * force there, and in one of them a node with this one's number may have been alone. A node that is
 * still getting such a log must not take that one for its own, and elect itself. Each epoch begins
 * with a CHANGE, so a log that reaches this node's epoch has the members of its cluster. */
bool guard_has_epoch(const struct cluster *c)
{
    return log_last_index(c->log) == 0 ||
           log_last_term(c->log) >> CLUSTER_EPOCH_SHIFT == c->state.term >> CLUSTER_EPOCH_SHIFT;
}

/* A leader begins with an entry of the engine's own, which cannot be refused, and without room for
 * it the node would end. So a node without room is no candidate. It does not forget its leader by
 * itself then, but it still votes: see guard_vote_begin(). */
bool guard_may_lead(struct cluster *c)
{
    assert(c->engine->appended_n <= c->engine->appended_max);
    return guard_has_epoch(c) && propose_room(c, 0) == 0;
}

/* E24: a candidate whose election has timed out begins the next term without a pre-vote. If its
 * peers have died after the first pre-vote, it would use up the terms of its epoch. So each attempt
 * begins with a pre-vote. Call this before RAFT_TIMEOUT, at which the engine discards the votes of
 * the last attempt. */
void guard_candidate_timeout(struct cluster *c)
{
    if (c->raft.state == RAFT_CANDIDATE)
        c->raft.candidate_state.in_pre_vote = true;
}

/* E15: after a rejection, a leader goes back by one index for each round trip. All entries of our
 * term at the rejected index differ from its own, so it may skip all of them at once. */
static void guard_hint(const struct cluster *c, struct raft_append_entries_result *r)
{
    uint64_t at = r->rejected, term = consensus_term(c, at);

    if (term == 0)
        return;
    while (at > c->commit_index && consensus_term(c, at) == term)
        at--;
    if (at < r->last_log_index)
        r->last_log_index = at;
}

/* E19: while the engine installs a snapshot, it claims that its log ends there, and does not answer
 * entries. A new leader would send it the following entries again and again, and it would drop
 * them. If the leader hears where our log really ends, it sees that a snapshot is needed, and
 * waits. */
static void guard_installing(const struct cluster *c, struct raft_append_entries_result *r)
{
    uint64_t last = log_last_index(c->log);

    if (r->rejected == 0 && c->engine->refuses_entries)
        r->rejected = c->raft.trail.snapshot.index;
    if (r->rejected == 0)
        return;
    if (last >= r->rejected)
        last = r->rejected - 1;
    if (r->last_log_index == 0 || r->last_log_index > last)
        r->last_log_index = last;
}

/* Corrects an answer of the engine before it is sent. E7: in its answer to an old term, the last
 * index was never set. The old leader would take it for a promise if it led again. E10: a denied
 * pre-vote has to tell the candidate our term. Otherwise two candidates can deny each other for a
 * minute. */
void guard_answer(const struct cluster *c, bool stale, struct raft_message *m)
{
    if (m->type == RAFT_APPEND_ENTRIES_RESULT) {
        struct raft_append_entries_result *r = &m->append_entries_result;

        if (stale)
            r->last_log_index = 0;
        if (!stale && c->raft.snapshot.installing)
            guard_installing(c, r);
        else if (!stale && r->rejected != 0)
            guard_hint(c, r);
    } else if (m->type == RAFT_REQUEST_VOTE_RESULT) {
        struct raft_request_vote_result *r = &m->request_vote_result;

        if (r->pre_vote && !r->vote_granted && r->term < c->state.term)
            r->term = c->state.term;
    }
}

/* E9: a late rejection would set the next index at or below an index that the follower has
 * confirmed since, and the engine would fail an assertion. */
void guard_rejection(const struct cluster *c, struct raft_message *m)
{
    struct raft_append_entries_result *r = &m->append_entries_result;
    raft_index match;

    if (r->rejected == 0 || !consensus_leads(c) || r->term != c->state.term ||
        raft_match_index(&c->raft, m->server_id, &match) != 0)
        return;
    if (r->rejected <= match) {
        r->rejected = 0;
        r->last_log_index = 0;
    } else if (r->last_log_index < match) {
        r->last_log_index = match;
    }
}

/* E13: a timer in the past would make the node spin. E14: if a peer is dead, the leader's timer
 * ends so often that heartbeats and answers of the others fall out of step, and they look dead,
 * too. So it never ends more often than for every other heartbeat. */
uint64_t guard_timeout_ms(const struct cluster *c, uint64_t now_ms)
{
    uint64_t at = raft_timeout(&c->raft);

    if (consensus_leads(c) && at < c->engine->ticked_ms + 2 * c->raft.heartbeat_timeout)
        at = c->engine->ticked_ms + 2 * c->raft.heartbeat_timeout;
    return at > now_ms ? at : now_ms + 1;
}

#define HEALTHY_ELECTIONS 2u /* a voter that has answered within so many timeouts is healthy */

/* E12: the engine notes when a follower has answered, but does not tell. Only members are
 * remembered here, and there are never more members than places. */
void guard_heard(struct cluster *c, const struct raft_message *m)
{
    struct peer_heard *to = guard_heard_of(c, (uint16_t)m->server_id);
    raft_index match;

    if (!consensus_leads(c) || m->append_entries_result.term != c->state.term ||
        raft_match_index(&c->raft, m->server_id, &match) != 0)
        return;
    if (to == NULL) {
        to = &c->engine->heard[0];
        for (unsigned i = 1; i < CLUSTER_MEMBERS_MAX; i++) {
            if (c->engine->heard[i].ms < to->ms)
                to = &c->engine->heard[i];
        }
        *to = (struct peer_heard){ .node = (uint16_t)m->server_id };
    }
    to->ms = node_now_ns(c) / NS_PER_MS;
    to->capacity = m->append_entries_result.capacity;
    to->has_slow_disk = (m->append_entries_result.features & PEER_RESULT_DISK_SLOW) != 0;
}

struct peer_heard *guard_heard_of(struct cluster *c, uint16_t node)
{
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->engine->heard[i].node == node)
            return &c->engine->heard[i];
    }
    return NULL;
}

bool guard_healthy(const struct cluster *c, uint16_t node)
{
    uint64_t now_ms = node_now_ns(c) / NS_PER_MS;

    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->engine->heard[i].node == node)
            return c->engine->heard[i].ms + HEALTHY_ELECTIONS * c->raft.election_timeout >= now_ms;
    }
    return false;
}

/* A CHANGE takes effect as soon as it is in a log. So two of them must never be decided by
 * majorities that have no node in common. E4: the engine accepts one before an entry of its own
 * term is committed. Then an older leader's CHANGE, which nobody here knows of, may be completed by
 * a majority without any node of ours. E2: each follower must know that the CHANGE before is
 * committed, to be able to return to it. E12: a node that alone knows that it loses its vote is no
 * candidate, and nobody else wins without that vote. guard_demotion() prevents that, and while all
 * voters answer, the entry is soon committed. Besides, the engine ends the node if it is asked
 * while a CHANGE is pending. */
bool guard_change(const struct cluster *c, const uint16_t *except, unsigned excepted, char *ret_why,
                  size_t bytes)
{
    const struct raft *r = &c->raft;

    assert(consensus_leads(c));
    if (c->lead != LEAD_READY) {
        snprintf(ret_why, bytes, "this node has just begun to lead");
        return false;
    }
    if (r->configuration_uncommitted_index != 0 || r->leader_state.promotee_id != 0 ||
        raft_transferee(r) != 0) {
        snprintf(ret_why, bytes, "another change is not complete");
        return false;
    }
    for (unsigned i = 0; i < r->configuration.n; i++) {
        const struct raft_server *s = &r->configuration.servers[i];
        raft_index match = 0;
        bool is_excepted = false;

        for (unsigned k = 0; k < excepted; k++)
            is_excepted = is_excepted || s->id == except[k];
        (void)raft_match_index(r, s->id, &match);
        if (s->role != RAFT_VOTER || s->id == r->id || is_excepted)
            continue;
        if (!guard_healthy(c, (uint16_t)s->id)) {
            snprintf(ret_why, bytes, "node %llu does not answer", s->id);
            return false;
        }
        if (match < r->configuration_committed_index) {
            snprintf(ret_why, bytes, "node %llu does not have the last change yet", s->id);
            return false;
        }
    }
    return true;
}

bool guard_votes_in(const struct raft_configuration *members, raft_id node)
{
    for (unsigned i = 0; i < members->n; i++) {
        if (members->servers[i].id == node)
            return members->servers[i].role == RAFT_VOTER;
    }
    return false;
}

/* E12: a voter learns of its demotion only once that is committed, for which it is not needed. To
 * the engine, the entries that are held back look lost, so it sends them again. */
void guard_demotion(const struct cluster *c, struct raft_message *m)
{
    const struct raft *r = &c->raft;
    struct raft_append_entries *a = &m->append_entries;
    const uint64_t change = r->configuration_uncommitted_index;

    assert(m->type == RAFT_APPEND_ENTRIES);
    if (change > raft_commit_index(r) && a->prev_log_index + a->n_entries >= change &&
        guard_votes_in(&r->configuration_committed, m->server_id) &&
        !guard_votes_in(&r->configuration, m->server_id))
        a->n_entries = a->prev_log_index < change ? (unsigned)(change - 1 - a->prev_log_index) : 0;
}

/* E22: messages may have entries that are not durable here yet. But the entry by which a sole voter
 * gives others a vote must be. If this node lost it in a crash, it would be the sole voter again,
 * and the others, who have it, could decide without this node. */
int guard_grown(struct cluster *c, uint64_t index)
{
    const struct raft_configuration *before = &c->raft.configuration_committed;
    unsigned voters = 0;
    int e = 0;

    if (c->raft.configuration_uncommitted_index != index)
        return 0;
    for (unsigned i = 0; i < before->n; i++)
        voters += before->servers[i].role == RAFT_VOTER;
    while (voters == 1 && e >= 0 && log_persisted_index(c->log) < index)
        e = log_wait(c->log, node_now_ns(c));
    return e < 0 ? cluster_fail(c, e, "log: write failed: %s", strerror(-e)) : 0;
}

/* E17: the engine checks a catch-up only when an answer brings news. If the node has all of an idle
 * log already, no answer does, and the catch-up fails at the end. Then one more entry is needed. */
bool guard_catch_up(struct cluster *c, uint16_t node)
{
    int status = RAFT_CATCH_UP_NONE;
    raft_index match = 0;

    return raft_catch_up(&c->raft, node, &status) == 0 && status == RAFT_CATCH_UP_RUNNING &&
           raft_match_index(&c->raft, node, &match) == 0 && match == raft_last_index(&c->raft);
}

/* E5: the engine tells the next leader to take over at its first answer, even if that node is
 * behind, and tells it only once. Then nothing can be submitted for an election timeout. */
bool guard_transfer(struct cluster *c, uint16_t to)
{
    raft_index match;

    return raft_match_index(&c->raft, to, &match) == 0 && match == raft_last_index(&c->raft);
}

/* E16: START formats "N entries (first^term..last^term)" into 64 bytes, with or without a tracer.
 * An overflow aborts the process, and that node could never start again. Returns 0 or -EOVERFLOW.
 * */
int guard_start_digits(uint64_t snapshot_index, uint64_t first, uint64_t first_term, uint64_t last,
                       uint64_t last_term)
{
    const int bytes_max = 64;
    int n;

    assert(last + 1 >= first);
    n = snprintf(NULL, 0, "%" PRIu64 " entries (%" PRIu64 "^%" PRIu64 "..%" PRIu64 "^%" PRIu64 ")",
                 last - first + 1, first, first_term, last, last_term);
    if (n >= bytes_max)
        return -EOVERFLOW;
    n = snprintf(NULL, 0, "1 snapshot (%" PRIu64 "^%" PRIu64 ")", snapshot_index, last_term);
    return n >= bytes_max ? -EOVERFLOW : 0;
}

/* E16: two terms of a restored log (begin.c) would leave too few digits for the indexes. So the
 * first of several entries has a term of one digit during START, which only prints it: a sole voter
 * that begins to lead there looks at the last entry alone. Returns the true term, or 0 if nothing
 * was changed. */
uint64_t guard_start_shorten(struct raft_entry *entry, size_t n)
{
    uint64_t term = n > 1 ? entry[0].term : 0;

    if (n > 1)
        entry[0].term = GUARD_SHORT_TERM;
    return term;
}

/* Puts the true term back after START. The engine has one record for each term. */
void guard_start_lengthen(struct cluster *c, uint64_t term)
{
    struct raft_trail *t = &c->raft.trail;
    unsigned second;

    if (term == 0)
        return;
    second = (t->front + 1) % t->size;
    assert(second != t->back && t->records[t->front].term == GUARD_SHORT_TERM);
    if (t->records[second].term == term)
        t->front = second;
    else
        t->records[t->front].term = term;
}
