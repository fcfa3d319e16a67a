/*
 * loss.c - disks that fill up, that fail, and that are lost with their machine.
 *
 * A full disk keeps its data, but has no room for a new segment. A write that fails ends the node,
 * which is started again by its supervisor. A machine that is lost never comes back: another one
 * takes its place, with a new number and an empty disk, which the operator has to add. A machine is
 * only lost while a majority of the nodes that know the newest members remains, with good disks.
 * Runs with spills lose no machine, because a spill has no second copy.
 *
 * With two regions, two machines of one region may be lost at the same time, if the third one has
 * all their entries. The operator declares the two dead, and continues with two new ones.
 * In some runs with a bucket, the third one was cut off for seconds, and does not reach the other
 * region before its failover. That cuts entries which both regions had, uploaded and freed.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "tests/lib/test_disk.h"

#define SEGMENT_BYTES (1u << 20)
#define FULL_AFTER_NS (12 * NS_PER_S) /* an answer that reports this may come so late */

void loss_fill(struct sim_node *n)
{
    n->full_ns = sim.now_ns + between(100 * NS_PER_MS, 4 * NS_PER_S);
    test_disk_set_free(n->disk, (int64_t)draw(SEGMENT_BYTES));
    trace("node %u: the disk is full until %.3f ms", number_of(n), (double)n->full_ns / 1e6);
    sim.fulls++;
}

void loss_make_room(struct sim_node *n)
{
    if (n->full_ns == 0)
        return;
    n->full_ns = 0;
    sim.full_ns = sim.now_ns;
    test_disk_set_free(n->disk, INT64_MAX);
    trace("node %u: the disk has room again", number_of(n));
}

bool loss_may_be_full(void)
{
    bool now = sim.full_ns != 0 && sim.now_ns < sim.full_ns + FULL_AFTER_NS;

    for (unsigned i = 1; i <= sim.nodes && !now; i++)
        now = sim.node[i].full_ns != 0;
    return now;
}

void loss_fail_write(struct sim_node *n, unsigned within)
{
    if (n->c == NULL || !n->opened || test_disk_is_off(n->disk))
        return;
    n->fails_at = test_disk_operations(n->disk) + draw(within);
    test_disk_fault_at(n->disk, n->fails_at, chance(50) ? TEST_DISK_ERROR : TEST_DISK_POWER_CUT,
                       -EIO, 0);
}

void loss_heal(struct sim_node *n)
{
    /* A node may outlast the power of its disk, if only its background work has failed. */
    if (n->c != NULL && test_disk_is_off(n->disk))
        machine_crash(n);
    n->slow_ns = n->stopped_ns = 0;
    loss_make_room(n);
    n->fails_at = 0;
    test_disk_fault_at(n->disk, TEST_DISK_NEVER, TEST_DISK_ERROR, 0, 0);
}

bool loss_has_failed(const struct sim_node *n)
{
    return n->fails_at != 0 && test_disk_operations(n->disk) > n->fails_at;
}

/* Does a node's log have a lost node as a member, committed or not? After a start, the log may have
 * more entries than were applied. */
static bool counts_on_gone(const struct sim_node *n)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int members = consensus_members(n->c, m);

    for (int i = 0; i < members; i++) {
        if (sim.node[m[i].node].gone)
            return true;
    }
    return false;
}

/* Are all others there, and does each member know all others? In the middle of a change, the
 * remaining ones may need a failover (failover_ask()). */
static bool may_lose(const struct sim_node *n)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int members = newest_members(m);

    if (sim.healing || sim.two || sim.twin_ns != 0 || plan_runs() || sim.nodes == NODES ||
        sim.rotten != 0 || n->gone || sim.has_spills)
        return false;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        const struct sim_node *other = &sim.node[i];

        if (!other->gone && (other->c == NULL || !other->opened || counts_on_gone(other)))
            return false;
        if (other->gone && members_find(m, (unsigned)members, (uint16_t)i) != NULL)
            return false;
    }
    return members_voters(m, (unsigned)members) >= FOUNDERS;
}

void loss_of_machine(struct sim_node *n)
{
    struct sim_node *new = &sim.node[sim.nodes + 1];

    if (!may_lose(n))
        return;
    trace("node %u is lost with its disk; node %u is new", number_of(n), sim.nodes + 1);
    machine_crash(n);
    n->gone = true;
    n->up_ns = UINT64_MAX;
    reach(RARE_MACHINE_LOST);
    sim.lost++;
    sim.nodes++;
    new->up_ns = sim.now_ns + between(NS_PER_MS, NS_PER_S);
}

