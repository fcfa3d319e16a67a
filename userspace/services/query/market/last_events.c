/*
 * last_events.c - finds the last trades and quotes by scanning stripes, the newest first. A goal is
 * a symbol and a kind for which a segment's index shows that it may have a later event than the
 * table.
 */
#include "query/market/last_events.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cluster/disk/packed.h"
#include "proto/event.pb.h"
#include "query/engine/scans.h"
#include "query/index/format/fields.h"

void settled_free(struct settled **s)
{
    for (unsigned i = 0; *s != NULL && i < 2; i++)
        event_copy_fini(&(*s)->event[i]);
    free(*s);
    *s = NULL;
}

void settled_depends(struct settled *s, const struct event_out *event)
{
    if (event->index != 0 && event->index <= s->mark.index) {
        s->mark.index = event->index;
        s->mark.record_ns = event->record_ns;
    }
}

static int settled_copy(struct settled **ret, const struct settled *s)
{
    int e = (*ret = calloc(1, sizeof *s)) != NULL ? 0 : -ENOMEM;

    if (e == 0)
        (*ret)->mark = s->mark;
    for (unsigned i = 0; e == 0 && i < 2 && s->event[i].out.index != 0; i++)
        e = event_copy_set(&(*ret)->event[i], &s->event[i].out);
    return e;
}

void last_events_fini(struct last_events *t)
{
    for (uint32_t i = 0; i < t->names.n * LAST_KINDS; i++) {
        newest_fini(&t->symbol[i / LAST_KINDS].last[i % LAST_KINDS]);
        settled_free(&t->symbol[i / LAST_KINDS].settled[i % LAST_KINDS]);
    }
    names_fini(&t->names);
    free(t->symbol);
    free(t->edge);
    *t = (struct last_events){ .own_type = t->own_type };
}

size_t last_events_bytes(const struct last_events *t)
{
    size_t bytes = t->names.n * (sizeof *t->symbol + sizeof *t->names.at);

    for (uint32_t i = 0; i < t->names.n * LAST_KINDS; i++) {
        const struct last_symbol *s = &t->symbol[i / LAST_KINDS];
        const struct settled *known = s->settled[i % LAST_KINDS];

        for (const struct newest *l = &s->last[i % LAST_KINDS]; l != NULL; l = l->rival)
            bytes += l->copy.room + (l->rival != NULL ? sizeof *l : 0);
        bytes += known != NULL ? sizeof *known + known->event[0].room + known->event[1].room : 0;
    }
    return bytes;
}

int64_t last_events_number(struct last_events *t, const void *symbol, size_t bytes)
{
    const uint32_t n = t->names.n;
    int64_t number;

    if (!ALLOC_GROW(t->symbol, t->room, n + 1u))
        return -ENOMEM;
    number = names_get(&t->names, 0, symbol, bytes);
    if (number == n)
        t->symbol[n] = (struct last_symbol){ .first_ns = UINT64_MAX };
    return number >= (t->symbols_max ?: QUERY_GROUPS_MAX) ? -E2BIG : number;
}

static uint8_t type_of(const struct last_events *t, enum last_kind kind)
{
    if (kind == LAST_QUOTE)
        return sluice_v1_EventType_QUOTE;
    return t->own_type ?: sluice_v1_EventType_TRADE;
}

/* LAST_KINDS: the table has no events of this type. */
static enum last_kind kind_of(const struct last_events *t, uint8_t type)
{
    return type == type_of(t, LAST_TRADE)   ? LAST_TRADE
           : type == type_of(t, LAST_QUOTE) ? LAST_QUOTE
                                            : LAST_KINDS;
}

bool last_events_are_asked(const struct last_events *t, const struct query *q, enum last_kind kind)
{
    return q->types == 0 || memchr(q->type, type_of(t, kind), q->types) != NULL;
}

/* --- the covered records ---------------------------------------------------------------------- */

