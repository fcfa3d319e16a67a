/*
 * kept_events.c - see kept_events.h.
 */
#include "cli/load/kept_events.h"

#include <assert.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/thread/thread.h"
#include "cli/common/cli.h"

#define BUFFER_BYTES (1024u * 1024)

struct kept_events {
    uint8_t *buffer; /* the caller's */
    size_t at, end;  /* of its bytes that wait to be written or read */
    uint8_t buffers[2][BUFFER_BYTES];

    /* While the writer runs, it alone uses the following members. */
    struct thread writer;
    const uint8_t *full;
    size_t full_bytes;
    int fd;
    uint64_t position;  /* in the file, of the next system call */
    uint64_t bytes_max; /* of the file; 0 once a piece was dropped */
    kept_pieces_fn on_pieces;
    void *arg;
};

struct kept_events *kept_events_open(kept_pieces_fn on_pieces, void *arg)
{
    const int fd = open(getenv("TMPDIR") ?: "/var/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    struct statfs disk;
    struct rlimit limit;

    if (fd < 0)
        return NULL;
    if (fstatfs(fd, &disk) < 0 || disk.f_type == TMPFS_MAGIC ||
        getrlimit(RLIMIT_FSIZE, &limit) < 0) {
        close(fd);
        return NULL;
    }
    struct kept_events *k = cli_alloc(sizeof *k);

    k->buffer = k->buffers[0];
    k->on_pieces = on_pieces;
    k->arg = arg;
    k->fd = fd;
    k->bytes_max =
        MIN(MIN(KEPT_BYTES_MAX, limit.rlim_cur), (uint64_t)disk.f_bavail * disk.f_bsize / 10);
    return k;
}

void kept_events_close(struct kept_events *k)
{
    if (k == NULL)
        return;
    thread_join(&k->writer);
    close(k->fd);
    free(k);
}

static void full_write(void *events)
{
    struct kept_events *k = events;

    k->on_pieces(k->arg, k->full, k->full_bytes);
    if (k->position + k->full_bytes > k->bytes_max ||
        pwrite(k->fd, k->full, k->full_bytes, (off_t)k->position) != (ssize_t)k->full_bytes)
        k->bytes_max = 0;
    k->position += k->full_bytes;
}

static void buffers_swap(struct kept_events *k)
{
    thread_join(&k->writer);
    k->full = k->buffer;
    k->full_bytes = k->end;
    k->buffer = k->buffers[k->buffer == k->buffers[0]];
    k->end = 0;
}

uint64_t kept_events_flush(struct kept_events *k)
{
    buffers_swap(k);
    full_write(k);
    return k->bytes_max > 0 ? k->position : 0;
}

uint8_t *kept_events_append(struct kept_events *k, size_t bytes)
{
    assert(bytes <= BUFFER_BYTES);
    if (bytes > BUFFER_BYTES - k->end) {
        buffers_swap(k);
        if (thread_start(&k->writer, "sluice-keep", full_write, k) < 0)
            full_write(k);
    }
    k->end += bytes;
    return k->buffer + k->end - bytes;
}

void kept_events_seek(struct kept_events *k, uint64_t position)
{
    k->position = position;
    k->at = k->end = 0;
}

bool kept_events_read(struct kept_events *k, void *ret, size_t bytes)
{
    if (bytes > k->end - k->at) {
        k->position -= k->end - k->at;
        const ssize_t n = pread(k->fd, k->buffer, BUFFER_BYTES, (off_t)k->position);

        if (n < (ssize_t)bytes)
            return false;
        k->position += (uint64_t)n;
        k->at = 0;
        k->end = (size_t)n;
    }
    memcpy(ret, k->buffer + k->at, bytes);
    k->at += bytes;
    return true;
}
