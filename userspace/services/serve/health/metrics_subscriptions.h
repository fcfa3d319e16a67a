/*
 * metrics_subscriptions.h - the metrics of named subscriptions and consumer groups.
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_SUBSCRIPTIONS_H
#define SLUICE_SERVE_HEALTH_METRICS_SUBSCRIPTIONS_H

#include "serve/health/metrics.h"
#include "serve/health/metrics_writer.h"

void metrics_put_subscriptions(struct writer *w, const struct metrics_of *m);

#endif
