/*
 * superseded.c - see superseded.h. Two revisions are in the same minute. So the indexes' counts by
 * minute first show which symbols and times are suspect, and only those bars are read. A history of
 * minute bars or longer ones that was loaded once has none.
 */
#include "query/bars/superseded.h"

#include <errno.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/alloc.h"
#include "net/trades/trade_exchanges.h"
#include "proto/event.pb.h"
#include "query/bars/dates.h"
#include "query/bars/feeds.h"
#include "query/bars/search.h"
#include "query/index/format/fields.h"

/* --- the notes of segments -------------------------------------------------------------------- */

/* The bars of one source and symbol in a segment. In a note (search.h), it ends with its symbol. */
struct span {
    struct minutes all, shared; /* the latter have several bars */
    uint8_t symbol_bytes;
    struct {
        uint8_t source_hash[sizeof(uint64_t)];
        char symbol[INDEX_SYMBOL_BYTES];
    } key;
};

struct noting {
    struct opened segment;
    struct span *span; /* of the current row, for each kind */
    struct buffer *note;
};

static int note_row(void *noting, uint32_t row, const struct index_symbol *symbol)
{
    struct noting *n = noting;
    struct opened_counts c;

    opened_counts_open(&c, &n->segment, row, 0, UINT64_MAX);
    while (opened_counts_next(&c)) {
        const struct minutes minute = { (uint32_t)c.at.minute, (uint32_t)c.at.minute + 1 };
        struct span *s = &n->span[c.at.kind];

        if (c.at.events > 1 || minute.first < s->all.end)
            s->shared = minutes_join(s->shared, minute);
        s->all = minutes_join(s->all, minute);
    }
    for (uint32_t i = 0; i < n->segment.index->header.kinds; i++) {
        const struct index_kind *kind = &n->segment.kind[i];
        struct span *s = &n->span[i];

        if (s->all.end == 0)
            continue;
        const uint64_t source_hash = XXH3_64bits(kind->source, kind->source_bytes);

        memcpy(s->key.source_hash, &source_hash, sizeof source_hash);
        memcpy(s->key.symbol, symbol->name, symbol->name_bytes);
        s->symbol_bytes = symbol->name_bytes;
        buffer_put(n->note, s, offsetof(struct span, key.symbol) + s->symbol_bytes);
        *s = (struct span){ 0 };
    }
    return c.error;
}

static int make_note(struct run *r, struct part *segment, struct buffer *ret)
{
    struct noting n = { .note = ret };
    int e = opened_init(&n.segment, r, segment);
    const struct index *x = n.segment.index;

    if (e == 0 && opened_wants_any(&n.segment)) {
        n.span = calloc(x->header.kinds + 1, sizeof *n.span);
        e = n.span != NULL
                ? opened_error(&n.segment, r, query_symbol_rows(r->query, x, note_row, &n))
                : -ENOMEM;
    }
    free(n.span);
    opened_fini(&n.segment);
    return e;
}

/* --- the suspect bars ------------------------------------------------------------------------- */

struct suspects {
    struct minutes range, minutes;
    struct search_symbols symbols;
    struct names keys;    /* of spans; `uses` is 1 once their symbol is listed */
    struct minutes *seen; /* for each key, in the segments so far */
    uint32_t room;
};

static int add_span(struct suspects *s, const struct span *span)
{
    const struct minutes all = minutes_within(span->all, s->range);
    const uint32_t known = s->keys.n;

    if (all.end == 0)
        return 0;
    const int64_t number =
        names_get(&s->keys, 0, &span->key, sizeof span->key.source_hash + span->symbol_bytes);

    if (number < 0 || !ALLOC_GROW(s->seen, s->room, s->keys.n))
        return -ENOMEM;
    const struct minutes before = number < known ? s->seen[number] : (struct minutes){ 0 };
    const struct minutes suspect =
        minutes_join(minutes_within(all, before), minutes_within(span->shared, s->range));

    s->seen[number] = minutes_join(before, all);
    s->minutes = minutes_join(s->minutes, suspect);
    if (suspect.end != 0 && s->keys.at[number].uses == 0) {
        s->keys.at[number].uses = 1;
        search_symbols_add(&s->symbols, span->key.symbol, span->symbol_bytes);
    }
    return 0;
}

static int add_segment(struct suspects *s, struct run *r, struct part *segment)
{
    struct unpacked *cached = NULL;
    int e = search_note(r, segment, UNPACKED_BAR_SPANS, 0, make_note, &cached);
    const struct buffer *note = e == 0 ? cached->data : NULL;
    const size_t head_bytes = offsetof(struct span, key.symbol);
    struct span span;

    if (e == -ENODATA) { /* it has no summary */
        s->minutes = minutes_join(s->minutes, minutes_of(segment->time_min, segment->time_max + 1));
        s->symbols.are_too_many = true;
        return 0;
    }
    for (size_t at = 0; e == 0 && at < note->bytes; at += head_bytes + span.symbol_bytes) {
        memcpy(&span, note->data + at, head_bytes);
        memcpy(span.key.symbol, note->data + at + head_bytes, span.symbol_bytes);
        e = add_span(s, &span);
    }
    unpacked_put(cached);
    return e;
}

