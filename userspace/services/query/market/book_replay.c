/*
 * book_replay.c - applies events to books in their plain order. Wherever book.c might come to
 * another result, a view lets book.c rebuild the book instead.
 */
#include "query/market/book_replay.h"

#include "base/alloc.h"
#include "base/job/budget.h"
#include "event/markout.h"
#include "query/engine/symbols.h"
#include "query/market/book_private.h"
#include "store/gaps/list.h"

#define AHEAD_EVENTS  1024u
#define AHEAD_BYTES   (256u << 10)
#define DEFAULT_DEPTH 10u
#define ANY_SYMBOL    UINT32_MAX
#define IS_FOUND      1u /* as `uses` of a search */

#define REBUILD_EVENTS 2048u /* a rebuild takes at least as long as replaying so many events */
#define LEAD_BOOKS_MIN 5u    /* fewer are rebuilt one by one */

void book_replay_free(struct book_replay **replay)
{
    struct book_replay *p = *replay;

    if (p == NULL)
        return;
    for (uint32_t i = 0; i < p->books; i++) {
        book_state_fini(&p->book[i]->state);
        event_list_fini(&p->book[i]->moment);
        free(p->book[i]->shown);
        free(p->book[i]);
    }
    free(p->book);
    names_fini(&p->symbols);
    names_fini(&p->searched);
    watch_list_fini(&p->watch);
    event_list_fini(&p->ahead);
    scans_close(p->scans);
    book_replay_free(&p->older);
    free(p);
    *replay = NULL;
}

void book_replay_extend(struct book_replay *p, uint64_t to_ns)
{
    assert(p->until_ns == p->to_ns && p->next == p->ahead.n);
    scans_close(p->scans);
    p->scans = NULL;
    p->after = (struct query_place){ 0 };
    p->read_from_ns = p->to_ns;
    p->is_read = p->to_ns >= to_ns;
    p->to_ns = to_ns;
}

/* The query for book events before to_ns. A NULL leaves the replay's symbols or sources. */
static struct query query_of(const struct market *m, const char *symbol, const char *source,
                             uint64_t to_ns)
{
    struct query q = market_query(m, sluice_v1_EventType_ORDERBOOK);

    q.from_ns = 0;
    q.to_ns = to_ns;
    q.match = NULL;
    q.hole = NULL; /* a book cannot do without any event */
    if (m->replay->watch.n > 0)
        query_watch(&q, &m->replay->watch);
    q.symbols = symbol != NULL ? 1 : q.symbols;
    q.sources = source != NULL ? 1 : q.sources;
    if (symbol != NULL)
        strncpy(q.symbol[0].text, symbol, sizeof q.symbol[0].text - 1);
    if (source != NULL)
        strncpy(q.source[0].text, source, sizeof q.source[0].text - 1);
    return q;
}

/* --- the books -------------------------------------------------------------------------------- */

static bool joins_sources(const struct market *m)
{
    return m->query->sources > 0 && !m->replay->is_for_quotes;
}

static void name_set(struct query_name *to, struct wire text)
{
    const size_t bytes = MIN(wire_left(&text), sizeof to->text - 1);

    if (bytes > 0)
        memcpy(to->text, text.at, bytes);
    to->text[bytes] = '\0';
}

/* Reads an event, and finds or adds its book. That is NULL if the request does not want it. */
static int book_get(struct market *m, const struct event_out *event, struct book_event *e,
                    struct replayed_book **ret)
{
    struct book_replay *p = m->replay;
    const char *venue = m->request->book_venue;

    *ret = NULL;
    if (!book_event_read(e, event) || (venue[0] != '\0' && !fields_text_is(e->venue, venue)))
        return 0;
    const int64_t symbol =
        names_get_hinted(&p->symbols, &p->symbol_hint, 0, e->symbol.at, wire_left(&e->symbol));

    if (symbol < 0)
        return -ENOMEM;
    uint32_t *number = &p->symbols.at[symbol].uses;
    struct replayed_book *const first = *number > 0 ? p->book[*number - 1] : NULL, *b = first;

