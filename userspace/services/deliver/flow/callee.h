/*
 * callee.h - something that tasks call, as calls.c and its two kinds see it: a function of the
 * configuration (function.c), or a target of the rule (task_target.c).
 *
 * Thread:  that of the calls.
 */
#ifndef SLUICE_DELIVER_FLOW_CALLEE_H
#define SLUICE_DELIVER_FLOW_CALLEE_H

#include <sys/queue.h>

#include "deliver/flow/calls.h"
#include "deliver/flow/function_answer.h"
#include "telemetry/function_counts.h"

struct call {
    TAILQ_ENTRY(call) link; /* while it waits */
    struct callee *callee;
    struct asl_call *asl;             /* NULL: it is cancelled */
    const struct call_origin *origin; /* is valid until then */
    struct key128 key;
    uint64_t timeout_ns;
    uint64_t last_ns;   /* monotonic: a little after the end of its execution's time */
    uint64_t since_ns;  /* monotonic: when it was queued, and then when it was sent */
    uint64_t failed_ns; /* monotonic: when it has last failed and was kept; 0: never */
    uint32_t doubts;    /* such failures that its payload may have caused */
    uint32_t attempt;
    bool is_sent, is_resting, is_probe, asynchronous;
    size_t bytes;
    char payload[];
};

struct callee_driver {
    /* Can it take another call now? */
    bool (*has_room)(struct callee *c);
    /* Takes the call, after has_room(). It may use call_end() at once. */
    void (*send)(struct callee *c, struct call *call);
    /* Frees the callee, and the calls that were sent. */
    void (*close)(struct callee *c);
};

struct callee {
    const struct callee_driver *driver;
    char name[CONFIG_TEXT_BYTES];
    struct breaker_config breaker_config;
    uint64_t timeout_ns; /* shortens that of a task; 0: it does not */

    /* For calls.c. */
    struct calls *calls;
    struct function_counts *counts;
    TAILQ_ENTRY(callee) link;
    TAILQ_HEAD(, call) queue;
    TAILQ_HEAD(, call)
    resting;       /* kept after a failure, the oldest first; they return to the queue */
    uint32_t kept; /* calls that have been kept, and have not ended yet */
    uint32_t sent; /* and not ended yet */
    struct breaker breaker;
    uint64_t answered_ns, swept_ns;          /* monotonic */
    uint64_t silent_ns;                      /* since then, it has had calls and has ended none */
    uint64_t fastest_ns;                     /* that a result has taken; 0: there was none */
    uint64_t keyless_from_ns, keyless_to_ns; /* its last wait for the keys of a role */
    bool failing, is_target, is_keyless;
};

/* Takes a callee, which gets all calls to its name. */
void calls_add(struct calls *c, struct callee *callee);
/* For has_room(): notes whether calls have to wait for the keys of a role. */
void callee_tell_keys(struct callee *c, bool has_keys);
/* Takes a call that was sent. Answers and frees it, or keeps it to send it again. */
void call_end(struct call *call, const struct function_answer *answer);

/* Both are for the budget, which may be NULL. A first connection is always there. */
bool connection_take(struct connection_budget *b, bool is_first);
void connection_give_back(struct connection_budget *b);

#endif
