/*
 * thread.h - starts, wakes and stops a thread.
 *
 * A struct thread of zeros is ready for use, and needs no clean-up after thread_stop(). A thread
 * that has file descriptors to watch sleeps on a struct wake. Others sleep on `changed`, with
 * `lock`, which may guard their own data, too.
 *
 * New threads take no signals but those of their own faults: the others are for the main thread,
 * or for the program that uses libsluice. Everything is inline, because libsluice must not take
 * these names from its programs.
 *
 * Thread:  one thread starts and stops a struct thread; the other functions are for any.
 */
#ifndef SLUICE_BASE_THREAD_THREAD_H
#define SLUICE_BASE_THREAD_THREAD_H

#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/thread/wake.h"

#define THREAD_FOREVER UINT64_MAX

typedef void (*thread_fn)(void *arg);

struct thread {
    size_t stack_bytes; /* 0: the system's default */
    pthread_t id;
    bool started; /* and not joined yet */
    _Atomic bool stop;
    pthread_mutex_t lock;
    pthread_cond_t changed;
};

struct thread_call {
    char name[16];
    thread_fn run;
    void *arg;
};

/* A thread names itself, because others need /proc for that, and the right to write there. */
static inline void *thread_main(void *arg)
{
    struct thread_call call = *(struct thread_call *)arg;

    free(arg);
    (void)pthread_setname_np(pthread_self(), call.name);
    call.run(call.arg);
    return NULL;
}

/* ret: NULL for a thread that nobody joins. */
[[nodiscard]] static inline int thread_create(pthread_t *ret, size_t stack_bytes, const char *name,
                                              thread_fn run, void *arg)
{
    static const int faults[] = { SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP };
    struct thread_call *call = malloc(sizeof *call);
    pthread_attr_t attributes;
    sigset_t blocked, before;
    pthread_t detached;
    int e;

    if (call == NULL)
        return -ENOMEM;
    *call = (struct thread_call){ .run = run, .arg = arg };
    snprintf(call->name, sizeof call->name, "%s", name);
    sigfillset(&blocked);
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++)
        sigdelset(&blocked, faults[i]);
    pthread_attr_init(&attributes);
    if (ret == NULL)
        pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    if (stack_bytes != 0)
        pthread_attr_setstacksize(&attributes, stack_bytes);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    e = pthread_create(ret != NULL ? ret : &detached, &attributes, thread_main, call);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    if (e != 0)
        free(call);
    return -e;
}

/* A name has at most 15 bytes. */
static inline int thread_start(struct thread *t, const char *name, thread_fn run, void *arg)
{
    int e;

    assert(!t->started);
    atomic_store(&t->stop, false);
    e = thread_create(&t->id, t->stack_bytes, name, run, arg);
    t->started = e == 0;
    return e;
}

/* For a thread that nobody waits for. */
static inline int thread_start_detached(const char *name, size_t stack_bytes, thread_fn run,
                                        void *arg)
{
    return thread_create(NULL, stack_bytes, name, run, arg);
}

/* Waits until the thread has ended by itself. Does nothing if it was not started. */
static inline void thread_join(struct thread *t)
{
    if (t->started)
        pthread_join(t->id, NULL);
    t->started = false;
}

/* Tells the thread to end, wakes it, and waits for it. wake: what it sleeps on, or NULL. */
static inline void thread_stop(struct thread *t, struct wake *wake)
{
    pthread_mutex_lock(&t->lock);
    atomic_store(&t->stop, true);
    pthread_cond_broadcast(&t->changed);
    pthread_mutex_unlock(&t->lock);
    if (t->started && wake != NULL)
        wake_up(wake);
    thread_join(t);
}

static inline bool thread_stops(const struct thread *t) { return atomic_load(&t->stop); }

static inline bool thread_is_self(const struct thread *t)
{
    return pthread_equal(pthread_self(), t->id);
}

/* Waits once for a condition, which needs no set-up, until a monotonic time or THREAD_FOREVER. The
 * caller has the lock. Returns false if the time has come. */
static inline bool thread_wait(pthread_cond_t *condition, pthread_mutex_t *lock, uint64_t until_ns)
{
    const struct timespec until = clock_timespec(until_ns);

    if (until_ns == THREAD_FOREVER)
        return pthread_cond_wait(condition, lock) == 0;
    return pthread_cond_clockwait(condition, lock, CLOCK_MONOTONIC, &until) == 0;
}

/* Sleeps until a monotonic time. Returns false, at once, if the thread is to end. */
static inline bool thread_sleep_until(struct thread *t, uint64_t until_ns)
{
    pthread_mutex_lock(&t->lock);
    while (!thread_stops(t) && thread_wait(&t->changed, &t->lock, until_ns)) {
    }
    pthread_mutex_unlock(&t->lock);
    return !thread_stops(t);
}

#endif
