/*
 * operator.c - asks the leader for changes of the members, and to hand over. While there are
 * faults, it asks for any change at any time, and repeats those that have failed. In the end it
 * asks for one set of members, which has to be reached.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MOVED_PORT 8000u

struct member operator_member(unsigned node)
{
    struct member m = {
        .node = (uint16_t)node,
        .role = region_of(node) == 1 ? MEMBER_VOTER : MEMBER_STANDBY,
        .port = (uint16_t)(7000 + node),
        .region = region_of(node),
    };

    snprintf(m.host, sizeof m.host, "n%u", node);
    memset(m.directory_id, (int)node, sizeof m.directory_id);
    return m;
}

int operator_members(const struct cluster *c, struct member ret[CLUSTER_MEMBERS_MAX])
{
    int n = c->engine->configuration_bytes > 0
                ? members_list(c->engine->configuration, c->engine->configuration_bytes, ret)
                : 0;

    if (n < 0)
        violation("node %u has a configuration that cannot be read", c->config.node);
    return n;
}

/* The leader of the highest term, as far as it can be seen from outside. */
static struct sim_node *leader(void)
{
    struct sim_node *best = NULL;

    for (unsigned i = 1; i <= sim.nodes; i++) {
        struct sim_node *n = &sim.node[i];

        if (n->c != NULL && consensus_leads(n->c) &&
            (best == NULL || n->c->state.term > best->c->state.term))
            best = n;
    }
    return best;
}

int operator_role(const struct cluster *c, unsigned node)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = operator_members(c, m);
    const struct member *found = members_find(m, (unsigned)n, (uint16_t)node);

    return found != NULL ? (int)found->role : -1;
}

/* --- what is asked for --------------------------------------------------------------------------
 */

/* Exchanges the regions, or replaces a node of one by the spare node, or by one that was replaced
 * before. */
static void draw_of_two(struct change_request *r)
{
    r->kind = chance(30) ? CHANGE_TRANSFER : CHANGE_SWITCHOVER;
    r->region = (uint8_t)between(1, 2);
    /* While two nodes are lost for good, the only change of members is to take them out. */
    if (sim.nodes == 2 * FOUNDERS || sim.declared.survivor != 0 || chance(50))
        return;
    r->kind = chance(60) ? CHANGE_REPLACE : chance(50) ? CHANGE_ADD : CHANGE_REMOVE;
    while (region_of(r->node) != sim.spare_region)
        r->node = (uint16_t)between(1, sim.nodes);
    while (region_of(r->member.node) != sim.spare_region || sim.node[r->member.node].gone)
        r->member = operator_member((unsigned)between(1, sim.nodes));
    if (chance(50))
        r->member.role = MEMBER_STANDBY;
}

bool operator_is_alone(const struct cluster *c)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = operator_members(c, m);

    return n > 0 && members_voters(m, (unsigned)n) == 1;
}

/* A single node gets two others or more at once: in the end those that are to vote, and before that
 * any. Returns false if it is not single, or once in a while. */
static bool draw_growth(const struct cluster *c, struct change_request *r)
{
    unsigned left = 0, wanted, n = 0;
    bool may[NODES + 1] = { false };

    if (!operator_is_alone(c) || (!sim.operator.final && chance(10)))
        return false;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        may[i] = i != c->config.node && !sim.node[i].gone &&
                 (!sim.operator.final || sim.operator.role[i] == MEMBER_VOTER);
        left += may[i];
    }
    wanted = sim.operator.final ? left : (unsigned)between(2, left);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (!may[i] || draw(left--) >= wanted - n)
            continue;
        *(n == 0 ? &r->member : &r->others[n - 1]) = operator_member(i);
        n++;
    }
    r->kind = CHANGE_ADD;
    r->others_n = n - 1;
    return true;
}

static void draw_request(struct change_request *r)
{
    unsigned new = (unsigned)between(1, sim.nodes);

    while (sim.node[new].gone)
        new = new % sim.nodes + 1;
    r->node = (uint16_t)between(1, sim.nodes);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].gone && chance(50)) /* lost nodes are replaced sooner */
            r->node = (uint16_t)i;
    }
    r->member = operator_member(new);
    if (chance(20))
        r->member.role = MEMBER_STANDBY;
    r->kind = chance(35)   ? CHANGE_ADD
              : chance(40) ? CHANGE_REMOVE
              : chance(60) ? CHANGE_REPLACE
                           : CHANGE_TRANSFER;
    if (sim.two)
        draw_of_two(r);
    if (r->kind == CHANGE_TRANSFER && chance(30))
        r->node = 0;
    if (r->node == r->member.node)
        r->node = (uint16_t)(r->node % sim.nodes + 1);
}

/* Some nodes come with a new address, or with that of the node that they replace. No port is used
 * twice, so a node's first address is always free for it. */
