/*
 * compile.c - reads a definition into a machine, and refuses what it cannot run, with its place.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/utf8.h"
#include "deliver/flow/language/lambda.h"
#include "deliver/flow/language/machine.h"

struct compiler {
    struct asl_reader r;
    struct asl_machine *m;
    const struct asl_scope *scope; /* the one whose states are being read */
};

#define WORKING "Next End InputPath OutputPath Parameters ResultPath "
#define FAILING "ResultSelector Retry Catch "

static const struct {
    const char *name, *fields;
} types[] = {
    [ASL_PASS] = { "Pass", WORKING "Result" },
    [ASL_TASK] = { "Task", WORKING FAILING "Resource TimeoutSeconds TimeoutSecondsPath" },
    [ASL_CHOICE] = { "Choice", "InputPath OutputPath Choices Default" },
    [ASL_WAIT] = { "Wait",
                   "Next End InputPath OutputPath Seconds SecondsPath Timestamp TimestampPath" },
    [ASL_SUCCEED] = { "Succeed", "InputPath OutputPath" },
    [ASL_FAIL] = { "Fail", "Error ErrorPath Cause CausePath" },
    [ASL_PARALLEL] = { "Parallel", WORKING FAILING "Branches" },
    [ASL_MAP] = { "Map", WORKING FAILING "ItemProcessor Iterator ItemsPath ItemSelector "
                                         "MaxConcurrency MaxConcurrencyPath" },
};

/* --- fields ----------------------------------------------------------------------------------- */

static uint32_t entries_count(const struct asl_reader *r, const struct json_node *node)
{
    uint32_t n = 0;

    JSON_EACH (entry, &r->tree, node)
        n++;
    return n;
}

/* The one of two fields that is there, or NULL. */
static const struct json_node *either(struct asl_reader *r, const struct json_node *object,
                                      const char *one, const char *other)
{
    const struct json_node *a = asl_field(r, object, one), *b = asl_field(r, object, other);

    if (a != NULL && b != NULL)
        asl_refuse(r, b, "%s and %s exclude each other", one, other);
    return a ?: b;
}

static int64_t integer_read(struct asl_reader *r, const struct json_node *node, int64_t least,
                            int64_t if_absent)
{
    int64_t n = if_absent;

    if (node != NULL &&
        (node->value.kind != VALUE_NUMBER ||
         !asl_integer((struct asl_text){ node->value.text, node->value.bytes }, false, &n) ||
         n < least || n > ASL_SECONDS_MAX))
        asl_refuse(r, node, "%s must be an integer from %" PRId64 " to %d", node->name, least,
                   ASL_SECONDS_MAX);
    return n;
}

/* Returns the field's word, which must be in the list, or "" if the field is absent. */
static const char *word_read(struct asl_reader *r, const struct json_node *object, const char *name,
                             const char *words)
{
    const struct json_node *node = asl_field(r, object, name);

    if (node == NULL || !asl_expect(r, node, VALUE_TEXT))
        return "";
    if (!asl_listed(words, node->value.text))
        asl_refuse(r, node, "%s \"%.80s\" is not supported; these are: %s", name, node->value.text,
                   words);
    return node->value.text;
}

/* A field NAME that holds a value of this kind, or NAMEPath. `least` is for integers. */
static const struct asl_expression *setting_read(struct asl_reader *r,
                                                 const struct json_node *state, const char *name,
                                                 enum value_kind kind, int64_t least)
{
    bool in_fail = asl_listed("Error Cause", name);
    const struct json_node *node;
    char path_name[32];

    snprintf(path_name, sizeof path_name, "%sPath", name);
    node = either(r, state, name, path_name);
    if (node == NULL)
        return NULL;
    if (strcmp(node->name, name) != 0)
        return asl_expression_read(r, node, in_fail ? ASL_PATH_OR_CALL : ASL_REFERENCE_PATH);
    if (kind == VALUE_NUMBER)
        integer_read(r, node, least, 0);
    return asl_expect(r, node, kind) ? asl_constant_read(r, node) : NULL;
}

