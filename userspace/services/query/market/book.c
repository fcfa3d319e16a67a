/*
 * book.c - rebuilds an order book. It goes back to the last snapshot or remembered state, and
 * applies the changes from there on.
 */
#include "query/market/book_private.h"

#include "base/protobuf/event_bounds.h"
#include "query/market/book_write.h"
#include "store/gaps/list.h"
#include "store/gaps/streams.h"

/* A state is remembered after so much work, counted in levels. */
#define WORK_OF_EVENT    16u
#define WORK_MIN         100000u
#define WORK_FOR_LEVEL   16u /* for each level that the state has */
#define MOMENT_BYTES_MAX (256u << 20)
/* No collector keeps more levels within the range, so earlier snapshots are not tried for more. */
#define KEPT_DEPTH_MAX (EVENT_LEVELS_MAX / 2)

/* --- which events ----------------------------------------------------------------------------- */

int book_read(struct rebuilding *r, uint64_t from_ns, uint64_t to_ns, bool newest_first,
              book_each_fn *each, void *arg)
{
    struct query q = r->query;

    q.from_ns = from_ns;
    q.to_ns = to_ns;
    return market_read(r->market, &q, newest_first, 0, each, arg);
}

static int on_newest(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_event e;

    if (!book_event_read(&e, event) || (r->venue != NULL && !fields_text_is(e.venue, r->venue)) ||
        (r->source != NULL && !fields_text_is(e.source, r->source)))
        return 0;
    if (event_copy_set(&r->newest, event) < 0)
        return -ENOMEM;
    return book_event_read(&r->chosen, &r->newest.out);
}

/* Sources that the query names feed one book together. */
bool book_belongs(struct rebuilding *r, const struct event_out *event, struct book_event *ret)
{
    bool has_venue;

    if (!book_event_read(ret, event))
        return false;
    has_venue = fields_texts_equal(ret->venue, r->chosen.venue);
    if (has_venue && (r->query.sources > 0 || fields_texts_equal(ret->source, r->chosen.source)))
        return true;
    if (!r->state.facts.has_others && (has_venue || r->market->request->book_venue[0] == '\0')) {
        r->state.facts.has_others = true;
        book_facts_note(&r->state.facts, event);
    }
    return false;
}

static bool is_change(const struct book_event *e)
{
    return !e->is_snapshot && !book_event_interrupts(e) && !book_event_is_provisional(e) &&
           !book_event_is_range(e);
}

static void name_book(struct rebuilding *r)
{
    struct {
        struct query_name symbol, source[QUERY_NAMES_MAX + 1], venue;
        bool venue_is_named;
    } key = { 0 };

    strcpy(key.symbol.text, r->query.symbol[0].text);
    for (unsigned i = 0; i < r->query.sources; i++)
        strcpy(key.source[i + 1].text, r->query.source[i].text);
    if (r->query.sources == 0)
        memcpy(key.source[0].text, r->chosen.source.at, wire_left(&r->chosen.source));
    memcpy(key.venue.text, r->chosen.venue.at,
           MIN(wire_left(&r->chosen.venue), sizeof key.venue.text));
    key.venue_is_named = r->market->request->book_venue[0] != '\0';
    sha256(r->mark.book, &key, sizeof key, NULL, 0);
}

/* --- where to begin --------------------------------------------------------------------------- */

static int on_late(void *is_late, const struct event_out *event)
{
    *(bool *)is_late = true;
    return 1;
}

/* A state no longer holds if one of its events has expired, or a late one belongs into it. */
static int check_state(struct rebuilding *r, const struct book_mark *mark, bool *ret_holds)
{
    const struct book_facts *f = &r->state.facts;
    struct query late = r->query;
    bool is_wrong = late.expiry != NULL && !expiry_sees(late.expiry, f->index_min, f->record_ns_min,
                                                        sluice_v1_EventType_ORDERBOOK);
    int e = 0;

    late.first = mark->last + 1;
    late.from_ns = f->from_ns - MIN(f->from_ns, BOOK_LAG_NS);
    late.to_ns = mark->to_ns;
    if (!is_wrong && mark->last < late.last)
        e = market_read(r->market, &late, true, 1, on_late, &is_wrong);
    if (e == 0)
        book_memo_confirm(r->market->parts, mark, is_wrong ? 0 : MAX(mark->last, late.last));
    *ret_holds = !is_wrong;
    return e;
}