static void choose_address(const struct cluster *c, struct change_request *r)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int n = operator_members(c, m);
    const struct member *old = members_find(m, (unsigned)n, r->node);

    if (r->kind == CHANGE_REPLACE && old != NULL && old->port >= MOVED_PORT &&
        old->host[0] != '\0') {
        memcpy(r->member.host, old->host, sizeof old->host);
        r->member.port = old->port;
    } else if (sim.operator.asked % 3 == 0) {
        r->member.port = (uint16_t)(MOVED_PORT + sim.operator.asked);
    }
}

/* Finds a member whose machine is lost, a voter if there is one; 0: none. */
static unsigned gone_member(const struct cluster *c)
{
    unsigned found = 0;

    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].gone && operator_role(c, i) >= 0 &&
            (found == 0 || operator_role(c, i) == MEMBER_VOTER))
            found = i;
    }
    return found;
}

/* Do only its members vote, and not those of the other region? */
static bool is_active(const struct cluster *c, uint8_t region)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        int role = operator_role(c, i);

        if (role >= 0 && role != (region_of(i) == region ? MEMBER_VOTER : MEMBER_STANDBY))
            return false;
    }
    return true;
}

/* Finds a node for a region that has fewer than three; false: both have three. */
static bool missing_member(const struct cluster *c, struct change_request *r)
{
    unsigned members[3] = { 0 };

    for (unsigned i = 1; i <= sim.nodes; i++)
        members[region_of(i)] += operator_role(c, i) >= 0;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (members[region_of(i)] >= FOUNDERS || operator_role(c, i) >= 0 || sim.node[i].gone)
            continue;
        r->kind = CHANGE_ADD;
        r->member = operator_member(i);
        r->member.role = MEMBER_STANDBY;
        return true;
    }
    return false;
}

/* If there still is a leader, the lost nodes of a region are taken out first, because most of that
 * region will never have the log. Voters come first, because a silent voter stops all other
 * changes. */
static bool remove_dead(const struct cluster *c, struct change_request *r)
{
    const struct declared *d = &sim.declared;
    unsigned dead = 0;

    for (unsigned k = 0; k < 2 && d->survivor != 0; k++) {
        if (operator_role(c, d->dead[k]) >= 0 &&
            (dead == 0 || operator_role(c, d->dead[k]) == MEMBER_VOTER))
            dead = d->dead[k];
    }
    if (dead == 0)
        return false;
    r->kind = CHANGE_REMOVE;
    r->dead = true;
    r->node = (uint16_t)dead;
    return true;
}

/* Chooses the next step to the members of the end. First, lost nodes are replaced by missing ones,
 * or removed, because a silent voter stops all other changes. Returns false if the members are
 * already right. */
static bool next_request(const struct cluster *c, struct change_request *r)
{
    if (sim.two) {
        if (sim.declared.survivor != 0)
            loss_offer(c->state.term >> CLUSTER_EPOCH_SHIFT);
        if (remove_dead(c, r) || missing_member(c, r))
            return true;
        r->kind = CHANGE_SWITCHOVER;
        r->region = sim.operator.region;
        return !is_active(c, r->region);
    }
    if (draw_growth(c, r))
        return true;
    r->node = (uint16_t)gone_member(c);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.operator.role[i] == MEMBER_VOTER && operator_role(c, i) != MEMBER_VOTER) {
            r->kind = r->node != 0 ? CHANGE_REPLACE : CHANGE_ADD;
            r->member = operator_member(i);
            return true;
        }
    }
    r->kind = CHANGE_REMOVE;
    if (r->node != 0)
        return true;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.operator.role[i] != operator_role(c, i)) {
            r->node = (uint16_t)i;
            return true;
        }
    }
    return false;
}

/* Chooses at least three of the nodes. */
void operator_end(void)
{
    unsigned there = sim.nodes - (unsigned)sim.lost, left = (unsigned)between(FOUNDERS, there);

    for (unsigned i = 1; i <= sim.nodes; i++) {
        bool in = !sim.node[i].gone && draw(there) < left;

        there -= !sim.node[i].gone;
        sim.operator.role[i] = in ? MEMBER_VOTER : - 1;
        left -= in;
    }
    sim.operator.region =(uint8_t) between(1, 2);
    sim.operator.final = true;
    sim.operator.wants = false;
    sim.operator.next_ns = sim.now_ns;
}

bool operator_satisfied(void)
{
    const struct sim_node *l = leader();
    struct change_request r;

    return sim.operator.final && !sim.operator.waits && l != NULL &&
           l->c->lead == LEAD_READY && !next_request(l->c, &r) &&
           joining_list(l->c, &l->c->engine->joining).nodes_count == 0;
}

