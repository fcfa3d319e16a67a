/*
 * events.c - query_events(): merges the events of all parts by time.
 *
 * A part is opened only when the merge comes to its first event, so that a query with a limit reads
 * no more than it gives. A pack then gives way to its segments, and a segment to its frames. If too
 * many frames are open because their times overlap, the one whose next event is furthest away is
 * closed until then.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "query/engine/selection.h"

#define ROW_NONE   UINT32_MAX
#define ROW_LISTED (UINT32_MAX - 1) /* the symbol of a frame that has a list and no index */

/* The events of a row of an index, or a whole part that is not opened yet. */
struct stream {
    uint64_t time_ns, index; /* of its next event; for a whole part, no event comes before this */
    uint32_t slot, row;
    struct part *part;           /* it is one of its users */
    struct selection *selection; /* NULL: closed */
};

struct merge {
    struct run run;
    bool newest_first;
    uint64_t from_ns, to_ns;
    struct query_place after;
    uint64_t after_ns;
    struct stream *heap;
    size_t n, room;
    unsigned frames; /* streams that have one open */
};

/* --- order ------------------------------------------------------------------------------------ */

static bool is_before(const struct merge *m, const struct stream *a, const struct stream *b)
{
    const struct stream *x = m->newest_first ? b : a, *y = m->newest_first ? a : b;

    if (x->time_ns != y->time_ns)
        return x->time_ns < y->time_ns;
    return x->index != y->index ? x->index < y->index : x->slot < y->slot;
}

static void sift_down(struct merge *m)
{
    const struct stream s = m->heap[0];
    size_t at = 0, child;

    for (; (child = 2 * at + 1) < m->n; at = child) {
        if (child + 1 < m->n && is_before(m, &m->heap[child + 1], &m->heap[child]))
            child++;
        if (!is_before(m, &m->heap[child], &s))
            break;
        m->heap[at] = m->heap[child];
    }
    m->heap[at] = s;
}

static int push(struct merge *m, const struct stream *s)
{
    size_t at = m->n;

    if (!ALLOC_GROW(m->heap, m->room, m->n + 1))
        return -ENOMEM;
    m->n++;
    for (; at > 0 && is_before(m, s, &m->heap[(at - 1) / 2]); at = (at - 1) / 2)
        m->heap[at] = m->heap[(at - 1) / 2];
    m->heap[at] = *s;
    atomic_fetch_add(&s->part->users, 1);
    return 0;
}

static struct stream pop(struct merge *m)
{
    const struct stream s = m->heap[0];

    m->heap[0] = m->heap[--m->n];
    sift_down(m);
    return s;
}

/* --- streams ---------------------------------------------------------------------------------- */

static void close_stream(struct merge *m, struct stream *s)
{
    if (s->selection == NULL)
        return;
    m->frames -= s->part->form == PART_FRAME;
    selection_close(s->selection);
    free(s->selection);
    s->selection = NULL;
}

static void end_stream(struct merge *m, struct stream s)
{
    close_stream(m, &s);
    parts_put_one(s.part);
}

/* Returns as selection_next(). */
static int next_event(struct merge *m, struct stream *s)
{
    int e = selection_next(s->selection, &m->run);

    if (e == 1) {
        s->time_ns = s->selection->at.time_ns;
        s->index = s->part->first + s->selection->at.record;
        s->slot = s->selection->at.slot;
    }
    return e;
}

static void limit_frames(struct merge *m)
{
    struct stream *furthest = NULL;

    if (m->frames <= QUERY_FRAMES_MAX)
        return;
    for (struct stream *s = m->heap; s < m->heap + m->n; s++)
        if (s->selection != NULL && s->part->form == PART_FRAME &&
            (furthest == NULL || is_before(m, furthest, s)))
            furthest = s;
    assert(furthest != NULL);
    close_stream(m, furthest);
}

/* Opens the row at its first event that is after `after`, and not before `from`. in: the part's
 * index if it is open already, else NULL; this function owns it from then on. */
