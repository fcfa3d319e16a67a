/*
 * row_search.c - see row_search.h. A query gives the stored events in the order of time, and the
 * search merges them with the rows of the question, which have the same order. It reads them as
 * they were sent (query.h), because it has to find cancelled trades and second copies, too.
 */
#include "trades/row_search.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/budget.h"
#include "base/protobuf/event_meaning.h"
#include "base/protobuf/wire.h"
#include "query/engine/keep_up.h"
#include "store/unpacked.h"

#define PASSED_MAX 500u               /* after so many unrelated events, a new query skips ahead */
#define AHEAD_NS   (86400 * NS_PER_S) /* how far the search looks past the rows for an empty time */
#define TIES_MIN   64u                /* so many rows of one time suggest that more will follow */
#define TIES_MAX   (1u << 20)         /* 32 MiB of the cache */
#define TIMEOUT_NS (60 * NS_PER_S)

static_assert(KNOWN_SYMBOLS_MAX <= QUERY_NAMES_MAX &&
                  KNOWN_SYMBOL_BYTES == sizeof(struct query_name),
              "the symbols of a question fit into a query");

/* A stored event under one of its names: its id, or its id without the suffix. */
struct stored_row {
    uint64_t name, contents, index;
    uint32_t slot;
    bool is_hidden, has_same_id;
};

/* The stored events of one time, while they are gathered. */
struct ties {
    struct stored_row *row;
    size_t n, room;
};

/* The state of one answer. */
struct searching {
    const struct rows_question *question;
    struct rows_known *known;
    struct parts *parts;
    struct expiry expiry;
    const struct withdrawn *withdrawn;
    struct query query;
    size_t at;         /* the first row that the query has not passed */
    size_t passed;     /* consecutive events that had the time of no row */
    bool has_met;      /* an event of the records up to as_of */
    struct ties *ties; /* if not NULL, it takes the events, and no row is judged */
    uint64_t hidden_last[KNOWN_ROWS_MAX];
    struct {
        uint64_t series, values;
    } bar[KNOWN_ROWS_MAX]; /* ROWS_FIND_REVISED: digests of the bars that the query has met */
};

static int events_each(const struct searching *s, const struct query *q,
                       int (*each)(void *arg, const struct event_out *event), void *arg)
{
    struct query_result result = { 0 };
    const int e =
        query_events(s->parts, q, false, 0, (struct query_place){ 0 }, each, arg, &result);

    return e < 0 ? e : result.late ? -ETIME : 0;
}

/* --- finding rows ----------------------------------------------------------------------------- */

/* Updates the verdicts of the rows that have the time and the name of a stored event. */
static void rows_judge(struct searching *s, uint64_t ns, const struct stored_row *event)
{
    const struct row_digest *row = s->question->row, stored = { ns, event->name, event->contents };
    size_t i = s->at;

    for (size_t end = s->question->n; i < end;) {
        const size_t middle = (i + end) / 2;

        if (row_digest_compare(&row[middle], &stored) < 0)
            i = middle + 1;
        else
            end = middle;
    }
    for (; i < s->question->n && row_digest_compare(&row[i], &stored) == 0; i++) {
        struct row_verdict *v = &s->known->verdict[i];
        enum row_state state = event->has_same_id ? ROW_NEW : ROW_DIFFERS;

        if (event->is_hidden) {
            state = event->has_same_id ? ROW_HIDDEN : ROW_NEW;
            s->hidden_last[i] = MAX(s->hidden_last[i], event->index);
        } else if (row[i].contents == stored.contents) {
            state = event->has_same_id ? ROW_IDENTICAL : ROW_COPIED;
        }
        if (state == ROW_COPIED && v->copies < UINT16_MAX)
            v->copies++;
        if (state != ROW_NEW && state >= v->state)
            *v = (struct row_verdict){ event->index, event->slot, v->copies,
                                       .state = (uint8_t)state };
        if (v->state == ROW_HIDDEN)
            v->index = s->hidden_last[i];
    }
}

static int event_take(struct searching *s, const struct event_out *event, struct row_digest digest,
                      bool has_same_id)
{
    const struct stored_row stored = {
        .name = digest.name,
        .contents = digest.contents,
        .index = event->index,
        .slot = event->slot,
        .is_hidden = withdrawn_has(s->withdrawn, event->index, event->event, event->event_bytes),
        .has_same_id = has_same_id,
    };
    struct ties *t = s->ties;

    if (t == NULL) {
        rows_judge(s, digest.ns, &stored);
        return 0;
    }
    if (t->n == t->room && (t->n >= TIES_MAX || budget_check(2 * t->room * sizeof stored) < 0))
        return -ENOMEM;
    if (!ALLOC_GROW(t->row, t->room, t->n + 1))
        return -ENOMEM;
    t->row[t->n++] = stored;
    return 0;
}

