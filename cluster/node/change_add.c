/*
 * change_add.c - adds members: they get the log as standbys, and then their votes. Steps of an
 * operation of change.c.
 *
 * Usually one node after the other gets its vote. But a cluster of one must never have two voters:
 * it would stop when either of them is lost. So all new voters get their votes by one entry, once
 * each has the log.
 *
 * That is safe although {1} and {2, 3} have no node in common, because the old majority is this
 * node alone. The entry is durable here before another node gets it (guard_grown()). From then on,
 * this node never decides alone again. Before that, no other node knows of its vote. Every later
 * leader has the entry, since it knows of its vote by it, and so has all that was committed before.
 *
 * Thread: the node's. Memory: struct member_change. Errors: a negative errno is final for the node.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "cluster/node/change.h"

#define GROWING_VOTERS 2u    /* voters that a failover may leave in a region that had lost one */
#define PAUSE_MS       2000u /* the longest time for which blocks wait for new voters */

static const char two_at_once[] =
    "a single node grows by two voters or more at once, of its own region, since a cluster of two "
    "would stop when either is lost: sluice cluster add 2=HOST:PORT 3=HOST:PORT";

static bool same_place(const struct member *a, const struct member *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

/* Checks whether this node may be added. Ends the operation if not. */
static bool check_new(struct cluster *c, struct members *now, const struct member *new)
{
    for (unsigned i = 0; i < now->n; i++) {
        const struct member *m = &now->m[i];
        bool same_directory =
            memcmp(m->directory_id, new->directory_id, sizeof m->directory_id) == 0;
        char address[MEMBER_ADDRESS_BYTES] = "";

        if (m->node == new->node ? member_same(m, new) : !same_directory && !same_place(m, new))
            continue;
        (void)member_format(m, address);
        if (m->node == new->node)
            change_end(c, -EEXIST, "node %u is another: %.200s", m->node, address);
        else if (same_directory)
            change_end(c, -EEXIST, "that data directory is node %u's", m->node);
        else
            change_end(c, -EEXIST, "node %u listens at that address", m->node);
        return false;
    }
    if (now->n == CLUSTER_MEMBERS_MAX && members_find(now->m, now->n, new->node) == NULL) {
        change_end(c, -EPERM, "a cluster has at most %u members", CLUSTER_MEMBERS_MAX);
        return false;
    }
    return true;
}

bool change_moves(const struct member *was, const struct member *new)
{
    assert(was == NULL || was->node == new->node);
    return was != NULL && was->region == new->region && !same_place(was, new) &&
           memcmp(was->directory_id, new->directory_id, sizeof was->directory_id) == 0;
}

/* The voters stay the same, so one entry can move any number of members. A node that is replaced at
 * its own address has no host, and its id for a port, until it is removed, so that no two members
 * have one address. */
int change_move(struct cluster *c, const struct change_request *r)
{
    const uint16_t replaced = r->kind == CHANGE_REPLACE ? r->node : 0;
    uint16_t silent[CLUSTER_MEMBERS_MAX + 1] = { replaced };
    struct members now;
    struct member *m;
    unsigned n = 1;
    const int e = change_members(c, &now);

    if (e < 0)
        return e;
    assert(r->others_n < CLUSTER_MEMBERS_MAX);
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);

        m = members_find(now.m, now.n, new->node);
        if (!change_moves(m, new))
            continue;
        memcpy(m->host, new->host, sizeof m->host);
        m->port = new->port;
        silent[n++] = m->node;
    }
    m = members_find(now.m, now.n, replaced);
    if (m != NULL && replaced != c->config.node && same_place(m, &r->member)) {
        m->host[0] = '\0';
        m->port = m->node;
    } else if (n == 1) {
        return CHANGE_DONE;
    }
    if (members_voters(now.m, now.n) < GROWING_VOTERS)
        return change_end(c, -EPERM, "%s", two_at_once);
    for (unsigned i = 0; i <= r->others_n; i++) {
        if (!check_new(c, &now, change_added(r, i)))
            return CHANGE_ENDED;
    }
    return guard_change(c, silent, n, c->change->waits, sizeof c->change->waits)
               ? change_submit(c, &now)
               : CHANGE_WAITS;
}

