/*
 * rule_report.h - reads a node's answers about rules, and writes them as JSON. `sluice rule`,
 * `sluice deadletter` and the HTTP port say the same.
 *
 * Thread:  any; no state. JSON belongs to the caller.
 */
#ifndef SLUICE_DELIVER_REPORT_RULE_REPORT_H
#define SLUICE_DELIVER_REPORT_RULE_REPORT_H

#include <jansson.h>
#include <stdio.h>

#include "deliver/definition.h"
#include "proto/admin.pb.h"

/* Each function returns 0, or a result other than -EBADMSG to end with. Those that are NULL are
 * left out. */
struct rule_answers {
    void *arg;
    int (*rule)(void *arg, const sluice_v1_RuleListed *rule);
    int (*change)(void *arg, const sluice_v1_RuleChanged *change);
    /* event: a sluice.v1.Event, or NULL if the log has forgotten it. */
    int (*step)(void *arg, const sluice_v1_RuleEventStep *step, const uint8_t *event, size_t bytes);
    /* It belongs to the step that comes next. */
    void (*history)(void *arg, const sluice_v1_RuleHistory *history);
    sluice_v1_RuleAnswer answer; /* the last one, with the letters of all */
    uint32_t steps;              /* so far */
};

/* rule_response.c: takes an encoded RuleResponse. Returns 0, -EBADMSG, or a function's result. */
int rule_response_read(struct rule_answers *a, const uint8_t *data, size_t bytes);

/* rule_json.c */
const char *rule_state_name(const sluice_v1_RuleListed *l);
double rule_lag_s(const sluice_v1_RuleState *r);
double rule_mean_execution_s(const sluice_v1_RuleCounts *c);
const char *rule_target_text(const sluice_v1_RuleListed *l, char ret[TARGET_ADDRESS_BYTES]);
json_t *rule_json(const sluice_v1_RuleListed *l);

/* step_json.c */
const char *rule_outcome_name(const sluice_v1_RuleEventStep *s);
const char *flow_step_name(const sluice_v1_RuleFlowStep *s);
const char *flow_step_data_name(const sluice_v1_RuleFlowStep *s);
json_t *rule_step_json(const sluice_v1_RuleEventStep *s);
json_t *rule_letter_json(const sluice_v1_RuleEventStep *s);
/* Returns an event as JSON, to be freed. NULL: event is NULL, or cannot be written. */
char *rule_event_text(const uint8_t *event, size_t bytes, enum event_shape shape,
                      const char *(*type_name)(unsigned type));
/* Writes and releases an object, with one more member whose value is JSON already. So its numbers
 * keep their digits. Returns 0 or -ENOMEM. */
[[nodiscard]] int rule_json_write(FILE *out, json_t *object, const char *key, const char *value);
/* Writes a step of a trace; history may be NULL. Returns 0, -ENOMEM or -EBADMSG. */
[[nodiscard]] int rule_trace_write(FILE *out, const sluice_v1_RuleEventStep *s, const char *event,
                                   const sluice_v1_RuleHistory *history);

#endif
