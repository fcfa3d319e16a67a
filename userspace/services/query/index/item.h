/*
 * item.h - what is kept of an event while its index is built.
 */
#ifndef SLUICE_STORE_INDEX_ITEM_H
#define SLUICE_STORE_INDEX_ITEM_H

#include <stdint.h>

#define ITEMS_AHEAD 32

struct item {
    uint64_t time_ns, place;
    uint32_t symbol, kind; /* numbers by first appearance */
    uint32_t copy;
    bool is_trade : 1;   /* the rest is 0 for other events */
    bool is_special : 1; /* this and venue: see format/traits.h */
    uint8_t venue;
    uint8_t price_scale, size_scale;
    int64_t price;
    uint64_t size, sequence;
};

/* Asks for the memory of an item that a pass will soon reach. It may be past the array's end. */
static inline void item_prefetch_later(const struct item *item)
{
    __builtin_prefetch((const void *)((uintptr_t)item + ITEMS_AHEAD * sizeof *item));
}

#endif
