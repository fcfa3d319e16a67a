/*
 * tournament.c - see tournament.h.
 */
#include "store/dedupe/tournament.h"

#include <assert.h>

bool tournament_wins_tie(const struct tournament *t, uint64_t node, uint64_t other)
{
    const struct run_cursor *a = &t->cursor[node % TOURNAMENT_CURSORS_MAX];
    const struct run_cursor *b = &t->cursor[other % TOURNAMENT_CURSORS_MAX];
    int order;

    if (a->ended || b->ended)
        return b->ended;
    order = t->order == TOURNAMENT_BY_KEY ? key_compare(&a->entry.key, &b->entry.key)
                                          : entry_compare(&a->entry, &b->entry);
    return order != 0 ? order < 0 : a < b;
}

/* Plays all games below a node, and returns their winner. */
static uint64_t play_below(struct tournament *t, uint32_t at)
{
    uint64_t left, right;

    if (at >= t->cursors)
        return tournament_leaf(t, at - t->cursors);
    left = play_below(t, 2 * at);
    right = play_below(t, 2 * at + 1);
    return tournament_play(t, at, left, right);
}

void tournament_init(struct tournament *t, struct run_cursor *cursor, uint32_t cursors,
                     enum tournament_order order)
{
    assert(cursors > 0 && cursors <= TOURNAMENT_CURSORS_MAX);
    t->cursor = cursor;
    t->cursors = cursors;
    t->order = order;
    t->node[0] = play_below(t, 1);
}
