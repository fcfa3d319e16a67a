/*
 * file.c - the system calls on files, with their errors made uniform, and a hook for tests.
 */
#include "base/file.h"

#include <assert.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/clock.h"

#define PIECE_BYTES_MIN  (64u << 10)
#define PIECE_BYTES_MAX  (8u << 20)
#define PACE_NS_PER_BYTE 8u /* pieces grow until the file gets 125 MB/s */

file_fault_fn file_fault;

static int fault(enum file_op op, int fd) { return file_fault != NULL ? file_fault(op, fd) : 0; }

static int error_of(int e) { return e == EDQUOT || e == EFBIG ? -ENOSPC : -e; }

static int final_error_of(int e)
{
    int r = error_of(e);

    return r == -ENOSPC ? -EIO : r;
}

int file_create(int dirfd, const char *name)
{
    int r = fault(FILE_CREATE, -1), fd;

    if (r != 0)
        return r;
    fd = openat(dirfd, name, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    return fd < 0 ? error_of(errno) : fd;
}

/* ext4 takes all free space before it reports that there is too little, so this looks first. Large
 * files leave an eighth of the free space to the log. */
int file_allocate(int fd, uint64_t bytes)
{
    int r = fault(FILE_ALLOCATE, fd);
    struct statvfs v;

    if (r != 0)
        return r < 0 ? r : 0;
    if (fstatvfs(fd, &v) == 0 && bytes + bytes / 8 > (uint64_t)v.f_bavail * v.f_frsize)
        return -ENOSPC;
    if (fallocate(fd, 0, 0, (off_t)bytes) == 0 || errno == EOPNOTSUPP || errno == ENOSYS ||
        errno == EPERM)
        return 0;
    return error_of(errno);
}

static int write_all(int fd, const char *p, size_t bytes, uint64_t offset)
{
    while (bytes > 0) {
        ssize_t n = pwrite(fd, p, bytes, (off_t)offset);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return error_of(errno);
        if (n == 0)
            return -EIO;
        p += n;
        offset += (uint64_t)n;
        bytes -= (size_t)n;
    }
    return 0;
}

int file_write(int fd, const void *buf, size_t bytes, uint64_t offset)
{
    int r = fault(FILE_WRITE, fd);

    if (r != 0)
        return r < 0 ? r : 0;
    return write_all(fd, buf, bytes, offset);
}

/* Waits for the piece before, and starts this one. The wait takes the error that fsync() would
 * report. Pieces grow slowly, so that one long wait causes no burst. */
static int write_piece(struct file_pace *p, int fd)
{
    const uint64_t begun_ns = clock_monotonic_ns();
    const size_t most = MIN(p->dirty_bytes + p->dirty_bytes / 2, PIECE_BYTES_MAX);

    if (sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE) < 0 &&
        errno != ENOSYS && errno != EPERM)
        return error_of(errno);
    p->piece_bytes = MIN((clock_monotonic_ns() - begun_ns) / PACE_NS_PER_BYTE, most);
    p->dirty_bytes = 0;
    return 0;
}

int file_write_paced(struct file_pace *p, int fd, const void *buf, size_t bytes, uint64_t offset)
{
    int e = fault(FILE_WRITE, fd);

    for (size_t at = 0, n; e == 0 && at < bytes; at += n) {
        const size_t piece = roundup(p->piece_bytes + 1, PIECE_BYTES_MIN);

        assert(p->dirty_bytes < piece);
        n = MIN(bytes - at, piece - p->dirty_bytes);
        e = write_all(fd, (const char *)buf + at, n, offset + at);
        p->dirty_bytes += n;
        if (e == 0 && p->dirty_bytes == piece)
            e = write_piece(p, fd);
    }
    return e < 0 ? e : 0;
}

int file_truncate(int fd, uint64_t bytes)
{
    int r = fault(FILE_TRUNCATE, fd);

    if (r != 0)
        return r < 0 ? r : 0;
    return ftruncate(fd, (off_t)bytes) < 0 ? error_of(errno) : 0;
}

