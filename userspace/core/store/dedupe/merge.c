/*
 * merge.c - merges the runs of the dedupe index, so that there are few (B).
 *
 * A run has a level, the logarithm to base 4 of its size in tables. At least four neighbours of one
 * level, with what lies between them, are merged, if the result has no more than run_keys_max
 * events. A new run first waits up to MERGE_WAIT_NS for MERGE_INPUTS_MAX of them. By default those
 * make a full run, which stays as it is, so a busy node merges each event once. No run waits while
 * late events ask many. Small merges go before large ones, so a large one does not hold up the
 * small. The newest runs, which fill a table, stay apart: a start reads them.
 *
 * Each run keeps a descriptor open, so beyond RUNS_WANTED runs up to the last full one, one merge
 * at a time may exceed run_keys_max. An event is then written once more whenever the index has
 * grown fourfold. If merges still fall behind, the cheapest neighbours are merged near
 * MANIFEST_RUNS_MAX, of any level.
 *
 * A merge leaves out forgotten events. Runs that have no others are removed by forget.c.
 * The oldest run is written anew without its archived or packed events when those are a quarter of
 * its range, and an eighth of the range of all runs.
 */
#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "store/dedupe/internal.h"

#define MERGE_INPUTS_MIN 4u
#define RUNS_MANY        (MANIFEST_RUNS_MAX - 8u)
#define RUNS_WANTED      88u
#define LARGE_SHARE      16u /* a larger merge has at most 1 / LARGE_SHARE of all keys */
/* Keys to be read for each new one: five by passes, one by each merge, and some to spare. */
#define KEYS_OWED 16
static_assert(RUNS_WANTED > LARGE_SHARE * MERGE_INPUTS_MIN, "runs of average size can be merged");

/* --- which --------------------------------------------------------------------------------------
 */

static uint32_t level_of(const struct dedupe *d, const struct run *r)
{
    uint32_t level = 0;

    for (uint64_t n = r->info.count; n > 2 * d->flush_keys; n /= 4)
        level++;
    return level;
}

bool run_is_full(const struct dedupe *d, const struct run *r)
{
    return r->info.count * MERGE_INPUTS_MIN > d->run_keys_max;
}

/* Late events have just asked many runs, which costs more than an early merge. A flush has usually
 * made a new set since. */
static bool is_crowded(const struct dedupe *d, const struct run_set *s)
{
    const uint64_t generation = atomic_load_explicit(&d->crowded, memory_order_relaxed);

    return generation != 0 && generation + 1 >= s->generation;
}

/* Finds neighbours from `at` on that are free and not above level. Returns how many there are up to
 * the last one of exactly that level, or 0 if they are too few, or wait for more. */
static uint32_t merge_window(const struct dedupe *d, const struct run_set *s, uint32_t at,
                             uint32_t level, uint64_t keys_max)
{
    const struct run *oldest = s->run[at];
    const uint32_t newest = runs_newest(d, s);
    uint32_t same = 0, end = at, i;
    uint64_t keys = 0;
    bool is_wide;

    for (i = at; i < newest && i < at + MERGE_INPUTS_MAX; i++) {
        uint32_t l = level_of(d, s->run[i]);

        keys += s->run[i]->info.count;
        if (s->run[i]->busy || l > level || keys > keys_max)
            break;
        if (s->run[i]->joined != oldest->joined) /* a pass would count some pairs again */
            break;
        if (l == level) {
            same++;
            end = i + 1;
        }
    }
    /* Half of the width is enough if the next run is in the way. */
    is_wide = keys > keys_max || i - at >= (i < newest ? MERGE_INPUTS_MAX / 2 : MERGE_INPUTS_MAX);
    if (same < MERGE_INPUTS_MIN)
        return 0;
    if (is_wide || is_crowded(d, s) || run_is_full(d, oldest) ||
        clock_monotonic_ns() >= oldest->waits_until_ns)
        return end - at;
    return 0;
}

/* The cheapest pair of free neighbours. */
static uint32_t merge_pair(const struct run_set *s, uint32_t from, uint32_t *ret_at)
{
    uint64_t least = UINT64_MAX;

    for (uint32_t i = from; i + 1 < s->count; i++) {
        uint64_t keys = s->run[i]->info.count + s->run[i + 1]->info.count;

        if (!s->run[i]->busy && !s->run[i + 1]->busy && keys < least) {
            least = keys;
            *ret_at = i;
        }
    }
    return least == UINT64_MAX ? 0 : 2;
}

/* The index after which the oldest runs can begin, if `last` is their last entry. That one stays,
 * because there is no run without an entry. */
static uint64_t archived_before(const struct dedupe *d, const struct run *oldest, uint64_t last)
{
    uint64_t to = forget_to(d);

    to = to < last ? to : last - 1;
    return to >= atomic_load(&d->first) && to > oldest->info.from ? to : oldest->info.from;
}

