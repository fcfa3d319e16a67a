/*
 * symbols.h - the symbols that a query names: a few in the query itself, or a watch list beside it.
 * Readers use these functions, and so need not know which. Setting query.symbols to at most
 * QUERY_NAMES_MAX narrows a copy of any query to those in query.symbol.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_QUERY_SYMBOLS_H
#define SLUICE_STORE_QUERY_SYMBOLS_H

#include "query/engine/query.h"

static inline bool query_has_watch_list(const struct query *q)
{
    return q->symbols > QUERY_NAMES_MAX;
}

/* There are q->symbols of them. */
static inline const struct query_name *query_symbols(const struct query *q)
{
    return query_has_watch_list(q) ? q->watch->at : q->symbol;
}

/* Lets the query name the symbols of a sorted list, which it borrows. */
void query_watch(struct query *q, const struct watch_list *w);

/* True also if the query names no symbols. */
bool query_wants_symbol(const struct query *q, const void *text, size_t bytes);

/* For the keys of cached results. */
uint64_t query_names_hash(const struct query_name *name, unsigned n);

typedef int query_row_fn(void *arg, uint32_t row, const struct index_symbol *symbol);

/* Calls each() for every symbol of the index that the query wants. Returns the first result of
 * each() that is not 0, or the index's error. */
int query_symbol_rows(const struct query *q, const struct index *x, query_row_fn *each, void *arg);
/* The same, but if the query names no symbols, each() only gets the row INDEX_ALL. */
int query_rows(const struct query *q, const struct index *x, query_row_fn *each, void *arg);

/* Has the index any such row? Returns 1, 0 or an error. */
int query_has_row(const struct query *q, const struct index *x);

/* Gives the index_stripe_bit() of the index's stripes that may have the query's symbols. For a
 * watch list those are all, because looking its symbols up would take longer than it saves. */
int query_stripes(const struct query *q, const struct index *x, uint64_t *ret);

#endif
