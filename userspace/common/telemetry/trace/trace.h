/*
 * trace.h - what became of a request or an event, and when: from the workers to the exporter.
 *
 *   worker    trace_take(), fills it in, trace_give()
 *   exporter  makes spans of it (spans.h), and puts it back
 *
 * Thread:  a pool is between one worker and the exporter.
 * Memory:  TRACES_MAX, allocated in trace_pool_init().
 * Full:    trace_take() returns NULL, and counts.
 */
#ifndef SLUICE_TELEMETRY_TRACE_TRACE_H
#define SLUICE_TELEMETRY_TRACE_TRACE_H

#include "base/thread/ring.h"

#define TRACES_MAX         4096u /* of a worker; a power of two */
#define TRACE_PARENT_BYTES 25u   /* Event.traceparent: trace id, parent id, flags */
#define TRACE_STAGES       4u    /* decode, validate, enrich, batch */

struct trace {
    uint8_t parent[TRACE_PARENT_BYTES]; /* zeros: it begins a trace of its own */
    bool request;                       /* else: a single event */
    uint8_t reason;                     /* enum Reason, of a refused event */
    uint64_t begun_unix_ns;
    uint64_t begun_ns; /* monotonic, as all times below */
    uint64_t stage_ns[TRACE_STAGES];
    uint32_t events, accepted, duplicates; /* of them; the rest was refused */
    uint64_t index;                        /* in the log; 0: it has none of them */
    uint64_t answered_ns;                  /* 0: it never was in a block */
    uint64_t region_ns;                    /* both regions have it, or the wait is over; 0: there is
                                            * one region */
    bool region_missing;                   /* the other region did not confirm it in time */

    /* The worker's. */
    uint32_t first, in_block; /* its events in the block */
    uint64_t epoch, due_ns;
    struct trace *next;
};

struct trace_pool {
    struct ring idle, given; /* to the worker, to the exporter */
    _Atomic uint64_t dropped;
    struct trace *all;
};

/* 0 or -ENOMEM. */
int trace_pool_init(struct trace_pool *p);
void trace_pool_fini(struct trace_pool *p); /* accepts zeros */

/* Worker: one with undefined contents; NULL: all are in use. */
struct trace *trace_take(struct trace_pool *p);
void trace_give(struct trace_pool *p, struct trace *t);
/* Worker: counts one that will not be given. */
void trace_drop(struct trace_pool *p);

/* Does whoever has begun this trace want spans? The W3C flag "sampled" says so. */
bool trace_is_wanted(const uint8_t parent[TRACE_PARENT_BYTES]);

#endif
