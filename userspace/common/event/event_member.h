/*
 * event_member.h - the table of an event's members, for the files of this folder that read fields
 * without a view.
 *
 * Thread:  any; the table is constant.
 */
#ifndef SLUICE_EVENT_EVENT_MEMBER_H
#define SLUICE_EVENT_EVENT_MEMBER_H

#include "event/event_view.h"

enum kind {
    KIND_TYPE,
    KIND_TEXT,
    KIND_ID,
    KIND_TIME,
    KIND_TRACE,
    KIND_PRICE,
    KIND_SIZE,
    KIND_COUNT, /* 0: not known */
    KIND_FLAG,
    KIND_SIDE,
    KIND_SESSION,
    KIND_LATENCY,
    KIND_SCORE, /* alone in a message, since 0 is a score, too */
    KIND_BODY,
    KIND_BODY_BASE64,
    KIND_RAW_BASE64,
    KIND_LEVELS,
    KIND_ATTRIBUTES,
    KIND_EXTRA,
    KIND_ENVELOPE,
    KIND_IS_WHOLE, /* this flag and the next are left out when they are false */
    KIND_TIME_ASSIGNED,
    KIND_SCHEMA_ERROR,
    KIND_FIELD, /* of a schema, in a column: no member has it */
};

/* A member stands in Event, in the enrichment, or in the details that have a number for it. */
struct member {
    const char *name;
    uint8_t name_bytes, kind;
    uint8_t top, enrichment;
    bool is_appended;
    uint8_t other; /* the member is left out if it and this field are both 0 */
    uint8_t trade, quote, orderbook, bar, custom;
};

const struct member *event_member_at(unsigned member);

/* A bit for each member that this event may have. The others need no call of event_value(). */
uint64_t event_possible_members(const struct event_view *v);

/* Does a field of the member have a vector, in those of trades or of quotes (event_vectors.h)? */
bool event_member_has_vector(const struct member *m, bool of_trade);

/* The field with the scale of the prices or the sizes in the detail with this tag. */
unsigned event_scale_field(uint32_t detail, bool of_price);

#define EVENT_ID_BYTES_MAX 64u
#define EVENT_ID_TEXT_MAX  (sizeof "hex:" + 2 * EVENT_ID_BYTES_MAX)

/* An id as it is, or else as hex:... in `made`. VALUE_NONE: it is too long for an id. */
struct value event_id_value(char made[EVENT_ID_TEXT_MAX], const uint8_t *id, size_t bytes);

#endif
