/*
 * pool.c - see pool.h. Queues with waiting tasks are in one list, and take turns.
 *
 * At a time, it has up to 32 frames of a pack that is written or verified, 16 records for the tree,
 * 32 scans for a query, 4 row groups of the table, and one segment's index. With a backlog of 16
 * segments or more, it also sorts their events.
 */
#include "base/job/pool.h"

#include <sys/param.h>

#include "base/thread/step_back.h"

#define STACK_BYTES (4u << 20)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t has_work = PTHREAD_COND_INITIALIZER;
static struct pool_queue *list;
static struct thread helper[POOL_THREADS_MAX - 1];
static unsigned helpers;
static bool stops;
static thread_local bool works_alone;
static bool (*simulated)(void);

/* With the lock. The queue goes to the end of the list, or leaves it. */
static void set_waiting(struct pool_queue *q, uint32_t waiting)
{
    struct pool_queue **at = &list;

    while (*at != NULL) {
        if (*at == q)
            *at = q->next;
        else
            at = &(*at)->next;
    }
    q->next = NULL;
    q->waiting = waiting;
    if (waiting != 0)
        *at = q;
}

/* With the lock, which it gives up meanwhile. */
static void run_oldest(struct pool_queue *q)
{
    const unsigned slot = (unsigned)__builtin_ctz((q->waiting & ~0u << q->oldest) ?: q->waiting);

    assert(slot < q->slots && (q->running & q->waiting) == 0);
    set_waiting(q, q->waiting & ~(1u << slot));
    q->running |= 1u << slot;
    pthread_mutex_unlock(&lock);
    q->run(q->arg, slot);
    pthread_mutex_lock(&lock);
    q->running &= ~(1u << slot);
    pthread_cond_signal(&q->done);
}

static void help(void *unused)
{
    step_back_a_little();
    pthread_mutex_lock(&lock);
    while (!stops) {
        if (list != NULL)
            run_oldest(list);
        else
            pthread_cond_wait(&has_work, &lock);
    }
    pthread_mutex_unlock(&lock);
}

void pool_start(unsigned threads)
{
    assert(helpers == 0 && threads <= POOL_THREADS_MAX);
    for (stops = false; helpers + 1 < threads; helpers++) {
        helper[helpers].stack_bytes = STACK_BYTES;
        if (thread_start(&helper[helpers], "sluice-pool", help, NULL) < 0)
            break;
    }
}

void pool_stop(void)
{
    pthread_mutex_lock(&lock);
    assert(list == NULL);
    stops = true;
    pthread_cond_broadcast(&has_work);
    pthread_mutex_unlock(&lock);
    while (helpers > 0)
        thread_join(&helper[--helpers]);
}

void pool_drive(unsigned threads, bool (*runs_at_once)(void))
{
    assert(helpers == 0 && threads > 0 && threads <= POOL_THREADS_MAX);
    helpers = threads - 1;
    simulated = runs_at_once;
}

void pool_work_alone(void) { works_alone = true; }

/* With two slots for each thread, none has to wait while the owner fills one. */
void pool_queue_init(struct pool_queue *q, unsigned slots_max, void (*run)(void *, unsigned),
                     void *arg)
{
    assert(slots_max > 0 && slots_max <= POOL_SLOTS_MAX);
    *q = (struct pool_queue){ run, arg,
                              .slots =
                                  helpers > 0 && !works_alone ? MIN(2 * helpers + 2, slots_max) : 1,
                              .done = PTHREAD_COND_INITIALIZER };
}

void pool_give(struct pool_queue *q)
{
    const unsigned slot = pool_slot(q);

    q->tasks++;
    if (q->slots == 1 || (simulated != NULL && simulated())) {
        q->run(q->arg, slot);
        return;
    }
    pthread_mutex_lock(&lock);
    assert(((q->waiting | q->running) >> slot & 1) == 0);
    set_waiting(q, q->waiting | 1u << slot);
    pthread_mutex_unlock(&lock);
    pthread_cond_signal(&has_work);
}

unsigned pool_take(struct pool_queue *q)
{
    const unsigned slot = q->oldest;

    assert(q->tasks > 0);
    q->tasks--;
    if (q->slots == 1)
        return slot;
    pthread_mutex_lock(&lock);
    while ((q->waiting | q->running) >> slot & 1) {
        if (q->waiting != 0)
            run_oldest(q);
        else
            pthread_cond_wait(&q->done, &lock);
    }
    q->oldest = (slot + 1) % q->slots;
    pthread_mutex_unlock(&lock);
    return slot;
}

void pool_cancel(struct pool_queue *q)
{
    if (q->tasks > 0 && q->slots > 1) {
        pthread_mutex_lock(&lock);
        set_waiting(q, 0);
        pthread_mutex_unlock(&lock);
    }
    while (q->tasks > 0)
        (void)pool_take(q);
}
