/*
 * definition.c - see definition.h.
 */
#include "deliver/definition.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "deliver/flow/calls.h"
#include "deliver/target/options.h"
#include "pattern/pattern_set.h"
#include "store/rules/rules.h"

#define HOUR_MS       3600000u
#define KEY_BYTES_MAX 256u /* with its escapes, a key in JSON has to be within YAML's 1024 */

static_assert(RULE_NAME_MAX + 1 == TARGET_RULE_BYTES, "rule.options");

const char *const rule_role_names[TARGET_ROLES] = { "target", "on_success", "on_failure" };

static const struct rule_target defaults = {
    .retry = { .attempts = 3,
               .timeout_ms = 10000,
               .interval_ms = 2000,
               .delay_ms_max = 300000,
               .backoff = 2,
               .waits_out_outages = true },
    .breaker = { .failures = 5, .window = 20, .pause_ms = 30000 },
};

/* --- the parts -------------------------------------------------------------------------------- */

static int read_retry(struct retry *r, const struct yaml_node *n, struct text_fault *f)
{
    static const char *const keys[] = { "attempts",  "timeout", "interval", "backoff",
                                        "delay_max", "jitter",  NULL };

    if (n == NULL)
        return 0;
    if (yaml_child(n, "attempts") != NULL)
        r->waits_out_outages = false;
    return spec_keys(n, "retry", keys, f) < 0 ||
                   spec_number(n, "attempts", 1, 1000000, &r->attempts, f) < 0 ||
                   spec_time(n, "timeout", 10, HOUR_MS, &r->timeout_ms, f) < 0 ||
                   spec_time(n, "interval", 0, 24 * HOUR_MS, &r->interval_ms, f) < 0 ||
                   spec_real(n, "backoff", 1, 100, &r->backoff, f) < 0 ||
                   spec_time(n, "delay_max", 0, 24 * HOUR_MS, &r->delay_ms_max, f) < 0 ||
                   spec_bool(n, "jitter", &r->jitter, f) < 0
               ? -EINVAL
               : 0;
}

static int read_breaker(struct breaker_config *b, const struct yaml_node *n, struct text_fault *f)
{
    static const char *const keys[] = { "failures", "failure_rate", "window", "pause", NULL };

    if (n == NULL)
        return 0;
    if (yaml_child(n, "pause") != NULL)
        b->first_pause_ms = 0;
    return spec_keys(n, "breaker", keys, f) < 0 ||
                   spec_number(n, "failures", 0, 1000000, &b->failures, f) < 0 ||
                   spec_real(n, "failure_rate", 0, 1, &b->share, f) < 0 ||
                   spec_number(n, "window", 1, BREAKER_WINDOW_MAX, &b->window, f) < 0 ||
                   spec_time(n, "pause", 10, 24 * HOUR_MS, &b->pause_ms, f) < 0
               ? -EINVAL
               : 0;
}

/* The keys retry and breaker of a rule, or of one of its targets. */
static int read_patience(struct rule_target *t, const struct yaml_node *group, struct text_fault *f)
{
    const struct yaml_node *retry = yaml_child(group, "retry");

    if (read_retry(&t->retry, retry, f) < 0)
        return -EINVAL;
    if (t->retry.delay_ms_max < t->retry.interval_ms && yaml_child(retry, "delay_max") != NULL)
        return spec_fault(f, retry, "delay_max is shorter than the interval");
    if (t->retry.delay_ms_max < t->retry.interval_ms)
        t->retry.delay_ms_max = t->retry.interval_ms;
    return read_breaker(&t->breaker, yaml_child(group, "breaker"), f);
}

static int read_target(struct rule_target *t, const struct rule_target *all, const char *name,
                       const struct yaml_node *n, struct text_fault *f)
{
    int e;

    *t = *all;
    t->is_there = true;
    t->name = name;
    if (yaml_child(n, "flow") != NULL)
        return spec_fault(f, n, "only the key target can have a flow");
    e = target_spec_read(&t->spec, n, f);
    return e == 0 ? read_patience(t, n, f) : e;
}

