/*
 * datagram_queue.c - see datagram_queue.h.
 */
#include "ingest/blocks/datagram_queue.h"

#include <assert.h>
#include <inttypes.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/report.h"
#include "cluster/freshness.h"
#include "ingest/blocks/ack.h"
#include "ingest/blocks/fill.h"
#include "ingest/blocks/range_queue.h"
#include "ingest/spill/spill.h"

#define RETRY_NS       (200 * NS_PER_MS)
#define SPILL_AGE_NS   (500 * NS_PER_MS)
#define SPILL_POLL_NS  NS_PER_MS
#define SPILL_RETRY_NS NS_PER_S
#define SPILL_STOP_NS  (10 * NS_PER_S) /* how long a stop waits for one write */
#define REPORT_NS      (10 * NS_PER_S)
#define MALLOC_PADDING 16u /* what the allocator adds to an item */

/* The queued part of one block. Its ranges follow the descriptors, and the events' bytes follow the
 * ranges. The descriptors' offsets are not used. */
struct queue_item {
    TAILQ_ENTRY(queue_item) link;
    uint64_t opened_ns, receive_time_ns; /* as in the block */
    uint32_t delta_ns_max;               /* the highest receive_delta_ns */
    uint32_t event_bytes;
    uint16_t events, ranges;
    bool is_submitted, is_spilling; /* it has a copy in the retry block; in the spill block */
    struct block_desc desc[];
};

/* The part of a sealed block that enters the queue. */
struct selection {
    uint32_t events, event_bytes, ranges;
    struct {
        uint16_t original; /* index into the arrays of struct block */
        uint32_t offset;   /* of its bytes, from the start of the payload */
    } event[BLOCK_EVENTS_MAX];
    uint16_t range[BLOCK_RANGES_MAX];
};

static struct cluster_queued *shared(const struct worker *w)
{
    return &cluster_common(w->link)->queued;
}

/* --- items ------------------------------------------------------------------------------------ */

static struct block_range *ranges_of(struct queue_item *item)
{
    return (struct block_range *)(item->desc + item->events);
}

static uint8_t *bytes_of(struct queue_item *item)
{
    return (uint8_t *)(ranges_of(item) + item->ranges);
}

static size_t item_bytes(uint32_t events, uint32_t event_bytes, uint32_t ranges)
{
    return sizeof(struct queue_item) + events * sizeof(struct block_desc) +
           ranges * sizeof(struct block_range) + event_bytes;
}

/* Returns NULL if the item would exceed the limit (Q6). */
static struct queue_item *item_alloc(struct worker *w, size_t bytes)
{
    const size_t charged = bytes + MALLOC_PADDING;
    const uint64_t before = atomic_fetch_add(&shared(w)->bytes, charged);
    struct queue_item *item = before + charged <= w->wc.queue_bytes_max ? malloc(bytes) : NULL;

    if (item == NULL)
        atomic_fetch_sub(&shared(w)->bytes, charged);
    return item;
}

/* Keeps the order of arrival: a refused block is older than those that bypassed the cluster. */
static void item_insert(struct worker *w, struct queue_item *item)
{
    struct datagram_queue *q = w->queue;
    struct queue_item *before = TAILQ_LAST(&q->items, queue_items);

    while (before != NULL && before->opened_ns > item->opened_ns)
        before = TAILQ_PREV(before, queue_items, link);
    if (before != NULL)
        TAILQ_INSERT_AFTER(&q->items, before, item, link);
    else
        TAILQ_INSERT_HEAD(&q->items, item, link);
    for (uint32_t i = 0; i < item->events; i++)
        q->in_flight[item->desc[i].type]++;
    atomic_fetch_add(&shared(w)->events, item->events);
}

