/*
 * datagrams.c - workers that receive plain datagrams until the faults end.
 *
 * The queue, the late blocks, the regions' refusals and the ledger are the product's. This file
 * takes the place of the sockets, the stages and blocks.c: a worker has one block with the cluster,
 * and the next ones go to its queue. Only a full queue may refuse a new event. After each turn, the
 * ledger must account for every received event once.
 */
#include "tests/sim/spills.h"

#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "ingest/blocks/ack.h"
#include "ingest/blocks/datagram_queue.h"
#include "ingest/blocks/doubt.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/late.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/stages/admission.h"

#define ARRIVAL_EVENTS_MAX 6u /* so that the queue joins several items in a block */

/* The numbers of a block's events. The cluster may remove events from the block itself. */
struct numbers {
    uint32_t n, of[EVENTS_MAX];
};

static struct sim_worker {
    struct worker w;
    struct datagram_queue queue;
    struct late late;
    struct hold hold;
    struct doubts doubts;
    struct range_queue ranges;
    struct block *live;                                  /* is with the cluster if in_live.n > 0 */
    struct numbers in_live, in_late, in_retry, in_spill; /* the last two are the queue's blocks */
    uint64_t received, arrival_ns;
} workers[NODES + 1][WORKERS];

static struct block *bypass; /* all workers share it, because the queue copies it at once */

static struct block *block_make(unsigned link)
{
    struct block *b = ALLOC_ALIGNED(struct block);

    if (b == NULL || block_init(b, link) < 0)
        violation("no memory");
    return b;
}

void datagrams_open(struct sim_node *n, struct spill *spill)
{
    static struct admission admission;
    char error[256];
    const uint64_t queue_bytes_max = chance(20) ? 4 << 10 : 1 << 20;

    n->config.node.id = number_of(n);
    n->config.node.region = region_of(number_of(n));
    admission.settings.region_unreachable = SETTINGS_REGION_FAIL;
    memset(admission.settings.durability, sim.two ? SETTINGS_REGION : 0,
           sizeof admission.settings.durability);
    bypass = bypass ?: block_make(0);
    for (unsigned i = 0; i < WORKERS; i++) {
        struct sim_worker *s = &workers[number_of(n)][i];

        *s = (struct sim_worker){
            .w = { .wc = { .id = 1 + i, .queue_bytes_max = queue_bytes_max, .spill = spill },
                   .config = &n->config,
                   .link = &n->link[1 + i],
                   .stages.admission = &admission,
                   .block_bytes_max = sizeof(struct block_header) + BLOCK_PADDING_ROOM +
                                      EVENTS_MAX * block_event_cost(EVENT_BYTES),
                   .queue = &s->queue,
                   .late = &s->late,
                   .hold = &s->hold,
                   .doubts = &s->doubts,
                   .range_queue = &s->ranges },
            .live = s->live ?: block_make(1 + i),
        };
        datagram_queue_init(&s->w);
        if (late_open(&s->w, error) < 0)
            violation("%s", error);
    }
    n->workers_ns = sim.now_ns;
}

void datagrams_close(struct sim_node *n)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        datagram_queue_fini(&workers[number_of(n)][i].w);
        late_close(&workers[number_of(n)][i].w);
    }
}

/* --- what the queue learns about its events --------------------------------------------------- */

static struct numbers numbers_of(const struct block *b)
{
    struct numbers ret = { .n = b->events };

    assert(b->events <= EVENTS_MAX);
    for (uint32_t i = 0; i < b->events; i++)
        ret.of[i] = client_event_read(block_payload(b) + b->desc[i].offset).number;
    return ret;
}

static void advance_all(const struct numbers *numbers, enum datagram_state state)
{
    for (uint32_t i = 0; i < numbers->n; i++)
        spills_advance(numbers->of[i], state);
}

static struct sim_worker *worker_of(unsigned id)
{
    return &workers[number_of(sim.current)][id - 1];
}

static struct numbers *numbers_in(struct sim_worker *s, const struct block *b)
{
    return b == s->live ? &s->in_live : b == s->queue.retry ? &s->in_retry : &s->in_late;
}

