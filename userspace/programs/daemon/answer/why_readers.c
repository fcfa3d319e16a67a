/*
 * why_readers.c - tells what rules and flows have done with an event, and which named subscriptions
 * have passed it.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "daemon/answer/why.h"
#include "deliver/report/rule_report.h"
#include "store/state/positions.h"

#define OUTCOME(name) sluice_v1_RuleStep_Outcome_##name
#define STEPS_MAX     128u /* so that the answer has room for them */

/* --- rules ------------------------------------------------------------------------------------ */

static void tell_step(struct why *w, const sluice_v1_RuleEventStep *s, json_t *rules)
{
    const sluice_v1_RuleStep *m = &s->step;
    const bool has_ended = m->outcome == OUTCOME(DELIVERED) || m->outcome == OUTCOME(FAILED);
    const bool is_target = m->role == ROLE_TARGET || m->outcome == OUTCOME(DEAD);
    const char *role = rule_role_names[m->role % TARGET_ROLES];
    char time[TEXT_TIME_BYTES_MAX], what[200], made[80] = "", error[sizeof m->error];

    memcpy(error, m->error, sizeof error);
    utf8_make_plain(error);
    why_time(time, m->outcome == OUTCOME(RUNNING) ? m->begun_ns : m->ended_ns);
    if (m->outcome == OUTCOME(NONE))
        snprintf(what, sizeof what, "%s",
                 !s->waits          ? "has passed it; the delivery is not in the recorded sample"
                 : error[0] != '\0' ? "has it still to deliver"
                                    : "has not come to it yet, or is delivering it");
    else if (has_ended && !m->is_execution)
        snprintf(what, sizeof what, "%s at %s, after %" PRIu32 " attempt%s", rule_outcome_name(s),
                 time, m->attempts, m->attempts == 1 ? "" : "s");
    else
        snprintf(what, sizeof what, "%s %s %s", rule_outcome_name(s),
                 m->outcome == OUTCOME(RUNNING) ? "since" : "at", time);
    if (s->depth > 0)
        snprintf(made, sizeof made, ", for the event %s that a rule made of it", s->event);
    why_say(w, "rule", "%s%s%s%s%s: %s%s%s", m->name, m->is_execution ? " (flow)" : "",
            is_target ? "" : ", ", is_target ? "" : role, made, what,
            error[0] == '\0' ? ""
            : s->waits       ? "; the rule's problem: "
                             : "; last error: ",
            error);
    json_array_append_new(rules,
                          json_pack("{s:s, s:s, s:s, s:s, s:b, s:o, s:s?, s:s?}", "rule", m->name,
                                    "outcome", rule_outcome_name(s), "role", role, "ingestionId",
                                    s->event, "flow", m->is_execution, "attempts",
                                    has_ended ? json_integer(m->attempts) : json_null(), "time",
                                    m->outcome != OUTCOME(NONE) ? time : NULL, "error",
                                    error[0] != '\0' ? error : NULL));
}

struct rules_asked {
    struct why *w;
    const struct admin_asker *asker;
    sluice_v1_RuleRequest request;
    struct admin_rule_answer out;
    struct rule_answers answers;
    json_t *steps, *letters;
    uint32_t steps_n;
    bool has_letters, has_flows;
    char letter_list[WHY_LIST_BYTES];
};

static int take_step(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                     size_t bytes)
{
    struct rules_asked *q = arg;

    (void)event;
    (void)bytes;
    if (q->request.kind == sluice_v1_RuleRequest_Kind_LETTERS) {
        why_list_add(q->letter_list, "%s%s", s->step.name, s->redriving ? " (being redriven)" : "");
        json_array_append_new(q->letters, json_string(s->step.name));
    } else if (s->has_step && q->steps_n++ < STEPS_MAX) {
        tell_step(q->w, s, q->steps);
    }
    q->has_letters |= s->step.outcome == OUTCOME(DEAD) && s->depth == 0;
    q->has_flows |= s->step.is_execution;
    return 0;
}