    while (b != NULL && !(fields_text_is(e->venue, b->venue.text) &&
                          (joins_sources(m) || fields_text_is(e->source, b->source.text))))
        b = b->next;
    if (b == NULL) {
        if (!ALLOC_GROW(p->book, p->books_room, p->books + 1) || (b = calloc(1, sizeof *b)) == NULL)
            return -ENOMEM;
        name_set(&b->symbol, e->symbol);
        name_set(&b->source, e->source);
        name_set(&b->venue, e->venue);
        b->is_plain = p->is_whole;
        b->change_sequence = p->is_whole ? 0 : UINT64_MAX;
        b->gap_begin_ns = UINT64_MAX;
        b->next = first;
        p->book[p->books++] = b;
        *number = p->books;
    }
    *ret = b;
    return 0;
}

static void note_last(struct replayed_book *b, const struct event_out *event,
                      const struct book_event *e)
{
    b->last = *event;
    b->last.event = NULL;
    name_set(&b->source, e->source);
    name_set(&b->currency, e->currency);
    b->change_sequence = e->is_snapshot ? 0 : e->sequence;
}

static bool is_later(const struct event_out *a, const struct event_out *b)
{
    return (COMPARE(a->time_ns, b->time_ns) ?: COMPARE(event_place(a), event_place(b))) > 0;
}

struct search {
    struct market *market;
    uint32_t events; /* that it may still look at */
    uint64_t newest_ns;
};

static int on_earlier(void *search, const struct event_out *event)
{
    struct search *s = search;
    struct replayed_book *b;
    struct book_event e;

    if (s->newest_ns > event->time_ns && s->newest_ns - event->time_ns > BOOK_RECENT_NS)
        return 1;
    const int result = book_get(s->market, event, &e, &b);

    if (b == NULL)
        return result;
    if (is_later(event, &b->last))
        note_last(b, event, &e);
    if (joins_sources(s->market)) /* the search of another source may miss a later change */
        b->change_sequence = UINT64_MAX;
    s->newest_ns = s->newest_ns ?: event->time_ns;
    return --s->events == 0;
}

int book_replay_search(struct market *m, const char *source)
{
    const struct query q = query_of(m, NULL, source, m->replay->from_ns);

    return market_read(m, &q, true, 0, on_earlier,
                       &(struct search){ m, .events = BOOK_RECENT_EVENTS });
}

/* Searches for the last book, unless that was done. *ret_found: there was one. */
static int search_once(struct market *m, uint32_t number, const char *symbol, const char *source,
                       bool *ret_found)
{
    struct book_replay *p = m->replay;
    const struct query *asked = m->query;
    const uint32_t known = p->searched.n;
    char key[sizeof number + INDEX_SOURCE_BYTES];
    const size_t bytes = source == NULL ? 0 : strnlen(source, INDEX_SOURCE_BYTES);
    const char *end = mempcpy(mempcpy(key, &number, sizeof number), source ?: "", bytes);
    const int64_t at = names_get(&p->searched, source != NULL, key, (size_t)(end - key));
    bool is_asked = source == NULL || asked->sources == 0;
    struct search s = { m, .events = 1 };
    int e = (int)MIN(at, 0);

    for (unsigned i = 0; !is_asked && i < asked->sources; i++)
        is_asked = strcmp(asked->source[i].text, source) == 0;
    if (at == known && is_asked) {
        const struct query q = query_of(m, symbol, source, p->from_ns);

        e = market_read(m, &q, true, 0, on_earlier, &s);
        p->searched.at[at].uses = s.events == 0 ? IS_FOUND : 0;
    }
    *ret_found = at >= 0 && p->searched.at[at].uses == IS_FOUND;
    return e;
}

static struct replayed_book *last_book(const struct book_replay *p, uint32_t symbol,
                                       const char *source)
{
    const uint32_t first = p->symbols.at[symbol].uses;
    struct replayed_book *last = NULL;

    for (struct replayed_book *b = first > 0 ? p->book[first - 1] : NULL; b != NULL; b = b->next)
        if ((source == NULL || strcmp(b->source.text, source) == 0) &&
            (last == NULL || is_later(&b->last, &last->last)))
            last = b;
    return last;
}

int book_replay_find(struct market *m, const char *symbol, const char *source,
                     struct replayed_book **ret)
{
    struct book_replay *p = m->replay;
    const int64_t number =
        names_get_hinted(&p->symbols, &p->symbol_hint, 0, symbol, strlen(symbol));
    bool has_books = true;

