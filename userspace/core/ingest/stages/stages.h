/*
 * stages.h - the four stages in their order, and the walk over a batch before them.
 *
 * A stage looks at events whose reason is REASON_NONE, refuses with event_refuse() (which counts by
 * type and reason), and returns how many are left. When a stage has used up its time
 * (stages.stage_ns_max), the rest of the run is refused as STAGE_TIMEOUT: see event.h.
 */
#ifndef SLUICE_INGEST_STAGES_STAGES_H
#define SLUICE_INGEST_STAGES_STAGES_H

#include "ingest/stages/event.h"

size_t decode_run(struct stages *s, struct event *ev, size_t n);
size_t validate_run(struct stages *s, struct event *ev, size_t n);
size_t enrich_run(struct stages *s, struct event *ev, size_t n);

/* Copies the remaining events into s->open, counts them in its by_type, and adds an exception for
 * every refused event that a request waits for. The caller has made sure that they fit. */
size_t batch_run(struct stages *s, struct event *ev, size_t n);

/* Receive times that are no further apart fit into one block: receive_delta_ns ends at 4.29 s. */
#define BATCH_SPAN_NS 4000000000ull

/* Returns desc.receive_delta_ns for the next event of b, which was received at that Unix time. It
 * moves b->receive_time_ns if necessary. If the times do not fit, the earliest become later. */
uint32_t batch_place_time(struct block *b, uint64_t receive_time_ns);

/* Runs all four, and measures their time. Returns the number of events that entered the block. */
size_t stages_run(struct stages *s, struct event *ev, size_t n);

/* Iterates over the top level of an EventBatch; nothing is copied. */
struct batch_walk {
    struct slice producer;
    uint64_t seq;
    bool receipt_wanted, consecutive;
    uint32_t events;      /* how many */
    uint32_t event_bytes; /* of all of them together */
};

/* Checks the whole top level. Fills slices[0..min(events, max)). Returns 0, -EBADMSG (malformed) or
 * -E2BIG (more than max events). */
int batch_walk(struct batch_walk *ret, struct slice *slices, uint32_t max, const uint8_t *data,
               size_t bytes);

/* Returns the type of a serialized Event if its first field is the type (which is all that the
 * program in the driver sees), else 0. */
unsigned event_peek_type(const uint8_t *data, size_t bytes);

#endif
