/*
 * coverage.c - see coverage.h. Without memory a range is forgotten, which leaves a gap.
 */
#include "collect/spool/coverage.h"

#include <assert.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"

#define BOOK          sluice_v1_EventType_ORDERBOOK
#define REMEMBERED_NS (30 * 86400 * NS_PER_S)
#define HISTORY_NS    (10 * NS_PER_S) /* for the history that begins a subscription */
#define DRIFT_MS      60000u /* each subscription moves the range of a dormant stream a little */
#define NUMBERS_BYTES (4 * sizeof(uint64_t))

enum { IS_TIME = 1, ONLY_CLOSES = 2, IS_MISSING = 4 };

/* The endings of streams' names, by the type of their events. */
static const char *const ending[] = { "/", "/trades", "/quotes", "/books" };

struct stream {
    struct feed_range span; /* of all its ranges; it begins with the name */
    unsigned type;          /* of its events; 0: another one, or any */
    uint64_t own_losses;
    uint64_t
        ended_losses; /* of losses_of(): so many have their gaps, and the stream is sound again */
    uint64_t lost_message; /* the number of the message with the last of own_losses */
    uint64_t history_arrival_ns, history_end_ns; /* of the old events before its first range */
    uint64_t saved_ns; /* Unix time of the first save after its last range */
    uint64_t sound_ms; /* behind its last missing time, which the next range may overlap */
    uint64_t sound_ns; /* the time of the event that ends that missing time */
    size_t newest;     /* the offset of its newest range, unless the ranges were taken since */
};

void item_put(struct buffer *to, enum item_kind kind, const void *data, size_t bytes)
{
    const uint32_t head = kind | (uint32_t)bytes << 8;

    buffer_put(to, &head, sizeof head);
    buffer_put(to, data, bytes);
}

void item_put_range(struct buffer *to, const struct feed_range *r)
{
    const uint64_t number[] = { r->first, r->last, r->from_ns, r->to_ns };
    uint8_t data[NUMBERS_BYTES + FEED_NAME_BYTES], *at = mempcpy(data, number, sizeof number);

    *at++ = r->is_time * IS_TIME | r->only_closes * ONLY_CLOSES | r->is_missing * IS_MISSING;
    at = mempcpy(at, r->stream, strnlen(r->stream, FEED_NAME_BYTES - 1));
    item_put(to, ITEM_RANGE, data, (size_t)(at - data));
}

bool item_next(struct wire *in, struct item *ret)
{
    const size_t left = wire_left(in);
    uint32_t head = 0;

    memcpy(&head, in->at, MIN(left, sizeof head));
    in->at += MIN(left, sizeof head);
    *ret = (struct item){ head & 0xff, head >> 8, in->at };
    if (ret->bytes > wire_left(in) || ret->kind < ITEM_STAMP || ret->kind > ITEM_LOSS ||
        (ret->kind == ITEM_STAMP && ret->bytes != sizeof(uint64_t)) ||
        (ret->kind == ITEM_RANGE && ret->bytes - NUMBERS_BYTES - 1 >= FEED_NAME_BYTES))
        ret->kind = ITEM_LOSS;
    in->at += MIN(ret->bytes, wire_left(in));
    return left > 0;
}

static int by_name(const void *a, const void *b) { return strcmp(a, b); }

static struct stream *stream_of(struct coverage *c, const char *name)
{
    struct stream **known = tfind(name, &c->streams, by_name), *s;

    if (known != NULL)
        return *known;
    if ((s = calloc(1, sizeof *s)) == NULL)
        return NULL;
    s->span = (struct feed_range){ .is_missing = true, .first = UINT64_MAX };
    strcpy(s->span.stream, name);
    for (unsigned type = 1; type < 4; type++)
        if (strcmp(strrchr(name, '/') ?: "", ending[type]) == 0)
            s->type = type;
    if (tsearch(s, &c->streams, by_name) != NULL)
        return s;
    free(s);
    return NULL;
}

static bool has_span(const struct stream *s) { return s->span.first <= s->span.last; }

/* Counts the lost events that may have been the stream's. */
static uint64_t losses_of(const struct coverage *c, const struct stream *s)
{
    const uint64_t losses = c->losses[s->type] + s->own_losses;

    assert(s->ended_losses <= losses);
    return losses;
}

