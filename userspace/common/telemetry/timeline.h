/*
 * timeline.h - a node's rates and latencies of the last hour, for graphs. Each point is the
 * difference between two readings of counters that are kept anyway.
 *
 * Thread:  one adds, any reads. It begins as zeros.
 * Memory:  40 KiB, and nothing on the disk: a restart begins an empty hour.
 */
#ifndef SLUICE_TELEMETRY_TIMELINE_H
#define SLUICE_TELEMETRY_TIMELINE_H

#include <jansson.h>
#include <pthread.h>

#include "proto/rule.pb.h"

#define TIMELINE_STEP_S 5u
#define TIMELINE_POINTS (3600u / TIMELINE_STEP_S)

enum timeline_series {
    TIMELINE_EVENTS,
    TIMELINE_LOG_EVENTS,
    TIMELINE_DUPLICATES,
    TIMELINE_REFUSED,
    TIMELINE_DROPPED,
    TIMELINE_LATENCY_MEAN,
    TIMELINE_LATENCY_P50,
    TIMELINE_LATENCY_P99,
    TIMELINE_LAG,
    TIMELINE_RULE_LAG,
    TIMELINE_SERIES,
};

struct timeline_counts {
    uint64_t unix_ns, monotonic_ns;
    sluice_v1_RuleFigures figures;
    uint64_t log_events;
    uint64_t lag_ns;           /* UINT64_MAX: not known */
    uint64_t rules_waiting_ns; /* as in RulesStatus */
};

struct timeline {
    pthread_mutex_t lock;
    struct timeline_counts last; /* monotonic_ns 0: there was none */
    uint64_t points;             /* ever added */
    struct timeline_point {
        uint64_t unix_s, log_events;
        float value[TIMELINE_SERIES]; /* NAN: there is none */
    } point[TIMELINE_POINTS];
};

void timeline_add(struct timeline *t, const struct timeline_counts *now);
/* The sum of a rate over the last minute. */
double timeline_last_minute(struct timeline *t, enum timeline_series series);
/* The number of events that the log had taken so long ago, or at the oldest point if the ring is
 * too short for that. 0: the node has not run for so long. */
uint64_t timeline_log_events_ago(struct timeline *t, uint64_t seconds);
/* An object with an array for the times, and one for each series. */
json_t *timeline_json(struct timeline *t);

#endif