static size_t edges_up_to(const struct last_events *t, uint64_t index)
{
    size_t low = 0, high = t->edges;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (t->edge[middle] <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static int cover(struct last_events *t, uint64_t first, uint64_t next, bool is_covered)
{
    const size_t from = first > 0 ? edges_up_to(t, first - 1) : 0, to = edges_up_to(t, next);
    const bool begins = from % 2 != is_covered, ends = to % 2 != is_covered;

    if (first >= next)
        return 0;
    if (!ALLOC_GROW(t->edge, t->edges_room, t->edges + 2))
        return -ENOMEM;
    memmove(t->edge + from + begins + ends, t->edge + to, (t->edges - to) * sizeof *t->edge);
    t->edges = t->edges - (to - from) + begins + ends;
    if (begins)
        t->edge[from] = first;
    if (ends)
        t->edge[from + begins] = next;
    return 0;
}

static uint64_t first_of(const struct query *q, const struct part *part)
{
    return MAX(part->first, q->expiry != NULL ? q->expiry->first : 0);
}

static uint64_t next_of(const struct query *q, const struct part *part)
{
    return MIN(part->next - 1, q->last) + 1;
}

static uint64_t first_uncovered(const struct last_events *t, uint64_t index)
{
    const size_t n = edges_up_to(t, index);

    return n % 2 == 1 ? t->edge[n] : index;
}

struct expiring {
    struct last_events *table;
    int dir;
    uint64_t since_ns[LAST_KINDS];
    uint64_t to_ns[LAST_KINDS]; /* the dropped events are before this time */
};

/* Only a late event can replace one that has expired, so few parts have to be searched again. */
static int uncover(struct expiring *x, const struct part_list *list, uint64_t before_ns)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < list->n; i++) {
        const struct part *part = list->at[i];
        struct part_list segments = { 0 };
        bool matters = false;

        for (unsigned k = 0; k < LAST_KINDS; k++)
            matters |= (part->form == PART_UNKNOWN || part->record_time_ns >= x->since_ns[k]) &&
                       (part->time_min < x->to_ns[k] ||
                        MAX(before_ns, x->since_ns[k]) < x->table->since_ns[k]);
        if (matters && part->form == PART_SEGMENTS &&
            packs_list(x->dir, part, part->first, part->next, &segments, NULL) == 0)
            e = uncover(x, &segments, before_ns);
        else if (matters)
            e = cover(x->table, part->first, part->next, false);
        parts_put(&segments);
        before_ns = part->is_cut ? before_ns : part->record_time_ns;
    }
    return e;
}

static bool has_expired(const struct newest *l, uint64_t first, uint64_t since_ns)
{
    for (; l != NULL && l->copy.out.index != 0; l = l->rival)
        if (l->copy.out.index < first || l->copy.out.record_ns < since_ns ||
            tiers_hole_at(l->copy.out.index) != NULL)
            return true;
    return false;
}

static bool holds(const struct settled_mark *m, const struct query *q, uint64_t first,
                  uint64_t since_ns)
{
    return m->index >= first && m->record_ns >= since_ns &&
           m->first <= (q->expiry != NULL ? q->expiry->first : 0) &&
           packed_hole_in(m->index, m->last) == NULL;
}

