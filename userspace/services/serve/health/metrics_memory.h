/*
 * metrics_memory.h - the metrics of the memory budget, for metrics.c.
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_MEMORY_H
#define SLUICE_SERVE_HEALTH_METRICS_MEMORY_H

#include "proto/admin.pb.h"
#include "serve/health/metrics_writer.h"

void metrics_put_memory(struct writer *w, const sluice_v1_MemoryStatus *m);

#endif
