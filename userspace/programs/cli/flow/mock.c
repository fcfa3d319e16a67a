/*
 * mock.c - checks one test case of a mock file, and answers calls from it.
 */
#include "cli/flow/mock.h"

#include <stdlib.h>

#include "base/text.h"
#include "cli/common/cli.h"
#include "deliver/flow/language/data.h"

static int refuse(const struct mock *m, const struct json_node *node, const char *what)
{
    struct text_fault f;

    text_fault(&f, m->file.data, node->at, "\"%.80s\" %s", node->name ?: "", what);
    return cli_error(CLI_USAGE, "%s:%u:%u: %s", m->file.name, f.line, f.column, f.sentence);
}

/* NULL if it is missing, or of another kind. VALUE_NONE stands for any kind. */
static const struct json_node *member(const struct mock *m, const struct json_node *object,
                                      const char *name, enum value_kind kind)
{
    if (object == NULL || object->value.kind != VALUE_OBJECT)
        return NULL;
    JSON_EACH (node, &m->tree, object) {
        if (strcmp(node->name, name) == 0 && (kind == VALUE_NONE || node->value.kind == kind))
            return node;
    }
    return NULL;
}

/* "3" or "1-4". */
static bool range_read(const char *text, uint64_t *ret_first, uint64_t *ret_last)
{
    text = text_number(text, ret_first);
    *ret_last = *ret_first;
    if (text != NULL && *text == '-')
        text = text_number(text + 1, ret_last);
    return text != NULL && *text == '\0' && *ret_first <= *ret_last;
}

static int case_find(struct mock *m, const struct json_node *machines, const char *name)
{
    struct buffer all = { 0 };
    unsigned found = 0;

    JSON_EACH (machine, &m->tree, machines) {
        const struct json_node *cases = member(m, machine, "TestCases", VALUE_OBJECT);

        if (cases == NULL)
            continue;
        JSON_EACH (one, &m->tree, cases) {
            size_t at = all.bytes + 1;

            buffer_print(&all, " %s#%s", machine->name, one->name);
            if (name == NULL || strcmp(name, one->name) == 0 ||
                (!all.failed && strcmp(name, buffer_text(&all) + at) == 0)) {
                m->test_case = one;
                found++;
            }
        }
    }
    if (found != 1)
        cli_error(CLI_USAGE, "--case must name one test case of %s, which has%s", m->file.name,
                  all.bytes > 0 ? buffer_text(&all) : " none");
    buffer_fini(&all);
    return found == 1 ? CLI_OK : CLI_USAGE;
}

static int state_check(const struct mock *m, const struct json_node *state,
                       const struct asl_machine *machine)
{
    const struct json_node *response = NULL;
    const struct asl_task *task;
    uint64_t first, last;

    for (size_t i = 0; (task = asl_machine_task(machine, i)) != NULL; i++) {
        if (strcmp(task->state, state->name) == 0)
            break;
    }
    if (task == NULL)
        return refuse(m, state, "is no Task state of the definition");
    if (state->value.kind == VALUE_TEXT)
        response = member(m, m->responses, state->value.text, VALUE_OBJECT);
    if (response == NULL)
        return refuse(m, state, "must have the name of an object in MockedResponses");
    JSON_EACH (answer, &m->tree, response) {
        const struct json_node *thrown = member(m, answer, "Throw", VALUE_OBJECT);

        if (!range_read(answer->name, &first, &last))
            return refuse(m, answer, "is neither the number of a call nor a range such as 0-2");
        if ((member(m, answer, "Return", VALUE_NONE) != NULL) ==
            (member(m, thrown, "Error", VALUE_TEXT) != NULL))
            return refuse(m, answer, "must have either Return, or Throw with an Error");
    }
    return CLI_OK;
}

int mock_read(struct mock *ret, const char *path, const char *name, const struct asl_machine *m)
{
    struct text_fault f = { .sentence = "there is not enough memory" };
    const struct json_node *machines;
    int rc = text_file_read(&ret->file, path, JSON_TREE_BYTES_MAX, CLI_USAGE);

    if (rc != CLI_OK)
        return rc;
    if (json_tree_read(&ret->tree, ret->file.data, ret->file.bytes, &f) < 0)
        return cli_error(CLI_USAGE, "%s:%u:%u: %s", ret->file.name, f.line, f.column, f.sentence);
    ret->calls = cli_alloc(ret->tree.nodes * sizeof *ret->calls);
    ret->responses = member(ret, &ret->tree.node[1], "MockedResponses", VALUE_OBJECT);
    machines = member(ret, &ret->tree.node[1], "StateMachines", VALUE_OBJECT);
    if (machines == NULL)
        return cli_error(CLI_USAGE,
                         "%s has no object StateMachines; docs/reference/states-language.md shows "
                         "a mock file",
                         ret->file.name);
    if (case_find(ret, machines, name) != CLI_OK)
        return CLI_USAGE;
    if (ret->test_case->value.kind != VALUE_OBJECT)
        return refuse(ret, ret->test_case, "must be an object");
    JSON_EACH (state, &ret->tree, ret->test_case) {
        if (state_check(ret, state, m) != CLI_OK)
            return CLI_USAGE;
    }
    return CLI_OK;
}

void mock_fini(struct mock *m)
{
    json_tree_fini(&m->tree);
    free(m->file.data);
    free(m->calls);
}

bool mock_has(const struct mock *m, const char *state)
{
    return member(m, m->test_case, state, VALUE_TEXT) != NULL;
}

static void answer_give(const struct mock *m, const struct json_node *answer, struct asl_call *call)
{
    const struct json_node *result = member(m, answer, "Return", VALUE_NONE);
    const struct json_node *thrown = member(m, answer, "Throw", VALUE_OBJECT);
    const struct json_node *cause = member(m, thrown, "Cause", VALUE_NONE);
    struct buffer text = { 0 };

    if (result == NULL && cause != NULL && cause->value.kind == VALUE_TEXT)
        buffer_put(&text, cause->value.text, cause->value.bytes);
    else if (result != NULL || cause != NULL)
        asl_node_put(&text, &m->tree, result ?: cause);
    if (result != NULL)
        asl_call_result(call, text.at, text.bytes);
    else
        asl_call_fail(call, member(m, thrown, "Error", VALUE_TEXT)->value.text, text.at,
                      text.bytes);
    buffer_fini(&text);
}

int mock_answer(struct mock *m, struct asl_call *call)
{
    const struct json_node *state = member(m, m->test_case, call->task->state, VALUE_TEXT);
    const struct json_node *response = member(m, m->responses, state->value.text, VALUE_OBJECT);
    uint32_t n = m->calls[state - m->tree.node]++;
    uint64_t first, last;
    char what[160];

    JSON_EACH (answer, &m->tree, response) {
        if (range_read(answer->name, &first, &last) && n >= first && n <= last) {
            answer_give(m, answer, call);
            return CLI_OK;
        }
    }
    snprintf(what, sizeof what, "has no answer for call %u of the state %s", n, state->name);
    return refuse(m, response, what);
}