int last_events_expire(struct last_events *t, struct parts *p, const struct query *q)
{
    struct expiring x = { .table = t, .dir = parts_dir(p) };
    struct part_list list;
    bool has_changed = false;
    uint64_t first;
    int e = parts_get(p, q->last, &list);

    if (e < 0)
        return e;
    first = list.n > 0 ? first_of(q, list.at[0]) : UINT64_MAX;
    for (unsigned k = 0; k < LAST_KINDS; k++) {
        x.since_ns[k] = q->expiry != NULL ? q->expiry->since_ns[type_of(t, k)] : 0;
        for (struct last_symbol *s = t->symbol; s != NULL && s < t->symbol + t->names.n; s++) {
            if (s->settled[k] != NULL && (x.since_ns[k] < t->since_ns[k] ||
                                          !holds(&s->settled[k]->mark, q, first, x.since_ns[k])))
                settled_free(&s->settled[k]);
            if (!has_expired(&s->last[k], first, x.since_ns[k]))
                continue;
            x.to_ns[k] = MAX(x.to_ns[k], s->last[k].copy.out.time_ns + 1);
            newest_fini(&s->last[k]);
            s->amended_ns = k == LAST_TRADE ? 0 : s->amended_ns;
        }
        has_changed |= x.to_ns[k] > 0 || x.since_ns[k] < t->since_ns[k];
    }
    e = cover(t, 0, first, false);
    if (e == 0 && has_changed && list.n > 0)
        e = uncover(&x, &list, 0) ?: cover(t, list.at[list.n - 1]->next, UINT64_MAX, false);
    memcpy(t->since_ns, x.since_ns, sizeof t->since_ns);
    parts_put(&list);
    if (e < 0)
        last_events_fini(t);
    return e;
}

/* The last of all events is also the last of those that a query selects, if it is one of them. */
static bool is_selected(const struct query *q, const struct newest *l)
{
    for (; l != NULL; l = l->rival)
        if (l->copy.out.time_ns >= q->to_ns || MAX(l->copy.out.index, l->place >> 16) > q->last)
            return false;
    return q->sources == 0 && q->match == NULL;
}

int last_events_follow(struct last_events *t, const struct last_events *guide,
                       const struct query *q)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < guide->edges; i += 2)
        e = cover(t, guide->edge[i], guide->edge[i + 1], true);
    for (uint32_t i = 0; e == 0 && i < guide->names.n; i++) {
        const struct last_symbol *known = &guide->symbol[i];
        const struct name *name = &guide->names.at[i];
        struct last_symbol *s;
        int64_t number;

        if (known->first_ns >= q->to_ns || !query_wants_symbol(q, name->text, name->bytes))
            continue;
        number = last_events_number(t, name->text, name->bytes);
        if (number < 0)
            return (int)number;
        s = &t->symbol[number];
        s->first_ns = known->first_ns;
        for (unsigned k = 0; k < LAST_KINDS; k++) {
            const struct newest *l = &known->last[k];

            if (!last_events_are_asked(t, q, k) || l->copy.out.index == 0 ||
                l->copy.out.time_ns < q->from_ns)
                continue;
            s->is_open[k] = !is_selected(q, l);
            t->has_open |= s->is_open[k];
            if (k == LAST_TRADE && !s->is_open[k])
                s->amended_ns = known->amended_ns;
            for (; e == 0 && !s->is_open[k] && l != NULL; l = l->rival)
                e = newest_append(&s->last[k], &l->copy.out, l->place);
            if (e == 0 && !s->is_open[k] && q->from_ns == 0 && q->to_ns == UINT64_MAX &&
                known->settled[k] != NULL && known->settled[k]->mark.last <= q->last)
                e = settled_copy(&s->settled[k], known->settled[k]);
        }
    }
    return e;
}

/* --- the goals in a part ---------------------------------------------------------------------- */

struct goal {
    uint32_t number;
    enum last_kind kind;
    uint64_t from_ns, to_ns; /* where the segment has such events */
};

struct goals {
    struct goal *at;
    size_t n, room;
    bool has[LAST_KINDS]; /* the segment has wanted events of that kind */
};

struct search {
    struct run *run;
    struct query query; /* the run's */
    struct last_events *table;
    struct watch_list watch;
    const struct opened *segment;
    struct goals goals;     /* in that segment */
    uint32_t open;          /* the number of the last symbol that had an open goal */
    uint64_t met_before_ns; /* covered parts that end earlier have nothing for any */
};

static uint64_t time_of(const struct search *s, const struct goal *g)
{
    return s->table->symbol[g->number].last[g->kind].copy.out.time_ns;
}

