/*
 * returns.c - named programs that return to the lost region after they were told of a rollback.
 * This file writes the entries that repeat the rollback, as the job `rollback` does in a daemon,
 * and checks that such a program is told again (design/groups.md).
 *
 * The surviving region can learn of a return only from a node that has set the grant aside. So the
 * program has time until the end of the run, unless its name awaits a rollback when it comes back.
 */
#include "tests/sim/readers.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "serve/subscribe/lost_grants.h"

#define AGAIN_NS (200 * NS_PER_MS) /* an entry may be lost */

static uint64_t report_ns[NODES + 1];

void returns_part_regions(void)
{
    if (!returns_are_in(sim.seed) || !sim.two || sim.failovers == 0 || sim.healing)
        return;
    for (unsigned from = 1; from <= sim.nodes; from++) {
        for (unsigned to = 1; to <= sim.nodes; to++) {
            struct link *l = &sim.link[from][to];

            if (region_of(from) != region_of(to))
                l->blocked_ns = MAX(l->blocked_ns, sim.now_ns + NS_PER_S);
        }
    }
}

static bool is_applied(const struct sim_node *n, const sluice_v1_PositionChange *c)
{
    const sluice_v1_NamedPosition *at = positions_find(store_positions(n->store), c->name);

    return at == NULL || at->lost_grant_ns >= c->lost_grant_ns;
}

bool returns_report(struct sim_node *n)
{
    const struct record_source log = readers_source(n);
    struct lost_grants g;
    char name[ORPHAN_NAME_BYTES];
    bool is_done = true;

    if (n->c == NULL || !n->opened || n->c->fenced || n->epoch == 1 ||
        orphan_find_unchecked(n->dir, name) == -ENOENT)
        return true;
    if (sim.now_ns < MAX(report_ns[number_of(n)], n->stopped_ns))
        return false;
    report_ns[number_of(n)] = sim.now_ns + AGAIN_NS;
    machine_enter(n);
    is_done = lost_grants_find(&g, n->dir, name, &log) == 0 && g.epoch == n->epoch;
    readers_source_close();
    for (size_t i = 0; is_done && i < g.n; i++) {
        is_done = is_applied(n, &g.change[i]);
        if (is_done)
            continue;
        trace("node %u reports a lost grant of %s", number_of(n), g.change[i].name);
        readers_send(n, &g.change[i], 1);
    }
    free(g.change);
    if (is_done && orphan_mark_checked(n->dir, name) < 0)
        violation("node %u cannot remove the mark of %s", number_of(n), name);
    return false;
}

void returns_note_grant(struct program *p, const sluice_v1_NamedPosition *held)
{
    const struct history *last = p->granted_in;

    if (last != NULL && last->parent == p->log)
        p->has_returned = true;
    else if (last != p->log && (last == NULL || p->log->parent != last))
        p->has_returned = false;
    if (p->has_returned && p->log->parent != last)
        p->lost_grant = (struct lost_grant){ cluster_commit_index(p->node->c), held->renewed_ns };
    p->granted_in = p->log;
}

/* Has a member of the cluster set aside this entry of the epoch before the newest one? */
static bool is_set_aside(uint64_t index)
{
    static struct orphan_file file[ORPHANS_MAX];
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);

    for (int k = 0; k < members; k++) {
        for (int f = orphan_list(sim.node[m[k].node].dir, file, ORPHANS_MAX); f-- > 0;) {
            const struct orphan_head *h = &file[f].head;

            if (h->epoch == sim.newest->parent->epoch && h->first <= index && index <= h->last)
                return true;
        }
    }
    return false;
}

/* Wrong clocks may have dated the grant before the failover. */
void returns_check_end(const struct program *p)
{
    const struct history *h = sim.newest;

    if (p->owed_in == h && is_set_aside(p->owed.index) &&
        p->owed.time_ns >= h->entry[h->last + 1].time_ns)
        violation("reader %u has returned to the lost region, and is not told again", p->number);
}
