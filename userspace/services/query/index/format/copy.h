/*
 * copy.h - short events as they are kept in the index, beside the place that they have in the log.
 *
 * A symbol's events are spread over the whole log, and reading each one there costs more than
 * everything else in a query. So the symbol's list has copies of them. An id that is a UUID as text
 * is stored as 16 bytes, and the timestamp is left out, because the list has it. The rest differs
 * little from an earlier event with the same layout, and only the difference is stored:
 *
 *   head     a varint. If it is even, there is no copy, and half of it is the event's kind.
 *            Otherwise it has the COPY_* flags of copy.c, and which of the last layouts is the base
 *   layout   if it is a new one: kind and bytes (varints), uuid_at, time_at, session_flags
 *   score    if it differs from that of the copy before
 *   words    unless the base had the same: a varint with a bit for each 8 bytes that differ from
 *            the base; bit 0 is for the last ones
 *   delta    receive_delta_ns - that of the copy before (zigzag)
 *   uuid     16 bytes, if it has one
 *   and for each word: a byte with a bit for each byte that differs, and those bytes
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_COPY_H
#define SLUICE_STORE_INDEX_FORMAT_COPY_H

#include <stddef.h>
#include <stdint.h>

#include "base/protobuf/wire.h"

#define COPY_BYTES_MAX 512u /* longer events are in the log only */
#define COPY_LAYOUTS   8u

#define UUID_BYTES      16u
#define UUID_TEXT_BYTES 36u

struct copy_layout {
    uint32_t kind;
    uint16_t bytes;  /* of word[] */
    uint8_t uuid_at; /* where the event has the UUID that word[] begins with; 0: nowhere */
    uint8_t time_at; /* where the event has its timestamp, which is 0 in word[]; 0: nowhere */
};

/* The members of an event_out, except for those that its record and its entry have. */
struct copy {
    struct copy_layout layout;
    uint32_t receive_delta_ns;
    uint8_t session_flags;
    uint8_t score;   /* the risk score, or RISK_UNKNOWN */
    uint64_t word[]; /* the last one is filled up with zeros */
};

/* Copies an event of at most COPY_BYTES_MAX bytes to ret, which must have room for it. id and time
 * lie in the event; time is NULL unless it points to the 8 bytes of the entry's time. */
void copy_make(struct copy *ret, const uint8_t *event, uint32_t bytes, const uint8_t *id,
               uint32_t id_bytes, const uint8_t *time);
/* Restores the event. `to` has room for COPY_EVENT_MAX. Returns the number of its bytes. */
uint32_t copy_event(const struct copy *c, uint64_t time_ns, uint8_t *to);
#define COPY_EVENT_MAX (COPY_BYTES_MAX + UUID_TEXT_BYTES)

/* The size of a copy in memory. */
static inline uint32_t copy_room(uint32_t bytes)
{
    return (uint32_t)sizeof(struct copy) + ((bytes + 7) & ~7u);
}

/* The earlier copies of a list in a page, which must stay where they are. It begins as zeros. */
struct copy_history {
    const struct copy *of_layout[COPY_LAYOUTS]; /* the last one of each */
    uint64_t words[COPY_LAYOUTS];
    const struct copy *last;
    uint32_t layouts; /* that have come; a new one replaces the oldest */
};

/* The most bytes that copy_pack() writes: the fields before the event, and a mask for each word. */
#define COPY_PACKED_MAX (COPY_BYTES_MAX + COPY_BYTES_MAX / 8 + 32u)

/* Writes a copy, and adds it to the history. c NULL: writes only the kind. Returns the end. */
uint8_t *copy_pack(uint8_t *to, const struct copy *c, uint32_t kind, struct copy_history *h);

/* Reads what copy_pack() has written. ret has room for copy_room(COPY_BYTES_MAX). If there is no
 * copy, it gets only the kind, and 0 bytes. Returns false if these bytes cannot be a copy. */
bool copy_unpack(struct wire *w, struct copy *ret, struct copy_history *h);

/* Passes over a copy in an index of version 2 or 3. */
bool copy_skip_old(struct wire *w);

#endif
