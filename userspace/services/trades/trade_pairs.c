/*
 * trade_pairs.c - see trade_pairs.h.
 */
#include "trades/trade_pairs.h"

#include <assert.h>
#include <sys/param.h>

void trade_pairs_add(struct trade_pairs *all, const struct trade_digest *d)
{
    assert(all->room > 0);
    all->paired[all->n % all->room] = *d;
    all->n++;
}

bool trade_pairs_take(struct trade_pairs *all, const struct trade_digest *d, unsigned stored)
{
    unsigned paired = 0;

    for (size_t i = all->n - MIN(all->n, all->room); i < all->n && paired < stored; i++) {
        const struct trade_digest *p = &all->paired[i % all->room];

        if (p->ms != d->ms || p->value != d->value || p->side != d->side)
            continue;
        if (p->key == d->key)
            return true;
        paired++;
    }
    if (paired == stored) /* T6: no stored trade gets a second partner */
        return false;
    trade_pairs_add(all, d);
    return true;
}