static int find_suspects(void *suspects, struct run *r)
{
    struct suspects *s = suspects;
    struct part_list segments;
    int e = search_segments(r, PART_HAS_BARS, &segments);

    names_fini(&s->keys);
    for (size_t i = 0; e == 0 && i < segments.n; i++)
        e = run_look_at_clock(r) ?: add_segment(s, r, segments.at[i]);
    parts_put(&segments);
    return e;
}

/* --- reading them ----------------------------------------------------------------------------- */

struct reading {
    struct changes *changes;
    struct names venues;
    struct names series;   /* of struct series */
    struct void_row *last; /* for each series, its last bar so far */
    uint32_t room;
    int64_t source, venue_of_source; /* of the last bar without a venue */
};

struct series {
    int64_t source, symbol, venue;
    uint64_t length_ns;
};

/* A bar without a venue has that of its source, as in feeds_venue(). */
static int64_t venue_of(struct reading *r, int64_t source, struct wire bar)
{
    const struct wire venue = wire_find(bar, sluice_v1_Bar_venue_tag);

    if (wire_left(&venue) > 0)
        return names_get(&r->venues, 0, venue.at, MIN(wire_left(&venue), NAMES_BYTES_MAX));
    if (r->source != source) {
        const char *text = trade_source_venue(r->changes->sources.at[source].text);

        r->source = source;
        r->venue_of_source = names_get(&r->venues, 0, text, strlen(text));
    }
    return r->venue_of_source;
}

/* Bars come by time, and those of one time in the order of the log. */
static int on_bar(void *reading, const struct event_out *event)
{
    struct reading *r = reading;
    struct changes *c = r->changes;
    const uint32_t known = r->series.n;
    const struct wire bar =
        wire_find(wire_init(event->event, event->event_bytes), sluice_v1_Event_bar_tag);
    struct index_fields f;

    if (wire_left(&bar) == 0)
        return 0;
    index_fields_read(&f, event->event, event->event_bytes);
    struct series key = { .source = names_get(&c->sources, 0, f.source, f.source_bytes),
                          .symbol = names_get(&c->symbols, 0, f.symbol, f.symbol_bytes),
                          .length_ns = dates_length_of(event) };

    if (key.source < 0 || key.symbol < 0 || (key.venue = venue_of(r, key.source, bar)) < 0)
        return -ENOMEM;
    const int64_t number = names_get(&r->series, 0, &key, sizeof key);

    if (number < 0 || !ALLOC_GROW(r->last, r->room, r->series.n))
        return -ENOMEM;
    const bool revises = number < known && r->last[number].time_ns == event->time_ns;
    const int e = revises ? changes_drop(c, &r->last[number]) : 0;

    r->last[number] =
        (struct void_row){ event->index,         (uint16_t)event->slot, sluice_v1_EventType_BAR,
                           (uint32_t)key.source, (uint32_t)key.symbol,  event->time_ns };
    return e ?: number < 2 * QUERY_GROUPS_MAX ? 0 : -E2BIG;
}

static int read_suspects(struct parts *p, struct query *q, struct query_result *result,
                         struct changes *c)
{
    struct reading r = { .changes = c, .source = -1 };
    struct query_reader reader = { .each = on_bar, .arg = &r, .fields = EVENT_ALL_FIELDS };
    const int e = search_read(NULL, p, q, &reader, result);

    names_fini(&r.venues);
    names_fini(&r.series);
    free(r.last);
    return e;
}

int superseded_drop(struct parts *p, const struct query *asked, struct query_result *result,
                    struct changes *c)
{
    struct suspects s = { .range = minutes_of(asked->from_ns, asked->to_ns) };
    struct query q = *asked;
    int e;

    q.type[0] = sluice_v1_EventType_BAR;
    q.types = 1;
    q.amendments = AMENDMENTS_TOO;
    q.match = NULL;
    q.expiry = NULL; /* the notes hold for all times */
    e = run_query(p, &q, result, find_suspects, &s);
    names_fini(&s.keys);
    free(s.seen);
    s.minutes = minutes_within(s.minutes, s.range);
    if (e == 0 && s.minutes.end != 0) {
        q.expiry = asked->expiry;
        q.from_ns = MAX(q.from_ns, minutes_ns(s.minutes.first));
        q.to_ns = MIN(q.to_ns, minutes_ns(s.minutes.end));
        search_symbols_apply(&s.symbols, &q);
        e = read_suspects(p, &q, result, c);
    }
    watch_list_fini(&s.symbols.list);
    return e;
}
