/*
 * pacing.h - slows the connections that saturate a worker while queries wait for the index
 * (docs/design/bursts.md#pacing). Datagrams and slower connections never wait for it.
 *
 * Thread:  the worker's. A struct pacing begins as zeros.
 */
#ifndef SLUICE_INGEST_TRANSPORT_PACING_H
#define SLUICE_INGEST_TRANSPORT_PACING_H

#include <stdbool.h>

#include "base/clock.h"

#define PACING_AFTER_NS  (100 * NS_PER_MS) /* of one pass of the index over the new records */
#define PACING_UNTIL_NS  (10 * NS_PER_S)   /* a longer pass is a rebuild, or hangs */
#define PACING_PERIOD_NS (20 * NS_PER_MS)
/* A connection waits for the next period only if it and its worker have both used their events. */
#define PACING_WORKER_EVENTS     2000u
#define PACING_CONNECTION_EVENTS 500u

/* The events that a worker or a connection has admitted in one period. */
struct pacing {
    uint64_t end_ns; /* of that period; for a worker, 0 means that it is not paced */
    uint32_t events;
};

/* Begins a worker's turn. pass_ns: when the index began its current pass, or 0. */
static inline void pacing_turn(struct pacing *worker, uint64_t pass_ns, uint64_t now_ns)
{
    if (pass_ns == 0 || now_ns < pass_ns + PACING_AFTER_NS || now_ns >= pass_ns + PACING_UNTIL_NS)
        *worker = (struct pacing){ 0 };
    else if (now_ns >= worker->end_ns)
        *worker = (struct pacing){ .end_ns = now_ns + PACING_PERIOD_NS };
}

static inline bool pacing_is_spent(const struct pacing *worker)
{
    return worker->events >= PACING_WORKER_EVENTS;
}

static inline bool pacing_holds(const struct pacing *worker, const struct pacing *connection)
{
    return pacing_is_spent(worker) && connection->end_ns == worker->end_ns &&
           connection->events >= PACING_CONNECTION_EVENTS;
}

static inline void pacing_count(struct pacing *worker, struct pacing *connection, uint32_t events)
{
    if (worker->end_ns == 0)
        return;
    if (connection->end_ns != worker->end_ns)
        *connection = (struct pacing){ .end_ns = worker->end_ns };
    connection->events += events;
    worker->events += events;
}

#endif
