/*
 * deposed.c - makes a situation in some runs that rarely comes by chance: the surviving region has
 * heard only a deposed leader, while the lost one has committed other entries.
 *
 *   1. The leader is cut off from its own region, but not from the other one. In half of the runs,
 *      it has just given a vote to a node there, which then gets entries that are not committed.
 *   2. The rest of its region elects a leader, which commits entries. Readers get them.
 *   3. That region is lost, and the operator fails over.
 *
 * There are no other faults meanwhile.
 */
#include "tests/sim/sim.h"

#define BEGINS_NS (3 * NS_PER_S)
#define ENDS_NS   (9 * NS_PER_S)

static enum { IDLE, WAITS, SWITCHES, ELECTS, COMMITS, FAILS_OVER } step;
static struct sim_node *deposed;
static uint64_t due_ns;

void deposed_begin(void)
{
    step = WAITS;
    due_ns = BEGINS_NS;
    sim.chaos_ns = sim.failover_ns = sim.operator.next_ns = ENDS_NS;
}

static struct sim_node *another_leader(void)
{
    for (struct sim_node *n = &sim.node[1]; n <= &sim.node[FOUNDERS]; n++) {
        if (n != deposed && n->c != NULL && n->c->lead == LEAD_READY)
            return n;
    }
    return NULL;
}

static void switched(void *arg, int result, const char *sentence)
{
    trace("the switchover of node %u ends: %s (%d)", number_of(arg), sentence, result);
}

static void cut_off(void)
{
    plan_part(((2u << FOUNDERS) - 1) & ~(1u << number_of(deposed)));
    step = ELECTS;
}

static void depose(void)
{
    const struct change_request r = {
        .kind = CHANGE_SWITCHOVER, .region = 2, .timeout_ms = 5000, .actor = "sim"
    };

    if (chance(50)) {
        cut_off();
        return;
    }
    step = SWITCHES;
    machine_enter(deposed);
    (void)change_begin(deposed->c, &r, switched, deposed);
    deposed->turn_ns = sim.now_ns;
}

static void lose_region(void)
{
    for (struct sim_node *n = &sim.node[1]; n <= &sim.node[FOUNDERS]; n++) {
        if (n->c != NULL)
            machine_crash(n);
        n->up_ns = ENDS_NS;
    }
    step = FAILS_OVER;
    due_ns = sim.now_ns + NS_PER_S;
}

bool deposed_at_change(const struct sim_node *n)
{
    if (step == SWITCHES && n == deposed)
        cut_off();
    return step != IDLE;
}

void deposed_step(void)
{
    if (sim.now_ns >= ENDS_NS)
        step = IDLE;
    if (sim.now_ns < due_ns)
        return;
    if (step == WAITS && (deposed = another_leader()) != NULL) {
        depose();
    } else if (step == ELECTS && another_leader() != NULL) {
        step = COMMITS;
        due_ns = sim.now_ns + between(10 * NS_PER_MS, 300 * NS_PER_MS);
    } else if (step == COMMITS) {
        lose_region();
    } else if (step == FAILS_OVER) {
        failover_to(2);
        step = IDLE;
    }
}