const struct rule_target *rule_task(const struct rule_definition *d, const char *name)
{
    for (unsigned i = TARGET_ROLES; i < RULE_TARGETS_MAX && d->target[i].is_there; i++) {
        if (strcmp(d->target[i].name, name) == 0)
            return &d->target[i];
    }
    return NULL;
}

static int read_tasks(struct rule_definition *d, const struct rule_target *all,
                      const struct yaml_node *tasks, struct text_fault *f)
{
    struct rule_target *t = &d->target[TARGET_ROLES];
    int e = 0;

    if (tasks->type != YAML_MAPPING)
        return spec_fault(f, tasks, "tasks must be a group of names and targets");
    for (const struct yaml_node *n = tasks->first; n != NULL && e == 0; n = n->next, t++) {
        const char *name = config_function_name(n->name);

        if (t == &d->target[RULE_TARGETS_MAX])
            return spec_fault(f, n, "a flow may have %u targets as tasks at most", RULE_TASKS_MAX);
        if (strlen(name) >= CONFIG_TEXT_BYTES || !flow_spec_may_call(&d->flow, name))
            return spec_fault(f, n, "no task of the flow calls %.200s", name);
        if (rule_task(d, name) != NULL)
            return spec_fault(f, n, "the task %s is given twice", name);
        e = read_target(t, all, name, n, f);
        /* The key of a request would change with the calls that happen to share it. */
        if (e == 0 && t->spec.kind == TARGET_WEBHOOK && t->spec.batch > 1)
            return spec_fault(
                f, n,
                "each call of a task has its own key and answer, so its webhook needs batch: 1");
        if (e == 0 && yaml_child(n, "retry") != NULL && yaml_child(n, "retry")->first != NULL &&
            (yaml_child(n, "retry")->first->next != NULL ||
             yaml_child(yaml_child(n, "retry"), "timeout") == NULL))
            return spec_fault(
                f, n, "the state machine retries its tasks, so retry has only a timeout here");
    }
    return e;
}

static int read_flow(struct rule_definition *d, const struct rule_target *all,
                     const struct yaml_node *n, struct text_fault *f)
{
    struct rule_target *t = &d->target[ROLE_TARGET];
    int e = flow_spec_read(&d->flow, n, f);

    *t = *all;
    if (yaml_child(yaml_child(d->node, "breaker"), "pause") == NULL)
        t->breaker.first_pause_ms = 1000; /* functions restart with each deployment */
    t->spec = (struct target_spec){ .text = "flow", .batch = TARGET_BATCH_MAX };
    if (e == 0)
        e = read_patience(t, n, f);
    return e == 0 && yaml_child(n, "tasks") != NULL ? read_tasks(d, t, yaml_child(n, "tasks"), f)
                                                    : e;
}

static int read_targets(struct rule_definition *d, struct text_fault *f)
{
    struct rule_target all = defaults;
    int e = read_patience(&all, d->node, f);

    for (unsigned role = 0; role < TARGET_ROLES && e == 0; role++) {
        const struct yaml_node *n = yaml_child(d->node, rule_role_names[role]);
        struct rule_target *t = &d->target[role];

        if (n == NULL && role == ROLE_TARGET)
            return spec_fault(f, d->node, "a rule needs a target");
        if (n == NULL)
            continue;
        if (role == ROLE_TARGET && yaml_child(n, "flow") != NULL)
            e = read_flow(d, &all, n, f);
        else
            e = read_target(t, &all, rule_role_names[role], n, f);
        if (e == 0 && t->spec.serial && role == ROLE_TARGET && d->concurrency > 1)
            return spec_fault(
                f, n, "this target takes one delivery at a time: the rule's concurrency must be 1");
        if (e == 0 && t->spec.digest && role == ROLE_TARGET &&
            yaml_child(d->node, "on_success") != NULL)
            return spec_fault(
                f, n, "a digest only counts most of its events, so it can have no on_success");
        if (e == 0 && t->spec.digest && role == ROLE_ON_SUCCESS)
            return spec_fault(f, n,
                              "this would be a mail for each delivery: use the target log here, "
                              "and mail its events by another rule");
    }
    return e;
}

