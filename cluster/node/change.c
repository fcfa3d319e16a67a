/*
 * change.c - changes the members and the leader when an operator asks for it.
 *
 * The leader carries out one operation at a time, as a state machine that node_turn() advances.
 * Each turn reads from the configuration in force which step comes next. So an operation that ended
 * early (at its deadline, or with its leader) continues from there when an operator asks for it
 * again, and one that is already done succeeds at once. joining.c asks again for an unfinished add
 * or replace. guard.c decides when a step is safe.
 *
 *   add       standby -> the engine's catch-up -> voter; all at once in a cluster of one
 *             (change_add.c); a node that is a member already gets the new address
 *   remove    out of the configuration; the leader itself hands over first
 *   replace   add the new one, then remove the old one, which may be dead
 *   transfer  quiet -> the next leader has all of the log -> it is told to take over
 *   switchover  the region's standbys become voters -> the other voters become standbys, but for
 *             the leader, so that the next leader needs no vote or copy of the other region -> the
 *             lead goes to a voter of the region -> that one makes the old leader a standby
 *
 * An operation writes two entries to the log: one when it begins, and one with its result. A leader
 * that hands over the lead cannot write the second one. While an operation waits, others are
 * refused until its deadline, unless they take its place (takes_place()). A switchover that cannot
 * finish in time is taken back.
 *
 * Thread: the node's. Memory: struct member_change. Errors: a negative errno is final for the
 * node; if an operation fails, that is its result.
 */
#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "cluster/raft/consensus.h"
#include "cluster/node/change.h"

#define CHANGE_TIMEOUT_MS  60000u
#define TRANSFER_ELECTIONS 2u /* the longest pause of the log for a hand-over */
#define SILENCE_ELECTIONS  3u /* a node counts as dead after so long without an answer */
#define BEHIND_ENTRIES     10000u

/* The members by the engine's configuration, committed or not. Every turn needs them, but they are
 * decoded only when one of the two indexes has changed: within a term these identify the
 * configuration, and an operation ends with its term. */
int change_members(struct cluster *c, struct members *ret)
{
    struct members *now = &c->change->now;
    const struct raft *r = &c->raft;
    int n;

    if (now->n == 0 || now->committed != r->configuration_committed_index ||
        now->uncommitted != r->configuration_uncommitted_index) {
        n = consensus_members(c, now->m);
        if (n < 0)
            return cluster_fail(c, n, "the members of the configuration cannot be read: %s",
                                strerror(-n));
        now->n = (unsigned)n;
        now->committed = r->configuration_committed_index;
        now->uncommitted = r->configuration_uncommitted_index;
    }
    *ret = *now;
    return 0;
}

/* --- beginning and ending -----------------------------------------------------------------------
 */

int change_end(struct cluster *c, int result, const char *format, ...)
{
    struct member_change *h = c->change;
    va_list a;

    assert(h->step == CHANGE_BEGINS || h->step == CHANGE_WORKS);
    va_start(a, format);
    vsnprintf(h->sentence, sizeof h->sentence, format, a);
    va_end(a);
    h->result = result;
    c->quiet = c->promotes = false;
    h->step = CHANGE_ENDS;
    h->deadline_ms = change_now_ms(c) + TRANSFER_ELECTIONS * c->raft.election_timeout;
    return CHANGE_ENDED;
}

/* Returns 1: work was done. */
static int change_tell(struct cluster *c)
{
    const struct member_change h = *c->change;

    memset(c->change, 0, sizeof *c->change);
    c->changing = c->quiet = c->promotes = false;
    assert(h.step != CHANGE_NONE);
    h.done(h.arg, h.result, h.sentence);
    if (h.next_done != NULL)
        (void)change_begin(c, &h.next, h.next_done, h.next_arg);
    return 1;
}

