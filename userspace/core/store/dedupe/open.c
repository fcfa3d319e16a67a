/*
 * open.c - opens the dedupe index: keeps the sound files, and removes the others.
 *
 * A run is kept only if all runs before it are sound. So the runs cover the log without a gap, and
 * the log is entered from there. MANIFEST is rewritten before a file is removed.
 *
 * If the log was cut behind the entry that moved its beginning, events may be missing in the runs
 * that are not forgotten any more. Then no run is kept.
 *
 * The table begins with the newest runs. Without them, every event would be looked up that is not
 * later than the latest one in the files. If a clock was ahead, that would take long.
 *
 * Memory: half of memory_bytes_max at once, for this struct with its buffers, the questions for C,
 * and the table, in whole huge pages. Open runs and their filters take the other half as they come.
 */
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "store/dedupe/internal.h"

#define LOAD_TIMES 8u /* half tables that are read at most: some 0.3 s with the default memory */
/* Filters leave this much room for the cursors of merges. */
#define MERGE_CURSORS_BYTES (MERGE_JOBS * MERGE_INPUTS_MAX * sizeof(struct run_cursor))

static int plan_memory(struct dedupe *d, const struct dedupe_config *c)
{
    uint64_t fixed = d->bytes + table_map_bytes(LOOKUPS * sizeof *d->lookup);
    uint64_t half = c->memory_bytes_max / 2, least = (c->memory_bytes_max - fixed) / 3;
    uint64_t buckets, entries;

    assert(fixed < c->memory_bytes_max);
    buckets = table_buckets_in(half > fixed + least ? half - fixed : least);
    if (c->table_keys_max > 0 && table_buckets(c->table_keys_max) < buckets)
        buckets = table_buckets(c->table_keys_max);
    d->bytes = fixed + table_bytes(buckets);
    assert(buckets > 0 && d->bytes + MERGE_CURSORS_BYTES < c->memory_bytes_max);
    d->run_bytes_max = c->memory_bytes_max - d->bytes - MERGE_CURSORS_BYTES;
    if (c->filter_bytes_max > 0 && c->filter_bytes_max < d->run_bytes_max)
        d->run_bytes_max = c->filter_bytes_max;
    entries = buckets * BUCKET_ENTRIES;
    d->flush_keys = entries / 4;
    d->unwritten_max = entries / 2;
    d->run_keys_max = c->run_keys_max > 0 ? c->run_keys_max : RUN_KEYS_MAX;
    d->lookup = table_map(LOOKUPS * sizeof *d->lookup);
    if (d->lookup == NULL)
        return -ENOMEM;
    memset(d->lookup, 0, LOOKUPS * sizeof *d->lookup); /* touched now, like the table */
    return table_init(&d->table, buckets);
}

static int open_dir(struct dedupe *d, const char *dir)
{
    if (mkdir(dir, 0700) < 0 && errno != EEXIST)
        return -errno;
    d->dirfd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return d->dirfd < 0 ? -errno : 0;
}

/* True for errors that mean that this file is lost, and false for errors that would stop any
 * file. */
static bool is_damage(int error) { return error == -ENOENT || error == -EILSEQ || error == -EIO; }

static int open_run(struct dedupe *d, const struct dedupe_config *c, const struct manifest_run *m,
                    struct run **ret)
{
    struct run *r = runs_new(d);
    int e;

    if (r == NULL)
        return -ENOMEM;
    e = run_open(r, d->dirfd, m->seq);
    if (e == 0 && (r->info.header_crc != m->header_crc || r->info.from != m->from ||
                   r->info.to != m->to || r->info.log_id != c->log_id ||
                   r->info.last > c->log_last_index || r->info.to > c->log_last_index))
        e = -EILSEQ;
    if (e == 0 && c->verify)
        e = run_verify(r, d->page);
    if (e < 0) {
        run_close(r); /* a run that was not opened has no known size */
        runs_free(d, r);
        return e;
    }
    r->joined = (m->flags & MANIFEST_JOINED) != 0;
    *ret = r;
    return 0;
}

