/*
 * sick.c - runs in which one fault lasts for over 30 s, and liveness is checked meanwhile.
 * docs/design/liveness.md describes the checks. The seed's last digit chooses the fault.
 *
 * The simulator cannot suspend a node within a call. So a synchronous write to a hung disk stops
 * the node after its turn, drops its messages from that write on, and freezes its pulse.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>

#include "cluster/write/log_private.h"

#define FIRST_SEED    7000000u
#define SEEDS         1000000u
#define LOOK_NS       (100 * NS_PER_MS) /* between two checks, as in a worker */
#define PAUSE_NS_MAX  (10 * NS_PER_S)   /* of receipts and of readers */
#define SLOW_NS_MAX   (30 * NS_PER_S)   /* until a slow leader has handed over */
#define HELD_NS_MAX   (15 * NS_PER_S)   /* until a hung leader dismisses its producers */
#define ELECTIONS_MAX 2u

enum fault {
    LEADER_HANGS,
    LEADER_HANGS_AND_TRANSFER_FAILS,
    LEADER_IS_SLOW,
    LEADER_IS_CUT_OFF,
    FOLLOWER_HANGS,
    FOLLOWER_IS_SLOW,
    REGIONS_ARE_CUT,
    /* The following faults leave no node healthy. */
    ALL_ARE_SLOW,
    ALL_ARE_STARVED,
    SINGLE_NODE_HANGS,
    FAULTS
};

/* A number that has to keep changing. */
struct progress {
    uint64_t value, changed_ns;
};

static struct {
    enum fault fault;
    struct sim_node *victim; /* NULL: the fault has not begun */
    uint64_t begin_ns, look_ns, write_ns;
    uint64_t elections;  /* before the fault */
    uint64_t blocked_ns; /* since when the victim is in a synchronous write; 0: it is not */
    bool saves_term;     /* in that write */
    struct pulse blocked_pulse;
    struct progress readers;
    struct patient {
        uint64_t disk_ns; /* the completion that this file has delayed */
        struct pulse_watch watch;
        struct progress receipts, durable;
    } node[NODES + 1];
} sick;

bool sick_is_in(uint64_t seed) { return seed >= FIRST_SEED && seed < FIRST_SEED + SEEDS; }

void sick_draw(void)
{
    sick.fault = (enum fault)(sim.seed % FAULTS);
    sick.begin_ns = between(3 * NS_PER_S, 8 * NS_PER_S);
    sick.write_ns = between(200 * NS_PER_MS, 300 * NS_PER_MS);
    sim.bootstrap.time_ns = 20717 * EXPIRY_DAY_NS;
    sim.remembers = true; /* tiny dedupe tables would be a second fault */
    sim.grows = sick.fault == SINGLE_NODE_HANGS;
    sim.two = sick.fault == REGIONS_ARE_CUT || (!sim.grows && chance(25));
    sim.nodes = sim.two ? 2 * FOUNDERS : FOUNDERS;
    sim.founders = sim.grows ? 1 : sim.nodes;
    sim.spare_region = 1;
    sim.wan_ns = between(5 * NS_PER_MS, 80 * NS_PER_MS);
    sim.segment_age_ns = between(NS_PER_S / 2, 5 * NS_PER_S);
    sim.drift = draw(20);
}

void sick_begin(void)
{
    sim.chaos_ns = UINT64_MAX;
    sim.operator.next_ns = FAULTS_NS;
}

/* --- the faults ------------------------------------------------------------------------------- */

static bool leader_hangs(void)
{
    return sick.fault == LEADER_HANGS || sick.fault == LEADER_HANGS_AND_TRANSFER_FAILS;
}

static bool hangs(const struct sim_node *n)
{
    return n == sick.victim && sim.now_ns < FAULTS_NS &&
           (leader_hangs() || sick.fault == FOLLOWER_HANGS || sick.fault == SINGLE_NODE_HANGS);
}

static bool is_slow(const struct sim_node *n)
{
    return sick.fault == ALL_ARE_SLOW ||
           (n == sick.victim && (sick.fault == LEADER_IS_SLOW || sick.fault == FOLLOWER_IS_SLOW));
}

static bool is_healthy(const struct sim_node *n)
{
    if (sick.fault == REGIONS_ARE_CUT)
        return region_of(number_of(n)) == 1;
    return sick.fault < ALL_ARE_SLOW && n != sick.victim;
}

/* Cuts the links between the healthy nodes and the others. */
static void cut(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        for (unsigned j = 1; j <= sim.nodes; j++) {
            if (is_healthy(&sim.node[i]) != is_healthy(&sim.node[j]))
                sim.link[i][j].blocked_ns = FAULTS_NS;
        }
    }
}

static void block_on(const struct disk *d, bool saves_term)
{
    struct sim_node *n = sick.victim;

    if (n == NULL || n->disk != d || !hangs(n) || sick.blocked_ns != 0)
        return;
    trace("node %u is blocked by its disk", number_of(n));
    sick.blocked_ns = sim.now_ns;
    sick.saves_term = saves_term;
    sick.blocked_pulse = n->link[0].common.pulse;
    n->stopped_ns = FAULTS_NS;
    for (unsigned i = 1; i <= sim.nodes; i++)
        sim.link[number_of(n)][i].blocked_ns = FAULTS_NS;
}

WRAP(state_write);
int __wrap_state_write(struct cluster *c)
{
    block_on(c->disk, true);
    return __real_state_write(c);
}

WRAP(prepare_take);
int __wrap_prepare_take(struct log *l, uint64_t term)
{
    block_on(l->disk, false);
    return __real_prepare_take(l, term);
}