/* May the current message have lost an event of the stream? */
static bool is_spoiled(const struct coverage *c, const struct stream *s)
{
    assert(s->lost_message <= c->message);
    return c->is_spoiled || (s->own_losses > 0 && s->lost_message == c->message);
}

static void range_widen(struct feed_range *to, const struct feed_range *r)
{
    to->from_ns = r->first < to->first ? r->from_ns : to->from_ns;
    to->to_ns = r->last >= to->last ? r->to_ns : to->to_ns;
    to->first = MIN(to->first, r->first);
    to->last = MAX(to->last, r->last);
}

/* Missing ranges are joined across holes, because they take nothing from what is covered. */
bool coverage_join(struct feed_range *to, const struct feed_range *r)
{
    if (to->is_missing != r->is_missing || to->only_closes != r->only_closes ||
        to->is_time != r->is_time || strcmp(to->stream, r->stream) != 0 ||
        (!r->is_missing && (r->first > to->last + 1 || to->first > r->last + 1)))
        return false;
    range_widen(to, r);
    return true;
}

static struct feed_range range_read(const struct item *i)
{
    assert(i->kind == ITEM_RANGE && i->bytes - NUMBERS_BYTES - 1 < FEED_NAME_BYTES);
    const uint8_t flags = i->data[NUMBERS_BYTES];
    struct feed_range r = { .is_time = flags & IS_TIME,
                            .only_closes = flags & ONLY_CLOSES,
                            .is_missing = flags & IS_MISSING };
    uint64_t *number[] = { &r.first, &r.last, &r.from_ns, &r.to_ns };

    for (size_t n = 0; n < 4; n++)
        memcpy(number[n], i->data + n * sizeof r.first, sizeof r.first);
    memcpy(r.stream, i->data + NUMBERS_BYTES + 1, i->bytes - NUMBERS_BYTES - 1);
    return r;
}

/* Keeps a range for the next report, as a part of the stream's newest one if it can. */
static void range_keep(struct coverage *c, struct stream *s, const struct feed_range *r)
{
    assert(r->first <= r->last && !(r->is_missing && r->only_closes));
    assert(r->is_missing || !is_spoiled(c, s));
    assert(c->ranges.bytes % sizeof *r == 0 && s->newest % sizeof *r == 0);
    s->span.is_time = r->is_time;
    s->saved_ns = 0;
    if (!r->only_closes)
        range_widen(&s->span, r);
    assert(r->only_closes || (s->span.first <= r->first && r->last <= s->span.last));
    if (s->newest < c->ranges.bytes && coverage_join((void *)(c->ranges.at + s->newest), r))
        return;
    s->newest = c->ranges.bytes;
    buffer_put(&c->ranges, r, sizeof *r);
}

static void range_add(struct coverage *c, const struct item *i)
{
    struct feed_range r = range_read(i);
    struct stream *s = r.first <= r.last ? stream_of(c, r.stream) : NULL;

    c->has_ranges |= !r.is_missing;
    if (s == NULL || (s == c->repeated_stream && !r.is_missing))
        return;
    const bool is_sound = s->ended_losses == losses_of(c, s);
    const bool has_snapshot = c->has_snapshot && (c->snapshot_stream ?: s) == s;
    /* A reader guesses the end of a book's silence by its own clock. The next snapshot may be dated
     * earlier, and must then shorten the gap, or the book would stay doubtful. */
    const bool is_guessed = r.is_missing && s->type == BOOK;
    const bool has_timed_events =
        r.is_time && strcmp(strrchr(r.stream, '/') ?: "", COVERAGE_SESSIONS) != 0;

    if (s->span.is_time != r.is_time) { /* an earlier process had another description of it */
        s->span.first = UINT64_MAX;
        s->span.last = 0;
    }
    r.is_missing |= is_spoiled(c, s) || (has_timed_events && !is_sound);
    /* A book's loss ends at its snapshot. Further changes in that millisecond must not move the
     * gap's end behind the snapshot, or the book would stay doubtful. */
    if (s->type == BOOK && !r.is_missing && r.first + 1 == s->sound_ms) {
        r.from_ns = MIN(r.from_ns, s->sound_ns);
        r.to_ns = r.last == r.first ? s->sound_ns : r.to_ns;
    }
    /* A quiet book repeats its last millisecond even if that is missing, or a node doubts it. */
    r.is_missing |= s->type == BOOK && r.first == r.last && r.last + 1 == s->sound_ms;
    if (has_timed_events && !r.is_missing && r.first < s->sound_ms)
        r.first = s->sound_ms;
    if (r.is_missing && s->type == BOOK && has_snapshot)
        r.only_closes = false; /* the loss ends here, and no later range would say so */
    if (r.first > r.last || (r.is_missing && r.only_closes))
        return;
    if (r.is_missing && !is_guessed) {
        s->sound_ms = r.last + 1;
        s->sound_ns = r.to_ns;
    }
    if (s->type == BOOK ? has_snapshot : r.last > s->span.last)
        s->ended_losses = losses_of(c, s);
    assert(!has_timed_events || r.is_missing || (is_sound && r.first >= s->sound_ms));
    range_keep(c, s, &r);
}

