/*
 * rule_json.c - describes a rule's state, for lists.
 */
#include <string.h>

#include "base/clock.h"
#include "base/json/json_make.h"
#include "deliver/report/rule_report.h"
#include "store/rules/rules.h"

const char *rule_state_name(const sluice_v1_RuleListed *l)
{
    const sluice_v1_RuleState *r = &l->state;

    return r->restored                         ? "paused"
           : !r->enabled                       ? "disabled"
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
    const sluice_v1_RuleCounts *c = &r->counts;
    char target[TARGET_ADDRESS_BYTES];
    json_t *o = JSON_MAKE(FIELDS(r, name, enabled), MEMBER("state", rule_state_name(l)),
                          MEMBER("target", rule_target_text(l, target)),
                          MEMBER("breaker", breakers[(unsigned)r->health.breaker % 3]),
                          FIELDS(c, delivered), MEMBER("failedAttempts", c->failures),
                          FIELDS(c, failed, compensated, redriven, skips, backfilled),
                          MEMBER("deadLetters", l->letters), FIELDS(l, redriving),
                          MEMBER("nextIndex", place_index(r->place)),
                          MEMBER("lagSeconds", JSON_OR_NULL(r->enabled, rule_lag_s(r))));

    return JSON_ADD(
        o,
        MEMBER_IF(strcmp(target, "flow") == 0, "executions",
                  JSON_MAKE(MEMBER("started", c->executions_started),
                            MEMBER("succeeded", c->executions_succeeded),
                            MEMBER("failed", c->executions_failed), FIELDS(c, caught),
                            MEMBER("meanSeconds", rule_mean_execution_s(c)))),
        MEMBER_IF(r->health.error_ns != 0, "error", r->health.error),
        MEMBER_IF(r->health.error_ns != 0, "errorTimeNs", r->health.error_ns),
        MEMBER_IF(r->enabled && r->health.resumes_ns != 0, "resumesTimeNs", r->health.resumes_ns),
        MEMBER_IF(r->is_alarm, "alarm",
                  JSON_MAKE(MEMBER("state", alarm_state_name(r->alarm.state)),
                            FIELDS(&r->alarm, summary), MEMBER("streak", (int)r->alarm.streak),
                            FIELDS(&r->alarm, time_ns))));
}
