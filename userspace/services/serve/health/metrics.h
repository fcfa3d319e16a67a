/*
 * metrics.h - the figures of a node as Prometheus reads them (docs/reference/metrics.md lists all).
 *
 * They are the answers that `sluice status`, `sluice ledger` and `sluice xdp status` get, in
 * Prometheus' words: seconds, bytes, and counters that end with _total.
 *
 * Thread:  any; no state.
 * Memory:  the caller's stream, some 40 KiB.
 * Limits:  labels are names of types, reasons, stages, workers, interfaces and members, which all
 *          have a highest number. Producers can make new ones only by gaps, and only 128; or by
 *          a flow that takes the name of a function from events (telemetry/function_counts.h).
 */
#ifndef SLUICE_SERVE_HEALTH_METRICS_H
#define SLUICE_SERVE_HEALTH_METRICS_H

#include <stdio.h>

#include "cluster/cluster.h"
#include "net/status_list.h"
#include "query/follow/position.h"
#include "serve/health/caps.h"

/* The number of answers by status. */
#define HTTP_STATUSES_MAX 600u
struct http_answers {
    uint64_t by_status[HTTP_STATUSES_MAX];
};

#define METRICS_TEXT "text/plain; version=0.0.4; charset=utf-8"
#define METRICS_OPEN "application/openmetrics-text; version=1.0.0; charset=utf-8"

struct metrics_of {
    sluice_v1_StatusResponse status;
    struct status_list list;
    struct caps caps;
    const sluice_v1_ProblemList *problems; /* NULL: not known */
    sluice_v1_LedgerResponse ledger;
    sluice_v1_XdpStatusResponse xdp;
    sluice_v1_SubscriptionEntry shares[CLUSTER_POSITIONS_MAX]; /* lags only if there is a group */
    uint32_t shares_count;
    struct ingestion_id last_event; /* of the log, if there are any */
    sluice_v1_GapsResponse gaps;    /* the first runs with open gaps */
    unsigned http_connections;      /* of this server */
    const struct http_answers *http_answers;
};

/* open_metrics: in OpenMetrics, else in Prometheus' older text format. */
void metrics_write(FILE *out, const struct metrics_of *m, bool open_metrics);

#endif
