/*
 * feeds.c - see feeds.h.
 */
#include "query/bars/feeds.h"

#include <assert.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "net/trades/trade_exchanges.h"
#include "query/bars/making.h"
#include "query/index/format/traits.h"

static_assert(INDEX_SOURCE_BYTES < NAMES_BYTES_MAX, "the name of a source is terminated");

void feeds_fini(struct feeds *f)
{
    for (uint32_t i = 0; i < f->keys.n; i++)
        free(f->at[i].rival);
    names_fini(&f->keys);
    free(f->at);
    free(f->contested.at);
    free(f->times.at);
}

/* --- sources and venues ----------------------------------------------------------------------- */

static uint8_t code_of(const struct name *venue)
{
    return traits_venue((const uint8_t *)venue->text, venue->bytes);
}

int64_t feeds_venue(struct making *m, uint32_t source, const uint8_t *text, size_t bytes)
{
    if (bytes == 0) {
        text = (const uint8_t *)trade_source_venue(m->names.at[source].text);
        bytes = strlen((const char *)text);
    }
    return names_get_hinted(&m->names, &m->venue_hint, 0, text, bytes);
}

bool feeds_may_share_venue(const struct making *m, uint32_t venue, uint32_t other)
{
    const struct name *a = &m->names.at[venue], *b = &m->names.at[other];

    return venue == other || !traits_venues_compare(code_of(a), code_of(b)) ||
           strncasecmp(a->text, b->text, sizeof a->text) == 0;
}

bool feeds_add_up(const struct making *m, uint32_t source, uint32_t other)
{
    return source == other || m->query.sources > 0 ||
           trade_sources_are_matched(m->names.at[source].text, m->names.at[other].text);
}

int feeds_refuse(const struct making *m, const char *what, uint32_t symbol, uint32_t source,
                 uint32_t other, uint64_t ns)
{
    const char *a = m->names.at[source].text, *b = m->names.at[other].text;
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, ns);
    return text_refuse(
        m->error, MAKING_ERROR_BYTES,
        "the sources %s and %s both have %s of %s at %.19sZ, which may be of the same "
        "venue, and might count twice: choose one with --source, or name both to "
        "add them up",
        strcmp(a, b) < 0 ? a : b, strcmp(a, b) < 0 ? b : a, what, m->symbols.at[symbol].text, time);
}

/* --- feeds ------------------------------------------------------------------------------------ */

int64_t feeds_get(struct making *m, uint32_t symbol, uint32_t source)
{
    struct feeds *f = &m->feeds;
    const uint32_t key[] = { symbol, source }, known = f->keys.n;
    int64_t number, venue;

    if (known == QUERY_GROUPS_MAX)
        return -E2BIG;
    if (!ALLOC_GROW(f->at, f->room, known + 1))
        return -ENOMEM;
    if (symbol < known && f->at[symbol].symbol == symbol && f->at[symbol].source == source)
        return symbol; /* as long as there is one source */
    number = names_get_hinted(&f->keys, &f->hint, 0, key, sizeof key);
    if (number != known)
        return number;
    f->at[number] = (struct feed){ .first_ns = UINT64_MAX, .symbol = symbol, .source = source };
    venue = feeds_venue(m, source, NULL, 0);
    if (venue < 0)
        return venue;
    f->at[number].source_venue = code_of(&m->names.at[venue]);
    return number;
}

int feeds_note(struct making *m, uint32_t symbol, uint32_t source, uint8_t venue, uint64_t first_ns,
               uint64_t last_ns)
{
    const int64_t number = feeds_get(m, symbol, source);
    struct feed *f;

    assert(first_ns <= last_ns);
    if (number < 0)
        return (int)number;
    f = &m->feeds.at[number];
    venue = venue != VENUE_NONE ? venue : f->source_venue;
    f->venue = f->first_ns > f->last_ns || f->venue == venue ? venue : VENUE_SEVERAL;
    f->first_ns = MIN(f->first_ns, first_ns);
    f->last_ns = MAX(f->last_ns, last_ns);
    return 0;
}

