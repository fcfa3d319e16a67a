/*
 * feeds.c - see feeds.h.
 */
#include "query/bars/feeds.h"

#include <strings.h>

#include "base/alloc.h"
#include "net/trades/trade_exchanges.h"
#include "proto/event.pb.h"
#include "query/bars/bar_set.h"
#include "query/bars/shared_symbols.h"
#include "query/bars/search.h"
#include "query/index/format/fields.h"

static_assert(INDEX_SOURCE_BYTES < NAMES_BYTES_MAX, "the name of a source is terminated");
static_assert(UINT64_MAX / INDEX_MINUTE_NS < UINT32_MAX / 2, "minutes have 32 bits");

void feeds_fini(struct feeds *f)
{
    for (uint32_t i = 0; i < f->n; i++)
        free(f->at[i].rival);
    names_fini(&f->symbols);
    names_fini(&f->names);
    free(f->at);
    free(f->slot);
    free(f->contested);
    *f = (struct feeds){ 0 };
}

/* --- venues ----------------------------------------------------------------------------------- */

uint8_t feeds_venue_code(const char *source, size_t source_bytes, uint8_t venue)
{
    char text[INDEX_SOURCE_BYTES + 1] = "";
    const char *exchange = trade_source_venue(memcpy(text, source, source_bytes));

    return venue != VENUE_NONE ? venue : traits_venue((const uint8_t *)exchange, strlen(exchange));
}

int64_t feeds_venue(struct names *names, uint32_t *hint, uint32_t source, const uint8_t *text,
                    size_t bytes)
{
    if (bytes == 0) {
        text = (const uint8_t *)trade_source_venue(names->at[source].text);
        bytes = strlen((const char *)text);
    }
    return names_get_hinted(names, hint, 0, text, bytes);
}

bool feeds_may_share_venue(const struct names *names, uint32_t venue, uint32_t other)
{
    const struct name *a = &names->at[venue], *b = &names->at[other];

    return venue == other ||
           !traits_venues_compare(traits_venue((const uint8_t *)a->text, a->bytes),
                                  traits_venue((const uint8_t *)b->text, b->bytes)) ||
           strncasecmp(a->text, b->text, sizeof a->text) == 0;
}

/* --- the table -------------------------------------------------------------------------------- */

static uint32_t *slot_of(const struct feeds *f, uint32_t symbol, uint32_t source, uint32_t day)
{
    const uint64_t golden = 0x9e3779b97f4a7c15u;

    for (uint64_t i = ((symbol * golden + source) * golden + day) * golden >> 32;; i++) {
        uint32_t *slot = &f->slot[i & (f->slots - 1)];
        const struct feed *at = *slot != 0 ? &f->at[*slot - 1] : NULL;

        if (at == NULL || (at->symbol == symbol && at->source == source && feeds_day(at) == day))
            return slot;
    }
}

struct feed *feeds_find(const struct feeds *f, uint32_t symbol, uint32_t source, uint64_t ns)
{
    const uint32_t number = *slot_of(f, symbol, source, (uint32_t)(ns / FEEDS_DAY_NS));

    return number != 0 ? &f->at[number - 1] : NULL;
}

static int make_room(struct feeds *f)
{
    if (!ALLOC_GROW(f->at, f->room, f->n + 1))
        return -ENOMEM;
    if (2 * f->n < f->slots)
        return 0;
    free(f->slot);
    f->slots = MAX(2 * f->slots, 64);
    f->slot = calloc(f->slots, sizeof *f->slot);
    for (uint32_t i = 0; f->slot != NULL && i < f->n; i++)
        *slot_of(f, f->at[i].symbol, f->at[i].source, feeds_day(&f->at[i])) = i + 1;
    return f->slot != NULL ? 0 : -ENOMEM;
}

/* --- the survey ------------------------------------------------------------------------------- */

struct reporter {
    uint32_t source;
    uint8_t venue;
};

struct surveying {
    struct run *run;
    struct feeds *feeds;
    bool lists_shared;
    /* Of the current index. */
    const struct opened *part;
    struct minutes range;
    struct reporter *kind;
    uint32_t room;
};

static int note(struct feeds *f, uint32_t symbol, struct reporter by, uint32_t minute,
                uint64_t trades)
{
    const struct minutes here = { minute, minute + 1 };
    const int e = make_room(f);

    if (e < 0)
        return e;
    uint32_t *slot = slot_of(f, symbol, by.source, minute / FEEDS_DAY_MINUTES);

    if (*slot == 0 && f->n == FEEDS_MAX)
        return -E2BIG;
    if (*slot == 0) {
        f->at[f->n] = (struct feed){ .symbol = symbol, .source = by.source, .venue = by.venue };
        *slot = ++f->n;
    }
    struct feed *feed = &f->at[*slot - 1];

    feed->minutes = minutes_join(feed->minutes, here);
    feed->venue = feed->venue == by.venue ? by.venue : VENUE_SEVERAL;
    feed->trades = (uint32_t)MIN(feed->trades + trades, UINT32_MAX);
    return 0;
}

static int name_reporter(struct feeds *f, const void *source, size_t bytes, uint8_t venue,
                         struct reporter *ret)
{
    const int64_t number = names_get(&f->names, 0, source, bytes);

    *ret = (struct reporter){ (uint32_t)number, feeds_venue_code(source, bytes, venue) };
    return (int)MIN(number, 0);
}

static bool wants_symbol(const struct surveying *s, const void *text, size_t bytes)
{
    return !feeds_is_invented(text, bytes) && (!s->lists_shared || shared_symbols_has(text, bytes));
}

