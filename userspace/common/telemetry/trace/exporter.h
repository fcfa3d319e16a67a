/*
 * exporter.h - sends traces to a collector: OTLP over HTTP, in protobuf.
 *
 * A thread of its own takes them from the workers' pools five times a second. What the collector
 * does not take in time is counted and forgotten, so a collector that is slow or gone costs nothing
 * but traces.
 *
 * Thread:  open, start and stop: the caller's; exporter_pool() before the workers start;
 *          exporter_count() any.
 * Memory:  a pool for each worker, and one request.
 * Limits:  EXPORTER_TRACES_MAX traces a request, EXPORTER_MS_MAX for it; after a failure a pause of
 *          a second.
 * Errors:  reported, at most once in ten minutes.
 */
#ifndef SLUICE_TELEMETRY_TRACE_EXPORTER_H
#define SLUICE_TELEMETRY_TRACE_EXPORTER_H

#include "config/config.h"
#include "telemetry/trace/trace.h"

#define EXPORTER_TRACES_MAX 64u
#define EXPORTER_MS_MAX     10000L

struct exporter;

/* Returns 0 with NULL if the configuration has no endpoint, or a negative errno. The configuration
 * is borrowed. */
int exporter_open(struct exporter **ret, const struct config *config, unsigned workers,
                  const char *version);
int exporter_start(struct exporter *e);
/* Sends what is left, for two seconds at most, and frees all. After the workers have ended. */
void exporter_stop(struct exporter *e);

/* All accept NULL. */
struct trace_pool *exporter_pool(struct exporter *e, unsigned worker);
void exporter_count(const struct exporter *e, uint64_t *ret_sent, uint64_t *ret_dropped);

#endif
