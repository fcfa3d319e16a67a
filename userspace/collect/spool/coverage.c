/*
 * coverage.c - see coverage.h. Without memory a range is forgotten, which leaves a gap.
 */
#include "collect/spool/coverage.h"

#include <search.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "proto/event.pb.h"
#include "store/index/format/fields.h"

#define BOOK          sluice_v1_EventType_ORDERBOOK
#define REMEMBERED_NS (30 * 86400 * NS_PER_S)
#define NUMBERS_BYTES (4 * sizeof(uint64_t))

enum { IS_TIME = 1, ONLY_CLOSES = 2, IS_MISSING = 4 };

struct stream {
    struct feed_range span; /* of all its ranges; it begins with the name */
    unsigned type;
    uint64_t losses;
    uint64_t saved_ns; /* Unix time of the first save after its last range */
    uint64_t sound_ms; /* behind its last missing time, which the next range may overlap */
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
    static const char *const ending[] = { NULL, "/trades", "/quotes", "/books" };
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

static void range_add(struct coverage *c, const struct item *i)
{
    struct feed_range r = range_read(i);
    struct stream *s;

    c->has_ranges |= !r.is_missing;
    if (r.first > r.last || (s = stream_of(c, r.stream)) == NULL)
        return;
    const bool has_timed_events =
        r.is_time && strcmp(strrchr(r.stream, '/') ?: "", COVERAGE_SESSIONS) != 0;

    if (s->span.is_time != r.is_time) { /* an earlier process had another description of it */
        s->span.first = UINT64_MAX;
        s->span.last = 0;
    }
    r.is_missing |= c->is_spoiled || (has_timed_events && s->losses != c->losses[s->type]);
    /* A quiet book repeats its last millisecond even if that is missing, or a node doubts it. */
    r.is_missing |= s->type == BOOK && r.first == r.last && r.last + 1 == s->sound_ms;
    if (has_timed_events && !r.is_missing && r.first < s->sound_ms)
        r.first = s->sound_ms;
    if (r.is_missing && s->type == BOOK && c->has_snapshot)
        r.only_closes = false; /* the loss ends here, and no later range would say so */
    if (r.first > r.last || (r.is_missing && r.only_closes))
        return;
    s->sound_ms = r.is_missing ? r.last + 1 : s->sound_ms;
    if (s->type == BOOK ? c->has_snapshot : r.last > s->span.last)
        s->losses = c->losses[s->type];
    s->span.is_time = r.is_time;
    s->saved_ns = 0;
    if (!r.only_closes)
        range_widen(&s->span, &r);
    if (s->newest < c->ranges.bytes && coverage_join((void *)(c->ranges.at + s->newest), &r))
        return;
    s->newest = c->ranges.bytes;
    buffer_put(&c->ranges, &r, sizeof r);
}

static bool is_snapshot(const struct item *event)
{
    uint64_t number[FIELDS_NUMBERS] = { 0 };
    struct index_fields f;

    index_fields_read(&f, event->data, event->bytes);
    if (f.which == sluice_v1_Event_orderbook_tag)
        (void)index_fields_numbers(number, f.detail, f.detail_bytes);
    return number[sluice_v1_OrderBook_is_snapshot_tag] != 0;
}

void coverage_add(struct coverage *c, const struct item *i)
{
    if (i->kind == ITEM_BEGIN || (i->kind == ITEM_EVENT && c->has_ranges))
        c->is_spoiled = c->has_ranges = false;
    else if (i->kind == ITEM_LOSS)
        coverage_lose(c, 0);
    else if (i->kind == ITEM_RANGE)
        range_add(c, i);
    if (i->kind == ITEM_RANGE)
        c->has_snapshot = false;
    else if (i->kind == ITEM_EVENT && c->losses[BOOK] > 0)
        c->has_snapshot |= is_snapshot(i);
}

void coverage_lose(struct coverage *c, uint64_t type)
{
    c->is_spoiled = true;
    c->has_ranges = c->has_snapshot = false;
    for (unsigned i = 0; i < 4; i++)
        c->losses[i] += i == 0 || i == type || type == 0 || type >= 4;
}

static void span_put(const void *node, VISIT visit, void *ranges)
{
    struct stream *s = *(struct stream *const *)node;

    s->sound_ms = 0;
    if ((visit == leaf || visit == postorder) && s->span.first <= s->span.last)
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

    if ((visit != leaf && visit != postorder) || s->span.first > s->span.last)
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
        if (saved_ns + REMEMBERED_NS < now_ns || (s = stream_of(c, r.stream)) == NULL)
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
