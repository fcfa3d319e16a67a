/*
 * superseded.h - finds the earlier revisions of stored bars. Bars with the same source, symbol,
 * venue, time and length are revisions of one bar, and only the last one in the log stands.
 *
 * Thread:  any.
 * Memory:  some 300 bytes for each symbol and source with bars, and that of changes.h.
 * Errors:  as query.h and changes_drop().
 */
#ifndef SLUICE_STORE_BARS_SUPERSEDED_H
#define SLUICE_STORE_BARS_SUPERSEDED_H

#include "query/bars/changes.h"

/* Drops the earlier revisions in the query's range, symbols and sources, whatever its pattern. Adds
 * its work to *result, and returns 0, 1 if it has ended late or full, or an error. */
int superseded_drop(struct parts *p, const struct query *q, struct query_result *result,
                    struct changes *c);

#endif
