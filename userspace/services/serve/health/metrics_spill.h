/*
 * metrics_spill.h - the metrics of the datagrams that wait on disk for a leader.
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_SPILL_H
#define SLUICE_SERVE_HEALTH_METRICS_SPILL_H

#include "proto/node.pb.h"
#include "serve/health/metrics_writer.h"

void metrics_put_spill(struct writer *w, const sluice_v1_SpillStatus *s);

#endif
