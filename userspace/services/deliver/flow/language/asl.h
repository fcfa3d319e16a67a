/*
 * asl.h - the interpreter of the Amazon States Language, in its JSONPath dialect.
 *
 * It does no I/O, and has neither a clock nor a thread. Its host gives it an input, the results of
 * calls and the time. It answers with calls to make or to cancel, with steps for a trace, and with
 * the time at which it must run again:
 *
 *   asl_start(&x, machine, &start);
 *   while ((due_ns = asl_run(x, now_ns)) != ASL_ENDED)
 *       ... wait until due_ns, or until a call has been answered with asl_call_...() ...
 *   asl_outcome(x);
 *   asl_free(x);
 *
 * Thread:  a machine never changes, and any thread may use it. An execution is its owner's.
 * Memory:  on the heap. A waiting execution holds about 1 KiB and its data as compact JSON.
 * Limits:  the constants below. An execution that passes one fails with the limit's name.
 * Errors:  -EINVAL with a struct text_fault, and -ENOMEM. All else is an execution's outcome.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_ASL_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_ASL_H

#include <stddef.h>
#include <stdint.h>

#include "base/text_fault.h"

#define ASL_DATA_BYTES_MAX      (256u << 10) /* of an input, a result or an output */
#define ASL_HELD_BYTES_MAX      (32u << 20)  /* of all that one execution holds at one time */
#define ASL_TRANSITIONS_MAX     25000u       /* states entered and retries, in one execution */
#define ASL_MAP_CONCURRENCY_MAX 40u
#define ASL_TASK_TIMEOUT_S      60u /* of a task without TimeoutSeconds */

/* Bytes without a terminator. */
struct asl_text {
    const char *at;
    size_t bytes;
};

/* --- definitions ------------------------------------------------------------------------------ */

struct asl_machine;

enum asl_resource {
    ASL_LAMBDA_INVOKE, /* arn:aws:states:::lambda:invoke */
    ASL_LAMBDA_ARN,    /* the ARN of a function */
    ASL_OTHER,         /* the host must refuse one that it does not know */
};

/* A Task state. The texts are terminated. */
struct asl_task {
    const char *state, *resource;
    enum asl_resource kind;
    /* The bare name, without the rest of an ARN and without a version or an alias. NULL for
     * ASL_OTHER, and if the name is computed ("FunctionName.$"). */
    const char *function;
    const char *qualifier; /* its version or alias, or ""; NULL if that is computed */
    uint32_t at;           /* where its Resource stands in the definition, for text_fault() */
};

/* The text is not needed afterwards. */
int asl_compile(struct asl_machine **ret, const char *text, size_t bytes, struct text_fault *fault);
/* After all of its executions. It takes NULL. */
void asl_machine_free(struct asl_machine *m);
/* The Task states, from 0 on. NULL after the last one. */
const struct asl_task *asl_machine_task(const struct asl_machine *m, size_t i);

/* A Wait state that cannot end within the time of an execution. */
struct asl_late_wait {
    const char *state; /* NULL: there is none */
    uint32_t at;       /* where it stands in the definition, for text_fault() */
    int64_t end_s;     /* the earliest end, after the execution's beginning */
    int64_t limit_s;
    bool is_fatal; /* because of such states, no execution can ever succeed */
};

/* Finds the first one. limit_s and now_ns are as timeout_ns and now_ns of struct asl_start. */
struct asl_late_wait asl_machine_late_wait(const struct asl_machine *m, int64_t limit_s,
                                           uint64_t now_ns);

/* --- what an execution tells its host --------------------------------------------------------- */

/* One attempt of a task. The pointer is valid until the call is answered or cancelled. The texts
 * are valid only during on_call(). */
struct asl_call {
    const struct asl_task *task;
    struct asl_text function;  /* the bare name, also if it was computed; empty for ASL_OTHER */
    struct asl_text qualifier; /* the version or the alias, or empty */
    struct asl_text payload;   /* JSON: the function's event, or the input of another resource */
    bool asynchronous;         /* "InvocationType": "Event" */
    /* Made of the state's name, the branches and Map items that lead to it, and the number of the
     * visit. All attempts have the same key, and so has an execution that begins again. */
    uint64_t key;
    uint32_t attempt;     /* from 1 */
    uint64_t deadline_ns; /* the interpreter cancels it then; on_call() may change it */
    uint64_t last_ns;     /* the execution's time is over then; or ASL_NEVER */
    void *host;           /* for the host's own use */
};