/* --- asking -------------------------------------------------------------------------------------
 */

static void answered(void *arg, int result, const char *sentence)
{
    struct sim_node *at = arg;
    const struct change_request *r = &sim.operator.request;

    trace("operator, of node %u: %s (%d)", number_of(at), sentence, result);
    sim.operator.waits = false;
    sim.operator.done += result == 0;
    sim.operator.wants =
        result == - EAGAIN || result == - EBUSY || result == - ETIMEDOUT || result == - ECANCELED;
    if (result != 0 && !sim.operator.wants && result != - EPERM &&
                        result != - ENOENT &&(result != -EEXIST || r->member.port < MOVED_PORT))
        violation("the operator is told: %s", sentence);
    if (sim.operator.final)
        sim.operator.wants = false; /* missing changes are asked for again */
    if (result == 0 && (r->kind == CHANGE_REMOVE || r->kind == CHANGE_REPLACE))
        sim.node[r->node].removed = true;
    for (unsigned i = 0;
         result == 0 && (r->kind == CHANGE_ADD || r->kind == CHANGE_REPLACE) && i <= r->others_n;
         i++) {
        const struct member *m = change_added(r, i);

        sim.node[m->node].removed = false;
        if (r->kind == CHANGE_ADD && operator_role(at->c, m->node) < (int)m->role)
            violation("node %u is not added", m->node);
    }
    if (result == 0 && r->kind == CHANGE_ADD && r->member.port >= MOVED_PORT) {
        struct member m[CLUSTER_MEMBERS_MAX];
        const int n = operator_members(at->c, m);

        if (!member_same(members_find(m, (unsigned)n, r->member.node), &r->member))
            violation("node %u has not moved", r->member.node);
    }
    sim.grown += result == 0 && r->others_n > 0;
    if (result == 0 && r->kind == CHANGE_SWITCHOVER && !is_active(at->c, r->region))
        violation("region %u is not the active one", r->region);
    if (result == 0 && (r->kind == CHANGE_REMOVE || r->kind == CHANGE_REPLACE) &&
        operator_role(at->c, r->node) >= 0)
        violation("node %u is not removed", r->node);
}

WRAP(joining_turn);
int __wrap_joining_turn(struct cluster *c, uint64_t now_ns)
{
    const int begun = __real_joining_turn(c, now_ns);

    if (begun > 0)
        trace("node %u goes on adding node %u", c->config.node, c->change->request.member.node);
    return begun;
}

static void turned_back(void *arg, int result, const char *sentence)
{
    trace("instead, of node %u: %s (%d)", number_of(arg), sentence, result);
}

void operator_crashed(struct sim_node *n)
{
    if (sim.operator.at == n)
        sim.operator.waits = false;
}

/* Another operator asks for the opposite switchover. */
static void turn_back(void)
{
    struct change_request r = sim.operator.request;
    struct sim_node *n = sim.operator.at;

    if (r.kind != CHANGE_SWITCHOVER || n->c == NULL || !chance(20))
        return;
    r.region = (uint8_t)(3 - r.region);
    trace("node %u is asked for region %u instead", number_of(n), r.region);
    (void)change_begin(n->c, &r, turned_back, n);
}

void operator_ask(void)
{
    struct operator* o = & sim.operator;
    struct sim_node *n = leader();

    o->next_ns = sim.now_ns + between(10 * NS_PER_MS, o->final ? 50 * NS_PER_MS : NS_PER_S);
    if (plan_runs())
        o->next_ns = sim.now_ns + 10 * NS_PER_MS;
    else if (!o->final && chance(10))
        n = &sim.node[between(1, sim.nodes)];
    if (o->waits && !o->final)
        turn_back();
    if (o->waits || n == NULL || n->c == NULL || sim.now_ns < n->stopped_ns)
        return;
    if (!o->wants || plan_runs() || (!o->final && chance(10))) {
        memset(&o->request, 0, sizeof o->request);
        snprintf(o->request.actor, sizeof o->request.actor, "sim");
        o->wants = false;
        if (plan_runs() && !plan_request(n, &o->request))
            return;
        if (!plan_runs() && !o->final && !draw_growth(n->c, &o->request)) {
            draw_request(&o->request);
            choose_address(n->c, &o->request);
        }
        if (o->final && !next_request(n->c, &o->request))
            return;
    }
    o->request.timeout_ms = (uint32_t)between(500, 10000);
    o->wants = o->waits = true;
    o->at = n;
    o->asked++;
    trace("operator asks node %u: kind %d, node %u, member %u and %u others, role %d", number_of(n),
          (int)o->request.kind, o->request.node, o->request.member.node, o->request.others_n,
          (int)o->request.member.role);
    (void)change_begin(n->c, &o->request, answered, n);
    n->turn_ns = sim.now_ns;
}