/* Finds the stream of an event's symbol for a type. For type 0, that is an entry without ranges,
 * whose name ends after the symbol's slash. Returns NULL if the event does not name a stream. */
static struct stream *stream_of_symbol(struct coverage *c, const struct index_fields *f,
                                       uint64_t type)
{
    char name[FEED_NAME_BYTES];

    assert(type <= BOOK);
    if (c->source == NULL || f->symbol_bytes == 0)
        return NULL;
    const int bytes = snprintf(name, sizeof name, "%s/%.*s%s", c->source, (int)f->symbol_bytes,
                               (const char *)f->symbol, ending[type]);

    return (size_t)bytes < sizeof name ? stream_of(c, name) : NULL;
}

/* Finds a refused event's stream, or returns NULL. Further channels, such as funding rates, share a
 * type, so only the range behind the event tells them apart. */
static struct stream *stream_of_event(struct coverage *c, const struct coverage_event *e)
{
    struct index_fields f;

    assert(e->item.kind == ITEM_EVENT);
    if (c->source == NULL || e->type == 0)
        return NULL;
    index_fields_read(&f, e->item.data, e->item.bytes);
    struct stream *s = stream_of_symbol(c, &f, e->type <= BOOK ? e->type : 0);

    if (s == NULL || s->type != 0 || e->next.kind != ITEM_RANGE)
        return s;
    const struct feed_range r = range_read(&e->next);
    struct stream *next = stream_of(c, r.stream);
    const bool has_symbol = strncmp(r.stream, s->span.stream, strlen(s->span.stream)) == 0;

    return next != NULL && next->type == 0 && has_symbol ? next : s;
}

static void snapshot_note(struct coverage *c, const struct item *event)
{
    uint64_t number[FIELDS_NUMBERS] = { 0 };
    struct index_fields f;

    index_fields_read(&f, event->data, event->bytes);
    if (f.which == sluice_v1_Event_orderbook_tag)
        (void)index_fields_numbers(number, f.detail, f.detail_bytes);
    if (number[sluice_v1_OrderBook_is_snapshot_tag] == 0)
        return;
    c->has_snapshot = true;
    c->snapshot_stream = stream_of_symbol(c, &f, BOOK);
}

void coverage_add(struct coverage *c, const struct item *i)
{
    if (i->kind == ITEM_BEGIN || (i->kind == ITEM_EVENT && c->has_ranges)) {
        c->message++;
        c->is_spoiled = c->has_ranges = false;
    }
    if (i->kind == ITEM_LOSS) {
        coverage_lose(c, 0);
    } else if (i->kind == ITEM_RANGE) {
        range_add(c, i);
        c->has_snapshot = false;
    } else if (i->kind == ITEM_EVENT && c->has_lost_book) {
        snapshot_note(c, i);
    }
    c->repeated_stream = NULL;
}

void coverage_lose(struct coverage *c, uint64_t type)
{
    c->is_spoiled = true;
    c->has_ranges = c->has_snapshot = false;
    for (unsigned i = 0; i < 4; i++)
        c->losses[i] += i == 0 || i == type || type == 0 || type >= 4;
    c->has_lost_book |= c->losses[BOOK] > 0;
}

