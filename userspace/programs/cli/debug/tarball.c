/*
 * tarball.c - see tarball.h.
 */
#include "cli/debug/tarball.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "net/library.h"

/* clang-format off */
#define FUNCTIONS(F) \
    F(archive_write_new) F(archive_write_add_filter_gzip) F(archive_write_set_format_ustar) \
    F(archive_write_open_fd) F(archive_write_header) F(archive_write_data) F(archive_write_close) \
    F(archive_write_free) F(archive_errno) F(archive_entry_new) F(archive_entry_set_pathname) \
    F(archive_entry_copy_stat) F(archive_entry_free)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */
static struct library library = { "libarchive.so.13", "libarchive13", FUNCTIONS(LIBRARY_NAME),
                                  .functions = &lib };

static int failure(const struct tarball *t)
{
    return t->out == NULL                  ? -ENOMEM
           : lib.archive_errno(t->out) > 0 ? -lib.archive_errno(t->out)
                                           : -EIO;
}

int tarball_create(struct tarball *t, const char *path, char *error, size_t error_bytes)
{
    int e = library_load(&library, error, error_bytes);

    if (e < 0)
        return e;
    t->fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (t->fd < 0)
        return text_fail(error, error_bytes, -errno, "%s", strerror(errno));
    t->out = lib.archive_write_new();
    if (t->out != NULL && lib.archive_write_add_filter_gzip(t->out) == ARCHIVE_OK &&
        lib.archive_write_set_format_ustar(t->out) == ARCHIVE_OK &&
        lib.archive_write_open_fd(t->out, t->fd) == ARCHIVE_OK)
        return 0;
    e = failure(t);
    lib.archive_write_free(t->out);
    close(t->fd);
    (void)unlink(path);
    return text_fail(error, error_bytes, e, "%s", strerror(-e));
}

int tarball_add(struct tarball *t, const char *name, const void *data, size_t bytes)
{
    const struct stat file = { .st_mode = S_IFREG | 0600,
                               .st_size = (off_t)bytes,
                               .st_mtime = time(NULL) };
    struct archive_entry *entry = lib.archive_entry_new();

    if (entry == NULL)
        return -ENOMEM;
    lib.archive_entry_copy_stat(entry, &file);
    lib.archive_entry_set_pathname(entry, name);
    const bool is_written = lib.archive_write_header(t->out, entry) == ARCHIVE_OK &&
                            lib.archive_write_data(t->out, data, bytes) == (la_ssize_t)bytes;

    lib.archive_entry_free(entry);
    return is_written ? 0 : failure(t);
}

int tarball_close(struct tarball *t)
{
    const int e = lib.archive_write_close(t->out) != ARCHIVE_OK ? failure(t)
                  : fsync(t->fd) < 0                            ? -errno
                                                                : 0;

    lib.archive_write_free(t->out);
    close(t->fd);
    return e;
}
