/*
 * row_stack.c - see row_stack.h.
 */
#include "cli/load/row_stack.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/file.h"
#include "cli/common/cli.h"

#define LENGTH_BYTES ((uint32_t)sizeof(uint32_t))

static int file_open(struct row_stack *s)
{
    struct statfs disk;
    struct rlimit limit;

    s->fd = open(getenv("TMPDIR") ?: "/var/tmp", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    s->has_file = s->fd >= 0;
    if (!s->has_file || fstatfs(s->fd, &disk) < 0 || getrlimit(RLIMIT_FSIZE, &limit) < 0)
        return -errno;
    s->file_bytes_max = MIN(limit.rlim_cur, (uint64_t)disk.f_bavail * disk.f_bsize / 2);
    return 0;
}

static int top_write(struct row_stack *s)
{
    const uint32_t bytes = s->top_bytes + LENGTH_BYTES;
    int e = s->has_file ? 0 : file_open(s);

    memcpy(s->top + s->top_bytes, &s->top_bytes, LENGTH_BYTES);
    if (e == 0 && s->file_bytes + bytes > s->file_bytes_max)
        e = -ENOSPC;
    e = e ?: file_write(s->fd, s->top, bytes, s->file_bytes);
    s->file_bytes += bytes;
    s->top_bytes = 0;
    return e;
}

static int top_read(struct row_stack *s)
{
    uint32_t bytes;
    const int e = file_read(s->fd, &bytes, LENGTH_BYTES, s->file_bytes - LENGTH_BYTES);

    if (e < 0)
        return e;
    assert(bytes <= ROW_STACK_BYTES && bytes + LENGTH_BYTES <= s->file_bytes);
    s->file_bytes -= bytes + LENGTH_BYTES;
    s->top_bytes = bytes;
    return file_read(s->fd, s->top, bytes, s->file_bytes);
}

int row_stack_push(struct row_stack *s, uint32_t bytes, uint8_t **ret)
{
    assert(bytes + LENGTH_BYTES <= ROW_STACK_BYTES);
    s->top = s->top ?: cli_alloc(ROW_STACK_BYTES + LENGTH_BYTES);
    const int e = s->top_bytes + bytes + LENGTH_BYTES > ROW_STACK_BYTES ? top_write(s) : 0;

    if (e < 0)
        return e;
    *ret = s->top + s->top_bytes;
    memcpy(*ret + bytes, &bytes, LENGTH_BYTES);
    s->top_bytes += bytes + LENGTH_BYTES;
    return 0;
}

int row_stack_pop(struct row_stack *s, const uint8_t **ret)
{
    const int e = s->top_bytes == 0 && s->file_bytes > 0 ? top_read(s) : 0;
    uint32_t bytes;

    if (e < 0 || s->top_bytes == 0)
        return e;
    memcpy(&bytes, s->top + s->top_bytes - LENGTH_BYTES, LENGTH_BYTES);
    assert(bytes + LENGTH_BYTES <= s->top_bytes);
    s->top_bytes -= bytes + LENGTH_BYTES;
    *ret = s->top + s->top_bytes;
    return 1;
}

void row_stack_fini(struct row_stack *s)
{
    if (s->has_file)
        close(s->fd);
    free(s->top);
    *s = (struct row_stack){ 0 };
}
