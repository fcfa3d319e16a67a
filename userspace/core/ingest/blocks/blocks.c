/*
 * blocks.c - puts requests into blocks, hands blocks to the cluster, and takes them back.
 *
 * All events of a request go into one block, so that one receipt can name them. A block is handed
 * over when the next request does not fit, when it is old enough, and, if a client waits for a
 * receipt or it has BLOCK_WORTH_EVENTS, at the end of a turn while fewer than BLOCKS_AHEAD of this
 * worker's are with the cluster: so batches grow by themselves when the log is slower than the
 * network. Small blocks also keep BLOCKS_APART_NS between them, in case the log is not. A small
 * block that is ready by these rules then waits for its group (docs/design/raft.md).
 *
 * The blocks are also the buffer for a slow or stalled disk. So only half of them are handed over
 * before they are full, each class leaves some to the class above it, and connections, which can
 * wait without a loss, leave half of them to datagrams. If the blocks run short because the cluster
 * stores nothing at all, datagrams go on to datagram_queue.c.
 *
 * Thread:  the worker's.
 * Memory:  the blocks are mapped in blocks_open(); free ones form a LIFO, so warm ones go first.
 * Limits:  pipeline.blocks, block_bytes_max, block_age_us_max; BLOCK_*_MAX.
 * Order:   blocks are answered in the order in which they were handed over, even if the cluster
 *          returns them in another one, because a connection's receipts must be in the order of its
 *          requests. Late events
 *          have blocks of their own (late.c).
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "cluster/group.h"
#include "ingest/blocks/ack.h"
#include "ingest/blocks/blocks.h"
#include "ingest/blocks/datagram_queue.h"
#include "ingest/blocks/doubt.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/late.h"
#include "ingest/blocks/region_receipts.h"
#include "ingest/blocks/tracer.h"
#include "ingest/core/core.h"
#include "ingest/feed/arbiter.h"
#include "ingest/spill/spill.h"
#include "ingest/stages/stages.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/refused.h"
#include "ingest/udp/flood.h"
#include "ingest/udp/moderation.h"

#define BLOCKS_AHEAD        2u
#define BLOCKS_APART_NS     (200 * NS_PER_US)
#define BLOCK_WORTH_EVENTS  128u
#define BLOCK_LARGE_EVENTS  1024u /* moderation does not hold such a block back */
#define CLASS_RESERVE_PARTS 16u /* a class leaves one such part of the blocks to each higher one */
#define DATAGRAMS_RECENT_NS NS_PER_S
#define STALL_NS            (500 * NS_PER_MS)
#define OUTAGE_NS           (SPILL_LAG_MS_MAX * NS_PER_MS) /* the queue then submits nothing */

static uint32_t block_number(const struct worker *w, const struct block *b)
{
    assert(b >= w->blocks->all && b < w->blocks->all + w->blocks->n);
    return (uint32_t)(b - w->blocks->all);
}

static void free_push(struct worker *w, struct block *b)
{
    struct blocks *s = w->blocks;

    b->next = s->free_head;
    s->free_head = b;
    s->free_n++;
    assert(s->free_n <= s->n);
}

static size_t pow2_above(size_t n)
{
    size_t p = 1;

    while (p < n)
        p <<= 1;
    return p;
}

int blocks_open(struct worker *w, char error[256])
{
    struct blocks *s = w->blocks;
    size_t fifo = pow2_above(w->config->pipeline.blocks), buffers_at;

    s->n = w->config->pipeline.blocks;
    /* The buffers are in huge pages, too: a direct write has to pin each page. */
    buffers_at = (s->n * sizeof(struct block) + LOG_ALIGN - 1) / LOG_ALIGN * LOG_ALIGN;
    s->bytes = buffers_at + (size_t)s->n * BLOCK_BUFFER_BYTES;
    s->all = alloc_map(s->bytes, 0);
    if (s->all == NULL)
        goto fail;
    (void)madvise(s->all, s->bytes, MADV_HUGEPAGE);
    s->handed = calloc(fifo, sizeof *s->handed);
    s->answered = calloc(s->n, sizeof *s->answered);
    s->streamed = calloc(s->n, sizeof *s->streamed);
    s->classes = calloc(s->n, sizeof *s->classes);
    if (!s->handed || !s->answered || !s->streamed || !s->classes)
        goto fail;
    s->handed_mask = fifo - 1;
    w->block_bytes_max = (uint32_t)w->config->pipeline.block_bytes_max - LOG_HEADER_BYTES;
    assert(w->block_bytes_max <= BLOCK_PAYLOAD_MAX);
    for (size_t i = 0; i < s->n; i++) {
        block_init_in(&s->all[i], w->wc.id,
                      (uint8_t *)s->all + buffers_at + i * BLOCK_BUFFER_BYTES);
        free_push(w, &s->all[i]);
    }
    return 0;

fail:
    snprintf(error, 256, "no memory for pipeline.blocks = %u blocks", w->config->pipeline.blocks);
    return -ENOMEM;
}

