/*
 * receive.h - puts datagrams into blocks, in their order of arrival or by their classes.
 */
#ifndef SLUICE_INGEST_PROTOCOL_RECEIVE_H
#define SLUICE_INGEST_PROTOCOL_RECEIVE_H

#include "ingest/core/core.h"

struct receive {
    uint64_t class_ns[WORKER_CLASSES]; /* when the class was last served */
    /* A turn could not serve all datagrams, and the queues have not been empty since. */
    bool has_backlog;
    bool datagrams_first; /* TCP has left them no block */
};

void receive_serve(struct worker *w);
/* Are there datagrams that may be taken now? */
bool receive_waiting(const struct worker *w);
/* May a class be waiting for class 0? Then its queue has to be looked at from time to time. */
bool receive_delays(const struct worker *w);
/* For the end of the worker: stops taking datagrams when there are none, or when the time is
 * over. */
void receive_drain_step(struct worker *w);

#endif