/* The byte that a column of characters begins with. */
static long byte_of_column(const char *text, uint32_t column)
{
    long at = 0;

    for (; text[at] != '\0'; at++) {
        if ((text[at] & 0xc0) != 0x80 && --column == 0)
            break;
    }
    return at;
}

/* Returns n as JSON, to be freed, and the node at that byte of it; NULL without memory. */
static char *json_of(const struct yaml_node *n, long at, const struct yaml_node **ret_node)
{
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);

    if (out == NULL)
        return NULL;
    *ret_node = spec_json(out, n, at);
    if (fclose(out) == 0)
        return text;
    free(text);
    return NULL;
}

static int check_keys(const struct yaml_node *n, struct text_fault *f)
{
    for (const struct yaml_node *k = n->first; k != NULL; k = k->next) {
        const struct yaml_node key = { .line = k->name_line, .column = k->name_column };

        if (k->name != NULL && strlen(k->name) > KEY_BYTES_MAX)
            return spec_fault(f, &key, "a key has %u bytes at most", KEY_BYTES_MAX);
        if (check_keys(k, f) < 0)
            return -EINVAL;
    }
    return 0;
}

static int read_pattern(struct rule_definition *d, const struct yaml_node *n, struct text_fault *f)
{
    const struct yaml_node *wrong = n;
    char *json = json_of(n, 0, &wrong);
    const enum pattern_of of =
        d->shape == EVENT_SHAPE_ENVELOPE ? PATTERN_OF_ENVELOPES : PATTERN_OF_EVENTS;
    int e = json != NULL ? pattern_compile(&d->pattern, json, strlen(json), of, f) : -ENOMEM;

    if (e == -EINVAL) {
        free(json_of(n, byte_of_column(json, f->column), &wrong));
        f->line = wrong->name != NULL && wrong != n ? wrong->name_line : wrong->line;
        f->column = wrong->name != NULL && wrong != n ? wrong->name_column : wrong->column;
    }
    free(json);
    return e;
}

static int read_condition(struct rule_definition *d, struct text_fault *f)
{
    const struct yaml_node *pattern = yaml_child(d->node, "pattern");
    const struct yaml_node *alarm = yaml_child(d->node, "alarm");
    const struct yaml_node *no_data = yaml_child(d->node, "tell_no_data");

    if (pattern != NULL && alarm != NULL)
        return spec_fault(f, alarm, "a rule has a pattern or an alarm, not both");
    if (pattern == NULL && alarm == NULL)
        return spec_fault(f, d->node,
                          "a rule needs a pattern or an alarm; \"pattern: all\" takes every event");
    if (alarm == NULL && no_data != NULL)
        return spec_fault(f, no_data, "tell_no_data is for alarms");
    if (alarm == NULL)
        return strcmp(pattern->text, "all") == 0 ? 0 : read_pattern(d, pattern, f);
    d->is_alarm = true;
    return alarm_read(&d->alarm, alarm, f) < 0
               ? -EINVAL
               : spec_bool(d->node, "tell_no_data", &d->alarm.tells_no_data, f);
}

