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

/* The list and the rows have the same order, so one pass over both finds those in common. */
static int watched_rows(const struct watch_list *w, const struct index *x,
                        int (*each)(void *arg, uint32_t row), void *arg)
{
    const struct query_name *name = w->at, *end = w->at + w->n;
    struct index_symbol symbol;
    struct index_cache cache;
    uint32_t row = 1;
    int e = index_seek_symbol(x, name->text, &row);

    cache.number = 0;
    for (; e == 0 && name < end && row <= x->header.symbols; row++) {
        e = index_get_symbol_next(x, &cache, row, &symbol);
        if (e < 0)
            return e;
        while (name < end && memcmp(name->text, symbol.name, sizeof symbol.name) < 0)
            name++;
        if (name < end && strlen(name->text) == symbol.name_bytes &&
            memcmp(name->text, symbol.name, symbol.name_bytes) == 0)
            e = each(arg, row);
    }
    return e;
}

int query_rows(const struct query *q, const struct index *x, int (*each)(void *arg, uint32_t row),
               void *arg)
{
    int e = 0;

    if (q->symbols == 0)
        return each(arg, INDEX_ALL);
    if (query_has_watch_list(q))
        return watched_rows(q->watch, x, each, arg);
    for (unsigned i = 0; e == 0 && i < q->symbols; i++) {
        uint32_t row;

        e = index_find_symbol(x, q->symbol[i].text, strlen(q->symbol[i].text), &row);
        e = e == 1 ? each(arg, row) : e;
    }
    return e;
}

static int is_a_row(void *arg, uint32_t row) { return 1; }

int query_has_row(const struct query *q, const struct index *x)
{
    return query_rows(q, x, is_a_row, NULL);
}

struct found_stripes {
    const struct index *index;
    uint64_t bits;
};

static int add_stripes(void *found, uint32_t row)
{
    struct found_stripes *f = found;
    struct index_symbol symbol;
    const int e = index_get_symbol(f->index, row, &symbol);

    f->bits |= e == 0 ? symbol.stripes : 0;
    return e;
}

int query_stripes(const struct query *q, const struct index *x, uint64_t *ret)
{
    const bool wants_all = q->symbols == 0 || query_has_watch_list(q);
    struct found_stripes found = { .index = x, .bits = wants_all ? UINT64_MAX : 0 };
    const int e = wants_all ? 0 : query_rows(q, x, add_stripes, &found);

    if (e == 0)
        *ret = found.bits;
    return e;
}
