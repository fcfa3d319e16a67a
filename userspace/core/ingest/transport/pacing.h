/*
 * pacing.h - slows the connections that saturate a worker, while queries wait for the index or the
 * jobs are behind (docs/design/bursts.md#pacing). Datagrams never wait for it.
 *
 * Thread:  the worker's. Both structs begin as zeros.
 */
#ifndef SLUICE_INGEST_TRANSPORT_PACING_H
#define SLUICE_INGEST_TRANSPORT_PACING_H

#include <sys/param.h>

#include "base/clock.h"

#define PACING_AFTER_NS  (100 * NS_PER_MS) /* of one pass of the index over the new records */
#define PACING_UNTIL_NS  (10 * NS_PER_S)   /* a longer pass is a rebuild, or hangs */
#define PACING_PERIOD_NS (20 * NS_PER_MS)
/* A connection waits for the next period only if it and its worker have both used their events. */
#define PACING_WORKER_EVENTS         2000u
#define PACING_CONNECTION_EVENTS     500u
#define PACING_CONNECTION_EVENTS_MIN 16u

/* The events that a worker or a connection has admitted in one period. */
struct pacing {
    uint64_t end_ns; /* of that period; for a worker, 0 means that it is not paced */
    uint32_t events;
};

/* A worker's period, and its limits. */
struct pacer {
    struct pacing period;
    uint32_t worker_events, connection_events;
};

/* Many connections that stay within their limit can still outrun the jobs together. So the limit is
 * halved after a period with more than twice the worker's events, and recovers after a quiet
 * one. */
static inline uint32_t pacing_next_limit(const struct pacer *p)
{
    if (p->period.end_ns == 0)
        return PACING_CONNECTION_EVENTS;
    if (p->period.events > 2 * p->worker_events)
        return MAX(p->connection_events / 2, PACING_CONNECTION_EVENTS_MIN);
    if (p->period.events < p->worker_events)
        return MIN(p->connection_events * 2, PACING_CONNECTION_EVENTS);
    return p->connection_events;
}

/* Begins a worker's turn. pass_ns: when the index began its current pass, or 0. jobs_per_s: the
 * events a second that the jobs allow this worker, or 0 for any number. */
static inline void pacing_turn(struct pacer *p, uint64_t pass_ns, uint32_t jobs_per_s,
                               uint64_t now_ns)
{
    const struct pacing next = { .end_ns = now_ns + PACING_PERIOD_NS };
    const bool queries_wait =
        pass_ns != 0 && now_ns >= pass_ns + PACING_AFTER_NS && now_ns < pass_ns + PACING_UNTIL_NS;

    if (jobs_per_s == 0 && !queries_wait)
        p->period = (struct pacing){ 0 };
    else if (now_ns >= p->period.end_ns && jobs_per_s == 0)
        *p = (struct pacer){ next, PACING_WORKER_EVENTS, PACING_CONNECTION_EVENTS };
    else if (now_ns >= p->period.end_ns)
        *p = (struct pacer){ next, jobs_per_s / (NS_PER_S / PACING_PERIOD_NS),
                             pacing_next_limit(p) };
}

static inline bool pacing_is_spent(const struct pacer *p)
{
    return p->period.end_ns != 0 && p->period.events >= p->worker_events;
}

static inline bool pacing_holds(const struct pacer *p, const struct pacing *connection)
{
    return pacing_is_spent(p) && connection->end_ns == p->period.end_ns &&
           connection->events >= p->connection_events;
}

static inline void pacing_count(struct pacer *p, struct pacing *connection, uint32_t events)
{
    if (p->period.end_ns == 0)
        return;
    if (connection->end_ns != p->period.end_ns)
        *connection = (struct pacing){ .end_ns = p->period.end_ns };
    connection->events += events;
    p->period.events += events;
}

#endif
