/*
 * tarball.h - writes a .tar.gz with libarchive, which is loaded on demand.
 *
 * Thread:  one.
 * Errors:  a negative errno. After one, the file is to be removed.
 */
#ifndef SLUICE_CLI_TARBALL_H
#define SLUICE_CLI_TARBALL_H

#include <stddef.h>

struct tarball {
    struct archive *out;
    int fd;
};

/* Creates the file, which must not exist, and which only this user may read. A failure leaves no
 * file, and has a sentence. */
[[nodiscard]] int tarball_create(struct tarball *t, const char *path, char *error,
                                 size_t error_bytes);
/* Adds a file with this content. */
int tarball_add(struct tarball *t, const char *name, const void *data, size_t bytes);
/* Completes and closes it. */
int tarball_close(struct tarball *t);

#endif