/* InputPath and OutputPath, where null gives an empty object. */
static const struct asl_expression *filter_read(struct asl_reader *r, const struct json_node *node)
{
    static const struct asl_expression nothing = { .literal = { "{}", 2 } };

    if (node == NULL)
        return NULL;
    return node->value.kind == VALUE_NULL ? &nothing : asl_expression_read(r, node, ASL_ANY_PATH);
}

static const struct asl_path *result_path_read(struct asl_reader *r, const struct json_node *object)
{
    static const struct asl_path whole = { .is_reference = true };
    const struct json_node *node = asl_field(r, object, "ResultPath");
    const struct asl_expression *x;

    if (node == NULL || node->value.kind == VALUE_NULL)
        return node == NULL ? &whole : NULL;
    x = asl_expression_read(r, node, ASL_REFERENCE_PATH);
    if (x != NULL && x->path->root != ROOT_INPUT)
        asl_refuse(r, node, "ResultPath cannot point into the context object");
    return x != NULL ? x->path : NULL;
}

static const struct asl_expression *template_read(struct asl_reader *r,
                                                  const struct json_node *node)
{
    return node != NULL && asl_expect(r, node, VALUE_OBJECT) ? asl_template_read(r, node) : NULL;
}

/* --- transitions and errors ------------------------------------------------------------------- */

static const struct asl_state *target_read(struct compiler *c, const struct json_node *object,
                                           const char *field)
{
    const struct json_node *node = asl_require(&c->r, object, field, VALUE_TEXT);

    if (node == NULL)
        return NULL;
    for (uint32_t i = 0; i < c->scope->states; i++) {
        if (strcmp(c->scope->state[i].name, node->value.text) == 0)
            return &c->scope->state[i];
    }
    asl_refuse(&c->r, node, "%s is \"%.80s\", but %s has no such state", field, node->value.text,
               c->scope == &c->m->top ? "the top level" : "this branch");
    return NULL;
}

static void next_read(struct compiler *c, const struct json_node *node, struct asl_state *s)
{
    const struct json_node *end = asl_field(&c->r, node, "End");

    s->ends = end != NULL && asl_expect(&c->r, end, VALUE_TRUE) && end->value.kind == VALUE_TRUE;
    if (s->ends == (asl_field(&c->r, node, "Next") != NULL))
        asl_refuse(&c->r, node, "it needs either Next or \"End\": true");
    else if (!s->ends)
        s->next = target_read(c, node, "Next");
}

static struct asl_text errors_read(struct asl_reader *r, const struct json_node *handler)
{
    static const char known[] =
        "States.ALL States.TaskFailed States.Timeout States.Runtime States.DataLimitExceeded "
        "States.Permissions States.ResultPathMatchFailure States.ParameterPathFailure "
        "States.BranchFailed States.NoChoiceMatched States.IntrinsicFailure "
        "States.HeartbeatTimeout States.ExceedToleratedFailureThreshold States.ItemReaderFailed "
        "States.ResultWriterFailed States.QueryEvaluationError";
    const struct json_node *list = asl_require(r, handler, "ErrorEquals", VALUE_LIST);
    const struct asl_expression *json;

    if (list == NULL)
        return ASL_NONE;
    JSON_EACH (error, &r->tree, list) {
        const char *name = error->value.text;

        if (!asl_expect(r, error, VALUE_TEXT))
            break;
        if (strncmp(name, "States.", 7) == 0 && strncmp(name, "States.Http.", 12) != 0 &&
            !asl_listed(known, name))
            asl_refuse(r, error, "the language has no error \"%.80s\"", name);
        if (strcmp(name, "States.ALL") == 0 && (entries_count(r, list) > 1 || handler->next != 0))
            asl_refuse(r, error, "States.ALL must stand alone, and in the last entry");
    }
    json = asl_constant_read(r, list);
    return json != NULL ? json->literal : ASL_NONE;
}

/* Retry or Catch, unless it is absent or empty. */
static const struct json_node *handlers_of(struct asl_reader *r, const struct json_node *state,
                                           const char *name)
{
    const struct json_node *list = asl_field(r, state, name);

    if (list == NULL || (list->value.kind == VALUE_LIST && list->first == 0))
        return NULL;
    return asl_expect(r, list, VALUE_LIST) ? list : NULL;
}

