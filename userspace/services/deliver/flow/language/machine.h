/*
 * machine.h - a compiled definition, as compile.c leaves it for executions.
 *
 * Thread:  any; it never changes. Memory: all of it is in the machine's blocks.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_MACHINE_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_MACHINE_H

#include "deliver/flow/language/choice.h"

#define ASL_STATES_MAX     1000u
#define ASL_NAME_CHARS_MAX 80u
#define ASL_SECONDS_MAX    99999999

enum asl_type {
    ASL_PASS,
    ASL_TASK,
    ASL_CHOICE,
    ASL_WAIT,
    ASL_SUCCEED,
    ASL_FAIL,
    ASL_PARALLEL,
    ASL_MAP,
};

/* Next, Default, a rule of Choices or a catcher. */
struct asl_transition {
    const struct asl_state *to;
    const struct asl_condition *condition; /* of a rule */
    struct asl_text errors;                /* of a catcher: ErrorEquals, as JSON */
    const struct asl_path *result_path;    /* of a catcher; NULL discards the error */
    const struct asl_transition *next;
};

struct asl_retrier {
    struct asl_text errors;
    int64_t interval_s, attempts_max, delay_s_max;
    double backoff_rate;
    bool jitter;
};

/* The whole machine, a branch of a Parallel state or the processor of a Map state. */
struct asl_scope {
    struct asl_state *state;
    const struct asl_state *start;
    uint32_t states, retriers_max;
};

/* An expression that is NULL leaves its input as it is. */
struct asl_state {
    const char *name, *type_name;
    enum asl_type type;
    uint32_t index; /* in its scope */
    uint32_t at;    /* where it stands in the definition */
    bool ends;
    const struct asl_state *next; /* Next or Default */
    const struct asl_transition *choices, *catchers;
    const struct asl_retrier *retrier;
    uint32_t retriers;

    const struct asl_expression *input, *parameters, *selector, *output;
    const struct asl_path *result_path;         /* NULL discards the result */
    const struct asl_expression *seconds;       /* Wait; a Task's time limit */
    const struct asl_expression *timestamp;     /* Wait */
    const struct asl_expression *error, *cause; /* Fail */
    const struct asl_expression *items, *item_selector, *concurrency;
    const struct asl_scope *scope;
    uint32_t scopes;
    struct asl_task task;
};

struct asl_machine {
    struct asl_scope top;
    int64_t timeout_s; /* 0: none */
    bool reads_context;
    const struct asl_state **all; /* of all scopes */
    uint32_t states;
    struct asl_block *blocks;
};

/* Refuses a state that nothing reaches, and one from which no way leads to an end. `states` is the
 * scope's object States. */
bool asl_scope_check(struct asl_reader *r, const struct asl_scope *scope,
                     const struct json_node *states);

#endif
