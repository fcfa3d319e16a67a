/*
 * book_merge.c - rebuilds a book with numbers from the changes of several collectors, which may
 * have other times and batches. It begins at one snapshot, and takes each change that continues the
 * book's number (docs/design/books.md).
 */
#include "query/market/book_private.h"

#include <assert.h>

#define SNAPSHOTS_TRIED 4u

struct merging {
    struct rebuilding book;
    unsigned snapshots_to_pass;            /* on the way back to the one where it begins */
    uint64_t passed_sequence;              /* of the snapshot that was passed last */
    uint64_t ignored_ns, ignored_sequence; /* of the last snapshot that was left out */
};

static int on_earlier(void *arg, const struct event_out *event)
{
    struct merging *m = arg;
    struct book_event e;

    if (!book_belongs(&m->book, event, &e) || !e.is_snapshot)
        return 0;
    /* The numbers have begun again, so the later changes would pass for copies of old ones. */
    if (m->passed_sequence != 0 && e.sequence > m->passed_sequence)
        return 1;
    if (m->snapshots_to_pass > 0) {
        m->passed_sequence = e.sequence;
        m->snapshots_to_pass--;
        return 0;
    }
    m->book.snapshot_ns = event->time_ns;
    m->book.snapshot_sequence = e.sequence;
    return 1;
}

/* The further parts of a snapshot look like changes with the snapshot's number and time. */
static bool is_ignored_part(const struct merging *m, const struct book_event *e, uint64_t time_ns)
{
    return time_ns == m->ignored_ns && e->sequence == m->ignored_sequence &&
           e->sequence == m->book.state.facts.sequence + 1;
}

static int event_merge(void *arg, const struct event_out *event)
{
    struct merging *m = arg;
    struct rebuilding *r = &m->book;
    struct book_facts *f = &r->state.facts;
    const uint64_t sequence = f->sequence;
    struct book_event e;
    int result;

    (void)book_event_read(&e, event);
    book_facts_note(f, event);
    if (f->snapshot.index == 0) {
        const bool begins =
            e.is_snapshot && event->time_ns == r->snapshot_ns && e.sequence == r->snapshot_sequence;

        return begins ? book_apply(r, event) : 0;
    }
    if (book_event_interrupts(&e) || book_event_is_range(&e))
        return book_apply(r, event);
    if (e.is_snapshot) {
        m->ignored_ns = event->time_ns;
        m->ignored_sequence = e.sequence;
    }
    f->sequence_max = MAX(f->sequence_max, e.sequence);
    if (e.sequence < sequence) {
        /* So late, it is no copy of a change that the book has, but belongs to a new count. */
        f->gaps += e.sequence == 0 || event->time_ns > f->advanced_ns + BOOK_SKEW_NS;
        return 0;
    }
    if (e.is_snapshot || is_ignored_part(m, &e, event->time_ns) ||
        (e.sequence > sequence && !book_event_follows(&e, sequence)))
        return 0;
    result = book_apply(r, event);
    assert(f->sequence >= sequence); /* invariant 8 */
    return result;
}

static int on_event(void *arg, const struct event_out *event)
{
    struct merging *m = arg;
    struct rebuilding *r = &m->book;
    struct book_event book;
    const int e = book_moment_end(r, event->time_ns, event_merge, m);

    return e ?: book_belongs(r, event, &book) ? book_moment_add(&r->moment, event) : 0;
}

/* Leaves the state empty if there is no such snapshot. last_ns: the time of the last one. */
static int merge(struct merging *m, uint64_t last_ns)
{
    struct rebuilding *r = &m->book;
    int e = book_recall(r, r->query.to_ns);

    if (e == 0 && r->query.from_ns == 0) {
        e = book_read(r, 0, last_ns + 1, true, on_earlier, m);
        if (r->snapshot_sequence == 0)
            return e;
        r->query.from_ns = r->snapshot_ns - MIN(r->snapshot_ns, BOOK_SKEW_NS);
    }
    if (e == 0)
        e = book_read(r, r->query.from_ns, r->query.to_ns, false, on_event, m);
    return e ?: book_moment_give(&r->moment, event_merge, m);
}

/* A snapshot without a range may be an older collector's, so it cannot mend a cut one. */
static bool is_deep_enough(const struct book_state *merged, const struct book_state *plain,
                           uint32_t depth)
{
    return book_state_short_side(merged, depth) == BOOK_SIDES &&
           (book_facts_is_cut(&merged->facts) || !book_facts_is_cut(&plain->facts));
}

int book_merge_rebuild(struct rebuilding *r)
{
    const struct book_facts plain = r->state.facts;
    const uint32_t depth = r->depth;
    bool is_over = false;
    int e = 0;

    for (unsigned back = book_facts_is_out_of_step(&plain) ? 0 : 1;
         e == 0 && !is_over && back < SNAPSHOTS_TRIED; back++) {
        const uint64_t key[] = { plain.snapshot.index, plain.snapshot.slot, back };
        struct merging m = { book_attempt_begin(r, key, sizeof key), .snapshots_to_pass = back };
        const struct book_facts *f = &m.book.state.facts;

        e = merge(&m, plain.from_ns);
        const bool is_whole =
            e == 0 && f->snapshot.index != 0 && f->gaps == 0 && f->sequence >= f->sequence_max;
        const bool is_sound = is_whole && is_deep_enough(&m.book.state, &r->state, depth);

        is_over = is_sound || (back > 0 && !is_whole);
        book_attempt_end(r, &m.book, is_sound || (back == 0 && is_whole));
    }
    return e;
}