static int change_not_leader(struct cluster *c)
{
    unsigned leader = consensus_leader(c);

    if (consensus_leads(c))
        (void)change_end(c, -EAGAIN, "this node lost the lead and has it again; ask again");
    else if (leader != 0)
        (void)change_end(c, -EAGAIN, "node %u leads; ask it", leader);
    else
        (void)change_end(c, -EAGAIN, "this node does not lead; ask the next leader");
    return change_tell(c);
}

int change_append(struct cluster *c, struct proposal *p)
{
    int e = p != NULL ? propose_entry(c, p) : -ENOMEM;

    if (e == 0)
        return 1;
    if (e == -EAGAIN || e == -ENOSPC) {
        proposal_free(p);
        return 0;
    }
    proposal_failed(c, p);
    return cluster_fail(c, e, "change of members: %s", strerror(-e));
}

/* The entry makes `joining` the list of the nodes that are joining, unless it is NULL. */
static int change_audit(struct cluster *c, const char *result, int error,
                        const sluice_v1_Joinings *joining)
{
    sluice_v1_Audit a = { .time_ns = node_unix_ns(c), .error = error };
    uint8_t bytes[sluice_v1_Audit_size];
    size_t n;

    a.has_joining = joining != NULL;
    if (a.has_joining)
        a.joining = *joining;
    snprintf(a.actor, sizeof a.actor, "%s", c->change->request.actor);
    change_describe(&c->change->request, a.command, sizeof a.command);
    snprintf(a.result, sizeof a.result, "%s", result);
    n = cluster_encode(bytes, sizeof bytes, sluice_v1_Audit_fields, &a);
    return change_append(c, proposal_new(LOG_AUDIT, bytes, n));
}

/* A refused operation adds nothing to the list. One that was cut short goes on later. */
static int change_audit_result(struct cluster *c)
{
    const struct member_change *h = c->change;
    const bool is_refused = h->result < 0 && h->result != -ETIMEDOUT && h->result != -ECANCELED &&
                            h->result != -EINPROGRESS;
    const sluice_v1_Joinings left =
        joining_list(c, is_refused ? &h->joining_if_refused : &h->joining);

    return change_audit(c, h->sentence, h->result, h->has_begun ? &left : NULL);
}

void change_tell_status(const struct cluster *c, char *ret, size_t bytes)
{
    const struct member_change *h = c->change;
    size_t n;

    ret[0] = '\0';
    if (h->step == CHANGE_NONE)
        return;
    change_describe(&h->request, ret, bytes);
    n = strlen(ret);
    if (h->waits[0] != '\0' && h->step == CHANGE_WORKS && n < bytes)
        snprintf(ret + n, bytes - n, ": %s", h->waits);
}

static uint64_t change_ms(const struct change_request *r)
{
    const uint64_t ms = r->timeout_ms != 0 ? r->timeout_ms : CHANGE_TIMEOUT_MS;

    return r->kind == CHANGE_SWITCHOVER ? ms / 2 : ms; /* there, and back */
}

static bool is_added(const struct change_request *r, uint16_t node)
{
    for (unsigned i = 0; i <= r->others_n; i++) {
        if (change_added(r, i)->node == node)
            return true;
    }
    return false;
}

/* Does the operation under way end for r? A switchover ends for one in the other direction. An
 * operator's addition ends for the removal of a new node, and for a transfer if the next leader can
 * finish it. */
static bool takes_place(const struct member_change *h, const struct change_request *r)
{
    const enum change_kind kind = h->request.kind;

    if (kind == CHANGE_SWITCHOVER)
        return r->kind == CHANGE_SWITCHOVER && r->region != h->request.region && !r->again;
    if ((kind != CHANGE_ADD && kind != CHANGE_REPLACE) || h->is_resumed || h->step > CHANGE_WORKS)
        return false;
    if (r->kind == CHANGE_TRANSFER)
        return h->catching_up != 0 && h->joining.nodes_count > 0;
    return r->kind == CHANGE_REMOVE && is_added(&h->request, r->node);
}

