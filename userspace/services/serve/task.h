/*
 * task.h - threads for a server's work that may take long, such as one slice of a query's answer.
 *
 * A task's thread ends when its result is in memory. So a client that reads slowly holds no thread,
 * and no other answer waits for it.
 *
 * Thread:  the server's, except for run() and free().
 * Limits:  TASKS_MAX at a time for each server; others wait. Up to TASKS_COLD_MAX more may
 *          wait for the bucket, so that a slow bucket holds up no query that does not need it.
 */
#ifndef SLUICE_SERVE_TASK_H
#define SLUICE_SERVE_TASK_H

#include "base/job/budget.h"
#include "base/thread/thread.h"

#define TASKS_MAX      8u
#define TASKS_COLD_MAX 24u

/* The tasks of one server. It begins as zeros and `wake`. */
struct tasks {
    struct wake *wake; /* the server's, when a task has ended */
    pthread_mutex_t lock;
    pthread_cond_t ended;
    _Atomic unsigned running, cold; /* cold: those of them that have given up their place */
    _Atomic unsigned waiting;       /* for memory; they have no place meanwhile */
};

/* The first member of a piece of work. Its owner sets the first three. */
struct task {
    struct tasks *all;
    void (*run)(struct task *t);  /* on the task's thread */
    void (*free)(struct task *t); /* on any thread, once nobody needs it */
    _Atomic bool stop;            /* run() has to end soon */
    bool is_cold;
    _Atomic int state;         /* enum task_state */
    struct reservation memory; /* of task_reserve(), until the task is freed */
};

enum task_state { TASK_IDLE, TASK_RUNS, TASK_LEFT };

/* Waits until all threads have ended; task_leave() has told each to stop. */
void tasks_wait(struct tasks *all);

/* Is there a place for it? If not, the server is woken when there is one. */
static inline bool task_may_start(const struct task *t)
{
    return atomic_load(&t->all->running) <
           TASKS_MAX + atomic_load(&t->all->cold) + atomic_load(&t->all->waiting);
}

/* Starts run(); until task_runs() is false, *t belongs to the thread. Returns 0 or a negative
 * errno. */
int task_start(struct task *t);
static inline bool task_runs(const struct task *t) { return atomic_load(&t->state) != TASK_IDLE; }
/* Gives up the place of this task, on its own thread, before it waits for the bucket. */
void task_goes_cold(void *task);
/* Call it at the start of each run(). The first call reserves a reader's memory, and may wait for
 * it. Returns 0 or BUDGET_SHORT. */
[[nodiscard]] int task_reserve(struct task *t, enum budget_user user, uint64_t bytes);
/* Frees it, now or when its thread ends. */
void task_leave(struct task *t);

#endif