int book_recall(struct rebuilding *r, uint64_t to_ns)
{
    r->query.from_ns = 0;
    for (;;) {
        struct book_mark mark = r->mark;
        bool holds;
        int e;

        book_state_fini(&r->state);
        mark.to_ns = to_ns;
        e = book_memo_find(r->market->parts, &mark, &r->state);
        if (e <= 0)
            return e;
        e = check_state(r, &mark, &holds);
        if (e != 0 || holds) {
            r->query.from_ns = mark.to_ns;
            return e;
        }
    }
}

static void provisional_pass(struct rebuilding *r)
{
    r->is_provisional = false;
    r->snapshot_ns = r->begin_ns = 0;
}

/* A producer repeats a provisional snapshot before its first change. So a change that follows one
 * is from another producer, and belongs to an earlier snapshot. It may lack the change before it,
 * too, unless it names a later one. So it yields to a book that was not interrupted. */
static int on_earlier(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_event e;

    if (!book_belongs(r, event, &e))
        return 0;
    const bool is_provisional = book_event_is_provisional(&e);

    if (r->is_provisional && !is_provisional) {
        if (book_event_interrupts(&e) || r->link_ns > event->time_ns) {
            r->link_ns = UINT64_MAX;
            return 1;
        }
        provisional_pass(r);
        r->has_change = true;
    }
    r->has_change = r->has_change || is_change(&e);
    if (!e.is_snapshot || (is_provisional && (r->has_change || r->is_provisional)))
        return 0;
    r->is_provisional = is_provisional;
    r->link_ns = book_event_previous_ns(&e);
    r->snapshot_ns = r->begin_ns = event->time_ns;
    r->snapshot_sequence = e.sequence;
    return !is_provisional;
}

/* Looks for the change that follows the snapshot by its number, but has an earlier time. If a
 * snapshot before that is no older by its number, the count has started anew instead. */
static int on_overtaken(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_event e;

    if (!book_belongs(r, event, &e))
        return 0;
    book_facts_note(&r->state.facts, event);
    if (e.is_snapshot && e.sequence >= r->snapshot_sequence)
        r->begin_ns = r->snapshot_ns;
    else if (book_event_follows(&e, r->snapshot_sequence))
        r->begin_ns = event->time_ns;
    return e.is_snapshot || e.sequence <= r->snapshot_sequence;
}

static int start_at_snapshot(struct rebuilding *r)
{
    const uint64_t from_ns = r->snapshot_ns - MIN(r->snapshot_ns, BOOK_LAG_NS);
    int e = 0;

    book_state_fini(&r->state);
    if (r->snapshot_sequence != 0) /* the state depends on the events that this looks at */
        e = book_read(r, from_ns, r->snapshot_ns, true, on_overtaken, r);
    r->state.facts.has_others = false;
    r->query.from_ns = r->begin_ns;
    return e;
}

/* --- the changes ------------------------------------------------------------------------------ */

struct ordered {
    uint64_t sequence;
    size_t number;
};

static int by_sequence(const void *a, const void *b)
{
    const struct ordered *x = a, *y = b;

    return COMPARE(x->sequence, y->sequence) ?: COMPARE(x->number, y->number);
}

int book_apply(void *rebuilding, const struct event_out *event)
{
    struct rebuilding *r = rebuilding;
    const int levels = book_state_apply(&r->state, event);

    if (levels < 0)
        return levels;
    r->work += WORK_OF_EVENT + (unsigned)levels;
    return 0;
}

