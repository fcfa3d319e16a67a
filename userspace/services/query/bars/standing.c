/*
 * standing.c - see standing.h.
 */
#include "query/bars/standing.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "proto/event.pb.h"
#include "query/engine/scan.h"
#include "query/index/format/fields.h"

#define WIDTH_NS_MIN NS_PER_S
#define WIDTH_GROWTH 16u

void standing_fini(struct standing *s) { amendments_fini(&s->changes); }

/* Finds the changes of a window that begins with that time, or ends with it. A window with too many
 * amendments is narrowed, until the week after it is the reason. Returns as amendments_of(). */
static int move_window(struct standing *s, struct parts *p, const struct query *q, uint64_t ns,
                       bool newest_first, struct query_result *result)
{
    struct query window = *q;
    int e;

    assert(q->from_ns <= ns && ns < q->to_ns);
    amendments_fini(&s->changes);
    s->from_ns = s->to_ns = 0;
    do {
        const uint64_t width_ns =
            MIN(MAX(s->width_ns, WIDTH_NS_MIN), newest_first ? ns + 1 - q->from_ns : q->to_ns - ns);

        window.from_ns = newest_first ? ns + 1 - width_ns : ns;
        window.to_ns = window.from_ns + width_ns;
        e = amendments_of(p, &window, result, &s->changes);
        if (e == -EMLINK)
            s->width_ns = width_ns / WIDTH_GROWTH;
        else if (s->changes.voids_n < AMENDMENTS_MAX / 4 / WIDTH_GROWTH) /* not the week after */
            s->width_ns = MIN(width_ns, UINT64_MAX / WIDTH_GROWTH) * WIDTH_GROWTH;
    } while (e == -EMLINK && s->width_ns > AMENDMENTS_WINDOW_NS / WIDTH_GROWTH / WIDTH_GROWTH);
    if (e == 0) {
        s->from_ns = window.from_ns;
        s->to_ns = window.to_ns;
    }
    return e;
}

static int matches(const struct query *q, const struct event_out *event)
{
    return q->match != NULL ? q->match(q->match_arg, event) : 1;
}

static bool wants_trades(const struct query *q)
{
    return q->types == 0 || memchr(q->type, sluice_v1_EventType_TRADE, q->types) != NULL;
}

/* --- events ----------------------------------------------------------------------------------- */

struct giving {
    struct standing *standing;
    struct parts *parts;
    const struct query *query;
    struct query_reader *to;
    struct query_result *result;
    int error; /* of a window; query_read() would take it for its own, and might go on */
};

static int give(struct giving *g, const struct event_out *event)
{
    const int e = matches(g->query, event);

    return e <= 0 ? e : query_give(g->to, event);
}

static bool is_in_window(const struct standing *s, uint64_t ns)
{
    return ns >= s->from_ns && ns < s->to_ns;
}

/* For a trade with an id. */
static int give_trade(struct giving *g, const struct event_out *event)
{
    struct standing *s = g->standing;
    const struct change *change;
    struct event_out corrected;

    if (!is_in_window(s, event->time_ns))
        g->error =
            move_window(s, g->parts, g->query, event->time_ns, g->to->newest_first, g->result);
    if (g->error != 0)
        return 1;
    change = amendments_change(&s->changes, event);
    if (change == NULL)
        return give(g, event);
    if (change->is_cancelled)
        return 0;
    return amendments_correct(&s->changes, change, event, &corrected) ?: give(g, &corrected);
}

/* In a window without any amendment, no event has to be decoded. */
static int on_event(void *arg, const struct event_out *event)
{
    struct giving *g = arg;
    struct index_fields f;

    if (is_in_window(g->standing, event->time_ns) && g->standing->changes.amendments == 0)
        return give(g, event);
    index_fields_of(&f, event);
    if (f.amends)
        return 0;
    if (!f.has_trade || (f.texts & 1u << sluice_v1_Trade_trade_id_tag) == 0)
        return give(g, event);
    return give_trade(g, event);
}

static bool is_unchanged(const struct standing *s, const struct scan *scan,
                         const struct scan_row *row)
{
    if ((row->flags & ROW_IS_PLAIN) == 0 || (row->flags & ROW_HAS_TRADE_ID) == 0)
        return (row->flags & ROW_IS_PLAIN) != 0;
    return is_in_window(s, row->time_ns) && !amendments_change_row(&s->changes, scan, row);
}

static int on_rows(void *arg, struct scan *scan, const struct scan_row *row, uint32_t n)
{
    struct giving *g = arg;
    int e = 0;

    for (uint32_t first = 0, i = 0; e == 0 && first < n; first = ++i) {
        struct event_out event;

        while (i < n && is_unchanged(g->standing, scan, &row[i]))
            i++;
        e = scan_give(scan, row + first, i - first, g->to);
        if (e != 0 || i == n)
            break;
        scan->given = &row[i];
        e = scan_event(scan, &row[i], &event)
                ?: ((row[i].flags & ROW_IS_PLAIN) != 0 ? give_trade(g, &event)
                                                       : on_event(g, &event));
    }
    return e;
}

int standing_read(struct standing *s, struct parts *p, const struct query *q,
                  struct query_reader *to, struct query_result *ret)
{
    struct giving g = { s, p, q, to, ret, 0 };
    struct query_reader stage = *to;

