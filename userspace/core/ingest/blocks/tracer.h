/*
 * tracer.h - notes when requests and events pass the stages and the log, for spans
 * (telemetry/trace/spans.h).
 *
 * A request is traced if its HTTP header "traceparent" asks for it, and one of trace.sample others.
 * An event is traced if its own traceparent asks for it, and one of trace.sample others of those
 * that come in datagrams and get no receipt.
 *
 * Thread:  the worker's.
 * Memory:  of the exporter's pool; a block has a list of its traces.
 * Limits:  TRACES_MAX. Requests that move to a late block (late.c) are not traced, and count as
 *          dropped.
 */
#ifndef SLUICE_INGEST_BLOCKS_TRACER_H
#define SLUICE_INGEST_BLOCKS_TRACER_H

#include "ingest/core/core.h"
#include "telemetry/trace/trace.h"

struct tracer_mark {
    uint64_t ns; /* monotonic */
    uint64_t stage_ns[TRACE_STAGES];
};

/* worker.tracer; NULL: tracing is off. */
struct tracer {
    struct trace_pool *pool;
    uint32_t sample, passed; /* since the last one that was a sample */
    const uint8_t *parent;   /* of the request that comes next; NULL: it has none */
    struct tracer_mark request;
    struct trace *fresh;           /* of the request that is being admitted */
    struct trace *spare;           /* taken from the pool, and not used */
    struct trace *waiting, **last; /* for the other region, the oldest first */
};

/* 0 or -ENOMEM. */
int tracer_open(struct worker *w);
void tracer_close(struct worker *w);

/* These four are for workers with a tracer. tracer_run() is stages_run() for these events, whose
 * places in the open block are then known. */
void tracer_run(struct worker *w, struct event *ev, uint32_t n);
/* A request's events come next. */
void tracer_begin(struct worker *w);
/* The request's events are in b now. moves: they go on to a late block. */
void tracer_end(struct worker *w, struct block *b, const struct block_request *q, bool moves);
/* A block with traces came back. */
void tracer_answered(struct worker *w, const struct block *b);

/* These are for all workers. Gives the traces that need not wait for the other region any more. */
void tracer_turn(struct worker *w);
/* Has the other region confirmed the oldest one that waits for it? */
bool tracer_due(const struct worker *w);
/* The time when it is late, or UINT64_MAX. */
uint64_t tracer_deadline_ns(const struct worker *w);

#endif