int book_moment_add(struct event_list *moment, const struct event_out *event)
{
    if (moment->used + moment->n * sizeof *moment->event > MOMENT_BYTES_MAX)
        return -EOVERFLOW;
    return event_list_add(moment, event);
}

int book_moment_give(struct event_list *moment, book_each_fn *each, void *arg)
{
    const size_t n = moment->n;
    struct ordered *order = n > 1 ? malloc(n * sizeof *order) : NULL;
    bool is_numbered = order != NULL;
    int e = n > 1 && order == NULL ? -ENOMEM : 0;

    for (size_t i = 0; is_numbered && i < n; i++) {
        order[i] = (struct ordered){ event_sequence(event_list_get(moment, i)), i };
        is_numbered = order[i].sequence != 0;
    }
    if (is_numbered)
        qsort(order, n, sizeof *order, by_sequence);
    for (size_t i = 0; e == 0 && i < n; i++)
        e = each(arg, event_list_get(moment, is_numbered ? order[i].number : i));
    free(order);
    event_list_clear(moment);
    return e;
}

void book_remember(struct rebuilding *r, uint64_t to_ns)
{
    const size_t levels = r->state.side[BOOK_BIDS].used + r->state.side[BOOK_ASKS].used;
    struct book_mark mark = r->mark;

    if (r->is_provisional || r->work < WORK_MIN || r->work < WORK_FOR_LEVEL * levels)
        return;
    mark.to_ns = to_ns;
    book_memo_add(r->market->parts, &mark, &r->state);
    r->work = 0;
}

int book_moment_end(struct rebuilding *r, uint64_t time_ns, book_each_fn *each, void *arg)
{
    if (r->moment.n == 0 || r->moment.event[0].out.time_ns == time_ns || time_ns <= r->snapshot_ns)
        return 0;
    const int e = book_moment_give(&r->moment, each, arg);

    if (e >= 0)
        book_remember(r, time_ns);
    return MIN(e, 0);
}

static int on_change(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_event book;

    /* First, because the state before this time must not know of another source's event. */
    const int e = book_moment_end(r, event->time_ns, book_apply, r);

    if (e < 0 || !book_belongs(r, event, &book))
        return e;
    if (!r->is_provisional && book_event_is_provisional(&book)) {
        r->work = 0; /* no state is remembered for the time in which it counts */
        book_facts_note(&r->state.facts, event);
        /* The final snapshot replaces those of its stamp, even if the log has them later. */
        if (event->time_ns <= r->snapshot_ns)
            return 0;
        book_facts_check_link(&r->state.facts, book_event_previous_ns(&book));
        if (book.is_snapshot && event->index >= r->yielded.index)
            r->yielded = (struct yielded_snapshot){ event->index, event->time_ns,
                                                    .names_last_change =
                                                        book_event_previous_ns(&book) != 0 };
        return 0;
    }
    if (r->yielded.index != 0 && !book_event_interrupts(&book)) {
        r->yielded.names_last_change = false;
        if (event->index >= r->yielded.index)
            r->yielded.index = 0;
    }
    return book_moment_add(&r->moment, event);
}

/* --- several collectors ----------------------------------------------------------------------- */

struct rebuilding book_attempt_begin(const struct rebuilding *r, const void *key, size_t bytes)
{
    struct rebuilding attempt = {
        .market = r->market, .query = r->query, .chosen = r->chosen, .mark = r->mark
    };

    sha256(attempt.mark.book, r->mark.book, sizeof r->mark.book, key, bytes);
    return attempt;
}

void book_attempt_end(struct rebuilding *r, struct rebuilding *attempt, bool has_succeeded)
{
    event_list_fini(&attempt->moment);
    if (!has_succeeded) {
        book_state_fini(&attempt->state);
        return;
    }
    attempt->state.facts.has_others = r->state.facts.has_others;
    book_state_fini(&r->state);
    r->state = attempt->state;
}

