/*
 * spill_disk.c - gives the spill's real files the faults of a disk.
 *
 * The job's calls of base/file.h take time, and may hang or fail. This file keeps a copy of what
 * each sync has made durable. A power cut rewrites the directory: each unsynced sector, size,
 * creation and removal is kept or undone by chance. As on Linux, a failed sync drops its sectors,
 * so they stay readable, but no later sync writes them.
 */
#include "tests/sim/spills.h"

#include <dirent.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/file.h"

#define FILES_MAX      128u
#define FILE_BYTES_MAX (256u << 10)
#define SECTOR_BYTES   512u

struct spill_file {
    char name[NAME_MAX + 1];
    int fd; /* keeps the content and the inode's number after a removal */
    ino_t inode;
    bool is_name_durable;
    bool is_dirty[FILE_BYTES_MAX / SECTOR_BYTES];
    size_t durable_bytes;
    uint8_t *durable; /* has whole sectors */
};

static struct spill_disk {
    char path[80];
    struct spill_file file[FILES_MAX]; /* the oldest first */
    unsigned files;
    bool may_be_torn;
} disks[NODES + 1];

static struct {
    uint64_t failures, hangs, crashes;
} per_mille; /* of the calls */

void spill_disk_draw(void)
{
    per_mille.failures = chance(50) ? between(5, 80) : 0;
    per_mille.hangs = chance(50) ? between(2, 20) : 0;
    per_mille.crashes = between(2, 20);
}

const char *spill_disk_path(const struct sim_node *n)
{
    struct spill_disk *d = &disks[number_of(n)];

    if (d->path[0] == '\0')
        snprintf(d->path, sizeof d->path, "%s/" SPILL_DIRECTORY, n->dir);
    return d->path;
}

bool spill_disk_may_be_torn(const struct sim_node *n) { return disks[number_of(n)].may_be_torn; }

/* --- the durable copies ----------------------------------------------------------------------- */

static void must(bool has_worked)
{
    if (!has_worked)
        violation("the simulator cannot use a file of the spill: %s", strerror(errno));
}

static struct stat stat_of(int fd)
{
    struct stat s;

    must(fstat(fd, &s) == 0);
    assert(s.st_size <= FILE_BYTES_MAX);
    return s;
}

static struct spill_file *find(struct spill_disk *d, ino_t inode)
{
    for (unsigned i = 0; i < d->files; i++) {
        if (d->file[i].inode == inode)
            return &d->file[i];
    }
    return NULL;
}

/* Notes the files that were created since the last call. */
static void scan(struct spill_disk *d)
{
    DIR *dir = opendir(d->path);

    if (dir == NULL)
        return;
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        struct spill_file *f = &d->file[d->files];

        if (e->d_name[0] == '.' || find(d, e->d_ino) != NULL)
            continue;
        if (d->files == FILES_MAX)
            violation("more files in a spill than the simulator holds");
        *f =
            (struct spill_file){ .fd = openat(dirfd(dir), e->d_name, O_RDONLY), .inode = e->d_ino };
        snprintf(f->name, sizeof f->name, "%s", e->d_name);
        d->files++;
    }
    closedir(dir);
}

static struct spill_file *file_of(struct spill_disk *d, int fd)
{
    const ino_t inode = stat_of(fd).st_ino;

    if (find(d, inode) == NULL)
        scan(d);
    assert(find(d, inode) != NULL);
    return find(d, inode);
}

/* Makes a size durable, and this share of the dirty sectors within it. Returns false if a dirty
 * sector was left out. */
static bool write_back(struct spill_file *f, size_t bytes, unsigned percent)
{
    bool is_whole = true;

    f->durable = realloc(f->durable, bytes + SECTOR_BYTES);
    must(f->durable != NULL);
    if (bytes > f->durable_bytes)
        memset(f->durable + f->durable_bytes, 0, bytes - f->durable_bytes);
    f->durable_bytes = bytes;
    for (size_t at = 0; at < bytes; at += SECTOR_BYTES) {
        if (!f->is_dirty[at / SECTOR_BYTES])
            continue;
        if (chance(percent))
            must(pread(f->fd, f->durable + at, SECTOR_BYTES, (off_t)at) >= 0);
        else
            is_whole = false;
    }
    memset(f->is_dirty, 0, sizeof f->is_dirty);
    return is_whole;
}

/* Makes all creations and removals durable. */
static void sync_names(struct spill_disk *d)
{
    unsigned kept = 0;

    scan(d);
    for (struct spill_file *f = d->file; f < d->file + d->files; f++) {
        f->is_name_durable = stat_of(f->fd).st_nlink > 0;
        if (f->is_name_durable) {
            d->file[kept++] = *f;
        } else {
            close(f->fd);
            free(f->durable);
        }
    }
    d->files = kept;
}

/* --- a power cut ------------------------------------------------------------------------------ */

static void tear(struct spill_disk *d, struct spill_file *f)
{
    const size_t bytes = (size_t)stat_of(f->fd).st_size;
    const size_t kept =
        chance(50) ? bytes : between(MIN(bytes, f->durable_bytes), MAX(bytes, f->durable_bytes));
    const bool is_whole = write_back(f, kept, 60);

    if (is_whole && kept == bytes)
        return;
    trace("the spill's %s is torn, and has %zu of %zu bytes", f->name, kept, bytes);
    d->may_be_torn = true;
    spills_reach(SPILL_PATH_TORN);
}

