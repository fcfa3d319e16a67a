/*
 * forget.c - removes the runs whose events the log has forgotten or archived (B).
 *
 * Nobody waits for that: a forgotten event is not found, wherever it still is. Only the oldest runs
 * are removed, and only as a whole, so the others still cover the log without a gap. Merges leave
 * out the forgotten events of the next run.
 */
#include "store/dedupe/internal.h"

int forget_do_work(struct dedupe *d)
{
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_acquire);
    const uint64_t archived = atomic_load(&d->archived);
    struct run_set *s = runs_hold(d);
    uint32_t n = 0;
    int e = 0;

    /* The next run begins below `first` or in the archive, even after the last (manifest.h). */
    while (n < s->count && !s->run[n]->busy &&
           (s->run[n]->info.to < first || s->run[n]->info.to <= archived))
        n++;
    if (n > 0)
        e = runs_replace(d, 0, n, NULL);
    if (n > 0 && e == 0) {
        join_forget(d, n);
        e = runs_remove(d, s, 0, n);
    }
    runs_let_go(d, s);
    return e < 0 ? e : n > 0;
}