static int give_way(struct cluster *c)
{
    const struct change_request *next = &c->change->next;

    if (next->kind == CHANGE_TRANSFER)
        return change_end(c, -EINPROGRESS, "the next leader finishes the change");
    if (next->kind == CHANGE_REMOVE)
        return change_end(c, -ECANCELED, "node %u is to be removed instead", next->node);
    return change_end(c, -ECANCELED, "region %u is to be the active one instead", next->region);
}

int change_begin(struct cluster *c, const struct change_request *r,
                 void (*done)(void *arg, int result, const char *sentence), void *arg)
{
    char sentence[CHANGE_SENTENCE_BYTES];
    const char *wrong = change_check(r);
    struct member_change *h = c->change;

    if (wrong != NULL) {
        done(arg, -EINVAL, wrong);
        return -EINVAL;
    }
    if (h->step != CHANGE_NONE && h->next_done == NULL && takes_place(h, r)) {
        h->next = *r;
        h->next_done = done;
        h->next_arg = arg;
        return 0;
    }
    if (h->step != CHANGE_NONE) {
        change_describe(h->next_done != NULL ? &h->next : &h->request, sentence, sizeof sentence);
        done(arg, -EBUSY, sentence);
        return -EBUSY;
    }
    *h = (struct member_change){ .step = CHANGE_BEGINS, .request = *r, .done = done, .arg = arg };
    c->changing = true;
    if (!consensus_leads(c)) {
        change_not_leader(c);
        return -EAGAIN;
    }
    h->term = c->state.term;
    h->begun_ms = change_now_ms(c);
    h->deadline_ms = change_now_ms(c) + change_ms(r);
    return 0;
}

/* --- steps ---------------------------------------------------------------------------------------
 * Each returns enum progress, or a negative errno.
 */

int change_submit(struct cluster *c, const struct members *to)
{
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    int n = members_encode(to->m, to->n, bytes, sizeof bytes);

    if (n < 0)
        return cluster_fail(c, n, "change of members: the new configuration is not valid: %s",
                            strerror(-n));
    n = change_append(c, proposal_new(LOG_CHANGE, bytes, (size_t)n));
    return n < 0 ? n : CHANGE_WAITS; /* until the entry is committed, or there is room for it */
}

bool change_allowed(struct cluster *c, uint16_t except)
{
    return guard_change(c, &except, 1, c->change->waits, sizeof c->change->waits);
}

bool change_region_settled(struct cluster *c, uint8_t region, bool leaves)
{
    return region_allows(c, region, leaves, c->change->waits, sizeof c->change->waits);
}

static uint8_t region_of(const struct raft_server *s)
{
    struct member m = { 0 };

    return member_parse(s->address, &m) == NULL ? m.region : 0;
}

/* Finds the voter with the longest log, of those in the region (0: any) that answer; 0: none
 * answers. Among equals, a slow disk comes last. A fast voter that lags is not preferred, because
 * it might not catch up before the transfer times out. */
static uint16_t furthest_voter(struct cluster *c, uint8_t region)
{
    const struct raft_configuration *all = &c->raft.configuration;
    raft_index best = 0;
    uint16_t node = 0;

    for (unsigned i = 0; i < all->n; i++) {
        const struct raft_server *s = &all->servers[i];
        raft_index match;

        if (s->role != RAFT_VOTER || s->id == c->raft.id || !guard_healthy(c, (uint16_t)s->id) ||
            (region != 0 && region_of(s) != region) ||
            raft_match_index(&c->raft, s->id, &match) != 0 || match < best)
            continue;
        if (node != 0 && match == best && !guard_heard_of(c, node)->has_slow_disk)
            continue;
        best = match;
        node = (uint16_t)s->id;
    }
    return node;
}

