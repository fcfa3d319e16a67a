/*
 * runs.c - the set of runs in the dedupe index, and its changes on disk and in memory.
 *
 * B publishes a new set of runs. A reader keeps the set that it began with. A run is closed when no
 * set has it any more.
 *
 * Order on disk, for a new run as for a merge: it is durable under its name; then MANIFEST names it
 * instead of the old ones; then the old ones are removed. Files that a crash leaves over are not in
 * MANIFEST, and are removed when the index is opened.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "store/dedupe/internal.h"

struct run *runs_new(struct dedupe *d)
{
    struct run *r = calloc(1, sizeof *r);

    if (r == NULL)
        return NULL;
    r->fd = -1;
    atomic_fetch_add_explicit(&d->run_bytes, sizeof *r, memory_order_relaxed);
    return r;
}

void runs_free(struct dedupe *d, struct run *r)
{
    filter_drop(d, r);
    run_close(r);
    atomic_fetch_sub_explicit(&d->run_bytes, sizeof *r, memory_order_relaxed);
    free(r);
}

struct run_cursor *runs_new_cursors(struct dedupe *d, uint32_t n)
{
    struct run_cursor *cursor = aligned_alloc(CACHE_LINE, n * sizeof *cursor);

    if (cursor != NULL)
        atomic_fetch_add_explicit(&d->run_bytes, n * sizeof *cursor, memory_order_relaxed);
    return cursor;
}

void runs_free_cursors(struct dedupe *d, struct run_cursor *cursor, uint32_t n)
{
    atomic_fetch_sub_explicit(&d->run_bytes, n * sizeof *cursor, memory_order_relaxed);
    free(cursor);
}

struct run_set *runs_hold(struct dedupe *d)
{
    struct run_set *s;

    pthread_mutex_lock(&d->lock);
    s = d->runs;
    s->holders++;
    pthread_mutex_unlock(&d->lock);
    return s;
}

void runs_let_go(struct dedupe *d, struct run_set *s)
{
    struct run *last[MANIFEST_RUNS_MAX];
    uint32_t n = 0;
    bool over;

    pthread_mutex_lock(&d->lock);
    assert(s->holders > 0);
    over = --s->holders == 0;
    for (uint32_t i = 0; i < s->count && over; i++)
        if (--s->run[i]->holders == 0)
            last[n++] = s->run[i];
    pthread_mutex_unlock(&d->lock);
    for (uint32_t i = 0; i < n; i++)
        runs_free(d, last[i]);
    if (over)
        free(s);
}

/* A copy of the set with `out`, if it is not NULL, in place of the n runs from `at` on. */
static struct run_set *runs_with(const struct run_set *s, uint32_t at, uint32_t n, struct run *out)
{
    uint32_t added = out != NULL, count = s->count - n + added;
    struct run_set *next = calloc(1, sizeof *next + count * sizeof next->run[0]);

    assert(at + n <= s->count && count <= MANIFEST_RUNS_MAX);
    if (next == NULL)
        return NULL;
    next->generation = s->generation + 1;
    next->count = count;
    memcpy(&next->run[0], &s->run[0], at * sizeof next->run[0]);
    if (out != NULL)
        next->run[at] = out;
    memcpy(&next->run[at + added], &s->run[at + n], (s->count - at - n) * sizeof next->run[0]);
    next->covered = count > 0 ? next->run[count - 1]->info.to : s->covered;
    return next;
}

uint32_t runs_newest(const struct dedupe *d, const struct run_set *s)
{
    uint64_t keys = 0;
    uint32_t at = s->count;

    while (at > 0 && keys < d->table.buckets * BUCKET_ENTRIES)
        keys += s->run[--at]->info.count;
    return at;
}

