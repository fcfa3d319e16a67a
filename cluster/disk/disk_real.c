/*
 * disk_real.c - the real disk: one directory, with its files, their names and its lock.
 *
 * Files are opened O_DIRECT|O_DSYNC, so a completed write is on the medium. poll() hands all queued
 * writes to a queue (queue.h), which is io_uring or threads, by the engine of the process. Writes
 * that do not fit wait in a list. Reads ahead have a queue of their own, which is made for the
 * first one. Without that queue, read_wait() reads. Everything else is a plain system call on the
 * caller's thread. A file handle is its descriptor.
 *
 * Thread:  one at a time (the thread that opens the disk need not be the one that uses it).
 * Memory:  the queues; struct disk_write is the caller's until its done().
 * Limits:  writes_max in flight; READS_MAX reads ahead.
 * Errors:  negative errno; EIO for a short write.
 */
#include "cluster/log/disk.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/io_engine.h"
#include "cluster/disk/join.h"
#include "cluster/disk/queue.h"
#include "cluster/disk/tiers_private.h"

#define LOCK_NAME      "LOCK"
#define RESERVED_NAMES "names.tmp."
#define READS_MAX      64u /* heads.c has that many */

struct disk_real {
    struct disk disk;
    int dir, lock;
    bool read_only, borrows_dir;
    bool shrinks;      /* a directory gets smaller when names are removed */
    bool allocates;    /* a write into allocated space succeeds on a full disk, too */
    unsigned reserved; /* long names that keep the directory large */
    unsigned writes_max, in_flight;
    struct disk_write *first, *last; /* not yet handed over */
    struct disk_queue *writes;       /* NULL: this is not the directory's owner */
    bool reads_tried;
    unsigned reads_in_flight;
    struct disk_queue *reads; /* NULL: there is none */
};

static struct disk_real *real_of(struct disk *d) { return (struct disk_real *)d; }

