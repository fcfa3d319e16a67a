/*
 * standing.c - see standing.h.
 */
#include "query/bars/standing.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "proto/event.pb.h"
#include "query/bars/overlaps.h"
#include "query/bars/search.h"
#include "query/bars/superseded.h"
#include "query/index/format/fields.h"

#define WIDTH_NS_MIN      NS_PER_MS
#define WIDTH_NS_OF_PAGE  NS_PER_S /* its first window */
#define WIDTH_GROWTH      16u
#define WINDOW_VOIDS      250000u /* a window grows until it has about so many */
#define DIFFERENCES_ADDED 65536u  /* to the counts at once */

void standing_fini(struct standing *s) { amendments_fini(&s->changes); }

static bool wants(const struct query *q, uint8_t type)
{
    return q->types == 0 || memchr(q->type, type, q->types) != NULL;
}

static bool may_change(const struct query *q)
{
    return wants(q, sluice_v1_EventType_TRADE) || wants(q, sluice_v1_EventType_BAR);
}

static struct overlaps *overlaps_of(const struct query *q)
{
    return wants(q, sluice_v1_EventType_TRADE) ? q->overlaps : NULL;
}

/* Applies all rules. -EMLINK: the window has too many changes, and a narrower one may not. */
static int find_changes(struct standing *s, struct parts *p, const struct query *window,
                        struct query_result *result)
{
    struct changes *c = &s->changes;
    int e = 0;

    amendments_fini(c);
    if (wants(window, sluice_v1_EventType_TRADE))
        e = amendments_of(p, window, result, c);
    if (e == -EMLINK && window->to_ns - window->from_ns < AMENDMENTS_WINDOW_NS / 100)
        s->width_ns = WIDTH_NS_MIN; /* the week after it is the reason */
    if (e == 0 && wants(window, sluice_v1_EventType_BAR))
        e = superseded_drop(p, window, result, c);
    if (e == 0 && overlaps_of(window) != NULL)
        e = overlaps_drop(window->overlaps, p, window->from_ns, window->to_ns, result, c);
    return e ?: c->dropped > 0 ? changes_sort(c) : 0;
}

/* Each window collects the amendments of the week after it again. So it has to grow until its own
 * are no fewer, or else the cost would be the square of their number. */
static uint64_t next_width(const struct changes *c, uint64_t width_ns)
{
    const uint64_t wanted =
        MIN(MAX(WINDOW_VOIDS, 2 * c->amendments), AMENDMENTS_MAX - c->amendments);
    const uint64_t growth = wanted / (c->voids_n + 1);

    return MIN(width_ns, UINT64_MAX / WIDTH_GROWTH) * MAX(1, MIN(growth, WIDTH_GROWTH));
}

/* Finds the changes of a window that begins with that time, or ends with it. Returns as
 * amendments_of(). */
static int move_window(struct standing *s, struct parts *p, const struct query *q, uint64_t ns,
                       bool newest_first, struct query_result *result)
{
    struct overlaps *o = overlaps_of(q);
    uint64_t rest_ns = newest_first ? ns + 1 - q->from_ns : q->to_ns - ns;
    struct query window = *q;
    int e = o != NULL ? overlaps_judge(o, p, ns, newest_first, result) : 0;

    assert(q->from_ns <= ns && ns < q->to_ns && s->width_ns > 0);
    s->from_ns = s->to_ns = 0;
    if (e != 0)
        return e;
    if (o != NULL)
        rest_ns = MIN(rest_ns, newest_first ? ns + 1 - o->from_ns : o->to_ns - ns);
    for (;; s->width_ns /= WIDTH_GROWTH) {
        s->width_ns = MIN(s->width_ns, rest_ns);
        window.from_ns = newest_first ? ns + 1 - s->width_ns : ns;
        window.to_ns = window.from_ns + s->width_ns;
        e = find_changes(s, p, &window, result);
        if (e != -EMLINK || s->width_ns <= WIDTH_NS_MIN)
            break;
    }
    if (e == 0) {
        s->from_ns = window.from_ns;
        s->to_ns = window.to_ns;
        s->width_ns = next_width(&s->changes, s->width_ns);
    }
    return e;
}

static bool is_in_window(const struct standing *s, uint64_t ns)
{
    return ns >= s->from_ns && ns < s->to_ns;
}

/* --- events ----------------------------------------------------------------------------------- */

struct giving {
    struct standing *standing;
    struct parts *parts;
    const struct query *query; /* of the searches */
    struct query_reader *to;
    struct query_result *result;
    int error; /* of a window; query_read() would take it for its own, and might go on */
};