    if (!wants_trades(q))
        return query_read(p, q, to, ret);
    stage.each = on_event;
    stage.rows = on_rows;
    stage.arg = &g;
    const int e = query_read(p, q, &stage, ret);

    ret->events = to->given;
    return g.error < 0 ? g.error : e;
}

/* --- counts ----------------------------------------------------------------------------------- */

struct recounting {
    struct standing standing;
    const struct query *query;
    enum query_group group;
    struct query_count *difference; /* of the window */
    size_t n, room;
};

static int add_difference(struct recounting *r, uint64_t time_ns, const void *name, size_t bytes,
                          int events)
{
    struct query_count *d;

    if (events == 0)
        return 0;
    if (!ALLOC_GROW(r->difference, r->room, r->n + 1))
        return -ENOMEM;
    d = &r->difference[r->n++];
    *d = (struct query_count){ .minute = time_ns / INDEX_MINUTE_NS,
                               .type = sluice_v1_EventType_TRADE,
                               .events = (uint64_t)(int64_t)events };
    memcpy(d->name.text, name, bytes);
    return 0;
}

static int compare_matches(void *arg, const struct event_out *event)
{
    struct recounting *r = arg;
    const struct change *change = amendments_change(&r->standing.changes, event);
    const bool by_source = r->group == GROUP_SOURCE;
    struct index_fields f;
    int before, now = 0;

    index_fields_of(&f, event);
    if (change == NULL && !f.amends)
        return 0;
    before = matches(r->query, event);
    if (change != NULL)
        now = amendments_match(&r->standing.changes, change, event, r->query);
    if (before < 0 || now < 0)
        return MIN(before, now);
    return add_difference(r, event->time_ns, by_source ? f.source : f.symbol,
                          by_source ? f.source_bytes : f.symbol_bytes, now - before);
}

/* A pattern has to see each amendment, and each changed trade before and after its change. */
static int recount_matches(struct recounting *r, struct parts *p, struct query_result *result)
{
    const struct changes *c = &r->standing.changes;
    struct query q = *r->query;
    struct query_result part;

    q.match = NULL;
    q.type[0] = sluice_v1_EventType_TRADE;
    q.types = 1;
    q.from_ns = UINT64_MAX;
    q.to_ns = 0;
    for (const struct change *change = c->at; change < c->at + c->n; change++) {
        q.from_ns = MIN(q.from_ns, change->time_ns);
        q.to_ns = MAX(q.to_ns, change->time_ns + 1);
    }
    for (const struct void_row *row = c->voids; row < c->voids + c->voids_n; row++) {
        q.from_ns = MIN(q.from_ns, row->time_ns);
        q.to_ns = MAX(q.to_ns, row->time_ns + 1);
    }
    const int e =
        query_events(p, &q, false, 0, (struct query_place){ 0 }, compare_matches, r, &part);

    result->events_read += part.events_read;
    result->late |= part.late;
    result->full |= part.full;
    return e ?: part.late || part.full;
}

static int recount_window(struct recounting *r, struct parts *p, struct query_result *result)
{
    const struct changes *c = &r->standing.changes;
    int e = 0;

    r->n = 0;
    if (c->n + c->voids_n > 0 && r->query->match != NULL)
        return recount_matches(r, p, result);
    for (uint32_t i = 0; e == 0 && i < c->voids_n; i++) {
        const struct void_row *row = &c->voids[i];
        const struct name *name =
            r->group == GROUP_SOURCE ? &c->sources.at[row->source] : &c->symbols.at[row->symbol];

        e = add_difference(r, row->time_ns, name->text, name->bytes, -1);
    }
    return e;
}

/* Limits the range to the times of the log's events, so that no window covers empty years. */
static int fit_range(struct parts *p, struct query *q)
{
    uint64_t min_ns = UINT64_MAX, max_ns = 0;
    struct part_list list = { 0 };
    const int e = parts_get(p, q->last, &list);

    for (size_t i = 0; e == 0 && i < list.n; i++) {
        if (!part_overlaps(list.at[i], q->from_ns, q->to_ns))
            continue;
        min_ns = MIN(min_ns, list.at[i]->time_min);
        max_ns = MAX(max_ns, list.at[i]->time_max);
    }
    parts_put(&list);
    q->from_ns = MAX(q->from_ns, min_ns);
    q->to_ns = MIN(q->to_ns - 1, max_ns) + 1;
    return e;
}

int standing_counts(struct parts *p, const struct query *q, enum query_group group,
                    struct query_count **groups, size_t *n, struct query_result *result)
{
    struct recounting r = { .standing.width_ns = UINT64_MAX, .query = q, .group = group };
    struct query range = *q;
    int e;

    if (!wants_trades(q) || result->late || result->full)
        return 0;
    e = fit_range(p, &range);
    for (uint64_t ns = range.from_ns; e == 0 && ns < range.to_ns; ns = r.standing.to_ns) {
        e = move_window(&r.standing, p, &range, ns, false, result) ?: recount_window(&r, p, result);
        if (e == 0 && r.n > 0)
            e = query_counts_add(group, r.difference, r.n, groups, n, result);
    }
    *n = e == 0 ? *n : 0;
    standing_fini(&r.standing);
    free(r.difference);
    return MIN(e, 0);
}
