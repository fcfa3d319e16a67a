/*
 * balance.c - see balance.h.
 */
#include "serve/subscribe/balance.h"

#include <assert.h>

/* Finds or adds a member's part. Returns NULL if there are already as many parts as shares. */
static struct balance_part *part_of(struct balance *b, uint64_t session)
{
    for (uint32_t i = 0; i < b->parts; i++) {
        if (b->part[i].session == session)
            return &b->part[i];
    }
    if (b->parts == b->first->shares)
        return NULL;
    b->part[b->parts].session = session;
    return &b->part[b->parts++];
}

static void give(struct balance *b, uint32_t share, struct balance_part *to)
{
    assert(to != NULL);
    b->owner[share] = to->session;
    to->shares++;
}

void balance_init(struct balance *b, const sluice_v1_NamedPosition *first)
{
    *b = (struct balance){ .first = first };
    for (uint32_t k = 0; k < first->shares; k++) {
        const uint64_t session = first[k].wanted_by ?: share_member(&first[k]);

        if (session != 0)
            give(b, k, part_of(b, session));
    }
}

void balance_add(struct balance *b, uint64_t session) { (void)part_of(b, session); }

/* Sessions break ties, so that all nodes choose alike. */
static bool is_smaller(const struct balance_part *a, const struct balance_part *b)
{
    return a->shares < b->shares || (a->shares == b->shares && a->session < b->session);
}

static struct balance_part *smallest(struct balance *b)
{
    struct balance_part *found = b->part;

    for (uint32_t i = 1; i < b->parts; i++)
        found = is_smaller(&b->part[i], found) ? &b->part[i] : found;
    return found;
}

static struct balance_part *largest(struct balance *b)
{
    struct balance_part *found = b->part;

    for (uint32_t i = 1; i < b->parts; i++)
        found = is_smaller(found, &b->part[i]) ? &b->part[i] : found;
    return found;
}

/* Chooses the share that an owner gives away. A share that the owner does not hold yet is best,
 * because the owner can then keep its assignment. */
static uint32_t share_to_move(const struct balance *b, uint64_t session)
{
    uint32_t found = POSITIONS_SHARES_MAX;

    for (uint32_t k = 0; k < b->first->shares; k++) {
        if (b->owner[k] != session)
            continue;
        found = k;
        if (share_member(&b->first[k]) != session)
            break;
    }
    assert(found < b->first->shares);
    return found;
}

void balance_divide(struct balance *b)
{
    if (b->parts == 0)
        return;
    for (uint32_t k = 0; k < b->first->shares; k++) {
        if (b->owner[k] == 0 && !share_is_fixed(&b->first[k]))
            give(b, k, smallest(b));
    }
    while (largest(b)->shares >= smallest(b)->shares + 2) {
        struct balance_part *from = largest(b);

        give(b, share_to_move(b, from->session), smallest(b));
        from->shares--;
    }
}
