/*
 * lie.c - a disk that lies about flushing: with a power cut, a follower loses the end of its log,
 * which it had confirmed to its leader, and nothing on that disk says so.
 *
 * It tries the worst case: the lost entries are on no more disks than a commit needs, and as soon
 * as the node knows of its loss, the other nodes that have them go down. Then no node may lead
 * until one of those is back.
 *
 * Only the leader can tell the node. So until then, there are no other faults. If the leader gives
 * up its place all the same, or removes the node, nobody can tell it, and the run ends there.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

#include "cluster/write/log_private.h"
#include "tests/lib/test_disk.h"

#define LOOK_NS NS_PER_MS
#define TOLD_NS NS_PER_S /* many heartbeats after its start a node must know */

static bool is_well(const struct sim_node *n)
{
    return n->c != NULL && n->opened && !n->gone && !n->c->repairing && !n->c->fetching &&
           n->full_ns == 0 && n->fails_at == 0 && n->slow_ns <= sim.now_ns &&
           n->stopped_ns <= sim.now_ns;
}

/* Cuts off as many voters as possible, so that the leader still has a majority. */
static void cut_off(const struct sim_node *leader, const struct sim_node *liar, uint64_t until_ns)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    int n = newest_members(m);
    unsigned spare = (members_voters(m, (unsigned)n) - 1) / 2;

    for (int k = 0; k < n && spare > 0; k++) {
        if (m[k].role != MEMBER_VOTER || m[k].node == number_of(leader) ||
            m[k].node == number_of(liar))
            continue;
        spare--;
        for (unsigned i = 1; i <= sim.nodes; i++)
            sim.link[m[k].node][i].blocked_ns = sim.link[i][m[k].node].blocked_ns = until_ns;
    }
}

void lie_begin(struct sim_node *n)
{
    struct lie *l = &sim.lie;
    struct sim_node *leader = the_leader();

    if (!sim.lies || sim.healing || plan_runs() || sim.rotten != 0 || sim.lost > 0 || n == leader ||
        leader == NULL || !is_well(leader) || !is_well(n) || leader->c->lead != LEAD_READY ||
        operator_role(leader->c, number_of(n)) != MEMBER_VOTER ||
        !guard_healthy(leader->c, (uint16_t)number_of(n)))
        return;
    *l = (struct lie){
        .step = LIE_ALONE, .node = n, .leader = leader, .term = leader->c->state.term
    };
    l->next_ns = sim.now_ns + between(5 * NS_PER_MS, 100 * NS_PER_MS);
    cut_off(leader, n, sim.now_ns + NS_PER_S);
}

/* Removes the records of the last segment from some place on that the mark does not cover. Returns
 * the last remaining index, or UINT64_MAX if there are none to lose. */
static uint64_t lose_tail(struct sim_node *n)
{
    struct segment_list list;
    struct mark mark = { 0 };
    char name[SEGMENT_NAME_BYTES];
    uint64_t bytes = 0, at = LOG_ALIGN, left;
    struct record_header h;
    uint8_t *p;

    if (twoslot_peek(n->disk, SEGMENT_MARK, MARK_MAGIC, &mark, sizeof mark) < 0 ||
        mark.cut_from != 0 || segment_list_read(&list, n->disk) < 0 || list.n == 0)
        return UINT64_MAX;
    segment_name(&list.at[list.n - 1], name);
    left = list.at[list.n - 1].first - 1;
    segment_list_fini(&list);
    if (left < mark.durable)
        left = mark.durable;
    if (n->durable <= left)
        return UINT64_MAX;
    left = between(left, n->durable - 1);
    p = test_disk_bytes(n->disk, name, &bytes);
    for (; at + LOG_ALIGN <= bytes; at += record_bytes(h.agreed.payload_bytes)) {
        memcpy(&h, p + at, sizeof h);
        if (h.magic != RECORD_MAGIC || h.agreed.index > left)
            break;
    }
    memset(p + at, 0, bytes - at);
    return left;
}

static void crash(struct lie *l)
{
    struct sim_node *n = l->node;
    raft_index match = 0;
    uint64_t left;

    l->step = LIE_NONE;
    if (!is_well(n) || !is_well(l->leader) || !l->leader->led)
        return;
    (void)raft_match_index(&l->leader->c->raft, number_of(n), &match);
    machine_crash(n);
    left = lose_tail(n);
    if (left == UINT64_MAX)
        return;
    trace("node %u: its disk has lied: the log is lost from %" PRIu64 " on, and confirmed to %llu",
          number_of(n), left + 1, match);
    n->durable = left;
    if (left >= match)
        return;
    n->up_ns = sim.now_ns + between(NS_PER_MS, 60 * NS_PER_MS);
    l->confirmed = match;
    l->next_ns = 0;
    l->step = LIE_UNTOLD;
    sim.lied++;
}

/* Stops all other nodes that may have the lost entries. */
static void told(struct lie *l)
{
    bool alone = chance(70);

    trace("node %u knows that its disk has lied", number_of(l->node));
    l->step = LIE_NONE;
    sim.rotten = number_of(l->node); /* until it has all its entries again */
    sim.rot_index = l->confirmed;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        struct sim_node *n = &sim.node[i];

        for (unsigned j = 1; j <= sim.nodes; j++)
            sim.link[i][j].blocked_ns = 0;
        if (alone && n != l->node && n->c != NULL && n->opened &&
            log_last_index(n->c->log) >= l->confirmed)
            machine_crash(n);
    }
}

bool lie_goes_on(void)
{
    struct lie *l = &sim.lie;
    const struct sim_node *n = l->node;

    if (l->step == LIE_NONE)
        return false;
    sim.chaos_ns = sim.now_ns + LOOK_NS;
    if (l->step == LIE_ALONE) {
        if (sim.now_ns >= l->next_ns)
            crash(l);
    } else if (n->c != NULL && (n->c->repairing || n->c->engine->lacks != 0 ||
                                log_last_index(n->c->log) >= l->confirmed)) {
        told(l);
    } else if (l->leader->c == NULL || !l->leader->led || l->leader->c->state.term != l->term ||
               operator_role(l->leader->c, number_of(n)) < 0) {
        trace("nobody can tell node %u any more what it had", number_of(n));
        fflush(NULL);
        _exit(0);
    } else if (n->c != NULL && l->next_ns == 0) {
        l->next_ns = sim.now_ns + TOLD_NS;
    } else if (n->c != NULL && sim.now_ns >= l->next_ns) {
        violation("node %u has lost what it had confirmed, and its leader does not tell it",
                  number_of(n));
    }
    return true;
}
