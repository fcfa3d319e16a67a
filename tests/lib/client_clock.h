/*
 * client_clock.h - the monotonic clock in the hands of a test, so that the client's time-outs do
 * not depend on the machine's speed.
 *
 * It replaces clock_gettime() for the whole program, so only a test's own file includes it. In the
 * tests' library, the linker would give it to every program.
 */
#ifndef SLUICE_TEST_CLIENT_CLOCK_H
#define SLUICE_TEST_CLIENT_CLOCK_H

#include <stdatomic.h>
#include <sys/syscall.h>

#include "base/clock.h"
#include "tests/lib/client_rig.h"

static _Atomic uint64_t time_held_ns;  /* 0: the time runs */
static _Atomic uint64_t time_shift_ns; /* added to the true time, modulo 2^64 */

static inline uint64_t time_true_ns(void)
{
    struct timespec t;

    syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
}

int clock_gettime(clockid_t id, struct timespec *t)
{
    uint64_t ns = time_held_ns;

    if (id != CLOCK_MONOTONIC)
        return (int)syscall(SYS_clock_gettime, id, t);
    if (ns == 0)
        ns = time_true_ns() + time_shift_ns;
    *t = (struct timespec){ (time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S) };
    return 0;
}

/* Stops the time. No client may be open. */
static inline void time_hold(void) { time_held_ns = time_true_ns(); }

/* Lets the time run from where it stands. */
static inline void time_release(void)
{
    time_shift_ns = time_held_ns - time_true_ns();
    time_held_ns = 0;
}

/* Moves the stopped time. */
static inline void time_pass(struct sluice_client *c, unsigned ms)
{
    time_held_ns += ms * NS_PER_MS;
    client_wake(c);
}

/* Returns when the client has taken all that this server has written, and has noted the times of
 * all that the server has read: it then counts a receipt for nobody. */
static inline void client_catch_up(struct sluice_client *c, struct server *s)
{
    const uint64_t until_ns = time_true_ns() + PATIENCE_S * NS_PER_S;
    struct sluice_stats before, now;

    sluice_stats(c, &before);
    server_receipt(s, UINT32_MAX, 1);
    do {
        assert_true(time_true_ns() < until_ns);
        sched_yield();
        sluice_stats(c, &now);
    } while (now.receipts_unknown == before.receipts_unknown);
}

/* As client_rig_teardown(), and the time is the true one again. */
static inline int client_clock_teardown(void **state)
{
    time_held_ns = time_shift_ns = 0;
    return client_rig_teardown(state);
}

#endif
