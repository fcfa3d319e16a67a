/*
 * wire.h - a strict cursor over protobuf's wire format.
 *
 * Stricter than protobuf asks for, so that what passes here passes in every library: no groups, no
 * field number 0 or above 2^29-1, no varint over 10 bytes or over 64 bits, no length past the end.
 *
 * Thread:  any; the cursor is the caller's.
 * Memory:  borrows the bytes; nothing is copied.
 * Errors:  false, and the cursor is of no more use.
 */
#ifndef SLUICE_BASE_PROTOBUF_WIRE_H
#define SLUICE_BASE_PROTOBUF_WIRE_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum wire_type { WIRE_VARINT = 0, WIRE_FIXED64 = 1, WIRE_LENGTH = 2, WIRE_FIXED32 = 5 };

struct wire {
    const uint8_t *at, *end;
};

static inline struct wire wire_init(const void *data, size_t bytes)
{
    assert(data != NULL || bytes == 0);
    /* NULL + 0 is not C's, so an empty input gets an address of its own. */
    const uint8_t *p = data != NULL ? data : (const uint8_t *)"";

    return (struct wire){ p, p + bytes };
}

static inline size_t wire_left(const struct wire *w) { return (size_t)(w->end - w->at); }

/* Takes and returns values, so that the caller's cursor can stay in registers. */
struct wire_number {
    uint64_t value;
    const uint8_t *end; /* NULL: it is no varint */
};
struct wire_number wire_varint_long(struct wire w);

/* Most varints of an event have one byte. */
static inline bool wire_varint(struct wire *w, uint64_t *ret)
{
    struct wire_number n;

    if (__builtin_expect(w->at < w->end && *w->at < 0x80, 1)) {
        *ret = *w->at++;
        return true;
    }
    n = wire_varint_long(*w);
    *ret = n.value;
    if (n.end == NULL)
        return false;
    w->at = n.end;
    return true;
}

/* Reads field number and wire type. */
static inline bool wire_tag(struct wire *w, uint32_t *ret_field, unsigned *ret_type)
{
    const uint8_t *from = w->at;
    uint64_t tag;

    if (__builtin_expect(w->at < w->end && *w->at < 0x80, 1))
        tag = *w->at++;
    else if (!wire_varint(w, &tag) || tag > UINT32_MAX || w->at - from > 5)
        return false;
    *ret_field = (uint32_t)(tag >> 3);
    *ret_type = tag & 7;
    return *ret_field != 0;
}

static inline bool wire_bytes(struct wire *w, const uint8_t **ret, uint32_t *ret_bytes)
{
    uint64_t n;

    if (!wire_varint(w, &n) || n > wire_left(w) || n > UINT32_MAX)
        return false;
    *ret = w->at;
    *ret_bytes = (uint32_t)n;
    w->at += n;
    return true;
}

static inline bool wire_fixed64(struct wire *w, uint64_t *ret)
{
    if (wire_left(w) < 8)
        return false;
    static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "protobuf's fixed64 is memcpy()");
    memcpy(ret, w->at, 8);
    w->at += 8;
    return true;
}

/* Passes over a field's value. False for groups too. */
static inline bool wire_skip(struct wire *w, unsigned type)
{
    uint64_t n = type == WIRE_FIXED64 ? 8 : 4;

    if (type == WIRE_VARINT)
        return wire_varint(w, &n);
    if (type == WIRE_LENGTH ? !wire_varint(w, &n) : type != WIRE_FIXED64 && type != WIRE_FIXED32)
        return false;
    if (n > wire_left(w) || n > UINT32_MAX)
        return false;
    w->at += n;
    return true;
}

/* Moves to the next length-delimited field, past all others. False at the end, too. */
static inline bool wire_next_bytes(struct wire *w, uint32_t *ret_field, const uint8_t **ret,
                                   uint32_t *ret_bytes)
{
    unsigned type;

    while (wire_left(w) > 0 && wire_tag(w, ret_field, &type)) {
        if (type == WIRE_LENGTH)
            return wire_bytes(w, ret, ret_bytes);
        if (!wire_skip(w, type))
            break;
    }
    return false;
}

/* Returns the content of the first length-delimited field with this number. The content is empty if
 * the message has no such field. */
static inline struct wire wire_find(struct wire message, uint32_t wanted)
{
    const uint8_t *data;
    uint32_t field, bytes;

    while (wire_next_bytes(&message, &field, &data, &bytes)) {
        if (field == wanted)
            return wire_init(data, bytes);
    }
    return wire_init(NULL, 0);
}

/* Moves to the next varint field, past all others. False at the end, too. */
static inline bool wire_next_varint(struct wire *w, uint32_t *ret_field, uint64_t *ret)
{
    unsigned type;

    while (wire_left(w) > 0 && wire_tag(w, ret_field, &type)) {
        if (type == WIRE_VARINT)
            return wire_varint(w, ret);
        if (!wire_skip(w, type))
            break;
    }
    return false;
}

static inline int64_t wire_unzigzag(uint64_t v) { return (int64_t)(v >> 1) ^ -(int64_t)(v & 1); }

/* Writes v where there is room for it, and returns the address after it. */
static inline uint8_t *wire_put_varint(uint8_t *to, uint64_t v)
{
    for (; v >= 0x80; v >>= 7)
        *to++ = (uint8_t)(v | 0x80);
    *to++ = (uint8_t)v;
    return to;
}

/* These write a field with a number below 16, whose tag is one byte. As in proto3, a value of 0 is
 * left out. */
static inline uint8_t *wire_put_number(uint8_t *to, unsigned field, uint64_t value)
{
    assert(field >= 1 && field < 16);
    if (value == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_VARINT);
    return wire_put_varint(to, value);
}

static inline uint8_t *wire_put_fixed64(uint8_t *to, unsigned field, uint64_t value)
{
    assert(field >= 1 && field < 16);
    if (value == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_FIXED64);
    return mempcpy(to, &value, sizeof value);
}

/* Bytes that v takes as a varint. */
static inline uint32_t wire_varint_bytes(uint64_t v)
{
    return (uint32_t)(70 - __builtin_clzll(v | 1)) / 7;
}

#endif
