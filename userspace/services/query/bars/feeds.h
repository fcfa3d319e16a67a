/*
 * feeds.h - finds the minutes in which two sources may report the same trades, from the indexes'
 * counts (docs/design/bars.md#second-copies).
 *
 * A feed is the trades of one source in one symbol on one day of UTC. Two feeds are neighbours if
 * they may have the same venue and are at most FEEDS_ECHO_NS apart, so that one may repeat the
 * other's trades with other times. If their minutes meet in the judged range, they are also rivals.
 *
 * Thread:  that of the query.
 * Memory:  about 150 bytes for each feed, of which there are at most FEEDS_MAX.
 * Errors:  as query.h; -E2BIG: there are more feeds.
 */
#ifndef SLUICE_STORE_BARS_FEEDS_H
#define SLUICE_STORE_BARS_FEEDS_H

#include <sys/param.h>
#include <xxhash.h>

#include "base/clock.h"
#include "query/engine/opened.h"
#include "query/index/format/names.h"
#include "query/index/format/traits.h"

#define FEEDS_DAY_NS      (86400 * NS_PER_S)
#define FEEDS_DAY_MINUTES 1440u
#define FEEDS_NEAR_NS     NS_PER_S /* two feeds may stamp one trade so differently */
/* An echo is at most so much later: as much as a wrong time zone, and less than the night after
 * which a venue uses its trade ids again. */
#define FEEDS_ECHO_NS    (14 * 3600 * NS_PER_S)
#define FEEDS_RIVALS_MAX 64u /* of one feed */
#define FEEDS_MAX        2000000u

/* Minutes since 1970; `end` is not included. Zeros are an empty range. */
struct minutes {
    uint32_t first, end;
};

static inline struct minutes minutes_join(struct minutes a, struct minutes b)
{
    if (b.first >= b.end)
        return a;
    return a.end == 0 ? b : (struct minutes){ MIN(a.first, b.first), MAX(a.end, b.end) };
}

static inline struct minutes minutes_within(struct minutes a, struct minutes b)
{
    const struct minutes both = { MAX(a.first, b.first), MIN(a.end, b.end) };

    return both.first < both.end ? both : (struct minutes){ 0 };
}

static inline bool minutes_meet(struct minutes a, struct minutes b)
{
    return minutes_within(a, b).end != 0;
}

static inline struct minutes minutes_of(uint64_t from_ns, uint64_t to_ns)
{
    return (struct minutes){ (uint32_t)(from_ns / INDEX_MINUTE_NS),
                             (uint32_t)((to_ns - 1) / INDEX_MINUTE_NS + 1) };
}

/* The time at which a minute begins, or UINT64_MAX. */
static inline uint64_t minutes_ns(uint32_t minute)
{
    return minute <= UINT64_MAX / INDEX_MINUTE_NS ? minute * INDEX_MINUTE_NS : UINT64_MAX;
}

struct feed {
    uint32_t symbol, source; /* numbers in feeds.symbols and feeds.names */
    struct minutes minutes;  /* no trade is outside these */
    struct minutes twins;    /* have the trades that were found in a rival, too */
    uint64_t first_index;    /* nor in an earlier record */
    uint32_t trades;         /* about so many */
    uint32_t rivals, rivals_room;
    uint32_t rank; /* of its source in the setting; the best one has 0 */
    uint8_t venue; /* of all its trades, as a code of traits.h */
    bool has_neighbour;
    bool has_lone_id;          /* a trade with an id lacks its twin in a rival of the same day */
    bool is_kept, is_searched; /* its ids are looked for in its neighbours, or theirs in it */
    bool is_overruled; /* by a source that the setting prefers, so none of its trades stands */
    struct rival {
        uint32_t feed;
        uint32_t rivalry; /* a number that both feeds have for it */
    } * rival;
};

static inline uint32_t feeds_day(const struct feed *f)
{
    return f->minutes.first / FEEDS_DAY_MINUTES;
}

