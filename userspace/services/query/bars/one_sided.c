/*
 * one_sided.c - see one_sided.h.
 */
#include "query/bars/one_sided.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "event/quote_sides.h"
#include "query/bars/search.h"
#include "query/bars/ticks.h"

#define SERIES_MAX        65536u
#define MOMENT_QUOTES_MAX 262144u
#define SPANS_MAX         64u
#define ROUND_GROWTH      16u

struct quote {
    uint64_t number[QUOTE(currency) + 1]; /* by field; a text is its number + 1 in reading.texts */
    uint64_t ns, place;                   /* place 0: there is no quote */
    uint32_t symbol, source;
    int32_t series; /* negative: none is noted */
    bool is_completed;
};

/* The quotes of one symbol and source. */
struct quote_series {
    uint32_t symbol, source;
    uint64_t first_ns, last_ns; /* of the noted ones */
    uint64_t noted_minute;
    uint64_t known_ns; /* `last` lacks none of the quotes before this time that may still count */
    bool is_sought;    /* the span needs its earlier quotes, and they are not all found */
    struct quote last[QUOTE_WHOLE + 1]; /* by their sides */
};

struct reading {
    struct one_sided *noted;
    struct making *making;
    uint64_t scanned_arrivals; /* bar_set.arrivals after the scans */
    struct names texts;
    uint32_t sought;   /* the number of such series */
    uint64_t found_ns; /* when the last one ceased to be sought */
    struct quote *moment;
    uint32_t moment_n, moment_room;
    int (*take)(struct reading *r, const struct quote *q); /* returns 1 to end the reading */
    int error; /* the engine would take it for its own */
};

static const uint8_t text_fields[] = { QUOTE(bid_venue), QUOTE(ask_venue), QUOTE(currency) };

void one_sided_fini(struct one_sided *o)
{
    names_fini(&o->keys);
    free(o->series);
    free(o->minutes.at);
}

int one_sided_note(struct one_sided *o, const struct detail *d, uint64_t ns)
{
    const sluice_v1_QueryRequest_Price price = o->making->request->bar_price;
    const uint32_t key[] = { d->symbol, d->source }, known = o->keys.n;
    const uint64_t minute = ns / INDEX_MINUTE_NS;

    /* An empty quote stays empty. A scan for one side does not load the other, and cannot tell. */
    if (price != sluice_v1_QueryRequest_Price_BID && price != sluice_v1_QueryRequest_Price_ASK &&
        quote_sides_of(d->number) == QUOTE_WHOLE)
        return 0;
    const int64_t number = names_get_hinted(&o->keys, &o->key_hint, 0, key, sizeof key);

    if (number >= SERIES_MAX)
        return -E2BIG;
    if (number < 0 || !ALLOC_GROW(o->series, o->series_room, o->keys.n))
        return -ENOMEM;
    struct quote_series *s = &o->series[number];

    if (number == known)
        *s = (struct quote_series){ d->symbol, d->source, ns, ns, .noted_minute = UINT64_MAX };
    s->first_ns = MIN(s->first_ns, ns);
    s->last_ns = MAX(s->last_ns, ns);
    if (minute == s->noted_minute)
        return 0;
    s->noted_minute = minute;
    return bar_cover_add_minute(&o->minutes, ns);
}

/* --- reading ---------------------------------------------------------------------------------- */

static int take_event(struct reading *r, const struct event_out *event)
{
    struct detail d;
    const int e = making_detail(r->making, event, sluice_v1_Event_quote_tag, &d);

    if (e <= 0)
        return e;
    const uint32_t key[] = { d.symbol, d.source };
    struct quote q = { .ns = event->time_ns,
                       .place = event->index << 16 | event->slot,
                       .symbol = d.symbol,
                       .source = d.source,
                       .series = (int32_t)names_find(&r->noted->keys, 0, key, sizeof key) };

    memcpy(q.number, d.number, sizeof q.number);
    for (unsigned i = 0; i < sizeof text_fields; i++) {
        const size_t bytes = detail_bytes(&d, text_fields[i]);
        const int64_t text =
            bytes > 0 ? names_get(&r->texts, 0, d.text[text_fields[i]], bytes) + 1 : 0;

        if (text < 0 || text > SERIES_MAX)
            return text < 0 ? -ENOMEM : -E2BIG;
        q.number[text_fields[i]] = (uint64_t)text;
    }
    return r->take(r, &q);
}

static int on_event(void *reading, const struct event_out *event)
{
    struct reading *r = reading;
    const int e = take_event(r, event);

    r->error = MIN(e, 0);
    return e != 0;
}

