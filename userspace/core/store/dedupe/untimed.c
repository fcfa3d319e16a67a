/*
 * untimed.c - learns the times of events in runs of format 1, which do not have them. Until then,
 * each look-up has to search these runs, and a node that has just started looks up all events. The
 * owner of the log reads it, newest run first, and tells B the times (B).
 */
#include <assert.h>
#include <string.h>

#include "store/dedupe/internal.h"

bool dedupe_untimed(struct dedupe *d, uint64_t *ret_from, uint64_t *ret_to)
{
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_relaxed);
    struct run *r = NULL;

    for (uint32_t i = 0; i < d->runs->count; i++)
        if (!atomic_load_explicit(&d->runs->run[i]->timed, memory_order_relaxed))
            r = d->runs->run[i];
    if (r == NULL)
        return false;
    if (r != d->untimed) {
        d->untimed = r;
        run_times_none(&r->times);
    }
    *ret_from = r->info.from + 1 > first ? r->info.from + 1 : first;
    *ret_to = r->info.last > r->info.to ? r->info.last : r->info.to;
    return true;
}

void dedupe_learn(struct dedupe *d, uint64_t timestamp_ns)
{
    assert(d->untimed != NULL);
    run_times_add(&d->untimed->times, timestamp_ns);
}

void dedupe_learned(struct dedupe *d)
{
    struct run *r = d->untimed;
    uint64_t from, to;

    assert(r != NULL);
    r->times.untimed = r->info.count;
    if (r->times.last_ns > d->floor_known_ns)
        d->floor_known_ns = r->times.last_ns;
    atomic_store_explicit(&r->timed, true, memory_order_release);
    d->untimed = NULL;
    if (!dedupe_untimed(d, &from, &to))
        atomic_store_explicit(&d->floor_ns, d->floor_known_ns, memory_order_relaxed);
}
