/*
 * symbols.c - see symbols.h.
 */
#include "query/engine/symbols.h"

#include <assert.h>
#include <string.h>
#include <xxhash.h>

static_assert(QUERY_NAMES_MAX == WATCH_LIST_SHORT_MAX, "a query has room for those of a request");

void query_watch(struct query *q, const struct watch_list *w)
{
    assert(w->n > 0);
    q->watch = w;
    q->symbols = w->n;
    if (!query_has_watch_list(q))
        memcpy(q->symbol, w->at, w->n * sizeof *w->at);
}

bool query_wants_symbol(const struct query *q, const void *text, size_t bytes)
{
    if (query_has_watch_list(q))
        return watch_list_has(q->watch, text, bytes);
    for (unsigned i = 0; i < q->symbols; i++)
        if (strlen(q->symbol[i].text) == bytes &&
            (bytes == 0 || memcmp(q->symbol[i].text, text, bytes) == 0))
            return true;
    return q->symbols == 0;
}

uint64_t query_names_hash(const struct query_name *name, unsigned n)
{
    uint64_t hash = 0;

    for (unsigned i = 0; i < n; i++)
        hash = XXH3_64bits_withSeed(name[i].text, strlen(name[i].text) + 1, hash);
    return hash;
}

/* A watch list and the rows have the same order, so one pass over both finds those in common.
 * w NULL: all rows are wanted. */
static int walk_rows(const struct watch_list *w, const struct index *x, query_row_fn *each,
                     void *arg)
{
    struct index_symbol symbol;
    struct index_cache cache;
    uint32_t row = 1, at = 0;
    int e = w != NULL ? index_seek_symbol(x, w->at->text, &row) : 0;

    cache.number = 0;
    for (; e == 0 && (w == NULL || at < w->n) && row <= x->header.symbols; row++) {
        e = index_get_symbol_next(x, &cache, row, &symbol);
        if (e < 0)
            return e;
        while (w != NULL && at < w->n &&
               memcmp(w->at[at].text, symbol.name, sizeof symbol.name) < 0)
            at++;
        if (w == NULL || (at < w->n && strlen(w->at[at].text) == symbol.name_bytes &&
                          memcmp(w->at[at].text, symbol.name, symbol.name_bytes) == 0))
            e = each(arg, row, &symbol);
    }
    return e;
}

int query_symbol_rows(const struct query *q, const struct index *x, query_row_fn *each, void *arg)
{
    int e = 0;

    if (q->symbols == 0 || query_has_watch_list(q))
        return walk_rows(q->symbols > 0 ? q->watch : NULL, x, each, arg);
    for (unsigned i = 0; e == 0 && i < q->symbols; i++) {
        struct index_symbol symbol;
        uint32_t row;

        e = index_find_symbol(x, q->symbol[i].text, strlen(q->symbol[i].text), &row, &symbol);
        e = e == 1 ? each(arg, row, &symbol) : e;
    }
    return e;
}

int query_rows(const struct query *q, const struct index *x, query_row_fn *each, void *arg)
{
    const struct index_symbol all = { .events = (uint32_t)x->header.events };

    return q->symbols == 0 ? each(arg, INDEX_ALL, &all) : query_symbol_rows(q, x, each, arg);
}

static int is_a_row(void *arg, uint32_t row, const struct index_symbol *symbol) { return 1; }

int query_has_row(const struct query *q, const struct index *x)
{
    return query_rows(q, x, is_a_row, NULL);
}

static int add_stripes(void *bits, uint32_t row, const struct index_symbol *symbol)
{
    *(uint64_t *)bits |= symbol->stripes;
    return 0;
}

int query_stripes(const struct query *q, const struct index *x, uint64_t *ret)
{
    const bool wants_all = q->symbols == 0 || query_has_watch_list(q);

    *ret = wants_all ? UINT64_MAX : 0;
    return wants_all ? 0 : query_rows(q, x, add_stripes, ret);
}