static int real_open_file(struct disk *d, const char *name, bool create)
{
    struct disk_real *u = real_of(d);
    int flags = (u->read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC | O_DSYNC;
    int fd;

    assert(strchr(name, '/') == NULL);
    if (create && u->read_only)
        return -EROFS;
    if (!d->buffered)
        flags |= O_DIRECT;
    fd = openat(u->dir, name, flags | (create ? O_CREAT | O_EXCL : 0), 0600);
    return fd < 0 ? -errno : fd;
}

static void real_close_file(struct disk *d, int file)
{
    assert(file >= 0);
    close(file);
}

static int64_t real_read(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset)
{
    size_t got = 0;
    ssize_t n;

    assert(bytes % 4096 == 0 && offset % 4096 == 0 && ((uintptr_t)buf & 4095) == 0);
    while (got < bytes) {
        n = pread(file, (uint8_t *)buf + got, bytes - got, (off_t)(offset + got));
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        got += (size_t)n;
        if (n % 4096 != 0 || n == 0)
            break;
    }
    return (int64_t)got;
}

static struct disk_queue *open_reads(void)
{
    struct disk_queue *q = NULL;

    if (io_engine_get() == IO_ENGINE_URING)
        (void)queue_uring_open(&q, READS_MAX, -1);
    else
        (void)queue_threads_open_reads(&q, READS_MAX);
    return q;
}

static void real_read_begin(struct disk *d, struct disk_read *r)
{
    const struct disk_request request = { .kind = DISK_REQUEST_READ,
                                          .file = r->file,
                                          .buf = r->buf,
                                          .bytes = r->bytes,
                                          .offset = r->offset,
                                          .tag = r };
    struct disk_real *u = real_of(d);

    assert(r->bytes % 4096 == 0 && r->offset % 4096 == 0 && ((uintptr_t)r->buf & 4095) == 0);
    r->pending = false;
    r->result = -EAGAIN;
    if (!u->reads_tried)
        u->reads = open_reads();
    u->reads_tried = true;
    if (u->reads == NULL || u->reads_in_flight == READS_MAX)
        return;
    r->pending = u->reads->ops->add(u->reads, &request);
    if (!r->pending)
        return;
    u->reads_in_flight++;
    /* If the kernel does not take it now, read_wait() submits it again. */
    (void)u->reads->ops->submit(u->reads, false);
}

static int64_t real_read_wait(struct disk *d, struct disk_read *r)
{
    struct disk_real *u = real_of(d);

    while (r->pending) {
        struct disk_read *other;
        int result;

        (void)u->reads->ops->submit(u->reads, true);
        other = u->reads->ops->take(u->reads, &result);
        if (other == NULL)
            continue;
        assert(other->pending && u->reads_in_flight > 0);
        other->result = result;
        other->pending = false;
        u->reads_in_flight--;
    }
    if (r->result == (int64_t)r->bytes)
        return r->result;
    /* If the read was not begun, was short, or failed, read() finds out the reason. */
    return real_read(d, r->file, r->buf, r->bytes, r->offset);
}

static int64_t real_size(struct disk *d, int file)
{
    struct stat st;

    return fstat(file, &st) < 0 ? -errno : (int64_t)st.st_size;
}

static void real_write(struct disk *d, struct disk_write *w)
{
    struct disk_real *u = real_of(d);

    assert((w->bytes > 0) == (w->file != DISK_NAMES) && w->bytes % 4096 == 0 &&
           w->offset % 4096 == 0);
    assert(((uintptr_t)w->buf & 4095) == 0 && u->writes != NULL);
    w->next = NULL;
    if (u->last != NULL)
        u->last->next = w;
    else
        u->first = w;
    u->last = w;
}

static struct disk_write *join_first(struct disk_real *u)
{
    u->first = disk_join(u->first);
    if (u->first->next == NULL)
        u->last = u->first;
    return u->first;
}

static void fill_queue(struct disk_real *u)
{
    while (u->first != NULL && u->in_flight < u->writes_max) {
        struct disk_write *w = join_first(u);
        const bool names = w->file == DISK_NAMES;
        const struct disk_request request = { .kind =
                                                  names ? DISK_REQUEST_SYNC : DISK_REQUEST_WRITE,
                                              .file = names ? u->dir : w->file,
                                              .buf = (void *)w->buf,
                                              .bytes = w->bytes,
                                              .offset = w->offset,
                                              .tag = w };
        const bool added = u->writes->ops->add(u->writes, &request);

        if (!added)
            return;
        u->first = w->next;
        if (u->first == NULL)
            u->last = NULL;
        u->in_flight++;
    }
}

static int collect(struct disk_real *u)
{
    int n = 0;

    while (u->in_flight > 0) {
        int result;
        struct disk_write *w = u->writes->ops->take(u->writes, &result);

        if (w == NULL)
            break;
        u->in_flight--;
        if (result >= 0)
            result = (size_t)result == w->bytes ? 0 : -EIO;
        w->done(w, result);
        n++;
    }
    return n;
}

/* Collects before it fills, so that a write that waits for room is handed over by the call that
 * made the room: with nothing in flight, there would be no completion to tell of it. Without writes
 * to submit, this makes no system call. */
static int real_poll(struct disk *d, bool wait)
{
    struct disk_real *u = real_of(d);
    bool submitted;
    int n;

    if (u->first == NULL && u->in_flight == 0)
        return 0;
    n = collect(u);
    fill_queue(u);
    submitted = u->writes->ops->submit(u->writes, wait && n == 0 && u->in_flight > 0);
    /* Writes that the kernel has not taken yet count as work, so the caller comes again. */
    return n + collect(u) + !submitted;
}

static int real_truncate(struct disk *d, int file, uint64_t bytes)
{
    int64_t before = real_size(d, file);

    assert(bytes % 4096 == 0);
    if (real_of(d)->read_only)
        return -EROFS;
    if (before < 0)
        return (int)before;
    if (ftruncate(file, (off_t)bytes) < 0)
        return -errno;
    return bytes > (uint64_t)before && fsync(file) < 0 ? -errno : 0;
}

static int real_allocate(struct disk *d, int file, uint64_t bytes)
{
    assert(bytes > 0 && bytes % 4096 == 0);
    if (!real_of(d)->allocates)
        return -EOPNOTSUPP;
    if (fallocate(file, 0, 0, (off_t)bytes) == 0)
        return 0;
    return errno == ENOSYS || errno == EPERM ? -EOPNOTSUPP : -errno; /* a sandbox refuses it */
}

static int real_write_now(struct disk *d, int file, const void *buf, size_t bytes, uint64_t offset)
{
    ssize_t n;

    assert(bytes % 4096 == 0 && offset % 4096 == 0 && ((uintptr_t)buf & 4095) == 0);
    if (real_of(d)->read_only)
        return -EROFS;
    /* A write that meets a full disk may end early. Only the next one says why. */
    for (size_t done = 0; done < bytes; done += (size_t)n) {
        do
            n = pwrite(file, (const char *)buf + done, bytes - done, (off_t)(offset + done));
        while (n < 0 && errno == EINTR);
        if (n < 0)
            return -errno;
        n -= n % 4096;
        if (n == 0)
            return -EIO;
    }
    return 0;
}

/* Writes one of the long names that reserve room. */
static void reserved_name(unsigned i, char ret[NAME_MAX + 1])
{
    int n;

    memset(ret, 'x', NAME_MAX);
    ret[NAME_MAX] = '\0';
    n = snprintf(ret, NAME_MAX + 1, RESERVED_NAMES "%08u", i);
    assert(n > 0 && n < NAME_MAX);
    ret[n] = 'x'; /* in place of the NUL */
}

/* On a disk that is full to the last block, removing a reserved name makes room for another one. */
static int real_rename(struct disk *d, const char *from, const char *to)
{
    struct disk_real *u = real_of(d);
    char name[NAME_MAX + 1];

    if (u->read_only)
        return -EROFS;
    while (renameat(u->dir, from, u->dir, to) < 0) {
        if (errno != ENOSPC || u->reserved == 0)
            return -errno;
        reserved_name(--u->reserved, name);
        (void)unlinkat(u->dir, name, 0);
    }
    return 0;
}

static int real_remove(struct disk *d, const char *name)
{
    struct disk_real *u = real_of(d);

    if (u->read_only)
        return -EROFS;
    return unlinkat(u->dir, name, 0) < 0 ? -errno : 0;
}

static int real_sync_dir(struct disk *d)
{
    struct disk_real *u = real_of(d);

    if (u->read_only)
        return -EROFS;
    /* The sync of the lock file empties the device's cache, in case the directory has nothing to
     * write. */
    return fsync(u->dir) < 0 || (u->lock >= 0 && fsync(u->lock) < 0) ? -errno : 0;
}

static int real_list(struct disk *d, int (*each)(void *arg, const char *name), void *arg)
{
    int fd = openat(real_of(d)->dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), r = 0;
    DIR *dir = fd < 0 ? NULL : fdopendir(fd);
    struct dirent *e;

    if (dir == NULL) {
        r = -errno;
        if (fd >= 0)
            close(fd);
        return r;
    }
    while (r == 0) {
        errno = 0;
        e = readdir(dir);
        if (e == NULL) {
            r = -errno;
            break;
        }
        if (strncmp(e->d_name, RESERVED_NAMES, strlen(RESERVED_NAMES)) != 0 &&
            (e->d_type == DT_REG || e->d_type == DT_UNKNOWN))
            r = each(arg, e->d_name);
    }
    closedir(dir);
    return r;
}

/* Each name takes 48 bytes. A directory of ext4 grows with its names and never gets smaller. So
 * links with long names make it as large as the files' names will need, and are removed again. On
 * other file systems the links stay until real_rename() needs their room. A file system without
 * links loses nothing. The next call removes links that a crash has left. */
static void real_reserve_names(struct disk *d, unsigned names)
{
    const int dir = real_of(d)->dir;
    const size_t entry = 8 + NAME_MAX + 1, file = 48;
    unsigned links = (unsigned)(names * file / entry) + 1;
    struct disk_real *u = real_of(d);
    char name[NAME_MAX + 1];

    if (u->read_only)
        return;
    for (u->reserved = 0; u->reserved < links; u->reserved++) {
        reserved_name(u->reserved, name);
        if (linkat(dir, LOCK_NAME, dir, name, 0) < 0 && errno != EEXIST)
            break;
    }
    for (unsigned i = 0; i < links && !u->shrinks; i++) {
        reserved_name(i, name);
        (void)unlinkat(dir, name, 0);
    }
    if (!u->shrinks)
        u->reserved = 0;
}

static int64_t real_free_bytes(struct disk *d)
{
    struct statvfs s;

    if (fstatvfs(real_of(d)->dir, &s) < 0)
        return -errno;
    return (int64_t)((uint64_t)s.f_bavail * s.f_frsize);
}

static int real_event_fd(struct disk *d)
{
    return real_of(d)->writes != NULL ? real_of(d)->writes->event_fd : -1;
}

static void real_fini(struct disk *d)
{
    struct disk_real *u = real_of(d);

    while (u->first != NULL || u->in_flight > 0)
        real_poll(d, true);
    if (u->writes != NULL)
        u->writes->ops->close(u->writes);
    assert(u->reads_in_flight == 0);
    if (u->reads != NULL)
        u->reads->ops->close(u->reads);
    if (u->lock >= 0)
        close(u->lock);
    if (u->dir >= 0 && !u->borrows_dir)
        close(u->dir);
    free(u);
}

static const struct disk_ops real_ops = {
    .open = real_open_file,
    .close = real_close_file,
    .read = real_read,
    .read_begin = real_read_begin,
    .read_wait = real_read_wait,
    .size = real_size,
    .write = real_write,
    .poll = real_poll,
    .truncate = real_truncate,
    .allocate = real_allocate,
    .write_now = real_write_now,
    .rename = real_rename,
    .remove = real_remove,
    .sync_dir = real_sync_dir,
    .reserve_names = real_reserve_names,
    .list = real_list,
    .free_bytes = real_free_bytes,
    .event_fd = real_event_fd,
    .fini = real_fini,
};

/* The writes of a killed process continue for a moment after it, and its queue keeps the lock until
 * they have ended (see queue.h). So the next process waits for the lock: a daemon for three
 * seconds, and a reader for one. */
static int wait_for_lock(int fd, int kind)
{
    const struct timespec pause = { .tv_nsec = 10000000 };

    for (int i = 0; flock(fd, kind | LOCK_NB) < 0; i++) {
        if (errno != EWOULDBLOCK)
            return -errno;
        if (i == (kind == LOCK_EX ? 300 : 100))
            return -EBUSY;
        nanosleep(&pause, NULL);
    }
    return 0;
}

/* Locks the directory for this process alone. Readers share the lock. */
static int take_lock(struct disk_real *u)
{
    int flags = u->read_only ? O_RDONLY : O_RDWR | O_CREAT;

    u->lock = openat(u->dir, LOCK_NAME, flags | O_CLOEXEC, 0600);
    if (u->lock < 0)
        return u->read_only && errno == ENOENT ? 0 : -errno;
    return wait_for_lock(u->lock, u->read_only ? LOCK_SH : LOCK_EX);
}

/* Checks whether files can be opened with O_DIRECT. Only tmpfs may do without. */
static int probe_direct(struct disk_real *u)
{
    struct statfs fs;
    int fd;

    if (fstatfs(u->dir, &fs) < 0)
        return -errno;
    u->disk.buffered = fs.f_type == TMPFS_MAGIC;
    u->shrinks = fs.f_type != EXT4_SUPER_MAGIC && !u->disk.buffered;
    u->allocates = fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_SUPER_MAGIC;
    if (u->disk.buffered || u->lock < 0)
        return 0;
    fd = openat(u->dir, LOCK_NAME, O_RDONLY | O_DIRECT | O_CLOEXEC);
    if (fd < 0)
        return errno == EINVAL ? -EOPNOTSUPP : -errno;
    close(fd);
    return 0;
}

static int open_writes(struct disk_real *u)
{
    if (io_engine_get() == IO_ENGINE_URING)
        return queue_uring_open(&u->writes, u->writes_max, u->lock);
    return queue_threads_open_writes(&u->writes, u->writes_max);
}

enum access { ACCESS_OWNER, ACCESS_READER, ACCESS_SHARED, ACCESS_BESIDE };

static bool is_real(const struct disk *d) { return d->ops->poll == real_poll; }

static int open_disk(struct disk **ret, const char *dir, unsigned writes_max, enum access access)
{
    const bool locks = access == ACCESS_OWNER || access == ACCESS_READER;
    struct disk_real *u = calloc(1, sizeof *u);
    int e;

    if (u == NULL)
        return -ENOMEM;
    u->disk.ops = &real_ops;
    u->read_only = access == ACCESS_READER || access == ACCESS_SHARED;
    u->writes_max = writes_max;
    u->lock = -1;
    u->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    e = u->dir < 0 ? -errno : 0;
    if (e == 0 && locks)
        e = take_lock(u);
    if (e == 0)
        e = probe_direct(u);
    if (e == 0 && access == ACCESS_OWNER)
        e = open_writes(u);
    if (e == 0)
        e = tiers_attach(&u->disk, !locks);
    if (e < 0) {
        real_fini(&u->disk);
        return e;
    }
    *ret = &u->disk;
    return 0;
}

int disk_real_open(struct disk **ret, const char *dir, unsigned writes_max)
{
    assert(writes_max > 0 && writes_max <= 4096);
    return open_disk(ret, dir, writes_max, ACCESS_OWNER);
}

int disk_real_open_read(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_READER);
}