static bool is_other_voter(const struct cluster *c, uint16_t node)
{
    const struct raft_configuration *all = &c->raft.configuration;

    for (unsigned i = 0; i < all->n; i++) {
        if (all->servers[i].id == node)
            return node != c->raft.id && all->servers[i].role == RAFT_VOTER;
    }
    return false;
}

/* A switchover that cannot finish in time is taken back. Otherwise both regions would keep voters,
 * and the loss of either could stop the cluster. Returns false if there is nothing to take back. */
static bool turns_back(struct cluster *c)
{
    struct member_change *h = c->change;

    if (h->request.kind != CHANGE_SWITCHOVER || h->back || h->request.region == c->config.region)
        return false;
    assert(h->step == CHANGE_WORKS && h->next_done == NULL);
    report_warn("switchover", "to region %u: not done in time, and taken back: %s",
                h->request.region, h->waits);
    snprintf(h->why, sizeof h->why, "%s", h->waits);
    h->back = true;
    c->quiet = h->told = false;
    h->transfer_to = 0;
    h->deadline_ms = change_now_ms(c) + change_ms(&h->request);
    return true;
}

/* The hand-over to the next leader has failed. Takes a switchover back, and ends other
 * operations. */
static int transfer_failed(struct cluster *c, const char *what)
{
    struct member_change *h = c->change;
    const uint16_t to = h->transfer_to;

    snprintf(h->waits, sizeof h->waits, "node %u %s", to, what);
    if (h->next_done == NULL && turns_back(c))
        return CHANGE_WAITS;
    return change_end(c, -ETIMEDOUT, "node %u %s", to, what);
}

/* Hands the lead to node `to`; 0: to any voter of the region; 0: of any region. transfer_after()
 * takes over once this node does not lead. */
static int change_transfer(struct cluster *c, uint16_t to, uint8_t region)
{
    struct member_change *h = c->change;

    if (h->transfer_to == 0) {
        if (c->lead != LEAD_READY)
            return CHANGE_WAITS;
        h->transfer_to = to != 0 ? to : furthest_voter(c, region);
        if (!is_other_voter(c, h->transfer_to))
            return to == 0 ? change_end(c, -ENOENT, "no other voter answers")
                           : change_end(c, -ENOENT, "node %u is not another voter", to);
        c->quiet = true;
        h->transfer_due_ms = change_now_ms(c) + TRANSFER_ELECTIONS * c->raft.election_timeout;
    }
    if (!h->told && guard_transfer(c, h->transfer_to)) {
        h->told = true;
        return consensus_transfer(c, h->transfer_to); /* or CHANGE_WAITS */
    }
    if (!h->told && change_now_ms(c) >= h->transfer_due_ms)
        return transfer_failed(c, "does not have the log in time");
    if (h->told && raft_transferee(&c->raft) == 0)
        return transfer_failed(c, "was told to lead and did not");
    return CHANGE_WAITS;
}

/* This node has told another one to lead, and does not lead any more. Returns the work done. */
static int transfer_after(struct cluster *c)
{
    struct member_change *h = c->change;
    uint16_t leader = consensus_leader(c);

    c->quiet = false;
    if (leader == 0 &&
        change_now_ms(c) < h->transfer_due_ms + TRANSFER_ELECTIONS * c->raft.election_timeout)
        return 0;
    if (leader != h->transfer_to)
        return change_not_leader(c);
    if (h->request.kind == CHANGE_TRANSFER)
        change_end(c, 0, "node %u leads", leader);
    else if (h->request.kind == CHANGE_SWITCHOVER)
        change_end(c, -EAGAIN, "node %u leads now; ask it to continue", leader);
    else
        change_end(c, -EAGAIN, "node %u leads now; ask it to remove node %u", leader,
                   h->request.node);
    return change_tell(c);
}

