/*
 * shared_symbols.h - proves for most queries that none of their symbols has trades of two sources,
 * without opening an index (docs/design/bars.md#second-copies).
 *
 * Each part remembers whether its trades have one source. If a query's parts have several, a table
 * of the process learns the sources of each of their symbols. The table never forgets, and knows
 * symbols only by a hash. So it may call a symbol shared that is not, but never the reverse.
 *
 * Thread:  any, with a lock inside.
 * Memory:  up to 8 MiB for the process.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_BARS_SHARED_SYMBOLS_H
#define SLUICE_STORE_BARS_SHARED_SYMBOLS_H

#include "query/engine/query.h"

enum shared_symbols {
    SHARED_NONE,
    SHARED_LISTED, /* only those of shared_symbols_has() */
    SHARED_ANY,
};

/* Says which of the query's symbols may have trades of two sources and one venue in its range. */
int shared_symbols_find(struct parts *p, const struct query *q, struct query_result *result,
                        enum shared_symbols *ret);
bool shared_symbols_has(const void *symbol, size_t bytes);

#endif