int disk_real_open_shared(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_SHARED);
}

int disk_real_open_beside(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_BESIDE);
}

int disk_real_open_at(struct disk **ret, int dir)
{
    struct disk_real *u = calloc(1, sizeof *u);

    if (u == NULL)
        return -ENOMEM;
    u->disk = (struct disk){ .ops = &real_ops, .buffered = true };
    u->read_only = u->borrows_dir = u->reads_tried = true;
    u->lock = -1;
    u->dir = dir;
    if (tiers_attach(&u->disk, true) < 0) {
        free(u);
        return -ENOMEM;
    }
    *ret = &u->disk;
    return 0;
}

bool disk_real_is_named(struct disk *d, int file, const char *name)
{
    struct stat open, named;

    assert(is_real(d));
    return fstat(file, &open) == 0 && fstatat(real_of(d)->dir, name, &named, 0) == 0 &&
           open.st_dev == named.st_dev && open.st_ino == named.st_ino;
}

void disk_real_cache(struct disk *d, int file, enum disk_caching caching)
{
    const bool is_cached = caching != DISK_DIRECT;
    const int advice = caching == DISK_STREAMED ? POSIX_FADV_SEQUENTIAL : POSIX_FADV_RANDOM;

    if (!is_real(d) || d->buffered)
        return;
    assert(real_of(d)->read_only);
    /* RANDOM: the kernel reads nothing ahead. */
    if (!is_cached || posix_fadvise(file, 0, 0, advice) == 0)
        (void)fcntl(file, F_SETFL, is_cached ? 0 : O_DIRECT);
}

