/*
 * function_answer.c - turns the status, headers and body of a function's answer into a result or an
 * error.
 *
 * An error of the function's own code is an answer, so it does not count for the breaker.
 */
#include "deliver/flow/function_answer.h"

#include <stdio.h>
#include <string.h>

#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static bool read_error_type(const struct function_reply *r, char ret[FUNCTION_ERROR_BYTES])
{
    return asl_error_type((struct asl_text){ r->body ?: "", r->bytes }, ret, FUNCTION_ERROR_BYTES);
}

/* The header is like "ResourceNotFoundException:http://...", or "namespace#Name". */
static void name_lambda_error(const struct function_reply *r, char ret[FUNCTION_ERROR_BYTES])
{
    const char *name = r->error_type != NULL ? r->error_type : "";
    const char *hash = memchr(name, '#', strcspn(name, ":"));
    size_t bytes;

    name = hash != NULL ? hash + 1 : name;
    bytes = strspn(name, NAME_CHARACTERS);
    if (bytes == 0 || bytes > 64 || r->status == 401 || r->status == 403) {
        name = r->status == 429   ? "TooManyRequestsException"
               : r->status >= 500 ? "ServiceException"
               : r->status == 404 ? "ResourceNotFoundException"
               : r->status == 413 ? "RequestTooLargeException"
                                  : "AWSLambdaException";
        bytes = strlen(name);
    }
    snprintf(ret, FUNCTION_ERROR_BYTES, "Lambda.%.*s", (int)bytes, name);
}

struct function_answer function_answer_read(const struct function_reply *r)
{
    const long s = r->status;
    const bool is_busy = s == 429 || s == 502 || s == 503 || s == 504;
    struct function_answer a = { .result = FUNCTION_THREW, .body = r->body, .bytes = r->bytes };

    if (r->function_error != NULL) {
        if (!read_error_type(r, a.error))
            strcpy(a.error, "Lambda.Unknown");
    } else if (s / 100 == 2) {
        a.result = FUNCTION_RETURNED;
    } else if (r->of_lambda || is_busy || !read_error_type(r, a.error)) {
        a.result = s == 400 || s == 409 || s == 413 || s == 415 || s == 422 ? FUNCTION_REFUSED
                                                                            : FUNCTION_FAILED;
        a.blame = blame_of_status(s, r->has_retry_after);
        if (r->of_lambda || is_busy)
            name_lambda_error(r, a.error);
        else
            snprintf(a.error, sizeof a.error, "States.Http.StatusCode.%ld", s);
    }
    return a;
}

struct function_answer function_answer_lost(const char *error, const char *sentence)
{
    struct function_answer a = { FUNCTION_FAILED, .body = sentence, .bytes = strlen(sentence) };

    snprintf(a.error, sizeof a.error, "%s", error);
    return a;
}

void function_answer_give(const struct function_answer *a, struct asl_call *call)
{
    if (a->result == FUNCTION_RETURNED)
        asl_call_return(call, a->body, a->bytes);
    else if (a->result == FUNCTION_THREW)
        asl_call_throw(call, a->body, a->bytes);
    else
        asl_call_fail(call, a->error, a->body, a->bytes);
}
