/*
 * exporter.h - sends traces to a collector: OTLP over HTTP, in protobuf.
 *
 * A thread of its own takes them from the workers' pools five times a second. It repeats a request
 * after the failures that OTLP calls retryable. Traces that find no room meanwhile are counted and
 * forgotten, so a collector that is slow or gone costs nothing but traces.
 *
 * Thread:  open, start and stop: the caller's; exporter_pool() before the workers start;
 *          exporter_count() any.
 * Memory:  a pool for each worker, and one request.
 * Limits:  EXPORTER_TRACES_MAX traces a request, EXPORTER_MS_MAX for each attempt, and
 *          EXPORTER_RETRY_S_MAX for all of them.
 * Errors:  reported, at most once in ten minutes.
 */
#ifndef SLUICE_TELEMETRY_TRACE_EXPORTER_H
#define SLUICE_TELEMETRY_TRACE_EXPORTER_H

#include "config/config.h"
#include "telemetry/trace/trace.h"

#define EXPORTER_TRACES_MAX  64u
#define EXPORTER_MS_MAX      10000L
#define EXPORTER_RETRY_S_MAX 300

struct exporter;

struct exporter_counts {
    uint64_t sent, dropped;  /* traces */
    uint64_t rejected_spans; /* of the sent traces, as the collector has reported */
};

/* Returns 0 with NULL if the configuration has no endpoint, or a negative errno. The configuration
 * is borrowed. */
int exporter_open(struct exporter **ret, const struct config *config, unsigned workers,
                  const char *version);
int exporter_start(struct exporter *e);
/* Sends what is left, for two seconds at most, and frees all. After the workers have ended. */
void exporter_stop(struct exporter *e);

/* All accept NULL. */
struct trace_pool *exporter_pool(struct exporter *e, unsigned worker);
struct exporter_counts exporter_count(const struct exporter *e);

#endif