WRAP(datagram_queue_take_refused);
void __wrap_datagram_queue_take_refused(struct worker *w, struct block *b)
{
    struct sim_worker *s = worker_of(w->wc.id);
    const struct numbers numbers = b == s->late.overflow ? numbers_of(b) : *numbers_in(s, b);

    __real_datagram_queue_take_refused(w, b);
    if (b->refuse_reason != 0 && b->queued == 0)
        advance_all(&numbers, DATAGRAM_LOST);
    if (b == s->late.overflow && b->queued > 0)
        spills_reach(SPILL_PATH_LATE_QUEUED);
}

WRAP(fill_submit);
void __wrap_fill_submit(struct worker *w, struct block *b)
{
    struct sim_worker *s = worker_of(w->wc.id);

    *numbers_in(s, b) = numbers_of(b);
    __real_fill_submit(w, b);
}

WRAP(spill_write);
void __wrap_spill_write(struct spill *spill, unsigned worker, const struct block *b)
{
    worker_of(worker)->in_spill = numbers_of(b);
    __real_spill_write(spill, worker, b);
}

WRAP(spill_result);
int __wrap_spill_result(struct spill *spill, unsigned worker)
{
    const struct sim_worker *s = worker_of(worker);
    const int e = __real_spill_result(spill, worker);

    if (e != -EINPROGRESS)
        trace("node %u spills %u events, from %u to %u: %s", number_of(sim.current), s->in_spill.n,
              s->in_spill.of[0], s->in_spill.of[s->in_spill.n - 1], strerror(-e));
    if (e == 0)
        advance_all(&s->in_spill, DATAGRAM_SYNCED);
    if (e == 0 && s->w.draining)
        spills_reach(SPILL_PATH_AT_STOP);
    if (e == -ENOSPC)
        spills_reach(SPILL_PATH_FULL);
    return e;
}

/* --- a turn ----------------------------------------------------------------------------------- */

static void fill(struct sim_node *n, struct sim_worker *s, struct block *b)
{
    const uint32_t events = (uint32_t)between(1, ARRIVAL_EVENTS_MAX);

    memcpy(s->w.stages.hash_key, n->c->genesis_hash_key, HASH_KEY_BYTES);
    block_reset(b);
    b->opened_ns = s->w.now_ns;
    b->receive_time_ns = s->w.now_unix_ns;
    for (uint32_t i = 0, delta_ns = 0; i < events; i++, delta_ns += (uint32_t)draw(NS_PER_MS)) {
        const struct sim_event e = { .number = spills_receive(n, b->receive_time_ns + delta_ns) };

        client_event_write(block_payload(b) + b->bytes, e);
        client_block_add(n->c, b, EVENT_BYTES);
        b->desc[i].receive_delta_ns = delta_ns;
        b->request_of[i] = REQUEST_NONE;
    }
}

/* Does to b's new events what the stages and blocks.c do. Half of the nodes have a feed that is
 * mostly delayed. At the others, the cluster says which events are late. */
static void admit(struct sim_node *n, struct sim_worker *s, struct block *b)
{
    const struct event ev = { .type = TYPE_QUOTE, .request = REQUEST_NONE };
    const bool is_delayed = (sim.seed / 2 + number_of(n)) % 2 == 0 && chance(80);
    const uint32_t events = b->events;
    struct worker *w = &s->w;

    hold_turn(w);
    if (sim.two && w->stages.region_fails)
        spills_reach(SPILL_PATH_REGION_FAILS);
    if (event_check_cluster(&w->stages, &ev) != sluice_v1_Reason_REASON_NONE)
        violation("node %u refuses a datagram, because a region is unreachable", number_of(n));
    w->stages.open = b;
    w->stages.late_before_ns = is_delayed ? UINT64_MAX : cluster_common(w->link)->late_before_ns;
    late_take_events(w, 0);
    w->stages.open = NULL;
    s->received += events - b->events;
    if (w->ledger.late_refused > 0)
        violation("node %u refuses a late datagram before its queue", number_of(n));
}

