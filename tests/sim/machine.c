/*
 * machine.c - a node on its disk: its time, power cuts and starts, and checks that have to hold at
 * any time.
 */
#include "tests/sim/spills.h"
#include "tests/sim/trades.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/write/log_private.h"
#include "cluster/node/node_call.h"
#include "proto/wire.pb.h"
#include "cluster/repair/repair.h"
#include "cluster/read/recent.h"
#include "tests/sim/groups.h"
#include "tests/sim/copies.h"
#include "tests/sim/loans.h"
#include "tests/sim/readback.h"
#include "tests/lib/test_disk.h"

unsigned number_of(const struct sim_node *n) { return (unsigned)(n - sim.node); }

/* A node's own time, which runs faster or slower than the true one. */
uint64_t machine_monotonic_ns(void *arg)
{
    const struct sim_node *n = arg;

    return NS_PER_S + sim.now_ns + (uint64_t)((int64_t)sim.now_ns * n->drift / 1024);
}

/* The true time at which node n has this time. */
uint64_t machine_true_ns(const struct sim_node *n, uint64_t monotonic_ns)
{
    if (monotonic_ns > UINT64_MAX / 2)
        return UINT64_MAX;
    if (monotonic_ns < NS_PER_S)
        return 0;
    return (monotonic_ns - NS_PER_S) * 1024 / (uint64_t)(1024 + n->drift) + 2;
}

uint64_t machine_unix_ns(void *arg)
{
    const struct sim_node *n = arg;

    return SIM_UNIX_NS + machine_monotonic_ns(arg) - NS_PER_S + (uint64_t)n->clock_ns;
}

void machine_enter(struct sim_node *n)
{
    sim.current = n;
    archive_enter(n);
    recent_set_for_process(n != NULL && n->c != NULL ? n->c->recent : NULL);
}

void sim_random(void *arg, void *ret, size_t bytes)
{
    (void)arg;
    for (size_t i = 0; i < bytes; i++)
        ((uint8_t *)ret)[i] = (uint8_t)draw(256);
}

int machine_background(struct cluster *c, void (*fn)(struct cluster *),
                       void (*done)(struct cluster *, int))
{
    struct sim_node *n = c->environment.arg;

    n->work = fn;
    n->work_done = done;
    n->work_ns = sim.now_ns + between(NS_PER_MS, 50 * NS_PER_MS);
    return 0;
}

/* --- nodes --------------------------------------------------------------------------------------
 */

/* The node is open, and must have all entries that it ever reported as durable. */
static void check_opened(struct sim_node *n)
{
    if (n->opened || n->c->repairing)
        return;
    n->opened = true;
    n->adopted_ns = sim.now_ns; /* it has refused blocks during a repair */
    if (log_last_index(n->c->log) < n->durable)
        violation("node %u has its log to %" PRIu64 " only; to %" PRIu64 " it was durable",
                  number_of(n), log_last_index(n->c->log), n->durable);
    trace("node %u starts: term %" PRIx64 ", log to %" PRIu64 ", applied %" PRIu64, number_of(n),
          n->c->state.term, log_last_index(n->c->log), n->c->applied_index);
}

void machine_make_blocks(void)
{
    for (unsigned i = 1; i <= NODES; i++) {
        for (unsigned b = 0; b < BLOCKS; b++) {
            struct block *block = sim.node[i].block[b] = calloc(1, sizeof *block);

            if (block == NULL || block_init(block, 0) < 0)
                violation("no memory");
        }
    }
}

void machine_make(struct sim_node *n)
{
    n->disk = test_disk_make(draw(UINT64_MAX));
    n->segment_bytes = (sim.sizes_differ ? (uint32_t)between(4, 6) : 4) << 18;
    beside_make(n);
    if (n == sim.node)
        return;
    if (sim.drift > 0)
        n->drift = (int64_t)draw(2 * sim.drift + 1) - (int64_t)sim.drift;
    for (unsigned i = 0; i < LINKS; i++) {
        struct cluster_link *l = &n->link[i];

        l->number = i;
        if (ring_init(&l->submit, BLOCKS) < 0 || ring_init(&l->answer, BLOCKS) < 0 ||
            wake_open(&l->wake) < 0)
            violation("no memory");
    }
    for (unsigned j = 1; j <= NODES; j++)
        sim.link[number_of(n)][j].tail = &sim.link[number_of(n)][j].head;
}

