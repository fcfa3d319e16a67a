/*
 * opened.c - asks visibility.h about each kind of an index.
 */
#include "query/engine/opened.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "query/engine/visibility.h"

struct marking {
    const struct index *index;
    const struct query *query;
    bool *is_read; /* for each kind */
};

/* Marks the kinds of which the row has events in the query's minutes. */
static int mark_kinds_of_row(void *marking, uint32_t row)
{
    const struct marking *m = marking;
    const struct query *q = m->query;
    struct index_count count;
    struct index_list l;
    int e = index_counts_open(&l, m->index, row);

    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        if (count.minute > (q->to_ns - 1) / INDEX_MINUTE_NS)
            return 0;
        m->is_read[count.kind] |= count.minute >= q->from_ns / INDEX_MINUTE_NS;
        e = 0;
    }
    return e;
}

/* Marks the kinds whose events the run may read. Counts and bars lose the index's totals where a
 * kind is hidden, and a withdrawn load of other symbols or days should not cost them those. */
static int mark_read_kinds(const struct opened *o, const struct run *r, bool *is_read)
{
    const struct query *q = r->query;

    if (!r->aggregates ||
        (q->symbols == 0 && q->from_ns <= o->part->time_min && q->to_ns > o->part->time_max)) {
        memset(is_read, true, o->index->header.kinds);
        return 0;
    }
    return query_rows(q, o->index, mark_kinds_of_row, &(struct marking){ o->index, q, is_read });
}

/* Notes the withdrawals that a verdict has left open, unless the run reads nothing of theirs. */
static int add_dividing(struct opened *o, const struct run *r, const struct withdrawals *open,
                        bool is_noted[WITHDRAWN_MAX])
{
    const struct query *q = r->query;

    for (uint32_t i = 0; i < open->n; i++) {
        const struct withdrawal *w = &query_withdrawn(q)->at[open->at[i]];
        const char *symbol = w->scope.symbol;

        if (is_noted[open->at[i]] ||
            (r->aggregates && (w->scope.from_ns >= q->to_ns || withdrawal_last_ns(w) < q->from_ns)))
            continue;
        is_noted[open->at[i]] = true;
        const int found = w->scope.by_symbol ? index_find_symbol(o->index, symbol, strlen(symbol),
                                                                 &(uint32_t){ 0 })
                                             : 1;

        if (found < 0)
            return found;
        if (!ALLOC_GROW(o->dividing, o->dividing_room, o->dividing_n + 1))
            return -ENOMEM;
        o->dividing[o->dividing_n] = w;
        o->dividing_n += (unsigned)found;
    }
    return 0;
}

/* is_read NULL: no withdrawal meets the part. */
static int judge_kinds(struct opened *o, const struct run *r, struct event_group g,
                       const bool *is_read)
{
    static const struct withdrawals none;
    bool is_noted[WITHDRAWN_MAX] = { false };
    struct query q = *r->query;
    struct withdrawals open;
    struct index_kind kind;
    int e = 0;

    q.from_ns = q.first = 0; /* the totals' reader keeps to these */
    q.to_ns = q.last = UINT64_MAX;
    q.symbols = r->aggregates ? q.symbols : 0;
    for (uint32_t i = 0; e == 0 && i < o->index->header.kinds; i++) {
        if ((e = index_get_kind(o->index, i, &kind)) < 0)
            break;
        g.type = kind.type;
        g.source = wire_init((const uint8_t *)kind.source, kind.source_bytes);
        g.amends = (kind.flags & KIND_AMENDS) != 0 ? AMENDS_ALWAYS : AMENDS_NEVER;
        const unsigned verdict =
            query_sees(&q, &g, is_read != NULL && is_read[i] ? NULL : &none, &open);

        o->kinds[i] = verdict != SEES_NONE;
        o->has_expired |= (verdict & SEES_BY_RECORD) != 0;
        e = (verdict & SEES_BY_WITHDRAWAL) != 0 ? add_dividing(o, r, &open, is_noted) : 0;
    }
    return e;
}

int opened_judge(struct opened *o, struct run *r)
{
    const struct query *q = r->query;
    const struct part *part = o->part;
    const uint32_t kinds = o->index->header.kinds;
    struct index_record first = { .record_time_ns = part->first_record_ns };
    bool *is_read = NULL;
    int e = 0;

    if (r->query->progress != NULL)
        r->query->progress->indexes++;
    if (kinds == 0 || !query_may_hide_kinds(q))
        return 0;
    if ((o->kinds = malloc(kinds)) == NULL)
        return -ENOMEM;
    if (part->form == PART_INDEXED && q->expiry != NULL && q->expiry->since_ns_max > 0)
        e = index_get_record(o->index, 0, &first);
    if (e == 0 && query_withdrawn(q) != NULL &&
        withdrawn_meets(query_withdrawn(q), part->first, part->next - 1))
        e = (is_read = calloc(kinds, sizeof *is_read)) != NULL ? mark_read_kinds(o, r, is_read)
                                                               : -ENOMEM;
    e = e
            ?: judge_kinds(o, r,
                           (struct event_group){ .first = part->first,
                                                 .last = part->next - 1,
                                                 .first_ns = first.record_time_ns,
                                                 .last_ns = part->record_time_ns,
                                                 .time_min = part->time_min,
                                                 .time_max = part->time_max },
                           is_read);
    if (e == 0 && memchr(o->kinds, 0, kinds) == NULL) {
        free(o->kinds);
        o->kinds = NULL;
    }
    free(is_read);
    return opened_error(o, r, e);
}

int opened_init(struct opened *o, struct run *r, struct part *part)
{
    *o = (struct opened){ .part = part };
    const int e = run_open_index(r, part, &o->of);

    o->index = o->of.index;
    return e ?: opened_judge(o, r);
}

void opened_fini(struct opened *o)
{
    part_index_close(&o->of);
    free(o->kinds);
    free(o->dividing);
    *o = (struct opened){ 0 };
}