void blocks_close(struct worker *w)
{
    struct blocks *s = w->blocks;

    alloc_unmap(s->all, s->bytes);
    free(s->handed);
    free(s->answered);
    free(s->streamed);
    free(s->classes);
}

bool blocks_ready(const struct worker *w) { return w->stages.open || w->blocks->free_head; }

static uint32_t half_of_blocks(const struct blocks *s)
{
    return s->n / 2 > BLOCKS_AHEAD ? s->n / 2 : BLOCKS_AHEAD;
}

bool blocks_allow_class(const struct worker *w, unsigned class)
{
    return w->blocks->free_n >= class * w->blocks->n / CLASS_RESERVE_PARTS;
}

/* Is at most a quarter of the blocks free, because the cluster stores nothing? */
static bool is_stalled(const struct worker *w)
{
    const struct blocks *s = w->blocks;

    if (s->free_n > s->n / 4 || s->at_cluster == 0 || !datagram_queue_is_on(w))
        return false;
    return s->is_leaderless ||
           (w->now_ns >= s->answered_ns + STALL_NS &&
            w->now_ns >= s->handed[s->handed_head & s->handed_mask]->opened_ns + STALL_NS);
}

bool blocks_allow_streams(const struct worker *w)
{
    const struct blocks *s = w->blocks;

    return blocks_ready(w) && ((s->streamed_at_cluster < half_of_blocks(s) && !is_stalled(w)) ||
                               s->datagram_ns + DATAGRAMS_RECENT_NS <= w->now_ns);
}

/* Counts only the blocks that are handed over when they are full. */
uint32_t blocks_last_ms(const struct worker *w)
{
    const struct blocks *s = w->blocks;
    uint32_t full = s->n - half_of_blocks(s),
             kept = (WORKER_CLASSES - 1) * s->n / CLASS_RESERVE_PARTS;

    full = s->free_n < full ? s->free_n : full;
    return meter_lasts_ms(&s->filled, w->now_ns,
                          full > kept ? (uint64_t)(full - kept) * w->block_bytes_max : 0);
}

/* The room that a block's events take, by their bytes or by their number. */
static uint64_t room_taken(const struct worker *w, const struct block *b)
{
    uint64_t bytes = b->bytes + b->events * sizeof(struct block_desc);
    uint64_t by_events = (uint64_t)w->block_bytes_max * b->events / BLOCK_EVENTS_MAX;
    uint64_t by_requests = (uint64_t)w->block_bytes_max * b->requests / BLOCK_REQUESTS_MAX;

    bytes = by_events > bytes ? by_events : bytes;
    return by_requests > bytes ? by_requests : bytes;
}

static struct block *open_take(struct worker *w)
{
    struct blocks *s = w->blocks;
    struct block *b = s->free_head;

    assert(!w->stages.open);
    if (!b)
        return NULL;
    s->free_head = b->next;
    s->free_n--;
    block_reset(b);
    b->opened_ns = w->now_ns;
    s->open_streamed = 0;
    s->open_group_ns = 0;
    s->open_overlaps = s->at_cluster > 0;
    w->stages.open = b;
    return b;
}

/* Answers and frees a block whose events have their verdicts. */
static void finish(struct worker *w, struct block *b)
{
    if (w->arbiter != NULL)
        arbiter_answered(w, block_number(w, b), b);
    ack_block(w, b);
    free_push(w, b);
}

/* Has the node had no leader for longer than an election takes, and can it spill? A block would
 * then only wait in memory for its refusal. */
static bool spills_at_once(const struct worker *w)
{
    const uint64_t since_ns =
        atomic_load_explicit(&cluster_common(w->link)->leaderless_ns, memory_order_relaxed);

    return since_ns != 0 && w->now_ns >= since_ns + OUTAGE_NS && datagram_queue_is_on(w) &&
           spill_is_on(w->wc.spill);
}

