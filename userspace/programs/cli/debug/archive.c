/*
 * archive.c - see archive.h.
 */
#include "cli/debug/archive.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

#define BLOCK_BYTES 512u

/* All numbers are octal text. */
struct header {
    char name[100], mode[8], uid[8], gid[8], size[12], time[12], sum[8];
    char type, link[100], magic[6], version[2], user[32], group[32], major[8], minor[8];
    char prefix[155], rest[12];
};
_Static_assert(sizeof(struct header) == BLOCK_BYTES, "one block");

struct archive {
    gzFile out;
    int fd; /* a copy, since gzclose() closes its own */
};

int archive_create(struct archive **ret, const char *path)
{
    struct archive *a = calloc(1, sizeof *a);
    int fd, e = -ENOMEM;

    if (a == NULL)
        return e;
    fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        e = -errno;
        free(a);
        return e;
    }
    a->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    a->out = a->fd >= 0 ? gzdopen(fd, "wb") : NULL;
    if (a->out == NULL) {
        if (a->fd >= 0)
            close(a->fd);
        close(fd);
        free(a);
        (void)unlink(path);
        return e;
    }
    *ret = a;
    return 0;
}

static int put(struct archive *a, const void *data, size_t bytes)
{
    errno = 0;
    if (bytes == 0 || gzfwrite(data, bytes, 1, a->out) == 1)
        return 0;
    return errno != 0 ? -errno : -EIO;
}

int archive_add(struct archive *a, const char *name, const void *data, size_t bytes)
{
    static const char zeros[2 * BLOCK_BYTES];
    struct header h = { .mode = "0000600",
                        .uid = "0000000",
                        .gid = "0000000",
                        .type = '0',
                        .magic = "ustar",
                        .version = { '0', '0' } };
    unsigned sum = 0;
    int e;

    assert(strlen(name) < sizeof h.name);
    snprintf(h.name, sizeof h.name, "%s", name);
    snprintf(h.size, sizeof h.size, "%011zo", bytes);
    snprintf(h.time, sizeof h.time, "%011llo", (unsigned long long)time(NULL));
    memset(h.sum, ' ', sizeof h.sum); /* as it counts in the sum */
    for (size_t i = 0; i < sizeof h; i++)
        sum += ((const unsigned char *)&h)[i];
    snprintf(h.sum, sizeof h.sum, "%06o", sum);
    e = put(a, &h, sizeof h);
    if (e == 0)
        e = put(a, data, bytes);
    return e < 0 ? e : put(a, zeros, (BLOCK_BYTES - bytes % BLOCK_BYTES) % BLOCK_BYTES);
}

int archive_close(struct archive *a)
{
    static const char end[2 * BLOCK_BYTES];
    int e;

    if (a == NULL)
        return 0;
    e = put(a, end, sizeof end);
    if (gzclose(a->out) != Z_OK && e == 0)
        e = errno != 0 ? -errno : -EIO;
    if (e == 0 && fsync(a->fd) < 0)
        e = -errno;
    close(a->fd);
    free(a);
    return e;
}
