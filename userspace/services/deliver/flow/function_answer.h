/*
 * function_answer.h - says what the HTTP answer of a function means for its task, with the error
 * names that Step Functions uses.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_FLOW_FUNCTION_ANSWER_H
#define SLUICE_DELIVER_FLOW_FUNCTION_ANSWER_H

#include "deliver/flow/language/asl.h"
#include "deliver/target/retry.h"

#define FUNCTION_ERROR_BYTES  80u
#define FUNCTION_CLIENT_ERROR "Lambda.SdkClientException" /* no answer has come */

struct function_answer {
    enum {
        FUNCTION_RETURNED,
        FUNCTION_THREW,   /* the body describes the error */
        FUNCTION_REFUSED, /* it works, but not with this call */
        FUNCTION_FAILED,  /* it was not reached, or does not work; its breaker counts that */
    } result;
    enum blame blame;                 /* FUNCTION_FAILED */
    char error[FUNCTION_ERROR_BYTES]; /* the name, unless it has returned */
    const char *body;                 /* borrowed: the result, or the cause */
    size_t bytes;
    uint32_t retry_after_ms;
};

struct function_reply {
    bool of_lambda, has_retry_after;
    long status;
    const char *function_error, *error_type; /* X-Amz-Function-Error, X-Amzn-ErrorType; or NULL */
    const char *body;
    size_t bytes;
};

struct function_answer function_answer_read(const struct function_reply *r);
/* Of a call that has got no answer, which is an outage unless the caller sets its blame. Borrows
 * the sentence. */
struct function_answer function_answer_lost(const char *error, const char *sentence);
void function_answer_give(const struct function_answer *a, struct asl_call *call);

#endif