/* Creates the file anew from its durable copy. It replaces an older file of its name. */
static void restore(const struct spill_disk *d, struct spill_file *f, const char *path)
{
    (void)mkdir(d->path, 0700);
    (void)unlink(path);
    close(f->fd);
    f->fd = open(path, O_RDWR | O_CREAT | O_EXCL, 0600);
    must(file_write(f->fd, f->durable, f->durable_bytes, 0) == 0);
    f->inode = stat_of(f->fd).st_ino;
}

void spill_disk_cut_power(const struct sim_node *n)
{
    struct spill_disk *d = &disks[number_of(n)];
    bool survives[FILES_MAX] = { false };
    char path[PATH_MAX];

    scan(d);
    for (unsigned i = 0; i < d->files; i++) {
        const struct spill_file *f = &d->file[i];
        const bool exists = stat_of(f->fd).st_nlink > 0;

        survives[i] = chance(50) ? exists : f->is_name_durable;
        snprintf(path, sizeof path, "%s/%s", d->path, f->name);
        if (exists)
            must(unlink(path) == 0);
        if (survives[i] == exists)
            continue;
        trace("the spill's %s %s", f->name, exists ? "vanishes" : "comes back");
        d->may_be_torn = true;
        spills_reach(SPILL_PATH_NAME_UNDONE);
    }
    for (unsigned i = 0; i < d->files; i++) {
        if (!survives[i])
            continue;
        snprintf(path, sizeof path, "%s/%s", d->path, d->file[i].name);
        tear(d, &d->file[i]);
        restore(d, &d->file[i], path);
    }
    sync_names(d);
}

/* --- the job's calls -------------------------------------------------------------------------- */

/* Returns the disk if a spill job is the caller, and otherwise NULL. */
static struct spill_disk *callers_disk(void)
{
    return fiber_is_job("spill") ? &disks[number_of(sim.current)] : NULL;
}

static bool happens(uint64_t rate) { return !sim.healing && draw(1000) < rate; }

/* Lets the time of a call pass. Returns 0, -EIO, or -ESHUTDOWN if the node has crashed. */
static int begin_call(struct spill_disk *d, const char *what)
{
    uint64_t ns = between(10 * NS_PER_US, 5 * NS_PER_MS);
    bool is_alive;

    if (sim.current->is_dying)
        return -ESHUTDOWN;
    if (happens(per_mille.hangs)) {
        ns = between(NS_PER_S, 5 * NS_PER_S);
        spills_reach(SPILL_PATH_CALL_HANGS);
    } else if (happens(per_mille.crashes)) {
        spills_crash_soon(sim.current, 2 * ns);
    }
    is_alive = fiber_pause(ns);
    if (!is_alive)
        return -ESHUTDOWN;
    if (!happens(per_mille.failures))
        return 0;
    trace("node %u: the spill's %s fails", number_of(sim.current), what);
    d->may_be_torn = true;
    spills_reach(SPILL_PATH_CALL_FAILS);
    return -EIO;
}

WRAP(file_write);
int __wrap_file_write(int fd, const void *buf, size_t bytes, uint64_t offset)
{
    struct spill_disk *d = callers_disk();
    const int e = d != NULL ? begin_call(d, "write") : 0;

    if (e == -ESHUTDOWN)
        return e;
    if (e < 0)
        bytes = draw(bytes);
    if (d != NULL && bytes > 0) {
        const size_t first = offset / SECTOR_BYTES;

        assert(offset + bytes <= FILE_BYTES_MAX);
        memset(file_of(d, fd)->is_dirty + first, true,
               howmany(offset + bytes, SECTOR_BYTES) - first);
    }
    return __real_file_write(fd, buf, bytes, offset) ?: e;
}

WRAP(file_read);
int __wrap_file_read(int fd, void *buf, size_t bytes, uint64_t offset)
{
    const bool fails = callers_disk() != NULL && happens(per_mille.failures);

    if (fails)
        trace("node %u: the spill's read fails", number_of(sim.current));
    return fails ? -EIO : __real_file_read(fd, buf, bytes, offset);
}

WRAP(file_sync);
int __wrap_file_sync(int fd)
{
    struct spill_disk *d = callers_disk();
    const int e = d != NULL ? begin_call(d, "sync") : __real_file_sync(fd);

    if (d != NULL && e != -ESHUTDOWN)
        (void)write_back(file_of(d, fd), (size_t)stat_of(fd).st_size, e == 0 ? 100 : 50);
    return e;
}

WRAP(file_sync_dir);
int __wrap_file_sync_dir(int dir)
{
    struct spill_disk *d = callers_disk();
    const int e = d != NULL ? begin_call(d, "sync of names") : __real_file_sync_dir(dir);

    if (d != NULL && e == 0)
        sync_names(d);
    return e;
}

WRAP(file_create);
int __wrap_file_create(int dir, const char *name)
{
    struct spill_disk *d = callers_disk();

    return (d != NULL ? begin_call(d, "creation") : 0) ?: __real_file_create(dir, name);
}

WRAP(file_remove);
int __wrap_file_remove(int dir, const char *name)
{
    struct spill_disk *d = callers_disk();

    return (d != NULL ? begin_call(d, "removal") : 0) ?: __real_file_remove(dir, name);
}
