/*
 * wire_copy.h - writes a message from the fields of others. The caller provides the room.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_BASE_PROTOBUF_WIRE_COPY_H
#define SLUICE_BASE_PROTOBUF_WIRE_COPY_H

#include <string.h>

#include "base/protobuf/wire.h"

/* Copies the fields of a message whose bits are set. Bit 0 stands for those from 32 on. */
static inline uint8_t *wire_copy_fields(uint8_t *to, struct wire w, uint32_t bits)
{
    uint32_t field;
    unsigned type;

    for (const uint8_t *from = w.at;
         wire_left(&w) > 0 && wire_tag(&w, &field, &type) && wire_skip(&w, type); from = w.at) {
        if (bits >> (field < 32 ? field : 0) & 1)
            to = mempcpy(to, from, (size_t)(w.at - from));
    }
    return to;
}

/* Writes a text or a nested message, unless it is empty. */
static inline uint8_t *wire_copy_bytes(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    assert(field >= 1 && field < 16);
    if (bytes == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return mempcpy(wire_put_varint(to, bytes), data, bytes);
}

#endif