/* Could any rule change this row? */
static bool needs_window(const struct overlaps *o, const struct scan_row *row)
{
    return (row->flags & (ROW_IS_PLAIN | ROW_HAS_TRADE_ID)) != ROW_IS_PLAIN ||
           (o != NULL && (o->has_copies || !overlaps_has_judged(o, row->time_ns)));
}

static bool is_unchanged(const struct standing *s, const struct overlaps *o,
                         const struct scan *scan, const struct scan_row *row)
{
    if (!is_in_window(s, row->time_ns))
        return !needs_window(o, row);
    return !changes_may_have(&s->changes, row->time_ns) ||
           changes_of_row(&s->changes, scan, row) == NULL;
}

static int give_changed(struct giving *g, struct scan *scan, const struct scan_row *row)
{
    const struct query *q = g->query;
    struct changes *c = &g->standing->changes;
    const struct change *change = changes_of_row(c, scan, row);
    struct event_out sent, corrected;

    scan->given = row;
    if (change->is_cancelled)
        return 0;
    const int e = scan_event(scan, row, &sent) ?: amendments_correct(c, change, &sent, &corrected)
        ?: q->match != NULL ? q->match(q->match_arg, &corrected) : 1;

    return e == 1 ? query_give(g->to, &corrected) : e;
}

static int on_rows(void *arg, struct scan *scan, const struct scan_row *row, uint32_t n)
{
    struct giving *g = arg;
    struct standing *s = g->standing;
    struct overlaps *const o = overlaps_of(g->query);
    const struct scan_row *const end = row + n;
    int e = 0;

    s->passed_ns = row->time_ns;
    if (s->changes.times == NULL && is_in_window(s, row->time_ns) &&
        is_in_window(s, end[-1].time_ns))
        return scan_give(scan, row, n, g->to);
    while (e == 0 && row < end) {
        const struct scan_row *first = row;

        while (row < end && is_unchanged(s, o, scan, row))
            row++;
        if (row > first) {
            e = scan_give(scan, first, (uint32_t)(row - first), g->to);
        } else if (is_in_window(s, row->time_ns)) {
            e = give_changed(g, scan, row++);
        } else if (o != NULL && !overlaps_has_judged(o, row->time_ns)) {
            g->error = overlaps_judge(o, g->parts, row->time_ns, g->to->newest_first, g->result);
            e = g->error != 0;
        } else {
            g->error =
                move_window(s, g->parts, g->query, row->time_ns, g->to->newest_first, g->result);
            e = g->error != 0;
        }
    }
    return e;
}

static int check_log(const struct giving *g, uint64_t passed_ns)
{
    const struct query *q = g->query;
    const bool falls = g->to->newest_first;

    if (overlaps_of(q) == NULL)
        return 0;
    return overlaps_check_log(q->overlaps, g->parts,
                              minutes_of(passed_ns != 0 && !falls ? passed_ns : q->from_ns,
                                         passed_ns != 0 && falls ? passed_ns + 1 : q->to_ns));
}

int standing_read(struct standing *s, struct parts *p, const struct query *q,
                  struct query_reader *to, struct query_result *ret)
{
    struct query of_searches = *q;
    struct giving g = { s, p, &of_searches, to, ret, 0 };
    struct query_reader stage = *to;

    if (!may_change(q))
        return query_read(p, q, to, ret);
    if (to->limit > 0) /* or else each attempt at the page would end in the same search */
        of_searches.events_read_max = 0;
    if (s->width_ns == 0) {
        s->width_ns = to->limit > 0 ? WIDTH_NS_OF_PAGE : AMENDMENTS_WINDOW_NS;
        s->needs_unmatched = q->match != NULL && wants(q, sluice_v1_EventType_TRADE) &&
                             amendments_may_correct(p, q, to->limit == 0);
    }
    stage.rows = on_rows;
    stage.needs_unmatched = s->needs_unmatched;
    stage.arg = &g;
    const uint64_t passed_ns = s->passed_ns;

    *ret = (struct query_result){ 0 };
    const int e = check_log(&g, passed_ns) ?: query_read(p, q, &stage, ret);

    ret->events = to->given;
    ret->full |= q->events_read_max > 0 && ret->events_read > q->events_read_max;
    return g.error < 0 ? g.error : e ?: check_log(&g, passed_ns);
}

/* --- counts ----------------------------------------------------------------------------------- */

struct recounting {
    struct parts *parts;
    struct changes *changes; /* of the window */
    const struct query *query;
    enum query_group group;
    struct query_count **groups; /* these three are the caller's */
    size_t *groups_n;
    struct query_result *result;
    struct query_count *difference; /* not yet in the groups */
    size_t n, room;
};

static int add_differences(struct recounting *r)
{
    const size_t n = r->n;

    r->n = 0;
    return n > 0 ? query_counts_add(r->group, r->difference, n, r->groups, r->groups_n, r->result)
                 : 0;
}

