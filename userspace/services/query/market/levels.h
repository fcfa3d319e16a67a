/*
 * levels.h - one side of an order book: its levels by price.
 *
 * Thread:  one owner.
 * Memory:  up to 400 bytes for a level. It begins as zeros.
 * Errors:  -ENOMEM; -EOVERFLOW: more than LEVELS_MAX.
 */
#ifndef SLUICE_STORE_MARKET_LEVELS_H
#define SLUICE_STORE_MARKET_LEVELS_H

#include <stddef.h>
#include <stdint.h>

#define LEVELS_MAX 250000u

struct level {
    __int128 price; /* of 10^-18 */
    uint64_t size;  /* 0: the level is gone */
    uint32_t orders;
    uint8_t size_scale;
    bool is_used; /* the slot of the table */
};

struct levels {
    struct level *slot;
    size_t slots, used; /* slots: 0 or a power of two */
    /* After levels_best(): the first levels of the side, in order, which levels_set() keeps up. */
    struct level *best;
    uint32_t best_n, best_room;
    bool are_bids, has_only_best; /* the side has no other levels */
};

void levels_fini(struct levels *l);

/* Adds the level, or replaces the one with its price. */
int levels_set(struct levels *l, const struct level *level);

/* Sizes are given in units of 10^-18. A price without a level has the size 0. */
__int128 levels_size_of(const struct level *level);
__int128 levels_size_at(const struct levels *l, __int128 price);
bool levels_are_equal(const struct levels *a, const struct levels *b);

/* Lists the levels that are not gone, in no order. The list is to be freed. */
int levels_list(const struct levels *l, struct level **ret, size_t *ret_n);
/* Sorts a list, the best level first. */
void levels_sort(struct level *list, size_t n, bool are_bids);
/* Lends the best levels until the next change. Returns their number, which is at most `depth`, or
 * -ENOMEM. With the same arguments, later calls rarely look at the other levels. */
int levels_best(struct levels *l, bool are_bids, uint32_t depth, const struct level **ret);

#endif
