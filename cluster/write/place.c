/*
 * place.c - see place.h. It uses FIEMAP to find a file's place on the disk, and whether other files
 * share it (the kernel's Documentation/filesystems/fiemap.rst).
 */
#include "cluster/write/place.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/file.h"
#include "cluster/log/disk.h"
#include "cluster/log/segment.h"

#define PROBE_NAME "names.tmp.probe" /* disk_real.c lists no file whose name begins so */
#define COPY_NAME  "names.tmp.copy"
#define COPY_BYTES ((size_t)1 << 20)
#define EXTENTS    32u
#define ZFS_MAGIC  0x2fc12fc1
#define FITS       "ext4, XFS and btrfs fit"

static_assert(COPY_BYTES % LOG_ALIGN == 0, "O_DIRECT");

enum kind { IN_PLACE, ELSEWHERE, UNKNOWN };

struct map {
    struct fiemap head;
    struct fiemap_extent extent[EXTENTS];
};
static_assert(sizeof(struct map) == sizeof(struct fiemap) + EXTENTS * sizeof(struct fiemap_extent),
              "as the kernel fills it");

static int read_map(int fd, uint64_t from, struct map *m)
{
    assert(from < FIEMAP_MAX_OFFSET);
    memset(m, 0, sizeof *m);
    m->head.fm_start = from;
    m->head.fm_length = FIEMAP_MAX_OFFSET - from;
    m->head.fm_flags = FIEMAP_FLAG_SYNC;
    m->head.fm_extent_count = EXTENTS;
    return ioctl(fd, FS_IOC_FIEMAP, &m->head) < 0 ? -errno : 0;
}

/* Finds the place of the file's first block; 0: it cannot be known. */
static uint64_t place_of(int fd)
{
    const uint32_t vague =
        FIEMAP_EXTENT_UNKNOWN | FIEMAP_EXTENT_DELALLOC | FIEMAP_EXTENT_DATA_INLINE;
    struct map m;

    if (read_map(fd, 0, &m) < 0 || m.head.fm_mapped_extents == 0 ||
        (m.extent[0].fe_flags & vague) != 0)
        return 0;
    return m.extent[0].fe_physical;
}

/* Writes a block twice, and checks whether its place has changed. */
static enum kind probe(int dir, void *buf)
{
    const int flags = O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_DIRECT | O_DSYNC;
    int fd = openat(dir, PROBE_NAME, flags, 0600);
    uint64_t first = 0, second = 0;

    if (fd < 0)
        return UNKNOWN;
    memset(buf, 'x', LOG_ALIGN);
    if (pwrite(fd, buf, LOG_ALIGN, 0) == LOG_ALIGN)
        first = place_of(fd);
    if (first != 0 && pwrite(fd, buf, LOG_ALIGN, 0) == LOG_ALIGN)
        second = place_of(fd);
    close(fd);
    (void)unlinkat(dir, PROBE_NAME, 0);
    return first == 0 || second == 0 ? UNKNOWN : first == second ? IN_PLACE : ELSEWHERE;
}

/* For btrfs. New files inherit the flag from their directory. */
static bool is_nocow(int fd)
{
    int flags = 0;

    return ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) != 0;
}

static void set_nocow(int dir)
{
    int flags = 0;

    if (ioctl(dir, FS_IOC_GETFLAGS, &flags) < 0 || (flags & FS_NOCOW_FL) != 0)
        return;
    flags |= FS_NOCOW_FL;
    (void)ioctl(dir, FS_IOC_SETFLAGS, &flags); /* probe() checks whether it helps */
}

static bool is_shared(int fd)
{
    uint64_t from = 0;
    struct map m;

    while (read_map(fd, from, &m) == 0 && m.head.fm_mapped_extents > 0) {
        uint32_t n = m.head.fm_mapped_extents;

        assert(n <= EXTENTS);
        for (uint32_t i = 0; i < n; i++) {
            if ((m.extent[i].fe_flags & FIEMAP_EXTENT_SHARED) != 0)
                return true;
        }
        if ((m.extent[n - 1].fe_flags & FIEMAP_EXTENT_LAST) != 0)
            return false;
        from = m.extent[n - 1].fe_logical + m.extent[n - 1].fe_length;
    }
    return false;
}

static int copy_bytes(int from, int to, void *buf)
{
    off_t at = 0;
    ssize_t n;

    while ((n = pread(from, buf, COPY_BYTES, at)) > 0) {
        if (n % LOG_ALIGN != 0)
            return -EINVAL; /* the log has no such file */
        assert((size_t)n <= COPY_BYTES);
        if (pwrite(to, buf, (size_t)n, at) != n)
            return errno != 0 ? -errno : -EIO;
        at += n;
    }
    return n < 0 || fsync(to) < 0 ? -errno : 0;
}

/* Copies the file, so that it has blocks of its own. At any time its name has the old or the new
 * copy, which are equal. After a sync of the directory it has the new one. */
static int copy_file(int dir, int from, const char *name, void *buf)
{
    const int flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | (fcntl(from, F_GETFL) & O_DIRECT);
    struct stat st;
    int to, e;

    assert(strcmp(name, COPY_NAME) != 0);
    if (fstat(from, &st) < 0)
        return -errno;
    to = openat(dir, COPY_NAME, flags, st.st_mode & 0777);
    if (to < 0)
        return -errno;
    errno = 0;
    e = copy_bytes(from, to, buf);
    if (e == 0 && (st.st_uid != geteuid() || st.st_gid != getegid()) &&
        fchown(to, st.st_uid, st.st_gid) < 0)
        e = -errno;
    close(to);
    if (e == 0)
        e = file_rename(dir, COPY_NAME, name);
    if (e < 0)
        (void)unlinkat(dir, COPY_NAME, 0);
    return e;
}