/* --- most of a region ---------------------------------------------------------------------------
 */

/* Has it set aside events that were not offered again? */
static bool has_orphans(const struct sim_node *n)
{
    static struct orphan_file file[ORPHANS_MAX];
    int files = orphan_list(n->dir, file, ORPHANS_MAX);

    for (int i = 0; i < files; i++) {
        if (!file[i].reconciled)
            return true;
    }
    return files < 0;
}

static bool is_whole(const struct sim_node *n)
{
    return n->c != NULL && n->opened && !n->gone && !n->c->fenced && !n->c->repairing &&
           !n->c->fetching && n->c->recovery->copy == COPY_NONE && !state_is_promised(n->c) &&
           !has_orphans(n);
}

/* Does this node's disk have all entries that the other one may have acknowledged? They must be in
 * one epoch. */
static bool has_all_of(const struct sim_node *n, const struct sim_node *other)
{
    const struct log *a = n->c->log, *b = other->c->log;

    return n->epoch == other->epoch && log_persisted_index(a) == log_last_index(a) &&
           (log_last_term(a) != log_last_term(b) ? log_last_term(a) > log_last_term(b)
                                                 : log_last_index(a) >= log_last_index(b));
}

/* May the two others of its region be lost, by its own configuration? */
static bool may_be_left(const struct sim_node *n, unsigned ret_dead[2])
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int members = is_whole(n) ? consensus_newest_members(n->c, m) : 0;
    unsigned others = 0, self = 0;

    for (int i = 0; i < members; i++) {
        struct sim_node *other = &sim.node[m[i].node];

        if (m[i].region != region_of(number_of(n)))
            continue;
        if (other == n) {
            self++;
            continue;
        }
        if (others == 2 || !is_whole(other) || (!sim.cuts_uploads && !has_all_of(n, other)))
            return false;
        ret_dead[others++] = m[i].node;
    }
    return self == 1 && others == 2;
}

/* Do all running nodes have the same members as in the beginning? Otherwise, the survivor might be
 * a node that was taken out, and has not heard of it. */
static bool are_founders(void)
{
    for (unsigned i = 1; i <= 2 * FOUNDERS; i++) {
        struct member m[CLUSTER_MEMBERS_MAX];
        const struct sim_node *n = &sim.node[i];

        if (n->c == NULL || n->removed || consensus_newest_members(n->c, m) != 2 * FOUNDERS)
            return false;
        for (unsigned k = 1; k <= 2 * FOUNDERS; k++) {
            if (members_find(m, 2 * FOUNDERS, (uint16_t)k) == NULL)
                return false;
        }
    }
    return true;
}

static bool may_survive(unsigned i, unsigned ret_dead[2])
{
    return sim.fails_over && !sim.has_spills && !sim.healing && sim.declared.survivor == 0 &&
           sim.lost == 0 && sim.rotten == 0 && sim.nodes + 2 <= NODES &&
           region_of(i) == sim.spare_region && are_founders() &&
           may_be_left(&sim.node[i], ret_dead);
}

static void lose_others(unsigned i, const unsigned dead[2])
{
    struct declared *d = &sim.declared;

    d->survivor = i;
    d->index = log_last_index(sim.node[i].c->log);
    for (unsigned k = 0; k < 2; k++) {
        struct sim_node *n = &sim.node[dead[k]];

        machine_crash(n);
        n->gone = true;
        n->up_ns = UINT64_MAX;
        d->dead[k] = dead[k];
        d->fresh[k] = ++sim.nodes;
        sim.node[sim.nodes].up_ns = UINT64_MAX;
        sim.lost++;
    }
    trace("nodes %u and %u are lost with their disks, node %u is left; nodes %u and %u are new",
          dead[0], dead[1], i, d->fresh[0], d->fresh[1]);
}

void loss_of_most(void)
{
    unsigned i = (unsigned)between(1, sim.nodes), dead[2];

    if (!sim.cuts_uploads && may_survive(i, dead))
        lose_others(i, dead);
}

static void block(unsigned node, uint64_t until_ns)
{
    for (unsigned i = 1; i <= sim.nodes; i++)
        sim.link[i][node].blocked_ns = sim.link[node][i].blocked_ns = until_ns;
}

static bool has_freed_beyond(uint64_t index)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (region_of(i) != sim.spare_region && sim.node[i].base > index)
            return true;
    }
    return false;
}