static int change_remove(struct cluster *c, uint16_t node)
{
    struct members now;
    struct member *m;
    int e = change_members(c, &now);

    if (e < 0)
        return e;
    m = members_find(now.m, now.n, node);
    if (m == NULL)
        return c->raft.configuration_uncommitted_index == 0 ? CHANGE_DONE : CHANGE_WAITS;
    if (m->role == MEMBER_VOTER && members_voters(now.m, now.n) <= CLUSTER_VOTERS_MIN)
        return change_end(c, -EPERM, "fewer than %u voters would be left; replace it",
                          CLUSTER_VOTERS_MIN);
    if (c->change->request.dead && guard_healthy(c, node)) {
        if (change_now_ms(c) < c->change->begun_ms + SILENCE_ELECTIONS * c->raft.election_timeout)
            return CHANGE_WAITS; /* the node may have died after its last answer */
        return change_end(c, -EINVAL, "node %u answers: it is not dead", node);
    }
    if (c->change->transfer_to == 0 &&
        (!change_allowed(c, node) ||
         (!c->change->request.dead && !change_region_settled(c, m->region, true))))
        return CHANGE_WAITS;
    if (node == c->config.node)
        return change_transfer(c, 0, 0);
    memmove(m, m + 1, (size_t)(now.m + --now.n - m) * sizeof *m);
    return change_submit(c, &now);
}

static int change_replace(struct cluster *c, const struct change_request *r)
{
    struct members now;
    int e = change_members(c, &now);

    if (e < 0)
        return e;
    if (members_find(now.m, now.n, r->node) == NULL &&
        members_find(now.m, now.n, r->member.node) == NULL)
        return change_end(c, -ENOENT, "there is no node %u", r->node);
    if (c->change->transfer_to != 0)
        return change_remove(c, r->node);
    e = change_move(c, r);
    if (e == CHANGE_DONE)
        e = change_add(c, &r->member, r->node);
    return e == CHANGE_DONE ? change_remove(c, r->node) : e;
}

/* Finds a voter outside `region` (0: anywhere) that does not answer; 0: there is none. A switchover
 * may continue without one voter, because the others are still a majority. */
static uint16_t silent_voter(const struct cluster *c, const struct members *now, uint8_t region)
{
    for (unsigned i = 0; i < now->n; i++) {
        const struct member *m = &now->m[i];

        if (m->role == MEMBER_VOTER && m->region != region && m->node != c->config.node &&
            !guard_healthy(c, m->node))
            return m->node;
    }
    return 0;
}

/* Makes voter m a standby. Silent voters may never answer again, so this does not wait for them, as
 * long as the voters that answer are a majority of the new configuration. One rule is stricter:
 * while this region gives up its votes, all voters of the other region have to answer. */
static int change_demote(struct cluster *c, struct members *now, struct member *m)
{
    const unsigned voters = members_voters(now->m, now->n);
    uint16_t silent[CLUSTER_MEMBERS_MAX];
    unsigned n = 0, answer;

    assert(m->role == MEMBER_VOTER && m->node != c->config.node);
    if (!guard_healthy(c, m->node))
        silent[n++] = m->node;
    answer = voters - 1;
    for (unsigned i = 0; i < now->n; i++) {
        const struct member *other = &now->m[i];

        if (other == m || other->role != MEMBER_VOTER || other->node == c->config.node ||
            guard_healthy(c, other->node) ||
            (m->region == c->config.region && other->region != m->region))
            continue;
        silent[n++] = other->node;
        answer--;
    }
    if (n > 1 && answer < (voters - 1) / 2 + 1)
        n = 1;
    if (!guard_change(c, silent, n, c->change->waits, sizeof c->change->waits))
        return CHANGE_WAITS;
    m->role = MEMBER_STANDBY;
    return change_submit(c, now);
}

/* Before a switchover changes anything, all members of the region have to answer, and to have
 * nearly all of the log. */