/* The engine checks whether a standby keeps up with the log. */
static int catch_up(struct cluster *c, uint16_t node)
{
    const uint16_t under_way = (uint16_t)c->raft.leader_state.promotee_id;
    struct member_change *h = c->change;
    int status = RAFT_CATCH_UP_NONE, e = 0;

    if (under_way != 0 && under_way != node) {
        snprintf(h->waits, sizeof h->waits, "node %u is still being caught up", under_way);
        return CHANGE_WAITS;
    }
    snprintf(h->waits, sizeof h->waits, "node %u does not have the log yet", node);
    c->promotes = true;
    (void)raft_catch_up(&c->raft, node, &status);
    if (h->catching_up != node || status == RAFT_CATCH_UP_ABORTED) {
        h->catching_up = node;
        if (under_way == 0)
            e = consensus_catch_up(c, node);
    } else if (guard_catch_up(c, node)) {
        e = change_append(c, proposal_new(LOG_BARRIER, NULL, 0));
    } else {
        return status == RAFT_CATCH_UP_FINISHED ? CHANGE_DONE : CHANGE_WAITS;
    }
    return e < 0 ? e : CHANGE_WAITS;
}

int change_add(struct cluster *c, const struct member *new, uint16_t except)
{
    struct members now;
    struct member *m;
    int e = change_members(c, &now);

    if (e < 0)
        return e;
    if (!check_new(c, &now, new))
        return CHANGE_ENDED;
    if (members_voters(now.m, now.n) < GROWING_VOTERS)
        return change_end(c, -EPERM, "%s", two_at_once);
    m = members_find(now.m, now.n, new->node);
    if (m == NULL) {
        assert(now.n < CLUSTER_MEMBERS_MAX);
        if (!change_allowed(c, except) || !change_region_settled(c, new->region, false))
            return CHANGE_WAITS;
        now.m[now.n] = *new;
        now.m[now.n++].role = MEMBER_STANDBY;
        return change_submit(c, &now);
    }
    if (c->raft.configuration_uncommitted_index != 0)
        return CHANGE_WAITS;
    if (m->role == MEMBER_VOTER || new->role == MEMBER_STANDBY)
        return CHANGE_DONE;
    e = catch_up(c, new->node);
    if (e != CHANGE_DONE)
        return e;
    if (!change_allowed(c, except))
        return CHANGE_WAITS;
    if (!guard_healthy(c, new->node)) {
        c->change->catching_up = 0; /* it has fallen behind since, so it catches up again */
        return CHANGE_WAITS;
    }
    m->role = MEMBER_VOTER;
    return change_submit(c, &now);
}

/* --- from one node to several -------------------------------------------------------------------
 */

/* Adds the nodes that are no members yet, as standbys. Returns CHANGE_DONE if there are none. */
static int add_standbys(struct cluster *c, struct members *now, const struct change_request *r)
{
    const unsigned before = now->n;

    assert(members_voters(now->m, now->n) == 1);
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);

        if (!check_new(c, now, new))
            return CHANGE_ENDED;
        if (members_find(now->m, now->n, new->node) != NULL)
            continue;
        assert(now->n < CLUSTER_MEMBERS_MAX);
        now->m[now->n] = *new;
        now->m[now->n++].role = MEMBER_STANDBY;
    }
    if (now->n == before)
        return CHANGE_DONE;
    return change_allowed(c, 0) ? change_submit(c, now) : CHANGE_WAITS;
}

/* Has it not answered for long? */
static bool is_silent(struct cluster *c, uint16_t node)
{
    const struct peer_heard *heard = guard_heard_of(c, node);
    const uint64_t since_ms =
        heard != NULL && heard->ms > c->change->begun_ms ? heard->ms : c->change->begun_ms;

    return change_now_ms(c) >= since_ms + SILENT_MS;
}

/* Do all new members of this role, or of a higher one, have the log up to this entry? */
static bool have_entry(struct cluster *c, const struct change_request *r, enum member_role role,
                       uint64_t index)
{
    struct member_change *h = c->change;

    assert(index <= log_last_index(c->log));
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);
        raft_index match = 0;

        (void)raft_match_index(&c->raft, new->node, &match);
        if (new->role < role || new->node == c->config.node ||
            (guard_healthy(c, new->node) && match >= index))
            continue;
        snprintf(h->waits, sizeof h->waits, "node %u %s", new->node,
                 is_silent(c, new->node) ? "does not answer" : "does not have the log yet");
        return false;
    }
    return true;
}