enum asl_step_kind {
    ASL_STEP_ENTERED,  /* data is the state's input */
    ASL_STEP_CALLED,   /* data is the payload */
    ASL_STEP_FAILED,   /* an attempt or the state has failed, with error and cause */
    ASL_STEP_WAITING,  /* for wait_ns: in a Wait state, or before a retry */
    ASL_STEP_EXITED,   /* data is the state's output, also after a Catch */
    ASL_STEP_CANCELED, /* another branch has failed, or the execution's time is over */
};

/* Valid only during on_step(). */
struct asl_step {
    enum asl_step_kind kind;
    const char *state, *type; /* "Validate", "Task" */
    uint64_t key;             /* as a call has it: the same in all steps of one visit */
    uint32_t depth, index;    /* within how many Parallel and Map states; which branch or item */
    uint32_t attempt;         /* from 1 */
    bool is_caught;           /* ASL_STEP_EXITED: by a Catch */
    uint64_t now_ns, wait_ns;
    struct asl_text data;         /* JSON */
    struct asl_text error, cause; /* plain text */
};

/* Only asl_run() and asl_free() call these. on_call() may answer its call at once; nothing else of
 * the execution may be used from within them. */
struct asl_host {
    void (*on_call)(void *context, struct asl_call *call);
    /* The call must not be answered any more. */
    void (*on_cancel)(void *context, struct asl_call *call);
    void (*on_step)(void *context, const struct asl_step *step); /* may be NULL */
};

/* --- executions ------------------------------------------------------------------------------- */

struct asl_execution;

struct asl_start {
    const struct asl_host *host; /* borrowed, as the machine is */
    void *context;
    struct asl_text input; /* JSON. If it is none or too long, the execution fails. */
    /* For the context object; they are copied. Both also seed States.UUID, States.MathRandom and
     * the jitter, so an execution that begins again draws the same values. */
    const char *machine_name, *name;
    const char *region, *account; /* for the ARNs in the context object; NULL gives defaults */
    uint64_t now_ns;              /* Unix time, as all times here */
    uint64_t timeout_ns;          /* the definition's TimeoutSeconds can only shorten it; 0: none */
};

struct asl_outcome {
    bool succeeded;
    struct asl_text output;       /* JSON, if it has succeeded */
    struct asl_text error, cause; /* plain text; a Fail state may leave them empty */
    const char *state;            /* the one that has failed, or "" */
};

#define ASL_ENDED 0u
#define ASL_NEVER UINT64_MAX

/* Nothing runs before asl_run(). */
int asl_start(struct asl_execution **ret, const struct asl_machine *m, const struct asl_start *s);
/* Does what can be done at this time. Returns ASL_ENDED, or when it must run again if no call is
 * answered before. That is now_ns if it has stopped after a short while to let others run. It does
 * no harm to run it too early. */
uint64_t asl_run(struct asl_execution *x, uint64_t now_ns);
/* The memory of its branches and their data. */
size_t asl_held_bytes(const struct asl_execution *x);
/* Makes its next run fail with States.DataLimitExceeded. The cause is borrowed. */
void asl_evict(struct asl_execution *x, const char *cause);
/* After ASL_ENDED, and valid until asl_free(). */
const struct asl_outcome *asl_outcome(const struct asl_execution *x);
/* At any time; it cancels the calls that are open. It takes NULL. */
void asl_free(struct asl_execution *x);

/* Would a Retry or Catch of the call's state, or of one around it, deal with this error? The name
 * needs no escapes in JSON. */
bool asl_call_handles(const struct asl_call *call, const char *error);

/* Each call gets one of these four answers, unless it is cancelled. They copy their arguments and
 * run nothing, so asl_run() is due afterwards. */

/* The body of a good answer; an empty one means null. ASL_LAMBDA_INVOKE wraps it as AWS does. One
 * that is not JSON fails the attempt with Sluice.InvalidResult, and one that is too long with
 * States.DataLimitExceeded. */
void asl_call_return(struct asl_call *call, const char *body, size_t bytes);
/* The same, but it is the task's whole result and is never wrapped: for mocked answers. */
void asl_call_result(struct asl_call *call, const char *json, size_t bytes);
/* The body of an answer with X-Amz-Function-Error. Its errorType is the error, or else
 * Lambda.Unknown, and the body is the cause. */
void asl_call_throw(struct asl_call *call, const char *body, size_t bytes);
/* Copies the errorType of such a body, as far as it fits. It is found whatever is wrong with the
 * other members, which have the function's own words. False: there is none. */
bool asl_error_type(struct asl_text body, char *ret, size_t ret_bytes);
/* Any other failure, such as Lambda.ServiceException or States.Timeout. error is terminated. The
 * cause may be any bytes, and is cut at 32 KiB. */
void asl_call_fail(struct asl_call *call, const char *error, const char *cause, size_t cause_bytes);

#endif