static void item_free(struct worker *w, struct queue_item *item)
{
    struct datagram_queue *q = w->queue;
    const size_t bytes = item_bytes(item->events, item->event_bytes, item->ranges);

    TAILQ_REMOVE(&q->items, item, link);
    q->spill.items -= item->is_spilling;
    for (uint32_t i = 0; i < item->events; i++) {
        assert(q->in_flight[item->desc[i].type] > 0); /* Q4 */
        q->in_flight[item->desc[i].type]--;
    }
    if (atomic_fetch_sub(&shared(w)->events, item->events) == item->events)
        atomic_store(&shared(w)->dropped, 0);
    atomic_fetch_sub(&shared(w)->bytes, bytes + MALLOC_PADDING);
    free(item);
}

static void free_all(struct worker *w)
{
    for (struct queue_item *item = TAILQ_FIRST(&w->queue->items), *next; item; item = next) {
        next = TAILQ_NEXT(item, link);
        item_free(w, item);
    }
}

void datagram_queue_init(struct worker *w) { TAILQ_INIT(&w->queue->items); }

void datagram_queue_fini(struct worker *w)
{
    free_all(w);
    if (w->queue->retry != NULL)
        block_fini(w->queue->retry);
    free(w->queue->retry);
    if (w->queue->spill.block != NULL)
        block_fini(w->queue->spill.block);
    free(w->queue->spill.block);
}

/* --- into the queue --------------------------------------------------------------------------- */

static const struct block_header *sealed_header(const struct block *b)
{
    return (const struct block_header *)block_payload(b);
}

static const struct block_desc *sealed_desc(const struct block *b, uint32_t slot)
{
    return (const struct block_desc *)(block_payload(b) + sealed_header(b)->desc_offset) + slot;
}

static bool is_same_event(const struct block_desc *a, const struct block_desc *b)
{
    return a->key.lo == b->key.lo && a->key.hi == b->key.hi && a->timestamp_ns == b->timestamp_ns;
}

/* Finds the events without a request (Q2). After block_reseal(), the sealed payload has only some
 * of b->desc, in the same order, and of two equal events the first. The others lie behind it. */
static void select_events(const struct block *b, struct selection *ret)
{
    const struct block_header *h = sealed_header(b);
    uint16_t slot = 0;

    assert(h->magic == BLOCK_MAGIC && h->events <= b->events);
    ret->events = ret->event_bytes = ret->ranges = 0;
    for (uint16_t i = 0; i < b->events; i++) {
        const bool is_sealed = slot < h->events && is_same_event(&b->desc[i], sealed_desc(b, slot));

        if (b->request_of[i] == REQUEST_NONE) {
            ret->event[ret->events].original = i;
            ret->event[ret->events++].offset =
                is_sealed ? sealed_desc(b, slot)->offset : b->desc[i].offset;
            ret->event_bytes += b->desc[i].bytes;
        }
        slot += is_sealed;
    }
    assert(slot == h->events);
    for (uint16_t i = 0; i < h->ranges; i++) {
        if (!b->range_has_request[i]) /* Q5 */
            ret->range[ret->ranges++] = i;
    }
}

static int late_block_open(const struct worker *w, struct block **ret)
{
    struct block *b = ALLOC_ALIGNED(struct block);

    if (b == NULL || block_init(b, w->wc.id) < 0) {
        free(b);
        return -ENOMEM;
    }
    b->late = true;
    *ret = b;
    return 0;
}

/* Copies the selection into a new item. Returns 0 or -ENOMEM. */
static int enqueue(struct worker *w, struct block *b, const struct selection *s)
{
    const int e = w->queue->retry == NULL ? late_block_open(w, &w->queue->retry) : 0;
    struct queue_item *item =
        e == 0 ? item_alloc(w, item_bytes(s->events, s->event_bytes, s->ranges)) : NULL;
    uint8_t *to;

    if (item == NULL)
        return -ENOMEM;
    *item = (struct queue_item){ .opened_ns = b->opened_ns,
                                 .receive_time_ns = b->receive_time_ns,
                                 .event_bytes = s->event_bytes,
                                 .events = (uint16_t)s->events,
                                 .ranges = (uint16_t)s->ranges };
    for (uint32_t i = 0; i < s->ranges; i++)
        ranges_of(item)[i] = block_ranges(sealed_header(b))[s->range[i]];
    to = bytes_of(item);
    for (uint32_t i = 0; i < s->events; i++) {
        const struct block_desc *d = &b->desc[s->event[i].original];

        item->desc[i] = *d;
        item->delta_ns_max = MAX(item->delta_ns_max, d->receive_delta_ns);
        to = mempcpy(to, block_payload(b) + s->event[i].offset, d->bytes);
        b->verdict[s->event[i].original] = VERDICT_QUEUED;
    }
    b->queued = s->events;
    item_insert(w, item);
    return 0;
}

