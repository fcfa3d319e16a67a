/*
 * counts.c - query_counts(): adds up the indexes' counts by minute, and scans only
 * where the range divides a minute, or where a pattern has to be asked. The counts of a part with
 * withdrawn events are cached.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "event/event_message.h"
#include "proto/event.pb.h"
#include "query/engine/scan_body.h"
#include "query/engine/scans.h"
#include "query/engine/visible.h"
#include "query/index/format/fields.h"
#include "query/index/format/names.h"

struct groups {
    struct names names;
    uint64_t *events; /* by the numbers of the names */
    uint32_t room;
};

struct counting {
    struct run run;
    struct opened *part;
    uint64_t first_minute, end_minute; /* in that part */
    enum query_group group;
    struct groups groups; /* over all parts */
    /* Counts in the current part: by the symbol's row, or by kind. */
    uint64_t *here;
    struct index_cache cache; /* of its symbols */
    struct event_view view;   /* for GROUP_FIELD */
};

static void groups_fini(struct groups *g)
{
    names_fini(&g->names);
    free(g->events);
    *g = (struct groups){ 0 };
}

/* Adds n events to the group (tag, text). */
static int add(struct counting *c, uint8_t tag, const void *text, size_t bytes, uint64_t n)
{
    int64_t number = names_get(&c->groups.names, tag, text, bytes);

    if (number < 0)
        return -ENOMEM;
    if (number >= QUERY_GROUPS_MAX)
        return -E2BIG;
    if (number >= c->groups.room) {
        uint32_t room = c->groups.room ? 2 * c->groups.room : 256;
        uint64_t *events = realloc(c->groups.events, room * sizeof *events);

        if (events == NULL)
            return -ENOMEM;
        memset(events + c->groups.room, 0, (room - c->groups.room) * sizeof *events);
        c->groups.events = events;
        c->groups.room = room;
    }
    c->groups.events[number] += n;
    c->run.result->events += n;
    return 0;
}

static int take(struct counting *c, uint64_t minute, uint32_t kind, uint32_t row, uint64_t n)
{
    switch (c->group) {
    case GROUP_MINUTE:
        return add(c, 0, &minute, sizeof minute, n);
    case GROUP_SYMBOL:
        c->here[row] += n;
        return 0;
    case GROUP_TYPE:
    case GROUP_SOURCE:
        c->here[kind] += n;
        return 0;
    default:
        return add(c, 0, "", 0, n);
    }
}

/* --- groups by a field ------------------------------------------------------------------------ */

static int add_value(struct counting *c, struct body_node node, uint64_t n)
{
    const struct value v = body_value(node, false, c->view.made);

    if (v.kind == VALUE_NONE)
        return add(c, 1, "", 0, n);
    if (v.bytes >= sizeof(struct query_name) || memchr(v.text, '\0', v.bytes) != NULL)
        return -EDOM;
    return add(c, 0, v.text, v.bytes, n);
}

static int count_by_field(struct counting *c, const struct event_out *event)
{
    int e = event_view_init(&c->view, event->event, event->event_bytes, NULL, 0, NULL);

    e = e ?: add_value(c, event_message_field(&c->view, c->run.query->group_field), 1);
    c->run.result->has_misfits |= c->view.has_misfit;
    return e;
}

#define TALLIES 1024u

/* Rows with the same cell. They are checked and named together. */
struct tally {
    struct body_cell cell;
    uint32_t rows;
};

static int add_tally(struct counting *c, const struct tally *t)
{
    const struct schema_field *f = c->run.query->group_field;
    struct body_check check = { 0 };
    const struct body_node node =
        t->cell.data != NULL ? body_field(&check, f, f, t->cell) : (struct body_node){ 0 };

    c->run.result->has_misfits |= check.fault != BODY_FITS;
    return t->rows > 0 ? add_value(c, node, t->rows) : 0;
}

static int tally_cell(struct counting *c, struct tally tally[TALLIES], struct body_cell cell)
{
    struct tally *t =
        &tally[((cell.number + (uintptr_t)cell.data) * 0x9e3779b97f4a7c15u >> 32) % TALLIES];
    int e = 0;

    if (t->cell.number != cell.number || t->cell.data != cell.data) {
        e = add_tally(c, t);
        *t = (struct tally){ cell, 0 };
    }
    t->rows++;
    return e;
}