/* Cuts a node off, and loses the others of its region once the rest is well ahead. */
static bool leave_behind(void)
{
    struct declared *d = &sim.declared;
    const unsigned i = (unsigned)between(1, sim.nodes);
    const struct sim_node *n = &sim.node[d->behind ?: i];

    if (sim.now_ns < sim.most_ns ||
        (d->behind != 0 ? loss_is_offered() : sim.now_ns >= sim.most_ns + MOST_WAIT_NS))
        return false;
    sim.chaos_ns = sim.now_ns + between(NS_PER_MS, 10 * NS_PER_MS);
    if (d->behind == 0 && may_survive(i, d->dead) && n->fails_at == 0 &&
        n->c->engine->begins.index >= sim.asked_beginning) {
        trace("node %u is left behind", i);
        d->behind = i;
        d->epoch = n->epoch;
        block(i, FAULTS_NS);
    } else if (d->behind != 0 && d->survivor == 0 && n->c != NULL &&
               sim.node[d->dead[0]].c != NULL && sim.node[d->dead[1]].c != NULL &&
               (has_freed_beyond(log_last_index(n->c->log)) ||
                sim.now_ns >= FAULTS_NS - MOST_WAIT_NS)) {
        lose_others(d->behind, d->dead);
        d->committed = sim.newest->committed;
        for (n = &sim.node[1]; n <= &sim.node[2 * FOUNDERS]; n++) {
            if (!n->gone && n->c != NULL && n->c->log != NULL)
                d->left = MAX(d->left, MIN(n->c->applied_index, log_persisted_index(n->c->log)));
        }
        sim.failover_ns = sim.now_ns + between(NS_PER_MS, 500 * NS_PER_MS);
    }
    return true;
}

bool loss_cuts(uint64_t epoch) { return sim.declared.behind != 0 && epoch <= sim.declared.epoch; }

bool loss_holds_beginning(void)
{
    bool holds =
        sim.cuts_uploads && sim.now_ns >= sim.most_ns && sim.now_ns < sim.most_ns + MOST_WAIT_NS;

    if (sim.healing && sim.declared.survivor == 0) /* the others were not lost after all */
        return holds;
    /* The lost nodes were replaced without a failover, so nothing will be cut. */
    if (sim.healing && !loss_is_declared() && loss_cuts(sim.node[sim.declared.survivor].epoch))
        return holds;
    for (unsigned i = 1; i <= 2 * FOUNDERS; i++)
        holds |= !sim.node[i].gone && loss_cuts(sim.node[i].epoch);
    return holds;
}

bool loss_awaits_most(void)
{
    if (sim.cuts_uploads)
        return leave_behind();
    if (sim.most_ns == 0 || sim.now_ns < sim.most_ns || sim.now_ns >= sim.most_ns + MOST_WAIT_NS ||
        sim.declared.survivor != 0)
        return false;
    loss_of_most();
    sim.chaos_ns = sim.now_ns + between(NS_PER_MS, 10 * NS_PER_MS);
    if (sim.declared.survivor != 0)
        sim.failover_ns = sim.now_ns + between(NS_PER_MS, 2 * NS_PER_S);
    return true;
}

bool loss_is_declared(void)
{
    const struct declared *d = &sim.declared;
    const struct sim_node *n = &sim.node[d->survivor];
    struct member m[CLUSTER_MEMBERS_MAX];
    int members;

    if (d->survivor == 0)
        return false;
    members = n->c != NULL ? consensus_newest_members(n->c, m) : 0;
    return members <= 0 || members_find(m, (unsigned)members, (uint16_t)d->dead[0]) != NULL;
}

bool loss_is_offered(void)
{
    const struct declared *d = &sim.declared;

    return sim.node[d->fresh[0]].join_epoch != 0 || sim.node[d->fresh[1]].join_epoch != 0;
}

void loss_offer(uint64_t epoch)
{
    if (sim.declared.behind != 0 && !loss_is_offered())
        block(sim.declared.behind, 0);
    for (unsigned k = 0; k < 2; k++) {
        struct sim_node *n = &sim.node[sim.declared.fresh[k]];

        if (n->up_ns == UINT64_MAX && n->c == NULL && n->join_epoch == 0) {
            if (sim.archives)
                reach(RARE_DEAD_WITH_BUCKET);
            n->join_epoch = epoch;
            n->up_ns = sim.now_ns + between(NS_PER_MS, NS_PER_S);
        }
    }
}
