/*
 * unknown_symbols.c - see unknown_symbols.h. A symbol has all its bits in one word of the filter.
 */
#include "query/answer/unknown_symbols.h"

#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "query/engine/run.h"

#define FILTER_WORDS  (1u << 18)
#define SYMBOL_BITS   6
#define SEARCH_NS_MAX NS_PER_S

static _Atomic uint64_t filter[FILTER_WORDS];

struct search {
    const sluice_v1_QueryRequest *request;
    const struct watch_list *watch;
    uint32_t symbols, known; /* the first `known` ones are in the filter */
};

static _Atomic uint64_t *word_of(const char *symbol, size_t bytes, uint64_t *ret_bits)
{
    const uint64_t hash = XXH3_64bits(symbol, bytes);

    *ret_bits = 0;
    for (unsigned i = 0; i < SYMBOL_BITS; i++)
        *ret_bits |= 1ull << (hash >> 6 * i) % 64;
    return &filter[(hash >> 6 * SYMBOL_BITS) % FILTER_WORDS];
}

static const char *symbol_at(const struct search *s, uint32_t i)
{
    return s->watch->n > 0 ? s->watch->at[i].text : s->request->symbols[i];
}

/* The empty name stands for events without a symbol. */
static bool is_known(const char *symbol)
{
    uint64_t bits;
    const uint64_t word = *word_of(symbol, strlen(symbol), &bits);

    return (word & bits) == bits || *symbol == '\0';
}

static void skip_known(struct search *s)
{
    while (s->known < s->symbols && is_known(symbol_at(s, s->known)))
        s->known++;
}

static int learn_symbol(void *arg, uint32_t row, const struct index_symbol *symbol)
{
    uint64_t bits;
    _Atomic uint64_t *word = word_of(symbol->name, symbol->name_bytes, &bits);

    *word |= bits;
    return 0;
}

static int learn_part(struct run *r, struct part *part)
{
    struct part_list segments = { 0 };
    struct part_index x = { 0 };
    int e = run_look_at_clock(r);

    if (e == 0 && part->form == PART_SEGMENTS)
        e = run_list_segments(r, part, part->first, part->next, &segments);
    else if (e == 0 && part->events > 0)
        e = run_open_index(r, part, &x) ?: query_symbol_rows(r->query, x.index, learn_symbol, NULL);
    for (size_t i = 0; e == 0 && i < segments.n; i++)
        e = learn_part(r, segments.at[i]);
    if (e == 0)
        part->is_in_known_symbols = true;
    part_index_close(&x);
    parts_put(&segments);
    return e;
}

/* The parts of the request's range come first, because they are likely to have its symbols. */
static int learn_parts(void *arg, struct run *r)
{
    struct search *s = arg;
    const size_t n = r->list.n;
    int e = 0;

    for (size_t i = 0; e == 0 && s->known < s->symbols && i < 2 * n; i++) {
        struct part *part = r->list.at[n - 1 - i % n];

        if (part->is_in_known_symbols ||
            (i < n && !part_overlaps(part, s->request->from_ns, s->request->to_ns ?: UINT64_MAX)))
            continue;
        e = learn_part(r, part);
        skip_known(s);
    }
    return e;
}

void unknown_symbols_find(struct parts *p, uint64_t last, const sluice_v1_QueryRequest *request,
                          const struct watch_list *watch, sluice_v1_QueryEnd *end)
{
    const struct query all = { .to_ns = UINT64_MAX,
                               .last = last,
                               .deadline_ns = clock_monotonic_ns() + SEARCH_NS_MAX };
    struct search s = { request, watch, .symbols = watch->n ?: request->symbols_count };

    skip_known(&s);
    if (s.known == s.symbols || run_query(p, &all, &(struct query_result){ 0 }, learn_parts, &s))
        return;
    for (uint32_t i = s.known; i < s.symbols; i++) {
        if (is_known(symbol_at(&s, i)))
            continue;
        if (end->unknown_count++ < pb_arraysize(sluice_v1_QueryEnd, unknown_symbols))
            strcpy(end->unknown_symbols[end->unknown_symbols_count++], symbol_at(&s, i));
    }
}
