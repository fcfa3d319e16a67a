/*
 * levels.c - a hash table, so that a change costs the same however deep the book is. A level that
 * is gone keeps its slot until the table is full, since its price usually comes back.
 */
#include "query/market/levels.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"

#define SLOTS_MIN  32u
#define BEST_SPARE 32u /* so many of the best levels can go before all have to be sorted again */

void levels_fini(struct levels *l)
{
    free(l->slot);
    free(l->best);
    *l = (struct levels){ 0 };
}

static struct level *slot_of(const struct levels *l, __int128 price)
{
    const uint64_t golden = 0x9e3779b97f4a7c15ull;
    uint64_t hash = ((uint64_t)price ^ (uint64_t)(price >> 64) * golden) * golden;
    size_t at = ((hash ^ hash >> 32) * golden >> 32) & (l->slots - 1);

    while (l->slot[at].is_used && l->slot[at].price != price)
        at = (at + 1) & (l->slots - 1);
    return &l->slot[at];
}

static size_t count_levels(const struct levels *l)
{
    size_t n = 0;

    for (size_t i = 0; i < l->slots; i++)
        n += l->slot[i].size > 0;
    return n;
}

static int make_room(struct levels *l)
{
    struct levels next = { .slots = SLOTS_MIN, .used = count_levels(l) };

    if (next.used > LEVELS_MAX)
        return -EOVERFLOW;
    while (next.slots < 4 * next.used)
        next.slots *= 2;
    next.slot = calloc(next.slots, sizeof *next.slot);
    if (next.slot == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < l->slots; i++)
        if (l->slot[i].size > 0)
            *slot_of(&next, l->slot[i].price) = l->slot[i];
    free(l->slot);
    l->slot = next.slot;
    l->slots = next.slots;
    l->used = next.used;
    return 0;
}

static bool is_better(const struct levels *l, __int128 price, __int128 than)
{
    return l->are_bids ? price > than : price < than;
}

static void best_set(struct levels *l, const struct level *level)
{
    uint32_t at = 0;

    if (!l->has_only_best &&
        (l->best_n == 0 || is_better(l, l->best[l->best_n - 1].price, level->price)))
        return;
    while (at < l->best_n && is_better(l, l->best[at].price, level->price))
        at++;
    const bool was_there = at < l->best_n && l->best[at].price == level->price;
    const bool is_there = level->size > 0;

    if (was_there != is_there)
        memmove(&l->best[at + is_there], &l->best[at + was_there],
                (l->best_n - at - was_there) * sizeof *l->best);
    if (is_there)
        l->best[at] = *level;
    l->best_n = l->best_n + is_there - was_there;
    if (l->best_n == l->best_room) {
        l->best_n--;
        l->has_only_best = false;
    }
}

int levels_set(struct levels *l, const struct level *level)
{
    const int e = 2 * l->used >= l->slots ? make_room(l) : 0;
    struct level *slot;

    if (e < 0)
        return e;
    slot = slot_of(l, level->price);
    if (!slot->is_used && level->size == 0)
        return 0;
    l->used += !slot->is_used;
    *slot = *level;
    slot->is_used = true;
    if (l->best != NULL)
        best_set(l, level);
    return 0;
}

__int128 levels_size_of(const struct level *level)
{
    return (__int128)level->size * decimal_power(DECIMAL_SCALE_MAX - level->size_scale);
}

__int128 levels_size_at(const struct levels *l, __int128 price)
{
    return l->slots > 0 ? levels_size_of(slot_of(l, price)) : 0;
}

bool levels_are_equal(const struct levels *a, const struct levels *b)
{
    for (size_t i = 0; i < a->slots; i++) {
        const struct level *l = &a->slot[i];

        if (l->size > 0 && levels_size_of(l) != levels_size_at(b, l->price))
            return false;
    }
    return count_levels(a) == count_levels(b);
}

int levels_list(const struct levels *l, struct level **ret, size_t *ret_n)
{
    struct level *list = malloc((count_levels(l) + 1) * sizeof *list);
    size_t n = 0;

    if (list == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < l->slots; i++)
        if (l->slot[i].size > 0)
            list[n++] = l->slot[i];
    *ret = list;
    *ret_n = n;
    return 0;
}

static int lowest_first(const void *a, const void *b)
{
    const struct level *x = a, *y = b;

    return (x->price > y->price) - (x->price < y->price);
}

static int highest_first(const void *a, const void *b) { return lowest_first(b, a); }

void levels_sort(struct level *list, size_t n, bool are_bids)
{
    qsort(list, n, sizeof *list, are_bids ? highest_first : lowest_first);
}

int levels_best(struct levels *l, bool are_bids, uint32_t depth, const struct level **ret)
{
    struct level *all;
    size_t n;

    if (l->best_n < depth && !l->has_only_best) {
        l->best_room = depth + BEST_SPARE + 1;
        l->best = l->best ?: malloc(l->best_room * sizeof *l->best);
        if (l->best == NULL || levels_list(l, &all, &n) < 0)
            return -ENOMEM;
        levels_sort(all, n, are_bids);
        l->are_bids = are_bids;
        l->best_n = (uint32_t)MIN(n, l->best_room - 1);
        l->has_only_best = l->best_n == n;
        memcpy(l->best, all, l->best_n * sizeof *all);
        free(all);
    }
    *ret = l->best;
    return (int)MIN(l->best_n, depth);
}