/* Events of one time come in the order of the log, so the last revision has the last word. */
static int revision_take(struct searching *s, const struct event_out *event,
                         const struct row_fields *f)
{
    const struct rows_question *q = s->question;
    const struct wire bar = wire_find(wire_init(f->event.at, f->event.n), sluice_v1_Event_bar_tag);
    const uint64_t series = XXH3_64bits_withSeed(f->symbol.at, f->symbol.n, row_variant(f));
    const uint64_t values =
        event_meaning_detail_digest(sluice_v1_Event_bar_tag, bar.at, wire_left(&bar));

    for (size_t i = s->at; i < q->n && q->row[i].ns == f->ns; i++) {
        if (q->row[i].name == event->index && q->row[i].contents == event->slot)
            s->bar[i] = (typeof(*s->bar)){ series, values };
        else if (s->bar[i].series == series)
            s->known->verdict[i].state = s->bar[i].values != values ? ROW_DIFFERS : ROW_NEW;
    }
    return 0;
}

/* Returns 1 to end the query, if the next row is far ahead. */
static int on_event(void *searching, const struct event_out *event)
{
    struct searching *s = searching;
    const struct rows_question *q = s->question;
    struct row_digest stored;
    struct row_fields f;

    s->has_met |= q->as_of == 0 || event->index <= q->as_of;
    while (s->at + 1 < q->n && q->row[s->at].ns < event->time_ns)
        s->at++;
    s->passed = q->row[s->at].ns > event->time_ns ? s->passed + 1 : 0;
    if (s->passed > 0 || !row_fields_read(&f, event->event, event->event_bytes))
        return s->passed > PASSED_MAX;
    if (q->kind == ROWS_FIND_REVISED)
        return f.type == sluice_v1_EventType_BAR ? revision_take(s, event, &f) : 0;
    if (q->kind == ROWS_FIND_VALUES)
        return event_take(s, event, row_values_digest(&f), false);
    stored = row_digest_make(&f);
    const int e = event_take(s, event, stored, true);

    stored.name = row_stem_name(&f);
    return e == 0 && stored.name != 0 ? event_take(s, event, stored, false) : e;
}

static int stored_compare(const void *left, const void *right)
{
    const struct stored_row *a = left, *b = right;

    if (a->name != b->name)
        return a->name < b->name ? -1 : 1;
    return (a->index > b->index) - (a->index < b->index)
               ?: (a->slot > b->slot) - (a->slot < b->slot);
}

/* Retention and the repair of a pack also change a query's events, so a key lasts only a minute. */
static struct unpacked_key ties_key(const struct searching *s, const struct query *q)
{
    const uint64_t inputs[] = { q->history, q->from_ns, s->expiry.first,
                                withdrawn_digest(s->withdrawn),
                                clock_monotonic_ns() / (60 * NS_PER_S) };
    const struct query_name names[] = { q->source[0], q->symbol[0] };
    uint8_t digest[SHA256_BYTES];

    assert(q->symbols <= 1 && q->to_ns == q->from_ns + 1);
    sha256(digest, inputs, sizeof inputs, names, sizeof names);
    return unpacked_key(q->last, digest, UNPACKED_TIES, q->symbols);
}

/* Returns the query's events as a cached array in the order of stored_compare(), or NULL. */
static struct unpacked *ties_get(struct searching *s, const struct query *q)
{
    const struct unpacked_key key = ties_key(s, q);
    struct unpacked *cached = unpacked_get(key);
    struct ties t = { 0 };

    if (cached != NULL)
        return cached;
    s->ties = &t;
    const int e = events_each(s, q, on_event, s);

    s->ties = NULL;
    if (e < 0 || t.n == 0) {
        free(t.row);
        return NULL;
    }
    qsort(t.row, t.n, sizeof *t.row, stored_compare);
    return unpacked_add(key, t.row, t.n * sizeof *t.row, free);
}

/* No index divides the events of one symbol and time, so each question about them would read them
 * all. This judges such rows by cached digests of the records up to as_of, which a sender keeps
 * for all its questions. Returns the first record that is still to be searched, or 0 for all. */
static uint64_t ties_judge(struct searching *s)
{
    const struct rows_question *q = s->question;
    struct query earlier = s->query;

    if (q->kind > ROWS_FIND_IF_WITHDRAWN || q->n < TIES_MIN || q->symbols > 1 ||
        q->row[0].ns != q->row[q->n - 1].ns)
        return 0;
    earlier.from_ns = q->row[0].ns;
    earlier.last = MIN(q->as_of ?: UINT64_MAX, earlier.last);
    struct unpacked *cached = ties_get(s, &earlier);

    if (cached == NULL)
        return 0;
    const struct stored_row *stored = cached->data;
    const size_t n = cached->bytes / sizeof *stored;

    for (size_t i = 0, at = 0; i < q->n; i++) {
        for (size_t end = n; at < end;) {
            const size_t middle = (at + end) / 2;

            if (stored[middle].name < q->row[i].name)
                at = middle + 1;
            else
                end = middle;
        }
        for (; at < n && stored[at].name == q->row[i].name; at++)
            rows_judge(s, q->row[i].ns, &stored[at]);
    }
    unpacked_put(cached);
    return earlier.last + 1;
}

