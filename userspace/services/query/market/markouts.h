/*
 * markouts.h - finds the quotes of a left side at several offsets from its times
 * (docs/design/columns.md#markouts).
 *
 * Thread:  one owner.
 * Memory:  48 bytes for each row and offset of a batch, and that of asof.h.
 * Errors:  as market_private.h; -ENOMSG: none of the query's sources has any quote.
 */
#ifndef SLUICE_QUERY_MARKET_MARKOUTS_H
#define SLUICE_QUERY_MARKET_MARKOUTS_H

#include "event/markout.h"
#include "query/market/asof.h"

/* It begins as zeros, and then gets markouts_init(). */
struct markouts {
    struct offsets offsets;
    struct markout *markout; /* the result: those of one key of the left side after the other */
    size_t markouts_room;

    struct asof asof;
    struct horizon *horizon; /* by the number of a source in asof.texts */
    uint32_t horizons;
    bool has_met_quotes;
};

int markouts_init(struct markouts *k, const sluice_v1_QueryRequest *request);
void markouts_fini(struct markouts *k);

/* Of a batch that may have so many keys for one offset. */
static inline uint32_t markouts_keys_max(const struct markouts *k, uint32_t keys_max)
{
    return 8 * keys_max / MAX(k->offsets.n, 8);
}

/* Finds the markouts of the keys and records in `left`, which may have any order. */
int markouts_join(struct markouts *k, const struct asof *left, struct market *m);

static inline const struct markout *markouts_of(const struct markouts *k, uint32_t key)
{
    return &k->markout[(size_t)key * k->offsets.n];
}

#endif