    if (number < 0)
        return -ENOMEM;
    *ret = last_book(p, (uint32_t)number, source);
    if (p->is_whole || (*ret != NULL && (*ret)->last.time_ns >= p->from_ns))
        return 0;
    /* Many feeds have only trades. Finding that out once saves a search for each symbol. */
    int e = source != NULL ? search_once(m, ANY_SYMBOL, NULL, source, &has_books) : 0;

    if (e == 0 && has_books)
        e = search_once(m, (uint32_t)number, symbol, source, &has_books);
    *ret = last_book(p, (uint32_t)number, source);
    return e;
}

/* --- moving on -------------------------------------------------------------------------------- */

static int on_ahead(void *replay, const struct event_out *event)
{
    struct book_replay *p = replay;

    p->after = (struct query_place){ event->index, event->slot, event->epoch };
    p->is_read = p->ahead.n < AHEAD_EVENTS && p->ahead.used < AHEAD_BYTES;
    return event_list_add(&p->ahead, event) ?: !p->is_read;
}

static int read_ahead(struct market *m)
{
    struct book_replay *p = m->replay;
    struct query q = query_of(m, NULL, NULL, p->to_ns);
    struct query_reader to = {
        .after = p->after, .each = on_ahead, .arg = p, .fields = UINT32_MAX, .scans = &p->scans
    };
    struct query_result part = { 0 };

    if (p->read_from_ns == p->from_ns && p->after.index == 0) {
        bool has_earlier;
        const int e = search_once(m, ANY_SYMBOL, NULL, NULL, &has_earlier);

        if (e != 0)
            return e;
        p->is_whole = !has_earlier;
    }
    q.from_ns = p->read_from_ns;
    event_list_clear(&p->ahead);
    p->next = 0;
    p->is_read = true;
    return budget_check(0) ?: market_account(m, &part, query_read(m->parts, &q, &to, &part));
}

int book_replay_peek(struct market *m, uint64_t *ret_ns)
{
    struct book_replay *p = m->replay;
    const int e = p->next == p->ahead.n && !p->is_read ? read_ahead(m) : 0;

    *ret_ns = p->next < p->ahead.n ? p->ahead.event[p->next].out.time_ns : UINT64_MAX;
    return e;
}

/* Adds the next event to the moment of its book. */
static int take_next(struct market *m, struct replayed_book ***changed_end)
{
    struct book_replay *p = m->replay;
    const struct event_out *event = event_list_get(&p->ahead, p->next++);
    struct replayed_book *b;
    struct book_event e;
    int result = book_get(m, event, &e, &b);

    if (b == NULL)
        return result;
    if (b->moment.n == 0) {
        const uint64_t quiet_ns = event->time_ns - MAX(b->last.time_ns, p->from_ns);

        b->earlier_sequence = quiet_ns > BOOK_LAG_NS ? 0 : b->change_sequence;
        b->has_snapshot = b->is_odd = false;
        b->next_changed = NULL;
        **changed_end = b;
        *changed_end = &b->next_changed;
    }
    /* A change with an earlier time may have overtaken a snapshot. */
    b->is_odd |= book_event_is_provisional(&e) ||
                 (e.is_snapshot && e.sequence != 0 && e.sequence < b->earlier_sequence);
    b->has_snapshot |= e.is_snapshot;
    note_last(b, event, &e);
    if (e.is_snapshot && p->on_snapshot != NULL)
        result = p->on_snapshot(p->arg, b, event);
    return result ?: book_moment_add(&b->moment, event);
}

static int apply(void *state, const struct event_out *event)
{
    const int levels = book_state_apply(state, event);

    return MIN(levels, 0);
}