int file_sync(int fd)
{
    int r = fault(FILE_SYNC, fd);

    if (r != 0)
        return r < 0 ? r : 0;
    return fsync(fd) < 0 ? final_error_of(errno) : 0;
}

int file_rename(int dirfd, const char *from, const char *to)
{
    int r = fault(FILE_RENAME, -1);

    if (r != 0)
        return r < 0 ? r : 0;
    return renameat(dirfd, from, dirfd, to) < 0 ? error_of(errno) : 0;
}

int file_remove(int dirfd, const char *name)
{
    int r = fault(FILE_REMOVE, -1);

    if (r != 0)
        return r < 0 ? r : 0;
    return unlinkat(dirfd, name, 0) < 0 && errno != ENOENT ? error_of(errno) : 0;
}

int file_sync_dir(int dirfd)
{
    int r = fault(FILE_SYNC_DIR, -1);

    if (r != 0)
        return r < 0 ? r : 0;
    return fsync(dirfd) < 0 ? final_error_of(errno) : 0;
}

int file_sync_path(int dirfd, const char *directory)
{
    int fd = openat(dirfd, directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC), e;

    if (fd < 0)
        return -errno;
    e = fsync(fd) < 0 ? -errno : 0;
    close(fd);
    return e;
}

int file_rename_durably(int dirfd, const char *from, const char *to)
{
    const char *slash = strrchr(to, '/');
    char directory[PATH_MAX] = ".";
    int e = file_rename(dirfd, from, to);

    if (e < 0)
        return e;
    assert(strlen(to) < sizeof directory); /* or the system had refused it */
    if (slash != NULL)
        snprintf(directory, sizeof directory, "%.*s", (int)(slash - to) + 1, to);
    return file_sync_path(dirfd, directory);
}

int file_replace(int dirfd, const char *temporary, const char *name, const void *buf, size_t bytes,
                 bool durably)
{
    int fd = file_create(dirfd, temporary), e;

    assert(strcmp(temporary, name) != 0);
    if (fd < 0)
        return fd;
    e = file_write_paced(&(struct file_pace){ 0 }, fd, buf, bytes, 0);
    /* Nothing rests on this file yet, so a sync that finds no room is not final. */
    if (e == 0 && fsync(fd) < 0)
        e = error_of(errno);
    if (close(fd) < 0 && e == 0)
        e = error_of(errno);
    if (e < 0)
        return e;
    return (durably ? file_rename_durably : file_rename)(dirfd, temporary, name);
}

bool file_read_line(const char *path, char *ret, size_t bytes_max)
{
    ssize_t n;

    assert(bytes_max > 0);
    n = file_load(AT_FDCWD, path, ret, bytes_max - 1);
    ret[n > 0 ? n : 0] = '\0';
    ret[strcspn(ret, "\n")] = '\0';
    return n > 0;
}

int file_read(int fd, void *buf, size_t bytes, uint64_t offset)
{
    char *p = buf;

    while (bytes > 0) {
        ssize_t n = pread(fd, p, bytes, (off_t)offset);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        if (n == 0)
            return -EILSEQ;
        p += n;
        offset += (uint64_t)n;
        bytes -= (size_t)n;
    }
    return 0;
}

bool file_exists(int dirfd, const char *name)
{
    struct stat st;

    return fstatat(dirfd, name, &st, AT_SYMLINK_NOFOLLOW) == 0;
}

uint64_t file_born_ns(int fd)
{
    struct statx st;

    if (statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &st) < 0 || !(st.stx_mask & STATX_BTIME))
        return 0;
    return (uint64_t)st.stx_btime.tv_sec * NS_PER_S + st.stx_btime.tv_nsec;
}

void file_close_from(int first_fd)
{
    assert(first_fd >= 0);
    if (close_range((unsigned)first_fd, ~0u, 0) == 0)
        return;
    /* closefrom() visits only the open descriptors, but aborts if it cannot list them. */
    if (access("/proc/self/fd", R_OK) == 0) {
        closefrom(first_fd);
        return;
    }
    for (int fd = getdtablesize() - 1; fd >= first_fd; fd--)
        close(fd);
}
