/*
 * disk_uring.c - the real disk: one directory, io_uring for the log's writes.
 *
 * Files are opened O_DIRECT|O_DSYNC, so a completed write is on the medium. poll() submits all
 * queued writes at once. Writes that do not fit into the ring wait in a list. Reads ahead have a
 * ring of their own, which is made for the first one. Without a ring, read_wait() reads. Everything
 * else is a plain system call on the caller's thread. A file handle is its descriptor.
 *
 * Thread:  one at a time (the thread that opens the disk need not be the one that uses it).
 * Memory:  the rings; struct disk_write is the caller's until its done().
 * Limits:  writes_max in flight; READS_MAX reads ahead.
 * Errors:  negative errno; EIO for a short write.
 */
#include "cluster/log/disk.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <liburing.h>
#include <limits.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "cluster/disk/tiers_private.h"

#define LOCK_NAME      "LOCK"
#define RESERVED_NAMES "names.tmp."
#define READS_MAX      64u /* heads.c has that many */
#ifdef PLANT_LOG_NO_DSYNC
#define DSYNC_FLAG 0
#else
#define DSYNC_FLAG O_DSYNC
#endif

struct disk_uring {
    struct disk disk;
    int dir, lock;
    bool read_only, ring_made, borrows_dir;
    bool shrinks;      /* a directory gets smaller when names are removed */
    bool allocates;    /* a write into allocated space succeeds on a full disk, too */
    unsigned reserved; /* long names that keep the directory large */
    unsigned writes_max, in_flight;
    struct disk_write *first, *last; /* not yet handed over */
    struct io_uring ring;
    bool reads_tried, reads_made;
    unsigned reads_in_flight;
    struct io_uring reads;
};

static struct disk_uring *uring_of(struct disk *d) { return (struct disk_uring *)d; }

static int uring_open_file(struct disk *d, const char *name, bool create)
{
    struct disk_uring *u = uring_of(d);
    int flags = (u->read_only ? O_RDONLY : O_RDWR) | O_CLOEXEC | DSYNC_FLAG;
    int fd;

    assert(strchr(name, '/') == NULL);
    if (create && u->read_only)
        return -EROFS;
    if (!d->buffered)
        flags |= O_DIRECT;
    fd = openat(u->dir, name, flags | (create ? O_CREAT | O_EXCL : 0), 0640);
    return fd < 0 ? -errno : fd;
}

static void uring_close_file(struct disk *d, int file)
{
    assert(file >= 0);
    close(file);
}

static int64_t uring_read(struct disk *d, int file, void *buf, size_t bytes, uint64_t offset)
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

/* One thread's ring may get the address that another thread's has had. ThreadSanitizer does not see
 * liburing's own mmap() and munmap(), so this tells it of their order. */
static _Atomic unsigned rings_ended;

static void uring_read_begin(struct disk *d, struct disk_read *r)
{
    struct disk_uring *u = uring_of(d);
    struct io_uring_sqe *sqe;

    assert(r->bytes % 4096 == 0 && r->offset % 4096 == 0 && ((uintptr_t)r->buf & 4095) == 0);
    r->pending = false;
    r->result = -EAGAIN;
    if (!u->reads_tried)
        u->reads_made = io_uring_queue_init(READS_MAX, &u->reads, 0) == 0;
    u->reads_tried = true;
    (void)atomic_load(&rings_ended);
    if (!u->reads_made || u->reads_in_flight == READS_MAX)
        return;
    sqe = io_uring_get_sqe(&u->reads);
    if (sqe == NULL)
        return;
    io_uring_prep_read(sqe, r->file, r->buf, (unsigned)r->bytes, r->offset);
    io_uring_sqe_set_data(sqe, r);
    r->pending = true;
    u->reads_in_flight++;
    /* If the kernel does not take it now, read_wait() submits it again. */
    io_uring_submit(&u->reads);
}

