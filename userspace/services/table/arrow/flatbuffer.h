/*
 * flatbuffer.h - writes a FlatBuffer, in which Arrow has the metadata of its messages.
 *
 * It is written from the front: an object comes after the one that refers to it. Each function
 * takes the place of that reference, and fills it in. The first four bytes refer to the root.
 *
 * Thread:  one owner.  Errors:  those of buffer.h.
 */
#ifndef SLUICE_TABLE_ARROW_FLATBUFFER_H
#define SLUICE_TABLE_ARROW_FLATBUFFER_H

#include "base/output/buffer.h"

#define FLATBUFFER_ROOT   0u
#define FLATBUFFER_ABSENT UINT64_MAX /* the value of a field that is left out */

/* For an empty buffer. */
void flatbuffer_begin(struct buffer *b);

/* A table with a number for each field, which is 0 for a reference. Returns its place. */
size_t flatbuffer_table(struct buffer *b, size_t from, const uint64_t *field, unsigned fields);

/* The place of a table's field. Each has eight bytes, of which a smaller type uses the first. */
static inline size_t flatbuffer_field(size_t table, unsigned field)
{
    return table + 8 + 8 * field;
}

/* A vector of n entries, which are zero if data is NULL. Returns the place of the first. */
size_t flatbuffer_vector(struct buffer *b, size_t from, const void *data, size_t n,
                         size_t entry_bytes);
void flatbuffer_string(struct buffer *b, size_t from, const char *text);

/* Appends zeros until the length is `rest` more than a multiple of `unit`. */
void flatbuffer_pad(struct buffer *b, size_t unit, size_t rest);

#endif
