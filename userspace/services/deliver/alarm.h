/*
 * alarm.h - the condition of an alarm, like "errors > 10 in 5m, 2 times": reads it, and decides
 * what a period's figures make of the alarm. watcher.c gathers the figures.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_ALARM_H
#define SLUICE_DELIVER_ALARM_H

#include "config/spec.h"
#include "proto/rule.pb.h"
#include "telemetry/latency.h"

enum alarm_metric {
    /* Sums over the period and all nodes. */
    METRIC_EVENTS,
    METRIC_ERRORS,
    METRIC_DUPLICATES,
    METRIC_DROPS,
    METRIC_RULE_FAILURES,
    METRIC_RULE_FAILED,
    /* The highest value in the period. */
    METRIC_DEAD_LETTERS,
    METRIC_NODES_DOWN,
    METRIC_DISK_PERCENT,
    METRIC_RULE_LAG, /* this and the following ones are times, in ms */
    METRIC_REGION_LAG,
    /* Of the events that were answered in the period. */
    METRIC_LATENCY,
    METRIC_LATENCY_P99,
    ALARM_METRICS,
};
#define METRIC_HIGHEST_FIRST METRIC_DEAD_LETTERS

struct alarm {
    enum alarm_metric metric;
    enum { ALARM_ABOVE, ALARM_AT_LEAST, ALARM_BELOW, ALARM_AT_MOST } comparison;
    double limit;
    uint32_t period_ms, times;
    bool tells_no_data;
};

/* The figures of some time. Zeroed, it has none. */
struct alarm_figures {
    bool known[METRIC_LATENCY];
    double value[METRIC_LATENCY];
    struct latency latency;
};

/* Reads the text of n. Returns 0 or -EINVAL. */
int alarm_read(struct alarm *ret, const struct yaml_node *n, struct text_fault *f);

/* Adds a value to a sum, or keeps the higher one, as the metric wants it. */
void alarm_count(struct alarm_figures *to, enum alarm_metric metric, double value);
void alarm_add(struct alarm_figures *to, const struct alarm_figures *from);

/* Changes state, streak, summary and tells of *state for a period with these figures. */
void alarm_decide(const struct alarm *a, const struct alarm_figures *period,
                  sluice_v1_RuleAlarm *state);

/* "ok", "alarm", "no data". */
const char *alarm_state_name(sluice_v1_RuleAlarm_State state);

#endif
