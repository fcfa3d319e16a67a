/*
 * view_rules.c - writes the views of rules, alarms, executions and dead letters, from the answers
 * that the commands get.
 *
 * Readers see these, and an author may have put a secret into a header or a URL of a target. So of
 * a definition only the pattern, the condition and the state machine are shown, and of a target
 * only its kind and its host.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_scan.h"
#include "base/json/json_times.h"
#include "base/text.h"
#include "daemon/answer/view/view.h"
#include "deliver/report/rule_report.h"
#include "deliver/rule_event.h"

#define KIND(name) sluice_v1_RuleRequest_Kind_##name

struct listing {
    FILE *out;
    unsigned n;
    bool alarms, has_history;
    sluice_v1_RuleHistory history; /* of the next step */
};

static thread_local const char *(*own_type_name)(unsigned type);

static const char *type_name(unsigned type) { return own_type_name(type) ?: alarm_type_name(type); }

static int ask(struct view_asked *v, sluice_v1_RuleRequest_Kind kind, struct rule_answers *a)
{
    const struct admin_asker asker = { .name = "", .sees_definitions = true };
    struct admin_rule_answer *answer = &v->answer.rule;

    own_type_name = pipeline_type_names(v->p);
    v->request.rule.kind = kind;
    answer->bytes = 0;
    return pipeline_rule(v->p, &v->request.rule, &asker, answer, v->error)
               ?: rule_response_read(a, answer->data, answer->bytes);
}

/* Writes an object with the list under this key. Rules are asked for until all are there. */
static int list(struct view_asked *v, sluice_v1_RuleRequest_Kind kind, const char *key,
                struct rule_answers a, bool alarms)
{
    struct listing *l = calloc(1, sizeof *l);
    int e;

    if (l == NULL)
        return -ENOMEM;
    l->out = v->out;
    l->alarms = alarms;
    a.arg = l;
    fprintf(v->out, "{\"%s\":[", key);
    do {
        e = ask(v, kind, &a);
        v->request.rule.after = a.answer.next;
        v->request.rule.has_after = true;
    } while (e == 0 && a.answer.has_next && kind == KIND(LIST));
    fputs("],\"note\":", v->out);
    text_json_print(v->out, a.answer.note);
    if (kind == KIND(LETTERS) && a.answer.has_next)
        fprintf(v->out, ",\"next\":\"%" PRIu64 "-%" PRIu64 "\"", a.answer.next.index,
                a.answer.next.number);
    else if (kind == KIND(LETTERS))
        fputs(",\"next\":null", v->out);
    fputc('}', v->out);
    free(l);
    return e;
}

static FILE *next_entry(struct listing *l)
{
    fputs(l->n++ > 0 ? "," : "", l->out);
    return l->out;
}

/* Releases the object. */
static int put_entry(struct listing *l, json_t *o)
{
    int e;

    json_times_add(o);
    e = json_dumpf(o, next_entry(l), JSON_COMPACT | JSON_REAL_PRECISION(12));
    json_decref(o);
    return e == 0 ? 0 : -ENOMEM;
}

/* --- rules ------------------------------------------------------------------------------------ */

static json_t *public_json(const sluice_v1_RuleListed *rule)
{
    json_t *o = rule_json(rule);
    const char *target = json_string_value(json_object_get(o, "target"));
    const char *host = target != NULL ? strstr(target, "://") : NULL;
    const char *path = host != NULL ? strpbrk(host + 3, "/#") : NULL;

    if (path != NULL)
        json_object_set_new(o, "target", json_stringn(target, (size_t)(path - target)));
    return o;
}

static int put_rule(void *arg, const sluice_v1_RuleListed *rule)
{
    struct listing *l = arg;

    return rule->state.is_alarm == l->alarms ? put_entry(l, public_json(rule)) : 0;
}

int view_rules(struct view_asked *v)
{
    return list(v, KIND(LIST), "rules", (struct rule_answers){ .rule = put_rule }, false);
}

int view_alarms(struct view_asked *v)
{
    return list(v, KIND(LIST), "alarms", (struct rule_answers){ .rule = put_rule }, true);
}

static struct json_slice part_of(const char *definition, const char *key)
{
    static const char none[] = "null";
    const struct json_slice all = { definition, definition + strlen(definition) };
    const struct json_slice part = json_at_path(all, key, strlen(key));

    return part.at != NULL ? part : (struct json_slice){ none, none + strlen(none) };
}

static int put_rule_whole(void *out, const sluice_v1_RuleListed *rule)
{
    const char *text = rule->definition;
    struct rule_definition d;
    struct text_fault f;
    const bool is_read = rule_definition_parse(&d, text, strlen(text), &f) == 0;
    const struct json_slice pattern = part_of(is_read ? text : "{}", "pattern");
    const struct json_slice alarm = part_of(is_read ? text : "{}", "alarm");
    char *flow = NULL, *parts = NULL;
    size_t bytes = 0;
    int e = -ENOMEM;

    if (is_read && d.flow.machine != NULL)
        flow = flow_spec_json(yaml_child(yaml_child(d.node, "target"), "flow"), &bytes);
    if (asprintf(&parts, "%.*s,\"condition\":%.*s,\"flow\":%.*s", (int)(pattern.end - pattern.at),
                 pattern.at, (int)(alarm.end - alarm.at), alarm.at, flow != NULL ? (int)bytes : 4,
                 flow != NULL ? flow : "null") >= 0) {
        e = rule_json_write(out, public_json(rule), "pattern", parts);
        free(parts);
    }
    free(flow);
    rule_definition_fini(&d);
    return e;
}

int view_rule(struct view_asked *v)
{
    return ask(v, KIND(LIST), &(struct rule_answers){ .arg = v->out, .rule = put_rule_whole });
}

/* --- steps ------------------------------------------------------------------------------------ */

static int put_execution(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                         size_t bytes)
{
    return put_entry(arg, rule_step_json(s));
}

int view_executions(struct view_asked *v)
{
    return list(v, KIND(STEPS), "executions", (struct rule_answers){ .step = put_execution },
                false);
}

static void take_history(void *arg, const sluice_v1_RuleHistory *history)
{
    struct listing *l = arg;

    l->history = *history;
    l->has_history = true;
}

static int put_traced(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                      size_t bytes)
{
    struct listing *l = arg;
    char *text = rule_event_text(event, bytes, EVENT_SHAPE_FLAT, type_name);
    const int e = rule_trace_write(next_entry(l), s, text != NULL ? text : "null",
                                   l->has_history ? &l->history : NULL);

    l->has_history = false;
    free(text);
    return e;
}

int view_trace(struct view_asked *v)
{
    return list(v, KIND(TRACE), "trace",
                (struct rule_answers){ .step = put_traced, .history = take_history }, false);
}

static int put_letter(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                      size_t bytes)
{
    char *text = rule_event_text(event, bytes, EVENT_SHAPE_FLAT, type_name);
    const int e = rule_json_write(next_entry(arg), rule_letter_json(s), "event",
                                  text != NULL ? text : "null");

    free(text);
    return e;
}

int view_dead_letters(struct view_asked *v)
{
    return list(v, KIND(LETTERS), "deadLetters", (struct rule_answers){ .step = put_letter },
                false);
}
