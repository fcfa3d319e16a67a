/*
 * lambda.h - what a Task state knows about Lambda: the names of functions, the parameters of
 * lambda:invoke, and the shape of its result.
 *
 * Thread:  the caller's. Errors: see reader.h and eval.h.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_LAMBDA_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_LAMBDA_H

#include "deliver/flow/language/eval.h"
#include "deliver/flow/language/reader.h"

/* Reads the Resource of a Task state, and checks its Parameters against it. */
bool asl_task_read(struct asl_reader *r, const struct json_node *state, struct asl_task *ret);
/* Sets the function, the qualifier and the payload of a call from the task's input. The payload is
 * a part of that, or of `own`, which is empty. */
bool asl_call_fill(struct asl_eval *e, struct asl_call *call, struct asl_text input,
                   struct buffer *own);
/* Appends the task's result for this answer of its function. */
void asl_result_put(struct buffer *out, const struct asl_call *call, struct asl_text answer);

#endif
