/*
 * waiting.h - the requests that wait to be sent again, in a binary heap by due_ns. A whole window
 * may be refused at once, so no step may look at all of them.
 *
 * Thread:  any, under the client's mutex.
 */
#ifndef SLUICE_CLIENT_WAITING_H
#define SLUICE_CLIENT_WAITING_H

#include "client/internal.h"

/* The request that is due first, or NULL. */
static inline struct request *waiting_first(const struct sluice_client *c)
{
    return c->n_waiting > 0 ? c->waiting[0] : NULL;
}

static inline void waiting_add(struct sluice_client *c, struct request *r)
{
    uint32_t at = c->n_waiting++;

    assert(!r->waiting && at < c->options.requests_in_flight_max);
    for (; at > 0 && c->waiting[(at - 1) / 2]->due_ns > r->due_ns; at = (at - 1) / 2)
        c->waiting[at] = c->waiting[(at - 1) / 2];
    c->waiting[at] = r;
    r->waiting = true;
}

/* r must be waiting_first(). */
static inline void waiting_remove(struct sluice_client *c, struct request *r)
{
    assert(r->waiting && r == waiting_first(c));
    struct request **heap = c->waiting, *last = heap[--c->n_waiting];
    uint32_t at = 0;

    for (uint32_t child = 1; child < c->n_waiting; at = child, child = 2 * at + 1) {
        child += child + 1 < c->n_waiting && heap[child + 1]->due_ns < heap[child]->due_ns;
        if (last->due_ns <= heap[child]->due_ns)
            break;
        heap[at] = heap[child];
    }
    heap[at] = last;
    r->waiting = false;
}

#endif