static bool is_covered(const struct search *s, const struct part *part)
{
    return first_uncovered(s->table, first_of(&s->query, part)) >= next_of(&s->query, part);
}

static bool is_open_in(const struct last_symbol *s, enum last_kind k, const struct part *part)
{
    return s->is_open[k] && MAX(s->first_ns, s->last[k].copy.out.time_ns) <= part->time_max;
}

/* Finds the goal's minutes in the segment's counts, and adds it if it has any that may help. */
static int add_goal(struct search *s, uint32_t row, struct goal g)
{
    const struct opened *o = s->segment;
    struct opened_counts c;

    opened_counts_open(&c, o, row, 0, s->query.to_ns);
    while (opened_counts_next(&c)) {
        const uint64_t from_ns = c.at.minute * INDEX_MINUTE_NS;

        if (kind_of(s->table, o->kind[c.at.kind].type) != g.kind)
            continue;
        g.from_ns = MIN(g.from_ns, from_ns);
        g.to_ns = from_ns + MIN(INDEX_MINUTE_NS, UINT64_MAX - from_ns);
    }
    if (c.error < 0 || !part_overlaps(o->part, MAX(time_of(s, &g), g.from_ns), g.to_ns))
        return c.error;
    if (!ALLOC_GROW(s->goals.at, s->goals.room, s->goals.n + 1))
        return -ENOMEM;
    s->goals.at[s->goals.n++] = g;
    return 0;
}

static int add_goals(void *search, uint32_t row, const struct index_symbol *name)
{
    struct search *s = search;
    const struct part *part = s->segment->part;
    const bool only_open = s->table->has_open && is_covered(s, part);
    const int64_t number = last_events_number(s->table, name->name, name->name_bytes);
    int e = 0;

    if (number < 0)
        return (int)number;
    struct last_symbol *symbol = &s->table->symbol[number];

    if (s->table->remembers)
        symbol->first_ns = MIN(symbol->first_ns, part->time_min);
    for (unsigned k = 0; e == 0 && k < LAST_KINDS; k++) {
        const struct goal g = { (uint32_t)number, k, UINT64_MAX, 0 };

        if (s->goals.has[k] && time_of(s, &g) <= part->time_max &&
            (!only_open || is_open_in(symbol, k, part)))
            e = add_goal(s, row, g);
    }
    return e;
}

/* The goals of a symbol stand together. Those of many symbols are sorted like a watch list. */
static int find_goals(struct search *s, const struct opened *o)
{
    struct goals *goals = &s->goals;

    *goals = (struct goals){ .at = goals->at, .room = goals->room };
    s->segment = o;
    for (uint32_t i = 0; i < o->index->header.kinds; i++)
        if (opened_wants(o, i) && kind_of(s->table, o->kind[i].type) != LAST_KINDS)
            goals->has[kind_of(s->table, o->kind[i].type)] = true;
    if (!goals->has[LAST_TRADE] && !goals->has[LAST_QUOTE])
        return 0;
    return opened_error(o, s->run, query_symbol_rows(&s->query, o->index, add_goals, s));
}

/* --- the stripes of a segment ----------------------------------------------------------------- */

static int offer_row(struct search *s, struct scan *scan, const struct scan_row *row,
                     struct last_symbol *symbol, enum last_kind kind)
{
    const struct query *q = &s->query;
    struct index_fields f;
    struct event_out event;
    int e = scan_event(scan, row, &event);

    if (e < 0)
        return e;
    index_fields_read(&f, event.event, event.event_bytes);
    if (f.which == 0 && s->table->own_type == 0)
        return 0;
    /* A cancel counts even if the pattern does not match it. */
    if (f.amends && s->table->own_type == 0)
        symbol->amended_ns = MAX(symbol->amended_ns, event.time_ns);
    else if (q->match != NULL && (e = q->match(q->match_arg, &event)) <= 0)
        return e;
    return newest_offer(&symbol->last[kind], &event);
}