static int add_difference(struct recounting *r, struct query_count count, const void *name,
                          size_t bytes)
{
    if (!ALLOC_GROW(r->difference, r->room, r->n + 1))
        return -ENOMEM;
    memcpy(count.name.text, name, bytes);
    r->difference[r->n++] = count;
    return r->n >= MAX(DIFFERENCES_ADDED, *r->groups_n) ? add_differences(r) : 0;
}

static int compare_matches(struct recounting *r, struct scan *scan, const struct scan_row *row,
                           const struct change *change)
{
    const struct query *q = r->query;
    const bool by_source = r->group == GROUP_SOURCE;
    struct index_fields f;
    struct event_out event;
    const int before = scan_event(scan, row, &event) ?: q->match(q->match_arg, &event);
    const int now = before < 0 ? before : amendments_match(r->changes, change, &event, q);

    if (now < 0 || now == before)
        return MIN(now, 0);
    index_fields_read(&f, event.event, event.event_bytes);
    return add_difference(r,
                          (struct query_count){ .minute = event.time_ns / INDEX_MINUTE_NS,
                                                .type = scan->wish.query->type[0],
                                                .events = (uint64_t)(int64_t)(now - before) },
                          by_source ? f.source : f.symbol,
                          by_source ? f.source_bytes : f.symbol_bytes);
}

static int compare_rows(void *arg, struct scan *scan, const struct scan_row *row, uint32_t n)
{
    struct recounting *r = arg;
    int e = 0;

    for (const struct scan_row *end = row + n; e == 0 && row < end; row++) {
        const struct change *change = changes_of_row(r->changes, scan, row);

        e = change != NULL ? compare_matches(r, scan, row, change) : 0;
    }
    return e;
}

/* A pattern has to see each void row of the type, and each corrected trade before and after. */
static int recount_matches(struct recounting *r, uint8_t type)
{
    const struct changes *c = r->changes;
    struct query q = *r->query;
    struct query_reader reader = { .arg = r,
                                   .fields = EVENT_TOP_BIT(sluice_v1_Event_source_tag),
                                   .rows = compare_rows,
                                   .needs_unmatched = c->n > 0 };

    q.type[0] = type;
    q.types = 1;
    q.from_ns = UINT64_MAX;
    q.to_ns = 0;
    for (uint32_t i = 0; type == sluice_v1_EventType_TRADE && i < c->n; i++) {
        q.from_ns = MIN(q.from_ns, c->at[i].time_ns);
        q.to_ns = MAX(q.to_ns, c->at[i].time_ns + 1);
    }
    for (const struct void_row *row = c->voids; row < c->voids + c->voids_n; row++) {
        q.from_ns = row->type == type ? MIN(q.from_ns, row->time_ns) : q.from_ns;
        q.to_ns = row->type == type ? MAX(q.to_ns, row->time_ns + 1) : q.to_ns;
    }
    return search_read(NULL, r->parts, &q, &reader, r->result);
}

static int recount_window(void *recounting, struct changes *c)
{
    struct recounting *r = recounting;
    int e = 0;

    r->changes = c;
    if (r->query->match != NULL)
        return recount_matches(r, sluice_v1_EventType_TRADE)
                   ?: recount_matches(r, sluice_v1_EventType_BAR);
    for (uint32_t i = 0; e == 0 && i < c->voids_n; i++) {
        const struct void_row *row = &c->voids[i];
        const struct name *name =
            r->group == GROUP_SOURCE ? &c->sources.at[row->source] : &c->symbols.at[row->symbol];

        e = add_difference(
            r,
            (struct query_count){ row->time_ns / INDEX_MINUTE_NS, row->type, .events = UINT64_MAX },
            name->text, name->bytes);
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

int standing_changes(struct parts *p, const struct query *q, struct query_result *result,
                     int (*each)(void *arg, struct changes *c), void *arg)
{
    struct standing s = { .width_ns = AMENDMENTS_WINDOW_NS };
    struct query range = *q;

    if (!may_change(q))
        return 0;
    int e = fit_range(p, &range);

    for (uint64_t ns = range.from_ns; e == 0 && ns < range.to_ns; ns = s.to_ns)
        e = move_window(&s, p, &range, ns, false, result) ?: each(arg, &s.changes);
    standing_fini(&s);
    return e;
}

int standing_counts(struct parts *p, const struct query *q, enum query_group group,
                    struct query_count **groups, size_t *n, struct query_result *result)
{
    struct recounting r = { p, NULL, q, group, groups, n, .result = result };

    if (result->late || result->full)
        return 0;
    const int e = standing_changes(p, q, result, recount_window, &r) ?: add_differences(&r);

    *n = e == 0 ? *n : 0;
    free(r.difference);
    return MIN(e, 0);
}
