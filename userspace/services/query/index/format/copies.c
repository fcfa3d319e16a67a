/*
 * copies.c - see copies.h. A copy's number is its place in units of 8 bytes. The first unit is
 * never used.
 */
#include "query/index/format/copies.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"

static_assert(alignof(struct copy) <= 8, "copies are aligned to 8");

void copies_fini(struct copies *c)
{
    for (uint32_t i = 0; i < c->have; i++)
        free(c->piece[i]);
    free(c->piece);
    *c = (struct copies){ 0 };
}

void copies_clear(struct copies *c) { c->n = c->used = 0; }

static int make_piece(struct copies *c)
{
    if (!ALLOC_GROW(c->piece, c->room, c->have + 1))
        return -ENOMEM;
    c->piece[c->have] = alloc_large(COPIES_PIECE_BYTES);
    if (c->piece[c->have] == NULL)
        return -ENOMEM;
    c->have++;
    return 0;
}

static int add_piece(struct copies *c)
{
    if (c->n == c->have && make_piece(c) < 0)
        return -ENOMEM;
    c->used = c->n++ == 0 ? 8 : 0;
    return 0;
}

/* Returns the place for a copy of at most so many bytes, or NULL without memory. */
static inline struct copy *reserve(struct copies *c, uint32_t bytes)
{
    struct copy *copy;

    if ((c->n == 0 || COPIES_PIECE_BYTES - c->used < copy_room(bytes)) && add_piece(c) < 0)
        return NULL;
    copy = (struct copy *)(c->piece[c->n - 1] + c->used);
    __builtin_prefetch((const void *)((uintptr_t)copy + 512), 1);
    __builtin_prefetch((const void *)((uintptr_t)copy + 576), 1);
    return copy;
}

/* Keeps the copy that was written to the reserved place, and returns its number. */
static inline int64_t keep(struct copies *c, const struct copy *copy)
{
    const uint32_t at = c->used;

    c->used += copy_room(copy->layout.bytes);
    return (int64_t)(((c->n - 1) * (uint64_t)COPIES_PIECE_BYTES + at) / 8);
}

int64_t copies_add(struct copies *c, const struct block_desc *desc, const uint8_t *event,
                   const struct index_fields *f, uint32_t kind, uint8_t score)
{
    const bool has_time = f->time != NULL && memcmp(f->time, &desc->timestamp_ns, 8) == 0;
    struct copy *copy;

    if (desc->bytes == 0 || desc->bytes > COPY_BYTES_MAX)
        return 0;
    copy = reserve(c, desc->bytes);
    if (copy == NULL)
        return -ENOMEM;
    copy->receive_delta_ns = desc->receive_delta_ns;
    copy->session_flags = desc->session_flags;
    copy->score = score;
    copy->layout.kind = kind;
    copy_make(copy, event, desc->bytes, f->id, f->id_bytes, has_time ? f->time : NULL);
    return keep(c, copy);
}

int64_t copies_duplicate(struct copies *c, const struct copy *other, uint32_t kind)
{
    struct copy *copy;

    if (other == NULL)
        return 0;
    copy = reserve(c, other->layout.bytes);
    if (copy == NULL)
        return -ENOMEM;
    memcpy(copy, other, copy_room(other->layout.bytes));
    copy->layout.kind = kind;
    return keep(c, copy);
}