/* The collectors' reports of the book's own stream. */
struct stream_news {
    uint64_t heard_ns;   /* 0: it has no stream */
    uint64_t covered_ns; /* UINT64_MAX: the stream has begun after the snapshot */
    uint32_t feeds;      /* of its source, which have run at its last mark or since then */
    bool has_gap;        /* between the snapshot and the end of the asked millisecond */
};

static struct stream_news stream_ask(const struct rebuilding *r)
{
    const struct query *q = r->market->query;
    struct stream_news news = { .covered_ns = UINT64_MAX };
    struct query_name source = { 0 };
    const uint64_t marked_ns = r->state.facts.marked_ns;
    const struct gaps_question since = { .from_ns = r->known_ns,
                                         .to_ns = q->to_ns + MIN(NS_PER_MS, UINT64_MAX - q->to_ns),
                                         .symbol = q->symbol[0].text,
                                         .source = source.text,
                                         .covered_ns = &news.covered_ns,
                                         .newest_ns = r->newest.out.time_ns,
                                         .heard_ns = &news.heard_ns,
                                         .feeds = &news.feeds,
                                         .feeds_ns =
                                             marked_ns - MIN(marked_ns, STREAMS_UNHEARD_NS) };

    memcpy(source.text, r->chosen.source.at, wire_left(&r->chosen.source));
    if (q->gaps.count != NULL)
        news.has_gap = q->gaps.count(q->gaps.arg, &since) > 0;
    return news;
}

static int on_yielded(void *attempt, const struct event_out *event)
{
    struct book_event e;

    if (!book_belongs(attempt, event, &e) || !book_event_is_provisional(&e))
        return 0;
    return book_apply(attempt, event);
}

/* Compares the book with the snapshot that has yielded to it. An equal one confirms the book. */
static int yielded_compare(struct rebuilding *r)
{
    struct yielded_snapshot *y = &r->yielded;
    struct rebuilding other = book_attempt_begin(r, NULL, 0);
    const int e = book_read(&other, y->time_ns, y->time_ns + 1, false, on_yielded, &other);

    y->differs |= !book_states_are_equal(&r->state, &other.state);
    if (!y->differs)
        r->known_ns = MAX(r->known_ns, y->time_ns);
    book_attempt_end(r, &other, false);
    return e;
}

static bool needs_merge(const struct rebuilding *r)
{
    const struct book_facts *f = &r->state.facts;
    const uint32_t depth = r->depth;
    const bool is_short =
        depth <= KEPT_DEPTH_MAX && book_state_short_side(&r->state, depth) != BOOK_SIDES;

    return f->sequence != 0 && (is_short || book_facts_is_out_of_step(f)) &&
           stream_ask(r).heard_ns != 0;
}

/* Rebuilds the book once more if a second collector may be the cause of its doubt. */
static int collectors_sort_out(struct rebuilding *r)
{
    struct book_facts *f = &r->state.facts;
    const bool is_unordered = f->outdated == BOOK_UNORDERED;
    int e = 0;

    r->known_ns = f->from_ns;
    if (f->snapshot.index == 0)
        return 0;
    r->is_sorted_out = is_unordered || needs_merge(r);
    if (r->is_sorted_out)
        e = is_unordered ? book_chain_rebuild(r) : book_merge_rebuild(r);
    r->is_sorted_out |= r->yielded.index != 0;
    if (e == 0 && r->yielded.index != 0)
        e = yielded_compare(r);
    if (is_unordered && r->yielded.differs && r->yielded.names_last_change)
        f->outdated = BOOK_UNORDERED;
    return e;
}

/* --- doubts ----------------------------------------------------------------------------------- */

static int on_later(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_facts *f = &r->state.facts;
    const bool has_others = f->has_others;
    struct book_event e;
    const bool is_next = book_belongs(r, event, &e) && !book_event_interrupts(&e);

    f->has_others = has_others;
    r->has_later_event = is_next;
    if (is_next && f->sequence != 0 && !e.is_snapshot && book_event_follows(&e, f->sequence))
        r->whole_ns = UINT64_MAX;
    return is_next;
}

