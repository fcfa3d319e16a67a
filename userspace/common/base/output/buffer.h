/*
 * buffer.h - bytes that grow as a message or a file is put together.
 *
 * Thread:  its owner's.
 * Memory:  on the heap; a zeroed buffer is empty.
 * Errors:  without memory `failed` is set and stays, so that callers look once, at the end.
 */
#ifndef SLUICE_BASE_OUTPUT_BUFFER_H
#define SLUICE_BASE_OUTPUT_BUFFER_H

#include <stddef.h>
#include <stdint.h>

struct buffer {
    union {
        char *at;
        uint8_t *data; /* the same, for binary formats */
    };
    size_t bytes, room;
    bool failed;
};

/* Returns the end, with room for so many bytes, or NULL. The caller adds to b->bytes, or calls
 * buffer_end_at() with the end of what it has written. */
void *buffer_room(struct buffer *b, size_t bytes);
static inline void buffer_end_at(struct buffer *b, const uint8_t *end)
{
    b->bytes = (size_t)(end - b->data);
}
void buffer_put(struct buffer *b, const void *data, size_t bytes);
void buffer_put_text(struct buffer *b, const char *text);
void buffer_print(struct buffer *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* In quotes, and escaped. */
void buffer_put_json(struct buffer *b, const char *text, size_t bytes);
void buffer_put_base64(struct buffer *b, const void *data, size_t bytes);
void buffer_put_varint(struct buffer *b, uint64_t n);
/* A field of protobuf that has a length. With data NULL, the caller adds the bytes. */
void buffer_put_field(struct buffer *b, uint32_t number, const void *data, size_t bytes);

/* The bytes with a NUL behind them, until the next change; "" without memory. */
const char *buffer_text(struct buffer *b);
/* Empties it, forgets a failure, and gives much memory back. */
void buffer_reset(struct buffer *b);
void buffer_fini(struct buffer *b);

#endif
