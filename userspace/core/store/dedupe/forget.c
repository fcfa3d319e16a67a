/*
 * forget.c - removes the runs whose events the log has forgotten, archived or packed (B).
 *
 * Nobody waits for that: a forgotten event is not found, wherever it still is. Only the oldest runs
 * are removed, and only as a whole, so the others still cover the log without a gap. Merges leave
 * out the forgotten events of the next run.
 */
#include <sys/param.h>

#include "store/dedupe/internal.h"

/* Finds out how far packs with filters continue the entries that have no runs. It reads their
 * directories, so it asks only when something has changed. */
static void ask_packs(struct dedupe *d, uint64_t gone)
{
    const uint64_t to = atomic_load(&d->packed);
    const uint64_t after = MAX(gone, d->packs.end <= to ? d->packs.end : 0);

    if (d->filtered_to == NULL || (after == d->packs.after && to == d->packs.to))
        return;
    d->packs.end = after < to ? d->filtered_to(d->arg, after, to) : 0;
    d->packs.after = MAX(after, d->packs.end);
    d->packs.to = to;
}

/* A start reads the newest runs, so those stay although their entries are packed (D2). */
uint64_t forget_to(const struct dedupe *d)
{
    const struct run_set *s = d->runs;
    const uint64_t older = s->count > 0 ? s->run[runs_newest(d, s)]->info.from : 0;

    return MAX(atomic_load(&d->archived), MIN(d->packs.end, older));
}

int forget_do_work(struct dedupe *d)
{
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_acquire);
    struct run_set *s = runs_hold(d);
    uint64_t to;
    uint32_t n = 0;
    int e = 0;

    ask_packs(d, MAX(atomic_load(&d->archived), archive_end(s, first)));
    to = forget_to(d);
    /* The next run begins below `first` or in a pack, even after the last (manifest.h). */
    while (n < s->count && !s->run[n]->busy &&
           (s->run[n]->info.to < first || s->run[n]->info.to <= to))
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
