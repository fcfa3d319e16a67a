/*
 * worker_sockets.h - a worker's UDP sockets, for the thread that stops the node.
 */
#ifndef SLUICE_INGEST_WORKER_SOCKETS_H
#define SLUICE_INGEST_WORKER_SOCKETS_H

#include "ingest/transport/endpoint.h"

struct worker_sockets {
    const struct listener *at;
    uint32_t n;
    uint32_t unicast; /* these come first; the multicast sockets behind them may be closed (-1) */
    uint64_t block_time_ns_max; /* as in struct worker */
};

/* Like worker_drain(), but the worker stops reading its unicast sockets at once, and leaves their
 * datagrams to the next process. */
void worker_drain_for_restart(struct worker *w);

/* Lends the sockets of a worker that has drained, or was never started. The worker no longer reads
 * them or counts their drops. */
struct worker_sockets worker_sockets(struct worker *w);

#endif
