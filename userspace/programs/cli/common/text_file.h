/*
 * text_file.h - reads a short text that a user has written into a file or on standard input.
 */
#ifndef SLUICE_CLI_COMMON_TEXT_FILE_H
#define SLUICE_CLI_COMMON_TEXT_FILE_H

#include <stddef.h>
#include <sys/types.h>

struct text_file {
    const char *name; /* for messages */
    char *data;       /* to be freed, in every case */
    size_t bytes;
};

/* Converts it to UTF-8 without a byte order mark, from any encoding that editors use. path may be
 * "-". Returns CLI_OK, or code after an error message on stderr. */
int text_file_read(struct text_file *ret, const char *path, size_t bytes_max, int code);

/* Reads all of it as it is, up to 1 GiB. Returns CLI_OK, or CLI_REFUSED after a message. */
int text_file_whole(struct text_file *ret, const char *path);

/* Reads up to bytes_max bytes as they are; "-" is stdin. Returns their number, or a negative
 * errno. */
ssize_t text_file_bytes(const char *path, void *ret, size_t bytes_max);

#endif
