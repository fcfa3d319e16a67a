/*
 * copies.h - the short events of a segment, kept while its index is made (copy.h).
 *
 * Thread:  one owner.
 * Memory:  the events with 16 to 23 bytes each, in pieces, so that nothing moves when more come.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_COPIES_H
#define SLUICE_STORE_INDEX_FORMAT_COPIES_H

#include "cluster/log/block.h"
#include "query/index/format/copy.h"
#include "query/index/format/fields.h"

#define COPIES_PIECE_BYTES (2u << 20)

struct copies {
    uint8_t **piece;
    uint32_t n, have, room;
    uint32_t used; /* bytes of the last one */
};

void copies_fini(struct copies *c);
void copies_clear(struct copies *c); /* keeps the memory for new copies */

/* Adds an event. Returns the copy's number, 0 if the event is too long for a copy, or -ENOMEM. */
int64_t copies_add(struct copies *c, const struct block_desc *desc, const uint8_t *event,
                   const struct index_fields *f, uint32_t kind, uint8_t score);
/* The same for an event that has a copy elsewhere, or none (NULL). */
int64_t copies_duplicate(struct copies *c, const struct copy *other, uint32_t kind);

static inline size_t copies_bytes(const struct copies *c)
{
    return c->n * (size_t)COPIES_PIECE_BYTES;
}

/* Returns NULL for number 0. */
static inline const struct copy *copies_get(const struct copies *c, uint32_t number)
{
    const uint32_t per_piece = COPIES_PIECE_BYTES / 8;

    return number == 0 ? NULL
                       : (const struct copy *)(c->piece[number / per_piece] +
                                               number % per_piece * (size_t)8);
}

/* Asks for the first bytes of a copy, which are mostly all. */
static inline void copies_prefetch(const struct copies *c, uint32_t number)
{
    const uintptr_t at = (uintptr_t)copies_get(c, number);

    for (unsigned i = 0; at != 0 && i < 3; i++)
        __builtin_prefetch((const void *)(at + 64 * i));
}

#endif
