/*
 * join.c - finds ids that came again with another timestamp, in runs that are too large to be
 * merged with each other, or that wait for a wide merge (B).
 *
 * A pass walks all runs up to the last full one side by side, in the order of their keys. It begins
 * once the runs that no pass has seen have 1 / JOIN_SHARE of all those keys. So at most JOIN_SHARE
 * keys are read for each new one, however many runs there are. MANIFEST says which runs were seen.
 *
 * A short retention could remove runs while they still wait for a wide merge. So a pass also begins
 * once waiting runs that no pass has seen have half of all keys.
 *
 * Packing may remove runs long before they are full. So on a node that packs, every run that does
 * not wait counts like a full one.
 *
 * A pass keeps no removed file open: its runs are not merged meanwhile, which would also count
 * their pairs twice, and it goes on without those that are forgotten.
 *
 * Memory:  a cursor for each run during a pass.
 */
#include <errno.h>

#include "store/dedupe/internal.h"

#define JOIN_SHARE 5u

/* The number of runs for a pass; 0: none is due. The oldest run has nothing to be compared with. */
static uint32_t join_pick(const struct dedupe *d, const struct run_set *s)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const uint32_t newest = runs_newest(d, s);
    uint64_t all = 0, unseen = 0, waiting = 0;
    uint32_t n = 0;

    if (s->count > MANIFEST_RUNS_MAX / 4 * 3) /* it would soon be ended for a merge */
        return 0;
    for (uint32_t i = 0; i < s->count; i++) {
        const struct run *r = s->run[i];
        const uint64_t keys = i > 0 && !r->joined ? r->info.count : 0;
        const bool waits = now_ns < r->waits_until_ns;
        const bool may_leave_unmerged = run_is_full(d, r) || (d->filtered_to != NULL && !waits);

        all += r->info.count;
        unseen += keys;
        waiting += waits ? keys : 0;
        if (may_leave_unmerged ? unseen * JOIN_SHARE >= all : i < newest && waiting * 2 >= all)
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
    j->cursor = runs_new_cursors(d, n);
    if (j->cursor == NULL)
        return -ENOMEM;
    j->runs = n;
    j->opened = j->gone = 0;
    j->before.place = 0;
    return 1;
}

/* Of equal keys, that of the older run comes first. */
static void join_order(struct join_job *j)
{
    if (j->opened == j->runs)
        tournament_init(&j->tournament, j->cursor, j->runs, TOURNAMENT_BY_KEY);
}

uint32_t join_runs(const struct dedupe *d) { return d->join.runs - d->join.gone; }

void join_forget(struct dedupe *d, uint32_t n)
{
    struct join_job *j = &d->join;

    if (n >= join_runs(d)) {
        join_fini(d);
        return;
    }
    for (uint32_t i = 0; i < n; i++)
        j->cursor[j->gone++].ended = true;
    j->opened = j->opened > j->gone ? j->opened : j->gone;
    join_order(j);
}

/* One run for each call, so that no flush waits for a read of each. */
static int join_open(struct dedupe *d, struct join_job *j)
{
    const uint32_t run = j->opened++;
    int e = run_cursor_init(&j->cursor[run], d->runs->run[run - j->gone]);

    if (e < 0)
        return dedupe_condemn(d, d->runs->run[run - j->gone], e);
    join_order(j);
    return 1;
}

/* Returns 1, 0 at the end, or a negative errno. */
static int join_one(struct dedupe *d, struct join_job *j, uint64_t first)
{
    const uint32_t run = tournament_winner(&j->tournament);
    const struct run_cursor *c = &j->cursor[run];
    int e;

    if (c->ended)
        return 0;
    if (entry_index(&c->entry) >= first) {
        if (j->before.place != 0 && key_equal(&j->before.key, &c->entry.key) &&
            j->before_of != run && !c->run->joined &&
            j->before.timestamp_ns != c->entry.timestamp_ns)
            dedupe_tell_repeated(d, &j->before, &c->entry);
        j->before = c->entry;
        j->before_of = run;
    }
    e = tournament_next(&j->tournament);
    return e < 0 ? dedupe_condemn(d, c->run, e) : 1;
}

int join_do_work(struct dedupe *d)
{
    const uint64_t first = atomic_load_explicit(&d->first, memory_order_relaxed);
    struct join_job *j = &d->join;
    int r = 1;

    if (j->cursor == NULL)
        return join_start(d);
    if (j->opened < j->runs)
        return join_open(d, j);
    for (uint32_t i = 0; i < MERGE_STEP_KEYS && r > 0; i++)
        r = join_one(d, j, first);
    d->merge_credit += MERGE_STEP_KEYS;
    if (r != 0)
        return r;
    for (uint32_t i = 0; i < join_runs(d); i++)
        d->runs->run[i]->joined = true;
    join_fini(d);
    return runs_write_manifest(d, d->runs) ?: 1;
}

void join_fini(struct dedupe *d)
{
    struct join_job *j = &d->join;

    runs_free_cursors(d, j->cursor, j->runs);
    j->cursor = NULL;
    j->runs = j->gone = 0;
}
