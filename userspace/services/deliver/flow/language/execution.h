/*
 * execution.h - the inside of an execution, for the files that run it.
 *
 * An execution is a tree of branches: the top level, and one for each running branch of a Parallel
 * state or item of a Map state. A branch is in one state, and is either ready or waiting. A step
 * takes the first ready branch one phase further, so no state ever runs within another.
 *
 * Thread:  the execution's owner.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_EXECUTION_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_EXECUTION_H

#include <sys/queue.h>

#include "deliver/flow/language/machine.h"

#define ASL_ERROR_BYTES_MAX 256u
#define ASL_CAUSE_BYTES_MAX (32u << 10)

/* Bytes that outlive a step. The branches of a Parallel state share their input. */
struct asl_value {
    uint32_t references, bytes;
    char text[];
};

/* The next step of a branch. */
enum asl_phase {
    PHASE_ENTER,
    PHASE_ATTEMPT,
    PHASE_WAITED,
    PHASE_CALLING, /* a step in this phase means that the call's time is over */
    PHASE_RETURNED,
    PHASE_RESULT,
    PHASE_FAILED,
    PHASE_FORKED, /* it starts more branches, or joins them */
};

LIST_HEAD(asl_children, asl_branch);

/* Of a Parallel or Map state that is running. */
struct asl_fork {
    struct asl_value *input, *items;
    struct asl_entry item; /* the last one that was started */
    uint32_t count, started, running, concurrency;
    size_t output_bytes;
    struct asl_children children;
    struct asl_value *output[];
};

struct asl_branch {
    struct asl_call call;
    struct asl_execution *x;
    struct asl_branch *parent;
    LIST_ENTRY(asl_branch) sibling;
    TAILQ_ENTRY(asl_branch) queued;
    bool ready;
    uint64_t due_ns;

    const struct asl_scope *scope;
    const struct asl_state *state;
    enum asl_phase phase;
    uint32_t depth, index, attempt, draws;
    uint64_t branch_key, key, entered_ns;
    struct asl_value *input;          /* of the state */
    struct asl_value *answer, *error; /* of the call; with an error, the answer is its cause */
    struct asl_fork *fork;
    uint16_t counter[]; /* the visits of each state of the scope, then the uses of each retrier */
};

static_assert(ASL_TRANSITIONS_MAX < UINT16_MAX, "a counter holds every transition");

TAILQ_HEAD(asl_queue, asl_branch);

struct asl_execution {
    const struct asl_machine *m;
    const struct asl_host *host;
    void *context;
    struct asl_branch *top; /* NULL when it has ended */
    struct asl_queue ready, waiting;
    uint64_t started_ns, deadline_ns, seed;
    uint32_t transitions, branches;
    size_t held_bytes;
    bool begun, out_of_memory;
    const char *evicted; /* the cause of asl_evict(); or NULL */
    struct asl_value *input, *output, *error, *cause;
    struct asl_outcome outcome;
    const char *machine_name, *name, *region, *account;
    char names[];
};

/* One call of asl_run(). */
struct asl_turn {
    struct asl_eval e;
    struct asl_execution *x;
    struct asl_branch *b;                 /* the one that takes a step */
    const struct asl_state *failed_state; /* where the error began */
    uint64_t now_ns;
    struct asl_text item;    /* while ItemSelector is evaluated */
    struct buffer buffer[6]; /* one for each stage of a state's data, see state.c */
};

static inline struct asl_text asl_value_text(const struct asl_value *v)
{
    return v != NULL ? (struct asl_text){ v->text, v->bytes } : ASL_TEXT("");
}

/* branch.c. A function that allocates returns NULL without memory, and sets x->out_of_memory. */
[[nodiscard]] void *asl_held_alloc(struct asl_execution *x, size_t bytes);
/* A copy, or one more reference to `like` if the text is all of that. `like` may be NULL. */
[[nodiscard]] struct asl_value *asl_value_new(struct asl_execution *x, struct asl_text text,
                                              struct asl_value *like);
void asl_value_drop(struct asl_execution *x, struct asl_value **v);
/* It takes the input. The branch is ready. */
[[nodiscard]] struct asl_branch *asl_branch_new(struct asl_execution *x, struct asl_branch *parent,
                                                const struct asl_scope *scope,
                                                struct asl_value *input);
/* These two cancel what is running, and trace that unless t is NULL. */
void asl_branch_free(struct asl_turn *t, struct asl_branch *b);
void asl_fork_free(struct asl_turn *t, struct asl_branch *b);
void asl_branch_wake(struct asl_branch *b, enum asl_phase phase);
void asl_branch_wait(struct asl_branch *b, enum asl_phase phase, uint64_t due_ns);
void asl_trace(struct asl_turn *t, const struct asl_branch *b, struct asl_step step);

/* context.c, for struct asl_eval. */
void asl_context_put(struct asl_eval *e, struct asl_text quoted_name, struct buffer *out);

/* state.c: one step of t->b. It returns false if the execution has failed with the error in t->e.
 * It sets x->output when the execution has succeeded. */
bool asl_step(struct asl_turn *t);

#endif