/* Do new datagrams go to the disk, because the last block was refused? One block with the cluster
 * is enough to notice that this has changed, and a crash would lose any others. */
static bool is_spilling(const struct worker *w)
{
    return w->blocks->is_leaderless && datagram_queue_is_on(w) && spill_is_on(w->wc.spill);
}

/* Should b go directly to the datagram queue? See docs/design/datagram-queue.md#high-rates. */
static bool bypasses_cluster(const struct worker *w, const struct block *b)
{
    const struct blocks *s = w->blocks;

    return b->requests == 0 && b->events > 0 &&
           (spills_at_once(w) || is_stalled(w) || (is_spilling(w) && s->at_cluster > 0) ||
            (s->is_leaderless && s->free_n < s->n / 2 && datagram_queue_is_on(w)));
}

/* Gives the open block to the cluster. A block without events is not for the log, and only waits
 * until it can be answered. Nor is a block with events that a pause holds: they are queued. */
static void hand_over(struct worker *w)
{
    struct blocks *s = w->blocks;
    struct block *b = w->stages.open;
    const struct class_bytes classes = s->open_classes;
    bool is_queued, is_held;

    admit_flush(w);
    is_held = w->stages.is_held;
    w->stages.is_held = false;
    s->open_classes = (struct class_bytes){ { 0 } };
    if (!b || (b->events == 0 && b->requests == 0 && b->ranges == 0))
        return;
    if (b->requests > 0)
        moderation_suspend(w->moderation, w->now_ns + MODERATION_AFTER_REQUEST_NS);
    w->stages.open = NULL;
    is_queued = bypasses_cluster(w, b) && datagram_queue_take_open(w, b);
    if (is_queued) {
        finish(w, b);
        return;
    }
    assert(s->handed_tail - s->handed_head <= s->handed_mask);
    s->handed[s->handed_tail++ & s->handed_mask] = b;
    if (is_held && b->events > 0)
        fill_refuse(w, b);
    if (is_held || b->events == 0) {
        s->answered[block_number(w, b)] = true;
        return;
    }
    s->at_cluster++;
    s->handed_ns = w->now_ns;
    s->filled.count += room_taken(w, b);
    s->streamed[block_number(w, b)] = s->open_streamed > b->events / 2;
    s->streamed_at_cluster += s->streamed[block_number(w, b)];
    s->classes[block_number(w, b)] = classes;
    for (unsigned c = 0; c < WORKER_CLASSES; c++)
        s->classes_at_cluster.of[c] += classes.of[c];
    fill_submit(w, b);
}

/* Adds the request's receive time to those of the open block. Returns false if they are too far
 * apart, as after a long stall, and the request should begin a new block. Exact times are not worth
 * a lost event or a slow receipt: if blocks are short or a flood is limited, the request stays in
 * the open block, and the oldest datagrams get later times. */
static bool open_add_time(struct worker *w)
{
    struct blocks *s = w->blocks;

    s->open_earliest_ns = MIN(s->open_earliest_ns, admit_time_ns(w));
    s->open_latest_ns = MAX(s->open_latest_ns, admit_time_ns(w));
    if (s->open_latest_ns - s->open_earliest_ns <= BATCH_SPAN_NS)
        return true;
    if (s->free_n >= s->n / 2 && w->flood->interval_ns == 0)
        return false;
    s->open_earliest_ns = s->open_latest_ns - BATCH_SPAN_NS;
    if (s->arrival_ns != 0) /* spares batch_place_time() a pass over the block for each event */
        s->arrival_ns = MAX(s->arrival_ns, s->open_earliest_ns);
    return true;
}

/* Would a request take the open block's datagrams to the cluster, instead of the spill? */
static bool open_is_for_spill(const struct worker *w)
{
    const struct block *b = w->stages.open;

    return b->requests == 0 && b->events + w->blocks->run_n > 0 && spills_at_once(w);
}

