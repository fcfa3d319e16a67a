/*
 * calls.h - makes the calls of executions, many at a time on one thread, and answers them.
 *
 * Each function has a queue, a limit of calls at a time, and a circuit breaker. A call's time limit
 * begins when it is sent, so a busy function causes no timeouts. While a breaker is open, its calls
 * wait, but no longer than their time limit if the state machine handles States.Timeout. A call
 * that meets an outage is kept and sent again, unless the state machine handles its error. A call
 * that is cancelled after it was sent runs to its end, but hardly beyond its execution's time, and
 * its answer is dropped.
 *
 * Thread:  one.
 * Memory:  a copy of each call's payload, and for each connection the longest answer.
 * Errors:  a call that cannot be made is answered with an error, like any other that fails.
 */
#ifndef SLUICE_DELIVER_FLOW_CALLS_H
#define SLUICE_DELIVER_FLOW_CALLS_H

#include "base/thread/wake.h"
#include "deliver/flow/language/asl.h"
#include "deliver/flow/role_wait.h"
#include "deliver/target/retry.h"
#include "deliver/target/target.h"
#include "telemetry/trace/trace.h"

/* The connections that the rules of a node share. A function's first one may be beyond it. */
struct connection_budget {
    uint32_t max;
    _Atomic uint32_t taken;
};

struct calls_config {
    const struct config_rules *rules; /* has the functions, the hosts and the secrets */
    const char *rule;                 /* for the header Sluice-Rule */
    struct breaker_config breaker;    /* zeroed: none */
    struct connection_budget *budget; /* NULL: no limit */
    struct wake *wake;                /* ends calls_wait(); may be NULL */
    const _Atomic bool *stop;         /* ends a wait for AWS credentials; may be NULL */
    struct role_wait *role_wait;      /* NULL: the thread waits for the keys of a role */
    /* A call of this execution has been answered, so asl_run() is due. failure: a sentence, or
     * NULL. It must not use the calls. May be NULL. */
    void (*on_answer)(void *context, const char *failure);
    /* An outage, a breaker or the keys of a role have cost this execution time. failure: a sentence
     * if a call has failed and is kept, or NULL. is_suspect: other calls got through meanwhile, so
     * the execution may have lost the time by its own fault. Without on_held, no call is kept. */
    void (*on_held)(void *context, const char *failure, bool is_suspect);
};

/* An execution, as its calls see it. */
struct call_origin {
    void *context;
    uint64_t now_ns;                         /* as the asl_run() that makes a call has got it */
    struct key128 key;                       /* the keys of its calls are made of this */
    uint8_t traceparent[TRACE_PARENT_BYTES]; /* zeros: the trace is named by the key */
    struct delivery_event event;             /* that has started it; only for targets as tasks */
};

/* Of all functions together. */
struct calls_health {
    bool failing;        /* the last call of a function has not reached it, or one is kept */
    const char *hanging; /* the name of one whose calls hang, until the next call; or NULL */
    sluice_v1_RuleHealth_Breaker breaker;
    uint64_t resumes_ns; /* monotonic: until then, the calls of a function are held; or 0 */
};

struct calls;

/* Borrows all that config points to. Returns 0 or a negative errno. */
int calls_open(struct calls **ret, const struct calls_config *config);
/* After asl_free() of all executions. Safe on NULL. */
void calls_close(struct calls *c);

/* For asl_host.on_call() and on_cancel(). The origin is borrowed until the answer. */
void calls_begin(struct calls *c, struct asl_call *call, const struct call_origin *origin);
void calls_cancel(struct calls *c, struct asl_call *call);

/* Sends what is due, waits for answers or for that monotonic time, and passes the answers on. It
 * may return earlier. */
void calls_wait(struct calls *c, uint64_t until_ns);

struct calls_health calls_health(const struct calls *c);
/* The number of calls that are not sent yet, and the memory of all calls. */
uint32_t calls_waiting(const struct calls *c);
size_t calls_bytes(const struct calls *c);

/* The name by which the configuration or the rule knows a task; NULL: it is computed. */
const char *calls_task_name(const struct asl_task *task);
/* Does this configuration have the function, and allow its host? Are its secrets there? Returns 0,
 * or -ENOENT or -EACCES with a sentence, or -EPERM with one if this user may not read a secret.
 * Sends nothing. */
int calls_check(const struct config_rules *rules, const char *name, char error[TARGET_ERROR_BYTES]);
/* The same for a task that has a name, with its version or alias. */
int calls_check_task(const struct config_rules *rules, const struct asl_task *task,
                     char error[TARGET_ERROR_BYTES]);

#endif
