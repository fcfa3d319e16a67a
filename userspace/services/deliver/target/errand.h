/*
 * errand.h - runs a call that has no time limit on a thread of its own, so that an attempt can end
 * without it.
 *
 * getaddrinfo(), the TLS handshake of libnats and the SMTP of libcurl are such calls.
 *
 * Thread:  an errand belongs to its caller and its thread; the last of them frees it.
 * Memory:  an errand borrows nothing, because it may outlive its target.
 * Limits:  ERRANDS_MAX for each target. Targets come and go, so no further errand of a kind begins
 *          while ERRANDS_LEFT_MAX of it are left behind in the whole process.
 */
#ifndef SLUICE_DELIVER_TARGET_ERRAND_H
#define SLUICE_DELIVER_TARGET_ERRAND_H

#include <netdb.h>
#include <semaphore.h>

#include "deliver/target/hosts.h"

#define ERRANDS_MAX      32u
#define ERRANDS_LEFT_MAX 64u

enum errand_kind { ERRAND_NAME, ERRAND_MAIL, ERRAND_NATS, ERRAND_KINDS };

/* Counts the errands of one target that are still under way. */
struct errands;

/* The first member of a struct with the arguments and the results. */
struct errand {
    enum errand_kind kind;
    void (*work)(struct errand *e);
    void (*drop)(struct errand *e); /* frees it all, on either thread */
    _Atomic bool abandoned;         /* nobody waits any more, so work() should end */
    _Atomic uint64_t deadline_ns;   /* as given to errand_run(); work() may put it off */

    struct errands *errands;
    atomic_int owners;
    bool is_left; /* its caller has given up */
    sem_t done;
};

[[nodiscard]] struct errands *errands_new(void);
/* Gives the errands a moment to end. Safe on NULL. */
void errands_free(struct errands *all);

/* Returns 0 when the caller may read the results; -ETIMEDOUT; or -EAGAIN if no thread can be had.
 * errand_leave() follows in every case. */
int errand_run(struct errands *all, struct errand *e, uint64_t deadline_ns,
               const _Atomic bool *stop);
void errand_leave(struct errand *e);
/* For a work() that has its results, and goes on to clean up. */
void errand_answer(struct errand *e);

/* getaddrinfo() as an errand. Returns 0, or one of its errors. */
int errand_resolve(struct errands *all, const struct host *h, int type, uint64_t deadline_ns,
                   const _Atomic bool *stop, struct addrinfo **ret);

#endif