void runs_publish(struct dedupe *d, struct run_set *next)
{
    struct run_set *before = d->runs;
    uint64_t keys = 0, bytes = 0;

    for (uint32_t i = 0; i < next->count; i++) {
        keys += next->run[i]->info.count;
        bytes += run_file_bytes(next->run[i]);
    }
    atomic_store_explicit(&d->runs_keys, keys, memory_order_relaxed);
    atomic_store_explicit(&d->disk_bytes, bytes, memory_order_relaxed);
    atomic_store_explicit(&d->runs_n, next->count, memory_order_relaxed);
    pthread_mutex_lock(&d->lock);
    for (uint32_t i = 0; i < next->count; i++)
        next->run[i]->holders++;
    next->holders = 1;
    d->runs = next;
    pthread_mutex_unlock(&d->lock);
    if (before != NULL)
        runs_let_go(d, before);
}

int runs_write_manifest(const struct dedupe *d, const struct run_set *s)
{
    struct manifest m = { .log_id = d->log_id, .seq_next = d->seq_next, .count = s->count };
    uint64_t first = atomic_load_explicit(&d->first, memory_order_acquire);

    for (uint32_t i = 0; i < s->count; i++) {
        const struct run_info *r = &s->run[i]->info;

        m.run[i] = (struct manifest_run){ r->seq, r->from, r->to, r->header_crc,
                                          s->run[i]->joined ? MANIFEST_JOINED : 0 };
    }
    if (first > 1) {
        m.first_index = first;
        m.first_told = atomic_load_explicit(&d->first_told, memory_order_relaxed);
    }
    return manifest_write(d->dirfd, &m);
}

int runs_replace(struct dedupe *d, uint32_t at, uint32_t n, struct run *out)
{
    struct run_set *next = runs_with(d->runs, at, n, out);
    int e;

    if (next == NULL)
        return -ENOMEM;
    e = runs_write_manifest(d, next);
    if (e < 0)
        free(next);
    else
        runs_publish(d, next);
    return e;
}

int runs_remove(struct dedupe *d, const struct run_set *before, uint32_t at, uint32_t n)
{
    char name[RUN_NAME_BYTES];
    int e = 0;

    for (uint32_t i = 0; i < n && e == 0; i++) {
        run_name(name, before->run[at + i]->info.seq, false);
        e = file_remove(d->dirfd, name);
    }
    return e;
}

int run_job_start(struct dedupe *d, struct run_job *j, uint64_t keys, uint64_t from, uint64_t to)
{
    struct run_info info = { .log_id = d->log_id, .seq = d->seq_next, .from = from, .to = to };
    int e;

    assert(!j->active);
    j->out = runs_new(d);
    if (j->out == NULL)
        return -ENOMEM;
    e = run_writer_start(&j->writer, j->out, d->dirfd, keys, &info);
    if (e < 0) {
        runs_free(d, j->out);
        return e;
    }
    d->seq_next++;
    j->active = true;
    j->written = false;
    return 1;
}

void run_job_abort(struct dedupe *d, struct run_job *j)
{
    run_writer_abort(&j->writer);
    runs_free(d, j->out);
    j->active = false;
}

/* Takes back a run that is complete but could not be made part of the set. */
static int job_discard(struct dedupe *d, struct run_job *j, int error)
{
    char name[RUN_NAME_BYTES];

    run_name(name, j->out->info.seq, false);
    (void)file_remove(d->dirfd, name);
    runs_free(d, j->out);
    j->active = false;
    return error;
}

int run_job_install(struct dedupe *d, struct run_job *j, uint32_t at, uint32_t n)
{
    struct run_set *before;
    int e = run_writer_finish(&j->writer);

    if (e < 0) {
        run_job_abort(d, j);
        return e;
    }
    before = runs_hold(d);
    e = runs_replace(d, at, n, j->out);
    if (e == 0) {
        j->active = false;
        atomic_fetch_add_explicit(&d->written_bytes, run_file_bytes(j->out), memory_order_relaxed);
        e = runs_remove(d, before, at, n);
    } else {
        e = job_discard(d, j, e);
    }
    runs_let_go(d, before);
    return e < 0 ? e : 1;
}