void machine_free(struct sim_node *n)
{
    test_disk_free(n->disk);
    free(n->old.bytes);
    for (unsigned b = 0; b < BLOCKS; b++) {
        block_fini(n->block[b]);
        free(n->block[b]);
    }
    for (struct cluster_link *l = n->link; l < n->link + LINKS; l++) {
        ring_fini(&l->submit);
        ring_fini(&l->answer);
        wake_close(&l->wake);
    }
}

/* Messages take their entries at once here. So every entry that a member has not confirmed counts
 * as unsent: it is sent again if the link breaks. */
static bool is_unconfirmed(struct cluster *c, uint64_t index)
{
    for (unsigned i = 1; i <= NODES; i++) {
        raft_index match;

        if (i != c->config.node && raft_match_index(&c->raft, i, &match) == 0 && match < index)
            return true;
    }
    return false;
}

void machine_start(struct sim_node *n)
{
    const struct cluster_config config = {
        .dir = n->dir,
        .node = (uint16_t)number_of(n),
        .region = region_of(number_of(n)),
        .segment_age_ns_max = sim.segment_age_ns,
        .log = { .segment_bytes = n->segment_bytes, .writes_max = 8, .mark_idle_ms = 10 },
        /* The clients send a block about every 10 ms, so only a long interval joins any. The
         * checks expect at most EVENTS_MAX events in an entry. */
        .group = { .interval_ns = sim.seed % 3 == 0 ? 20 * NS_PER_MS : 0,
                   .bytes_max = LOG_HEADER_BYTES + EVENTS_MAX * block_event_cost(EVENT_BYTES) },
        .disk = n->disk,
        .link = n->link,
        .links = sim.has_spills ? LINKS : 1,
        .bootstrap = number_of(n) <= sim.founders ? &sim.bootstrap : NULL,
        .join_cluster_id = number_of(n) > sim.founders ? sim.bootstrap.cluster_id : NULL,
        .join_epoch = n->join_epoch != 0 ? n->join_epoch : 1,
        .trailing = sim.trailing,
        .packs = packs_setting(),
        .pack_padded_after_ns = draw(3 * NS_PER_S),
        .trail = trails_answer,
        .trail_arg = n,
        .fetch_bytes_per_s = sim.fetch_bytes_per_s,
    };
    struct cluster_app app;
    const struct node_environment environment = {
        machine_monotonic_ns, machine_unix_ns, sim_random, sim_send, sim_post, n
    };
    int e;

    n->applied = n->changing = n->region_known = n->greeted = 0;
    n->led = n->fetching = n->opened = false;
    n->fiber_ns = n->workers_ns = UINT64_MAX;
    machine_enter(n);
    archive_open(n);
    rot_at_start(n);
    app_start(n, &app);
    n->c = node_new(&config, &app, &environment);
    n->c->background = machine_background;
    /* Every other node has a cache of recent records, so readers still meet the disk's faults. */
    if ((sim.seed / 2 + number_of(n)) % 2 == 0 && recent_open(&n->c->recent, RECENT_BYTES_MIN) < 0)
        violation("no memory");
    recent_set_for_process(n->c->recent);
    n->work = NULL;
    e = entry_cache_init(n->c, LOG_RECORD_BYTES_MAX, is_unconfirmed);
    e = e ?: rounds_open(n) ?: node_open(n->c);
    if (e < 0)
        violation("node %u does not start: %s", number_of(n), n->c->error);
    check_opened(n);
    if (n->c->repairing)
        trace("node %u does not start yet: %s", number_of(n), n->c->repair->note);
    if (n->c->repairing && sim.rotten != number_of(n))
        violation("node %u has damaged its log itself: %s", number_of(n), n->c->repair->note);
    test_disk_stall(n->disk, true);
    n->scrub_ns = sim.now_ns + NS_PER_S;
    n->c->copies_packs = copies_are_in(sim.seed);
    n->pack_ns = sim.packs ? sim.now_ns : UINT64_MAX;
    n->turn_ns = sim.now_ns;
    n->disk_ns = UINT64_MAX;
    retainer_open(n);
    proofs_start(n);
    archive_start(n);
    trails_start(n);
    tables_start(n);
    retainer_start(n);
    trades_start(n);
    spills_start(n);
    loans_start(n);
}

