/*
 * lambda.c - reads the resources of tasks, and translates between a task and a call of a function.
 */
#include "deliver/flow/language/lambda.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/utf8.h"

#define NAME_BYTES_MAX      64u
#define QUALIFIER_BYTES_MAX 128u

static bool is_name(struct asl_text t, size_t bytes_max)
{
    for (size_t i = 0; i < t.bytes; i++) {
        if (!isalnum((unsigned char)t.at[i]) && memchr("-_.$", t.at[i], 4) == NULL)
            return false;
    }
    return t.bytes > 0 && t.bytes <= bytes_max && t.at[0] != '.';
}

/* NAME, ACCOUNT:function:NAME or a whole ARN, each with or without :QUALIFIER. */
static bool function_split(struct asl_text t, struct asl_text *ret_name,
                           struct asl_text *ret_qualifier)
{
    const char *end = t.at + t.bytes, *mark = memmem(t.at, t.bytes, ":function:", 10);
    const char *name = mark != NULL ? mark + 10 : t.at;
    const char *colon = memchr(name, ':', (size_t)(end - name));

    *ret_name = (struct asl_text){ name, (size_t)((colon ?: end) - name) };
    *ret_qualifier =
        colon ? (struct asl_text){ colon + 1, (size_t)(end - colon - 1) } : ASL_TEXT("");
    return is_name(*ret_name, NAME_BYTES_MAX) &&
           (colon == NULL || is_name(*ret_qualifier, QUALIFIER_BYTES_MAX));
}

static bool function_read(struct asl_reader *r, const struct json_node *node, struct asl_task *task)
{
    struct asl_text name, qualifier;

    if (!function_split(asl_text_of(node->value.text), &name, &qualifier))
        return asl_refuse(r, node, "\"%.200s\" is neither the name nor the ARN of a function",
                          node->value.text);
    task->function = asl_keep(r, name).at;
    task->qualifier = asl_keep(r, qualifier).at;
    return r->rc == 0;
}

static bool word_check(struct asl_reader *r, const struct json_node *node, const char *words)
{
    return node == NULL ||
           (asl_expect(r, node, VALUE_TEXT) && asl_listed(words, node->value.text)) ||
           asl_refuse(r, node, "%s \"%.80s\" is not supported", node->name, node->value.text ?: "");
}

static bool invoke_read(struct asl_reader *r, const struct json_node *state, struct asl_task *task)
{
    const struct json_node *p = asl_require(r, state, "Parameters", VALUE_OBJECT);
    const struct json_node *name, *qualifier;

    if (p == NULL ||
        !asl_fields_check(r, p, "the Parameters of lambda:invoke",
                          "FunctionName FunctionName.$ Payload Payload.$ Qualifier Qualifier.$ "
                          "InvocationType InvocationType.$ LogType") ||
        !word_check(r, asl_field(r, p, "InvocationType"), "RequestResponse Event") ||
        !word_check(r, asl_field(r, p, "LogType"), "None"))
        return false;
    if (asl_field(r, p, "FunctionName.$") != NULL)
        return true;
    name = asl_require(r, p, "FunctionName", VALUE_TEXT);
    if (name == NULL || !function_read(r, name, task))
        return false;
    qualifier = asl_field(r, p, "Qualifier");
    if (asl_field(r, p, "Qualifier.$") != NULL)
        task->qualifier = NULL;
    else if (qualifier != NULL && asl_expect(r, qualifier, VALUE_TEXT))
        task->qualifier = asl_keep(r, asl_text_of(qualifier->value.text)).at;
    return r->rc == 0;
}

bool asl_task_read(struct asl_reader *r, const struct json_node *state, struct asl_task *ret)
{
    const struct json_node *node = asl_require(r, state, "Resource", VALUE_TEXT);
    const char *text, *service;

    if (node == NULL)
        return false;
    text = node->value.text;
    *ret = (struct asl_task){ r->state, asl_keep(r, asl_text_of(text)).at, ASL_OTHER, NULL, "",
                              node->at };
    service = strncmp(text, "arn:", 4) == 0 ? strchr(text + 4, ':') : NULL;
    if (service == NULL)
        return r->rc == 0;
    if (strncmp(service, ":lambda:", 8) == 0) {
        ret->kind = ASL_LAMBDA_ARN;
        return function_read(r, node, ret);
    }
    if (strcmp(service, ":states:::lambda:invoke") == 0) {
        ret->kind = ASL_LAMBDA_INVOKE;
        return invoke_read(r, state, ret);
    }
    if (strstr(service, ".waitForTaskToken") != NULL || strstr(service, ":activity:") != NULL)
        return asl_refuse(r, node, "%.200s is not supported: it belongs to task tokens", text);
    if (strstr(service, ".sync") != NULL)
        return asl_refuse(r, node, "%.200s is not supported: a task cannot wait for a job", text);
    return r->rc == 0;
}