/* Once they vote, nothing is committed until one of them has all of the log. So they have to keep
 * up with it: in each round they get what it had at the beginning of the round. If that takes
 * longer than an election timeout, but not long, blocks wait while they get the rest. */
static bool keep_up(struct cluster *c, const struct change_request *r)
{
    struct member_change *h = c->change;
    const uint64_t took_ms = change_now_ms(c) - h->round_ms;
    const bool have = have_entry(c, r, MEMBER_VOTER, h->round_index);

    if (!have && (!c->quiet || took_ms <= PAUSE_MS))
        return false;
    if (have && h->round_index != 0 &&
        (took_ms <= c->raft.election_timeout || h->round_index == log_last_index(c->log))) {
        c->quiet = false;
        return true;
    }
    c->quiet = have && h->round_index != 0 && took_ms <= PAUSE_MS;
    h->round_index = log_last_index(c->log);
    h->round_ms = change_now_ms(c);
    return false;
}

static bool is_loopback(const char *host)
{
    return strncmp(host, "127.", 4) == 0 || strcmp(host, "::1") == 0 ||
           strcmp(host, "localhost") == 0;
}

static bool is_any(const char *host)
{
    return strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0;
}

/* Each node dials every other by these addresses, and on another machine a loopback address is
 * another node's. Ends the operation if they cannot be right. */
static bool check_places(struct cluster *c, const struct member *self,
                         const struct change_request *r)
{
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);

        if (is_any(self->host) || (is_loopback(self->host) && !is_loopback(new->host)))
            change_end(c, -EINVAL,
                       "node %u cannot reach node %u at %s: set peer.advertise to an address for "
                       "others, and start node %u again",
                       new->node, self->node, self->host, self->node);
        else if (is_any(new->host) || (is_loopback(new->host) && !is_loopback(self->host)))
            change_end(c, -EINVAL,
                       "node %u is at %s, which is another machine for each node: name the address "
                       "by which all reach it",
                       new->node, new->host);
        else
            continue;
        return false;
    }
    return true;
}

/* This node is the only voter. */
static int grow(struct cluster *c, struct members *now, const struct change_request *r)
{
    const struct member *self = members_find(now->m, now->n, c->config.node);
    unsigned voters = 1;
    int e;

    assert(self != NULL && self->role == MEMBER_VOTER);
    for (unsigned i = 0; i <= r->others_n; i++)
        voters +=
            change_added(r, i)->role == MEMBER_VOTER && change_added(r, i)->node != self->node;
    if (voters < CLUSTER_VOTERS_MIN)
        return change_end(c, -EPERM, "%s", two_at_once);
    if (c->raft.configuration_uncommitted_index != 0 || self->region == 0)
        return CHANGE_WAITS; /* its own address is about to be written: grow.c */
    if (!check_places(c, self, r))
        return CHANGE_ENDED;
    e = add_standbys(c, now, r);
    if (e != CHANGE_DONE)
        return e;
    if (!keep_up(c, r) || !change_allowed(c, 0))
        return CHANGE_WAITS;
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);

        if (new->role == MEMBER_VOTER)
            members_find(now->m, now->n, new->node)->role = MEMBER_VOTER;
    }
    return change_submit(c, now);
}

int change_add_all(struct cluster *c, const struct change_request *r)
{
    struct member_change *h = c->change;
    struct members now;
    int e = change_members(c, &now);

    if (e < 0)
        return e;
    assert(r->others_n < CLUSTER_MEMBERS_MAX);
    if (members_voters(now.m, now.n) == 1)
        return grow(c, &now, r);
    e = change_move(c, r);
    /* All become members first, so that the leader can finish without knowing the request. */
    for (unsigned i = 0; e == CHANGE_DONE && r->others_n > 0 && i <= r->others_n; i++) {
        struct member standby = *change_added(r, i);

        standby.role = MEMBER_STANDBY;
        e = change_add(c, &standby, 0);
    }
    for (unsigned i = 0; e == CHANGE_DONE && i <= r->others_n; i++)
        e = change_add(c, change_added(r, i), 0);
    if (e != CHANGE_DONE || r->others_n == 0)
        return e;
    /* A region that is added at once is of use when all of it has the log. */
    if (h->round_index == 0)
        h->round_index = log_last_index(c->log);
    return have_entry(c, r, MEMBER_STANDBY, h->round_index) ? CHANGE_DONE : CHANGE_WAITS;
}
