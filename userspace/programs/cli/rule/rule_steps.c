/*
 * rule_steps.c - prints steps and their events: for `sluice rule trace`, and for dead letters.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/type_names.h"
#include "cli/print/print_event.h"
#include "cli/rule/rule.h"
#include "deliver/rule_event.h"
#include "event/event_json.h"

#define OUTCOME(name) sluice_v1_RuleStep_Outcome_##name

static const char *name_of_type(unsigned type)
{
    const char *name = type_name(type);

    return name != NULL ? name : alarm_type_name(type);
}

int rule_event_print(const uint8_t *event, size_t bytes)
{
    int e = event != NULL ? event_print_named(stdout, event, bytes, name_of_type)
                          : puts("the log has forgotten the event");

    return e >= 0 ? CLI_OK : cli_error(CLI_REFUSED, "an event cannot be printed: %s", strerror(-e));
}

const char *rule_event_json(const uint8_t *event, size_t bytes, enum event_shape shape)
{
    static char *text;

    free(text);
    text = rule_event_text(event, bytes, shape, name_of_type);
    return text != NULL ? text : "null";
}

static int end_line(int e)
{
    if (e == -EBADMSG)
        return cli_unreadable();
    if (e < 0)
        return cli_error(CLI_REFUSED, "the output cannot be written");
    putchar('\n');
    return CLI_OK;
}

int rule_json_print(json_t *object, const char *key, const char *value)
{
    return end_line(rule_json_write(stdout, object, key, value));
}

/* --- trace ------------------------------------------------------------------------------------ */

struct tracing {
    bool json, has_history;
    sluice_v1_RuleHistory history;                           /* of the next step */
    char event[sizeof((sluice_v1_RuleEventStep *)0)->event]; /* the last one that was printed */
};

static void print_step(const sluice_v1_RuleEventStep *s)
{
    const sluice_v1_RuleStep *m = &s->step;
    const bool is_target = m->role == ROLE_TARGET || m->outcome == OUTCOME(DEAD);
    char time[CLI_TIME_BYTES];

    if (!s->has_step)
        printf("no rule has a record of it, or has it still to deliver");
    else if (m->outcome == OUTCOME(NONE))
        printf("%-24s  %s: %s", "", m->name,
               s->waits ? "waits" : "delivered, and not in the sample that is recorded");
    else
        printf("%s  %s%s%s: %s",
               cli_time(time, m->outcome == OUTCOME(DEAD) ? m->ended_ns : m->begun_ns), m->name,
               is_target ? "" : ", ", is_target ? "" : rule_role_names[m->role % TARGET_ROLES],
               rule_outcome_name(s));
    if (m->is_execution)
        printf(" after %.3f s", (double)(int64_t)(m->ended_ns - m->begun_ns) / 1e9);
    else if (m->outcome == OUTCOME(DELIVERED) || m->outcome == OUTCOME(FAILED))
        printf(" after %" PRIu32 " attempt%s in %.3f s", m->attempts, m->attempts == 1 ? "" : "s",
               (double)(int64_t)(m->ended_ns - m->begun_ns) / 1e9);
    if (m->error[0] != '\0' && m->outcome != OUTCOME(DEAD))
        printf("; last error: %s", m->error);
    putchar('\n');
}

static void take_history(void *arg, const sluice_v1_RuleHistory *history)
{
    struct tracing *t = arg;

    t->history = *history;
    t->has_history = true;
}

static int trace_step(void *arg, const sluice_v1_RuleEventStep *s, const uint8_t *event,
                      size_t bytes)
{
    struct tracing *t = arg;
    const int indent = 4 * (int)(s->depth % 32);
    const sluice_v1_RuleHistory *history = t->has_history ? &t->history : NULL;
    int rc = CLI_OK;

    t->has_history = false;
    if (t->json)
        return end_line(
            rule_trace_write(stdout, s, rule_event_json(event, bytes, EVENT_SHAPE_FLAT), history));
    if (strcmp(t->event, s->event) != 0) {
        printf("%*s", indent, "");
        rc = rule_event_print(event, bytes);
        memcpy(t->event, s->event, sizeof t->event);
    }
    printf("%*s", indent + 2, "");
    print_step(s);
    return rc == CLI_OK && history != NULL ? rule_states_print(history, indent + 4) : rc;
}

int rule_print_trace(const struct rule_options *o)
{
    sluice_v1_RuleRequest r = { .kind = sluice_v1_RuleRequest_Kind_TRACE };
    struct tracing t = { .json = o->common.json };
    struct rule_answers a = { .arg = &t, .step = trace_step, .history = take_history };

    snprintf(r.event, sizeof r.event, "%s", o->name);
    return rule_ask(&o->common, &r, &a);
}