static int on_first_event(void *ret_ns, const struct event_out *event)
{
    *(uint64_t *)ret_ns = event->time_ns;
    return 1;
}

/* Sets known.empty_to_ns, which only saves questions. So an unreadable pack ahead is no error. */
static void empty_time_find(struct searching *s)
{
    struct query ahead = s->query;

    ahead.first = 0;
    ahead.last = MIN(s->question->as_of ?: UINT64_MAX, ahead.last);
    ahead.symbols = ahead.symbols == 1;
    ahead.from_ns = s->question->row[0].ns;
    s->known->empty_to_ns = ahead.to_ns += AHEAD_NS;
    if (events_each(s, &ahead, on_first_event, &s->known->empty_to_ns) < 0)
        s->known->empty_to_ns = 0;
}

static int rows_find(struct searching *s)
{
    const struct rows_question *q = s->question;
    int e = 0;

    if (q->kind != ROWS_FIND_REVISED)
        s->expiry.withdrawn = NULL; /* the query has to give hidden events, too */
    for (; s->query.symbols < q->symbols; s->query.symbols++)
        strcpy(s->query.symbol[s->query.symbols].text, q->symbol[s->query.symbols]);
    s->query.to_ns = q->row[q->n - 1].ns + 1;
    s->query.first = ties_judge(s);
    do {
        s->query.from_ns = q->row[s->at].ns;
        s->passed = 0;
        e = events_each(s, &s->query, on_event, s);
    } while (e == 0 && s->passed > PASSED_MAX);
    /* After a stored event, the empty time would end within these rows, and save no question. */
    if (e == 0 && q->kind <= ROWS_FIND_IF_WITHDRAWN && !s->has_met)
        empty_time_find(s);
    return e;
}

/* --- counting --------------------------------------------------------------------------------- */

struct counting {
    const struct rows_span *span;
    uint64_t events, last_ns;
};

/* Counts what an index cannot: events without a symbol, and the distinct times of bars. */
static int on_counted(void *counting, const struct event_out *event)
{
    struct counting *c = counting;
    struct row_fields f;

    if (!row_fields_read(&f, event->event, event->event_bytes) ||
        f.symbol.n != strlen(c->span->symbol))
        return 0;
    if (c->span->bar_ns == 0) {
        c->events++;
    } else if (row_bar_ns(&f) == c->span->bar_ns) {
        c->events += f.ns != c->last_ns;
        c->last_ns = f.ns;
    }
    return 0;
}

static int events_count(const struct searching *s, const struct query *q, uint64_t *ret)
{
    struct query_result result;
    const int e = query_count(s->parts, q, &result);

    if (e < 0 || result.late)
        return e < 0 ? e : -ETIME;
    *ret = result.events;
    return 0;
}

/* Returns true and a count of at most `rows`, if even the whole minutes around the query's range
 * have no more events. Indexes and summaries count whole minutes, so this reads no event. */
static bool minutes_have_at_most(const struct searching *s, const struct query *q, uint64_t rows,
                                 uint64_t *ret)
{
    struct query wider = *q;
    uint64_t events;

    wider.from_ns -= q->from_ns % INDEX_MINUTE_NS;
    wider.to_ns = roundup(q->to_ns, INDEX_MINUTE_NS);
    if (events_count(s, &wider, &events) < 0 || events > rows)
        return false;
    *ret = events;
    return true;
}

static int span_count(const struct searching *s, const struct rows_span *span, uint64_t *ret)
{
    struct counting counting = { .span = span };
    struct query own = s->query, *q = &own;
    struct expiry expiry = s->expiry;
    uint64_t events;

    q->last = MIN(s->question->as_of ?: UINT64_MAX, q->last);
    q->last = span->first > 0 ? MIN(span->last, q->last) : q->last;
    /* A count applies q->first only to whole parts, but the log's beginning to each record. */
    q->first = span->first;
    expiry.first = MAX(expiry.first, span->first);
    q->expiry = &expiry;
    q->from_ns = span->first_ns;
    q->to_ns = span->last_ns + 1;
    q->types = span->type != 0;
    q->type[0] = span->type;
    q->symbols = span->symbol[0] != '\0';
    strcpy(q->symbol[0].text, span->symbol);
    *ret = 0;
    if (q->first > q->last || (span->rows > 0 && minutes_have_at_most(s, q, span->rows, ret)))
        return 0;
    int e = events_count(s, q, &events);

    if (e < 0)
        return e;
    if ((q->types > q->symbols && span->first == 0) || (span->bar_ns != 0 && events > span->rows))
        e = events_each(s, q, on_counted, &counting);
    else
        counting.events = events;
    *ret = counting.events;
    return e;
}