void datagram_queue_take_refused(struct worker *w, struct block *b)
{
    static struct report_limit limit;
    struct selection s;
    uint64_t dropped;
    int e;

    if (b->refuse_reason != sluice_v1_Reason_NOT_LEADER || !datagram_queue_is_on(w))
        return;
    select_events(b, &s);
    e = s.events + s.ranges > 0 ? enqueue(w, b, &s) : 0;
    if (e == 0)
        return;
    dropped = atomic_fetch_add(&shared(w)->dropped, s.events) + s.events;
    report_every(&limit, REPORT_NS, REPORT_WARN, "datagram_queue_full",
                 "the queue for datagrams is full at %" PRIu64 " bytes "
                 "(ingest.udp.queue_bytes_max), and has dropped %" PRIu64 " events so far",
                 w->wc.queue_bytes_max, dropped);
}

bool datagram_queue_take_open(struct worker *w, struct block *b)
{
    struct selection s;
    int e;

    assert(b->requests == 0 && b->events > 0);
    fill_seal(w, b);
    select_events(b, &s);
    assert(s.events == b->events);
    e = enqueue(w, b, &s);
    if (e == 0)
        b->refuse_reason = sluice_v1_Reason_NOT_LEADER;
    return e == 0;
}

/* --- to the cluster and back ------------------------------------------------------------------ */

/* Is there room for the item in b, and can b express the times at which its events arrived (Q1)? */
static bool item_fits(const struct worker *w, const struct block *b, const struct queue_item *item)
{
    const uint32_t events = b->events + item->events, ranges = b->ranges + item->ranges;
    const size_t bytes = b->bytes + item->event_bytes + BLOCK_PADDING_ROOM +
                         events * sizeof(struct block_desc) + ranges * sizeof(struct block_range);

    return events <= BLOCK_EVENTS_MAX && ranges <= BLOCK_RANGES_MAX &&
           bytes <= w->block_bytes_max && item->receive_time_ns >= b->receive_time_ns &&
           item->receive_time_ns - b->receive_time_ns <= UINT32_MAX - item->delta_ns_max;
}

static void item_append(const struct worker *w, struct block *b, struct queue_item *item)
{
    memcpy(b->range + b->ranges, ranges_of(item), item->ranges * sizeof b->range[0]);
    b->ranges += item->ranges;
    memcpy(block_payload(b) + b->bytes, bytes_of(item), item->event_bytes);
    for (uint32_t i = 0; i < item->events; i++) {
        const uint32_t at = b->events++;
        struct block_desc *d = &b->desc[at];

        *d = item->desc[i];
        d->offset = b->bytes;
        d->receive_delta_ns += (uint32_t)(item->receive_time_ns - b->receive_time_ns);
        b->content[at] = hash_content(w->stages.hash_key, block_payload(b) + d->offset, d->bytes);
        b->request_of[at] = REQUEST_NONE;
        b->type[at] = d->type;
        b->bytes += d->bytes;
    }
}

static bool write_is_overdue(const struct worker *w, uint64_t patience_ns)
{
    return w->queue->spill.is_lent && w->now_ns >= w->queue->spill.lent_ns + patience_ns;
}

/* Returns the first item from this one on that waits neither for the cluster nor for the disk. */
static struct queue_item *next_idle(const struct worker *w, struct queue_item *item)
{
    const bool is_hung = write_is_overdue(w, SPILL_PATIENCE_NS);

    while (item != NULL && (item->is_submitted || (item->is_spilling && !is_hung)))
        item = TAILQ_NEXT(item, link);
    return item;
}