static void retriers_read(struct asl_reader *r, const struct json_node *list, struct asl_state *s)
{
    struct asl_retrier *one = list ? asl_alloc(r, entries_count(r, list) * sizeof *one) : NULL;

    if (one == NULL)
        return;
    s->retrier = one;
    JSON_EACH (node, &r->tree, list) {
        const struct json_node *rate = asl_field(r, node, "BackoffRate");

        asl_fields_check(r, node, "a retrier",
                         "ErrorEquals IntervalSeconds MaxAttempts BackoffRate MaxDelaySeconds "
                         "JitterStrategy");
        one->errors = errors_read(r, node);
        one->interval_s = integer_read(r, asl_field(r, node, "IntervalSeconds"), 1, 1);
        one->attempts_max = integer_read(r, asl_field(r, node, "MaxAttempts"), 0, 3);
        one->delay_s_max =
            integer_read(r, asl_field(r, node, "MaxDelaySeconds"), 1, ASL_SECONDS_MAX);
        one->jitter = strcmp(word_read(r, node, "JitterStrategy", "FULL NONE"), "FULL") == 0;
        one->backoff_rate = 2;
        if (rate != NULL && asl_expect(r, rate, VALUE_NUMBER) &&
            (one->backoff_rate = strtod(rate->value.text, NULL)) < 1)
            asl_refuse(r, rate, "BackoffRate must be 1 or more");
        one++;
        s->retriers++;
    }
}

/* The rules of Choices, or the catchers of Catch. */
static const struct asl_transition *transitions_read(struct compiler *c,
                                                     const struct json_node *list, bool catchers)
{
    const struct asl_transition *first = NULL, **link = &first;
    struct asl_reader *r = &c->r;

    if (list == NULL)
        return NULL;
    JSON_EACH (node, &r->tree, list) {
        struct asl_transition *t = asl_alloc(r, sizeof *t);

        if (t == NULL)
            break;
        if (!catchers) {
            t->condition = asl_condition_read(r, node, true);
        } else if (asl_fields_check(r, node, "a catcher", "ErrorEquals Next ResultPath")) {
            t->errors = errors_read(r, node);
            t->result_path = result_path_read(r, node);
        }
        t->to = target_read(c, node, "Next");
        *link = t;
        link = &t->next;
    }
    return first;
}

/* --- states ----------------------------------------------------------------------------------- */

static void scope_read(struct compiler *c, const struct json_node *node, struct asl_scope *scope);

static void wait_read(struct asl_reader *r, const struct json_node *node, struct asl_state *s)
{
    __int128 ns;

    s->seconds = setting_read(r, node, "Seconds", VALUE_NUMBER, 0);
    s->timestamp = setting_read(r, node, "Timestamp", VALUE_TEXT, 0);
    if ((s->seconds == NULL) == (s->timestamp == NULL))
        asl_refuse(r, node, "it needs one of Seconds, SecondsPath, Timestamp and TimestampPath");
    else if (s->timestamp && !s->timestamp->path && !asl_timestamp(s->timestamp->literal, &ns))
        asl_refuse(r, asl_field(r, node, "Timestamp"),
                   "Timestamp must be a timestamp such as 2026-03-14T01:59:00Z");
}

static void parallel_read(struct compiler *c, const struct json_node *node, struct asl_state *s)
{
    struct asl_reader *r = &c->r;
    const struct json_node *list = asl_require(r, node, "Branches", VALUE_LIST);
    struct asl_scope *scope = list ? asl_alloc(r, entries_count(r, list) * sizeof *scope) : NULL;

    if (scope == NULL)
        return;
    s->scope = scope;
    JSON_EACH (branch, &r->tree, list) {
        if (asl_fields_check(r, branch, "a branch", "StartAt States"))
            scope_read(c, branch, &scope[s->scopes++]);
    }
}

