/*
 * pool.h - the threads that share the heavy work of jobs and queries (operate/jobs.md#the-pool).
 *
 * An owner has a queue with a few slots. It fills a slot with a task, gives it to the pool, and
 * takes the results in the order in which it gave the tasks. While it waits, it runs its own tasks.
 * So all goes on if the pool is busy or has no threads, and the results never depend on it.
 *
 * A task changes only its slot. It must not wait for the bucket or for a job, and does not see its
 * owner's thread-local data.
 *
 * Thread:  a queue has one owner.
 * Memory:  the owner's. A queue of zeros is empty, and one with tasks must not move.
 */
#ifndef SLUICE_BASE_JOB_POOL_H
#define SLUICE_BASE_JOB_POOL_H

#include "base/thread/thread.h"

#define POOL_THREADS_MAX 32u
#define POOL_SLOTS_MAX   32u

struct pool_queue {
    void (*run)(void *arg, unsigned slot);
    void *arg;
    unsigned slots, tasks; /* those that were given and not taken */

    /* With the pool's lock. */
    unsigned oldest;
    uint32_t waiting, running; /* a bit for each slot */
    struct pool_queue *next;
    pthread_cond_t done;
};

/* `threads` work on one queue, with its owner. If the system refuses some, there are fewer. No
 * queue has tasks during these two calls. */
void pool_start(unsigned threads);
void pool_stop(void);
/* For the simulator, in place of threads: a task runs when it is given, or else when it is due. */
void pool_drive(unsigned threads, bool (*runs_at_once)(void));

/* For good, in a thread whose work must keep its own priority. */
void pool_work_alone(void);

/* It gets one slot, and takes no lock, if its owner works alone or the pool has no threads. */
void pool_queue_init(struct pool_queue *q, unsigned slots_max, void (*run)(void *, unsigned),
                     void *arg);
static inline bool pool_is_full(const struct pool_queue *q) { return q->tasks == q->slots; }

/* The slot to fill for pool_give(). It stays the same until then. */
static inline unsigned pool_slot(const struct pool_queue *q)
{
    assert(q->tasks < q->slots);
    return (q->oldest + q->tasks) % q->slots;
}

void pool_give(struct pool_queue *q);
/* Waits for the oldest task, and returns its slot, which is free again. */
unsigned pool_take(struct pool_queue *q);
/* Empties the queue. Tasks that have not begun do not run. */
void pool_cancel(struct pool_queue *q);

#endif
