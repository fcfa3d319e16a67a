/*
 * events.c - query_events(): merges the events of all parts by time.
 *
 * A part is opened only when the merge comes to its first event, so that a query with a limit reads
 * little more than it gives. A pack then gives way to its segments, and a segment to its stripes.
 * If too many stripes are open because their times overlap, each further one keeps only its next
 * events, and is scanned again when those are given.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "proto/event.pb.h"
#include "query/engine/scans.h"

#define OPEN_SCANS_MAX    6u
#define SHORT_SCANS_BYTES (32u << 20) /* of all of them */
#define SCAN_MAX_EXACT    1000000u    /* up to this limit, unmatched rows count one by one */
#define VECTORS_LIMIT_MIN 256u /* fewer events do not pay for the vectors of a whole stripe */
#define NEAR_STREAMS      15u  /* of the heap; they include the first four */

/* The rows of a scan, or a part that is not opened yet. */
struct stream {
    uint64_t time_ns;  /* of its next row; in a closed part, no event comes before this */
    struct part *part; /* it is one of its users */
    struct scan *scan; /* NULL: it is closed */
    uint32_t row;      /* the next one */
};

struct merge {
    struct run run;
    struct query_reader *to;
    struct scans *scans;
    bool newest_first;
    bool has_used_up_a_scan;
    uint64_t from_ns, to_ns;
    struct query_place after; /* the last event that it has dealt with */
    uint64_t after_ns;
    struct stream *heap;
    size_t n, room;
    unsigned open_scans; /* that are not short */
};

/* --- order ------------------------------------------------------------------------------------ */