int book_replay_step(struct market *m, uint64_t time_ns, bool shows)
{
    struct book_replay *p = m->replay;
    struct replayed_book **changed_end = &p->changed;
    struct book_out view;
    int e = 0;

    assert(p->until_ns <= time_ns && time_ns < p->to_ns);
    p->until_ns = time_ns;
    p->changed = NULL;
    for (uint64_t next_ns = time_ns; e == 0 && next_ns == time_ns;)
        e = take_next(m, &changed_end) ?: book_replay_peek(m, &next_ns);
    for (struct replayed_book *b = p->changed; e == 0 && b != NULL; b = b->next_changed) {
        if (shows && b->shown == NULL && (e = book_replay_view(m, b, &view)) == 0)
            e = book_replay_differs(p, b, &view) < 0 ? -ENOMEM : 0;
        b->is_plain = !b->is_odd && (b->is_plain || b->has_snapshot);
        b->stays_doubtful = false;
        if (e == 0 && b->is_plain)
            e = book_moment_give(&b->moment, apply, &b->state);
        event_list_clear(&b->moment);
    }
    p->until_ns = time_ns + 1;
    return e;
}

int book_replay_advance(struct market *m, uint64_t until_ns)
{
    uint64_t next_ns;
    int e = book_replay_peek(m, &next_ns);

    assert(until_ns >= m->replay->until_ns);
    while (e == 0 && next_ns < until_ns)
        e = book_replay_step(m, next_ns, false) ?: book_replay_peek(m, &next_ns);
    m->replay->until_ns = until_ns;
    return e;
}

/* --- beginning -------------------------------------------------------------------------------- */

/* The search for a lead-in: the time before the wanted one that has the books' last snapshots. */
struct lead {
    struct market *market;
    const struct tiers_hole *hole;
    uint64_t from_ns;
    uint64_t open;        /* books that have been met, but are not led in */
    uint64_t idle_events; /* since the last one that has helped */
};

/* A numbered snapshot needs the event before it too, which may have overtaken it. The search ends
 * when it has been idle for longer than the rebuilds of the open books would take. */
static int on_lead(void *lead, const struct event_out *event)
{
    struct lead *l = lead;
    const uint32_t books = l->market->replay->books;
    struct replayed_book *b = NULL;
    struct book_event e;
    const int result = l->hole != NULL ? 1 : book_get(l->market, event, &e, &b);

    if (b == NULL)
        return result;
    l->open += l->market->replay->books - books;
    if (!b->is_led_in && (e.is_snapshot || b->lead_ns != 0)) {
        b->lead_ns = b->lead_ns ?: event->time_ns;
        b->is_led_in = e.sequence == 0 || event->time_ns < b->lead_ns;
        l->open -= b->is_led_in;
        l->from_ns =
            MIN(l->from_ns, MAX(event->time_ns, b->lead_ns - MIN(b->lead_ns, BOOK_LAG_NS + 1)));
        l->idle_events = 0;
    }
    return ++l->idle_events > REBUILD_EVENTS * (l->open + 1);
}

static int add_replay(struct market *m, uint64_t from_ns)
{
    const bool is_for_quotes = m->request->book_quotes;
    struct book_replay *p = malloc(sizeof *p);

    if (p == NULL)
        return -ENOMEM;
    *p = (struct book_replay){ .older = m->replay,
                               .depth = is_for_quotes ? 1 : m->request->book_depth ?: DEFAULT_DEPTH,
                               .is_for_quotes = is_for_quotes,
                               .from_ns = from_ns,
                               .to_ns = from_ns,
                               .until_ns = from_ns,
                               .is_read = true,
                               .began_ns = clock_unix_ns() };
    m->replay = p;
    if (!ALLOC_GROW(p->watch.at, p->watch.room, m->query->symbols + 1))
        return -ENOMEM;
    p->watch.n = m->query->symbols;
    memcpy(p->watch.at, query_symbols(m->query), p->watch.n * sizeof *p->watch.at);
    watch_list_sort(&p->watch);
    return 0;
}

int book_replay_begin(struct market *m, uint64_t from_ns, uint32_t books)
{
    const struct query_gaps *gaps = &m->query->gaps;
    struct market back = { m->parts, m->query, m->request, .result = m->result };
    struct lead l = { &back, .from_ns = from_ns };
    int e = books >= LEAD_BOOKS_MIN ? add_replay(&back, from_ns) : 0;

    if (e == 0 && back.replay != NULL) {
        struct query q = query_of(&back, NULL, NULL, from_ns);

        q.hole = &l.hole;
        e = market_read(&back, &q, true, (uint64_t)REBUILD_EVENTS * books, on_lead, &l);
    }
    book_replay_free(&back.replay);
    if (e != 0 || (e = add_replay(m, l.from_ns)) != 0)
        return e;
    /* A rebuild would tell of producers' gaps since the snapshots, too. */
    if (l.from_ns < from_ns && gaps->count != NULL) {
        const uint32_t n =
            gaps->count(gaps->arg, &(struct gaps_question){ l.from_ns, from_ns, .symbol = "",
                                                            .query = m->request });

        m->result->gaps = MAX(m->result->gaps, n);
    }
    book_replay_extend(m->replay, from_ns);
    return book_replay_advance(m, from_ns);
}