static int region_is_ready(struct cluster *c, const struct members *now, uint8_t region)
{
    const uint64_t last = log_last_index(c->log);
    uint16_t silent = 0, behind = 0;
    raft_index match = 0;

    for (unsigned i = 0; i < now->n; i++) {
        if (now->m[i].region != region)
            continue;
        if (now->m[i].role == MEMBER_VOTER)
            return CHANGE_DONE; /* the switchover has changed something already */
        (void)raft_match_index(&c->raft, now->m[i].node, &match);
        if (!guard_healthy(c, now->m[i].node))
            silent = now->m[i].node;
        else if (match + BEHIND_ENTRIES < last)
            behind = now->m[i].node;
    }
    if (silent == 0 && behind == 0)
        return CHANGE_DONE;
    /* The members may not have heard of a new leader yet, or the connection may only just have come
     * back. */
    if (change_now_ms(c) < c->change->begun_ms + SILENT_MS)
        return CHANGE_WAITS;
    if (silent != 0)
        return change_end(c, -EPERM,
                          "node %u of region %u does not answer: bring it back, or replace it, "
                          "first; nothing was changed",
                          silent, region);
    return change_end(c, -EPERM,
                      "node %u of region %u does not have the log yet: ask again when it has "
                      "(sluice cluster status); nothing was changed",
                      behind, region);
}

static int change_switchover(struct cluster *c, uint8_t region)
{
    struct member *behind = NULL;
    struct members now;
    unsigned there = 0;
    uint16_t except, absent = 0;
    int e = change_members(c, &now);

    if (e < 0 || c->change->transfer_to != 0)
        return e < 0 ? e : change_transfer(c, 0, region);
    if (c->raft.configuration_uncommitted_index != 0)
        return CHANGE_WAITS;
    for (unsigned i = 0; i < now.n; i++) {
        there += now.m[i].region == region;
        if (now.m[i].region != region && now.m[i].role == MEMBER_VOTER &&
            (behind == NULL || behind->node == c->config.node ||
             (guard_healthy(c, behind->node) && now.m[i].node != c->config.node)))
            behind = &now.m[i]; /* a silent one first, this node last */
    }
    if (there < CLUSTER_VOTERS_MIN && !c->change->back)
        return change_end(c, -EPERM, "region %u has %u members, and needs %u to be the active one",
                          region, there, CLUSTER_VOTERS_MIN);
    e = region != c->config.region ? region_is_ready(c, &now, region) : CHANGE_DONE;
    if (e != CHANGE_DONE)
        return e;
    except = silent_voter(c, &now, region == c->config.region ? 0 : region);
    for (unsigned i = 0; i < now.n; i++) {
        struct member voter = now.m[i];

        if (voter.region != region || voter.role == MEMBER_VOTER)
            continue;
        if (region == c->config.region && !guard_healthy(c, voter.node)) {
            absent = voter.node; /* on the way back, the nodes that answer go first */
            continue;
        }
        voter.role = MEMBER_VOTER;
        return change_add(c, &voter, except);
    }
    if (absent != 0)
        snprintf(c->change->waits, sizeof c->change->waits, "node %u does not answer", absent);
    if (behind == NULL ||
        (region == c->config.region && members_voters(now.m, now.n) <= CLUSTER_VOTERS_MIN))
        return absent == 0 || c->change->back ? CHANGE_DONE : CHANGE_WAITS;
    if (behind->node == c->config.node)
        return change_allowed(c, 0) ? change_transfer(c, 0, region) : CHANGE_WAITS;
    return change_demote(c, &now, behind);
}

/* Do only nodes of this node's region vote? */
static bool is_alone(struct cluster *c)
{
    struct members now;
    bool alone = change_members(c, &now) == 0;

    for (unsigned i = 0; alone && i < now.n; i++)
        alone = now.m[i].role != MEMBER_VOTER || now.m[i].region == c->config.region;
    return alone;
}

