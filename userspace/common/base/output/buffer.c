/*
 * buffer.c - see buffer.h.
 */
#include "base/output/buffer.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "base/text.h"

#define KEPT_BYTES_MAX (1u << 20)

void *buffer_room(struct buffer *b, size_t bytes)
{
    size_t room = b->room > 0 ? b->room : 256;
    char *more;

    assert(b->bytes <= b->room);
    if (b->failed)
        return NULL;
    if (b->room - b->bytes > bytes)
        return b->at + b->bytes;
    while (room - b->bytes <= bytes)
        room *= 2;
    more = realloc(b->at, room);
    if (more == NULL) {
        b->failed = true;
        return NULL;
    }
    b->at = more;
    b->room = room;
    return more + b->bytes;
}

void buffer_put(struct buffer *b, const void *data, size_t bytes)
{
    char *to = bytes > 0 ? buffer_room(b, bytes) : NULL;

    if (to != NULL) {
        memcpy(to, data, bytes);
        b->bytes += bytes;
    }
}

void buffer_put_text(struct buffer *b, const char *text) { buffer_put(b, text, strlen(text)); }

void buffer_print(struct buffer *b, const char *format, ...)
{
    va_list args;
    size_t bytes;
    char *to;

    va_start(args, format);
    bytes = (size_t)vsnprintf(NULL, 0, format, args);
    va_end(args);
    to = buffer_room(b, bytes + 1);
    if (to == NULL)
        return;
    va_start(args, format);
    b->bytes += (size_t)vsnprintf(to, bytes + 1, format, args);
    va_end(args);
}

void buffer_put_json(struct buffer *b, const char *text, size_t bytes)
{
    char *to = buffer_room(b, 6 * bytes + 2);

    if (to != NULL)
        b->bytes += text_json_put(to, text, bytes);
}

void buffer_put_base64(struct buffer *b, const void *data, size_t bytes)
{
    char *to = buffer_room(b, text_base64_bytes(bytes));

    if (to != NULL)
        b->bytes += text_base64_put(to, data, bytes);
}

void buffer_put_varint(struct buffer *b, uint64_t n)
{
    uint8_t made[10];

    buffer_put(b, made, (size_t)(wire_put_varint(made, n) - made));
}

void buffer_put_field(struct buffer *b, uint32_t number, const void *data, size_t bytes)
{
    buffer_put_varint(b, number << 3 | WIRE_LENGTH);
    buffer_put_varint(b, bytes);
    if (data != NULL)
        buffer_put(b, data, bytes);
}

const char *buffer_text(struct buffer *b)
{
    char *end = buffer_room(b, 1);

    if (end == NULL)
        return "";
    *end = '\0';
    return b->at;
}

void buffer_reset(struct buffer *b)
{
    if (b->room > KEPT_BYTES_MAX)
        buffer_fini(b);
    b->bytes = 0;
    b->failed = false;
}

void buffer_fini(struct buffer *b)
{
    free(b->at);
    *b = (struct buffer){ 0 };
}