static struct queue_item *oldest_idle(const struct worker *w)
{
    return next_idle(w, TAILQ_FIRST(&w->queue->items));
}

/* Copies the oldest idle items into the retry block or the spill block, and returns their number.
 * The first item always fits, because it came from one block. */
static uint32_t copy_oldest(struct worker *w, struct block *b)
{
    struct queue_item *item = oldest_idle(w);
    uint32_t items = 0;

    assert(item != NULL);
    block_reset(b);
    b->opened_ns = item->opened_ns;
    b->receive_time_ns = item->receive_time_ns;
    do {
        item_append(w, b, item);
        if (b == w->queue->retry)
            item->is_submitted = true;
        else
            item->is_spilling = true;
        items++;
        item = next_idle(w, TAILQ_NEXT(item, link));
    } while (item != NULL && item_fits(w, b, item));
    return items;
}

static void submit_oldest(struct worker *w)
{
    struct datagram_queue *q = w->queue;
    struct block *b = q->retry;

    assert(q->submitted == 0);
    q->submitted = copy_oldest(w, b);
    if (b->events > 0)
        fill_submit(w, b);
    else /* It has only the numbers of empty batches, which ack_block() passes on. */
        datagram_queue_on_answer(w);
}

/* The log has no range of a block with an event that could not be checked. So this reports the
 * ranges of an item without such an event. Its events begin at `first` in the retry block. */
static void report_ranges(struct worker *w, struct queue_item *item, uint32_t first)
{
    const struct block *b = w->queue->retry;

    if (memchr(b->verdict + first, VERDICT_REFUSED, item->events) != NULL)
        return;
    for (uint32_t i = 0; i < item->ranges; i++)
        range_queue_add_one(w, b, &ranges_of(item)[i]);
}

void datagram_queue_on_answer(struct worker *w)
{
    struct datagram_queue *q = w->queue;
    const bool is_decided = q->retry->refuse_reason == 0;
    const bool has_unchecked =
        is_decided && memchr(q->retry->verdict, VERDICT_REFUSED, q->retry->events) != NULL;
    uint32_t events = 0;

    assert(q->submitted > 0);
    if (is_decided)
        ack_block(w, q->retry);
    for (struct queue_item *item = TAILQ_FIRST(&q->items), *next; q->submitted > 0; item = next) {
        next = TAILQ_NEXT(item, link);
        if (!item->is_submitted)
            continue;
        item->is_submitted = false;
        q->submitted--;
        if (has_unchecked)
            report_ranges(w, item, events);
        events += item->events;
        if (is_decided) /* Q3 */
            item_free(w, item);
    }
    assert(events == q->retry->events); /* Q4 */
    q->due_ns = is_decided ? 0 : w->now_ns + RETRY_NS;
    q->is_refused_at_stop = !is_decided && w->draining;
}

/* --- to the disk ------------------------------------------------------------------------------ */

/* Frees the items that are now on the disk (S1). If the write took so long that an item was
 * submitted meanwhile, the cluster's answer counts for that item. */
static void on_written(struct worker *w, int result)
{
    struct datagram_queue *q = w->queue;

    for (struct queue_item *item = TAILQ_FIRST(&q->items), *next; q->spill.items > 0; item = next) {
        next = TAILQ_NEXT(item, link);
        if (!item->is_spilling)
            continue;
        item->is_spilling = false;
        q->spill.items--;
        if (result < 0 || item->is_submitted)
            continue;
        for (uint32_t i = 0; i < item->events; i++)
            w->ledger.spilled[item->desc[i].type]++;
        item_free(w, item);
    }
    q->spill.is_lent = false;
    q->spill.retry_ns = result < 0 ? w->now_ns + SPILL_RETRY_NS : 0;
}

static void write_oldest(struct worker *w)
{
    struct queue_spill *s = &w->queue->spill;
    const int e = s->block == NULL ? late_block_open(w, &s->block) : 0;

    assert(!s->is_lent && s->items == 0);
    if (e < 0) {
        on_written(w, e);
        return;
    }
    s->items = copy_oldest(w, s->block);
    if (s->block->events == 0) { /* as in submit_oldest() */
        ack_block(w, s->block);
        on_written(w, 0);
        return;
    }
    fill_seal(w, s->block);
    s->is_lent = true;
    s->lent_ns = w->now_ns;
    spill_write(w->wc.spill, w->wc.id, s->block);
}