static bool has_links(int fd)
{
    struct stat st;

    return fstat(fd, &st) == 0 && st.st_nlink > 1;
}

int place_own(int dir, const char *name)
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC), e = 0;
    void *buf;

    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    if (has_links(fd)) {
        buf = aligned_alloc(LOG_ALIGN, COPY_BYTES);
        e = buf != NULL ? copy_file(dir, fd, name, buf) : -ENOMEM;
        free(buf);
        if (e == 0 && fsync(dir) < 0)
            e = -errno;
    }
    close(fd);
    return e;
}

static int make_own(int dir, const char *name, bool btrfs, void *buf)
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC | O_DIRECT), e = 0;

    if (fd < 0)
        return errno == ENOENT ? 0 : -errno;
    if ((btrfs && !is_nocow(fd)) || is_shared(fd))
        e = copy_file(dir, fd, name, buf);
    close(fd);
    return e;
}

struct found {
    struct segment last;
    bool any;
};

static void find(int dir, const char *directory, struct found *ret)
{
    struct segment_list list;
    struct disk *d;

    *ret = (struct found){ .any = file_exists(dir, "state") };
    if (disk_real_open_shared(&d, directory) < 0)
        return;
    if (segment_list_read(&list, d) == 0) {
        if (list.n > 0)
            ret->last = list.at[list.n - 1];
        segment_list_fini(&list);
    }
    d->ops->fini(d);
}

static int make_all_own(int dir, const struct found *found, bool btrfs, void *buf)
{
    char name[SEGMENT_NAME_BYTES];
    int e = make_own(dir, "state", btrfs, buf);

    if (e == 0)
        e = make_own(dir, SEGMENT_MARK, btrfs, buf);
    if (e == 0 && found->last.first > 0) {
        segment_name(&found->last, name);
        e = make_own(dir, name, btrfs, buf);
    }
    return e;
}

/* The warning for a file system that does not tell where it writes, or that is not for data. May be
 * NULL. */
static const char *doubt_of(long type)
{
    switch ((unsigned long)type & 0xffffffff) {
    case NFS_SUPER_MAGIC:
    case CIFS_SUPER_MAGIC:
    case SMB2_SUPER_MAGIC:
    case FUSE_SUPER_MAGIC:
    case V9FS_MAGIC:
    case CEPH_SUPER_MAGIC:
        return "is not on a local disk: the node hangs when its server does, and a full disk may "
               "end "
               "it; " FITS;
    case OVERLAYFS_SUPER_MAGIC:
        return "is in a container's own layer, which is lost with the container: use a volume";
    default:
        return NULL;
    }
}

static int judge(int dir, const char *directory, void *buf, char sentence[LOG_ERROR_BYTES])
{
    struct found found;
    const char *doubt;
    struct statfs fs;
    enum kind kind;
    bool btrfs;
    int e;

    if (fstatfs(dir, &fs) < 0)
        return -errno;
    btrfs = fs.f_type == BTRFS_SUPER_MAGIC;
    doubt = doubt_of(fs.f_type);
    (void)unlinkat(dir, COPY_NAME, 0); /* from a start that was interrupted */
    find(dir, directory, &found);
    if (btrfs)
        set_nocow(dir);
    kind = fs.f_type == ZFS_MAGIC ? ELSEWHERE : probe(dir, buf);
    if (kind == ELSEWHERE) {
        snprintf(sentence, LOG_ERROR_BYTES,
                 "%.200s is on a file system that writes every change to a new place, where a full "
                 "disk ends the node%s; " FITS,
                 directory, found.any ? "" : ", so no log is begun there");
        return found.any ? 1 : -EOPNOTSUPP;
    }
    assert(kind == IN_PLACE || kind == UNKNOWN);
    e = make_all_own(dir, &found, btrfs, buf);
    /* Syncs also if a later file could not be copied. Otherwise, the log would write into a file
     * that a power cut may remove, together with receipts and votes. */
    if (fsync(dir) < 0) {
        int failed = -errno;

        snprintf(sentence, LOG_ERROR_BYTES, "%.200s cannot be synced: %s", directory,
                 strerror(-failed));
        return failed;
    }
    if (e < 0) {
        snprintf(sentence, LOG_ERROR_BYTES,
                 "%.200s: files that share their blocks with a copy or a snapshot stay so (%s): a "
                 "full disk may end the node",
                 directory, strerror(-e));
        return 1;
    }
    if (doubt != NULL)
        snprintf(sentence, LOG_ERROR_BYTES, "%.200s %s", directory, doubt);
    return doubt != NULL;
}

int place_prepare(const char *directory, char sentence[LOG_ERROR_BYTES])
{
    int dir = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), e;
    void *buf = aligned_alloc(LOG_ALIGN, COPY_BYTES);

    e = dir < 0 ? -errno : buf == NULL ? -ENOMEM : judge(dir, directory, buf, sentence);
    free(buf);
    if (dir >= 0)
        close(dir);
    return e;
}
