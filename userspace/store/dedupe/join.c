/*
 * join.c - finds ids that came again with another timestamp, in runs that are too large to be
 * merged with each other (B).
 *
 * A pass walks all runs up to the last full one side by side, in the order of their keys. It begins
 * once the runs that no pass has seen have 1 / JOIN_SHARE of all those keys. So at most JOIN_SHARE
 * keys are read for each new one, however many runs there are. MANIFEST says which runs were seen.
 *
 * A pass keeps no removed file open: its runs are not merged meanwhile, which would also count
 * their pairs twice, and it goes on without those that are forgotten.
 *
 * Memory:  a cursor for each run during a pass.
 */
#include <errno.h>
#include <stdlib.h>

#include "store/dedupe/internal.h"

#define STEP_ENTRIES 32768u /* of one call, as for a merge */
#define JOIN_SHARE   5u

/* The number of runs for a pass; 0: none is due. The oldest run has nothing to be compared with. */
static uint32_t join_pick(const struct dedupe *d, const struct run_set *s)
{
    uint64_t all = 0, unseen = 0;
    uint32_t n = 0;

    if (s->count > MANIFEST_RUNS_MAX / 4 * 3) /* it would soon be ended for a merge */
        return 0;
    for (uint32_t i = 0; i < s->count && s->run[i]->version > 1; i++) {
        all += s->run[i]->info.count;
        unseen += i > 0 && !s->run[i]->joined ? s->run[i]->info.count : 0;
        if (run_is_full(d, s->run[i]) && unseen * JOIN_SHARE >= all)
            n = i + 1;
    }
    return n;
}

static int join_start(struct dedupe *d)
{
    struct join_job *j = &d->join;
    const uint32_t n = join_pick(d, d->runs);

    if (n == 0)
        return 0;
    j->cursor = aligned_alloc(CACHE_LINE, n * sizeof *j->cursor);
    if (j->cursor == NULL)
        return -ENOMEM;
    atomic_fetch_add_explicit(&d->run_bytes, n * sizeof *j->cursor, memory_order_relaxed);
    j->runs = n;
    j->opened = j->left = j->gone = 0;
    j->before.place = 0;
    return 1;
}

/* Of equal keys, that of the older run comes first. */
static bool is_before(const struct join_job *j, struct join_head a, struct join_head b)
{
    int order;

    if (a.lo != b.lo)
        return a.lo < b.lo;
    order = key_compare(&j->cursor[a.run].entry.key, &j->cursor[b.run].entry.key);
    return order != 0 ? order < 0 : a.run < b.run;
}

static void sift_down(struct join_job *j, uint32_t at)
{
    const struct join_head moved = j->heap[at];

    for (uint32_t child; (child = 2 * at + 1) < j->left; at = child) {
        child += child + 1 < j->left && is_before(j, j->heap[child + 1], j->heap[child]);
        if (!is_before(j, j->heap[child], moved))
            break;
        j->heap[at] = j->heap[child];
    }
    j->heap[at] = moved;
}

static void heap_make(struct join_job *j)
{
    for (uint32_t at = j->left / 2; j->opened == j->runs && at > 0; at--)
        sift_down(j, at - 1);
}

uint32_t join_runs(const struct dedupe *d) { return d->join.runs - d->join.gone; }

void join_forget(struct dedupe *d, uint32_t n)
{
    struct join_job *j = &d->join;

    if (n >= join_runs(d)) {
        join_fini(d);
        return;
    }
    j->gone += n;
    j->opened = j->opened > j->gone ? j->opened : j->gone;
    for (uint32_t at = j->left; at > 0; at--)
        if (j->heap[at - 1].run < j->gone)
            j->heap[at - 1] = j->heap[--j->left];
    heap_make(j);
}

/* One run for each call, so that no flush waits for a read of each. */
static int join_open(struct dedupe *d, struct join_job *j)
{
    const uint32_t run = j->opened++;
    int e = run_cursor_init(&j->cursor[run], d->runs->run[run - j->gone]);

    if (e < 0)
        return dedupe_condemn(d, d->runs->run[run - j->gone], e);
    j->heap[j->left++] = (struct join_head){ j->cursor[run].entry.key.lo, run };
    heap_make(j);
    return 1;
}

static int join_one(struct dedupe *d, struct join_job *j, uint64_t first)
{
    const uint32_t run = j->heap[0].run;
    struct run_cursor *c = &j->cursor[run];
    int e;

    if (entry_index(&c->entry) >= first) {
        if (j->before.place != 0 && key_equal(&j->before.key, &c->entry.key) &&
            j->before_of != run && !c->run->joined &&
            j->before.timestamp_ns != c->entry.timestamp_ns)
            dedupe_tell_repeated(d, &j->before, &c->entry);
        j->before = c->entry;
        j->before_of = run;
    }
    e = run_cursor_next(c);
    if (e < 0)
        return dedupe_condemn(d, c->run, e);
    j->heap[0] = c->ended ? j->heap[--j->left] : (struct join_head){ c->entry.key.lo, run };
    sift_down(j, 0);
    return 0;
}

int join_do_work(struct dedupe *d)
{
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_relaxed);
    struct join_job *j = &d->join;
    int e = 0;

    if (j->cursor == NULL)
        return join_start(d);
    if (j->opened < j->runs)
        return join_open(d, j);
    for (uint32_t i = 0; i < STEP_ENTRIES && j->left > 0 && e == 0; i++)
        e = join_one(d, j, first);
    if (e < 0 || j->left > 0)
        return e ?: 1;
    for (uint32_t i = 0; i < join_runs(d); i++)
        d->runs->run[i]->joined = true;
    join_fini(d);
    return runs_write_manifest(d, d->runs) ?: 1;
}

void join_fini(struct dedupe *d)
{
    struct join_job *j = &d->join;

    atomic_fetch_sub_explicit(&d->run_bytes, j->runs * sizeof *j->cursor, memory_order_relaxed);
    free(j->cursor);
    j->cursor = NULL;
    j->runs = j->gone = 0;
}
