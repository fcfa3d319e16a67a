/*
 * feeds.c - see feeds.h.
 */
#include "query/bars/feeds.h"

#include <strings.h>

#include "base/alloc.h"
#include "base/compare.h"
#include "net/trades/trade_exchanges.h"
#include "query/engine/symbols.h"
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
    free(f->by_symbol);
    *f = (struct feeds){ 0 };
}

/* --- venues ----------------------------------------------------------------------------------- */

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

/* --- the counts of indexes -------------------------------------------------------------------- */

static int walk_row(void *walk, uint32_t row, const struct index_symbol *s)
{
    const struct feeds_walk *w = walk;
    struct opened_counts c;
    int e = 0;

    if ((s->name_bytes > 0 && s->name[s->name_bytes - 1] == '~') ||
        (w->has_symbol != NULL && !w->has_symbol(s->name, s->name_bytes)))
        return 0;
    opened_counts_open(&c, w->part, row, w->query->from_ns, w->query->to_ns);
    while (e == 0 && opened_counts_next(&c))
        e = w->on_count(w->arg, s, w->kind[c.at.kind], &c.at);
    return e ?: c.error;
}

static int name_reporter(const struct feeds_walk *w, const struct index_kind *k,
                         struct reporter *ret)
{
    struct names *names = w->names;
    const int64_t source = names_get(names, 0, k->source, k->source_bytes);

    if (source < 0)
        return (int)source;
    const char *exchange = trade_source_venue(names->at[source].text);

    *ret = (struct reporter){ feeds_hash(&names->at[source]), w->part->part->first,
                              (uint32_t)source, k->venue };
    if (k->venue == VENUE_NONE)
        ret->venue = traits_venue((const uint8_t *)exchange, strlen(exchange));
    return 0;
}

int feeds_walk_index(void *walk, struct opened *o, uint64_t from_ns, uint64_t to_ns)
{
    struct feeds_walk *w = walk;
    const struct index *x = o->index;
    int e = ALLOC_GROW(w->kind, w->room, x->header.kinds) ? 0 : -ENOMEM;

    w->part = o;
    for (uint32_t i = 0; e == 0 && i < x->header.kinds; i++)
        e = opened_wants(o, i) ? name_reporter(w, &o->kind[i], &w->kind[i]) : 0;
    if (e != 0 || w->on_count == NULL || !opened_wants_any(o))
        return e;
    return query_symbol_rows(w->query, x, walk_row, w);
}

/* --- the survey ------------------------------------------------------------------------------- */

static int note(void *feeds, const struct index_symbol *s, struct reporter by,
                const struct index_count *count)
{
    struct feeds *f = feeds;
    const uint32_t minute = (uint32_t)count->minute;

    if (names_get_hinted(&f->symbols, &f->symbol_hint, 0, s->name, s->name_bytes) < 0 ||
        make_room(f) < 0)
        return -ENOMEM;
    uint32_t *slot = slot_of(f, f->symbol_hint, by.source, minute / FEEDS_DAY_MINUTES);

    if (*slot == 0 && f->n == FEEDS_MAX)
        return -E2BIG;
    if (*slot == 0) {
        f->at[f->n] =
            (struct feed){ .symbol = f->symbol_hint, .source = by.source, .venue = by.venue };
        *slot = ++f->n;
    }
    struct feed *feed = &f->at[*slot - 1];

    feed->minutes = minutes_join(feed->minutes, (struct minutes){ minute, minute + 1 });
    feed->first_index = MIN(feed->first_index ?: UINT64_MAX, by.first);
    feed->venue = feed->venue == by.venue ? by.venue : VENUE_SEVERAL;
    feed->trades = (uint32_t)MIN(feed->trades + (uint64_t)count->events, UINT32_MAX);
    return 0;
}

static int survey(void *walk, struct run *r)
{
    feeds_fini(((struct feeds_walk *)walk)->arg);
    return run_aggregate(r, &(struct aggregate){ .add = feeds_walk_index, .arg = walk });
}

int feeds_survey(struct feeds *f, struct parts *p, const struct query *q,
                 bool (*has_symbol)(const void *text, size_t bytes), struct query_result *result)
{
    const struct minutes whole = minutes_of(q->from_ns, q->to_ns); /* so that the counts answer */
    struct feeds_walk w = { q, &f->names, has_symbol, note, .arg = f };
    struct query trades = *q;

    trades.from_ns = minutes_ns(whole.first);
    trades.to_ns = minutes_ns(whole.end);
    trades.amendments = AMENDMENTS_NONE;
    const int e = run_query(p, &trades, result, survey, &w);

    free(w.kind);
    return e;
}

/* --- neighbours and rivals -------------------------------------------------------------------- */

int feeds_neighbours(struct feeds *f, int (*each)(void *arg, struct feed *a, struct feed *later),
                     void *arg)
{
    int e = 0;

    for (uint32_t i = 0; i < f->n; i++) {
        struct feed *a = &f->at[f->by_symbol[i]];

        for (uint32_t k = i + 1; e == 0 && k < f->n; k++) {
            struct feed *b = &f->at[f->by_symbol[k]];

            if (b->symbol != a->symbol ||
                b->minutes.first > a->minutes.end + FEEDS_ECHO_NS / INDEX_MINUTE_NS)
                break;
            if (a->source != b->source && feeds_codes_may_meet(a->venue, b->venue) &&
                (minutes_meet(a->minutes, f->range) || minutes_meet(b->minutes, f->range)))
                e = each(arg, a, b);
        }
    }
    return e;
}

static int add_rival(struct feeds *f, struct feed *feed, const struct feed *other)
{
    if (!ALLOC_GROW(feed->rival, feed->rivals_room, feed->rivals + 1))
        return -ENOMEM;
    feed->rival[feed->rivals++] = (struct rival){ (uint32_t)(other - f->at), f->rivalries };
    return 0;
}

static int contest(void *feeds, struct feed *a, struct feed *b)
{
    struct feeds *f = feeds;

    a->has_neighbour = b->has_neighbour = true;
    if (!minutes_meet(minutes_join(feeds_near(a, b), feeds_near(b, a)), f->range))
        return 0;
    if (MAX(a->rivals, b->rivals) == FEEDS_RIVALS_MAX) {
        f->crowded = a;
        return 0;
    }
    const int e = add_rival(f, a, b) ?: add_rival(f, b, a);

    return ++f->rivalries > FEEDS_MAX ? -E2BIG : e;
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
    f->range = range;
    f->by_symbol = malloc((f->n + 1) * sizeof *f->by_symbol);
    f->contested = malloc((f->n + 1) * sizeof *f->contested);
    if (f->by_symbol == NULL || f->contested == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < f->n; i++)
        f->by_symbol[i] = i;
    qsort_r(f->by_symbol, f->n, sizeof *f->by_symbol, by_symbol_and_beginning, f->at);
    const int e = feeds_neighbours(f, contest, f);

    for (uint32_t i = 0; i < f->n; i++)
        if (f->at[i].has_neighbour)
            f->contested[f->contested_n++] = i;
    qsort_r(f->contested, f->contested_n, sizeof *f->contested, by_day, f->at);
    return e;
}