/* Reads the symbols of the sought series, from q.from_ns to q.to_ns. */
static int read_sought(struct reading *r, struct query *q, bool newest_first,
                       int (*take)(struct reading *r, const struct quote *q))
{
    struct making *m = r->making;
    struct search_symbols symbols = { 0 };
    struct query_reader to = { .newest_first = newest_first,
                               .each = on_event,
                               .arg = r,
                               .fields = EVENT_TOP_BIT(sluice_v1_Event_source_tag) |
                                         EVENT_TOP_BIT(sluice_v1_Event_symbol_tag) |
                                         tick_rows_fields(m, sluice_v1_QueryRequest_Price_MID) |
                                         QUOTE_BIT(size_scale) };

    for (uint32_t i = 0; i < r->noted->keys.n; i++) {
        const struct name *symbol = &m->symbols.at[r->noted->series[i].symbol];

        if (r->noted->series[i].is_sought)
            search_symbols_add(&symbols, symbol->text, symbol->bytes);
    }
    search_symbols_apply(&symbols, q);
    r->take = take;
    const int e = search_read(NULL, m->parts, q, &to, m->result);

    watch_list_fini(&symbols.list);
    return r->error ?: e;
}

/* --- the last quotes of a series -------------------------------------------------------------- */

/* The order of one source's quotes. */
static int by_market(const void *a, const void *b)
{
    const struct quote *x = a, *y = b;

    return COMPARE(x->ns, y->ns)
               ?: COMPARE(x->number[QUOTE(sequence)], y->number[QUOTE(sequence)])
               ?: COMPARE(x->place, y->place);
}

static void offer(struct quote_series *s, const struct quote *q)
{
    struct quote *last = &s->last[quote_sides_of(q->number)];

    if (by_market(q, last) > 0)
        *last = *q;
}

/* Gives the series' next quote the side that it lacks, if that can be done. */
static bool complete(const struct quote_series *s, struct quote *q)
{
    const enum quote_side side = quote_sides_of(q->number) == QUOTE_BID ? QUOTE_ASK : QUOTE_BID;
    const struct quote *other = &s->last[side];

    if (by_market(other, &s->last[QUOTE_WHOLE]) <= 0 ||
        q->ns - other->ns > QUOTE_SIDES_APART_NS_MAX ||
        q->number[QUOTE(currency)] != other->number[QUOTE(currency)] ||
        !quote_sides_combine(q->number, other->number))
        return false;
    q->number[quote_sides_venue(side)] = other->number[quote_sides_venue(side)];
    return true;
}

/* --- before a span ---------------------------------------------------------------------------- */

/* Ends the search for a series if it needs no quotes before this time. */
static void check_found(struct reading *r, struct quote_series *s, uint64_t ns)
{
    const uint64_t both_ns = MIN(s->last[QUOTE_BID].ns, s->last[QUOTE_ASK].ns);

    if (!s->is_sought || MAX(s->known_ns, MAX(both_ns, s->last[QUOTE_WHOLE].ns)) < ns)
        return;
    s->is_sought = false;
    r->sought--;
    r->found_ns = ns;
}

static int take_earlier(struct reading *r, const struct quote *q)
{
    if (q->series >= 0) {
        offer(&r->noted->series[q->series], q);
        check_found(r, &r->noted->series[q->series], q->ns);
    }
    return r->sought == 0 && q->ns < r->found_ns;
}

/* Narrows the query to the sources of the sought series, unless they are too many. */
static void narrow_sources(const struct reading *r, struct query *q)
{
    uint32_t source[QUERY_NAMES_MAX], n = 0;

    for (const struct quote_series *s = r->noted->series; s < r->noted->series + r->noted->keys.n;
         s++) {
        uint32_t at = 0;

        while (at < n && source[at] != s->source)
            at++;
        if (!s->is_sought || at < n)
            continue;
        if (n == QUERY_NAMES_MAX)
            return;
        source[n++] = s->source;
    }
    for (q->sources = 0; q->sources < n; q->sources++)
        memcpy(q->source[q->sources].text, r->making->names.at[source[q->sources]].text,
               sizeof q->source->text);
}

static int find_earlier(struct reading *r, uint64_t before_ns)
{
    const uint64_t floor_ns = before_ns - MIN(before_ns, QUOTE_SIDES_APART_NS_MAX);
    int e = 0;

    for (uint64_t round_ns = INDEX_MINUTE_NS; e == 0 && r->sought > 0 && before_ns > floor_ns;
         round_ns *= ROUND_GROWTH) {
        struct query q = r->making->query;

        q.to_ns = before_ns;
        q.from_ns = before_ns -= MIN(round_ns, before_ns - floor_ns);
        narrow_sources(r, &q);
        e = read_sought(r, &q, true, take_earlier);
        for (uint32_t i = 0; i < r->noted->keys.n; i++)
            check_found(r, &r->noted->series[i], before_ns);
    }
    return e;
}

/* --- a span ----------------------------------------------------------------------------------- */

