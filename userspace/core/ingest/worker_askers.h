/*
 * worker_askers.h - gives a worker's owner the askers, whose first thread the owner has to start.
 */
#ifndef SLUICE_INGEST_WORKER_ASKERS_H
#define SLUICE_INGEST_WORKER_ASKERS_H

#include "ingest/protocol/http_askers.h"

struct worker;

/* Returns the worker's askers, which last until worker_close(). Any thread. */
struct http_askers *worker_askers(struct worker *w);

#endif
