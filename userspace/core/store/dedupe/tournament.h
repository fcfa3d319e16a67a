/*
 * tournament.h - finds the least entry among many cursors, for merges and passes.
 *
 * It is a tree of losers (Knuth, The Art of Computer Programming, 5.4.1). Each inner node has the
 * cursor that lost there, so moving the winner costs one comparison for each level. A node is one
 * word: the upper bits of the cursor's key, and the cursor's number in the lower bits. Keys are
 * random, so those bits nearly always decide, and no branch depends on their order.
 *
 * Thread:  one owner.
 * Memory:  the caller's; it borrows the cursors.
 */
#ifndef SLUICE_STORE_DEDUPE_TOURNAMENT_H
#define SLUICE_STORE_DEDUPE_TOURNAMENT_H

#include "store/dedupe/run.h"

#define TOURNAMENT_CURSORS_MAX 1024u /* a power of two */

/* Among entries that are equal in this order, that of the first cursor wins. */
enum tournament_order { TOURNAMENT_BY_KEY, TOURNAMENT_BY_KEY_AND_TIME };

struct tournament {
    struct run_cursor *cursor;
    uint32_t cursors;
    enum tournament_order order;
    /* Node 0 is the winner. Node i has the children 2i and 2i + 1, and cursor c is the leaf
     * cursors + c, which is not stored. */
    uint64_t node[TOURNAMENT_CURSORS_MAX];
};

/* Each cursor has an entry, or has ended. */
void tournament_init(struct tournament *t, struct run_cursor *cursor, uint32_t cursors,
                     enum tournament_order order);

/* Compares the whole entries of two nodes' cursors. */
bool tournament_wins_tie(const struct tournament *t, uint64_t node, uint64_t other);

/* The number of the cursor with the least entry. It has ended only if all have. */
static inline uint32_t tournament_winner(const struct tournament *t)
{
    return t->node[0] % TOURNAMENT_CURSORS_MAX;
}

static inline uint64_t tournament_leaf(const struct tournament *t, uint32_t number)
{
    const struct run_cursor *c = &t->cursor[number];
    const uint64_t lo = c->ended ? UINT64_MAX : c->entry.key.lo;

    return lo - lo % TOURNAMENT_CURSORS_MAX + number;
}

/* Leaves the loser of the two in the node `at`, and returns the winner. */
static inline uint64_t tournament_play(struct tournament *t, uint32_t at, uint64_t a, uint64_t b)
{
    uint64_t winner = a < b ? a : b;

    if (__builtin_expect((a ^ b) < TOURNAMENT_CURSORS_MAX, false))
        winner = tournament_wins_tie(t, a, b) ? a : b;
    t->node[at] = a ^ b ^ winner;
    return winner;
}

/* Moves the winner's cursor, and finds the next winner. Returns as run_cursor_next(). */
static inline int tournament_next(struct tournament *t)
{
    const uint32_t moved = tournament_winner(t);
    const int e = run_cursor_next(&t->cursor[moved]);
    uint64_t winner = tournament_leaf(t, moved);

    for (uint32_t at = (t->cursors + moved) / 2; at > 0; at /= 2)
        winner = tournament_play(t, at, winner, t->node[at]);
    t->node[0] = winner;
    return e;
}

#endif
