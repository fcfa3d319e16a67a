/*
 * counts.c - query_counts(): adds up the indexes' counts by minute, and scans only
 * where the range divides a minute, or where a pattern has to be asked. The counts of a part with
 * withdrawn events are cached.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "event/event_message.h"
#include "proto/event.pb.h"
#include "query/engine/scan_body.h"
#include "query/engine/scans.h"
#include "query/index/format/fields.h"
#include "query/index/format/names.h"

struct groups {
    struct names names;
    uint64_t *events; /* by the numbers of the names */
    uint32_t room, hint;
};

struct counting {
    struct run *run;
    const struct query *queries;
    size_t queries_n;
    enum query_group group;
    struct groups groups; /* over all parts */
    const struct opened *part;
    struct whole_minutes minutes; /* in that part */
    struct event_view view;       /* for GROUP_FIELD */
};

static void groups_fini(struct groups *g)
{
    names_fini(&g->names);
    free(g->events);
    *g = (struct groups){ 0 };
}

/* Adds n events to the group (tag, text). */
static int add(struct groups *g, uint8_t tag, const void *text, size_t bytes, uint64_t n)
{
    const uint32_t known = g->names.n;
    const int64_t number = names_get_hinted(&g->names, &g->hint, tag, text, bytes);

    if (number >= QUERY_GROUPS_MAX)
        return -E2BIG;
    if (number < 0 || !ALLOC_GROW(g->events, g->room, g->names.n))
        return -ENOMEM;
    g->events[number] = (number < known ? g->events[number] : 0) + n;
    return 0;
}

/* The same for events of one minute and type. name: their symbol or source, as `group` needs it. */
static int take(struct groups *g, enum query_group group, uint64_t minute, uint8_t type,
                const void *name, size_t bytes, uint64_t n)
{
    if (group == GROUP_MINUTE)
        return add(g, 0, &minute, sizeof minute, n);
    if (group == GROUP_SYMBOL || group == GROUP_SOURCE)
        return add(g, 0, name, bytes, n);
    return add(g, group == GROUP_TYPE ? type : 0, "", 0, n);
}

static int by_minute(const void *a, const void *b)
{
    const struct query_count *x = a, *y = b;

    return COMPARE(x->minute, y->minute);
}

static int by_events(const void *a, const void *b)
{
    const struct query_count *x = a, *y = b;

    return COMPARE(y->events, x->events) ?: COMPARE(x->type, y->type)
        ?: strcmp(x->name.text, y->name.text);
}

/* Lists the groups, and after them one without events. */
static int give(const struct groups *g, enum query_group group, struct query_count **ret_groups,
                size_t *ret_n, struct query_result *result)
{
    struct query_count *groups = calloc(g->names.n + 1, sizeof *groups);
    size_t n = 0;

    if (groups == NULL)
        return -ENOMEM;
    result->events = 0;
    for (uint32_t i = 0; i < g->names.n; i++) {
        const struct name *name = &g->names.at[i];

        if (g->events[i] == 0)
            continue;
        result->events += groups[n].events = g->events[i];
        groups[n].type = name->tag;
        if (group == GROUP_MINUTE)
            memcpy(&groups[n].minute, name->text, sizeof groups[n].minute);
        else
            memcpy(groups[n].name.text, name->text, name->bytes);
        n++;
    }
    qsort(groups, n, sizeof *groups, group == GROUP_MINUTE ? by_minute : by_events);
    *ret_groups = groups;
    *ret_n = n;
    return 0;
}

static int take_count(struct groups *g, enum query_group group, const struct query_count *c)
{
    return take(g, group, c->minute, c->type, c->name.text, strlen(c->name.text), c->events);
}

/* --- groups by a field ------------------------------------------------------------------------ */

static int add_value(struct counting *c, struct body_node node, uint64_t n)
{
    const struct value v = body_value(node, false, c->view.made);

    if (v.kind == VALUE_NONE)
        return add(&c->groups, 1, "", 0, n);
    if (v.bytes >= sizeof(struct query_name) || memchr(v.text, '\0', v.bytes) != NULL)
        return -EDOM;
    return add(&c->groups, 0, v.text, v.bytes, n);
}

