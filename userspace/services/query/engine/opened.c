/*
 * opened.c - asks visibility.h about each kind of an index, and reads the totals that are left.
 */
#include "query/engine/opened.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "query/engine/visibility.h"

struct marking {
    const struct opened *opened;
    const struct query *query;
    bool *is_read; /* for each kind */
};

/* Marks the kinds of which the row has events in the query's minutes. All are still wanted. */
static int mark_kinds_of_row(void *marking, uint32_t row, const struct index_symbol *symbol)
{
    const struct marking *m = marking;
    struct opened_counts c;

    opened_counts_open(&c, m->opened, row, m->query->from_ns, m->query->to_ns);
    while (opened_counts_next(&c))
        m->is_read[c.at.kind] = true;
    return c.error;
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
    return query_rows(q, o->index, mark_kinds_of_row, &(struct marking){ o, q, is_read });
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
        const int found = w->scope.by_symbol
                              ? index_find_symbol(o->index, symbol, strlen(symbol),
                                                  &(uint32_t){ 0 }, &(struct index_symbol){ 0 })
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
    int e = (o->is_wanted = malloc(o->index->header.kinds)) != NULL ? 0 : -ENOMEM;

    q.from_ns = q.first = 0; /* the totals' reader keeps to these */
    q.to_ns = q.last = UINT64_MAX;
    q.symbols = r->aggregates ? q.symbols : 0;
    for (uint32_t i = 0; e == 0 && i < o->index->header.kinds; i++) {
        g.type = o->kind[i].type;
        g.source = wire_init((const uint8_t *)o->kind[i].source, o->kind[i].source_bytes);
        g.amends = (o->kind[i].flags & KIND_AMENDS) != 0 ? AMENDS_ALWAYS : AMENDS_NEVER;
        const unsigned verdict =
            query_sees(&q, &g, is_read != NULL && is_read[i] ? NULL : &none, &open);

        o->is_wanted[i] = verdict != SEES_NONE;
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
    int e = index_get_kinds(o->index, &o->kind);

    if (r->query->progress != NULL)
        r->query->progress->indexes++;
    if (e < 0 || kinds == 0 || !query_may_hide_kinds(q))
        return opened_error(o, r, e);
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
    if (e == 0 && memchr(o->is_wanted, 0, kinds) == NULL) {
        free(o->is_wanted);
        o->is_wanted = NULL;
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
    free(o->kind);
    free(o->is_wanted);
    free(o->dividing);
    *o = (struct opened){ 0 };
}

/* --- totals ----------------------------------------------------------------------------------- */

struct whole_minutes whole_minutes_in(const struct part *part, uint64_t from_ns, uint64_t to_ns)
{
    const uint64_t rest_ns = (INDEX_MINUTE_NS - from_ns % INDEX_MINUTE_NS) % INDEX_MINUTE_NS;
    struct whole_minutes m = { 0, UINT64_MAX };

    if (part->time_min < from_ns)
        m.from_ns = from_ns <= UINT64_MAX - rest_ns ? from_ns + rest_ns : UINT64_MAX;
    if (part->time_max >= to_ns)
        m.to_ns = to_ns - to_ns % INDEX_MINUTE_NS;
    return m;
}

/* The mask of kinds stands for expiry. */
struct unpacked_key opened_key(const struct opened *o, const struct query *q,
                               struct whole_minutes minutes, enum unpacked_kind kind,
                               uint32_t number)
{
    const struct index_header *h = &o->index->header;
    const uint64_t inputs[] = {
        number,
        MAX(q->first, o->part->first),
        o->part->form,
        h->version,
        h->events,
        minutes.from_ns,
        minutes.to_ns,
        withdrawn_digest(query_withdrawn(q)),
        query_names_hash(query_symbols(q), q->symbols),
        query_names_hash(q->source, q->sources),
        XXH3_64bits(q->type, q->types),
        o->is_wanted != NULL ? XXH3_64bits(o->is_wanted, h->kinds) : 0,
    };

    assert(opened_is_whole(o, q));
    return part_key(o->part, kind, inputs, sizeof inputs);
}

void opened_counts_open(struct opened_counts *c, const struct opened *o, uint32_t row,
                        uint64_t from_ns, uint64_t to_ns)
{
    c->of = o;
    c->first_minute = from_ns / INDEX_MINUTE_NS;
    c->last_minute = (to_ns - 1) / INDEX_MINUTE_NS;
    c->error = index_counts_open(&c->list, o->index, row);
}

bool opened_counts_next(struct opened_counts *c)
{
    int e = c->error;

    while (e >= 0 && (e = index_counts_next(&c->list, &c->at)) == 1 &&
           c->at.minute <= c->last_minute) {
        if (c->at.minute >= c->first_minute && opened_wants(c->of, c->at.kind))
            return true;
    }
    c->error = MIN(e, 0);
    return false;
}
