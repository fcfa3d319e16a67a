/*
 * event_type.h - reads and changes the type's number in a serialized sluice.v1.Event.
 *
 * Thread:  any.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_TYPE_H
#define SLUICE_BASE_PROTOBUF_EVENT_TYPE_H

#include <assert.h>

#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

/* The first byte of the field `type`, or NULL. Of a field that is there twice, the last counts. */
static inline const uint8_t *event_type_find(const void *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    const uint8_t *found = NULL;
    uint32_t field;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        const uint8_t *const value = w.at;

        if (!wire_skip(&w, type))
            break;
        if (field == sluice_v1_Event_type_tag && type == WIRE_VARINT)
            found = value;
    }
    return found;
}

/* Both are for stored events, whose types are below 128, and so are in the varint's first byte. */
static inline unsigned event_type_get(const void *event, size_t bytes)
{
    const uint8_t *const at = event_type_find(event, bytes);

    return at != NULL ? *at & 0x7fu : 0;
}

static inline void event_type_set(uint8_t *event, size_t bytes, unsigned type)
{
    const uint8_t *const at = event_type_find(event, bytes);

    assert(at != NULL && type < 0x80);
    event[at - event] = (uint8_t)((*at & 0x80u) | type);
}

#endif