enum admit admit_request(struct worker *w, uint32_t n, uint32_t event_bytes, bool answered)
{
    if (w->stages.open && w->stages.open->fence == w->blocks->fence &&
        !(answered && open_is_for_spill(w))) {
        struct fill f = fill_of(w->stages.open);

        f.events += w->blocks->run_n;
        f.bytes += w->blocks->run_bytes;
        const bool is_added = fill_fits(w, f, n, event_bytes, answered) && open_add_time(w);

        if (is_added)
            return ADMIT_OK;
    }
    if (!fill_fits(w, fill_none(), n, event_bytes, answered))
        return ADMIT_TOO_LARGE;
    /* A block that a fence closes early is one of the connections' half. */
    if (w->blocks->fence != 0 && w->stages.open && w->stages.open->events + w->blocks->run_n > 0)
        w->blocks->open_streamed = BLOCK_EVENTS_MAX;
    hand_over(w);
    /* The block is still open because all its events were refused, so it is as good as empty. */
    if (!w->stages.open && !open_take(w))
        return ADMIT_WAIT;
    w->stages.open->fence = w->blocks->fence;
    w->blocks->open_earliest_ns = w->blocks->open_latest_ns = admit_time_ns(w);
    return ADMIT_OK;
}

/* Returns how many events are in the run then. */
static uint32_t run_add(struct worker *w, struct slice raw, uint16_t request, uint16_t position,
                        bool decided)
{
    struct blocks *s = w->blocks;
    struct event *ev = &s->run[s->run_n++];

    s->run_origin[s->run_n - 1] = w->origin;
    ev->raw = raw;
    ev->receive_time_ns = admit_time_ns(w);
    ev->request = request;
    ev->position = position;
    ev->decided = decided;
    ev->sender = w->stages.sender;
    ev->too_fast = w->stages.too_fast;
    ev->reason = sluice_v1_Reason_REASON_NONE;
    return s->run_n;
}

/* Passes the run's events through the stages, into the open block. */
static void run_flush(struct worker *w)
{
    struct blocks *s = w->blocks;
    uint32_t first;

    if (s->run_n == 0)
        return;
    assert(w->stages.open);
    first = w->stages.open->events;
    w->stages.now_unix_ns = w->now_unix_ns;
    if (w->tracer == NULL)
        (void)stages_run(&w->stages, s->run, s->run_n);
    else
        tracer_run(w, s->run, s->run_n);
    for (uint32_t i = 0; w->stages.open->events - first < s->run_n && i < s->run_n; i++) {
        if (s->run[i].reason != REASON(REASON_NONE))
            refused_event(w, &s->run_origin[i], &s->run[i]);
        if (s->run[i].reason == REASON(STAGE_TIMEOUT)) /* so was the rest of this run */
            event_hold_books(&w->stages, &s->run[i], REASON(STAGE_TIMEOUT));
    }
    s->run_n = 0;
    s->run_bytes = 0;
}

/* Moves the late ones among the events from `first` on, which are whole datagrams without a
 * request. They stay if the open block is on its way to the queue anyway. In an outage, all of them
 * leave a block that has requests, because that block waits for its refusal. */
static void separate_late(struct worker *w, uint32_t first)
{
    if (w->stages.open->requests > 0 && spills_at_once(w))
        late_queue_events(w, first);
    else if (w->stages.late && !spills_at_once(w) && !is_spilling(w) && !w->stages.is_held)
        late_take_events(w, first);
    w->stages.late = false;
}

void admit_flush(struct worker *w)
{
    uint32_t first;

    if (w->blocks->run_n == 0)
        return;
    first = w->stages.open->events;
    run_flush(w);
    separate_late(w, first);
}

void admit_single(struct worker *w, struct slice event)
{
    w->blocks->run_bytes += event.bytes + ASSIGNED_ID_ROOM;
    if (run_add(w, event, REQUEST_NONE, 0, true) == EVENTS_RUN_MAX)
        admit_flush(w);
}

/* The request's own durability counts, unless one of its types needs `region`. Without one, it
 * keeps the default, unless all its types are set to `quorum`. */
static uint8_t durability_of(const struct worker *w, const struct block *b,
                             const struct block_request *q)
{
    const uint8_t *of_type = w->stages.admission->settings.durability;
    bool is_quorum = q->first < b->events;

    if (!w->stages.admission->has_durabilities)
        return q->durability;
    for (uint32_t i = q->first; i < b->events; i++) {
        if (of_type[b->type[i]] == SETTINGS_REGION)
            return sluice_v1_Durability_REGION;
        is_quorum &= of_type[b->type[i]] == SETTINGS_QUORUM;
    }
    return q->durability ?: is_quorum ? sluice_v1_Durability_QUORUM : 0;
}

