/*
 * flow_spec.c - reads the target `flow`, and puts a state machine's file into a rule.
 *
 * A state machine above 8 KiB is stored compressed.
 */
#include "deliver/flow/flow_spec.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <zstd.h>

#include "base/json/json_scan.h"
#include "base/output/buffer.h"
#include "base/text.h"
#include "deliver/flow/calls.h"

#define COMPRESSED      "zstd:"
#define PLAIN_BYTES_MAX 8192u /* with its escapes, it leaves room for the rest of a rule */
#define EXECUTIONS      20000u
#define EXECUTIONS_MAX  1000000u

static bool is_compressed(const char *text)
{
    return strncmp(text, COMPRESSED, strlen(COMPRESSED)) == 0;
}

bool flow_spec_names_file(const struct yaml_node *flow)
{
    return flow->type == YAML_SCALAR && !yaml_is_null(flow) && !is_compressed(flow->text) &&
           flow->text[strspn(flow->text, " \t\n")] != '{';
}

/* Text that cannot be decompressed gives an empty definition. */
static char *json_of_compressed(const char *base64, size_t *ret_bytes)
{
    const size_t room = strlen(base64) + 1;
    uint8_t *frame = malloc(room);
    char *json = frame != NULL ? malloc(FLOW_DEFINITION_BYTES_MAX) : NULL;
    const ssize_t bytes = json != NULL ? text_base64(base64, room - 1, frame, room) : 0;

    *ret_bytes =
        bytes > 0 ? ZSTD_decompress(json, FLOW_DEFINITION_BYTES_MAX, frame, (size_t)bytes) : 0;
    *ret_bytes = ZSTD_isError(*ret_bytes) ? 0 : *ret_bytes;
    free(frame);
    return json;
}

char *flow_spec_json(const struct yaml_node *n, size_t *ret_bytes)
{
    char *json = NULL;
    FILE *out;

    if (is_compressed(n->text))
        return json_of_compressed(n->text + strlen(COMPRESSED), ret_bytes);
    out = open_memstream(&json, ret_bytes);
    if (out == NULL)
        return NULL;
    if (n->type == YAML_SCALAR)
        fputs(n->text, out);
    else
        (void)spec_json(out, n, 0);
    if (fclose(out) == 0)
        return json;
    free(json);
    return NULL;
}

static int read_machine(struct flow_spec *s, const struct yaml_node *n, struct text_fault *f)
{
    struct text_fault inner;
    size_t bytes;
    char *json;
    int e;

    if (flow_spec_names_file(n))
        return spec_fault(
            f, n, "flow must be a state machine; only `sluice rule set` reads one from a file");
    json = flow_spec_json(n, &bytes);
    e = json != NULL ? asl_compile(&s->machine, json, bytes, &inner) : -ENOMEM;
    free(json);
    if (e != -EINVAL)
        return e;
    return n->type == YAML_SCALAR ? spec_fault(f, n, "flow, at its line %u, column %u: %.450s",
                                               inner.line, inner.column, inner.sentence)
                                  : spec_fault(f, n, "flow: %.450s", inner.sentence);
}

int flow_spec_read(struct flow_spec *ret, const struct yaml_node *group, struct text_fault *f)
{
    static const char *const keys[] = { "flow", "ordered", "executions", "tasks", "breaker", NULL };

    *ret = (struct flow_spec){ .executions = EXECUTIONS };
    if (spec_keys(group, "the target flow", keys, f) < 0 ||
        spec_bool(group, "ordered", &ret->ordered, f) < 0 ||
        spec_number(group, "executions", 1, EXECUTIONS_MAX, &ret->executions, f) < 0)
        return -EINVAL;
    return read_machine(ret, yaml_child(group, "flow"), f);
}

void flow_spec_fini(struct flow_spec *s)
{
    asl_machine_free(s->machine);
    s->machine = NULL;
}

bool flow_spec_may_call(const struct flow_spec *s, const char *name)
{
    const struct asl_task *task;

    for (size_t i = 0; (task = asl_machine_task(s->machine, i)) != NULL; i++) {
        if (calls_task_name(task) == NULL || strcmp(calls_task_name(task), name) == 0)
            return true;
    }
    return false;
}

static void put_compressed(struct buffer *out, const char *json, size_t bytes)
{
    const size_t room = ZSTD_compressBound(bytes);
    void *frame = malloc(room);
    const size_t frame_bytes = frame != NULL ? ZSTD_compress(frame, room, json, bytes, 19) : 0;

    out->failed = frame == NULL || ZSTD_isError(frame_bytes);
    buffer_put_text(out, COMPRESSED);
    if (!out->failed)
        buffer_put_base64(out, frame, frame_bytes);
    free(frame);
}

int flow_spec_embed(char **ret, const char *definition, size_t bytes, struct text_fault *f)
{
    const char *at = json_blanks_skip(definition, definition + bytes), *end = definition + bytes;
    struct buffer json = { 0 }, text = { 0 };
    struct asl_machine *machine;
    const int e = asl_compile(&machine, definition, bytes, f);

    if (e < 0)
        return e;
    asl_machine_free(machine);
    while (end[-1] != '}')
        end--;
    if (buffer_room(&json, 6 * bytes) == NULL)
        return -ENOMEM;
    json.bytes =
        (size_t)(json_compact(json.at, json.at + 6 * bytes, (struct json_slice){ at, end }) -
                 json.at);
    if (json.bytes <= PLAIN_BYTES_MAX)
        buffer_put(&text, json.at, json.bytes);
    else
        put_compressed(&text, json.at, json.bytes);
    buffer_fini(&json);
    (void)buffer_text(&text);
    if (text.failed) {
        buffer_fini(&text);
        return -ENOMEM;
    }
    *ret = text.at;
    return 0;
}
