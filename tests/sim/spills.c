/*
 * spills.c - makes an outage, runs the spill job on each node, and follows each datagram's event.
 *
 * Checked here:
 *   - an event that the job has synced, or the cluster has decided, is in the newest log in the end
 *   - a stored event has its original bytes and receive time (app.c checks that it is stored once)
 *   - any other event is still with its worker, or is counted as refused
 *   - the job reports damage only after a fault of its files, and leaves no directory behind
 */
#include "tests/sim/spills.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/file.h"

static struct datagram {
    enum datagram_state state;
    unsigned node, process;
    uint64_t unix_ns, epoch; /* of its arrival */
} datagrams[NUMBERS_MAX + 1];

static struct spiller {
    struct wake wake; /* of the cluster thread, without an eventfd */
    struct spill *spill;
    unsigned process; /* counts the node's starts */
} spillers[NODES + 1];

static uint64_t outage_ns, stop_ns; /* when the outage begins, and when the next node is stopped */

void spills_draw(void)
{
    sim.bootstrap.time_ns = 20717 * EXPIRY_DAY_NS;
    sim.two = sim.fails_over = sim.seed % 2 == 1;
    sim.nodes = sim.founders = sim.two ? 2 * FOUNDERS : FOUNDERS;
    sim.spare_region = 1;
    sim.wan_ns = between(5 * NS_PER_MS, 80 * NS_PER_MS);
    sim.segment_age_ns = 20 * NS_PER_S;
    sim.remembers = chance(20);
    sim.loss_percent = chance(30) ? 20 : 0;
    sim.drift = draw(20);
    outage_ns = between(NS_PER_S, 4 * NS_PER_S);
    stop_ns = between(outage_ns, FAULTS_NS);
    spill_disk_draw();
}

/* --- the events ------------------------------------------------------------------------------- */

uint32_t spills_receive(const struct sim_node *n, uint64_t unix_ns)
{
    if (sim.number == NUMBERS_MAX)
        violation("more events than the simulator holds");
    datagrams[++sim.number] = (struct datagram){ .state = DATAGRAM_IN_MEMORY,
                                                 .node = number_of(n),
                                                 .process = spillers[number_of(n)].process,
                                                 .unix_ns = unix_ns,
                                                 .epoch = n->epoch };
    return sim.number;
}

void spills_advance(uint32_t number, enum datagram_state state)
{
    assert(datagrams[number].state != DATAGRAM_NONE);
    datagrams[number].state = MAX(datagrams[number].state, state);
}

void spills_check_stored(const struct history *h, const struct block_view *v, uint32_t slot)
{
    const struct block_desc *desc = &v->desc[slot];
    const struct sim_event e = { .number = client_event_read(v->payload + desc->offset).number };
    const struct datagram *d = &datagrams[e.number];
    const uint64_t unix_ns = v->header->receive_time_ns + desc->receive_delta_ns;
    uint8_t sent[EVENT_BYTES];

    if (d->state == DATAGRAM_NONE)
        return;
    client_event_write(sent, e);
    if (desc->bytes != sizeof sent || memcmp(v->payload + desc->offset, sent, sizeof sent) != 0 ||
        desc->timestamp_ns != client_event_time(e))
        violation("event %u has changed on its way to the log", e.number);
    if (unix_ns != d->unix_ns)
        violation("event %u was received at %" PRIu64 ", but is stored with %" PRIu64, e.number,
                  d->unix_ns, unix_ns);
    /* A reconcile offers events again without their node, but only a failover leads to one. */
    if (v->header->node != d->node && (v->header->node != 0 || !sim.fails_over))
        violation("event %u was received by node %u, but is stored with node %u", e.number, d->node,
                  v->header->node);
    if (d->state != DATAGRAM_SYNCED || v->header->node == 0)
        return;
    spills_reach(SPILL_PATH_REPLAYED);
    if (d->process != spillers[d->node].process)
        spills_reach(SPILL_PATH_REPLAYED_AFTER_CRASH);
    if (h->epoch > d->epoch)
        spills_reach(SPILL_PATH_REPLAYED_AFTER_FAILOVER);
}