/* The next change, perhaps from a second producer, may prove that the book lacks nothing. */
static int check_next(struct rebuilding *r)
{
    return book_read(r, r->query.to_ns, UINT64_MAX, false, on_later, r);
}

/* Do the reports show that another collector has kept the book in order since its interruption? A
 * mere report says nothing of a past time, since the book may have had a new snapshot meanwhile.
 * If the source has only one feed, a report after the mark is that feed's own, and was delayed. */
static bool has_other_collector(const struct rebuilding *r)
{
    const sluice_v1_QueryRequest *asked = r->market->request;
    const struct stream_news news = stream_ask(r);

    if (asked->as_of_ns != 0 || asked->as_of_index != 0 || r->yielded.differs ||
        news.heard_ns == 0 || news.has_gap || news.covered_ns == UINT64_MAX)
        return false;
    return news.covered_ns >= r->query.to_ns ||
           (!r->has_later_event && news.feeds > 1 &&
            news.heard_ns > r->state.facts.marked_ns + STREAMS_DOUBT_NS);
}

static int check_interruption(struct rebuilding *r)
{
    if (r->state.facts.outdated != BOOK_INTERRUPTED)
        return 0;
    const int e = check_next(r);

    if (r->whole_ns == UINT64_MAX || has_other_collector(r))
        r->state.facts.outdated = 0;
    return e;
}

static int on_last(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;
    struct book_event e;

    if (!book_belongs(r, event, &e) || book_event_interrupts(&e))
        return 0;
    r->whole_ns = e.sequence != 0 ? event->time_ns : 0;
    return 1;
}

/* Sets whole_ns. A break in the numbers makes the book doubtful by itself. */
static int check_numbers(struct rebuilding *r)
{
    return book_read(r, r->state.facts.from_ns, r->query.to_ns, true, on_last, r) ?: check_next(r);
}

static int check_gaps(struct rebuilding *r, uint64_t began_ns)
{
    const sluice_v1_QueryRequest *asked = r->market->request;
    const struct query *q = r->market->query;
    struct book_facts *f = &r->state.facts;
    const bool is_as_of = asked->as_of_ns != 0 || asked->as_of_index != 0;
    uint64_t covered_ns = UINT64_MAX;
    bool is_untracked = false;
    struct gaps_question since = { r->known_ns,
                                   q->to_ns,
                                   .symbol = q->symbol[0].text,
                                   .covered_ns = &covered_ns,
                                   .newest_ns = r->newest.out.time_ns,
                                   .query = asked,
                                   .is_untracked = &is_untracked };
    struct query_name chosen = { 0 };

    if (is_as_of)
        since.to_ns = MIN(q->to_ns - 1, MAX(asked->as_of_ns, r->newest.out.time_ns)) + 1;
    const uint32_t gaps = q->gaps.count(q->gaps.arg, &since);

    r->market->result->gaps = MAX(r->market->result->gaps, gaps);
    for (unsigned i = 0; f->snapshot.index != 0 && i < MAX(q->sources, 1); i++) {
        since.source = q->sources > 0
                           ? q->source[i].text
                           : memcpy(chosen.text, r->chosen.source.at, wire_left(&r->chosen.source));
        since.now_ns = began_ns;
        if (f->outdated != 0 || q->gaps.count(q->gaps.arg, &since) == 0)
            continue;
        const int e = check_numbers(r);

        if (e != 0)
            return e;
        since.whole_ns = r->whole_ns;
        if (q->gaps.count(q->gaps.arg, &since) == 0)
            continue;
        since.now_ns = 0;
        f->outdated = q->gaps.count(q->gaps.arg, &since) > 0 ? BOOK_IN_GAP : BOOK_UNHEARD;
    }
    if (is_untracked && f->outdated == 0)
        f->outdated = BOOK_UNTRACKED;
    if (covered_ns != UINT64_MAX && f->gaps == 0 &&
        (f->outdated == 0 || f->outdated == BOOK_UNHEARD))
        r->complete_ns = MIN(covered_ns, is_as_of ? since.newest_ns : since.to_ns - 1);
    return 0;
}