/* The runs need not have the entries up to this index. */
static uint64_t absent_to(const struct dedupe *d)
{
    uint64_t archived = atomic_load(&d->archived);

    return archived >= d->table.first ? archived : d->table.first - 1;
}

/* Opens the runs of m up to the first that is damaged. */
static int open_runs(struct dedupe *d, const struct dedupe_config *c, const struct manifest *m)
{
    struct run_set *s = calloc(1, sizeof *s + m->count * sizeof s->run[0]);
    int e = 0;

    if (s == NULL)
        return -ENOMEM;
    s->generation = 1;
    for (uint32_t i = 0; i < m->count && e == 0; i++) {
        e = open_run(d, c, &m->run[i], &s->run[i]);
        s->count += e == 0;
    }
    s->covered = s->count > 0 ? s->run[s->count - 1]->info.to : absent_to(d);
    runs_publish(d, s); /* dedupe_close() closes the runs that are open */
    return e < 0 && !is_damage(e) ? e : 0;
}

/* True for files that the index writes and that s does not have. */
static bool is_stray(const struct run_set *s, const char *name)
{
    const char *end = strrchr(name, '.');
    char own[RUN_NAME_BYTES];

    if (end == NULL || (strcmp(end, ".run") != 0 && strcmp(end, ".tmp") != 0))
        return false;
    for (uint32_t i = 0; i < s->count; i++) {
        run_name(own, s->run[i]->info.seq, false);
        if (strcmp(own, name) == 0)
            return false;
    }
    return true;
}

static int remove_strays(struct dedupe *d)
{
    int fd = openat(d->dirfd, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), e = 0;
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    struct dirent *entry;

    if (dir == NULL) {
        e = -errno;
        if (fd >= 0)
            close(fd);
        return e;
    }
    while (e == 0 && (entry = readdir(dir)) != NULL)
        if (is_stray(d->runs, entry->d_name))
            e = file_remove(d->dirfd, entry->d_name);
    closedir(dir);
    return e;
}

/* Reads MANIFEST. If it is missing or damaged, there are no runs. */
static int read_manifest(struct dedupe *d, const struct dedupe_config *c, struct manifest *m,
                         bool *ret_usable)
{
    int e = manifest_read(d->dirfd, m);

    *ret_usable = e == 0 && m->log_id == c->log_id && m->first_told <= c->log_last_index;
    if (*ret_usable)
        return 0;
    if (e < 0 && !is_damage(e))
        return e;
    *m = (struct manifest){ .log_id = c->log_id, .seq_next = 1 };
    return 0;
}

/* Takes over the log's beginning, from MANIFEST or from the caller: MANIFEST may be older than the
 * entry that moved it, and what the caller knows may be older, too. Returns how many runs of m it
 * makes superfluous, and takes them out. */
static uint32_t open_beginning(struct dedupe *d, const struct dedupe_config *c, struct manifest *m)
{
    const uint64_t lost = c->lost_index <= d->archived ? c->lost_index : 0;
    const uint64_t wanted = MAX(c->log_first_index, lost > 0 ? lost + 1 : 0);
    uint64_t first = m->first_index, told = m->first_told;
    uint32_t n = 0;

    if (first < wanted) {
        first = wanted;
        told = c->log_last_index; /* at the latest */
    }
    d->table.first = first > 1 ? first : 1;
    d->kept = d->find_archived != NULL ? MAX(c->log_first_index, 1) : d->table.first;
    d->lost_ns = c->latest_ns;
    atomic_store(&d->first_told, told);
    atomic_store(&d->first, d->table.first);
    while (n < m->count && m->run[n].to <= absent_to(d))
        n++;
    if (n < m->count && m->run[n].from > absent_to(d) && d->find_archived == NULL)
        n = m->count; /* nothing could search the gap */
    m->count -= n;
    memmove(&m->run[0], &m->run[n], m->count * sizeof m->run[0]);
    return n;
}

/* Reads a run into the table. */
static int load_run(struct dedupe *d, const struct run *r)
{
    struct run_cursor c;
    int e = run_cursor_init(&c, r);

    while (e == 0 && !c.ended) {
        table_put(&d->table, &c.entry);
        e = run_cursor_next(&c);
    }
    return e;
}