static int change_work(struct cluster *c)
{
    struct member_change *h = c->change;
    const struct change_request *r = &h->request;
    char added[CHANGE_SENTENCE_BYTES];
    int e = CHANGE_WAITS;

    if (h->next_done != NULL && h->transfer_to == 0)
        return give_way(c);
    if (change_now_ms(c) >= h->deadline_ms && h->transfer_to == 0 && !turns_back(c))
        return change_end(c, -ETIMEDOUT, "not done in time; ask again%s%s",
                          h->waits[0] != '\0' ? ": " : "", h->waits);
    switch (r->kind) {
    case CHANGE_ADD:
        e = change_add_all(c, r);
        if (e == CHANGE_DONE) {
            change_tell_added(r, added, sizeof added);
            return change_end(c, 0, "%s", added);
        }
        break;
    case CHANGE_REMOVE:
        e = change_remove(c, r->node);
        if (e == CHANGE_DONE)
            return change_end(c, 0, "node %u is no member", r->node);
        break;
    case CHANGE_REPLACE:
        e = change_replace(c, r);
        if (e == CHANGE_DONE)
            return change_end(c, 0, "node %u is in the place of node %u", r->member.node, r->node);
        break;
    case CHANGE_TRANSFER:
        e = r->node == c->config.node ? change_end(c, 0, "node %u leads", r->node)
                                      : change_transfer(c, r->node, 0);
        break;
    case CHANGE_SWITCHOVER:
        e = change_switchover(c, h->back ? c->config.region : r->region);
        if (e == CHANGE_DONE && h->back)
            return change_end(c, -ECANCELED,
                              "region %u did not become the active one in time (%s); region %u is "
                              "it, as before%s",
                              r->region, h->why, c->config.region,
                              is_alone(c) ? ""
                                          : "; a node of the other region votes instead of one "
                                            "that does not answer: see sluice cluster status");
        if (e == CHANGE_DONE)
            return change_end(c, 0, "region %u is the active one; node %u leads", r->region,
                              c->config.node);
        break;
    }
    return e;
}

/* --- turns ---------------------------------------------------------------------------------------
 */

void change_stop(struct cluster *c)
{
    struct member_change *h = c->change;

    while (h->step != CHANGE_NONE) { /* an operation that was to replace it begins, and ends, too */
        h->result = -EAGAIN;
        snprintf(h->sentence, sizeof h->sentence,
                 "a failover has begun meanwhile; ask again when it has ended");
        (void)change_tell(c);
    }
}

int change_turn(struct cluster *c, uint64_t now_ns)
{
    struct member_change *h = c->change;
    int e = 0;

    if (h->step == CHANGE_NONE)
        return 0;
    if (!consensus_leads(c) || c->state.term != h->term) {
        if (h->step == CHANGE_ENDS || h->step == CHANGE_LOGGED)
            return change_tell(c);
        return h->told ? transfer_after(c) : change_not_leader(c);
    }
    switch (h->step) {
    case CHANGE_BEGINS:
        if (change_now_ms(c) >= h->deadline_ms)
            return change_end(c, -ETIMEDOUT, "not begun in time; ask again");
        if (c->lead != LEAD_READY)
            return 0;
        joining_begin(c);
        e = change_audit(c, "", 0, &h->joining);
        h->has_begun = e == 1;
        if (h->has_begun)
            h->step = CHANGE_WORKS;
        break;
    case CHANGE_WORKS:
        return change_work(c);
    case CHANGE_ENDS:
        if (change_now_ms(c) >= h->deadline_ms)
            return change_tell(c);
        e = change_audit_result(c);
        if (e == 1) {
            h->result_index = log_last_index(c->log);
            h->step = CHANGE_LOGGED;
        }
        break;
    case CHANGE_LOGGED:
        if (c->applied_index >= h->result_index || change_now_ms(c) >= h->deadline_ms)
            return change_tell(c);
        break;
    case CHANGE_NONE:
        break;
    }
    return e;
}