static bool ask(struct rules_asked *q, sluice_v1_RuleRequest_Kind kind)
{
    char error[ADMIN_ERROR_BYTES] = "no memory";

    q->request.kind = kind;
    q->out.bytes = 0;
    q->answers = (struct rule_answers){ .arg = q, .step = take_step };
    snprintf(q->request.event, sizeof q->request.event, "%.40s", q->w->place);
    if (pipeline_rule(q->w->p, &q->request, q->asker, &q->out, error) == 0)
        return rule_response_read(&q->answers, q->out.data, q->out.bytes) == 0;
    why_say(q->w, "rule", "not known: %s", error);
    return false;
}

static void tell_rules(struct why *w, struct rules_asked *q)
{
    if (!ask(q, sluice_v1_RuleRequest_Kind_TRACE))
        return;
    if (q->steps_n == 0)
        why_say(w, "rule", "no rule has a record of it, or has it still to deliver");
    if (q->answers.answer.note[0] != '\0')
        why_say(w, "rule", "%s", q->answers.answer.note);
    if (q->has_flows || q->steps_n > STEPS_MAX)
        why_say(w, "rule", "`sluice rule trace %s` shows %s", w->place,
                q->steps_n > STEPS_MAX ? "the further steps" : "each state and call of a flow");
    if (!q->has_letters || !ask(q, sluice_v1_RuleRequest_Kind_LETTERS))
        return;
    if (q->letter_list[0] != '\0')
        why_say(w, "rule", "it is an open dead letter of %s: see `sluice deadletter`",
                q->letter_list);
    else if (q->answers.answer.has_next)
        why_say(w, "rule",
                "the search for its dead letters took too long: see `sluice deadletter`");
    else
        why_say(w, "rule", "none of its dead letters is open any more");
}

void why_rules(struct why *w, const struct admin_asker *asker)
{
    struct rules_asked *q = alloc_sparse(sizeof *q);

    if (q == NULL) {
        why_say(w, "rule", "not known: no memory");
        return;
    }
    q->w = w;
    q->asker = asker;
    q->steps = json_array();
    q->letters = json_array();
    tell_rules(w, q);
    why_set(w, "rules", q->steps);
    why_set(w, "deadLetters", q->letters);
    alloc_sparse_free(q, sizeof *q);
}

/* --- subscriptions ---------------------------------------------------------------------------- */

struct subscriptions_told {
    const struct why *w;
    char passed[WHY_LIST_BYTES], waiting[WHY_LIST_BYTES];
    json_t *all;
};

static void tell_share(struct subscriptions_told *t, const sluice_v1_NamedPosition *at)
{
    const struct ingestion_id *event = &t->w->at;
    const bool has_passed =
        at->epoch >= event->epoch && !position_is_before(at, event->index, event->slot);
    char *list = has_passed ? t->passed : t->waiting;

    if (at->shares > 1)
        why_list_add(list, "%s (share %u)", at->name, at->share);
    else
        why_list_add(list, "%s", at->name);
    json_array_append_new(t->all, json_pack("{s:s, s:i, s:b}", "name", at->name, "share",
                                            (int)at->share, "passed", has_passed));
}

/* Of a consumer group, it lists only the share that has the event's symbol. */
static void tell_subscription(void *arg, struct shares s)
{
    struct subscriptions_told *t = arg;
    const uint32_t share = t->w->symbol_hash % s.n;
    const bool is_group = shares_are_group(s);

    for (uint32_t k = 0; k < s.n; k++) {
        if (!is_group || k == share)
            tell_share(t, &s.at[k].position);
    }
}

void why_subscriptions(struct why *w)
{
    struct subscriptions_told t = { .w = w, .all = json_array() };
    char error[ADMIN_ERROR_BYTES] = "no memory";
    const int e = pipeline_subscriptions_each(w->p, LAGS_NONE, tell_subscription, &t, error);

    if (t.passed[0] != '\0')
        why_say(w, "subscription", "the saved position is after it for %s", t.passed);
    if (t.waiting[0] != '\0')
        why_say(w, "subscription", "the saved position is still before it for %s", t.waiting);
    if (e < 0)
        why_say(w, "subscription", "not known: %s", error);
    why_set(w, "subscriptions", t.all);
}
