/*
 * amendments.h - finds the trades that were cancelled or corrected. docs/reference/market-data.md
 * states the rule.
 *
 * Thread:  any.
 * Memory:  some 450 bytes for each cancel or correction, of which there are at most AMENDMENTS_MAX.
 * Errors:  as query.h; -EMLINK: there are more.
 */
#ifndef SLUICE_STORE_BARS_AMENDMENTS_H
#define SLUICE_STORE_BARS_AMENDMENTS_H

#include "base/clock.h"
#include "query/bars/changes.h"

#define AMENDMENTS_MAX       1500000u
#define AMENDMENTS_WINDOW_NS (7 * 86400 * NS_PER_S) /* a trade is at most so much older */

/* Finds what has changed of the trades in the query's range, symbols and sources, by the cancels
 * and corrections that the log has up to q->last. Adds its work to *result, and returns 0, 1 if it
 * has ended late or full, or an error. */
int amendments_of(struct parts *p, const struct query *q, struct query_result *result,
                  struct changes *ret);

/* The same, but only by the cancels and corrections whose own time is in the range. */
int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret);

/* False: none of the query's trades is corrected. Unless it may read the amendments of local
 * segments, it takes each for a correction. */
bool amendments_may_correct(struct parts *p, const struct query *q, bool may_read);

#endif