static bool has_symbols(const struct book_replay *p, const struct names *symbols)
{
    for (uint32_t i = 0; p->watch.n > 0 && i < symbols->n; i++)
        if (!watch_list_has(&p->watch, symbols->at[i].text, symbols->at[i].bytes))
            return false;
    return true;
}

/* Is it cheaper for most books to go on until from_ns than to begin there? A beginning reads the
 * events since the snapshot twice, or those since a remembered state. */
static bool is_near(const struct book_replay *p, uint64_t from_ns)
{
    int64_t votes = 0;

    for (uint32_t i = 0; i < p->books; i++) {
        const struct book_facts *f = &p->book[i]->state.facts;
        const uint64_t back_ns = (p->to_ns - f->from_ns) / (1 + f->changes / (2 * REBUILD_EVENTS));

        if (f->snapshot.index != 0)
            votes += (from_ns - p->to_ns) / 2 <= back_ns ? 1 : -1;
    }
    return votes > 0 || from_ns == p->to_ns;
}

int book_replay_seek(struct market *m, const struct names *symbols, uint64_t from_ns,
                     uint64_t *ret_next_ns)
{
    struct book_replay **at, **best = NULL;
    struct offsets offsets = { 0 };
    int e = markout_read_offsets(&offsets, m->request->offsets);
    unsigned kept = m->request->newest_first || budget_is_tight() ? 1 : offsets.n + 1;

    for (at = &m->replay; *at != NULL && kept-- > 0;)
        at = &(*at)->older;
    book_replay_free(at);
    *ret_next_ns = UINT64_MAX;
    for (at = &m->replay; *at != NULL; at = &(*at)->older) {
        if (!has_symbols(*at, symbols))
            continue;
        if ((*at)->to_ns > from_ns)
            *ret_next_ns = MIN(*ret_next_ns, (*at)->to_ns);
        else if (best == NULL || (*at)->to_ns > (*best)->to_ns)
            best = at;
    }
    if (e != 0 || best == NULL || !is_near(*best, from_ns))
        return e ?: book_replay_begin(m, from_ns, symbols->n);
    struct book_replay *p = *best;

    *best = p->older;
    p->older = m->replay;
    m->replay = p;
    return 0;
}

/* --- a view ----------------------------------------------------------------------------------- */

/* Has the book a gap between its snapshot and to_ns? whole_ns: as in struct gaps_question. */
static bool has_gap(const struct market *m, struct replayed_book *b, uint64_t to_ns,
                    uint64_t whole_ns)
{
    const struct query *q = m->query;
    uint64_t heard_ns = 0;
    bool is_found = false;
    struct gaps_question since = { b->state.facts.from_ns,        to_ns,
                                   .symbol = b->symbol.text,      .whole_ns = whole_ns,
                                   .now_ns = m->replay->began_ns, .heard_ns = &heard_ns,
                                   .is_untracked = &is_found };

    for (unsigned i = 0; q->gaps.count != NULL && i < (joins_sources(m) ? q->sources : 1); i++) {
        since.source = joins_sources(m) ? q->source[i].text : b->source.text;
        const uint32_t gaps = q->gaps.count(q->gaps.arg, &since);

        is_found |= gaps > 0;
    }
    b->has_stream |= heard_ns != 0;
    return is_found;
}

/* Would book.c come to the plain state, too, and does the state tell whether it is doubtful? A
 * question about gaps waits for another thread, so each one covers as much time as it can. */