static bool is_much_archived(const struct dedupe *d, struct run *r)
{
    uint64_t archived = archived_before(d, r, r->info.last) - r->info.from;

    return !r->busy && archived > 0 && archived >= (r->info.to - r->info.from) / 4 &&
           archived >= (d->runs->covered - r->info.from) / 8;
}

/* The oldest window of the lowest level. */
static uint32_t merge_lowest(const struct dedupe *d, const struct run_set *s, uint64_t keys_max,
                             uint32_t *ret_at)
{
    const uint32_t from = join_runs(d);

    for (uint32_t level = 0; level < 20; level++) {
        for (uint32_t at = from; at < s->count; at++) {
            uint32_t n =
                level_of(d, s->run[at]) == level ? merge_window(d, s, at, level, keys_max) : 0;

            *ret_at = at;
            if (n > 0)
                return n;
        }
    }
    return 0;
}

static uint32_t runs_to_last_full(const struct dedupe *d, const struct run_set *s)
{
    uint32_t n = s->count;

    while (n > 0 && !run_is_full(d, s->run[n - 1]))
        n--;
    return n;
}

static uint32_t merge_pick(const struct dedupe *d, const struct run_set *s, bool idle,
                           uint32_t *ret_at)
{
    const uint32_t from = join_runs(d), n = merge_lowest(d, s, d->run_keys_max, ret_at);

    if (n > 0)
        return n;
    if (from == 0 && s->count > 0 && is_much_archived(d, s->run[0])) {
        *ret_at = 0;
        return 1;
    }
    /* A large merge starts only alone, so that the other jobs stay free for new runs. */
    if (!idle)
        return 0;
    if (s->count >= RUNS_MANY)
        return merge_pair(s, from, ret_at);
    if (runs_to_last_full(d, s) <= RUNS_WANTED)
        return 0;
    return merge_lowest(d, s, atomic_load(&d->runs_keys) / LARGE_SHARE, ret_at);
}

/* --- one merge ----------------------------------------------------------------------------------
 */

static void merge_release(struct dedupe *d, struct merge_job *m)
{
    for (uint32_t i = 0; i < m->inputs; i++)
        m->input[i]->busy = false;
    runs_free_cursors(d, m->cursor, m->inputs);
}

static void merge_abort(struct dedupe *d, struct merge_job *m)
{
    run_job_abort(d, &m->job);
    merge_release(d, m);
}

static int merge_start(struct dedupe *d, struct merge_job *m, uint32_t at, uint32_t n)
{
    uint64_t last = 0, from = d->runs->run[at]->info.from;
    int r;

    m->inputs = n;
    m->keys = 0;
    for (uint32_t i = 0; i < n; i++) {
        const struct run *input = m->input[i] = d->runs->run[at + i];

        m->keys += input->info.count;
        last = input->info.last > last ? input->info.last : last;
    }
    /* There is no run without an entry, so at least the latest one stays. */
    m->first = atomic_load_explicit(&d->first, memory_order_acquire);
    m->first = m->first < last ? m->first : last;
    if (at == 0)
        from = archived_before(d, m->input[0], last);
    if (from > m->input[0]->info.from)
        m->first = from + 1;
    m->opened = m->evicted = 0;
    m->cursor = runs_new_cursors(d, n);
    if (m->cursor == NULL)
        return -ENOMEM;
    r = run_job_start(d, &m->job, m->keys, from, m->input[n - 1]->info.to);
    if (r < 0) {
        merge_release(d, m);
        return r;
    }
    /* A new run that only loses its archived events goes on waiting. */
    m->job.out->waits_until_ns = n == 1 ? m->input[0]->waits_until_ns : 0;
    for (uint32_t i = 0; i < n; i++)
        m->input[i]->busy = true;
    return r;
}

/* One input for each call, so that no flush waits for a read of each. */
static int merge_open(struct dedupe *d, struct merge_job *m)
{
    const uint32_t i = m->opened++;
    int e = run_cursor_init(&m->cursor[i], m->input[i]);

    if (e < 0) {
        e = dedupe_condemn(d, m->input[i], e);
        merge_abort(d, m);
        return e;
    }
    if (m->opened == m->inputs)
        tournament_init(&m->tournament, m->cursor, m->inputs, TOURNAMENT_BY_KEY_AND_TIME);
    return 1;
}

/* Reports two events of one key in runs that are merged with each other for the first time. */
void dedupe_tell_repeated(struct dedupe *d, const struct entry *a, const struct entry *b)
{
    const struct entry *first = a->place < b->place ? a : b, *again = first == a ? b : a;

    atomic_fetch_add_explicit(&d->repeated_n, 1, memory_order_relaxed);
    if (d->repeated != NULL)
        d->repeated(d->arg, (struct dedupe_place){ entry_index(first), entry_slot(first) },
                    (struct dedupe_place){ entry_index(again), entry_slot(again) });
}