/* The minutes of a feed in which a trade may have a twin in the other one. */
static inline struct minutes feeds_near(const struct feed *f, const struct feed *other)
{
    return minutes_within(
        f->minutes, (struct minutes){ MAX(other->minutes.first, 1) - 1, other->minutes.end + 1 });
}

/* The bit of a rival among those of a feed, or 0. */
static inline uint64_t feeds_rival_bit(const struct feed *f, uint32_t rival)
{
    static_assert(FEEDS_RIVALS_MAX <= 64, "each has a bit");
    for (uint32_t i = 0; i < f->rivals; i++)
        if (f->rival[i].feed == rival)
            return 1ull << i;
    return 0;
}

/* It begins as zeros. */
struct feeds {
    struct names symbols, names; /* the latter: sources and venues */
    struct feed *at;
    uint32_t n, room;
    uint32_t *slot, slots; /* a hash table of their numbers + 1 */
    uint32_t *by_symbol;   /* their numbers, by symbol and first minute */
    uint32_t *contested;   /* the numbers of those with a neighbour, by day */
    struct minutes range;  /* the judged one */
    uint32_t contested_n, rivalries, symbol_hint;
    const struct feed *crowded; /* one that has more than FEEDS_RIVALS_MAX rivals, or NULL */
};

void feeds_fini(struct feeds *f); /* leaves zeros */

/* Finds the feeds in the query's range, symbols and sources. has_symbol() may narrow the symbols,
 * or be NULL. Returns 0, 1 if the query has ended late or full, or an error. */
int feeds_survey(struct feeds *f, struct parts *p, const struct query *q,
                 bool (*has_symbol)(const void *text, size_t bytes), struct query_result *result);
/* Then finds the neighbours and rivals of the feeds that have a minute in this range. */
int feeds_contest(struct feeds *f, struct minutes range);
/* Calls each() for every such pair of neighbours, until it returns an error. */
int feeds_neighbours(struct feeds *f, int (*each)(void *arg, struct feed *a, struct feed *later),
                     void *arg);
/* NULL: the survey has not met it. */
struct feed *feeds_find(const struct feeds *f, uint32_t symbol, uint32_t source, uint64_t ns);

/* --- the counts of indexes -------------------------------------------------------------------- */

static inline uint64_t feeds_hash(const struct name *source)
{
    return XXH3_64bits(source->text, source->bytes) | 1ull << 63; /* never a small number */
}

/* A source and venue that an index has counted trades of. */
struct reporter {
    uint64_t hash;   /* feeds_hash() of the source */
    uint64_t first;  /* the first record of the index */
    uint32_t source; /* a number in the walk's `names` */
    uint8_t venue;   /* a code of traits.h; VENUE_NONE only if the source is no exchange */
};

/* Goes through the counts of trades. It skips the symbols of `sluice send --generate`, whose
 * senders each invent their own trades. The owner sets the first five members, and frees `kind`. */
struct feeds_walk {
    const struct query *query;
    struct names *names;                                /* gets the sources */
    bool (*has_symbol)(const void *text, size_t bytes); /* NULL: all are wanted */
    /* NULL: only the sources are wanted. */
    int (*on_count)(void *arg, const struct index_symbol *symbol, struct reporter by,
                    const struct index_count *count);
    void *arg;
    /* Of the current index. */
    const struct opened *part;
    struct reporter *kind;
    uint32_t room;
};

/* For aggregate.add(). The counts may include withdrawn trades. */
int feeds_walk_index(void *walk, struct opened *o, uint64_t from_ns, uint64_t to_ns);

/* --- venues ----------------------------------------------------------------------------------- */

static inline bool feeds_codes_may_meet(uint8_t venue, uint8_t other)
{
    return venue == other || !traits_venues_compare(venue, other);
}

/* The next two take and return numbers in `names`. */

/* The venue that an event names, or else that of its source, or else "". Or -ENOMEM. */
int64_t feeds_venue(struct names *names, uint32_t *hint, uint32_t source, const uint8_t *text,
                    size_t bytes);
bool feeds_may_share_venue(const struct names *names, uint32_t venue, uint32_t other);

#endif