static bool is_settled(const struct market *m, struct replayed_book *b, bool is_short)
{
    const struct book_facts *f = &b->state.facts;
    const uint64_t until_ns = m->replay->until_ns;
    const bool is_as_of = m->request->as_of_ns != 0 || m->request->as_of_index != 0;
    uint64_t ahead_ns = UINT64_MAX - until_ns;

    if (f->snapshot.index == 0)
        return true;
    if (f->outdated == BOOK_UNORDERED || f->outdated == BOOK_INTERRUPTED)
        return false;
    if (until_ns > b->no_gap_ns && b->gap_begin_ns != f->from_ns) {
        if (!has_gap(m, b, until_ns, 0)) {
            while (ahead_ns > 0 && has_gap(m, b, until_ns + ahead_ns, 0))
                ahead_ns /= 4;
            b->no_gap_ns = until_ns + ahead_ns;
        } else if (!is_as_of && has_gap(m, b, until_ns, UINT64_MAX)) {
            b->gap_begin_ns = f->from_ns;
        } else {
            return false;
        }
    }
    return f->sequence == 0 || !b->has_stream || !(is_short || book_facts_is_out_of_step(f));
}

/* Gives the book the state that book.c finds for the replay's time. */
static int rebuild(struct market *m, struct replayed_book *b, bool *ret_is_doubtful)
{
    const struct book_replay *p = m->replay;
    const bool narrows = p->is_for_quotes && m->query->sources > 0;
    const struct query q =
        query_of(m, b->symbol.text, narrows ? b->source.text : NULL, p->until_ns);
    struct market one = { m->parts, &q, m->request, .result = m->result };
    struct rebuilding r = { .market = &one,
                            .source = joins_sources(m) ? NULL : b->source.text,
                            .venue = b->venue.text,
                            .depth = p->depth };
    const int e = book_rebuild(&r);

    *ret_is_doubtful = book_facts_are_doubtful(&r.state.facts);
    book_state_fini(&b->state);
    b->state = r.state;
    b->state.facts.outdated = r.plain_outdated;
    b->is_plain = e == 0 && !r.is_sorted_out && !r.is_provisional;
    event_copy_fini(&r.newest);
    return e;
}

int book_take_best(struct book_state *s, uint32_t depth, struct book_out *ret, bool *ret_is_short)
{
    *ret_is_short = false;
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        const struct book_bound *bound = &s->facts.bound[side];
        const int n = levels_best(&s->side[side], side == BOOK_BIDS, depth, &ret->level[side]);

        if (n < 0)
            return n;
        ret->levels[side] = (uint32_t)n;
        *ret_is_short |=
            bound->kind != BOUND_NONE &&
            ((uint32_t)n < depth || !book_bound_has(bound, side, ret->level[side][n - 1].price));
    }
    return 0;
}

int book_replay_view(struct market *m, struct replayed_book *b, struct book_out *ret)
{
    const struct book_replay *p = m->replay;
    const struct book_facts *f = &b->state.facts;
    bool is_short;

    *ret = (struct book_out){ p->until_ns - 1, b->symbol.text, b->source.text, b->venue.text,
                              .is_doubtful = true };
    int e = book_take_best(&b->state, p->depth, ret, &is_short);

    if (e != 0 || b->stays_doubtful)
        return e;
    if (b->is_plain && is_settled(m, b, is_short))
        ret->is_doubtful = book_facts_are_doubtful(f) || b->gap_begin_ns == f->from_ns;
    else
        e = rebuild(m, b, &ret->is_doubtful) ?: book_take_best(&b->state, p->depth, ret, &is_short);
    b->stays_doubtful = ret->is_doubtful |= is_short;
    return e;
}

int book_replay_differs(const struct book_replay *p, struct replayed_book *b,
                        const struct book_out *view)
{
    bool differs = b->shown == NULL || b->was_doubtful != view->is_doubtful;

    if (b->shown == NULL && (b->shown = calloc(BOOK_SIDES * p->depth, sizeof *b->shown)) == NULL)
        return -ENOMEM;
    b->was_doubtful = view->is_doubtful;
    for (unsigned side = 0; side < BOOK_SIDES; side++) {
        for (uint32_t i = 0; i < p->depth; i++) {
            struct level *was = &b->shown[side * p->depth + i];
            const struct level is =
                i < view->levels[side] ? view->level[side][i] : (struct level){};

            differs |= was->price != is.price || levels_size_of(was) != levels_size_of(&is) ||
                       (was->orders != is.orders && !p->is_for_quotes);
            *was = is;
        }
    }
    return differs;
}
