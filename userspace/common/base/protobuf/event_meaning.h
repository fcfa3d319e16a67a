/*
 * event_meaning.h - what the bytes of an event say, whichever way they are written.
 *
 * Protobuf has many spellings for one message: fields and the entries of a map in any order,
 * defaults written out or left out, numbers with more bytes than they need; and a price of 187.50
 * is 18750 at scale 2 and 1875 at scale 1. An event that is read here becomes a sorted list of its
 * values, in which all of these are equal. The bytes of an event say nothing else, so two events
 * with equal lists are one event.
 *
 *   the same     order of fields and of attributes; prices and sizes of equal value at other
 *                scales; scalars that are 0 or empty, and absent ones; varints of any length
 *                in `extra`, all that json_same.h takes for the same; any two timestamps that
 *                Sluice has assigned
 *   not the same any other value; other levels, or the same ones in another order; a detail that is
 *                there, though empty, and none
 *   not known    a field that this release does not know counts with its number, type and value, in
 *                any order; what is inside it, byte by byte. So does an attribute that has one.
 *   left out     enrichment: it is Sluice's, not the sender's
 *
 * Thread:  any; no state.
 * Memory:  the caller's, 56 bytes for each field, touched as they are needed; borrows the event.
 *          qsort() may allocate, where there are many fields.
 * Errors:  -EBADMSG for what decode does not admit either.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_MEANING_H
#define SLUICE_BASE_PROTOBUF_EVENT_MEANING_H

#include <stddef.h>
#include <stdint.h>

#include "base/protobuf/event_extra.h"

#define EVENT_MEANING_BYTES_MAX 65535u /* of an event: as block_desc has it */

/* A run of bytes in the event. */
struct meaning_text {
    const uint8_t *data; /* NULL when bytes is 0 */
    uint32_t bytes;
};

struct meaning_value {
    uint64_t path;   /* of which field, in which message */
    uint64_t number; /* varint or fixed; a price or size without its trailing zeros */
    uint32_t scale;  /* and how many decimals that has then */
    struct meaning_text key, text;
};

struct event_meaning {
    struct meaning_text source, id;
    struct event_extra extra; /* its JSON is not on the list */
    bool has_extra;           /* else any bytes there are an unknown field */
    bool is_bar;              /* the same for the field of a bar */
    uint32_t n;
    struct meaning_value value[EVENT_MEANING_BYTES_MAX / 2]; /* a field takes two bytes at least */
};

/* Returns 0, or -EBADMSG. */
int event_meaning_read(struct event_meaning *ret, const void *event, size_t bytes);

enum event_likeness {
    EVENT_SAME,        /* one event */
    EVENT_OTHER,       /* another one under the same source and id */
    EVENT_OF_OTHER_ID, /* source or id differ: it has nothing to do with this one */
};
enum event_likeness event_meaning_compare(const struct event_meaning *a,
                                          const struct event_meaning *b);

/* A digest of an event that depends neither on the scales of its prices and sizes nor on the order
 * of its fields. It needs no list, but takes `extra` and written defaults byte by byte. */
uint64_t event_meaning_digest(const void *event, size_t bytes);
/* The same for the contents of the event's field with this number, such as a bar. */
uint64_t event_meaning_detail_digest(uint32_t number, const void *detail, size_t bytes);

#endif
