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

/* Asks about the question's spans, adds their events to *sum, and empties the question. */
static int spans_count(struct row_check *c, const char *source, struct rows_question *q,
                       uint64_t *sum)
{
    const int e = q->n > 0 ? row_check_ask(c, source, q) : 0;

    for (size_t i = 0; e == 0 && i < q->n; i++)
        *sum += c->known.events[i];
    q->n = 0;
    return e;
}

/* A series may have a shorter window than the whole cover, for example because of other holidays.
 * This counts the events within `all` that the series of one source have left behind. */
static int behind_count(struct row_check *c, const struct cover *cover, size_t from,
                        struct cover_motion motion, struct rows_span all, uint64_t *sum)
{
    struct rows_question q = { .kind = ROWS_COUNT };
    int e = 0;

    for (const size_t end = cover_source_end(cover, from); e == 0 && from < end;) {
        const struct cover_series *s = cover_series_of(cover, from);

        all.type = s->type;
        strcpy(all.symbol, s->symbol);
        if (motion.is_forward && s->symbol[0] != '\0' &&
            cover_series_first_ns(cover, s) > all.first_ns) {
            q.span[q.n] = all;
            q.span[q.n++].last_ns = cover_series_first_ns(cover, s) - 1;
        }
        if (motion.is_backward && s->symbol[0] != '\0' &&
            cover_series_last_ns(cover, s) < all.last_ns) {
            q.span[q.n] = all;
            q.span[q.n++].first_ns = cover_series_last_ns(cover, s) + 1;
        }
        from += s->spans;
        if (from == end || q.n + 2u > KNOWN_SPANS_MAX)
            e = spans_count(c, s->source, &q, sum);
    }
    return e;
}

int leftovers_count_series(struct row_check *c, const struct cover *cover, struct rows_span all,
                           uint64_t *sum)
{
    struct rows_question q = { .kind = ROWS_COUNT };
    int e = 0;

    for (size_t at = 0; e == 0 && at < cover->spans;) {
        const struct cover_series *s = cover_series_of(cover, at);

        all.type = s->type;
        strcpy(all.symbol, s->symbol);
        q.span[q.n++] = all;
        assert(s->spans > 0); /* the cover is sorted */
        at += s->spans;
        if (at == cover->spans || q.n == KNOWN_SPANS_MAX ||
            strcmp(cover_series_of(cover, at)->source, s->source) != 0)
            e = spans_count(c, s->source, &q, sum);
    }
    return e;
}

int leftovers_count(struct leftovers *l, struct row_check *c, const struct cover *cover,
                    struct cover_motion motion, uint64_t *ret)
{
    struct rows_span all = { .first_ns = INT64_MAX, .type = l->type };
    uint64_t events = 0, behind = 0;
    struct rows_question q = { .kind = ROWS_COUNT };
    int e = 0;

    assert(l->n > 0);
    qsort(l->range, l->n, sizeof *l->range, range_compare);
    /* Other traffic scatters a load. The closest ranges are joined until one question has all. */
    for (uint64_t distance = 1; distance == 1 || l->n > KNOWN_SPANS_MAX; distance *= 2)
        ranges_join(l, distance);
    strcpy(all.symbol, l->symbol);
    all.first = l->range[0].first;
    all.last = l->range[l->n - 1].last;
    for (size_t i = 0; i < cover->spans; i++) {
        all.first_ns = motion.is_forward ? MIN(all.first_ns, cover->span[i].first_ns) : 0;
        all.last_ns = motion.is_backward ? MAX(all.last_ns, cover->span[i].last_ns) : INT64_MAX;
    }
    l->first_ns = all.first_ns;
    l->last_ns = all.last_ns;
    if (l->only_series)
        e = leftovers_count_series(c, cover, all, &events);
    for (size_t from = 0; e == 0 && from < cover->spans; from = cover_source_end(cover, from)) {
        for (; !l->only_series && q.n < l->n; q.n++) {
            q.span[q.n] = all;
            q.span[q.n].first = l->range[q.n].first;
            q.span[q.n].last = l->range[q.n].last;
        }
        e = spans_count(c, cover_series_of(cover, from)->source, &q, &events)
                ?: behind_count(c, cover, from, motion, all, &behind);
    }
    *ret = events - MIN(events, behind);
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
