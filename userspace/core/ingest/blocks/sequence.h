/*
 * sequence.h - notes the numbers of tracked producers' batches in the block that has their events.
 *
 * So a number enters the log with its events, or not at all. If a block makes no entry, because it
 * has no new event, its numbers go another way (range_queue.h). Events without an id get one from
 * their batch's bytes, as in a feed, so that a batch can be sent again over any transport.
 *
 * A client with Hello.run is tracked by the numbers of its requests, which change no id.
 *
 * Thread:  the worker's.
 */
#ifndef SLUICE_INGEST_BLOCKS_SEQUENCE_H
#define SLUICE_INGEST_BLOCKS_SEQUENCE_H

#include "ingest/blocks/blocks.h"
#include "ingest/core/core.h"
#include "ingest/stages/stages.h"
#include "store/gaps/feed_producers.h"

/* A batch as far as its number is concerned. */
struct numbered {
    struct slice producer; /* without bytes: it is not tracked */
    struct slice encoded;  /* the whole EventBatch */
    uint64_t number;
    uint8_t flags;   /* of struct block_range */
    uint64_t first;  /* the same, only with RANGE_CLIENT */
    uint32_t age_ms; /* and its `run` */
};

struct connection;

/* For a request that sequence_of() does not track. */
struct numbered sequence_of_client(struct worker *w, const struct connection *c, uint64_t request);
/* The client has all its receipts. */
void sequence_heartbeat(struct worker *w, const struct connection *c, bool ends);

struct numbered sequence_match(const struct worker *w, struct slice encoded,
                               const struct batch_walk *walk, bool is_feed);

/* is_feed: the batch came by multicast. */
static inline struct numbered sequence_of(const struct worker *w, struct slice encoded,
                                          const struct batch_walk *walk, bool is_feed)
{
    if (walk->producer.bytes == 0 || w->wc.feed_producers == NULL ||
        (!is_feed && !walk->consecutive &&
         w->stages.admission->settings.gaps_producers[0] == '\0' &&
         !atomic_load_explicit(&w->wc.feed_producers->has_any, memory_order_relaxed)))
        return (struct numbered){ .number = 0 };
    return sequence_match(w, encoded, walk, is_feed);
}

/* The bytes that the batch needs in a block besides its events. */
static inline uint32_t sequence_bytes(const struct numbered *batch)
{
    return batch->producer.bytes > 0 ? sizeof(struct block_range) : 0;
}

void sequence_admit_tracked(struct worker *w, const struct numbered *batch, uint32_t n,
                            const struct block_request *request);

/* As admit_events() with the worker's slices. */
static inline void sequence_admit(struct worker *w, const struct numbered *batch, uint32_t n,
                                  const struct block_request *request)
{
    if (batch->producer.bytes > 0)
        sequence_admit_tracked(w, batch, n, request);
    else
        admit_events(w, w->blocks->slices, n, request);
}

#endif