static int count_scan_by_field(void *counting, struct scan *s)
{
    struct counting *c = counting;
    struct tally tally[TALLIES] = { 0 };
    struct body_cell cell[STRIPE_CHUNK_ROWS];
    bool is_misfit[STRIPE_CHUNK_ROWS];
    struct event_out event;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < s->rows; i++) {
        const uint8_t simple = ROW_IS_PLAIN | ROW_MATCHES;
        const uint32_t at = i % STRIPE_CHUNK_ROWS;

        if (at == 0)
            scan_body_cells(s, c->run.query->group_field, s->row + i,
                            MIN(s->rows - i, STRIPE_CHUNK_ROWS), cell,
                            memset(is_misfit, false, sizeof is_misfit));
        if ((s->row[i].flags & simple) == simple) {
            e = tally_cell(c, tally, cell[at]);
            c->run.result->has_misfits |= is_misfit[at];
        } else if ((e = scan_event_matches(s, &s->row[i], &event)) == 1) {
            e = count_by_field(c, &event);
        }
    }
    for (unsigned i = 0; e == 0 && i < TALLIES; i++)
        e = add_tally(c, &tally[i]);
    return e;
}

/* --- stripes ---------------------------------------------------------------------------------- */

/* Counts n rows that are in the group of this one. */
static int count_rows(struct counting *c, struct scan *s, const struct scan_row *row, uint64_t n)
{
    const struct stripe_symbol *symbol = &s->stripe->symbol[row->symbol];
    struct event_out event;
    struct index_fields f;
    int e;

    if (c->group == GROUP_SYMBOL)
        return add(c, 0, symbol->text, symbol->bytes, n);
    if (c->group == GROUP_TYPE)
        return add(c, s->stripe->chunk[row->chunk].type, "", 0, n);
    if (c->group != GROUP_SOURCE)
        return take(c, row->time_ns / INDEX_MINUTE_NS, 0, 0, n);
    if ((e = scan_event(s, row, &event)) < 0)
        return e;
    index_fields_read(&f, event.event, event.event_bytes);
    return add(c, 0, f.source, f.source_bytes, n);
}

static bool is_in_group_of(const struct counting *c, const struct scan *s, const struct scan_row *a,
                           const struct scan_row *b)
{
    const struct stripe_vector *source =
        scan_column(s, a->chunk, SCAN_EVENT, sluice_v1_Event_source_tag);

    switch (c->group) {
    case GROUP_SYMBOL:
        return a->symbol == b->symbol;
    case GROUP_MINUTE:
        return a->time_ns / INDEX_MINUTE_NS == b->time_ns / INDEX_MINUTE_NS;
    case GROUP_SOURCE:
        return a->chunk == b->chunk && (a->flags & b->flags & ROW_IS_PLAIN) != 0 &&
               stripe_value(source, a->row) == stripe_value(source, b->row);
    default:
        return a->chunk == b->chunk;
    }
}

static int count_scan(void *counting, struct scan *s)
{
    struct counting *c = counting;
    const struct scan_row *first = NULL;
    struct event_out event;
    uint64_t n = 0;

    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++) {
        int e = (row->flags & ROW_MATCHES) != 0 ? 1 : scan_event_matches(s, row, &event);

        if (e == 1 && n > 0 && !is_in_group_of(c, s, first, row)) {
            e = count_rows(c, s, first, n) ?: 1;
            n = 0;
        }
        if (e < 0)
            return e;
        first = n == 0 ? row : first;
        n += (unsigned)e;
    }
    return n > 0 ? count_rows(c, s, first, n) : 0;
}

static int count_stripes(void *arg, const struct part_list *stripes, uint64_t from_ns,
                         uint64_t to_ns)
{
    struct counting *c = arg;
    const struct schema_field *f = c->group == GROUP_FIELD ? c->run.query->group_field : NULL;
    const uint32_t fields = f != NULL                  ? EVENT_BODY_BIT(schema_top(f)->number)
                            : c->group == GROUP_SOURCE ? EVENT_TOP_BIT(sluice_v1_Event_source_tag)
                                                       : 0;

    return scans_visit(
        &c->run, stripes,
        &(struct scan_wish){ c->run.query, from_ns, to_ns, fields, .order = SCAN_BY_SYMBOL },
        f != NULL ? count_scan_by_field : count_scan, c);
}

/* --- a part ----------------------------------------------------------------------------------- */

static int scan_part(struct counting *c, struct part *part, uint64_t from_ns, uint64_t to_ns)
{
    struct part_list stripes;

    if (!part_overlaps(part, from_ns, to_ns))
        return 0;
    const int e =
        stripes_list(&c->run, part, &stripes) ?: count_stripes(c, &stripes, from_ns, to_ns);

    parts_put(&stripes);
    return e;
}

