/*
 * byte_range.c - reads and writes ranges of bytes in memory.
 */
#include "base/output/byte_range.h"

#include <assert.h>
#include <errno.h>

#include "base/alloc.h"

static int read_memory(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    if (bytes > 0)
        memcpy(buf, (const uint8_t *)arg + offset, bytes);
    return 0;
}

static int write_memory(void *arg, const void *buf, size_t bytes, uint64_t offset)
{
    struct buffer *b = arg;

    assert(offset == b->bytes);
    if (!ALLOC_GROW(b->data, b->room, b->bytes + bytes))
        return -ENOMEM;
    if (bytes > 0)
        memcpy(b->data + b->bytes, buf, bytes);
    b->bytes += bytes;
    return 0;
}

struct byte_source byte_source_memory(const void *data, size_t bytes, const char *name)
{
    return (struct byte_source){ read_memory, (void *)data, bytes, name };
}

struct byte_sink byte_sink_memory(struct buffer *b)
{
    return (struct byte_sink){ write_memory, b };
}

int byte_source_read(const struct byte_source *s, void *buf, size_t bytes, uint64_t offset)
{
    if (offset > s->bytes || bytes > s->bytes - offset)
        return -EILSEQ;
    return s->read(s->arg, buf, bytes, offset);
}
