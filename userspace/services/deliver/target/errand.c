/*
 * errand.c - see errand.h.
 */
#include "deliver/target/errand.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/thread/thread.h"
#include "deliver/target/attempt.h"

#define STACK_BYTES (512u * 1024)
#define GRACE_MS    100u

struct errands {
    atomic_uint owners; /* the target, and each thread */
};

static atomic_uint left_behind[ERRAND_KINDS];

struct errands *errands_new(void)
{
    struct errands *all = malloc(sizeof *all);

    if (all != NULL)
        atomic_init(&all->owners, 1);
    return all;
}

static void errands_leave(struct errands *all)
{
    if (atomic_fetch_sub(&all->owners, 1) == 1)
        free(all);
}

/* The process may end next, and the libraries clean up then. */
void errands_free(struct errands *all)
{
    if (all == NULL)
        return;
    for (unsigned ms = 0; ms < GRACE_MS && atomic_load(&all->owners) > 1; ms += 2)
        poll(NULL, 0, 2);
    errands_leave(all);
}

void errand_leave(struct errand *e)
{
    atomic_store(&e->abandoned, true);
    if (atomic_fetch_sub(&e->owners, 1) > 1)
        return;
    if (e->is_left)
        atomic_fetch_sub(&left_behind[e->kind], 1);
    sem_destroy(&e->done);
    e->drop(e);
}

void errand_answer(struct errand *e) { sem_post(&e->done); }

static void run(void *arg)
{
    struct errand *e = arg;
    struct errands *all = e->errands;

    e->work(e);
    errand_answer(e);
    errand_leave(e);
    errands_leave(all);
}

int errand_run(struct errands *all, struct errand *e, uint64_t deadline_ns,
               const _Atomic bool *stop)
{
    sem_init(&e->done, 0, 0);
    e->errands = all;
    e->is_left = false;
    atomic_store(&e->deadline_ns, deadline_ns);
    atomic_store(&e->owners, 2);
    if (atomic_fetch_add(&all->owners, 1) > ERRANDS_MAX ||
        atomic_load(&left_behind[e->kind]) >= ERRANDS_LEFT_MAX ||
        thread_start_detached("sluice-errand", STACK_BYTES, run, e) < 0) {
        atomic_fetch_sub(&all->owners, 1);
        atomic_store(&e->owners, 1);
        return -EAGAIN;
    }
    for (int ms; (ms = attempt_step_ms(atomic_load(&e->deadline_ns), stop)) > 0;) {
        const struct timespec until =
            clock_timespec(clock_monotonic_ns() + (uint64_t)ms * NS_PER_MS);

        /* ThreadSanitizer knows that sem_wait() orders memory, but not sem_clockwait(). */
        if (sem_clockwait(&e->done, CLOCK_MONOTONIC, &until) == 0) {
            sem_post(&e->done);
            sem_wait(&e->done);
            return 0;
        }
    }
    e->is_left = true;
    atomic_fetch_add(&left_behind[e->kind], 1);
    return -ETIMEDOUT;
}

/* --- names ------------------------------------------------------------------------------------ */

struct name_errand {
    struct errand errand;
    struct host host;
    struct addrinfo hints, *list;
    char port[8];
    int result;
};

static void name_work(struct errand *e)
{
    struct name_errand *n = (struct name_errand *)e;

    n->result = getaddrinfo(n->host.name, n->port, &n->hints, &n->list);
}

static void name_drop(struct errand *e)
{
    struct name_errand *n = (struct name_errand *)e;

    if (n->list != NULL)
        freeaddrinfo(n->list);
    free(n);
}

int errand_resolve(struct errands *all, const struct host *h, int type, uint64_t deadline_ns,
                   const _Atomic bool *stop, struct addrinfo **ret)
{
    struct name_errand *n = malloc(sizeof *n);
    int result = EAI_AGAIN;

    if (n == NULL)
        return EAI_MEMORY;
    *n = (struct name_errand){
        .errand = { .kind = ERRAND_NAME, .work = name_work, .drop = name_drop },
        .host = *h,
        .hints = { .ai_socktype = type }
    };
    snprintf(n->port, sizeof n->port, "%u", h->port);
    if (errand_run(all, &n->errand, deadline_ns, stop) == 0 && (result = n->result) == 0) {
        *ret = n->list;
        n->list = NULL;
    }
    errand_leave(&n->errand);
    return result;
}