static int count_by_field(struct counting *c, const struct event_out *event)
{
    int e = event_view_init(&c->view, event->event, event->event_bytes, NULL, 0, NULL);

    e = e ?: add_value(c, event_message_field(&c->view, c->run->query->group_field), 1);
    c->run->result->has_misfits |= c->view.has_misfit;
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
    const struct schema_field *f = c->run->query->group_field;
    struct body_check check = { 0 };
    const struct body_node node =
        t->cell.data != NULL ? body_field(&check, f, f, t->cell) : (struct body_node){ 0 };

    c->run->result->has_misfits |= check.fault != BODY_FITS;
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
            scan_body_cells(s, c->run->query->group_field, s->row + i,
                            MIN(s->rows - i, STRIPE_CHUNK_ROWS), cell,
                            memset(is_misfit, false, sizeof is_misfit));
        if ((s->row[i].flags & simple) == simple) {
            e = tally_cell(c, tally, cell[at]);
            c->run->result->has_misfits |= is_misfit[at];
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

    if (c->group != GROUP_SOURCE)
        return take(&c->groups, c->group, row->time_ns / INDEX_MINUTE_NS,
                    s->stripe->chunk[row->chunk].type, symbol->text, symbol->bytes, n);
    if ((e = scan_event(s, row, &event)) < 0)
        return e;
    index_fields_read(&f, event.event, event.event_bytes);
    return add(&c->groups, 0, f.source, f.source_bytes, n);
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
    const struct schema_field *f = c->group == GROUP_FIELD ? c->run->query->group_field : NULL;
    const uint32_t fields = f != NULL                  ? EVENT_BODY_BIT(schema_top(f)->number)
                            : c->group == GROUP_SOURCE ? EVENT_TOP_BIT(sluice_v1_Event_source_tag)
                                                       : 0;

    return scans_visit(
        c->run, stripes,
        &(struct scan_wish){ c->run->query, from_ns, to_ns, fields, .order = SCAN_BY_SYMBOL },
        f != NULL ? count_scan_by_field : count_scan, c);
}

/* --- a part ----------------------------------------------------------------------------------- */

static int count_row(void *counting, uint32_t row, const struct index_symbol *symbol)
{
    struct counting *c = counting;
    const bool by_source = c->group == GROUP_SOURCE;
    struct opened_counts counts;
    int e = 0;

    if (c->minutes.from_ns == 0 && c->minutes.to_ns == UINT64_MAX && c->part->is_wanted == NULL &&
        (c->group == GROUP_NONE || c->group == GROUP_SYMBOL))
        return take(&c->groups, c->group, 0, 0, symbol->name, symbol->name_bytes, symbol->events);
    opened_counts_open(&counts, c->part, row, c->minutes.from_ns, c->minutes.to_ns);
    while (e == 0 && opened_counts_next(&counts)) {
        const struct index_kind *kind = &c->part->kind[counts.at.kind];

        e = take(&c->groups, c->group, counts.at.minute, kind->type,
                 by_source ? kind->source : symbol->name,
                 by_source ? kind->source_bytes : symbol->name_bytes, counts.at.events);
    }
    return e ?: counts.error;
}

static int count_totals(struct counting *c)
{
    return (c->group == GROUP_SYMBOL ? query_symbol_rows
                                     : query_rows)(c->run->query, c->part->index, count_row, c);
}

/* --- a part with withdrawn events ------------------------------------------------------------- */

/* Counts whole minutes of a part into groups of their own, and adds those to the cache. */
static int cache_counts(struct counting *c, struct unpacked_key key, struct unpacked **ret)
{
    const struct groups all = c->groups;
    struct query_count *own;
    size_t n;
    int e;

    c->groups = (struct groups){ 0 };
    e = c->part->dividing_n == 0
            ? count_totals(c)
            : run_scan_range(c->run, &(struct aggregate){ .arg = c, .add_stripes = count_stripes },
                             c->part->part, c->minutes.from_ns, c->minutes.to_ns);
    e = e ?: give(&c->groups, c->group, &own, &n, &(struct query_result){ 0 });
    groups_fini(&c->groups);
    c->groups = all;
    if (e != 0)
        return e;
    *ret = unpacked_add(key, own, (n + 1) * sizeof *own, free);
    return *ret != NULL ? 0 : -ENOMEM;
}

static int count_cached(struct counting *c)
{
    const struct unpacked_key key =
        opened_key(c->part, c->run->query, c->minutes, UNPACKED_VISIBLE_COUNTS, c->group);
    struct unpacked *cached = unpacked_get(key);
    int e = cached == NULL ? cache_counts(c, key, &cached) : 0;

    if (e != 0)
        return e;
    for (const struct query_count *n = cached->data; e == 0 && n->events > 0; n++)
        e = take_count(&c->groups, c->group, n);
    unpacked_put(cached);
    return e;
}

static int count_part(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct counting *c = arg;
    const bool is_masked =
        o->is_wanted != NULL &&
        withdrawn_meets(query_withdrawn(c->run->query), o->part->first, o->part->next - 1);
    const int e = opened_wants_any(o) ? query_has_row(c->run->query, o->index) : 0;

    if (e <= 0)
        return e;
    c->part = o;
    c->minutes = whole_minutes_in(o->part, from_ns, to_ns);
    return o->dividing_n > 0 || is_masked ? count_cached(c) : count_totals(c);
}

static int totals_suffice(void *arg, const struct opened *o, bool *ret)
{
    *ret = true;
    return 0;
}

/* --- the whole -------------------------------------------------------------------------------- */

static int count_all(void *counting, struct run *r)
{
    struct counting *c = counting;
    int e = 0;

    c->run = r;
    groups_fini(&c->groups);
    for (size_t i = 0; e == 0 && i < c->queries_n; i++) {
        r->query = &c->queries[i];
        e = run_aggregate(r, &(struct aggregate){ count_part, totals_suffice, c, count_stripes });
    }
    return e;
}

int query_counts_together(struct parts *p, const struct query *q, size_t queries,
                          enum query_group group, struct query_count **ret_groups, size_t *ret_n,
                          struct query_result *ret)
{
    struct counting *c = calloc(1, sizeof *c);

    *ret = (struct query_result){ 0 };
    *ret_groups = NULL;
    *ret_n = 0;
    if (c == NULL)
        return -ENOMEM;
    c->queries = q;
    c->queries_n = queries;
    c->group = group;
    const int e =
        run_query(p, q, ret, count_all, c) ?: give(&c->groups, group, ret_groups, ret_n, ret);

    groups_fini(&c->groups);
    free(c);
    return MIN(e, 0);
}

int query_counts(struct parts *p, const struct query *q, enum query_group group,
                 struct query_count **ret_groups, size_t *ret_n, struct query_result *ret)
{
    return query_counts_together(p, q, 1, group, ret_groups, ret_n, ret);
}

int query_count(struct parts *p, const struct query *q, struct query_result *ret)
{
    struct query_count *all;
    const int e = query_counts(p, q, GROUP_NONE, &all, &(size_t){ 0 }, ret);

    free(all);
    return e;
}

int query_counts_add(enum query_group group, const struct query_count *more, size_t more_n,
                     struct query_count **groups, size_t *n, struct query_result *result)
{
    struct query_count *before = *groups;
    struct groups g = { 0 };
    int e = 0;

    for (size_t i = 0; e == 0 && i < *n + more_n; i++)
        e = take_count(&g, group, i < *n ? &before[i] : &more[i - *n]);
    e = e ?: give(&g, group, groups, n, result);
    if (e == 0)
        free(before);
    groups_fini(&g);
    return e;
}
