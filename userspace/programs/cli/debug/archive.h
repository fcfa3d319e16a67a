/*
 * archive.h - writes a .tar.gz (POSIX's ustar, RFC 1952).
 *
 * Thread:  one.
 * Limits:  names of at most 99 characters.
 * Errors:  a negative errno. After one, the file is to be removed.
 */
#ifndef SLUICE_CLI_ARCHIVE_H
#define SLUICE_CLI_ARCHIVE_H

#include <stddef.h>

struct archive;

/* Creates the file, which must not exist, and which only this user may read. */
int archive_create(struct archive **ret, const char *path);
/* Adds a file with this content. */
int archive_add(struct archive *a, const char *name, const void *data, size_t bytes);
/* Completes and closes it. Accepts NULL. */
int archive_close(struct archive *a);

#endif