/* The node's process ends. That excuses only as many events as its workers still account for. */
static void lose_memory(const struct sim_node *n)
{
    const uint64_t known = datagrams_held(n) + n->link[0].common.queued.abandoned;
    uint64_t lost = 0;

    for (struct datagram *d = &datagrams[1]; d <= &datagrams[sim.number]; d++) {
        if (d->node != number_of(n) || d->state != DATAGRAM_IN_MEMORY)
            continue;
        d->state = DATAGRAM_LOST;
        lost++;
    }
    if (lost > known)
        violation("node %u has freed %" PRIu64 " events that were neither synced nor decided",
                  number_of(n), lost - known);
}

/* --- the job ---------------------------------------------------------------------------------- */

static bool may_write(void *node) { return true; }
static bool is_paused(void *node) { return false; }
static bool shows_restart(void *node, const struct block_range *r) { return false; }
static void save_ledger(void *node) {}
static void on_ranges(void *node) { abort(); } /* no simulated batch has a number */
static bool has_two_regions(void *node) { return sim.two; }

static const uint8_t *hash_key(void *node)
{
    const struct sim_node *n = node;

    return n->c->have_genesis ? n->c->genesis_hash_key : NULL;
}

static uint64_t spare_bytes(void *node)
{
    const struct sim_node *n = node;

    return n->full_ns != 0 ? 0 : 1ull << 40;
}

void spills_start(struct sim_node *n)
{
    struct spiller *s = &spillers[number_of(n)];
    struct spill_config config = {
        .workers = 1 + WORKERS, /* client.c has the first link */
        .node_id = (uint16_t)number_of(n),
        .region = region_of(number_of(n)),
        .link = &n->link[LINKS - 1],
        .node = { .arg = n,
                  .may_write = may_write,
                  .is_paused = is_paused,
                  .has_two_regions = has_two_regions,
                  .hash_key = hash_key,
                  .spare_bytes = spare_bytes,
                  .shows_restart = shows_restart,
                  .save_ledger = save_ledger,
                  .on_ranges = on_ranges },
    };
    int e;

    if (!sim.has_spills)
        return;
    config.path = spill_disk_path(n);
    config.bytes_max = chance(20) ? 8 << 10 : 1 << 20;
    config.segment_bytes = between(2 << 10, 16 << 10);
    /* At a higher rate, the replay would join more than EVENTS_MAX events in an entry. */
    config.events_per_s = chance(50) ? between(50, 1000) : 1000;
    s->wake.fd = -1;
    cluster_common(n->link)->wake = &s->wake;
    s->process++;
    e = spill_open(&s->spill, &config) ?: spill_start(s->spill);
    if (e < 0)
        violation("node %u: the spill does not start: %s", number_of(n), strerror(-e));
    datagrams_open(n, s->spill);
}

void spills_stop(struct sim_node *n)
{
    struct spill *spill = spillers[number_of(n)].spill;
    struct spill_status s;

    if (!sim.has_spills)
        return;
    spill_status(spill, &s);
    if (s.refused > 0)
        violation("node %u: %" PRIu64 " replayed events were refused", number_of(n), s.refused);
    if (s.damaged_bytes > 0 && !spill_disk_may_be_torn(n))
        violation("node %u reports damage in a spill that had no fault", number_of(n));
    if (s.duplicates > 0)
        spills_reach(SPILL_PATH_REPEATED);
    if (s.bytes > 0 && s.committed > 0 && s.wait == SPILL_WAIT_NONE)
        spills_reach(SPILL_PATH_CRASH_IN_REPLAY);
    lose_memory(n);
    spill_stop(spill);
}

void spills_close(struct sim_node *n)
{
    if (!sim.has_spills)
        return;
    for (struct cluster_link *l = &n->link[1]; l < &n->link[LINKS]; l++) {
        while (ring_pop(&l->submit) != NULL || ring_pop(&l->answer) != NULL) {
        }
    }
    datagrams_close(n);
    spill_close(spillers[number_of(n)].spill);
    memset(cluster_common(n->link), 0, sizeof(struct cluster_common));
    /* Otherwise the next process finds unsynced data, as after a kill, and may lose it later. */
    if (chance(70))
        spill_disk_cut_power(n);
}

