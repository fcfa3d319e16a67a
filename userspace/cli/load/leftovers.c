/*
 * leftovers.c - see leftovers.h.
 */
#include "cli/load/leftovers.h"

#include <assert.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cli/common/cli.h"

#define SLOT_BITS 20u /* a record has fewer bytes, and so fewer events */

void leftovers_add(struct leftovers *l, uint64_t first, uint64_t last)
{
    if (l->n > 0 && l->range[l->n - 1].first <= first && last <= l->range[l->n - 1].last)
        return;
    if (!ALLOC_GROW(l->range, l->room, l->n + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    l->range[l->n++] = (struct leftover_range){ first, last };
}

static int range_compare(const void *left, const void *right)
{
    const struct leftover_range *a = left, *b = right;

    return (a->first > b->first) - (a->first < b->first);
}

/* Joins the sorted ranges that are at most `distance` records apart. */
static void ranges_join(struct leftovers *l, uint64_t distance)
{
    size_t kept = 0;

    for (size_t i = 1; i < l->n; i++) {
        if (l->range[i].first - MIN(l->range[i].first, distance) <= l->range[kept].last)
            l->range[kept].last = MAX(l->range[kept].last, l->range[i].last);
        else
            l->range[++kept] = l->range[i];
    }
    l->n = kept + 1;
}

int leftovers_count(struct leftovers *l, struct row_check *c, const struct cover *cover,
                    uint64_t from_ns, uint64_t *ret)
{
    struct rows_question q = { .kind = ROWS_COUNT };
    int e = 0;

    assert(l->n > 0);
    qsort(l->range, l->n, sizeof *l->range, range_compare);
    /* Other traffic scatters a load. The closest ranges are joined until one question has all. */
    for (uint64_t distance = 1; distance == 1 || l->n > KNOWN_SPANS_MAX; distance *= 2)
        ranges_join(l, distance);
    for (; q.n < l->n; q.n++)
        q.span[q.n] = (struct rows_span){ .first_ns = from_ns,
                                          .last_ns = INT64_MAX,
                                          .first = l->range[q.n].first,
                                          .last = l->range[q.n].last };
    *ret = 0;
    for (size_t from = 0; e == 0 && from < cover->spans; from = cover_source_end(cover, from)) {
        e = row_check_ask(c, cover_series_of(cover, from)->source, &q);
        for (size_t i = 0; e == 0 && i < q.n; i++)
            *ret += c->known.events[i];
    }
    return e;
}

void leftovers_fini(struct leftovers *l) { free(l->range); }

void tie_order_add(struct tie_order *t, const struct row_fields *row,
                   const struct row_verdict *copy)
{
    const uint64_t series = cover_series_key(row), place = (copy->index << SLOT_BITS) + copy->slot;
    uint64_t *last_ns = digest_map_add(&t->last_ns, series);
    uint64_t *last_place = digest_map_add(&t->last_place, series);

    if (*last_ns == row->ns && *last_place > place)
        t->misplaced_ns = row->ns;
    *last_ns = row->ns;
    *last_place = place;
}

void tie_order_fini(struct tie_order *t)
{
    digest_map_fini(&t->last_ns);
    digest_map_fini(&t->last_place);
    t->misplaced_ns = 0;
}
