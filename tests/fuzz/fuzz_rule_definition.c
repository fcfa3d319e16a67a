/*
 * fuzz_rule_definition.c - any text as the definition of a rule or an alarm. Nothing is sent.
 *
 * A fault has a place and a sentence. A definition that is accepted has values that the bus can
 * work with, and its JSON for the log is read as the same rule, with the same JSON.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "deliver/credentials.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_target(const struct rule_target *t, const struct rule_target *again)
{
    const struct retry *r = &t->retry;
    struct breaker b = { 0 };

    assert(t->is_there == again->is_there);
    if (!t->is_there)
        return;
    assert(t->spec.kind == again->spec.kind && strcmp(t->spec.text, again->spec.text) == 0);
    assert(r->attempts > 0 && r->attempts == again->retry.attempts && r->timeout_ms > 0);
    assert(retry_delay_ms(r, 1, UINT32_MAX) == r->interval_ms);
    assert(retry_delay_ms(r, r->attempts, 9) == retry_delay_ms(&again->retry, r->attempts, 9));
    assert(retry_delay_ms(r, r->attempts, UINT32_MAX) <= r->delay_ms_max);
    breaker_tell(&b, &t->breaker, 1, false, true, 0);
}

static void check_alarm(const struct alarm *a)
{
    sluice_v1_RuleAlarm state = sluice_v1_RuleAlarm_init_zero;
    struct alarm_figures figures = { 0 };

    assert(a->times > 0 && a->period_ms >= 1000);
    for (unsigned m = 0; m < METRIC_LATENCY; m++)
        alarm_count(&figures, m, a->limit);
    latency_count(&figures.latency, NS_PER_S, 1);
    alarm_decide(a, &figures, &state);
    assert(strstr(state.summary, " periods") != NULL); /* its end is not cut off */
}

static void check(struct rule_definition *d)
{
    char *json = rule_definition_json(d, true), *json_again, sentence[200];
    const struct rule_definition *all[] = { d };
    struct rule_definition again;
    struct text_fault f;
    int e = rule_definition_parse(&again, json, strlen(json), &f);

    assert(e == 0 && strchr(json, '\n') == NULL);
    json_again = rule_definition_json(&again, true);
    assert(strcmp(json, json_again) == 0);
    assert(d->concurrency >= 1 && d->concurrency <= RULE_CONCURRENCY_MAX);
    assert(d->concurrency == again.concurrency && d->rate == again.rate && d->trace == again.trace);
    assert(d->is_alarm == again.is_alarm && (d->pattern == NULL) == (again.pattern == NULL));
    assert(d->target[ROLE_TARGET].is_there == (d->flow.machine == NULL) && again.name == NULL);
    assert(d->flow.ordered == again.flow.ordered && d->flow.executions == again.flow.executions);
    for (unsigned i = 0; i < RULE_TARGETS_MAX; i++)
        check_target(&d->target[i], &again.target[i]);
    if (d->is_alarm)
        check_alarm(&d->alarm);
    e = credentials_find(d, NULL, sentence);
    assert(e == 0 || e == -EINVAL);
    d->name = "rule";
    e = rule_loop_find(all, 1, 0, sentence, sizeof sentence);
    assert(e == 0 || (e == -ELOOP && rule_makes_events(d)));
    rule_definition_fini(&again);
    free(json_again);
    free(json);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rule_definition d;
    struct text_fault f;
    const int e = rule_definition_parse(&d, (const char *)data, size, &f);

    assert(e == 0 || (e == -EINVAL && f.line > 0 && f.column > 0 && f.sentence[0] != '\0'));
    if (e == 0)
        check(&d);
    rule_definition_fini(&d);
    return 0;
}
