/*
 * flush.c - writes the committed events of the table to a new run file (B).
 */
#include <assert.h>
#include <errno.h>

#include "store/dedupe/internal.h"

#define STEP_ENTRIES 65536u /* of one call */
#define STEP_BUCKETS 16384u

static int flush_start(struct dedupe *d)
{
    struct flush_job *f = &d->flush;
    uint64_t committed = atomic_load_explicit(&d->committed, memory_order_acquire);
    uint64_t wanted = atomic_load_explicit(&d->wanted, memory_order_acquire);
    uint64_t covered = atomic_load_explicit(&d->covered, memory_order_relaxed);
    /* Read this after `committed`, so that all committed events are counted. */
    uint64_t keys = atomic_load_explicit(&d->unwritten, memory_order_relaxed);
    int removed;

    if (wanted <= covered || wanted <= d->tried || committed < wanted || keys == 0 ||
        d->runs->count == MANIFEST_RUNS_MAX)
        return 0;
    /* A start merges nothing while it enters the log, and the disk may not hold all its runs. */
    if ((removed = forget_do_work(d)) != 0)
        return removed;
    f->above = covered;
    f->to = committed;
    f->bucket = f->replaced = 0;
    f->stash_at = 0;
    f->stashed = table_read_stash(&d->table, f->above, f->to, f->stash);
    return run_job_start(d, &f->job, keys, f->above, f->to);
}

/* Entry i was forgotten, and the same event came again. */
static bool is_replaced(const struct entry *e, size_t i, size_t n)
{
    return i + 1 < n && entry_compare(&e[i], &e[i + 1]) == 0;
}

static int flush_step(struct dedupe *d)
{
    struct flush_job *f = &d->flush;
    uint64_t end = f->bucket + STEP_BUCKETS, entries = 0;
    int e = 0;

    if (end > d->table.buckets)
        end = d->table.buckets;
    for (; f->bucket < end && entries < STEP_ENTRIES && e == 0; f->bucket++) {
        size_t n = table_read(&d->table, f->bucket, f->above, f->to, f->stash, f->stashed,
                              &f->stash_at, f->read);

        for (size_t i = 0; i < n && e == 0; i++) {
            if (is_replaced(f->read, i, n))
                f->replaced++;
            else
                e = run_writer_add(&f->job.writer, &f->read[i]);
        }
        entries += n;
    }
    f->job.written = f->bucket == d->table.buckets;
    if (e < 0)
        run_job_abort(d, &f->job);
    return e < 0 ? e : 1;
}

static int flush_end(struct dedupe *d)
{
    struct flush_job *f = &d->flush;
    uint64_t count = f->job.out->info.count;
    struct run *out = f->job.out;
    int r;

    assert(f->stash_at == f->stashed);
    if (count == 0) { /* the events were withdrawn, and a run without a key is not written */
        run_job_abort(d, &f->job);
        d->tried = f->to;
        return 1;
    }
    out->waits_until_ns = d->merges_at_once ? 0 : clock_monotonic_ns() + MERGE_WAIT_NS;
    r = run_job_install(d, &f->job, d->runs->count, 0);
    if (r < 0)
        return r;
    merge_on_flush(d, count);
    atomic_fetch_add_explicit(&d->written_first_bytes, run_file_bytes(out), memory_order_relaxed);
    atomic_fetch_add_explicit(&d->written_keys, count + f->replaced, memory_order_release);
    atomic_store_explicit(&d->covered, f->to, memory_order_release);
    return r;
}

int dedupe_write(struct dedupe *d)
{
    int r = atomic_load_explicit(&d->error, memory_order_relaxed);

    if (r < 0)
        return r;
    if (!d->flush.job.active)
        r = flush_start(d);
    else
        r = d->flush.job.written ? flush_end(d) : flush_step(d);
    if (r != 0) /* an error of a merge does not hold up admission */
        atomic_store_explicit(&d->no_space, r == -ENOSPC, memory_order_relaxed);
    return r < 0 && r != -ENOSPC ? dedupe_fail(d, r) : r;
}

void flush_fini(struct dedupe *d)
{
    if (d->flush.job.active)
        run_job_abort(d, &d->flush.job);
}
