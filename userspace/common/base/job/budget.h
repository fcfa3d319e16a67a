/*
 * budget.h - the process's one memory budget, from which jobs and readers reserve before they
 * allocate much (docs/design/memory.md). Until budget_start(), every request succeeds at once.
 *
 * Thread:  any. Workers and the cluster thread call only budget_is_tight() and budget_is_spent(),
 *          which take no lock.
 * Memory:  the caller's struct reservation, which begins as zeros.
 * Errors:  BUDGET_SHORT. A later attempt may succeed.
 */
#ifndef SLUICE_BASE_JOB_BUDGET_H
#define SLUICE_BASE_JOB_BUDGET_H

#include <errno.h>

#include "base/clock.h"

#define BUDGET_SHORT          (-ENOBUFS)
#define BUDGET_READER_WAIT_NS (5 * NS_PER_S)
#define BUDGET_JOB_WAIT_NS    (30 * NS_PER_S)
/* The sentences for BUDGET_SHORT, to a reader and in the status of a job. */
#define BUDGET_REFUSAL "this node is short of memory: try again, ask for less, or ask another node"
#define BUDGET_FAILURE "the node is short of memory"

enum budget_user {
    BUDGET_INDEX,
    BUDGET_ARCHIVE,
    BUDGET_TABLE,
    BUDGET_QUERIES, /* the users from here on are readers */
    BUDGET_DOWNLOADS,
    BUDGET_USERS
};

struct budget_config {
    uint64_t limit_bytes;
    uint64_t index_bytes; /* the estimate for building the index of one segment */
    uint64_t job_bytes;   /* of the largest job; readers leave this much free */
    bool is_tight;        /* tasks should save memory, even if that costs time */
    /* Returns the process's memory without the page cache. Any thread may call it. */
    uint64_t (*measure)(void);
};

struct reservation {
    enum budget_user user;
    uint64_t bytes;
    uint64_t until_ns;        /* monotonic; a wait ends then */
    const _Atomic bool *stop; /* ends a wait; may be NULL */
    /* The budget's own. */
    bool is_held;
    struct reservation *next; /* in the list of those that wait */
};

struct budget_status {
    uint64_t limit_bytes, used_bytes;
    uint64_t bytes;    /* that jobs and readers may reserve in all */
    uint64_t short_ns; /* monotonic time of the last refusal; 0: there was none */
    struct budget_use {
        uint64_t bytes, refusals;
        uint32_t tasks, waiting;
    } use[BUDGET_USERS];
};

/* A tenth of the limit is left for the kernel, the program's code and the page cache. */
static inline uint64_t budget_usable(uint64_t limit) { return limit - limit / 10; }

/* Call it while no other thread uses the budget. */
void budget_start(const struct budget_config *config);
/* Replaces the limit of a started budget. Tasks keep their reservations, but budget_check() may end
 * them. */
void budget_set_limit(uint64_t bytes);
bool budget_is_tight(void);
uint64_t budget_index_bytes(void);
const char *budget_user_name(enum budget_user user);
void budget_status(struct budget_status *ret);

/* Reserves r->bytes if that needs no wait. The caller may hold locks. */
bool budget_try(struct reservation *r);
/* Is the error a lack of memory, so that a later attempt may succeed? Some code, such as the risk
 * table, reports the budget's refusal as a failed allocation. */
static inline bool budget_is_shortage(int e) { return e == BUDGET_SHORT || e == -ENOMEM; }

/* Waits for r->bytes. Returns 0 or BUDGET_SHORT. The caller must hold no lock. */
int budget_wait(struct reservation *r);
/* Reserves for a job, and enters the reservation. After BUDGET_JOB_WAIT_NS the job proceeds anyway,
 * so that one job that hangs cannot stop the others. A thread that has entered another reservation
 * does not wait that long. Both still wait for the end of an index build. The same thread has to
 * release the reservation. */
void budget_take(struct reservation *r, enum budget_user user, uint64_t bytes,
                 const _Atomic bool *stop);
/* Lowers a reservation to at most so many bytes, once the task knows what it keeps. */
void budget_shrink(struct reservation *r, uint64_t bytes);
/* Call it after the memory is freed. Does nothing unless the reservation is held. */
void budget_release(struct reservation *r);

/* Says that the calling thread works for this reservation from now on; NULL: for none. */
void budget_enter(const struct reservation *r);
const struct reservation *budget_entered(void);

/* For a task that grows. Returns BUDGET_SHORT if so many more bytes would bring the measured memory
 * too near the limit. The task then has to fail and free its memory. It never waits, and is cheap
 * enough for every record. */
int budget_check(uint64_t more_bytes);
/* Would so many more bytes exceed the usable memory? For a user that can do without them. */
bool budget_is_spent(uint64_t more_bytes);
void budget_count_refusal(enum budget_user user);
/* Returns whether a task has lacked memory since the last call, so that caches should be freed. The
 * budget wakes the job `burst` for that. */
bool budget_take_shortage(void);

#endif