void admit_events(struct worker *w, const struct slice *slices, uint32_t n,
                  const struct block_request *request)
{
    uint16_t index = REQUEST_NONE;
    struct block *b = w->stages.open;
    uint32_t first;

    admit_flush(w);
    first = b->events;
    if (request)
        index = fill_request(w, b, request);
    if (request && w->tracer != NULL)
        tracer_begin(w);
    w->stages.region_wanted = request && request->durability == sluice_v1_Durability_REGION;
    for (uint32_t i = 0; i < n; i++) {
        if (run_add(w, slices[i], index, (uint16_t)i, false) == EVENTS_RUN_MAX)
            run_flush(w);
    }
    run_flush(w);
    w->stages.region_wanted = false;
    w->stages.book_refusal = REASON(REASON_NONE);
    if (!request) {
        separate_late(w, first);
        return;
    }
    b->request[index].events = (uint16_t)(b->events - b->request[index].first);
    b->request[index].durability = durability_of(w, b, &b->request[index]);
    if (w->tracer != NULL)
        tracer_end(w, b, &b->request[index], w->stages.late && !b->late);
    if (request->transport == TRANSPORT_TCP)
        w->tcp->connection[request->connection].lately = w->stages.late;
    if (w->stages.late && !b->late)
        late_take_request(w);
    else if (request->transport == TRANSPORT_TCP && !b->late)
        w->blocks->open_streamed += b->request[index].events;
    w->stages.late = false;
}

void admit_refused(struct worker *w, const struct block_request *request, unsigned reason)
{
    struct block *b = w->stages.open;
    uint16_t index;

    admit_flush(w);
    index = fill_request(w, b, request);
    assert(b->exceptions < BLOCK_EXCEPTIONS_MAX);
    b->exception[b->exceptions++] = (struct block_exception){
        .request = index,
        .reason = (uint16_t)reason,
    };
}

void admit_late_begin(struct worker *w)
{
    admit_flush(w);
    w->blocks->others = w->stages.open;
    w->stages.open = w->late->open;
}

void admit_late_end(struct worker *w)
{
    assert(w->blocks->run_n == 0 && w->stages.open == w->late->open);
    w->stages.open = w->blocks->others;
}

/* Does a client wait for the block, or does it have enough events? A write of one event costs as
 * much as one of a hundred. A flood that is held back also waits for the block, once that has
 * the whole window. */
static bool open_is_wanted(const struct worker *w)
{
    return w->stages.open->requests > 0 || w->stages.open->events >= BLOCK_WORTH_EVENTS ||
           (w->flood->interval_ns != 0 &&
            w->blocks->open_classes.of[FLOOD_CLASS] >= FLOOD_WINDOW_BYTES);
}

static bool open_is_used(const struct worker *w)
{
    const struct block *b = w->stages.open;

    return b && (b->events > 0 || b->requests > 0 || b->ranges > 0);
}

/* While datagrams are moderated, the open block collects those of several rests, which saves writes
 * and wake-ups of the cluster thread. Returns its distance from the previous block, or 0. */
static uint64_t open_moderated_ns(const struct worker *w)
{
    const struct block *b = w->stages.open;

    if (b->requests > 0 || b->events >= BLOCK_LARGE_EVENTS || w->blocks->open_classes.of[0] > 0 ||
        w->flood->urgent || w->flood->interval_ns != 0)
        return 0;
    return moderation_blocks_apart_ns(w->moderation, w->now_ns);
}

/* A fast disk would write a block for every other single event. So if events come faster than they
 * are answered, a small block keeps its distance from the one before. A client that waits for each
 * receipt is not delayed. */
static uint64_t open_wanted_ns(const struct worker *w)
{
    const struct blocks *s = w->blocks;

    if (s->at_cluster >= BLOCKS_AHEAD || !open_is_wanted(w))
        return UINT64_MAX;
    if (open_moderated_ns(w) > 0)
        return s->handed_ns + open_moderated_ns(w);
    return s->open_overlaps && w->stages.open->events < BLOCK_WORTH_EVENTS
               ? s->handed_ns + BLOCKS_APART_NS
               : 0;
}