static void receive(struct sim_node *n, struct sim_worker *s)
{
    struct block *b = s->in_live.n == 0 ? s->live : bypass;
    struct numbers numbers;
    bool is_taken = true;

    fill(n, s, b);
    admit(n, s, b);
    numbers = numbers_of(b);
    if (numbers.n == 0)
        return;
    if (b == s->live)
        fill_submit(&s->w, b);
    else
        is_taken = datagram_queue_take_open(&s->w, b);
    if (is_taken) {
        s->received += numbers.n;
    } else { /* A real worker without a free block would leave the datagrams in its socket. */
        advance_all(&numbers, DATAGRAM_LOST);
        spills_reach(SPILL_PATH_QUEUE_FULL);
    }
}

static void on_answer(struct sim_worker *s, struct block *b)
{
    if (b->refuse_reason == 0)
        advance_all(numbers_in(s, b), DATAGRAM_DECIDED);
    if (numbers_in(s, b) == &s->in_late) {
        late_answered(&s->w);
        (void)late_collect(&s->w);
        return;
    }
    if (b == s->queue.retry) {
        if (b->refuse_reason == 0)
            spills_reach(SPILL_PATH_QUEUE_SUBMITS);
        datagram_queue_on_answer(&s->w);
        return;
    }
    datagram_queue_take_refused(&s->w, b);
    ack_block(&s->w, b);
    s->in_live.n = 0;
}

/* client_event_write() makes no type above TYPE_QUOTE. */
static uint64_t in_flight(const struct sim_worker *s)
{
    uint64_t events = s->in_live.n, late[LEDGER_TYPES] = { 0 };

    late_count(&s->w, late);
    for (unsigned t = 0; t <= TYPE_QUOTE; t++)
        events += s->queue.in_flight[t] + late[t];
    return events;
}

static void check_ledger(const struct sim_node *n, const struct sim_worker *s)
{
    const struct ledger *l = &s->w.ledger;
    uint64_t counted = in_flight(s);

    for (unsigned t = 0; t <= TYPE_QUOTE; t++)
        counted += l->committed[t] + l->duplicate[t] + l->refused[t] + l->spilled[t];
    if (counted != s->received)
        violation("node %u: a worker has received %" PRIu64 " events, and its ledger has %" PRIu64,
                  number_of(n), s->received, counted);
}

/* Returns the time of the worker's next turn. Datagrams come faster while they are queued, so that
 * a run spends little time on those that are stored at once. */
static uint64_t turn(struct sim_node *n, struct sim_worker *s)
{
    struct worker *w = &s->w;

    w->now_ns = machine_monotonic_ns(n);
    w->now_unix_ns = machine_unix_ns(n);
    for (struct block *b = ring_pop(&w->link->answer); b != NULL; b = ring_pop(&w->link->answer))
        on_answer(s, b);
    if (sim.healing || w->draining)
        s->arrival_ns = UINT64_MAX;
    if (sim.now_ns >= s->arrival_ns) {
        if (n->c->have_genesis)
            receive(n, s);
        s->arrival_ns = sim.now_ns + draw((datagram_queue_is_empty(w) ? 1500 : 500) * NS_PER_MS);
    }
    late_turn_end(w, 0, 0);
    if (!datagram_queue_is_empty(w))
        datagram_queue_turn_end(w);
    check_ledger(n, s);
    if (datagram_queue_is_empty(w))
        return s->arrival_ns;
    return MIN(s->arrival_ns, machine_true_ns(n, datagram_queue_deadline_ns(w)));
}

void datagrams_turn(struct sim_node *n)
{
    bool has_drained = true;

    n->workers_ns = UINT64_MAX;
    for (unsigned i = 0; i < WORKERS; i++) {
        struct sim_worker *s = &workers[number_of(n)][i];
        const uint64_t next_ns = turn(n, s);

        n->workers_ns = MIN(n->workers_ns, MAX(next_ns, sim.now_ns + 100 * NS_PER_US));
        has_drained &= s->w.draining && in_flight(s) == 0;
    }
    if (has_drained && !sim.healing)
        machine_crash(n);
}

void datagrams_drain(struct sim_node *n)
{
    trace("node %u drains its workers", number_of(n));
    for (unsigned i = 0; i < WORKERS; i++)
        workers[number_of(n)][i].w.draining = true;
    n->workers_ns = sim.now_ns;
}

uint64_t datagrams_held(const struct sim_node *n)
{
    uint64_t events = 0;

    for (unsigned i = 0; i < WORKERS; i++)
        events += in_flight(&workers[number_of(n)][i]);
    return events;
}
