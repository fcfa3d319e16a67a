/*
 * frame_body.h - the memory in which subscription.c makes the body of an Events frame.
 *
 * Thread:  the subscription's.
 * Limits:  the caller checks the room.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_FRAME_BODY_H
#define SLUICE_SERVE_SUBSCRIBE_FRAME_BODY_H

#include <string.h>

#include "base/protobuf/wire.h"

struct body {
    uint8_t *at, *end;
    uint32_t events;
    uint64_t shares;  /* of a member's events, one bit each */
    bool has_skipped; /* it has passed an event that the group skips */
    bool has_spans;   /* of withdrawn events */
};

static inline void put_varint(struct body *b, uint64_t value)
{
    b->at = wire_put_varint(b->at, value);
}

static inline void put_tag(struct body *b, uint32_t tag, unsigned type)
{
    put_varint(b, tag << 3 | type);
}

static inline void put_text(struct body *b, uint32_t tag, const char *text)
{
    put_tag(b, tag, WIRE_LENGTH);
    put_varint(b, strlen(text));
    b->at = mempcpy(b->at, text, strlen(text));
}

#endif