static int add_rival(struct making *m, uint32_t number, uint32_t other)
{
    struct feed *f = &m->feeds.at[number];

    if (f->rivals == FEEDS_RIVALS_MAX || m->feeds.rivalries == QUERY_GROUPS_MAX)
        return text_refuse(m->error, MAKING_ERROR_BYTES,
                           "too many sources have trades of %s at the same time to compare them: "
                           "name the wanted ones with --source",
                           m->symbols.at[f->symbol].text);
    if (!ALLOC_GROW(f->rival, f->rivals_room, f->rivals + 1))
        return -ENOMEM;
    f->rival[f->rivals++] = (struct rival){ other, m->feeds.rivalries };
    return 0;
}

/* Contests these minutes of a symbol, and so many on each side. */
static int contest_minutes(struct feeds *f, uint32_t symbol, uint64_t first_ns, uint64_t last_ns,
                           uint64_t around)
{
    const uint64_t first = first_ns / INDEX_MINUTE_NS, end = last_ns / INDEX_MINUTE_NS + around + 1;
    struct bar_span span = { (first - MIN(first, around)) * INDEX_MINUTE_NS,
                             end <= UINT64_MAX / INDEX_MINUTE_NS ? end * INDEX_MINUTE_NS
                                                                 : UINT64_MAX,
                             symbol };
    const int e = bar_cover_add(&f->contested, span);

    span.key = 0;
    return e ?: bar_cover_add(&f->times, span);
}

/* Contests a feed's first and last trades. If it repeats a neighbour, whether all of it or only the
 * end, then their ends have trades in common. */
static int contest_ends(struct feeds *f, struct feed *feed)
{
    if (feed->has_neighbour)
        return 0;
    feed->has_neighbour = true;
    return contest_minutes(f, feed->symbol, feed->first_ns, feed->first_ns, 1)
               ?: contest_minutes(f, feed->symbol, feed->last_ns, feed->last_ns, 1);
}

/* Contests the time that both feeds have, and the trades around it that tell how they alternate.
 * b does not begin before a. If b only takes over from a, a minute of those is enough. */
static int contest(struct making *m, const struct feed *a, const struct feed *b)
{
    const bool takes_over =
        b->last_ns > a->last_ns && a->last_ns / INDEX_MINUTE_NS <= b->first_ns / INDEX_MINUTE_NS;
    const uint64_t around =
        takes_over ? 1 : (uint64_t)MIN(m->periods.length_s, PERIODS_DAY_S) / 60 + 1;

    return contest_minutes(&m->feeds, a->symbol, b->first_ns, MIN(a->last_ns, b->last_ns), around);
}

static int by_symbol_and_beginning(const void *a, const void *b, void *feeds)
{
    const struct feed *x = (const struct feed *)feeds + *(const uint32_t *)a;
    const struct feed *y = (const struct feed *)feeds + *(const uint32_t *)b;

    return COMPARE(x->symbol, y->symbol) ?: COMPARE(x->first_ns, y->first_ns);
}

/* Finds the rivals and neighbours of order[0] among the n - 1 feeds that follow it. */
static int find_rivals(struct making *m, const uint32_t *order, uint32_t n)
{
    struct feed *a = &m->feeds.at[order[0]];
    int e = 0;

    for (uint32_t i = 1; e == 0 && i < n; i++) {
        struct feed *b = &m->feeds.at[order[i]];
        const uint64_t apart_ns = b->first_ns - MIN(b->first_ns, a->last_ns);

        if (b->symbol != a->symbol || apart_ns > FEEDS_ECHO_NS)
            break;
        if ((traits_venues_compare(a->venue, b->venue) && a->venue != b->venue) ||
            feeds_add_up(m, a->source, b->source))
            continue;
        e = contest_ends(&m->feeds, a) ?: contest_ends(&m->feeds, b);
        if (e < 0 || apart_ns > FEEDS_NEAR_NS)
            continue;
        e = add_rival(m, order[0], order[i]) ?: add_rival(m, order[i], order[0]);
        e = e ?: contest(m, a, b);
        m->feeds.rivalries++;
    }
    return e;
}

int feeds_contest(struct making *m)
{
    struct feeds *f = &m->feeds;
    uint32_t *order = malloc((f->keys.n + 1) * sizeof *order);
    int e = 0;

    if (order == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < f->keys.n; i++)
        order[i] = i;
    qsort_r(order, f->keys.n, sizeof *order, by_symbol_and_beginning, f->at);
    for (uint32_t i = 0; e == 0 && i < f->keys.n; i++)
        e = find_rivals(m, order + i, f->keys.n - i);
    free(order);
    bar_cover_merge(&f->contested);
    bar_cover_merge(&f->times);
    return e;
}