static int note_row(void *arg, uint32_t row, const struct index_symbol *name)
{
    struct surveying *s = arg;
    struct opened_counts c;
    int64_t symbol = -1;
    int e = 0;

    if (!wants_symbol(s, name->name, name->name_bytes))
        return 0;
    opened_counts_open(&c, s->part, row, minutes_ns(s->range.first), minutes_ns(s->range.end));
    while (e == 0 && opened_counts_next(&c)) {
        if (symbol < 0)
            symbol = names_get(&s->feeds->symbols, 0, name->name, name->name_bytes);
        e = symbol < 0 ? -ENOMEM
                       : note(s->feeds, (uint32_t)symbol, s->kind[c.at.kind], (uint32_t)c.at.minute,
                              c.at.events);
    }
    return e ?: c.error;
}

/* The counts may include withdrawn trades. Those only make the query compare more minutes. */
static int note_index(void *arg, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct surveying *s = arg;
    const struct index *x = o->index;
    int e = ALLOC_GROW(s->kind, s->room, x->header.kinds) ? 0 : -ENOMEM;

    if (!opened_wants_any(o))
        return e;
    s->part = o;
    s->range = minutes_of(from_ns, to_ns);
    for (uint32_t i = 0; e == 0 && i < x->header.kinds; i++) {
        const struct index_kind *k = &o->kind[i];

        if (opened_wants(o, i))
            e = name_reporter(s->feeds, k->source, k->source_bytes, k->venue, &s->kind[i]);
    }
    return e ?: query_symbol_rows(s->run->query, x, note_row, s);
}

static int survey(void *arg, struct run *r)
{
    struct surveying *s = arg;

    s->run = r;
    feeds_fini(s->feeds);
    return run_aggregate(r, &(struct aggregate){ .add = note_index, .arg = s });
}

int feeds_survey(struct feeds *f, struct parts *p, const struct query *q, bool lists_shared,
                 struct query_result *result)
{
    const struct minutes whole = minutes_of(q->from_ns, q->to_ns); /* so that the counts answer */
    struct surveying s = { .feeds = f, .lists_shared = lists_shared };
    struct query trades = *q;

    trades.from_ns = minutes_ns(whole.first);
    trades.to_ns = minutes_ns(whole.end);
    trades.amendments = AMENDMENTS_NONE;
    const int e = run_query(p, &trades, result, survey, &s);

    free(s.kind);
    return e;
}

/* --- neighbours and rivals -------------------------------------------------------------------- */

static int add_rival(struct feeds *f, struct feed *feed, const struct feed *other)
{
    const struct minutes near = { MAX(feed->minutes.first + 1, other->minutes.first) - 1,
                                  MIN(feed->minutes.end, other->minutes.end + 1) };

    if (!ALLOC_GROW(feed->rival, feed->rivals_room, feed->rivals + 1))
        return -ENOMEM;
    feed->rival[feed->rivals++] = (struct rival){ (uint32_t)(other - f->at), f->rivalries };
    if (feeds_day(feed) == feeds_day(other)) /* else only their ends meet */
        feed->shared = minutes_join(feed->shared, near);
    return 0;
}

static bool meets(const struct feed *f, struct minutes range)
{
    return f->minutes.first < range.end && f->minutes.end > range.first;
}

/* Finds the neighbours and rivals of order[0] among the n - 1 feeds that follow it. */
static int contest(struct feeds *f, const uint32_t *order, uint32_t n, struct minutes range)
{
    struct feed *a = &f->at[order[0]];
    int e = 0;

    for (uint32_t i = 1; e == 0 && i < n; i++) {
        struct feed *b = &f->at[order[i]];
        const uint32_t between = b->minutes.first - MIN(b->minutes.first, a->minutes.end);

        if (b->symbol != a->symbol || between > FEEDS_ECHO_NS / INDEX_MINUTE_NS)
            break;
        if (a->source == b->source || !feeds_codes_may_meet(a->venue, b->venue) ||
            (!meets(a, range) && !meets(b, range)))
            continue;
        a->has_neighbour = b->has_neighbour = true;
        if (between == 0 && MAX(a->rivals, b->rivals) == FEEDS_RIVALS_MAX) {
            f->crowded = a;
        } else if (between == 0) {
            e = add_rival(f, a, b) ?: add_rival(f, b, a);
            e = ++f->rivalries > FEEDS_MAX ? -E2BIG : e;
        }
    }
    return e;
}

static int by_symbol_and_beginning(const void *a, const void *b, void *feeds)
{
    const struct feed *x = (const struct feed *)feeds + *(const uint32_t *)a;
    const struct feed *y = (const struct feed *)feeds + *(const uint32_t *)b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->minutes.first, y->minutes.first);
}

static int by_day(const void *a, const void *b, void *feeds)
{
    return COMPARE(feeds_day((const struct feed *)feeds + *(const uint32_t *)a),
                   feeds_day((const struct feed *)feeds + *(const uint32_t *)b));
}

int feeds_contest(struct feeds *f, struct minutes range)
{
    uint32_t *order = f->contested = malloc((f->n + 1) * sizeof *order);
    int e = 0;

    if (order == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < f->n; i++)
        order[i] = i;
    qsort_r(order, f->n, sizeof *order, by_symbol_and_beginning, f->at);
    for (uint32_t i = 0; e == 0 && i < f->n; i++)
        e = contest(f, order + i, f->n - i, range);
    for (uint32_t i = 0; i < f->n; i++)
        if (f->at[order[i]].has_neighbour)
            order[f->contested_n++] = order[i];
    qsort_r(order, f->contested_n, sizeof *order, by_day, f->at);
    return e;
}