/* The scans have counted a quote that needed no other, but it takes its place among these again. */
static int add_quote(struct reading *r, const struct quote *q)
{
    struct bar_set *set = &r->making->set;
    struct detail d = { .source = q->source, .symbol = q->symbol };
    struct bar_price p;
    struct bar *b;

    memcpy(d.number, q->number, sizeof q->number);
    for (unsigned i = 0; i < sizeof text_fields; i++) {
        if (q->number[text_fields[i]] == 0)
            continue;
        const struct name *text = &r->texts.at[q->number[text_fields[i]] - 1];

        d.text[text_fields[i]] = (const uint8_t *)text->text;
        d.number[text_fields[i]] = text->bytes;
    }
    const int e = ticks_place_quote(r->making, &d, q->ns, q->is_completed, &p, &b);

    if (e <= 0)
        return e;
    if (b->has_open_close && b->open.ns == p.ns && b->open.arrival <= r->scanned_arrivals) {
        b->open = p;
        b->open.arrival = ++set->arrivals;
    }
    return bar_add_open_close(set, b, p, p);
}

static int by_place(const void *a, const void *b)
{
    return COMPARE(((const struct quote *)a)->place, ((const struct quote *)b)->place);
}

/* Completes the quotes of one timestamp, and adds them in the order of the log. */
static int end_moment(struct reading *r)
{
    struct quote *const first = r->moment, *const end = first + r->moment_n;
    bool is_ordered = true, has_completed = false;
    int e = 0;

    for (const struct quote *q = first + 1; q < end; q++)
        is_ordered = is_ordered && by_market(q - 1, q) < 0;
    if (!is_ordered)
        qsort(first, r->moment_n, sizeof *first, by_market);
    for (struct quote *q = first; q < end; q++) {
        if (q->series < 0)
            continue;
        struct quote_series *s = &r->noted->series[q->series];

        offer(s, q);
        q->is_completed = ticks_quote_lacks(r->making, q->number) && complete(s, q);
        has_completed |= q->is_completed;
    }
    if (has_completed && !is_ordered)
        qsort(first, r->moment_n, sizeof *first, by_place);
    for (const struct quote *q = first; has_completed && e == 0 && q < end; q++)
        e = add_quote(r, q);
    r->moment_n = 0;
    return e;
}

static int take_next(struct reading *r, const struct quote *q)
{
    const int e = r->moment_n > 0 && r->moment[0].ns != q->ns ? end_moment(r) : 0;

    if (e < 0)
        return e;
    if (r->moment_n == MOMENT_QUOTES_MAX)
        return r->making->symbols.n > 1 ? -E2BIG : -EOVERFLOW;
    if (!ALLOC_GROW(r->moment, r->moment_room, r->moment_n + 1))
        return -ENOMEM;
    r->moment[r->moment_n++] = *q;
    return 0;
}

/* Marks the series that may have noted quotes in the span, and returns the part that has them. */
static struct bar_span seek(struct reading *r, struct bar_span span)
{
    struct bar_span noted = { .from_ns = span.until_ns, .until_ns = span.from_ns };

    r->sought = 0;
    for (uint32_t i = 0; i < r->noted->keys.n; i++) {
        struct quote_series *s = &r->noted->series[i];

        s->is_sought = s->first_ns < span.until_ns && s->last_ns >= span.from_ns;
        if (!s->is_sought)
            continue;
        r->sought++;
        noted.from_ns = MIN(noted.from_ns, MAX(s->first_ns, span.from_ns));
        noted.until_ns = MAX(noted.until_ns, MIN(s->last_ns, span.until_ns - 1) + 1);
    }
    return noted;
}

static int add_span(struct reading *r, struct bar_span span)
{
    struct query q = r->making->query;
    const struct bar_span noted = seek(r, span);
    int e = find_earlier(r, noted.from_ns);

    (void)seek(r, span);
    q.from_ns = noted.from_ns;
    q.to_ns = noted.until_ns;
    e = e ?: read_sought(r, &q, false, take_next);
    if (e == 0 && r->moment_n > 0)
        e = end_moment(r);
    for (uint32_t i = 0; i < r->noted->keys.n; i++)
        if (r->noted->series[i].is_sought)
            r->noted->series[i].known_ns = noted.until_ns;
    return e;
}

int one_sided_add(struct one_sided *o)
{
    struct reading r = { o, o->making, .scanned_arrivals = o->making->set.arrivals };
    const struct bar_cover *minutes = &o->minutes;
    int e = 0;

    if (minutes->n == 0)
        return 0;
    bar_cover_merge(&o->minutes);
    const uint64_t gap_ns_min =
        (minutes->at[minutes->n - 1].until_ns - minutes->at[0].from_ns) / SPANS_MAX;

    for (uint32_t i = 0; e == 0 && i < minutes->n;) {
        struct bar_span span = minutes->at[i++];

        while (i < minutes->n && minutes->at[i].from_ns - span.until_ns < gap_ns_min)
            span.until_ns = minutes->at[i++].until_ns;
        e = add_span(&r, span);
    }
    names_fini(&r.texts);
    free(r.moment);
    return e;
}
