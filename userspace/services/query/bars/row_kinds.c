/*
 * row_kinds.c - see row_kinds.h.
 */
#include "query/bars/row_kinds.h"

#include "base/alloc.h"
#include "query/index/format/traits.h"

#define COMPARED_MAX 64u /* a row with more kinds, of which some have a currency, is read instead */

struct row_kind {
    uint64_t first, last; /* its minutes in the row */
    uint32_t source, currency;
    uint8_t venue;
    bool is_special, is_present;
    bool may_hide_conditions; /* in attributes, of which an index knows nothing */
};

void row_kinds_fini(struct row_kinds *k)
{
    free(k->at);
    free(k->present);
}

int row_kinds_open(struct row_kinds *k, struct making *m, const struct opened *o, uint64_t from_ns,
                   uint64_t to_ns)
{
    const uint32_t kinds = o->index->header.kinds;
    bool is_first = true;

    k->making = m;
    k->part = o;
    k->from_ns = from_ns;
    k->to_ns = to_ns;
    k->n = 0;
    k->has_two_currencies = false;
    k->needs_look = m->has_stored_venues;
    if (!ALLOC_GROW(k->at, k->room, kinds) || !ALLOC_GROW(k->present, k->present_room, kinds))
        return -ENOMEM;
    for (uint32_t i = 0; i < kinds; i++) {
        const struct index_kind kind = o->kind[i];

        if (!opened_wants(o, i))
            continue;
        const int64_t source = making_name(m, &m->source_hint, kind.source, kind.source_bytes);
        const bool is_cold = o->part->segment.tier >= SEALED_COLD;
        const int may_hide =
            source < 0 ? (int)source : unread_may_matter(m, (uint32_t)source, is_cold);

        if (may_hide < 0)
            return may_hide;
        k->at[i] = (struct row_kind){ .source = (uint32_t)source,
                                      .currency = kind.currency,
                                      .venue = kind.venue,
                                      .is_special = (kind.flags & KIND_SPECIAL) != 0,
                                      .may_hide_conditions = may_hide == 1 };
        k->has_two_currencies |= !is_first && k->currency != kind.currency;
        k->needs_look |=
            may_hide == 1 || (k->at[i].is_special && m->asks_conditions) || k->has_two_currencies;
        k->currency = kind.currency;
        is_first = false;
    }
    return 0;
}

static int read_row(struct row_kinds *k, uint32_t row)
{
    struct opened_counts c;

    while (k->n > 0)
        k->at[k->present[--k->n]].is_present = false;
    opened_counts_open(&c, k->part, row, k->from_ns, k->to_ns);
    while (opened_counts_next(&c)) {
        struct row_kind *kind = &k->at[c.at.kind];

        if (!kind->is_present) {
            k->present[k->n++] = c.at.kind;
            kind->first = c.at.minute;
        }
        kind->is_present = true;
        kind->last = c.at.minute;
    }
    return c.error;
}

/* Does the row have two currencies? Trades without one are of none other. But if one source has
 * both, they are two kinds, between which the index has ignored `sequence`. */
static bool has_two_currencies(const struct row_kinds *k)
{
    for (uint32_t i = 0; i < k->n; i++) {
        const struct row_kind *a = &k->at[k->present[i]];

        for (uint32_t j = 0; a->currency != 0 && j < k->n; j++) {
            const struct row_kind *b = &k->at[k->present[j]];

            if (j == COMPARED_MAX ||
                (b->currency != a->currency && (b->currency != 0 || b->source == a->source)))
                return true;
        }
    }
    return false;
}

/* Returns 1 if stored bars may take the place of only some of a minute's trades, 0, or an error. */
static int is_partly_stored(struct making *m, const struct index_symbol *name,
                            const struct row_kind *kind)
{
    const int64_t symbol = names_get(&m->symbols, 0, name->name, name->name_bytes);
    const int64_t venue = kind->venue == VENUE_NONE
                              ? feeds_venue(&m->names, &m->venue_hint, kind->source, NULL, 0)
                              : STORED_ANY_VENUE;

    if (symbol < 0 || venue < 0)
        return (int)MIN(symbol, venue);
    return stored_may_spare(m, (uint32_t)symbol, (uint32_t)venue, kind->first * INDEX_MINUTE_NS,
                            kind->last * INDEX_MINUTE_NS);
}

/* Returns 1 if the row's trades have to be read, 0, or an error. */
static int look_at_row(void *arg, uint32_t row, const struct index_symbol *name)
{
    struct row_kinds *k = arg;
    int e = read_row(k, row);

    for (uint32_t i = 0; e == 0 && i < k->n; i++) {
        const struct row_kind *kind = &k->at[k->present[i]];

        e = kind->is_special ? making_conditions(k->making) : 0;
        e = e ?: kind->may_hide_conditions;
        if (e == 0 && k->making->has_stored_venues)
            e = is_partly_stored(k->making, name, kind);
    }
    return e ?: has_two_currencies(k);
}

int row_kinds_suffice(struct row_kinds *k, bool *ret)
{
    const int e =
        k->needs_look ? query_symbol_rows(&k->making->query, k->part->index, look_at_row, k) : 0;

    *ret = e == 0;
    return MIN(e, 0);
}

int row_kinds_choose(struct row_kinds *k, uint32_t row)
{
    return k->has_two_currencies ? read_row(k, row) : 0;
}

uint32_t row_kinds_currency(const struct row_kinds *k, uint64_t minute)
{
    if (!k->has_two_currencies)
        return k->currency;
    for (uint32_t i = 0; i < k->n; i++) {
        const struct row_kind *kind = &k->at[k->present[i]];

        if (kind->currency != 0 && kind->first <= minute && minute <= kind->last)
            return kind->currency;
    }
    return 0;
}