WRAP(consensus_transfer);
int __wrap_consensus_transfer(struct cluster *c, uint16_t node)
{
    const int e = __real_consensus_transfer(c, node);

    if (sick.fault == LEADER_HANGS_AND_TRANSFER_FAILS && hangs(c->environment.arg))
        link_break(c->config.node, node);
    return e;
}

static void begin_fault(struct sim_node *leader)
{
    const bool hits_follower = sick.fault == FOLLOWER_HANGS || sick.fault == FOLLOWER_IS_SLOW;

    sick.victim = hits_follower ? &sim.node[number_of(leader) % FOUNDERS + 1] : leader;
    sick.begin_ns = sim.now_ns;
    sick.elections = sim.elections;
    trace("the lasting fault %d begins at node %u", sick.fault, number_of(sick.victim));
    if (sick.fault == LEADER_IS_CUT_OFF || sick.fault == REGIONS_ARE_CUT)
        cut();
}

static void keep_fault(struct sim_node *n, struct patient *p)
{
    if (n->disk_ns != UINT64_MAX && n->disk_ns != p->disk_ns && (hangs(n) || is_slow(n)))
        n->disk_ns = p->disk_ns = hangs(n) ? FAULTS_NS : sim.now_ns + sick.write_ns;
    if (sick.fault == ALL_ARE_STARVED && sim.now_ns > n->stopped_ns + 20 * NS_PER_MS)
        n->stopped_ns = sim.now_ns + between(0, chance(1) ? 5 * NS_PER_S : 200 * NS_PER_MS);
}

/* --- the checks ------------------------------------------------------------------------------- */

/* Notes the value, and returns for how long it has been the same. */
static uint64_t pause_ns(struct progress *p, uint64_t value)
{
    if (value != p->value || p->changed_ns == 0)
        *p = (struct progress){ value, sim.now_ns };
    return sim.now_ns - p->changed_ns;
}

/* Looks at the node's pulse as its workers do. */
static void check_dismissal(struct sim_node *n, struct patient *p)
{
    const bool is_blocked = n == sick.victim && sick.blocked_ns != 0;
    const bool was_leader = n == sick.victim && leader_hangs();
    const uint64_t due_ns =
        sick.saves_term ? sick.blocked_ns + PULSE_HUNG_NS + NS_PER_S : sick.begin_ns + HELD_NS_MAX;
    /* A slow disk finishes its writes in any order, so the oldest may wait as long as in a hang. */
    const uint64_t stalled_ns = pause_ns(&p->durable, log_persisted_index(n->c->log));
    const bool is_stalled = n == sick.victim && sick.fault == LEADER_IS_SLOW &&
                            stalled_ns + 2 * LOOK_NS >= PULSE_HUNG_NS;
    bool dismisses;

    if (sim.now_ns < n->stopped_ns && !is_blocked)
        return; /* the workers are starved, too */
    dismisses = pulse_dismisses(is_blocked ? &sick.blocked_pulse : &n->link[0].common.pulse,
                                &p->watch, machine_monotonic_ns(n));
    if (dismisses && !was_leader && !is_stalled && !(is_blocked && sick.fault == FOLLOWER_HANGS))
        violation("node %u dismisses its producers without need", number_of(n));
    if (!dismisses && was_leader && sim.now_ns > due_ns)
        violation("node %u holds its producers, although its disk hangs", number_of(n));
}

static void check_service(void)
{
    /* A slow disk takes fewer blocks than the clients send, so forwarded blocks may time out until
     * the handover, which has its own limit. */
    const bool is_overloaded = sick.fault == LEADER_IS_SLOW && sick.victim->led;
    uint64_t paused_ns;

    for (unsigned i = 1; i <= sim.founders; i++) {
        struct sim_node *n = &sim.node[i];

        check_dismissal(n, &sick.node[i]);
        if (is_overloaded)
            sick.node[i].receipts.changed_ns = sim.now_ns;
        paused_ns = pause_ns(&sick.node[i].receipts, n->last_block);
        if (!is_healthy(n))
            readers_lost(n); /* the timeouts of the clients are not simulated */
        else if (paused_ns > PAUSE_NS_MAX)
            violation("node %u is healthy, but has given no receipt for 10 s", i);
    }
    if (sick.fault >= ALL_ARE_SLOW)
        return;
    paused_ns = pause_ns(&sick.readers, sim.reader_events);
    if (paused_ns > PAUSE_NS_MAX)
        violation("the readers have got no event for 10 s");
    if (sim.elections > sick.elections + ELECTIONS_MAX)
        violation("one fault has caused %" PRIu64 " elections", sim.elections - sick.elections);
    if (sick.fault == LEADER_IS_SLOW && sick.victim->led &&
        sim.now_ns > sick.begin_ns + SLOW_NS_MAX)
        violation("node %u still leads with its slow disk", number_of(sick.victim));
}

void sick_step(void)
{
    if (!sim.is_sick || sim.now_ns < sick.begin_ns || sim.now_ns >= FAULTS_NS)
        return;
    if (sick.victim == NULL && the_leader() == NULL)
        return;
    if (sick.victim == NULL)
        begin_fault(the_leader());
    for (unsigned i = 1; i <= sim.founders; i++) {
        struct sim_node *n = &sim.node[i];
        const bool may_yield = n == sick.victim && (leader_hangs() || sick.fault == LEADER_IS_SLOW);

        keep_fault(n, &sick.node[i]);
        if (n->c->engine->liveness.handover != HANDOVER_NONE && !may_yield)
            violation("node %u hands over the lead without need", i);
    }
    if (sim.now_ns >= sick.look_ns) {
        sick.look_ns = sim.now_ns + LOOK_NS;
        check_service();
    }
}