/* Parts have no record in common, so at equal times their order is that of their events. */
static bool is_before(const struct merge *m, const struct stream *a, const struct stream *b)
{
    const struct stream *x = m->newest_first ? b : a, *y = m->newest_first ? a : b;

    if (x->time_ns != y->time_ns)
        return x->time_ns < y->time_ns;
    return x->part->first < y->part->first;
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

/* Leaves out the times before m->after. */
static void narrow_to_after(struct merge *m)
{
    if (m->after.index != 0 && m->newest_first && m->after_ns < m->to_ns)
        m->to_ns = m->after_ns + 1;
    if (m->after.index != 0 && !m->newest_first && m->after_ns > m->from_ns)
        m->from_ns = m->after_ns;
}

/* --- streams ---------------------------------------------------------------------------------- */

static void close_stream(struct merge *m, struct stream *s)
{
    if (s->scan == NULL)
        return;
    m->open_scans -= !s->scan->is_short;
    (s->row < s->scan->rows ? scans_keep : scans_put)(m->scans, s->scan);
    s->scan = NULL;
}

static void end_stream(struct merge *m, struct stream s)
{
    close_stream(m, &s);
    parts_put_one(s.part);
}

static int push_parts(struct merge *m, const struct part_list *list)
{
    int e = 0;

    for (size_t i = 0; e == 0 && i < list->n; i++) {
        struct part *part = list->at[m->newest_first ? list->n - 1 - i : i];

        if (run_wants(&m->run, part) && part_overlaps(part, m->from_ns, m->to_ns))
            e = push(m,
                     &(struct stream){ .time_ns = m->newest_first ? part->time_max : part->time_min,
                                       .part = part });
    }
    return e;
}

/* Lets a part give way to its segments or to its stripes. */
static int divide_part(struct merge *m, struct part *part)
{
    struct part_list smaller;
    int e;

    if (run_leaves_out(&m->run, part) || run_excludes(&m->run, part))
        return 0;
    e = part_is_segment(part) ? stripes_list(&m->run, part, &smaller)
                              : run_list_segments(&m->run, part, part->first, part->next, &smaller);
    e = e ?: push_parts(m, &smaller);
    parts_put(&smaller);
    return e;
}

/* --- stripes ---------------------------------------------------------------------------------- */

static struct scan_wish wish_of(const struct merge *m)
{
    const struct query_reader *to = m->to;
    const struct query *q = m->run.query;
    const bool counts_exactly = q->events_read_max > 0 && q->events_read_max <= SCAN_MAX_EXACT;
    const bool takes_vectors =
        to->vectors != NULL && q->types == 1 && (to->limit == 0 || to->limit >= VECTORS_LIMIT_MIN);

    return (struct scan_wish){ .query = q,
                               .from_ns = m->from_ns,
                               .to_ns = m->to_ns,
                               .fields = to->fields,
                               .order = m->newest_first ? SCAN_NEWEST_FIRST : SCAN_OLDEST_FIRST,
                               .keeps_unmatched = counts_exactly        ? ROW_IS_PLAIN
                                                  : to->needs_unmatched ? ROW_HAS_TRADE_ID
                                                                        : 0,
                               .needs_places = true,
                               .vector_fields = takes_vectors ? to->fields : 0 };
}

/* Begins the scans of the stripes whose turn comes next. The first stripe may be all that a query
 * with a limit needs. */
static void prepare_scans(struct merge *m, const struct scan_wish *w)
{
    if (m->to->limit > 0 && m->to->limit <= STRIPE_EVENTS_MAX && !m->has_used_up_a_scan)
        return;
    for (const struct stream *before = NULL, *next;; before = next) {
        next = NULL;
        for (const struct stream *s = m->heap; s < m->heap + MIN(m->n, NEAR_STREAMS); s++)
            if (s->part->form == PART_STRIPE && s->scan == NULL &&
                (before == NULL || is_before(m, before, s)) &&
                (next == NULL || is_before(m, s, next)))
                next = s;
        if (next == NULL || !scans_prepare(m->scans, &m->run, next->part, w))
            return;
    }
}

/* Has the merge passed this row? A scan of an earlier slice may have such rows. */
static bool is_passed(const struct merge *m, const struct scan *scan, const struct scan_row *row)
{
    const struct query_place at = scan_place(scan, row);
    const int order = row->time_ns != m->after_ns  ? (row->time_ns < m->after_ns ? -1 : 1)
                      : at.index != m->after.index ? (at.index < m->after.index ? -1 : 1)
                                                   : (int)at.slot - (int)m->after.slot;

    return (!m->newest_first && row->time_ns < m->from_ns) ||
           (m->after.index != 0 && (m->newest_first ? order >= 0 : order <= 0));
}

static uint32_t first_row(const struct merge *m, const struct scan *scan)
{
    uint32_t low = 0, high = scan->rows;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (is_passed(m, scan, &scan->row[middle]))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* One stripe's share of the memory, among all whose times overlap with its own. */
static size_t short_scan_bytes(const struct merge *m, const struct part *stripe)
{
    uint64_t events = stripe->events;

    for (const struct stream *s = m->heap; s < m->heap + m->n; s++)
        if (s->part->time_min <= stripe->time_max && s->part->time_max >= stripe->time_min)
            events += s->part->events;
    return MIN(SHORT_SCANS_BYTES / (budget_is_tight() ? 8 : 1) * stripe->events / events,
               STRIPE_PAYLOAD_MAX);
}

static int open_stripe(struct merge *m, struct part *stripe)
{
    struct stream s = { .part = stripe };
    struct scan_wish w;
    int e;

    narrow_to_after(m);
    if (!part_overlaps(stripe, m->from_ns, m->to_ns))
        return 0;
    w = wish_of(m);
    prepare_scans(m, &w);
    if ((e = scans_take(m->scans, &m->run, stripe, &w, &s.scan)) < 0)
        return e;
    s.row = first_row(m, s.scan);
    if (s.row == s.scan->rows && s.scan->is_cut) { /* an earlier slice has used it up */
        scans_put(m->scans, s.scan);
        return open_stripe(m, stripe);
    }
    e = run_count_many(&m->run, s.scan->unmatched);
    s.scan->unmatched = 0;
    if (e == 0 && s.row < s.scan->rows && !s.scan->is_short &&
        m->open_scans >= (budget_is_tight() ? 2 : OPEN_SCANS_MAX)) {
        e = scan_shorten(s.scan, s.row, short_scan_bytes(m, stripe));
        s.row = 0;
    }
    if (e == 0 && s.row < s.scan->rows) {
        s.time_ns = s.scan->row[s.row].time_ns;
        if ((e = push(m, &s)) == 0) {
            m->open_scans += !s.scan->is_short;
            return 0;
        }
    }
    m->has_used_up_a_scan = true;
    scans_put(m->scans, s.scan);
    return e;
}

/* The number of the first stream's next rows that come before those of all others. */
static uint32_t count_leading(const struct merge *m)
{
    const struct stream *second = m->n > 2 && is_before(m, &m->heap[2], &m->heap[1]) ? &m->heap[2]
                                  : m->n > 1                                         ? &m->heap[1]
                                                                                     : NULL;
    const struct query *q = m->run.query;
    struct stream s = m->heap[0];
    const struct scan_row *row = s.scan->row + s.row;
    uint32_t n = MIN(s.scan->rows - s.row, EVENT_VECTOR_ROWS), leading = 1;

    if (q->events_read_max > m->run.result->events_read)
        n = (uint32_t)MIN(n, q->events_read_max - m->run.result->events_read);
    s.time_ns = row[n - 1].time_ns;
    if (second == NULL || is_before(m, &s, second))
        return n;
    for (; leading < n; leading++) {
        s.time_ns = row[leading].time_ns;
        if (!is_before(m, &s, second))
            break;
    }
    return leading;
}

static int give_rows(struct merge *m)
{
    struct stream *s = m->heap;
    struct scan *scan = s->scan;
    const struct scan_row *row = scan->row + s->row;
    const uint32_t n = count_leading(m);
    int e = run_count_many(&m->run, n);

    if (e != 0)
        return e;
    scan->given = row;
    e = m->to->rows != NULL ? m->to->rows(m->to->arg, scan, row, n)
                            : scan_give(scan, row, n, m->to);
    const struct scan_row *last = e == 0 ? row + n - 1 : scan->given;

    m->run.result->events_read -= (uint64_t)(row + n - 1 - last); /* the next slice counts these */
    m->after = scan_place(scan, last);
    m->after_ns = last->time_ns;
    if (e != 0)
        return e;
    m->run.result->last = m->after; /* the next page need not look at rows that were left out */
    if ((s->row += n) < scan->rows) {
        s->time_ns = scan->row[s->row].time_ns;
        sift_down(m);
    } else if (scan->is_cut) {
        s->time_ns = m->after_ns;
        close_stream(m, s);
        sift_down(m);
    } else {
        m->has_used_up_a_scan = true;
        end_stream(m, pop(m));
    }
    return 0;
}

/* --- the merge -------------------------------------------------------------------------------- */

static int take_time(void *merge, struct scan *s)
{
    struct merge *m = merge;

    for (const struct scan_row *row = s->row; row < s->row + s->rows; row++) {
        const struct query_place at = scan_place(s, row);

        if (at.slot == m->after.slot && (m->after.epoch == 0 || m->after.epoch == at.epoch)) {
            m->after_ns = row->time_ns;
            return 1;
        }
    }
    return 0;
}

/* Scans the record of m->after for that event. Returns 1, 0 or an error. */
static int scan_for_after(struct merge *m, struct part *segment, const struct query *q)
{
    const struct scan_wish w = { .query = q, .to_ns = UINT64_MAX, .needs_places = true };
    const struct query *asked = m->run.query;
    struct query_result *result = m->run.result;

    m->run.query = q;
    m->run.result = &(struct query_result){ 0 };
    const int e = scans_visit_part(&m->run, segment, &w, take_time, m);

    m->run.query = asked;
    m->run.result = result;
    return e;
}

/* Finds the time of the event that the query continues after. That is nearly always one of the
 * query's symbols and types, but it may have expired, or be withdrawn. */
static int find_after(struct merge *m)
{
    const struct query_place *last = &m->scans->last;
    struct query q = *m->run.query;
    struct part *segment;

    m->after_ns = m->scans->last_ns;
    if (m->after.index == 0 || (last->index == m->after.index && last->slot == m->after.slot))
        return 0;
    int e = run_segment_at(&m->run, m->after.index, &segment);

    if (e < 0)
        return e;
    q.first = q.last = m->after.index;
    q.from_ns = q.deadline_ns = q.events_read_max = q.sources = 0;
    q.to_ns = UINT64_MAX;
    q.amendments = AMENDMENTS_TOO;
    q.expiry = NULL;
    q.match = NULL;
    if ((e = scan_for_after(m, segment, &q)) == 0 && q.symbols + q.types > 0) {
        q.symbols = q.types = 0;
        e = scan_for_after(m, segment, &q);
    }
    parts_put_one(segment);
    return e == 0 ? -ENOENT : MIN(e, 0);
}

static int merge_parts(struct merge *m)
{
    int e = find_after(m);

    if (e < 0)
        return e;
    narrow_to_after(m);
    e = push_parts(m, &m->run.list);
    /* A later page still tells of a hole that an earlier one has passed. */
    for (size_t i = 0; e == 0 && m->after.index != 0 && i < m->run.list.n; i++) {
        struct part *part = m->run.list.at[i];

        if (run_wants(&m->run, part) && !part_overlaps(part, m->from_ns, m->to_ns))
            (void)run_leaves_out(&m->run, part);
    }
    while (e == 0 && m->n > 0) {
        if (m->heap[0].scan != NULL) {
            e = give_rows(m);
            continue;
        }
        const struct stream s = pop(m);

        e = (s.part->form == PART_STRIPE ? open_stripe : divide_part)(m, s.part);
        end_stream(m, s);
    }
    return e;
}

/* Another run goes on after the last event that was given. */
int query_read(struct parts *p, const struct query *q, struct query_reader *to,
               struct query_result *ret)
{
    struct scans own = { 0 };
    struct merge m = { .to = to,
                       .scans = &own,
                       .newest_first = to->newest_first,
                       .from_ns = q->from_ns,
                       .to_ns = q->to_ns,
                       .after = to->after };
    int e;

    assert(q->from_ns < q->to_ns);
    *ret = (struct query_result){ 0 };
    if (to->scans != NULL && (m.scans = *to->scans = *to->scans ?: calloc(1, sizeof own)) == NULL)
        return -ENOMEM;
    do {
        e = run_begin(&m.run, p, q, ret) ?: merge_parts(&m);
        e = run_result(&m.run, e);
        while (m.n > 0)
            end_stream(&m, m.heap[--m.n]);
        assert(m.open_scans == 0);
        scans_rest(m.scans, &m.run, e == 0 && m.scans != &own);
        run_end(&m.run);
        m.scans->last = e == 0 ? m.after : (struct query_place){ 0 };
        m.scans->last_ns = m.after_ns;
    } while (run_again(&m.run, &e));
    ret->events = to->given;
    scans_fini(&own);
    free(m.heap);
    return e;
}

int query_events(struct parts *p, const struct query *q, bool newest_first, uint64_t limit,
                 struct query_place after, int (*each)(void *arg, const struct event_out *event),
                 void *arg, struct query_result *ret)
{
    return query_read(
        p, q, &(struct query_reader){ newest_first, limit, after, each, arg, .fields = UINT32_MAX },
        ret);
}