/* Counts the minutes from first on and below end. */
static int count_minutes(struct counting *c, struct opened *o, uint32_t row, uint64_t first,
                         uint64_t end)
{
    struct index_count count;
    struct index_symbol symbol;
    struct index_list l;
    int e;

    if (first == 0 && end == UINT64_MAX && o->kinds == NULL &&
        (c->group == GROUP_NONE || c->group == GROUP_SYMBOL)) {
        e = index_get_symbol_next(o->index, &c->cache, row, &symbol);
        return e == 0 ? take(c, 0, 0, row, symbol.events) : e;
    }
    e = index_counts_open(&l, o->index, row);
    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        if (count.minute >= end)
            return 0;
        e = count.minute >= first && opened_wants(o, count.kind)
                ? take(c, count.minute, count.kind, row, count.events)
                : 0;
    }
    return e;
}

static int count_row(void *counting, uint32_t row)
{
    struct counting *c = counting;
    int e = 0;

    if (c->group != GROUP_SYMBOL || row != INDEX_ALL)
        return count_minutes(c, c->part, row, c->first_minute, c->end_minute);
    /* The list of all symbols does not say how many events of a minute each symbol has. */
    for (uint32_t i = 1; e == 0 && i <= c->part->index->header.symbols; i++)
        e = count_minutes(c, c->part, i, c->first_minute, c->end_minute);
    return e;
}

/* Adds the counts by the index's own numbers to the groups. */
static int take_part(struct counting *c, struct opened *o)
{
    const struct index_header *h = &o->index->header;
    uint32_t n = c->group == GROUP_SYMBOL ? h->symbols + 1 : h->kinds;
    struct index_symbol symbol;
    struct index_kind kind;
    int e = 0;

    for (uint32_t i = 0; e == 0 && i < n; i++) {
        if (c->here[i] == 0)
            continue;
        e = c->group == GROUP_SYMBOL ? index_get_symbol_next(o->index, &c->cache, i, &symbol)
                                     : index_get_kind(o->index, i, &kind);
        if (e < 0)
            return e;
        if (c->group == GROUP_SYMBOL)
            e = add(c, 0, symbol.name, symbol.name_bytes, c->here[i]);
        else if (c->group == GROUP_TYPE)
            e = add(c, kind.type, "", 0, c->here[i]);
        else
            e = add(c, 0, kind.source, kind.source_bytes, c->here[i]);
    }
    return e;
}

static int count_totals(struct counting *c, struct opened *o, struct whole_minutes minutes)
{
    const struct index_header *h = &o->index->header;
    const bool local = c->group != GROUP_NONE && c->group != GROUP_MINUTE;
    int e;

    c->part = o;
    c->first_minute = minutes.from_ns / INDEX_MINUTE_NS;
    c->end_minute = minutes.to_ns == UINT64_MAX ? UINT64_MAX : minutes.to_ns / INDEX_MINUTE_NS;
    c->cache.number = 0;
    if (local && (c->here = calloc((size_t)h->symbols + h->kinds + 2, sizeof *c->here)) == NULL)
        return -ENOMEM;
    e = query_rows(c->run.query, o->index, count_row, c);
    if (e == 0 && local)
        e = take_part(c, o);
    free(c->here);
    c->here = NULL;
    return e;
}

/* --- a part with withdrawn events ------------------------------------------------------------- */

static void groups_free(void *groups)
{
    groups_fini(groups);
    free(groups);
}

/* Counts whole minutes of a part into groups of their own, and adds those to the cache. */
static int cache_counts(struct counting *c, struct opened *o, struct whole_minutes minutes,
                        struct unpacked_key key, struct unpacked **ret)
{
    const struct groups all = c->groups;
    const uint64_t events = c->run.result->events;
    struct groups *own = malloc(sizeof *own);
    int e;

    if (own == NULL)
        return -ENOMEM;
    c->groups = (struct groups){ 0 };
    e = o->dividing_n > 0 ? scan_part(c, o->part, minutes.from_ns, minutes.to_ns)
                          : count_totals(c, o, minutes);
    *own = c->groups;
    c->groups = all;
    c->run.result->events = events;
    if (e != 0) {
        groups_free(own);
        return e;
    }
    *ret = unpacked_add(key, own,
                        own->names.room * sizeof *own->names.at +
                            own->names.slots * sizeof *own->names.slot +
                            own->room * sizeof *own->events,
                        groups_free);
    return *ret != NULL ? 0 : -ENOMEM;
}

static int count_cached(struct counting *c, struct opened *o, struct whole_minutes minutes)
{
    const struct unpacked_key key =
        visible_key(o, c->run.query, minutes, UNPACKED_VISIBLE_COUNTS, c->group);
    struct unpacked *cached = unpacked_get(key);
    int e = cached == NULL ? cache_counts(c, o, minutes, key, &cached) : 0;
    const struct groups *g = e == 0 ? cached->data : NULL;

    for (uint32_t i = 0; e == 0 && i < g->names.n; i++) {
        const struct name *name = &g->names.at[i];

        e = add(c, name->tag, name->text, name->bytes, g->events[i]);
    }
    unpacked_put(cached);
    return e;
}

