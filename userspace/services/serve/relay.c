/*
 * relay.c - swaps the buffers of an answer, and limits how long a task waits for that; see relay.h.
 */
#include "serve/relay.h"

#include <sys/param.h>

#include "base/job/spare.h"

#define SLICE_NS_MAX (250 * NS_PER_MS)
#define WAIT_NS_MIN  (5 * NS_PER_MS)

void relay_fini(struct relay *r)
{
    spare_free(r->rows.data);
    spare_free(r->ready.data);
    r->rows = r->ready = (struct buffer){ 0 };
}

static void swap(struct relay *r)
{
    const struct buffer sent = { .data = r->ready.data, .room = r->ready.room };

    assert(!relay_is_busy(r));
    r->ready = r->rows;
    r->rows = sent;
    r->at = 0;
    atomic_store(&r->is_busy, r->ready.bytes > 0);
}

void relay_begin_slice(struct relay *r, bool may_pass)
{
    spare_fill(&r->rows);
    r->may_pass = may_pass;
    r->begun_ns = clock_monotonic_ns();
    r->waited_ns = 0;
}

/* A query's timeout includes these waits, so a slice waits hardly longer than it has worked. */
bool relay_pass_full(struct relay *r)
{
    const uint64_t now_ns = clock_monotonic_ns(), end_ns = r->begun_ns + SLICE_NS_MAX;
    const uint64_t allowed_ns = now_ns - r->begun_ns - r->waited_ns + WAIT_NS_MIN;
    const uint64_t until_ns = MIN(now_ns + allowed_ns - MIN(r->waited_ns, allowed_ns), end_ns);

    if (!r->may_pass || now_ns >= end_ns || !task_may_start(r->task))
        return false;
    pthread_mutex_lock(&r->lock);
    while (relay_is_busy(r) && thread_wait(&r->released, &r->lock, until_ns)) {
    }
    pthread_mutex_unlock(&r->lock);
    r->waited_ns += clock_monotonic_ns() - now_ns;
    if (relay_is_busy(r))
        return false;
    swap(r);
    wake_up(r->task->all->wake);
    spare_fill(&r->rows);
    return true;
}

void relay_turn_over(struct relay *r)
{
    assert(!task_runs(r->task));
    swap(r);
}

size_t relay_take(struct relay *r, size_t bytes_max, const uint8_t **ret)
{
    const size_t left = relay_left(r), bytes = MIN(left, bytes_max);

    if (bytes > 0) {
        *ret = r->ready.data + r->at;
        r->at += bytes;
    }
    return bytes;
}

void relay_release(struct relay *r)
{
    if (!relay_is_busy(r) || r->at < r->ready.bytes)
        return;
    pthread_mutex_lock(&r->lock);
    atomic_store(&r->is_busy, false);
    pthread_mutex_unlock(&r->lock);
    pthread_cond_signal(&r->released);
}