/* Goes backwards, because the last row of a symbol is usually its latest. */
static int offer_rows(void *search, struct scan *scan)
{
    struct search *s = search;
    struct last_events *t = s->table;
    int64_t number = 0;
    int e = 0;

    for (uint32_t i = scan->rows; e == 0 && i-- > 0;) {
        const struct scan_row *row = &scan->row[i];
        const struct stripe_symbol *name = &scan->stripe->symbol[row->symbol];
        const enum last_kind kind = kind_of(t, scan->stripe->chunk[row->chunk].type);

        if (i + 1 == scan->rows || row[1].symbol != row->symbol)
            number = last_events_number(t, name->text, MIN(name->bytes, INDEX_SYMBOL_BYTES));
        if (number < 0)
            return (int)number;
        struct last_symbol *symbol = &t->symbol[number];

        if (t->remembers)
            symbol->first_ns = MIN(symbol->first_ns, scan->part->time_min);
        if (row->time_ns >= symbol->last[kind].copy.out.time_ns)
            e = offer_row(s, scan, row, symbol, kind);
    }
    return e;
}

/* Narrows the query to the goals that these stripes may meet. False: there are none. */
static bool narrow_query(struct search *s, const struct goals *goals, const struct part_list *list,
                         struct query *q)
{
    uint64_t time_min = UINT64_MAX, floor_ns = UINT64_MAX;
    const struct goal *last = NULL;

    for (size_t i = 0; i < list->n; i++)
        time_min = MIN(time_min, list->at[i]->time_min);
    s->watch.n = 0;
    for (const struct goal *g = goals->at; g < goals->at + goals->n; g++) {
        const uint64_t from_ns = MAX(time_of(s, g), g->from_ns);

        if (from_ns > list->at[0]->time_max || g->to_ns <= time_min)
            continue;
        if (last == NULL || last->number != g->number)
            memcpy(s->watch.at[s->watch.n++].text, s->table->names.at[g->number].text,
                   sizeof s->watch.at->text);
        floor_ns = MIN(floor_ns, from_ns);
        last = g;
    }
    if (last != NULL)
        query_watch(q, &s->watch);
    q->from_ns = MAX(q->from_ns, floor_ns);
    return q->from_ns < q->to_ns;
}

static int note_covered(struct search *s, const struct part *part)
{
    const struct query *q = &s->query;

    return s->table->remembers ? cover(s->table, first_of(q, part), next_of(q, part), true) : 0;
}

/* The first stripe of the list is its newest. goals: NULL if the segment has no summary. */
static int scan_stripes(struct search *s, const struct part_list *list, const struct goals *goals,
                        uint64_t first)
{
    struct query q = s->query;
    int e = 0;

    q.first = MAX(q.first, first);
    q.types = 0;
    for (enum last_kind kind = 0; kind < LAST_KINDS; kind++)
        if (last_events_are_asked(s->table, &s->query, kind))
            q.type[q.types++] = type_of(s->table, kind);
    if (goals == NULL || narrow_query(s, goals, list, &q))
        e = scans_visit(s->run, list,
                        &(struct scan_wish){ .query = &q,
                                             .from_ns = q.from_ns,
                                             .to_ns = q.to_ns,
                                             .fields = UINT32_MAX,
                                             .order = SCAN_BY_SYMBOL,
                                             .needs_places = true },
                        offer_rows, s);
    for (size_t i = 0; e == 0 && i < list->n; i++)
        e = note_covered(s, list->at[i]);
    return e;
}

