/*
 * out_buffer.h - bytes that are appended to growing memory.
 *
 * Thread:  one owner.
 * Memory:  it begins as zeros; free `data`.
 * Errors:  without memory nothing is appended and `failed` is set, so one check at the end is
 *          enough.
 */
#ifndef SLUICE_TABLE_COLUMNS_OUT_BUFFER_H
#define SLUICE_TABLE_COLUMNS_OUT_BUFFER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/alloc.h"

struct out_buffer {
    uint8_t *data;
    size_t bytes, room;
    bool failed;
};

/* Returns the place for up to so many more bytes, or NULL. out_buffer_end_at() takes them. */
static inline uint8_t *out_buffer_room(struct out_buffer *b, size_t bytes)
{
    b->failed |= !ALLOC_GROW(b->data, b->room, b->bytes + bytes + 1);
    return b->failed ? NULL : b->data + b->bytes;
}

static inline void out_buffer_end_at(struct out_buffer *b, const uint8_t *end)
{
    b->bytes = (size_t)(end - b->data);
}

static inline void out_buffer_put(struct out_buffer *b, const void *data, size_t bytes)
{
    uint8_t *to = out_buffer_room(b, bytes);

    if (to != NULL && bytes > 0)
        out_buffer_end_at(b, mempcpy(to, data, bytes));
}

#endif