static int on_recent(void *arg, const struct event_out *event)
{
    struct rebuilding *r = arg;

    (void)book_belongs(r, event, &(struct book_event){ 0 });
    return r->state.facts.has_others;
}

/* Looks for other books before a recent snapshot. Feeds that send only snapshots replace one
 * another in the answer, although none has an event after the other's snapshot. */
static int find_others(struct rebuilding *r)
{
    const struct book_facts *f = &r->state.facts;
    const bool is_named = r->query.sources > 0 && r->market->request->book_venue[0] != '\0';
    const struct tiers_hole *hole = NULL; /* the book needs no pack that is lost there */
    struct query q = r->query;

    if (is_named || f->has_others || f->snapshot.index == 0 || f->changes >= BOOK_RECENT_EVENTS)
        return 0;
    q.from_ns = f->from_ns - MIN(f->from_ns, BOOK_RECENT_NS);
    q.to_ns = f->from_ns;
    q.hole = &hole;
    return market_read(r->market, &q, true, BOOK_RECENT_EVENTS - f->changes, on_recent, r);
}

static int rebuild(struct rebuilding *r)
{
    struct market *m = r->market;
    struct book_facts facts;
    int e;

    name_book(r);
    if (r->query.expiry != NULL) {
        r->mark.first = r->query.expiry->first;
        r->mark.since_ns = r->query.expiry->since_ns[sluice_v1_EventType_ORDERBOOK];
    }
    if (parts_is_owner(m->parts))
        (void)book_memo_load(m->parts, &r->query);
    e = book_recall(r, r->mark.to_ns);
    facts = r->state.facts;
    if (e == 0)
        e = market_read(m, &r->query, true, 0, on_earlier, r);
    r->state.facts = facts; /* the states on the way must not know of later events */
    /* The event before a provisional snapshot may be in the remembered state. */
    if (r->is_provisional && r->link_ns < r->query.from_ns && facts.outdated != BOOK_INTERRUPTED &&
        facts.index_max != 0)
        provisional_pass(r);
    if (e == 0 && r->snapshot_ns != 0)
        e = start_at_snapshot(r);
    if (e == 0)
        e = market_read(m, &r->query, false, 0, on_change, r);
    if (e == 0)
        e = book_moment_give(&r->moment, book_apply, r);
    if (e == 0)
        e = collectors_sort_out(r);
    r->plain_outdated = r->state.facts.outdated;
    return e ?: check_interruption(r);
}

int book_rebuild(struct rebuilding *r)
{
    struct market *m = r->market;
    const uint64_t began_ns = clock_unix_ns();

    r->query = market_query(m, sluice_v1_EventType_ORDERBOOK);
    r->mark = (struct book_mark){ .history = query_history(m->query),
                                  .to_ns = m->query->to_ns,
                                  .last = m->query->last };
    int e = market_read(m, &r->query, true, 0, on_newest, r);

    if (e == 0 && r->newest.out.index != 0)
        e = rebuild(r);
    event_list_fini(&r->moment);
    return e == 0 && m->query->gaps.count != NULL ? check_gaps(r, began_ns) : e;
}

int book_prepare(struct market *m)
{
    const char *venue = m->request->book_venue;
    struct rebuilding r = { .market = m,
                            .venue = venue[0] != '\0' ? venue : NULL,
                            .depth = m->request->book_depth };
    int e = book_rebuild(&r);

    if (e == 0 && r.newest.out.index != 0)
        e = find_others(&r)
                ?: book_write(&m->events, &r.state, &r.newest.out, r.depth, r.complete_ns);
    event_copy_fini(&r.newest);
    book_state_fini(&r.state);
    return e;
}