/* The first stripe meets most goals. Later ones come in growing groups, which the pool shares. */
static int search_stripes(struct search *s, struct part *part, const struct goals *goals)
{
    const uint64_t first =
        s->table->has_open ? 0 : first_uncovered(s->table, first_of(&s->query, part));
    struct part_list list = { 0 };
    size_t n = 0;
    int e = goals == NULL || ALLOC_GROW(s->watch.at, s->watch.room, goals->n)
                ? stripes_list(s->run, part, &list)
                : -ENOMEM;

    for (size_t i = 0; i < list.n; i++) {
        if (run_wants(s->run, list.at[i]) && list.at[i]->next > first)
            list.at[n++] = list.at[i];
        else
            parts_put_one(list.at[i]);
    }
    list.n = n;
    parts_sort_latest_first(&list);
    for (size_t i = 0; e == 0 && i < n; i = 2 * i + 1)
        e = scan_stripes(s, &(struct part_list){ .at = list.at + i, .n = MIN(i + 1, n - i) }, goals,
                         first);
    parts_put(&list);
    return e;
}

/* --- all parts -------------------------------------------------------------------------------- */

static int search_list(struct search *s, const struct part_list *list);

static int search_part(struct search *s, struct part *part)
{
    struct part_list segments = { 0 };
    struct opened o;
    int e;

    if (part->form == PART_SEGMENTS) {
        e = run_list_segments(s->run, part, part->first, s->query.last, &segments)
                ?: search_list(s, &segments);
        parts_put(&segments);
        return e;
    }
    e = opened_init(&o, s->run, part) ?: find_goals(s, &o);
    opened_fini(&o);
    if (e == -ENODATA || (e == 0 && s->goals.n > 0))
        e = search_stripes(s, part, e == 0 ? &s->goals : NULL);
    return e;
}

/* Going back in time, most goals stay met, so this begins with the one that was open last. */
static bool has_open_in(struct search *s, const struct part *part)
{
    const struct last_events *t = s->table;

    if (part->time_max < s->met_before_ns)
        return false;
    for (uint32_t i = 0; i < t->names.n; i++, s->open = (s->open + 1) % t->names.n)
        for (unsigned k = 0; k < LAST_KINDS; k++)
            if (is_open_in(&t->symbol[s->open], k, part))
                return true;
    s->met_before_ns = part->time_max;
    return false;
}

static bool may_help(struct search *s, const struct part *part)
{
    const struct last_events *t = s->table;
    const struct query *q = s->run->query;

    if (is_covered(s, part))
        return has_open_in(s, part);
    for (unsigned i = 0; i < q->symbols; i++) {
        const char *name = query_symbols(q)[i].text;
        const int64_t number = names_find(&t->names, 0, name, strlen(name));

        for (unsigned k = 0; k < LAST_KINDS; k++)
            if (last_events_are_asked(t, q, k) &&
                (number < 0 || t->symbol[number].last[k].copy.out.time_ns <= part->time_max))
                return true;
    }
    return q->symbols == 0;
}

static int search_list(struct search *s, const struct part_list *list)
{
    struct part **order = malloc((list->n + 1) * sizeof(struct part *));
    size_t n = 0;
    int e = 0;

    if (order == NULL)
        return -ENOMEM;
    for (size_t i = 0; e == 0 && i < list->n; i++) {
        if (!run_wants(s->run, list->at[i]))
            e = note_covered(s, list->at[i]);
        else if (s->table->has_open || !is_covered(s, list->at[i]))
            order[n++] = list->at[i];
    }
    parts_sort_latest_first(&(struct part_list){ .at = order, .n = n });
    for (size_t i = 0; e == 0 && i < n; i++) {
        e = may_help(s, order[i]) ? search_part(s, order[i]) : 0;
        e = e ?: note_covered(s, order[i]);
    }
    free(order);
    return e;
}

static int search_all(void *search, struct run *r)
{
    ((struct search *)search)->run = r;
    return search_list(search, &r->list);
}

int last_events_search(struct last_events *t, struct parts *p, const struct query *q,
                       struct query_result *ret)
{
    struct search s = { .query = *q, .table = t };

    assert(t->own_type == 0 || (q->types == 1 && q->type[0] == t->own_type));
    const int e = run_query(p, &s.query, ret, search_all, &s);

    watch_list_fini(&s.watch);
    free(s.goals.at);
    return MIN(e, 0);
}
