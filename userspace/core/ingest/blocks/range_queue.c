/*
 * range_queue.c - passes the ranges that are not in the log from a worker to another thread.
 */
#include "ingest/blocks/range_queue.h"

#include <string.h>

#include "base/alloc.h"
#include "base/job/job.h"
#include "ingest/blocks/datagram_queue.h"
#include "ingest/blocks/late.h"
#include "ingest/spill/spill.h"

#define ITEMS (2 * RANGE_QUEUE_MAX)

int range_queue_open(struct worker *w)
{
    struct range_queue *q = w->range_queue = ALLOC_ALIGNED(struct range_queue);

    if (q == NULL || (q->item = calloc(ITEMS, sizeof *q->item)) == NULL)
        return -ENOMEM;
    return ring_init(&q->ring, RANGE_QUEUE_MAX);
}

void range_queue_close(struct worker *w)
{
    if (w->range_queue == NULL)
        return;
    ring_fini(&w->range_queue->ring);
    free(w->range_queue->item);
    free(w->range_queue);
}

static void push(struct range_queue *q, const struct block *b, const struct block_range *r)
{
    struct worker_range *item = &q->item[q->pushed % ITEMS];

    if (b != NULL && (r->flags & RANGE_CLIENT)) /* the client's next range will stand for it */
        return;
    *item = (struct worker_range){ .range = *r,
                                   .epoch = b != NULL ? b->term >> CLUSTER_EPOCH_SHIFT : 0 };
    if (ring_push(&q->ring, item))
        q->pushed++;
    else
        atomic_fetch_add_explicit(&q->unreported, r->last - r->first + 1, memory_order_relaxed);
}

static void push_others(struct worker *w, const struct block *b)
{
    const struct late_batches *all = late_batches_of(w->late, b);

    for (const struct late_batch *x = all->at; x < all->at + all->n; x++) {
        struct block_range r = b->range[x->range];

        r.first = r.last = x->number;
        r.earliest_ns = x->earliest_ns;
        r.latest_ns = x->latest_ns;
        if (memchr(b->verdict + x->first, VERDICT_REFUSED, x->end - x->first) == NULL)
            push(w->range_queue, b, &r);
    }
}

void range_queue_add(struct worker *w, const struct block *b)
{
    const uint64_t pushed = w->range_queue->pushed;

    if (b->refuse_reason != 0)
        return;
    if (b->ranges > 0)
        spill_note_ranges(w->wc.spill, b->range, b->ranges, !datagram_queue_is_empty(w));
    if (memchr(b->verdict, VERDICT_REFUSED, b->events) != NULL) {
        if (b->late && b != w->queue->retry)
            push_others(w, b);
    } else if (memchr(b->verdict, VERDICT_COMMITTED, b->events) == NULL) {
        for (const struct block_range *r = b->range; r < b->range + b->ranges; r++)
            push(w->range_queue, b, r);
    }
    if (w->range_queue->pushed != pushed)
        jobs_tell(JOB_ON_RANGES);
}

void range_queue_add_one(struct worker *w, const struct block *b, const struct block_range *r)
{
    push(w->range_queue, b, r);
    jobs_tell(JOB_ON_RANGES);
}

void range_queue_add_heartbeat(struct worker *w, const struct block_range *r)
{
    if (w->range_queue->pushed - w->range_queue->ring.head < RANGE_QUEUE_MAX / 2)
        range_queue_add_one(w, NULL, r);
}

bool worker_take_range(struct worker *w, struct worker_range *ret)
{
    const struct worker_range *item = ring_pop(&w->range_queue->ring);

    if (item != NULL)
        *ret = *item;
    return item != NULL;
}

uint64_t worker_unreported(struct worker *w)
{
    return atomic_load_explicit(&w->range_queue->unreported, memory_order_relaxed);
}