/* The text between the quotes of a string; empty for other values. */
static struct asl_text inside(struct asl_text v)
{
    return asl_kind(v) == VALUE_TEXT ? (struct asl_text){ v.at + 1, v.bytes - 2 } : ASL_TEXT("");
}

/* As on AWS, a text that is JSON is passed as that JSON, and any other one as a string. */
static struct asl_text payload_of(struct asl_eval *e, struct asl_text v, struct buffer *own)
{
    struct buffer plain = { 0 };
    struct text_fault unused;

    if (asl_kind(v) != VALUE_TEXT)
        return asl_kind(v) == VALUE_NULL ? ASL_TEXT("{}") : v;
    asl_plain_put(&plain, v);
    if (asl_fits(e, &plain) && asl_spend(e, 8 * v.bytes) &&
        asl_data_read(own, asl_text_in(&plain), &unused) != -EINVAL && asl_fits(e, own))
        v = asl_text_in(own);
    buffer_fini(&plain);
    return v;
}

bool asl_call_fill(struct asl_eval *e, struct asl_call *call, struct asl_text input,
                   struct buffer *own)
{
    call->function = call->qualifier = ASL_TEXT("");
    call->payload = input;
    if (call->task->kind == ASL_LAMBDA_ARN)
        function_split(asl_text_of(call->task->resource), &call->function, &call->qualifier);
    if (call->task->kind != ASL_LAMBDA_INVOKE)
        return true;

    struct asl_text qualifier = ASL_NONE;

    call->payload = ASL_TEXT("{}");
    for (struct asl_entry p = { .whole = input }; asl_entry_next(&p);) {
        bool valid = true;

        if (asl_same(p.name, ASL_TEXT("\"Payload\""))) {
            call->payload = payload_of(e, p.value, own);
        } else if (asl_same(p.name, ASL_TEXT("\"FunctionName\""))) {
            valid = function_split(inside(p.value), &call->function, &call->qualifier);
        } else if (asl_same(p.name, ASL_TEXT("\"Qualifier\""))) {
            valid = is_name(qualifier = inside(p.value), QUALIFIER_BYTES_MAX);
        } else if (asl_same(p.name, ASL_TEXT("\"InvocationType\""))) {
            call->asynchronous = asl_same(p.value, ASL_TEXT("\"Event\""));
            valid = call->asynchronous || asl_same(p.value, ASL_TEXT("\"RequestResponse\""));
        }
        if (!valid)
            return asl_fail(e, ASL_RUNTIME, "the parameter %.*s cannot be %.*s", ASL_SHOWN(p.name),
                            ASL_SHOWN(p.value));
    }
    if (qualifier.at != NULL)
        call->qualifier = qualifier;
    return !e->failed;
}

/* The end of the string that begins at `at`, or that of the text. */
static const char *string_end(const char *at, const char *end)
{
    for (at++; at < end && *at != '"'; at++)
        at += *at == '\\' && at + 1 < end;
    return at + (at < end);
}

bool asl_error_type(struct asl_text body, char *ret, size_t ret_bytes)
{
    const char *const end = body.at + body.bytes;
    struct buffer json = { 0 }, plain = { 0 };
    struct asl_text name = ASL_NONE;
    struct text_fault unused;
    bool is_value = false;
    long depth = 0;

    for (const char *at = body.at, *next; at < end && plain.bytes == 0; at = next) {
        next = *at == '"' ? string_end(at, end) : at + 1;
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        is_value = *at == ':' || (is_value && *at != ',');

        const struct asl_text token = { at, (size_t)(next - at) };

        if (*at != '"' || depth != 1)
            continue;
        if (is_value && asl_same(name, ASL_TEXT("\"errorType\"")) && token.bytes <= 6 * ret_bytes &&
            asl_data_read(&json, token, &unused) == 0)
            asl_plain_put(&plain, asl_text_in(&json));
        json.bytes = 0;
        name = is_value ? ASL_NONE : token;
    }
    snprintf(ret, ret_bytes, "%s", buffer_text(&plain));
    utf8_end_whole(ret);
    buffer_fini(&json);
    buffer_fini(&plain);
    return ret[0] != '\0';
}

/* AWS also lists the headers of the HTTP answer, in SdkHttpMetadata. */
void asl_result_put(struct buffer *out, const struct asl_call *call, struct asl_text answer)
{
    int status = call->asynchronous ? 202 : 200;
    uint64_t key = call->key;

    if (call->asynchronous) {
        buffer_put_text(out, "{\"Payload\":\"\"");
    } else {
        buffer_put_text(out, "{\"ExecutedVersion\":\"$LATEST\",\"Payload\":");
        asl_put(out, answer);
    }
    if (buffer_room(out, 160) != NULL)
        out->bytes += (size_t)snprintf(
            out->at + out->bytes, 160,
            ",\"SdkHttpMetadata\":{\"HttpStatusCode\":%d},\"SdkResponseMetadata\":{\"RequestId\":"
            "\"%016" PRIx64 "-%u\"},\"StatusCode\":%d}",
            status, key, call->attempt, status);
}