/* After a crash, the disk is read while the node still has its keys. */
static void end(struct sim_node *n, bool has_crashed)
{
    struct sim_node *before = sim.current;
    const uint64_t applied = n->c->applied_index;

    machine_enter(n);
    fibers_kill(n);
    loans_stop(n);
    spills_stop(n);
    trades_stop(n);
    retainer_stop(n);
    tables_stop(n);
    trails_stop(n);
    proofs_stop(n);
    archive_stop(n);
    packs_stop(n);
    node_calls_end(n->c);
    sim.forwarded += n->c->engine->forward.sent;
    sim.resent += n->c->engine->forward.resent;
    recent_close(n->c->recent);
    readback_close(n->c);
    node_free(n->c);
    n->c = NULL;
    spills_close(n);
    app_stop(n);
    retainer_close(n);
    if (has_crashed) {
        test_disk_power_on(n->disk, draw(UINT64_MAX));
        region_remember(n, applied);
    }
    archive_close(n);
    n->is_dying = false;
    machine_enter(before);
}

void machine_end(struct sim_node *n) { end(n, false); }

/* The node may close its log in the same turn. history.c checks what may be cut. */
WRAP(propose_withdraw);
int __wrap_propose_withdraw(struct cluster *c, uint64_t first)
{
    struct sim_node *n = c->environment.arg;

    n->persisted = n->persisted < first ? n->persisted : first - 1;
    return __real_propose_withdraw(c, first);
}

void machine_crash(struct sim_node *n)
{
    if (n->reconciles == RECONCILES)
        n->reconciles = RECONCILE_NOT;
    if (n->opened && n->c->log == NULL) { /* its disk has failed while it opened it again */
        n->durable = n->persisted;
        trace("node %u: power cut, durable to %" PRIu64, number_of(n), n->durable);
    } else if (n->opened) {
        n->durable = log_persisted_index(n->c->log);
        if (loss_has_failed(n) && strncmp(n->c->error, "log: cut", 8) == 0)
            n->durable = n->c->log->mark.durable; /* the next start ends the cut */
        trace("node %u: power cut, durable to %" PRIu64 " of %" PRIu64, number_of(n), n->durable,
              log_last_index(n->c->log));
    } else {
        trace("node %u: power cut while it repairs its log", number_of(n));
    }
    readers_lost(n);
    groups_lost(n);
    test_disk_power_cut(n->disk);
    for (unsigned i = 1; i <= sim.nodes; i++) {
        link_break(number_of(n), i);
        link_break(i, number_of(n));
    }
    end(n, true);
    operator_crashed(n);
    while (ring_pop(&n->link[0].submit) != NULL || ring_pop(&n->link[0].answer) != NULL) {
    }
    client_lost(n);
    n->fails_at = 0;
    n->up_ns = sim.now_ns + (chance(sim.long_percent) ? between(5 * NS_PER_S, 10 * NS_PER_S)
                                                      : between(NS_PER_MS, 3 * NS_PER_S));
    sim.crashes++;
}