/* The packs may reach beyond the caller's snapshot, which then does not know their latest time. */
static uint64_t latest_unseen_ns(const struct dedupe *d, const struct dedupe_config *c)
{
    return d->unseen <= MAX(c->latest_index, absent_to(d)) ? c->latest_ns : UINT64_MAX;
}

/* Fills the table from the newest runs. If one is damaged, the next reader reports that. No event
 * that is missing in the table was later than floor_ns. */
static int load_newest(struct dedupe *d, const struct dedupe_config *c)
{
    const struct run_set *s = d->runs;
    const uint32_t newest = runs_newest(d, s);
    uint64_t keys = 0, floor_ns = 0;
    int e = 0;

    for (uint32_t i = s->count; i-- > 0;) {
        const struct run *r = s->run[i];
        bool loaded =
            i >= newest && e == 0 && keys + r->info.count <= LOAD_TIMES * d->unwritten_max;

        keys += r->info.count;
        if (loaded)
            e = load_run(d, r);
        if (!loaded || e < 0)
            floor_ns = MAX(floor_ns, r->times.last_ns);
    }
    atomic_store(&d->floor_ns, floor_ns);
    d->unseen = runs_before(s);
    atomic_store(&d->unseen_ns, latest_unseen_ns(d, c));
    atomic_store(&d->late_before_ns, dedupe_floor_ns(d) > d->table.dropped_ns
                                         ? dedupe_floor_ns(d)
                                         : d->table.dropped_ns);
    return e < 0 && !is_damage(e) ? e : 0;
}

static int open_files(struct dedupe *d, const struct dedupe_config *c)
{
    struct manifest m;
    uint32_t forgotten;
    bool usable;
    int e = read_manifest(d, c, &m, &usable);

    if (e < 0)
        return e;
    d->seq_next = m.seq_next;
    forgotten = open_beginning(d, c, &m);
    e = open_runs(d, c, &m);
    if (e < 0)
        return e;
    d->runs_damaged = m.count - d->runs->count;
    if (!usable || forgotten > 0 || d->runs->count != m.count)
        e = runs_write_manifest(d, d->runs);
    if (e == 0)
        e = remove_strays(d);
    d->entered = d->runs->covered;
    table_cover(&d->table, d->entered);
    atomic_store(&d->covered, d->entered);
    atomic_store(&d->committed, d->entered);
    if (e == 0)
        e = load_newest(d, c);
    return e;
}

int dedupe_open(struct dedupe **ret, const struct dedupe_config *config, uint64_t *ret_covered)
{
    size_t bytes = (sizeof(struct dedupe) + RUN_PAGE_BYTES - 1) / RUN_PAGE_BYTES * RUN_PAGE_BYTES;
    struct dedupe *d;
    int e;

    if (config->memory_bytes_max < DEDUPE_MEMORY_BYTES_MIN)
        return -EINVAL;
    d = aligned_alloc(RUN_PAGE_BYTES, bytes);
    if (d == NULL)
        return -ENOMEM;
    memset(d, 0, bytes);
    d->bytes = bytes;
    d->dirfd = -1;
    d->log_id = config->log_id;
    d->merges_at_once = config->merges_at_once;
    d->repeated = config->repeated;
    d->find_archived = config->find_archived;
    d->filtered_to = config->find_archived != NULL ? config->filtered_to : NULL;
    d->arg = config->arg;
    dedupe_archive(d, config->archived_index);
    pthread_mutex_init(&d->lock, NULL);
    pthread_mutex_init(&d->filter_lock, NULL);
    e = ring_init(&d->asked, LOOKUP_RING);
    if (e == 0)
        e = ring_init(&d->answered, LOOKUP_RING);
    if (e == 0)
        e = plan_memory(d, config);
    if (e == 0)
        e = open_dir(d, config->dir);
    if (e == 0)
        e = open_files(d, config);
    if (e < 0) {
        dedupe_close(d);
        return e;
    }
    *ret = d;
    *ret_covered = d->entered;
    return 0;
}