static int64_t uring_read_wait(struct disk *d, struct disk_read *r)
{
    struct disk_uring *u = uring_of(d);
    struct io_uring_cqe *cqe;

    while (r->pending) {
        struct disk_read *other;

        io_uring_submit_and_wait(&u->reads, 1);
        if (io_uring_peek_cqe(&u->reads, &cqe) != 0)
            continue;
        other = io_uring_cqe_get_data(cqe);
        assert(other->pending && u->reads_in_flight > 0);
        other->result = cqe->res;
        other->pending = false;
        u->reads_in_flight--;
        io_uring_cqe_seen(&u->reads, cqe);
    }
    if (r->result == (int64_t)r->bytes)
        return r->result;
    /* If the read was not begun, was short, or failed, read() finds out the reason. */
    return uring_read(d, r->file, r->buf, r->bytes, r->offset);
}

static int64_t uring_size(struct disk *d, int file)
{
    struct stat st;

    return fstat(file, &st) < 0 ? -errno : (int64_t)st.st_size;
}

static void uring_write(struct disk *d, struct disk_write *w)
{
    struct disk_uring *u = uring_of(d);

    assert((w->bytes > 0) == (w->file != DISK_NAMES) && w->bytes % 4096 == 0 &&
           w->offset % 4096 == 0);
    assert(((uintptr_t)w->buf & 4095) == 0 && u->ring_made);
    w->next = NULL;
    if (u->last != NULL)
        u->last->next = w;
    else
        u->first = w;
    u->last = w;
}

static void fill_ring(struct disk_uring *u)
{
    struct io_uring_sqe *sqe;
    struct disk_write *w;

    while ((w = u->first) != NULL && u->in_flight < u->writes_max) {
        sqe = io_uring_get_sqe(&u->ring);
        if (sqe == NULL)
            return;
        u->first = w->next;
        if (u->first == NULL)
            u->last = NULL;
        if (w->file == DISK_NAMES)
            io_uring_prep_fsync(sqe, u->dir, 0);
        else
            io_uring_prep_write(sqe, w->file, w->buf, (unsigned)w->bytes, w->offset);
        io_uring_sqe_set_data(sqe, w);
        u->in_flight++;
    }
}