/* When the next block goes to the spill job, or UINT64_MAX. Items wait until they are worth a sync,
 * unless the queue is filling up. */
static uint64_t write_due_ns(const struct worker *w)
{
    const struct queue_spill *s = &w->queue->spill;
    const struct queue_item *item = !s->is_lent && spill_is_on(w->wc.spill) ? oldest_idle(w) : NULL;

    if (item == NULL)
        return UINT64_MAX;
    if (atomic_load(&shared(w)->bytes) >= w->wc.queue_bytes_max / 4)
        return s->retry_ns;
    return MAX(s->retry_ns, item->opened_ns + SPILL_AGE_NS);
}

/* Can a stop leave the items to the spill job? */
static bool disk_takes_items(const struct worker *w)
{
    return spill_is_on(w->wc.spill) && w->now_ns >= w->queue->spill.retry_ns &&
           !write_is_overdue(w, SPILL_STOP_NS);
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Counts all items as refused, because the node stops and cannot store them (Q7). */
static void abandon(struct worker *w)
{
    for (unsigned t = 0; t < LEDGER_TYPES; t++) {
        w->ledger.refused[t] += w->queue->in_flight[t];
        w->ledger.reason[sluice_v1_Reason_STOPPING] += w->queue->in_flight[t];
        atomic_fetch_add(&shared(w)->abandoned, w->queue->in_flight[t]);
    }
    free_all(w);
}

static bool is_paused(const struct worker *w)
{
    return w->stages.admission->settings.ingest_paused;
}

/* A node that is behind may not know of a pause yet. It waits only while that risks no events. */
static bool waits_for_log(const struct worker *w)
{
    if (freshness_of_link(w->link, w->now_ns).lag_ms <= SPILL_LAG_MS_MAX)
        return false;
    return w->draining ? disk_takes_items(w)
                       : atomic_load(&shared(w)->bytes) < w->wc.queue_bytes_max / 2;
}

/* Waits once more after the node has caught up, because a worker takes new settings only at the
 * start of a turn. */
static void attempt(struct worker *w)
{
    struct datagram_queue *q = w->queue;
    const bool has_waited = q->waits_for_log;

    q->waits_for_log = waits_for_log(w);
    if (q->waits_for_log || has_waited || oldest_idle(w) == NULL)
        q->due_ns = w->now_ns + RETRY_NS;
    else
        submit_oldest(w);
}

static uint64_t attempt_due_ns(const struct worker *w)
{
    const struct datagram_queue *q = w->queue;

    return q->submitted > 0 || q->is_refused_at_stop || is_paused(w) ? UINT64_MAX : q->due_ns;
}

void datagram_queue_turn_end(struct worker *w)
{
    const struct datagram_queue *q = w->queue;
    const int result = q->spill.is_lent ? spill_result(w->wc.spill, w->wc.id) : -EINPROGRESS;

    assert(!datagram_queue_is_empty(w));
    if (result != -EINPROGRESS)
        on_written(w, result);
    if (w->now_ns >= attempt_due_ns(w))
        attempt(w);
    if (w->now_ns >= write_due_ns(w))
        write_oldest(w);
    if (q->submitted == 0 && w->draining && (q->is_refused_at_stop || is_paused(w)) &&
        !disk_takes_items(w))
        abandon(w);
}

uint64_t datagram_queue_deadline_ns(const struct worker *w)
{
    const uint64_t attempt_ns = attempt_due_ns(w);
    const uint64_t poll_ns = write_is_overdue(w, SPILL_PATIENCE_NS) ? RETRY_NS : SPILL_POLL_NS;
    const uint64_t disk_ns = w->queue->spill.is_lent ? w->now_ns + poll_ns : write_due_ns(w);

    return MIN(attempt_ns, disk_ns);
}
