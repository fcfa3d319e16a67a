/*
 * orders.h - adds up open orders to the levels of a book, for ITCH and for Databento's mbo.
 *
 * An order's slot has the key of its level and counts its shares. A level's slot has its shares and
 * counts its orders. The caller makes a level's key of its price and side.
 *
 * Thread:  one owner.
 * Memory:  grows with the most orders that were open at once.
 */
#ifndef SLUICE_IMPORT_ORDERS_H
#define SLUICE_IMPORT_ORDERS_H

#include "import/slots.h"

struct orders {
    struct slots by_id, levels;
};

/* A level after a change. */
struct orders_level {
    uint64_t key, size;
    uint32_t orders;
};

/* Returns false without memory. orders_fini() is due in any case. */
static inline bool orders_init(struct orders *o)
{
    *o = (struct orders){ 0 };
    return slots_grow(&o->by_id) && slots_grow(&o->levels);
}

static inline void orders_fini(struct orders *o)
{
    free(o->by_id.at);
    free(o->levels.at);
    *o = (struct orders){ 0 };
}

/* Returns NULL, or the end of a sentence that says why the order is not added. */
__attribute__((always_inline)) static inline const char *
orders_add(struct orders *o, uint64_t id, uint64_t key, uint32_t shares, struct orders_level *ret)
{
    struct slot *order = shares > 0 ? slots_get(&o->by_id, id) : NULL, *level;

    if (order == NULL || order->count != 0)
        return shares == 0 ? "has no shares" : order ? "is added twice" : "finds no memory";
    level = slots_get(&o->levels, key);
    if (level == NULL) {
        slots_remove(&o->by_id, order);
        return "finds no memory";
    }
    order->value = key;
    order->count = shares;
    level->value += shares;
    *ret = (struct orders_level){ key, level->value, ++level->count };
    return NULL;
}

/* Takes shares from an open order, which has at least so many. */
__attribute__((always_inline)) static inline struct orders_level
orders_reduce(struct orders *o, struct slot *order, uint32_t shares)
{
    struct slot *level = slots_find(&o->levels, order->value);

    order->count -= shares;
    level->value -= shares;
    level->count -= order->count == 0;
    const struct orders_level left = { level->key, level->value, level->count };

    if (order->count == 0)
        slots_remove(&o->by_id, order);
    if (level->count == 0)
        slots_remove(&o->levels, level);
    return left;
}

#endif