static int read_trace(struct rule_definition *d, struct text_fault *f)
{
    const struct yaml_node *n = yaml_child(d->node, "trace");

    d->trace = d->is_alarm ? 1 : 1000;
    if (n != NULL && (strcmp(n->text, "all") == 0 || strcmp(n->text, "failures") == 0))
        d->trace = n->text[0] == 'a';
    else if (spec_number(d->node, "trace", 1, 1000000000, &d->trace, f) < 0)
        return spec_fault(f, n, "trace is all, failures, or a number N for one success in N");
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int read_group(struct rule_definition *d, const struct yaml_node *n, struct text_fault *f)
{
    static const char *const keys[] = {
        "name",       "description",  "enabled",      "pattern", "alarm",       "target",
        "on_success", "on_failure",   "retry",        "breaker", "concurrency", "rate",
        "trace",      "dead_letters", "tell_no_data", "shape",   "history",     NULL
    };
    unsigned shape = EVENT_SHAPE_FLAT;
    bool enabled = true;
    int e;

    d->node = n;
    d->concurrency = 1;
    d->dead_letters = true;
    if (spec_keys(n, "a rule", keys, f) < 0 || check_keys(n, f) < 0 ||
        spec_text(n, "name", SIZE_MAX, &d->name, f) < 0 ||
        spec_bool(n, "enabled", &enabled, f) < 0 ||
        spec_bool(n, "dead_letters", &d->dead_letters, f) < 0 ||
        spec_bool(yaml_child(n, "history") != NULL ? n : yaml_child(n, "target"), "history",
                  &d->history, f) < 0 ||
        spec_word(n, "shape", event_shape_name, &shape, f) < 0 ||
        spec_number(n, "concurrency", 1, RULE_CONCURRENCY_MAX, &d->concurrency, f) < 0 ||
        spec_number(n, "rate", 0, 1000000000, &d->rate, f) < 0)
        return -EINVAL;
    if (d->name != NULL && !rules_name_is_good(d->name))
        return spec_fault(
            f, yaml_child(n, "name"),
            "a name has 1 to %zu letters, digits, '.', '_' and '-', and does not begin with '-'",
            RULE_NAME_MAX);
    if (yaml_child(n, "description") != NULL && yaml_child(n, "description")->type != YAML_SCALAR)
        return spec_fault(f, yaml_child(n, "description"), "description must be a text");
    if (yaml_child(n, "enabled") != NULL)
        d->enabled = enabled ? RULE_ENABLED : RULE_DISABLED;
    d->shape = shape;
    e = read_condition(d, f);
    if (e == 0)
        e = read_trace(d, f);
    if (e == 0)
        e = read_targets(d, f);
    /* As in EventBridge, a rule delivers what its pattern has seen. */
    if (yaml_child(n, "shape") == NULL && d->pattern != NULL && pattern_is_of_envelope(d->pattern))
        d->shape = EVENT_SHAPE_ENVELOPE;
    for (unsigned i = 0; i < RULE_TARGETS_MAX; i++)
        d->target[i].spec.shape = d->shape;
    return e;
}

int rule_definition_read(struct rule_definition *ret, const struct yaml_node *n,
                         struct text_fault *f)
{
    *ret = (struct rule_definition){ .name = NULL };
    *f = (struct text_fault){ n->line, n->column, "there is no memory for the rule" };
    return read_group(ret, n, f);
}

int rule_definition_parse(struct rule_definition *ret, const char *text, size_t bytes,
                          struct text_fault *f)
{
    char error[YAML_ERROR_BYTES];
    int e, at = 0;

    *ret = (struct rule_definition){ .name = NULL };
    *f = (struct text_fault){ 1, 1, "there is no memory for the rule" };
    e = yaml_parse_lines(&ret->doc, "", text, bytes, error);
    if (e == -ENOMEM)
        return e;
    if (e == 0 && ret->doc.nodes > 0)
        return read_group(ret, ret->doc.node, f);
    if (e < 0 && sscanf(error, ":%u:%u: %n", &f->line, &f->column, &at) != 2)
        at = 0;
    snprintf(f->sentence, sizeof f->sentence, "%s", e < 0 ? error + at : "the rule is empty");
    return -EINVAL;
}

void rule_definition_fini(struct rule_definition *d)
{
    for (unsigned i = 0; i < RULE_TARGETS_MAX; i++)
        target_spec_fini(&d->target[i].spec);
    flow_spec_fini(&d->flow);
    pattern_free(d->pattern);
    yaml_fini(&d->doc);
    *d = (struct rule_definition){ .name = NULL };
}

char *rule_definition_json(const struct rule_definition *d, bool for_log)
{
    struct yaml_node group = *d->node, kept[17], **link = &group.first;
    const struct yaml_node *unused;
    unsigned n = 0;

    for (const struct yaml_node *k = d->node->first; k != NULL; k = k->next) {
        if (for_log && (strcmp(k->name, "name") == 0 || strcmp(k->name, "enabled") == 0))
            continue;
        assert(n < sizeof kept / sizeof *kept); /* there are no more keys */
        kept[n] = *k;
        *link = &kept[n];
        link = &kept[n++].next;
    }
    *link = NULL;
    return json_of(&group, 0, &unused);
}

int rule_definition_check_again(const struct rule_definition *d, const struct schemas *all,
                                struct text_fault *f)
{
    int e = d->pattern != NULL ? pattern_check_again(d->pattern, all, f) : 0;

    for (unsigned i = 0; e == 0 && i < RULE_TARGETS_MAX; i++) {
        const struct target_options *o = d->target[i].spec.options;

        if (!d->target[i].is_there)
            continue;
        e = template_check_again(&o->body, all, f) ?: template_check_again(&o->subject, all, f);
        for (uint32_t k = 0; e == 0 && k < o->n_named; k++)
            e = template_check_again(&o->named[k].value, all, f);
    }
    return e;
}

bool rule_wants_risk(const struct rule_definition *d)
{
    return d->pattern != NULL && pattern_asks_for(d->pattern, "risk");
}

int rule_functions_check(const struct rule_definition *d, const struct config_rules *config,
                         const char **ret_state, char error[TARGET_ERROR_BYTES])
{
    const struct asl_task *task;
    int result = 0;

    for (size_t i = 0; d->flow.machine != NULL && result != -ENOENT &&
                       (task = asl_machine_task(d->flow.machine, i)) != NULL;
         i++) {
        const char *name = calls_task_name(task);
        const int e =
            name != NULL && rule_task(d, name) == NULL ? calls_check_task(config, task, error) : 0;

        if (e < 0) {
            result = e;
            *ret_state = task->state;
        }
    }
    return result;
}

/* --- loops ------------------------------------------------------------------------------------ */

static const char *type_made(const struct rule_definition *d, unsigned i)
{
    const struct rule_target *t = &d->target[i];

    return t->is_there && t->spec.kind == TARGET_LOG ? t->spec.log_type : NULL;
}

bool rule_makes_events(const struct rule_definition *d)
{
    for (unsigned i = 0; i < RULE_TARGETS_MAX; i++) {
        if (type_made(d, i) != NULL)
            return true;
    }
    return false;
}

/* A type that `from` makes, and that `to` may take; or NULL. */
static const char *type_between(const struct rule_definition *from,
                                const struct rule_definition *to)
{
    for (unsigned i = 0; i < RULE_TARGETS_MAX && !to->is_alarm; i++) {
        const char *type = type_made(from, i);

        if (type != NULL && pattern_may_match_type(to->pattern, type))
            return type;
    }
    return NULL;
}

/* next[i] is the rule that follows rule i on its way to the start. */
static void tell_loop(const struct rule_definition *const *d, const size_t *next, size_t start,
                      char *ret, size_t bytes)
{
    size_t i = start;

    snprintf(ret, bytes, "this would be a loop, so let a pattern name the types that it wants: %s",
             d[start]->name);
    do {
        const size_t at = strlen(ret);

        snprintf(ret + at, bytes - at, "%s makes events of type %s, which match %s",
                 i == start ? "" : ", which", type_between(d[i], d[next[i]]), d[next[i]]->name);
        i = next[i];
    } while (i != start);
}

/* Searches backwards from the start, breadth first, so it finds the shortest loop. */
int rule_loop_find(const struct rule_definition *const *d, size_t n, size_t start, char *ret,
                   size_t bytes)
{
    size_t *next = malloc(2 * (n + 1) * sizeof *next), *queue, queued = 1;
    int e;

    if (next == NULL)
        return -ENOMEM;
    queue = next + n;
    queue[0] = start;
    for (size_t i = 0; i < n; i++)
        next[i] = SIZE_MAX;
    for (size_t at = 0; at < queued && next[start] == SIZE_MAX; at++) {
        for (size_t i = 0; i < n; i++) {
            if (next[i] != SIZE_MAX || type_between(d[i], d[queue[at]]) == NULL)
                continue;
            next[i] = queue[at];
            queue[queued++] = i;
        }
    }
    e = next[start] != SIZE_MAX ? -ELOOP : 0;
    if (e < 0)
        tell_loop(d, next, start, ret, bytes);
    free(next);
    return e;
}
