/*
 * row_kinds.h - tells from an index's kinds and counts what its one-minute bars do not say: the
 * sources, venues, currency and sale conditions of a symbol's trades.
 *
 * Thread:  that of the query.
 * Memory:  40 bytes for each kind of the index.
 * Errors:  those of index.h and making_conditions().
 */
#ifndef SLUICE_STORE_BARS_ROW_KINDS_H
#define SLUICE_STORE_BARS_ROW_KINDS_H

#include "query/bars/making.h"

struct row_kind;

/* It begins as zeros. */
struct row_kinds {
    struct making *making;
    const struct opened *part;
    uint64_t from_ns, to_ns;
    struct row_kind *at; /* for each kind of the index */
    uint32_t *present;   /* the wanted kinds of the row that was read last */
    uint32_t room, present_room, n;
    uint32_t currency;       /* of the last wanted kind */
    bool has_two_currencies; /* in all rows together; none counts as one */
    bool needs_look;         /* the kinds alone do not show that the bars of all rows will do */
};

void row_kinds_fini(struct row_kinds *k);

/* Begins with this time of a part whose index has traits. */
int row_kinds_open(struct row_kinds *k, struct making *m, const struct opened *o, uint64_t from_ns,
                   uint64_t to_ns);
/* Says whether the bars of all wanted rows answer the query. */
int row_kinds_suffice(struct row_kinds *k, bool *ret);

/* Chooses the row for row_kinds_currency(). */
int row_kinds_choose(struct row_kinds *k, uint32_t row);
/* The code of the currency in this minute. */
uint32_t row_kinds_currency(const struct row_kinds *k, uint64_t minute);

#endif