static int open_row(struct merge *m, const struct stream *from, struct opened *in, uint32_t row)
{
    const struct stream after = { .time_ns = m->after_ns,
                                  .index = m->after.index,
                                  .slot = m->after.slot };
    struct stream s = { .row = row, .part = from->part, .selection = malloc(sizeof *s.selection) };
    uint64_t from_ns = m->from_ns, to_ns = m->to_ns;
    int e;

    if (s.selection == NULL)
        return -ENOMEM;
    m->frames += s.part->form == PART_FRAME;
    if (in != NULL) {
        s.selection->own = *in;
        *in = (struct opened){ 0 };
        in = &s.selection->own;
    }
    if (m->newest_first && from->time_ns < to_ns)
        to_ns = from->time_ns + 1;
    if (!m->newest_first && from->time_ns > from_ns)
        from_ns = from->time_ns;
    e = selection_open(s.selection, &m->run, s.part, in, row, from_ns, to_ns, m->newest_first);
    while (e == 0 && (e = next_event(m, &s)) == 1 &&
           (is_before(m, &s, from) || (after.index != 0 && !is_before(m, &after, &s))))
        e = 0;
    if (e == 1 && (e = push(m, &s)) == 0)
        limit_frames(m);
    else
        close_stream(m, &s);
    return e;
}

static int open_part(struct merge *m, const struct stream *whole)
{
    const struct query *q = m->run.query;
    struct opened o;
    int e = 0;

    if (q->symbols == 0 || query_has_watch_list(q)) /* each row would take a cursor */
        return open_row(m, whole, NULL, INDEX_ALL);
    e = opened_init(&o, &m->run, whole->part);
    for (unsigned i = 0; e == 0 && i < q->symbols; i++) {
        const char *symbol = q->symbol[i].text;
        uint32_t row = ROW_LISTED;

        e = o.index == NULL ? 1 : index_find_symbol(o.index, symbol, strlen(symbol), &row);
        if (e == 1)
            e = open_row(m, whole, i + 1 == q->symbols ? &o : NULL, row);
        else if (e < 0)
            e = opened_error(&o, &m->run, e);
    }
    opened_fini(&o);
    return e;
}

static int push_parts(struct merge *m, const struct part_list *list)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < list->n; i++) {
        struct part *part = list->at[m->newest_first ? list->n - 1 - i : i];
        const struct stream oldest = { part->time_min, part->first, 0, ROW_NONE, part, NULL };
        const struct stream newest = { part->time_max, part->next, 0, ROW_NONE, part, NULL };

        if (run_wants(&m->run, part) && part_overlaps(part, m->from_ns, m->to_ns))
            e = push(m, m->newest_first ? &newest : &oldest);
    }
    return e;
}

static int push_frames(struct merge *m, struct part *part)
{
    struct part_list frames = { 0 };
    int e = run_leaves_out(&m->run, part) || run_excludes(&m->run, part)
                ? 0
                : frames_list(&m->run.frames, &part->segment, part->first, part->next, &frames);

    if (e == 0)
        e = push_parts(m, &frames);
    parts_put(&frames);
    return e;
}

static int take_time(void *arg, const struct event_out *event)
{
    *(uint64_t *)arg = event->time_ns;
    return 0;
}

/* Begins after the event that the query continues after. */
static int find_after(struct merge *m)
{
    int e = m->after.index != 0 ? run_event_at(&m->run, m->after, take_time, &m->after_ns) : 0;

    if (e < 0 || m->after.index == 0)
        return e;
    if (m->newest_first && m->after_ns < m->to_ns)
        m->to_ns = m->after_ns + 1;
    if (!m->newest_first && m->after_ns > m->from_ns)
        m->from_ns = m->after_ns;
    return 0;
}

/* Makes the next event the first one in the heap. Returns 0, also at the end, or 1 or 2 if the
 * query is over. */
static int open_parts(struct merge *m)
{
    int e = 0;

    while (e == 0 && m->n > 0 && m->heap[0].selection == NULL) {
        const struct stream s = pop(m);

        /* A frame that was closed may have a list now, or none any more. */
        if (s.row != ROW_NONE && m->run.query->symbols != 1)
            e = open_row(m, &s, NULL, s.row);
        else
            e = part_has_frames(s.part) ? push_frames(m, s.part) : open_part(m, &s);
        end_stream(m, s);
    }
    return e;
}