const char *coverage_lose_event(struct coverage *c, const struct coverage_event *e)
{
    struct stream *s = stream_of_event(c, e);

    if (s == NULL) {
        coverage_lose(c, e->type);
        return NULL;
    }
    s->own_losses++;
    s->lost_message = c->message;
    c->has_lost_book |= s->type == BOOK;
    if (c->snapshot_stream == s)
        c->has_snapshot = false;
    return s->span.stream;
}

/* Does an old event lie before the stream's first range? If old events keep advancing, they are
 * live ones with wrong times, whose loss has to show. */
static bool history_take(struct stream *s, const struct coverage_event *e)
{
    s->history_arrival_ns = s->history_arrival_ns ?: e->arrival_ns;
    if (e->arrival_ns < s->history_arrival_ns + HISTORY_NS)
        s->history_end_ns = MAX(s->history_end_ns, e->time_ns);
    return e->time_ns <= s->history_end_ns;
}

/* Has the stream passed an old event before? The cluster then has the event or its gap. In a stream
 * of times, an event whose range goes on from a much later time is a live one with a wrong time. */
static bool is_passed(const struct stream *s, const struct coverage_event *e)
{
    const struct feed_range r =
        e->next.kind == ITEM_RANGE ? range_read(&e->next) : (struct feed_range){ 0 };
    const bool has_range = strcmp(r.stream, s->span.stream) == 0;
    const uint64_t ms = e->time_ns / NS_PER_MS;
    const uint64_t age_ms = (e->arrival_ns - MIN(e->time_ns, e->arrival_ns)) / NS_PER_MS;
    const uint64_t drift_ms = MIN(DRIFT_MS, age_ms / 2); /* skew.past_ms may be a few seconds */

    if (!s->span.is_time)
        return has_range && !r.only_closes && r.last <= s->span.last;
    if (has_range && r.first <= s->span.last + 1 && r.first > ms + drift_ms)
        return false;
    return ms <= s->span.last;
}

bool coverage_excuse(struct coverage *c, const struct coverage_event *e)
{
    struct stream *s = stream_of_event(c, e);

    if (s == NULL || s->type == BOOK) /* later changes depend on a book's event, however old */
        return false;
    const bool is_repeated = has_span(s) ? is_passed(s, e) : history_take(s, e);

    if (is_repeated)
        c->repeated_stream = s;
    return is_repeated;
}

static void span_put(const void *node, VISIT visit, void *ranges)
{
    struct stream *s = *(struct stream *const *)node;

    s->sound_ms = 0;
    if ((visit == leaf || visit == postorder) && has_span(s))
        buffer_put(ranges, &s->span, sizeof s->span);
}

void coverage_rewind(struct coverage *c)
{
    buffer_reset(&c->ranges);
    twalk_r(c->streams, span_put, &c->ranges);
    coverage_lose(c, BOOK);
}

static void span_save(const void *node, VISIT visit, void *to)
{
    struct stream *s = *(struct stream *const *)node;

    if ((visit != leaf && visit != postorder) || !has_span(s))
        return;
    s->saved_ns = s->saved_ns ?: clock_unix_ns();
    item_put(to, ITEM_STAMP, &s->saved_ns, sizeof s->saved_ns);
    item_put_range(to, &s->span);
}

void coverage_save(struct coverage *c, struct buffer *to)
{
    buffer_reset(to);
    twalk_r(c->streams, span_save, to);
}

void coverage_load(struct coverage *c, struct wire saved, uint64_t now_ns)
{
    for (struct item stamp, i; item_next(&saved, &stamp) && stamp.kind == ITEM_STAMP &&
                               item_next(&saved, &i) && i.kind == ITEM_RANGE;) {
        const struct feed_range r = range_read(&i);
        struct stream *s;
        uint64_t saved_ns;

        memcpy(&saved_ns, stamp.data, sizeof saved_ns);
        s = saved_ns + REMEMBERED_NS >= now_ns ? stream_of(c, r.stream) : NULL;
        if (s == NULL)
            continue;
        s->span = r;
        s->saved_ns = saved_ns;
    }
}

static void span_forget(const void *node, VISIT visit, int depth)
{
    (*(struct stream *const *)node)->span.first = UINT64_MAX;
}

void coverage_forget(struct coverage *c) { twalk(c->streams, span_forget); }

void coverage_fini(struct coverage *c)
{
    tdestroy(c->streams, free);
    buffer_fini(&c->ranges);
    *c = (struct coverage){ 0 };
}