static void map_read(struct compiler *c, const struct json_node *node, struct asl_state *s)
{
    struct asl_reader *r = &c->r;
    const struct json_node *processor = either(r, node, "ItemProcessor", "Iterator"), *config;
    const struct json_node *items = asl_field(r, node, "ItemsPath");
    struct asl_scope *scope = asl_alloc(r, sizeof *scope);

    s->items = items != NULL ? asl_expression_read(r, items, ASL_ANY_PATH) : NULL;
    s->item_selector = template_read(r, either(r, node, "ItemSelector", "Parameters"));
    s->concurrency = setting_read(r, node, "MaxConcurrency", VALUE_NUMBER, 0);
    if (processor == NULL)
        asl_refuse(r, node, "ItemProcessor is missing");
    if (processor == NULL || scope == NULL ||
        !asl_fields_check(r, processor, "an ItemProcessor", "StartAt States ProcessorConfig"))
        return;
    config = asl_field(r, processor, "ProcessorConfig");
    if (config != NULL) {
        word_read(r, config, "Mode", "INLINE");
        asl_fields_check(r, config, "ProcessorConfig", "Mode");
    }
    s->scope = scope;
    s->scopes = 1;
    scope_read(c, processor, scope);
}

static bool type_read(struct asl_reader *r, const struct json_node *node, struct asl_state *s)
{
    char what[32], fields[256];

    if (!asl_expect(r, node, VALUE_OBJECT) || asl_require(r, node, "Type", VALUE_TEXT) == NULL)
        return false;
    s->type_name = word_read(r, node, "Type", "Pass Task Choice Wait Succeed Fail Parallel Map");
    word_read(r, node, "QueryLanguage", "JSONPath");
    if (r->rc != 0)
        return false;
    while (strcmp(types[s->type].name, s->type_name) != 0)
        s->type++;
    s->type_name = types[s->type].name;
    snprintf(what, sizeof what, "a %s state", s->type_name);
    snprintf(fields, sizeof fields, "Type QueryLanguage %s", types[s->type].fields);
    return asl_fields_check(r, node, what, fields);
}

static void state_read(struct compiler *c, const struct json_node *node, struct asl_state *s)
{
    struct asl_reader *r = &c->r;

    r->state = s->name;
    s->at = node->at;
    if (!type_read(r, node, s))
        return;
    s->ends = s->type == ASL_SUCCEED || s->type == ASL_FAIL;
    if (!s->ends && s->type != ASL_CHOICE)
        next_read(c, node, s);
    s->input = filter_read(r, asl_field(r, node, "InputPath"));
    s->output = filter_read(r, asl_field(r, node, "OutputPath"));
    if (s->type != ASL_MAP)
        s->parameters = template_read(r, asl_field(r, node, "Parameters"));
    s->selector = template_read(r, asl_field(r, node, "ResultSelector"));
    s->result_path = result_path_read(r, node);
    retriers_read(r, handlers_of(r, node, "Retry"), s);
    s->catchers = transitions_read(c, handlers_of(r, node, "Catch"), true);
    if (s->type == ASL_PASS && asl_field(r, node, "Result") != NULL) {
        s->selector = asl_constant_read(r, asl_field(r, node, "Result"));
    } else if (s->type == ASL_TASK) {
        s->seconds = setting_read(r, node, "TimeoutSeconds", VALUE_NUMBER, 1);
        asl_task_read(r, node, &s->task);
    } else if (s->type == ASL_CHOICE) {
        s->choices = transitions_read(c, asl_require(r, node, "Choices", VALUE_LIST), false);
        s->next = asl_field(r, node, "Default") != NULL ? target_read(c, node, "Default") : NULL;
    } else if (s->type == ASL_WAIT) {
        wait_read(r, node, s);
    } else if (s->type == ASL_FAIL) {
        s->error = setting_read(r, node, "Error", VALUE_TEXT, 0);
        s->cause = setting_read(r, node, "Cause", VALUE_TEXT, 0);
    } else if (s->type == ASL_PARALLEL) {
        parallel_read(c, node, s);
    } else if (s->type == ASL_MAP) {
        map_read(c, node, s);
    }
}

/* --- scopes ----------------------------------------------------------------------------------- */

