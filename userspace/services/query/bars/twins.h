/*
 * twins.h - compares the trades of rivals and neighbours (feeds.h). Two trades that are provably
 * one are twins, and count once. The others count only if their feeds follow one another, and
 * neither has an echo of the other: a trade that differs only in its time (docs/design/bars.md).
 *
 * Thread:  that of the query.
 * Memory:  128 bytes for each trade of the last FEEDS_NEAR_NS, of at most QUERY_GROUPS_MAX;
 *          and 2 MiB.
 * Errors:  -EINVAL with a sentence if trades might count twice; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_TWINS_H
#define SLUICE_STORE_BARS_TWINS_H

#include "query/bars/making.h"

struct twins;

/* After feeds_contest(). Returns NULL without memory. */
struct twins *twins_open(struct making *m);
void twins_close(struct twins *t); /* safe on NULL */

/* Takes the next trade in the order of time. trade: its values, or NULL if it is cancelled. bar_ns:
 * the time of its bar. Returns 1, 0 if a twin came before it, or an error. */
int twins_take(struct twins *t, const struct detail *d, const struct trade *trade, uint64_t ns,
               uint64_t bar_ns);
/* Judges the trades that still wait for a twin. */
int twins_end(struct twins *t);

#endif
