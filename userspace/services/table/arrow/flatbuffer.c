/*
 * flatbuffer.c - lays out tables, vectors and strings, each aligned to eight bytes.
 *
 *   vtable:  its bytes | the table's bytes | the offset of each field, or 0     (16 bits each)
 *   table:   the distance back to its vtable | padding | fields
 *   vector:  the number of entries | entries
 */
#include "table/arrow/flatbuffer.h"

#include <string.h>

static void put_zeros(struct buffer *b, size_t bytes)
{
    uint8_t *to = buffer_room(b, bytes);

    if (to != NULL)
        buffer_end_at(b, (uint8_t *)memset(to, 0, bytes) + bytes);
}

/* Its lowest bytes. */
static void put_number(struct buffer *b, uint64_t value, size_t bytes)
{
    buffer_put(b, &value, bytes);
}

/* Lets the reference at `from` point to what is written next. */
static void refer(struct buffer *b, size_t from)
{
    const uint32_t distance = (uint32_t)(b->bytes - from);

    if (!b->failed)
        memcpy(b->data + from, &distance, sizeof distance);
}

void flatbuffer_pad(struct buffer *b, size_t unit, size_t rest)
{
    put_zeros(b, (unit + rest - b->bytes % unit) % unit);
}

void flatbuffer_begin(struct buffer *b) { put_zeros(b, 4); }

size_t flatbuffer_table(struct buffer *b, size_t from, const uint64_t *field, unsigned fields)
{
    size_t vtable, table;

    flatbuffer_pad(b, 2, 0);
    vtable = b->bytes;
    put_number(b, 4 + 2 * fields, 2);
    put_number(b, flatbuffer_field(0, fields), 2);
    for (unsigned i = 0; i < fields; i++)
        put_number(b, field[i] != FLATBUFFER_ABSENT ? flatbuffer_field(0, i) : 0, 2);
    flatbuffer_pad(b, 8, 0);
    table = b->bytes;
    refer(b, from);
    put_number(b, table - vtable, 8);
    buffer_put(b, field, fields * sizeof *field);
    return table;
}

size_t flatbuffer_vector(struct buffer *b, size_t from, const void *data, size_t n,
                         size_t entry_bytes)
{
    size_t first;

    flatbuffer_pad(b, 8, 4);
    refer(b, from);
    put_number(b, n, 4);
    first = b->bytes;
    if (data != NULL)
        buffer_put(b, data, n * entry_bytes);
    else
        put_zeros(b, n * entry_bytes);
    return first;
}

void flatbuffer_string(struct buffer *b, size_t from, const char *text)
{
    (void)flatbuffer_vector(b, from, text, strlen(text), 1);
    put_zeros(b, 1);
}