static void check_leader(struct sim_node *n)
{
    uint64_t term = n->c->state.term & ((1u << CLUSTER_EPOCH_SHIFT) - 1);
    uint64_t epoch = n->c->state.term >> CLUSTER_EPOCH_SHIFT;
    const struct history *h = history_of(n, n->c->state.term);
    bool leads = consensus_leads(n->c);

    if (leads && !n->led) {
        if (term >= TERMS_MAX)
            violation("term %" PRIu64, term);
        if (sim.leader[epoch][term] != 0 && sim.leader[epoch][term] != number_of(n))
            violation("term %" PRIu64 " has two leaders, nodes %u and %u", term,
                      sim.leader[epoch][term], number_of(n));
        sim.leader[epoch][term] = number_of(n);
        sim.elections++;
        if (plan_runs())
            sim.operator.next_ns = sim.now_ns;
        trace("node %u leads term %" PRIu64 ", log to %" PRIu64, number_of(n), term,
              log_last_index(n->c->log));
        for (uint64_t i = h->committed; i > n->c->applied_index; i--) {
            if (h->entry[i].in_term < n->c->state.term &&
                consensus_term(n->c, i) != h->entry[i].term)
                violation("node %u leads term %" PRIu64 " without entry %" PRIu64
                          ", which was committed",
                          number_of(n), term, i);
        }
    }
    n->led = leads;
    if (leads)
        n->led_ns = sim.now_ns;
}

static void check_fetching(struct sim_node *n)
{
    const struct fetch *f = n->c->fetch;

    if (n->c->fetching && !n->fetching) {
        sim.fetches++;
        trace("node %u, log to %" PRIu64 ", fetches up to %llu", number_of(n),
              log_last_index(n->c->log), f->to.index);
    } else if (!n->c->fetching && n->fetching) {
        sim.fetched++;
        reach(RARE_FETCH);
        trace("node %u has fetched, log to %" PRIu64, number_of(n), log_last_index(n->c->log));
    }
    n->fetching = n->c->fetching;
}

/* A voter without even the entry that made it a member could only block the others. */
static void check_promoted(const struct sim_node *n)
{
    const struct raft_configuration *all = &n->c->raft.configuration;

    for (unsigned i = 0; i < all->n; i++) {
        const struct raft_server *s = &all->servers[i];
        raft_index match = 0;

        if (s->role == RAFT_VOTER && operator_role(n->c, (unsigned)s->id) == MEMBER_STANDBY &&
            (raft_match_index(&n->c->raft, s->id, &match) != 0 ||
             match < n->c->engine->configuration_index))
            violation("node %u promotes node %llu, which has the log to %llu only", number_of(n),
                      s->id, match);
    }
}

/* The engine's configuration must be that of the log. */
static void check_configuration(struct sim_node *n)
{
    struct raft *r = &n->c->raft;
    struct raft_buffer b;

    if (r->configuration_uncommitted_index != n->changing) {
        n->changing = r->configuration_uncommitted_index;
        if (n->changing != 0 && plan_runs() && n->led)
            plan_changes(n);
        else if (n->changing != 0 && !deposed_at_change(n) && !plan_runs() && !sim.healing &&
                 sim.lie.step == LIE_NONE && chance(15))
            split();
        if (n->changing != 0 && n->led)
            check_promoted(n);
        if (n->changing != 0 && n->led && operator_is_alone(n->c) && chance(40)) {
            sim.cut = n;
            sim.chaos_ns = sim.now_ns + between(0, 2 * NS_PER_MS);
        }
    }
    if (history_configured(n->c) > sim.newest_change_epoch ||
        (history_configured(n->c) == sim.newest_change_epoch &&
         n->c->engine->configuration_index > sim.newest_change)) {
        sim.newest_change = n->c->engine->configuration_index;
        sim.newest_change_epoch = history_configured(n->c);
        region_check_members();
        for (unsigned i = 1; i <= sim.nodes; i++)
            sim.node[i].was_removed |= sim.node[i].led_ns != 0 && operator_role(n->c, i) < 0;
    }
    if (n->changing != 0 || n->c->engine->configuration_index == 0 || n->c->fetching)
        return;
    if (r->configuration_committed_index < n->c->engine->configuration_index)
        violation("node %u goes by configuration %llu, but has applied %" PRIu64, number_of(n),
                  r->configuration_committed_index, n->c->engine->configuration_index);
    if (r->configuration_committed_index > n->c->engine->configuration_index)
        return;
    if (raft_configuration_encode(&r->configuration, &b) != 0)
        violation("no memory");
    if (b.len != n->c->engine->configuration_bytes ||
        memcmp(b.base, n->c->engine->configuration, b.len) != 0)
        violation("node %u goes by another configuration than its log's at %" PRIu64, number_of(n),
                  n->c->engine->configuration_index);
    raft_free(b.base);
}

