/*
 * slots.h - a hash table for open orders, price levels and symbols. It probes linearly, and a
 * removal leaves no mark, so its size depends only on how much it has held at once.
 */
#ifndef SLUICE_IMPORT_SLOTS_H
#define SLUICE_IMPORT_SLOTS_H

#include <stdint.h>

#include "base/alloc.h"

#define SLOTS_BITS_MAX 27u

struct __attribute__((packed, aligned(4))) slot {
    uint64_t key, value;
    uint32_t count; /* 0: the slot is free */
};

struct slots {
    struct slot *at;
    size_t used, mask;
    unsigned bits;
};

static inline size_t slots_home(const struct slots *s, uint64_t key)
{
    return (key ^ key >> 29) * 0x9e3779b97f4a7c15u >> (64 - s->bits);
}

__attribute__((always_inline)) static inline void slots_prefetch(const struct slots *s,
                                                                 uint64_t key)
{
    __builtin_prefetch(s->at + slots_home(s, key));
    __builtin_prefetch((const char *)(s->at + slots_home(s, key)) + 64);
}

/* The key's slot, or the free one where it belongs. */
static inline struct slot *slots_find(const struct slots *s, uint64_t key)
{
    size_t i = slots_home(s, key);

    while (s->at[i].count != 0 && s->at[i].key != key)
        i = (i + 1) & s->mask;
    return &s->at[i];
}

/* Doubles the table, or makes the first one. */
[[nodiscard]] static inline bool slots_grow(struct slots *s)
{
    struct slots more = { .used = s->used, .bits = s->bits > 0 ? s->bits + 1 : 4 };

    more.mask = ((size_t)1 << more.bits) - 1;
    more.at = more.bits <= SLOTS_BITS_MAX ? alloc_large(sizeof *more.at << more.bits) : NULL;
    if (more.at == NULL)
        return false;
    memset(more.at, 0, sizeof *more.at << more.bits);
    for (size_t i = 0; s->at != NULL && i <= s->mask; i++) {
        if (s->at[i].count != 0)
            *slots_find(&more, s->at[i].key) = s->at[i];
    }
    free(s->at);
    *s = more;
    return true;
}

/* Finds or adds the key. The caller gives a new slot its count. Returns NULL without room. */
static inline struct slot *slots_get(struct slots *s, uint64_t key)
{
    struct slot *slot = s->used <= s->mask / 2 || slots_grow(s) ? slots_find(s, key) : NULL;

    if (slot != NULL && slot->count == 0) {
        *slot = (struct slot){ .key = key };
        s->used++;
    }
    return slot;
}

static inline void slots_remove(struct slots *s, const struct slot *slot)
{
    size_t hole = (size_t)(slot - s->at);

    for (size_t i = (hole + 1) & s->mask; s->at[i].count != 0; i = (i + 1) & s->mask) {
        if (((i - slots_home(s, s->at[i].key)) & s->mask) >= ((i - hole) & s->mask)) {
            s->at[hole] = s->at[i];
            hole = i;
        }
    }
    s->at[hole].count = 0;
    s->used--;
}

#endif
