/*
 * task.c - starts the threads of tasks, and decides which side frees a task; see task.h.
 */
#include "serve/task.h"

#include "base/thread/step_back.h"

void tasks_wait(struct tasks *all)
{
    pthread_mutex_lock(&all->lock);
    while (atomic_load(&all->running) > 0)
        pthread_cond_wait(&all->ended, &all->lock);
    pthread_mutex_unlock(&all->lock);
}

static void task_free(struct task *t)
{
    struct reservation memory = t->memory;

    t->free(t);
    budget_release(&memory);
}

static void task_main(void *arg)
{
    struct task *t = arg;
    struct tasks *all = t->all;

    step_back_lengthen_slice(); /* so that no receipt waits for a query */
    t->run(t);
    budget_enter(NULL);
    atomic_fetch_sub(&all->cold, t->is_cold);
    t->is_cold = false;
    if (atomic_exchange(&t->state, TASK_IDLE) == TASK_LEFT)
        task_free(t);
    /* The server may be gone as soon as nothing runs, so all this is done with the lock. */
    pthread_mutex_lock(&all->lock);
    atomic_fetch_sub(&all->running, 1);
    wake_up(all->wake);
    pthread_cond_broadcast(&all->ended);
    pthread_mutex_unlock(&all->lock);
}

int task_start(struct task *t)
{
    struct tasks *all = t->all;
    int e;

    assert(!task_runs(t));
    atomic_store(&t->state, TASK_RUNS);
    atomic_fetch_add(&all->running, 1);
    e = thread_start_detached("sluice-query", 0, task_main, t);
    if (e < 0) {
        atomic_fetch_sub(&all->running, 1);
        atomic_store(&t->state, TASK_IDLE);
    }
    return e;
}

void task_goes_cold(void *task)
{
    struct task *t = task;

    if (t->is_cold)
        return;
    t->is_cold = atomic_fetch_add(&t->all->cold, 1) < TASKS_COLD_MAX;
    if (t->is_cold)
        wake_up(t->all->wake);
    else
        atomic_fetch_sub(&t->all->cold, 1);
}

int task_reserve(struct task *t, enum budget_user user, uint64_t bytes)
{
    struct reservation *r = &t->memory;
    const uint64_t now_ns = clock_monotonic_ns();
    int e;

    budget_enter(r);
    if (r->is_held) { /* a refusal would now break off the answer, so it waits longer for indexes */
        r->until_ns = now_ns + 2 * BUDGET_JOB_WAIT_NS;
        return 0;
    }
    *r = (struct reservation){
        .user = user, .bytes = bytes, .until_ns = now_ns + BUDGET_READER_WAIT_NS, .stop = &t->stop
    };
    if (budget_try(r))
        return 0;
    t->all->waiting++;
    wake_up(t->all->wake);
    e = budget_wait(r);
    t->all->waiting--;
    return e;
}

void task_leave(struct task *t)
{
    int runs = TASK_RUNS;

    atomic_store(&t->stop, true);
    if (!atomic_compare_exchange_strong(&t->state, &runs, TASK_LEFT))
        task_free(t);
}