static void take_answers(struct sim_node *n)
{
    struct block *b;

    while ((b = ring_pop(&n->link[0].answer)) != NULL) {
        unsigned at = 0;

        while (n->block[at] != b)
            at++;
        client_answered(n, at);
    }
}

/* The node has failed, which is only allowed if its disk has failed. */
bool machine_check(struct sim_node *n, int e)
{
    if (e >= 0)
        return true;
    if (loss_has_failed(n)) {
        trace("node %u: a write has failed: %s", number_of(n), n->c->error);
        sim.failures++;
    } else if (e == -EILSEQ && sim.rotten == number_of(n)) {
        trace("node %u met rot where it cannot go on: %s", number_of(n), n->c->error);
    } else {
        violation("node %u failed: %s", number_of(n), n->c->error);
    }
    machine_crash(n);
    return false;
}

void machine_tell_jobs(struct sim_node *n)
{
    struct cluster *c = n->c;
    const uint64_t commit = n->news.commit;

    c->run_state = c->repairing            ? CLUSTER_REPAIRING
                   : c->fenced             ? CLUSTER_FENCED
                   : c->lead == LEAD_READY ? CLUSTER_LEADER
                                           : CLUSTER_FOLLOWER;
    news_tell(c, c->run_state, &n->news);
    if (n->news.commit != commit)
        fibers_tell(n);
}

void machine_run(struct sim_node *n)
{
    uint64_t applied = n->c->applied_index, round_ns;
    int e;

    machine_enter(n);
    if (n == sim.node) {
        restore_turn();
        return;
    }
    rounds_step(n);
    retention_fault(n);
    do {
        if (n->opened)
            n->persisted = log_persisted_index(n->c->log);
        e = node_turn(n->c);
        if (n->c->repairing && n->opened) { /* the file that it has opened again is damaged */
            n->opened = false;
            n->durable = 0;
        }
    } while (e > 0);
    retention_check_reader(n);
    if (!machine_check(n, e))
        return;
    check_opened(n);
    if (n->opened) {
        history_follow(n);
        retention_check(n, applied);
    }
    if (n->opened && n->fenced) {
        n->led = n->fetching = false;
        n->changing = 0;
        take_answers(n);
    } else if (n->opened) {
        check_leader(n);
        region_check(n);
        check_configuration(n);
        check_fetching(n);
        take_answers(n);
    }
    machine_tell_jobs(n);
    links_flush(n);
    round_ns = rounds_start(n);
    n->turn_ns = machine_true_ns(n, node_deadline_ns(n->c, machine_monotonic_ns(n)));
    if (round_ns < n->turn_ns)
        n->turn_ns = round_ns;
    n->spins = n->turn_ns <= sim.now_ns ? n->spins + 1 : 0;
    if (n->spins > 10000)
        violation("node %u has nothing to do, and has not slept for 10 ms", number_of(n));
    if (n->turn_ns <= sim.now_ns)
        n->turn_ns = sim.now_ns + 1000;
    if (n->disk_ns == UINT64_MAX && test_disk_in_flight(n->disk) > 0)
        n->disk_ns = sim.now_ns + between(50000, sim.now_ns < n->slow_ns ? 400 * NS_PER_MS
                                                 : chance(3)             ? 50 * NS_PER_MS
                                                                         : NS_PER_MS);
}

void machine_disk(struct sim_node *n)
{
    bool ok = true;

    n->disk_ns = UINT64_MAX;
    for (unsigned i = 1; i <= sim.nodes; i++)
        sim.link[i][number_of(n)].waits = false;
    test_disk_stall(n->disk, false);
    if (n->opened)
        ok = machine_check(n, log_do_work(n->c->log, machine_monotonic_ns(n)));
    if (!ok)
        return;
    test_disk_stall(n->disk, true);
    machine_run(n);
}
