/*
 * rule_json.c - describes a rule's state, for lists.
 */
#include <string.h>

#include "base/clock.h"
#include "deliver/report/rule_report.h"
#include "store/rules/rules.h"

const char *rule_state_name(const sluice_v1_RuleListed *l)
{
    const sluice_v1_RuleState *r = &l->state;

    return !r->enabled                         ? "disabled"
           : l->not_saving                     ? "not saving"
           : r->is_alarm && !r->health.failing ? alarm_state_name(r->alarm.state)
                                               : rule_health_name(&r->health);
}

double rule_lag_s(const sluice_v1_RuleState *r)
{
    const uint64_t now_ns = clock_unix_ns();

    return r->health.waiting_ns != 0 && now_ns > r->health.waiting_ns
               ? (double)(now_ns - r->health.waiting_ns) / 1e9
               : 0;
}

double rule_mean_execution_s(const sluice_v1_RuleCounts *c)
{
    const uint64_t ended = c->executions_succeeded + c->executions_failed;

    return ended > 0 ? (double)c->execution_sum_us / 1e6 / (double)ended : 0;
}

const char *rule_target_text(const sluice_v1_RuleListed *l, char ret[TARGET_ADDRESS_BYTES])
{
    struct rule_definition d;
    struct text_fault f;
    int e = rule_definition_parse(&d, l->definition, strlen(l->definition), &f);

    snprintf(ret, TARGET_ADDRESS_BYTES, "%s", e == 0 ? d.target[ROLE_TARGET].spec.text : "?");
    rule_definition_fini(&d);
    return ret;
}

json_t *rule_json(const sluice_v1_RuleListed *l)
{
    static const char *const breakers[] = { "closed", "open", "half open" };
    const sluice_v1_RuleState *r = &l->state;
    char target[TARGET_ADDRESS_BYTES];
    json_t *o =
        json_pack("{s:s, s:b, s:s, s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:f}",
                  "name", r->name, "enabled", r->enabled, "state", rule_state_name(l), "target",
                  rule_target_text(l, target), "breaker", breakers[(unsigned)r->health.breaker % 3],
                  "delivered", (json_int_t)r->counts.delivered, "failedAttempts",
                  (json_int_t)r->counts.failures, "failed", (json_int_t)r->counts.failed,
                  "compensated", (json_int_t)r->counts.compensated, "redriven",
                  (json_int_t)r->counts.redriven, "skips", (json_int_t)r->counts.skips,
                  "deadLetters", (json_int_t)l->letters, "redriving", (json_int_t)l->redriving,
                  "nextIndex", (json_int_t)place_index(r->place), "lagSeconds", rule_lag_s(r));

    if (strcmp(target, "flow") == 0)
        json_object_set_new(o, "executions",
                            json_pack("{s:I, s:I, s:I, s:f}", "started",
                                      (json_int_t)r->counts.executions_started, "succeeded",
                                      (json_int_t)r->counts.executions_succeeded, "failed",
                                      (json_int_t)r->counts.executions_failed, "meanSeconds",
                                      rule_mean_execution_s(&r->counts)));
    if (r->health.error_ns != 0) {
        json_object_set_new(o, "error", json_string(r->health.error));
        json_object_set_new(o, "errorTimeNs", json_integer((json_int_t)r->health.error_ns));
    }
    if (r->enabled && r->health.resumes_ns != 0)
        json_object_set_new(o, "resumesTimeNs", json_integer((json_int_t)r->health.resumes_ns));
    if (r->is_alarm)
        json_object_set_new(o, "alarm",
                            json_pack("{s:s, s:s, s:i, s:I}", "state",
                                      alarm_state_name(r->alarm.state), "summary", r->alarm.summary,
                                      "streak", (int)r->alarm.streak, "timeNs",
                                      (json_int_t)r->alarm.time_ns));
    return o;
}