static int count_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct counting *c = arg;
    const bool is_masked = o->kinds != NULL && withdrawn_meets(query_withdrawn(c->run.query),
                                                               o->part->first, o->part->next - 1);
    const int e = opened_wants_any(o) ? query_has_row(c->run.query, o->index) : 0;

    if (e <= 0)
        return e;
    return (o->dividing_n > 0 || is_masked ? count_cached : count_totals)(
        c, o, visible_minutes(o->part, from_ns, to_ns));
}

static int totals_suffice(void *arg, const struct opened *o, bool *ret)
{
    *ret = true;
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int by_minute(const void *a, const void *b)
{
    const struct query_count *x = a, *y = b;

    return (x->minute > y->minute) - (x->minute < y->minute);
}

static int by_events(const void *a, const void *b)
{
    const struct query_count *x = a, *y = b;

    if (x->events != y->events)
        return x->events < y->events ? 1 : -1;
    return x->type != y->type ? x->type - y->type : strcmp(x->name.text, y->name.text);
}

static int give(struct counting *c, struct query_count **ret_groups, size_t *ret_n)
{
    struct query_count *groups = calloc(c->groups.names.n + 1, sizeof *groups);
    size_t n = 0;

    if (groups == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < c->groups.names.n; i++) {
        const struct name *name = &c->groups.names.at[i];

        if (c->groups.events[i] == 0)
            continue;
        groups[n].events = c->groups.events[i];
        groups[n].type = name->tag;
        if (c->group == GROUP_MINUTE)
            memcpy(&groups[n].minute, name->text, sizeof groups[n].minute);
        else
            memcpy(groups[n].name.text, name->text, name->bytes);
        n++;
    }
    qsort(groups, n, sizeof *groups, c->group == GROUP_MINUTE ? by_minute : by_events);
    *ret_groups = groups;
    *ret_n = n;
    return 0;
}

int query_counts(struct parts *p, const struct query *q, enum query_group group,
                 struct query_count **ret_groups, size_t *ret_n, struct query_result *ret)
{
    return query_counts_together(p, q, 1, group, ret_groups, ret_n, ret);
}

int query_counts_together(struct parts *p, const struct query *q, size_t queries,
                          enum query_group group, struct query_count **ret_groups, size_t *ret_n,
                          struct query_result *ret)
{
    struct counting *c = calloc(1, sizeof *c);
    bool again;
    int e;

    if (c == NULL)
        return -ENOMEM;
    do {
        *ret = (struct query_result){ 0 };
        c->group = group;
        e = run_begin(&c->run, p, q, ret);
        for (size_t i = 0; e == 0 && i < queries; i++) {
            c->run.query = &q[i];
            e = run_aggregate(&c->run, &(struct aggregate){ .add = count_part,
                                                            .totals_suffice = totals_suffice,
                                                            .arg = c,
                                                            .add_stripes = count_stripes });
        }
        *ret_groups = NULL;
        *ret_n = 0;
        if (e == 0)
            e = give(c, ret_groups, ret_n);
        run_end(&c->run);
        groups_fini(&c->groups);
        again = run_again(&c->run, &e);
    } while (again);
    e = run_result(&c->run, e); /* late or full: there are no groups */
    free(c);
    return e;
}

static int add_count(struct counting *c, const struct query_count *count)
{
    switch (c->group) {
    case GROUP_TYPE:
        return add(c, count->type, "", 0, count->events);
    case GROUP_SYMBOL:
    case GROUP_SOURCE:
        return add(c, 0, count->name.text, strlen(count->name.text), count->events);
    default:
        return take(c, count->minute, 0, 0, count->events);
    }
}

int query_counts_add(enum query_group group, const struct query_count *more, size_t more_n,
                     struct query_count **groups, size_t *n, struct query_result *result)
{
    struct counting *c = calloc(1, sizeof *c);
    struct query_count *before = *groups;
    int e = 0;

    if (c == NULL)
        return -ENOMEM;
    c->group = group;
    c->run.result = result;
    result->events = 0;
    for (size_t i = 0; e == 0 && i < *n + more_n; i++)
        e = add_count(c, i < *n ? &before[i] : &more[i - *n]);
    e = e ?: give(c, groups, n);
    if (e == 0)
        free(before);
    groups_fini(&c->groups);
    free(c);
    return e;
}