/* --- the faults ------------------------------------------------------------------------------- */

void spills_crash_soon(struct sim_node *n, uint64_t within_ns)
{
    if (sim.healing || sim.cut != NULL)
        return;
    sim.cut = n;
    sim.chaos_ns = sim.now_ns + between(0, within_ns);
}

/* Cuts the link between the regions, and fails over near the end. A single region loses all its
 * links. */
static void begin_outage(void)
{
    const uint64_t until_ns = sim.now_ns + between(4 * NS_PER_S, 10 * NS_PER_S);

    trace("an outage until %.3f ms", (double)until_ns / 1e6);
    outage_ns = UINT64_MAX;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        for (unsigned j = 1; j <= sim.nodes; j++) {
            if (!sim.two || region_of(i) != region_of(j))
                sim.link[i][j].blocked_ns = until_ns;
        }
    }
    if (sim.fails_over)
        sim.failover_ns = until_ns - draw(2 * NS_PER_S);
}

void spills_step(void)
{
    if (!sim.has_spills)
        return;
    if (sim.now_ns >= outage_ns)
        begin_outage();
    if (sim.now_ns >= stop_ns && !sim.healing) {
        stop_ns += between(NS_PER_S, FAULTS_NS);
        datagrams_drain(&sim.node[between(1, sim.nodes)]);
    }
    /* This takes the place of the eventfds between the cluster thread and the others. */
    for (struct sim_node *n = &sim.node[1]; n <= &sim.node[sim.nodes]; n++) {
        struct wake *wake = &spillers[number_of(n)].wake;

        if (n->c == NULL)
            continue;
        if (!wake->asleep) {
            n->turn_ns = sim.now_ns;
            wake->asleep = true;
        }
        for (unsigned w = 1; w <= WORKERS; w++) {
            if (!ring_empty(&n->link[w].answer))
                n->workers_ns = sim.now_ns;
        }
    }
}

/* --- the end ---------------------------------------------------------------------------------- */

static bool is_drained(const struct sim_node *n, struct spill_status *ret)
{
    spill_status(n->c != NULL ? spillers[number_of(n)].spill : NULL, ret);
    return n->c != NULL && ret->is_known && ret->bytes == 0 && datagrams_held(n) == 0 &&
           !file_exists(AT_FDCWD, spill_disk_path(n));
}

bool spills_are_drained(void)
{
    struct spill_status s;
    bool all = true;

    for (unsigned i = 1; sim.has_spills && all && i <= sim.nodes; i++)
        all = is_drained(&sim.node[i], &s);
    return all;
}

void spills_check_end(void)
{
    unsigned count[DATAGRAM_DECIDED + 1] = { 0 };

    if (!sim.has_spills)
        return;
    for (unsigned i = 1; i <= sim.nodes; i++) {
        struct spill_status s;
        const bool is_done = is_drained(&sim.node[i], &s);

        if (!is_done)
            violation("node %u keeps %" PRIu64 " events in memory, or a spill of %" PRIu64
                      " bytes (wait %d)",
                      i, datagrams_held(&sim.node[i]), s.bytes, s.wait);
    }
    for (uint32_t number = 1; number <= sim.number; number++) {
        const struct datagram *d = &datagrams[number];

        count[d->state]++;
        if (d->state >= DATAGRAM_SYNCED && sim.newest->event[number].place.index == 0)
            violation("event %u was %s at node %u, and is not in the log", number,
                      d->state == DATAGRAM_SYNCED ? "synced" : "decided", d->node);
    }
    trace("of the datagrams' events, %u were spilled, %u stored from memory, and %u given up",
          count[DATAGRAM_SYNCED], count[DATAGRAM_DECIDED], count[DATAGRAM_LOST]);
}
