/*
 * datagram_queue.h - keeps events that have no request while the cluster cannot store them, and
 * submits them again or hands them to the spill job. docs/design/datagram-queue.md has the states
 * and the invariants Q1 to Q8.
 *
 * Thread:  the worker's. All workers share the counters in cluster_common.queued.
 * Memory:  allocated on demand: worker_config.queue_bytes_max for all workers, and two blocks each.
 * Errors:  a failed allocation counts as a full queue.
 */
#ifndef SLUICE_INGEST_BLOCKS_DATAGRAM_QUEUE_H
#define SLUICE_INGEST_BLOCKS_DATAGRAM_QUEUE_H

#include <sys/queue.h>

#include "ingest/core/core.h"

struct datagram_queue {
    TAILQ_HEAD(queue_items, queue_item) items; /* the oldest first */
    struct block *retry;                       /* NULL until the first item is queued */
    uint32_t submitted;                        /* items that are with the cluster in `retry` */
    uint64_t due_ns;                           /* of the next attempt */
    bool is_refused_at_stop;                   /* an attempt has failed while the worker drains */
    bool waits_for_log;                        /* at the last attempt, the node was behind */
    uint64_t in_flight[LEDGER_TYPES];
    struct queue_spill {
        struct block *block; /* NULL until the first item is spilled */
        bool is_lent;        /* the job has the block */
        uint32_t items;      /* that have a copy in the block */
        uint64_t lent_ns;
        uint64_t retry_ns; /* after an error, nothing is spilled before this time */
    } spill;
};

void datagram_queue_init(struct worker *w);
void datagram_queue_fini(struct worker *w);

static inline bool datagram_queue_is_on(const struct worker *w)
{
    return w->wc.queue_bytes_max > 0;
}

static inline bool datagram_queue_is_empty(const struct worker *w)
{
    return TAILQ_EMPTY(&w->queue->items);
}

/* If the cluster has refused b as NOT_LEADER, copies its events without a request, and gives them
 * VERDICT_QUEUED. Without room, they stay refused. */
void datagram_queue_take_refused(struct worker *w, struct block *b);
/* Does the same for a block without requests that the cluster has not seen. Returns false if there
 * is no room: the caller then submits b as usual. */
bool datagram_queue_take_open(struct worker *w, struct block *b);

/* Handles the retry block, which has come back from the cluster. */
void datagram_queue_on_answer(struct worker *w);

/* These two need a queue that is not empty. The first one submits or spills the oldest items when
 * that is due, and the second one returns that time, or UINT64_MAX. */
void datagram_queue_turn_end(struct worker *w);
uint64_t datagram_queue_deadline_ns(const struct worker *w);

#endif
