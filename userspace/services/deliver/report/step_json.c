/*
 * step_json.c - writes deliveries, dead letters and the steps of executions as JSON.
 *
 * Functions and producers have written the texts, and the node may have cut them anywhere.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_make.h"
#include "base/json/json_times.h"
#include "base/text.h"
#include "base/utf8.h"
#include "deliver/flow/history.h"
#include "deliver/report/rule_report.h"
#include "event/event_json.h"

#define OUTCOME(name) sluice_v1_RuleStep_Outcome_##name
#define KIND(name)    sluice_v1_RuleFlowStep_Kind_##name

struct printing {
    FILE *out;
    unsigned n;
};

char *rule_event_text(const uint8_t *event, size_t bytes, enum event_shape shape,
                      const char *(*type_name)(unsigned type))
{
    struct event_view *view = malloc(sizeof *view);
    char *text = malloc(EVENT_JSON_BYTES_MAX + 1);
    ssize_t n = -ENOENT;

    if (event != NULL && view != NULL && text != NULL &&
        event_view_init(view, event, bytes, NULL, 0, type_name) == 0)
        n = event_shape_put(text, EVENT_JSON_BYTES_MAX, view, shape);
    free(view);
    if (n <= 0) {
        free(text);
        return NULL;
    }
    text[n] = '\0';
    return text;
}

int rule_json_write(FILE *out, json_t *object, const char *key, const char *value)
{
    char *text;

    json_times_add(object);
    text = json_dumps(object, JSON_COMPACT | JSON_REAL_PRECISION(12));
    json_decref(object);
    if (text == NULL)
        return -ENOMEM;
    fprintf(out, "%.*s,\"%s\":%s}", (int)strlen(text) - 1, text, key, value);
    free(text);
    return 0;
}

const char *rule_outcome_name(const sluice_v1_RuleEventStep *s)
{
    switch (s->step.outcome) {
    case OUTCOME(DELIVERED):
        return s->step.redriven ? "redriven" : s->step.is_execution ? "succeeded" : "delivered";
    case OUTCOME(FAILED):
        return s->step.redriven ? "redrive failed" : "failed";
    case OUTCOME(DEAD):
        return "dead letter";
    case OUTCOME(RUNNING):
        return "running";
    default:
        return !s->has_step ? "no rule" : s->waits ? "waits" : "not sampled";
    }
}

json_t *rule_step_json(const sluice_v1_RuleEventStep *s)
{
    const sluice_v1_RuleStep *m = &s->step;
    json_t *o = JSON_MAKE(MEMBER("ingestionId", s->event), MEMBER("rule", m->name),
                          MEMBER("outcome", rule_outcome_name(s)));

    if (m->outcome != OUTCOME(NONE))
        JSON_ADD(o, MEMBER("role", rule_role_names[m->role % TARGET_ROLES]), FIELDS(m, attempts),
                 MEMBER("begunTimeNs", m->begun_ns), MEMBER("endedTimeNs", m->ended_ns));
    return JSON_ADD(o, MEMBER_IF(m->error[0] != '\0', "error", m->error));
}

json_t *rule_letter_json(const sluice_v1_RuleEventStep *s)
{
    return JSON_ADD(rule_step_json(s), FIELDS(s, redriving));
}

const char *flow_step_name(const sluice_v1_RuleFlowStep *s)
{
    static const char *const names[] = { "?",       "entered", "called",  "failed",
                                         "waiting", "exited",  "canceled" };

    return names[(unsigned)s->kind < sizeof names / sizeof *names ? s->kind : 0];
}

const char *flow_step_data_name(const sluice_v1_RuleFlowStep *s)
{
    return s->kind == KIND(ENTERED) ? "input" : s->kind == KIND(CALLED) ? "payload" : "output";
}

static void print_member(FILE *out, const char *name, const char *text)
{
    char whole[HISTORY_DATA_BYTES + 1];

    if (text[0] == '\0')
        return;
    snprintf(whole, sizeof whole, "%s", text);
    utf8_end_whole(whole);
    fprintf(out, ",\"%s\":", name);
    text_json_print(out, whole);
}

/* Data that is whole is JSON. Other data is its size, and the beginning as a text. */
static void print_step_json(void *arg, const sluice_v1_RuleFlowStep *s)
{
    struct printing *p = arg;

    fprintf(p->out, "%s{\"step\":\"%s\",\"seconds\":%.6f,\"depth\":%" PRIu32 ",\"index\":%" PRIu32,
            p->n++ > 0 ? "," : "", flow_step_name(s), (double)s->after_us / 1e6, s->depth,
            s->index);
    print_member(p->out, "state", s->state);
    print_member(p->out, "type", s->type);
    if (s->kind == KIND(CALLED) || s->kind == KIND(FAILED))
        fprintf(p->out, ",\"attempt\":%" PRIu32, s->attempt);
    if (s->kind == KIND(WAITING))
        fprintf(p->out, ",\"waitSeconds\":%.3f", (double)s->wait_ms / 1e3);
    print_member(p->out, "error", s->error);
    print_member(p->out, "cause", s->cause);
    if (s->data_bytes > 0 && s->data_bytes == strlen(s->data)) {
        fprintf(p->out, ",\"%s\":%s", flow_step_data_name(s), s->data);
    } else if (s->data_bytes > 0) {
        fprintf(p->out, ",\"cutFromBytes\":%" PRIu32, s->data_bytes);
        print_member(p->out, "beginning", s->data);
    }
    fputc('}', p->out);
}

/* The members are written as text, so that the numbers of inputs and outputs keep their digits. */
int rule_trace_write(FILE *out, const sluice_v1_RuleEventStep *s, const char *event,
                     const sluice_v1_RuleHistory *history)
{
    char *members = NULL;
    size_t bytes;
    struct printing p = { .out = open_memstream(&members, &bytes) };
    json_t *o;
    int e = 0;

    if (p.out == NULL)
        return -ENOMEM;
    o = rule_step_json(s);
    json_object_set_new(o, "depth", json_integer(s->depth));
    fputs(event, p.out);
    if (history != NULL) {
        json_object_set_new(o, "stepsLeftOut", json_integer(history->left_out));
        fputs(",\"steps\":[", p.out);
        e = history_read(history, print_step_json, &p);
        fputc(']', p.out);
    }
    if (fclose(p.out) != 0)
        e = -ENOMEM;
    if (e == 0)
        e = rule_json_write(out, json_incref(o), "event", members);
    json_decref(o);
    free(members);
    return e;
}
