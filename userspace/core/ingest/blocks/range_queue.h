/*
 * range_queue.h - the ranges of answered blocks that made no entry: those of heartbeats, duplicates
 * and invalid events. They wait here for the thread that writes them to the log.
 *
 * Thread:  the worker's; one other thread takes them (worker_take_range()).
 * Limits:  RANGE_QUEUE_MAX ranges; the batches of further ones are counted as unreported.
 */
#ifndef SLUICE_INGEST_BLOCKS_RANGE_QUEUE_H
#define SLUICE_INGEST_BLOCKS_RANGE_QUEUE_H

#include "ingest/core/core.h"

#define RANGE_QUEUE_MAX 2048u

struct range_queue {
    struct ring ring;
    _Atomic uint64_t unreported;
    uint64_t pushed;
    /* Twice as many as the ring holds, so that none is reused while it is being copied. */
    struct worker_range *item;
};

/* Returns 0 or -ENOMEM. */
int range_queue_open(struct worker *w);
void range_queue_close(struct worker *w);
/* For an answered block with ranges. */
void range_queue_add(struct worker *w, const struct block *b);
/* For a range of that block which range_queue_add() could not vouch for. */
void range_queue_add_one(struct worker *w, const struct block *b, const struct block_range *r);
/* For a client's heartbeat. Its loss opens no gap, so it leaves half the room to others. */
void range_queue_add_heartbeat(struct worker *w, const struct block_range *r);

#endif