static int collect(struct disk_uring *u)
{
    struct io_uring_cqe *cqe;
    int n = 0;

    while (io_uring_peek_cqe(&u->ring, &cqe) == 0) {
        struct disk_write *w = io_uring_cqe_get_data(cqe);
        int result = cqe->res;

        io_uring_cqe_seen(&u->ring, cqe);
        assert(u->in_flight > 0);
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
static int uring_poll(struct disk *d, bool wait)
{
    struct disk_uring *u = uring_of(d);
    int e, n;

    if (!u->ring_made)
        return 0;
    n = collect(u);
    fill_ring(u);
    do {
        wait = wait && n == 0 && u->in_flight > 0 && io_uring_cq_ready(&u->ring) == 0;
        e = wait ? io_uring_submit_and_wait(&u->ring, 1) : io_uring_submit(&u->ring);
    } while (e == -EINTR);
    /* EAGAIN and EBUSY leave the entries in the ring. That counts as work, so the caller comes
     * again. */
    assert(e >= 0 || e == -EAGAIN || e == -EBUSY);
    return n + collect(u) + (io_uring_sq_ready(&u->ring) > 0);
}

static int uring_truncate(struct disk *d, int file, uint64_t bytes)
{
    int64_t before = uring_size(d, file);

    assert(bytes % 4096 == 0);
    if (uring_of(d)->read_only)
        return -EROFS;
    if (before < 0)
        return (int)before;
    if (ftruncate(file, (off_t)bytes) < 0)
        return -errno;
    return bytes > (uint64_t)before && fsync(file) < 0 ? -errno : 0;
}

static int uring_allocate(struct disk *d, int file, uint64_t bytes)
{
    assert(bytes > 0 && bytes % 4096 == 0);
    if (!uring_of(d)->allocates)
        return -EOPNOTSUPP;
    return fallocate(file, 0, 0, (off_t)bytes) < 0 ? -errno : 0;
}

static int uring_write_now(struct disk *d, int file, const void *buf, size_t bytes, uint64_t offset)
{
    ssize_t n;

    assert(bytes % 4096 == 0 && offset % 4096 == 0 && ((uintptr_t)buf & 4095) == 0);
    if (uring_of(d)->read_only)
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
static int uring_rename(struct disk *d, const char *from, const char *to)
{
    struct disk_uring *u = uring_of(d);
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

static int uring_remove(struct disk *d, const char *name)
{
    struct disk_uring *u = uring_of(d);

    if (u->read_only)
        return -EROFS;
    return unlinkat(u->dir, name, 0) < 0 ? -errno : 0;
}

static int uring_sync_dir(struct disk *d)
{
    struct disk_uring *u = uring_of(d);

    if (u->read_only)
        return -EROFS;
    /* The sync of the lock file empties the device's cache, in case the directory has nothing to
     * write. */
    return fsync(u->dir) < 0 || (u->lock >= 0 && fsync(u->lock) < 0) ? -errno : 0;
}

static int uring_list(struct disk *d, int (*each)(void *arg, const char *name), void *arg)
{
    int fd = openat(uring_of(d)->dir, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), r = 0;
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
 * other file systems the links stay until uring_rename() needs their room. A file system without
 * links loses nothing. The next call removes links that a crash has left. */
static void uring_reserve_names(struct disk *d, unsigned names)
{
    const int dir = uring_of(d)->dir;
    const size_t entry = 8 + NAME_MAX + 1, file = 48;
    unsigned links = (unsigned)(names * file / entry) + 1;
    struct disk_uring *u = uring_of(d);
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

static int64_t uring_free_bytes(struct disk *d)
{
    struct statvfs s;

    if (fstatvfs(uring_of(d)->dir, &s) < 0)
        return -errno;
    return (int64_t)((uint64_t)s.f_bavail * s.f_frsize);
}

/* A ring's descriptor is readable while it has completions. */
static int uring_event_fd(struct disk *d)
{
    return uring_of(d)->ring_made ? uring_of(d)->ring.ring_fd : -1;
}

static void uring_fini(struct disk *d)
{
    struct disk_uring *u = uring_of(d);

    if (u->ring_made) {
        while (u->first != NULL || u->in_flight > 0)
            uring_poll(d, true);
        io_uring_unregister_files(&u->ring);
        io_uring_queue_exit(&u->ring);
    }
    assert(u->reads_in_flight == 0);
    atomic_fetch_add(&rings_ended, 1);
    if (u->reads_made)
        io_uring_queue_exit(&u->reads);
    if (u->lock >= 0)
        close(u->lock);
    if (u->dir >= 0 && !u->borrows_dir)
        close(u->dir);
    free(u);
}

static const struct disk_ops uring_ops = {
    .open = uring_open_file,
    .close = uring_close_file,
    .read = uring_read,
    .read_begin = uring_read_begin,
    .read_wait = uring_read_wait,
    .size = uring_size,
    .write = uring_write,
    .poll = uring_poll,
    .truncate = uring_truncate,
    .allocate = uring_allocate,
    .write_now = uring_write_now,
    .rename = uring_rename,
    .remove = uring_remove,
    .sync_dir = uring_sync_dir,
    .reserve_names = uring_reserve_names,
    .list = uring_list,
    .free_bytes = uring_free_bytes,
    .event_fd = uring_event_fd,
    .fini = uring_fini,
};

/* The writes of a killed process continue for a moment after it, and its ring keeps the lock until
 * they have ended (see make_ring()). So the next process waits for the lock: a daemon for three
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
static int take_lock(struct disk_uring *u)
{
    int flags = u->read_only ? O_RDONLY : O_RDWR | O_CREAT;

    u->lock = openat(u->dir, LOCK_NAME, flags | O_CLOEXEC, 0640);
    if (u->lock < 0)
        return u->read_only && errno == ENOENT ? 0 : -errno;
    return wait_for_lock(u->lock, u->read_only ? LOCK_SH : LOCK_EX);
}

/* Checks whether files can be opened with O_DIRECT. Only tmpfs may do without. */
static int probe_direct(struct disk_uring *u)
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

static int make_ring(struct disk_uring *u)
{
    int e = io_uring_queue_init(u->writes_max, &u->ring, 0);

    if (e < 0)
        return e;
    u->ring_made = true;
    /* The ring lives until its last write has ended, even when the process is killed. Holding the
     * lock file, it keeps a successor from reading a log that is still being written. */
    return io_uring_register_files(&u->ring, &u->lock, 1);
}

enum access { ACCESS_OWNER, ACCESS_READER, ACCESS_SHARED, ACCESS_BESIDE };

static bool is_real(const struct disk *d) { return d->ops->poll == uring_poll; }

static int open_disk(struct disk **ret, const char *dir, unsigned writes_max, enum access access)
{
    const bool locks = access == ACCESS_OWNER || access == ACCESS_READER;
    struct disk_uring *u = calloc(1, sizeof *u);
    int e;

    if (u == NULL)
        return -ENOMEM;
    u->disk.ops = &uring_ops;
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
        e = make_ring(u);
    if (e == 0)
        e = tiers_attach(&u->disk, !locks);
    if (e < 0) {
        uring_fini(&u->disk);
        return e;
    }
    *ret = &u->disk;
    return 0;
}

int disk_uring_open(struct disk **ret, const char *dir, unsigned writes_max)
{
    assert(writes_max > 0 && writes_max <= 4096);
    return open_disk(ret, dir, writes_max, ACCESS_OWNER);
}

int disk_uring_open_read(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_READER);
}

int disk_uring_open_shared(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_SHARED);
}

int disk_uring_open_beside(struct disk **ret, const char *dir)
{
    return open_disk(ret, dir, 1, ACCESS_BESIDE);
}

int disk_uring_open_at(struct disk **ret, int dir)
{
    struct disk_uring *u = calloc(1, sizeof *u);

    if (u == NULL)
        return -ENOMEM;
    u->disk = (struct disk){ .ops = &uring_ops, .buffered = true };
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

bool disk_uring_is_named(struct disk *d, int file, const char *name)
{
    struct stat open, named;

    assert(is_real(d));
    return fstat(file, &open) == 0 && fstatat(uring_of(d)->dir, name, &named, 0) == 0 &&
           open.st_dev == named.st_dev && open.st_ino == named.st_ino;
}

void disk_uring_cache(struct disk *d, int file, bool is_cached)
{
    if (!is_real(d) || d->buffered)
        return;
    assert(uring_of(d)->read_only);
    /* RANDOM: the kernel reads nothing ahead. */
    if (!is_cached || posix_fadvise(file, 0, 0, POSIX_FADV_RANDOM) == 0)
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

uint64_t disk_uring_hole(const struct disk *d, int file, uint64_t offset, uint64_t bytes)
{
    off_t hole = is_real(d) ? lseek(file, (off_t)offset, SEEK_HOLE) : -1;

    assert(offset % 4096 == 0 && offset <= bytes);
    /* Space that is allocated but not written looks like a hole. */
    if (hole >= 0 && ((const struct disk_uring *)d)->allocates &&
        is_allocated(file, (uint64_t)hole, bytes))
        return bytes;
    return hole < 0 || (uint64_t)hole > bytes ? bytes : (uint64_t)hole / 4096 * 4096;
}

int disk_uring_dir(const struct disk *d)
{
    return is_real(d) ? ((const struct disk_uring *)d)->dir : -1;
}