/* Do extents without a gap reach from one offset to the other? */
static bool is_allocated(int file, uint64_t from, uint64_t to)
{
    union {
        struct fiemap head;
        uint8_t room[sizeof(struct fiemap) + sizeof(struct fiemap_extent)];
    } m;

    while (from < to) {
        memset(&m, 0, sizeof m);
        m.head.fm_start = from;
        m.head.fm_length = to - from;
        m.head.fm_extent_count = 1;
        if (ioctl(file, FS_IOC_FIEMAP, &m) < 0 || m.head.fm_mapped_extents == 0)
            return false;

        struct fiemap_extent x;

        memcpy(&x, m.room + sizeof m.head, sizeof x);
        if (x.fe_logical > from || x.fe_logical + x.fe_length <= from)
            return false;
        from = x.fe_logical + x.fe_length;
    }
    return true;
}

uint64_t disk_real_hole(const struct disk *d, int file, uint64_t offset, uint64_t bytes)
{
    off_t hole = is_real(d) ? lseek(file, (off_t)offset, SEEK_HOLE) : -1;

    assert(offset % 4096 == 0 && offset <= bytes);
    /* Space that is allocated but not written looks like a hole. */
    if (hole >= 0 && ((const struct disk_real *)d)->allocates &&
        is_allocated(file, (uint64_t)hole, bytes))
        return bytes;
    return hole < 0 || (uint64_t)hole > bytes ? bytes : (uint64_t)hole / 4096 * 4096;
}

int disk_real_dir(const struct disk *d)
{
    return is_real(d) ? ((const struct disk_real *)d)->dir : -1;
}