static bool name_read(struct compiler *c, const struct json_node *node, struct asl_state *s)
{
    size_t characters = 0;

    for (size_t i = 0, n; i < node->name_bytes; i += n, characters++) {
        n = utf8_bytes(node->name + i, node->name_bytes - i);
        if (utf8_is_control(node->name + i, n))
            return asl_refuse(&c->r, node, "the name of a state must not hold control characters");
    }
    if (characters == 0 || characters > ASL_NAME_CHARS_MAX)
        return asl_refuse(&c->r, node, "the name of a state has 1 to %u characters",
                          ASL_NAME_CHARS_MAX);
    if (c->m->states == ASL_STATES_MAX)
        return asl_refuse(&c->r, node, "a definition has at most %u states", ASL_STATES_MAX);
    for (uint32_t i = 0; i < c->m->states; i++) {
        if (strcmp(c->m->all[i]->name, node->name) == 0)
            return asl_refuse(&c->r, node, "two states have the name \"%s\"", node->name);
    }
    s->name = asl_keep(&c->r, asl_text_of(node->name)).at;
    c->m->all[c->m->states++] = s;
    return c->r.rc == 0;
}

static void scope_read(struct compiler *c, const struct json_node *node, struct asl_scope *scope)
{
    struct asl_reader *r = &c->r;
    const struct json_node *states = asl_require(r, node, "States", VALUE_OBJECT);
    const struct asl_scope *outer = c->scope;
    const char *outer_state = r->state;
    uint32_t n = states != NULL ? entries_count(r, states) : 0;
    struct asl_state *s = asl_alloc(r, (n > ASL_STATES_MAX ? ASL_STATES_MAX + 1 : n) * sizeof *s);

    if (s == NULL)
        return;
    scope->state = s;
    JSON_EACH (state, &r->tree, states) {
        s[scope->states].index = scope->states;
        if (!name_read(c, state, &s[scope->states++]))
            return;
    }
    c->scope = scope;
    scope->start = target_read(c, node, "StartAt");
    JSON_EACH (state, &r->tree, states) {
        state_read(c, state, s);
        scope->retriers_max = s->retriers > scope->retriers_max ? s->retriers : scope->retriers_max;
        s++;
    }
    if (r->rc == 0)
        asl_scope_check(r, scope, states);
    c->scope = outer;
    r->state = outer_state;
}

static void machine_read(struct compiler *c, const struct json_node *top)
{
    struct asl_reader *r = &c->r;

    if (top->value.kind != VALUE_OBJECT)
        asl_refuse(r, top, "a definition is an object with StartAt and States");
    word_read(r, top, "QueryLanguage", "JSONPath");
    word_read(r, top, "Version", "1.0");
    asl_fields_check(r, top, "a definition", "StartAt States TimeoutSeconds Version QueryLanguage");
    c->m = asl_alloc(r, sizeof *c->m);
    if (c->m == NULL)
        return;
    c->m->all = asl_alloc(r, ASL_STATES_MAX * sizeof *c->m->all);
    c->m->timeout_s = integer_read(r, asl_field(r, top, "TimeoutSeconds"), 1, 0);
    scope_read(c, top, &c->m->top);
    c->m->reads_context = r->reads_context;
    c->m->blocks = r->blocks;
}

int asl_compile(struct asl_machine **ret, const char *text, size_t bytes, struct text_fault *fault)
{
    struct compiler c = { .r = { .text = text, .fault = fault } };

    c.r.rc = json_tree_read(&c.r.tree, text, bytes, fault);
    if (c.r.rc == 0)
        machine_read(&c, &c.r.tree.node[1]);
    json_tree_fini(&c.r.tree);
    if (c.r.rc == 0)
        *ret = c.m;
    else
        asl_blocks_free(c.r.blocks);
    return c.r.rc;
}

void asl_machine_free(struct asl_machine *m)
{
    if (m != NULL)
        asl_blocks_free(m->blocks);
}

const struct asl_task *asl_machine_task(const struct asl_machine *m, size_t i)
{
    for (uint32_t k = 0; k < m->states; k++) {
        if (m->all[k]->type == ASL_TASK && i-- == 0)
            return &m->all[k]->task;
    }
    return NULL;
}
