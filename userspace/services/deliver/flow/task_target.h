/*
 * task_target.h - a target of a rule as the callee of tasks.
 *
 * Targets block, so each has threads of its own. They begin when they are needed, and send the
 * calls that have gathered as one batch. A call is one attempt: the state machine has the retries.
 *
 * Thread:  that of the calls.
 */
#ifndef SLUICE_DELIVER_FLOW_TASK_TARGET_H
#define SLUICE_DELIVER_FLOW_TASK_TARGET_H

#include "deliver/flow/calls.h"

struct task_target_config {
    const char *name, *rule;
    const struct target_spec *spec;
    const struct target_host *host;
    struct breaker_config breaker;
    struct delivery model; /* has timeout_ns, placed and hash_key */
    uint32_t threads;      /* at most */
    struct connection_budget *budget;
    struct wake *wake; /* task_target_collect() is due */
    void *arg;
    const char *(*(*type_names)(void *arg))(unsigned type); /* as in struct bus_config */
};

struct task_target;

/* Adds it to the calls, which close it. Borrows all that config points to. Returns 0 or -ENOMEM. */
int task_target_open(struct task_target **ret, struct calls *calls,
                     const struct task_target_config *config);
/* Answers the calls whose attempts have ended. */
void task_target_collect(struct task_target *t);

#endif