/* Adds the least entry and moves its cursor. Returns 0 at the end. */
static int merge_one(struct dedupe *d, struct merge_job *m)
{
    const uint32_t of = tournament_winner(&m->tournament);
    const struct run_cursor *least = &m->cursor[of];
    const struct entry *before = &m->job.writer.before;
    int e = 0;

    if (least->ended)
        return 0;
    if (entry_index(&least->entry) >= m->first &&
        (before->place == 0 || entry_compare(before, &least->entry) != 0)) {
        if (before->place != 0 && key_equal(&before->key, &least->entry.key) &&
            of != m->before_of && !m->input[of > m->before_of ? of : m->before_of]->joined)
            dedupe_tell_repeated(d, before, &least->entry);
        e = run_writer_add(&m->job.writer, &least->entry);
        m->before_of = of;
    }
    if (e < 0)
        return e;
    e = tournament_next(&m->tournament);
    return e < 0 ? dedupe_condemn(d, least->run, e) : 1;
}

static int merge_step(struct dedupe *d, struct merge_job *m)
{
    int r = 1;

    for (uint32_t i = 0; i < MERGE_STEP_KEYS && r > 0; i++)
        r = merge_one(d, m);
    d->merge_credit += MERGE_STEP_KEYS;
    /* This finds damage that the entries did not show: it checks that all pages are as written, and
     * in order. */
    for (uint32_t i = 0; i < m->inputs && r == 0; i++)
        if (m->cursor[i].pages_crc != m->input[i]->info.pages_crc)
            r = dedupe_condemn(d, m->input[i], -EILSEQ);
    m->job.written = r == 0;
    if (r < 0) {
        merge_abort(d, m);
        return r;
    }
    return 1;
}

static int merge_install(struct dedupe *d, struct merge_job *m)
{
    struct run_set *s = runs_hold(d);
    uint32_t at = 0;
    int r;

    while (s->run[at] != m->input[0])
        at++;
    assert(at + m->inputs <= s->count && s->run[at + m->inputs - 1] == m->input[m->inputs - 1]);
    m->job.out->joined = true;
    for (uint32_t i = 0; i < m->inputs; i++)
        m->job.out->joined &= m->input[i]->joined;
    r = run_job_install(d, &m->job, at, m->inputs);
    merge_release(d, m);
    runs_let_go(d, s);
    return r;
}

static int merge_continue(struct dedupe *d, struct merge_job *m)
{
    if (m->opened < m->inputs)
        return merge_open(d, m);
    if (!m->job.written)
        return merge_step(d, m);
    if (m->evicted == m->inputs)
        return merge_install(d, m);
    /* Removing the inputs would free all their cached pages in one call, while a flush waits. */
    run_evict(m->input[m->evicted++]);
    return 1;
}

/* Starts all merges that can start, and works on the smallest one. */
static int merge_do_work(struct dedupe *d)
{
    struct merge_job *m = NULL, *spare = NULL;
    bool idle = true;
    uint32_t at = 0, n;

    for (uint32_t i = 0; i < MERGE_JOBS; i++) {
        struct merge_job *j = &d->merge[i];

        if (!j->job.active) {
            spare = j;
            continue;
        }
        idle = false;
        if (m == NULL || j->keys < m->keys)
            m = j;
    }
    n = spare != NULL ? merge_pick(d, d->runs, idle, &at) : 0;
    if (n > 0) {
        int r = merge_start(d, spare, at, n);

        if (r == -ENOSPC && m == NULL && d->runs->count == MANIFEST_RUNS_MAX)
            atomic_store_explicit(&d->no_space, true, memory_order_relaxed); /* for another run */
        if (r != -ENOSPC || m == NULL)
            return r;
    }
    if (m == NULL)
        return 0;
    return merge_continue(d, m);
}

int dedupe_merge(struct dedupe *d)
{
    int r = atomic_load_explicit(&d->error, memory_order_relaxed);

    if (r < 0)
        return r;
    if (d->runs->count >= RUNS_MANY) /* new events need a merge, which may be of any two runs */
        join_fini(d);
    r = forget_do_work(d);
    if (r == 0)
        r = merge_do_work(d);
    if (r == 0 || (r == -ENOSPC && join_runs(d) > 0))
        r = join_do_work(d);
    d->is_merging = r > 0;
    /* The credit is limited, so that a long quiet time does not hide a later backlog. */
    d->merge_credit = r > 0 ? MIN(d->merge_credit, KEYS_OWED * (int64_t)d->unwritten_max) : 0;
    return r < 0 && r != -ENOSPC ? dedupe_fail(d, r) : r;
}

void merge_on_flush(struct dedupe *d, uint64_t keys)
{
    if (d->is_merging)
        d->merge_credit -= KEYS_OWED * (int64_t)keys;
}

bool dedupe_merges_are_behind(const struct dedupe *d) { return d->merge_credit < 0; }

int dedupe_do_work(struct dedupe *d)
{
    int r = dedupe_write(d);

    return r != 0 ? r : dedupe_merge(d);
}

void merge_fini(struct dedupe *d)
{
    for (uint32_t i = 0; i < MERGE_JOBS; i++)
        if (d->merge[i].job.active)
            merge_abort(d, &d->merge[i]);
}
