/*
 * file.h - reads files, writes them, and replaces them durably.
 *
 * A name is relative to dirfd, which may be AT_FDCWD. A test can stop or fail each step that
 * changes the disk. The log's segments have operations of their own: cluster/log/disk.h.
 *
 * Thread:  any.
 * Errors:  negative errno. No room is always -ENOSPC (also for a quota or a file size limit) and
 *          changes nothing that was synced; a failed sync is never -ENOSPC: it is final, because
 *          the state of the disk is unknown then.
 */
#ifndef SLUICE_BASE_FILE_H
#define SLUICE_BASE_FILE_H

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

enum file_op {
    FILE_CREATE,
    FILE_ALLOCATE,
    FILE_WRITE,
    FILE_TRUNCATE,
    FILE_SYNC,
    FILE_RENAME,
    FILE_REMOVE,
    FILE_SYNC_DIR,
};

/* For tests: called before each operation. 0: the operation is done; below 0: this error is
 * returned instead; above 0: success is returned, but nothing is done. fd is -1 if there is
 * none. */
typedef int (*file_fault_fn)(enum file_op op, int fd);
extern file_fault_fn file_fault;

[[nodiscard]] int file_create(int dirfd, const char *name); /* replaces; returns a descriptor */
[[nodiscard]] int file_allocate(int fd, uint64_t bytes); /* 0 if the system does not support it */
[[nodiscard]] int file_write(int fd, const void *buf, size_t bytes, uint64_t offset);
[[nodiscard]] int file_truncate(int fd, uint64_t bytes);
[[nodiscard]] int file_sync(int fd);
[[nodiscard]] int file_rename(int dirfd, const char *from, const char *to);
[[nodiscard]] int file_remove(int dirfd, const char *name); /* 0 also if there is no such file */
[[nodiscard]] int file_sync_dir(int dirfd);
[[nodiscard]] int file_sync_path(int dirfd, const char *directory); /* returns the error as it is */

/* Hands a large file to the disk in small pieces, one at a time, so that no append to the log waits
 * behind all of it. The pieces grow if the disk is slow or busy. It begins as zeros. */
struct file_pace {
    size_t piece_bytes, dirty_bytes;
};

/* After an error, all that was written since the last sync may be lost: give the file up. */
[[nodiscard]] int file_write_paced(struct file_pace *p, int fd, const void *buf, size_t bytes,
                                   uint64_t offset);

/* Renames a file within its directory, and syncs the directory. */
[[nodiscard]] int file_rename_durably(int dirfd, const char *from, const char *to);
/* Writes the file `temporary` in the same directory, and renames it to `name`. After a power cut,
 * the name has the whole old content or the whole new one. A failure leaves the old one, unless the
 * directory cannot be synced. With `durably`, the new one is certain on return, which costs another
 * sync. */
[[nodiscard]] int file_replace(int dirfd, const char *temporary, const char *name, const void *buf,
                               size_t bytes, bool durably);

/* Reads exactly bytes; -EILSEQ when the file is too short. */
int file_read(int fd, void *buf, size_t bytes, uint64_t offset);
/* Reads the first line, without its end. Returns false if there is none. */
bool file_read_line(const char *path, char *ret, size_t bytes_max);

/* Use these three instead of faccessat(), statx() and close_range(). A sandbox may refuse those
 * recent system calls with EPERM, and the C library then has no fallback. */
bool file_exists(int dirfd, const char *name); /* also true for a dangling symbolic link */
uint64_t file_born_ns(int fd);                 /* the creation time; 0 if it is unknown */
void file_close_from(int first_fd);            /* closes all higher ones, too; safe after fork() */

/* The next two are inline, because libsluice must not take these names from its programs. */

/* Reads to the end, but at most bytes_max bytes. Returns their number. */
static inline ssize_t file_load_fd(int fd, void *ret, size_t bytes_max)
{
    size_t bytes = 0;

    while (bytes < bytes_max) {
        ssize_t n = read(fd, (char *)ret + bytes, bytes_max - bytes);

        if (n == 0)
            break;
        if (n < 0 && errno != EINTR)
            return -errno;
        bytes += n > 0 ? (size_t)n : 0;
    }
    return (ssize_t)bytes;
}

static inline ssize_t file_load(int dirfd, const char *name, void *ret, size_t bytes_max)
{
    int fd = openat(dirfd, name, O_RDONLY | O_CLOEXEC);
    ssize_t n;

    if (fd < 0)
        return -errno;
    n = file_load_fd(fd, ret, bytes_max);
    close(fd);
    return n;
}

#endif