/* --- the question ----------------------------------------------------------------------------- */

/* Checks that the copies are durable, because their verdicts take the place of receipts. */
static void copies_confirm(struct row_search *s, struct trade_search *on)
{
    uint64_t index = 0;

    for (size_t i = 0; i < s->question.n; i++) {
        if (s->known.verdict[i].state == ROW_COPIED)
            index = MAX(index, s->known.verdict[i].index);
    }
    const bool is_degraded = trade_search_confirm(on, index, s->question.durability);

    for (size_t i = 0; i < s->question.n; i++)
        s->known.verdict[i].is_degraded = is_degraded;
}

void row_search_answer(struct row_search *s, struct trade_search *on)
{
    const struct rows_question *q = &s->question;
    const struct record_source *log = on->node.log;
    const struct tiers_hole *hole = NULL; /* a lost pack is no error: a file may restore its rows */
    struct searching x = { .question = q, .known = &s->known, .parts = on->node.parts };
    int e = 0;

    on->barrier = s->barrier;
    if (!trade_search_pass_barrier(on))
        return;
    x.query = trade_search_query(on, s->source, &x.expiry, &hole, TIMEOUT_NS);
    s->known.barrier = on->barrier;
    s->known.last = x.query.last;
    x.withdrawn = x.expiry.withdrawn;
    for (uint32_t i = 0; i < withdrawn_count(x.withdrawn); i++) {
        if (strcmp(x.withdrawn->at[i].source, s->source) == 0)
            s->known.withdrawn_last = MAX(s->known.withdrawn_last, x.withdrawn->at[i].last);
    }
    if (q->kind == ROWS_COUNT) {
        parts_keep_pause(q->as_of != 0); /* a running load asks about the records before it */
        for (size_t i = 0; e == 0 && i < q->n; i++)
            e = span_count(&x, &q->span[i], &s->known.events[i]);
        parts_keep_pause(false);
    } else if (q->kind == ROWS_FIND_VALUES) {
        x.query.last = MIN(q->as_of ?: UINT64_MAX, x.query.last);
        parts_keep_pause(q->as_of != 0);
        e = rows_find(&x);
        parts_keep_pause(false);
    } else if (q->kind != ROWS_FIND_IF_WITHDRAWN || s->known.withdrawn_last > 0) {
        e = rows_find(&x);
        copies_confirm(s, on);
    }
    if (s->known.last == 0 || log->history(log->arg) != x.query.history ||
        (e < 0 && log->kept(log->arg) > MAX(x.expiry.first, 1)))
        on->query.result = -ESTALE; /* a failover or retention has changed the log meanwhile */
    else if (budget_is_shortage(e))
        live_query_refuse_memory(&on->query); /* the client asks again */
    else if (e < 0)
        snprintf(s->known.error, sizeof s->known.error, "%s", query_sentence(e));
}

static bool is_symbol(const char text[KNOWN_SYMBOL_BYTES])
{
    return memchr(text, '\0', KNOWN_SYMBOL_BYTES) != NULL;
}

bool row_search_read(struct row_search *s, const sluice_v1_TradesQuestion *from)
{
    const struct rows_question *q = &s->question;

    memcpy(&s->question, from->rows.bytes, MIN(from->rows.size, sizeof *q));
    strcpy(s->source, from->sources[0]);
    s->barrier = from->index;
    const bool is_known_kind = q->kind <= ROWS_FIND_IF_WITHDRAWN ||
                               (q->kind >= ROWS_COUNT && q->kind <= ROWS_FIND_REVISED);
    bool is_good = from->sources_count == 1 && is_known_kind && q->n > 0 &&
                   q->n <= (q->kind == ROWS_COUNT ? KNOWN_SPANS_MAX : KNOWN_ROWS_MAX) &&
                   q->symbols <= KNOWN_SYMBOLS_MAX && from->rows.size == rows_question_bytes(q);

    for (size_t i = 0; is_good && i < q->symbols; i++)
        is_good = is_symbol(q->symbol[i]);
    for (size_t i = 0; is_good && i < q->n; i++) {
        if (q->kind == ROWS_COUNT)
            is_good = is_symbol(q->span[i].symbol) && q->span[i].type < KNOWN_TYPES &&
                      q->span[i].first_ns <= q->span[i].last_ns && q->span[i].last_ns <= INT64_MAX;
        else
            is_good = q->row[i].ns <= INT64_MAX &&
                      (i == 0 || row_digest_compare(&q->row[i - 1], &q->row[i]) <= 0);
    }
    return is_good;
}