/* When the open block could be handed over if there were no group commit. */
static uint64_t open_ready_ns(const struct worker *w)
{
    uint64_t old_ns, wanted_ns;

    if (!open_is_used(w))
        return UINT64_MAX;
    if (w->blocks->at_cluster >= half_of_blocks(w->blocks) && !open_is_for_spill(w))
        return datagram_queue_is_on(w) ? w->stages.open->opened_ns + BATCH_SPAN_NS : UINT64_MAX;
    old_ns = w->stages.open->opened_ns + w->config->pipeline.block_age_us_max * NS_PER_US;
    wanted_ns = open_wanted_ns(w);
    return wanted_ns < old_ns ? wanted_ns : old_ns;
}

static bool open_is_grouped(const struct worker *w)
{
    const struct block *b = w->stages.open;

    return b->events > 0 && (group_is_small(b->events, b->bytes) ||
                             atomic_load(&cluster_common(w->link)->schedule.is_far));
}

/* Hands the ready block over, unless it has to wait for its group. The block asks only once when
 * that is due: a busy worker might otherwise miss one group after the other. */
static void hand_over_with_group(struct worker *w)
{
    struct cluster_schedule *schedule = &cluster_common(w->link)->schedule;
    struct blocks *s = w->blocks;
    const bool is_grouped = open_is_grouped(w);

    if (is_grouped && s->open_group_ns == 0) {
        s->open_group_ns = atomic_load(&schedule->due_ns);
        if (w->now_ns < s->open_group_ns)
            atomic_fetch_or(&schedule->expected, cluster_link_bit(w->link->number));
    }
    if (is_grouped && w->now_ns < s->open_group_ns)
        return;
    w->stages.open->is_grouped = is_grouped;
    hand_over(w);
}

void blocks_turn_end(struct worker *w)
{
    admit_flush(w);
    meter_turn(&w->blocks->filled, w->now_ns);
    late_turn_end(w, w->blocks->handed_tail, w->blocks->handed_head);
    if (open_is_used(w) && w->draining)
        hand_over(w);
    else if (w->now_ns >= open_ready_ns(w))
        hand_over_with_group(w);
    if (!datagram_queue_is_empty(w))
        datagram_queue_turn_end(w);
}

uint64_t blocks_deadline_ns(const struct worker *w)
{
    const uint64_t ready_ns = open_ready_ns(w), group_ns = w->blocks->open_group_ns;

    return ready_ns > group_ns ? ready_ns : group_ns;
}

bool blocks_answerable(const struct worker *w)
{
    const struct blocks *s = w->blocks;

    return s->handed_head < s->handed_tail &&
           s->answered[block_number(w, s->handed[s->handed_head & s->handed_mask])];
}

uint32_t blocks_collect(struct worker *w)
{
    struct blocks *s = w->blocks;
    uint32_t n = 0;
    struct block *b;

    hold_turn(w);
    doubt_turn(w);
    tracer_turn(w);
    while ((b = ring_pop(&w->link->answer))) {
        s->answered_ns = w->now_ns;
        s->is_leaderless = b->refuse_reason == REASON(NOT_LEADER);
        if (b == w->queue->retry) {
            datagram_queue_on_answer(w);
            continue;
        }
        if (b->late) {
            late_answered(w);
            continue;
        }
        assert(!s->answered[block_number(w, b)] && s->at_cluster > 0);
        s->answered[block_number(w, b)] = true;
        s->at_cluster--;
        s->streamed_at_cluster -= s->streamed[block_number(w, b)];
        assert(s->streamed_at_cluster <= s->at_cluster);
        for (unsigned c = 0; c < WORKER_CLASSES; c++)
            s->classes_at_cluster.of[c] -= s->classes[block_number(w, b)].of[c];
    }
    while (blocks_answerable(w)) {
        b = s->handed[s->handed_head & s->handed_mask];
        s->answered[block_number(w, b)] = false;
        s->handed_head++;
        datagram_queue_take_refused(w, b);
        finish(w, b);
        n++;
    }
    return n + late_collect(w);
}

bool blocks_are_answered(const struct worker *w)
{
    return w->blocks->handed_head == w->blocks->handed_tail;
}

void blocks_count(const struct worker *w, uint64_t in_flight[LEDGER_TYPES])
{
    const struct blocks *s = w->blocks;

    for (uint64_t i = s->handed_head; i <= s->handed_tail; i++) {
        const struct block *b = i < s->handed_tail ? s->handed[i & s->handed_mask] : w->stages.open;

        for (unsigned t = 0; b && t < LEDGER_TYPES; t++)
            in_flight[t] += b->by_type[t];
    }
}
