/*
 * range_queue.c - passes the ranges that are not in the log from a worker to another thread.
 */
#include "ingest/blocks/range_queue.h"

#include <string.h>

#include "base/alloc.h"
#include "base/job/job.h"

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

void range_queue_add(struct worker *w, const struct block *b)
{
    struct range_queue *q = w->range_queue;

    if (memchr(b->verdict, VERDICT_COMMITTED, b->events) != NULL ||
        memchr(b->verdict, VERDICT_REFUSED, b->events) != NULL)
        return;
    for (const struct block_range *r = b->range; r < b->range + b->ranges; r++) {
        struct worker_range *item = &q->item[q->pushed % ITEMS];

        *item = (struct worker_range){ *r, b->term >> CLUSTER_EPOCH_SHIFT };
        if (ring_push(&q->ring, item))
            q->pushed++;
        else
            atomic_fetch_add_explicit(&q->unreported, r->last - r->first + 1, memory_order_relaxed);
    }
    if (b->ranges > 0)
        jobs_tell(JOB_ON_RANGES);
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