static void merge_fini(struct merge *m)
{
    for (size_t i = 0; i < m->n; i++)
        end_stream(m, m->heap[i]);
    free(m->heap);
}

static bool is_replaced(struct merge *m, const struct stream *s)
{
    const struct query *q = m->run.query;

    return q->needed_at != NULL && s->row != INDEX_ALL &&
           selection_skip(s->selection, &m->run, q->needed_at(q->needed_arg, s->time_ns));
}

static int run_merge(struct merge *m, uint64_t limit,
                     int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct event_out event;
    int e = find_after(m);

    /* A later page still tells of a hole that an earlier one has passed. */
    for (size_t i = 0; e == 0 && m->after.index != 0 && i < m->run.list.n; i++) {
        struct part *part = m->run.list.at[i];

        if (run_wants(&m->run, part) && !part_overlaps(part, m->from_ns, m->to_ns))
            (void)run_leaves_out(&m->run, part);
    }
    if (e == 0)
        e = push_parts(m, &m->run.list);
    while (e == 0 && (limit == 0 || m->run.result->events < limit)) {
        struct stream *s;

        e = open_parts(m);
        if (e != 0 || m->n == 0)
            break;
        s = m->heap;
        e = is_replaced(m, s) ? 0 : selection_read(s->selection, &m->run, &event);
        if (e == 1) {
            m->after = (struct query_place){ .index = s->index, .slot = s->slot };
            m->after_ns = s->time_ns;
            m->run.result->events++;
            e = each(arg, &event);
        }
        if (e != 0)
            break;
        e = next_event(m, s);
        if (e == 0)
            end_stream(m, pop(m));
        if (e == 1)
            sift_down(m);
        e = e == 1 ? 0 : e;
    }
    return run_result(&m->run, e);
}

int query_events(struct parts *p, const struct query *q, bool newest_first, uint64_t limit,
                 struct query_place after, int (*each)(void *arg, const struct event_out *event),
                 void *arg, struct query_result *ret)
{
    int e;

    assert(q->from_ns < q->to_ns);
    *ret = (struct query_result){ 0 };
    for (;;) {
        struct merge m = {
            .newest_first = newest_first, .from_ns = q->from_ns, .to_ns = q->to_ns, .after = after
        };

        e = run_begin(&m.run, p, q, ret);
        run_take_lists(&m.run);
        if (e == 0)
            e = run_merge(&m, limit, each, arg);
        merge_fini(&m);
        run_end(&m.run);
        after = m.after; /* events that were given are not given again */
        if (!run_again(&m.run, &e))
            return e;
    }
}

int query_find_event(struct parts *p, const struct query *q, struct query_place place,
                     int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct query_result result = { 0 };
    struct run run;
    int e;

    do {
        e = run_begin(&run, p, q, &result);
        if (e == 0)
            e = run_event_at(&run, place, each, arg);
        run_end(&run);
    } while (run_again(&run, &e));
    return e;
}

static int epoch_at(struct run *r, uint64_t index, uint64_t *ret)
{
    size_t n = r->list.n;
    struct index_record row;
    struct part *part;
    struct opened o;
    int e;

    while (n > 0 && (r->list.at[n - 1]->first > index ||
                     r->list.at[n - 1]->first == r->list.at[n - 1]->next))
        n--;
    if (n == 0)
        return -ENOENT;
    if (index >= r->list.at[n - 1]->next)
        index = r->list.at[n - 1]->next - 1;
    e = run_part_at(r, index, &part);
    if (e < 0)
        return e;
    e = opened_init(&o, r, part);
    if (e == 0)
        e = opened_error(&o, r, index_get_record(o.index, (uint32_t)(index - part->first), &row));
    if (e == 0)
        *ret = row.term >> CLUSTER_EPOCH_SHIFT;
    opened_fini(&o);
    parts_put_one(part);
    return e;
}

int query_epoch_at(struct parts *p, const struct query *q, uint64_t index, uint64_t *ret)
{
    struct query_result result = { 0 };
    struct run run;
    int e;

    do {
        e = run_begin(&run, p, q, &result);
        if (e == 0)
            e = epoch_at(&run, index, ret);
        run_end(&run);
    } while (run_again(&run, &e));
    return e;
}
