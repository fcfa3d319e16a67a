/*
 * making.h - the state of a query for bars, and the steps that bars.c takes. Only the files of this
 * folder include it.
 *
 * A step returns 0, 1 when the query has ended late or full, or a negative errno.
 */
#ifndef SLUICE_STORE_BARS_MAKING_H
#define SLUICE_STORE_BARS_MAKING_H

#include <errno.h>
#include <sys/param.h>

#include "proto/admin.pb.h"
#include "proto/event.pb.h"
#include "query/bars/amendments.h"
#include "query/bars/bar_set.h"
#include "query/bars/bars.h"
#include "query/bars/conditions.h"
#include "query/bars/cover.h"
#include "query/bars/dates.h"
#include "query/bars/feeds.h"
#include "query/bars/warnings.h"
#include "query/engine/opened.h"
#include "query/index/format/traits.h"

/* The fields of a trade, quote or stored bar, by their numbers. */
#define DETAIL_FIELDS 14u
struct detail {
    uint32_t source, symbol;
    uint64_t number[DETAIL_FIELDS]; /* a varint, or the bytes of a text */
    const uint8_t *text[DETAIL_FIELDS];
};

static inline size_t detail_bytes(const struct detail *d, uint32_t field)
{
    return d->text[field] != NULL ? MIN(d->number[field], NAMES_BYTES_MAX) : 0;
}

static inline uint32_t detail_currency(const struct detail *d, uint32_t field)
{
    return traits_currency(d->text[field], detail_bytes(d, field));
}

/* What stored.c has found out about a symbol before its trades are read. */
struct stored_symbol {
    bool has_trades;
    /* With making.compares_lengths: its shortest bar, and its longest one that fits the periods. */
    uint64_t shortest_ns, longest_ns;
    uint32_t venues, venues_room;
    struct stored_venue {
        uint64_t length_ns; /* of some of its stored bars that fit; a month has 30 days */
        uint32_t venue;     /* their feeds_venue() */
        uint32_t key;       /* of their times in making.cover */
    } * venue;
};

/* The facts that a query has found about a name, as a venue or as a source. */
struct name_facts {
    /* NULL until they are needed: the calendar of this venue, and that of this source's events
     * without a venue. */
    const struct calendar *of_venue, *of_source;
    bool is_exchange; /* the source is named for an exchange, which has no sale conditions */
    bool is_surveyed;
    /* These say whether any of the source's trades so far had that. */
    bool has_trades, has_conditions, has_attributes;
};

/* A symbol whose first filled periods need the close before the range. */
struct carried {
    struct query_name name; /* it is the first member, by which they are sorted */
    bool has_close;
    uint32_t symbol;
    const struct calendar *calendar;
    __int128 close;
};

#define MAKING_ERROR_BYTES YAML_ERROR_BYTES

struct making {
    struct parts *parts;
    const sluice_v1_QueryRequest *request;
    /* The query of the current piece, for the type of the bars. It may begin before from_ns. */
    struct query query;
    uint64_t from_ns;         /* the earliest beginning of the range in any calendar */
    struct dated_range asked; /* it has dates only if the bars have whole days */
    struct query_result *result;
    char *error;
    bars_quotes_fn *book_quotes;

    struct periods periods;
    const struct calendar_set *calendars; /* NULL: no option needs them */
    const struct calendar *calendar;      /* of all events; NULL: that of each one's venue */
    const struct calendar *unlisted;      /* of the setting, for venues that no calendar lists */
    bool names_tape;  /* the request has the table cta or utp, so its trades are of US equities */
    bool names_table; /* the request has any table */
    struct conditions conditions;
    bool asks_conditions; /* nobody has chosen a table or `none` so far */
    struct choices choices;
    uint32_t listing_venue; /* UINT32_MAX: none */
    bool looks_back;        /* it only searches for the closes that another query carries */

    /* Stored bars depend on these facts about the whole request, which a piece's query lacks. */
    bool names_symbols;     /* the request does */
    bool answer_has_trades; /* false also if the piece is the whole answer */
    enum { TRADED_UNKNOWN, TRADED_NEVER, TRADED_SOMETIME } window_symbol;
    bool compares_lengths; /* this attempt at a piece follows a STORED_COMPARE */

    struct names names;       /* sources and venues */
    struct name_facts *facts; /* for the first of those */
    uint32_t facts_n, facts_room;
    uint32_t symbol_hint, source_hint, venue_hint;
    struct period period; /* the one that was found last */
    const struct calendar *period_calendar;
    struct periods_cursor cursor;
    struct dated_range range; /* making_range() of that calendar */

    /* making_clear() empties these after each piece. */
    struct names symbols;
    struct changes changes;
    bool has_hidden_trades; /* which release 0.3 has put into the indexes' kinds of amendments */
    struct bar_cover stale; /* the minutes whose bars in the indexes do not answer the query */
    struct stored_symbol *stored; /* for the first symbols */
    uint32_t stored_n, stored_room, stored_keys;
    bool continues_stored;  /* trades may continue the stored bars of some symbol */
    bool has_stored_venues; /* a stored bar in the cover has a venue */
    struct bar_cover cover;
    struct bar_cover contested; /* by symbol: the whole minutes that may have second copies */
    struct bar_set set;
    struct carried *carried;
    uint32_t carried_n, carried_room;

    struct run run;
};

static inline void making_warn(const struct making *m, enum bar_warning warning)
{
    m->result->bar_warnings |= 1u << warning;
}

/* May trades continue this symbol's stored bars? Those then follow the query's periods. */
static inline bool making_continues(const struct making *m, uint32_t symbol)
{
    return m->request->bar_with_stored || (symbol < m->stored_n && m->stored[symbol].has_trades);
}

/* Do shorter stored bars continue this symbol's longer ones? */
static inline bool making_mixes_lengths(const struct making *m, uint32_t symbol)
{
    return symbol < m->stored_n && m->stored[symbol].longest_ns > m->stored[symbol].shortest_ns;
}

static inline bool making_takes_ticks(const struct making *m)
{
    return m->request->types_count == 0 || m->request->types[0] != sluice_v1_EventType_BAR;
}

static inline bool making_takes_stored(const struct making *m)
{
    return !making_takes_ticks(m) ||
           (m->request->types_count == 0 && m->query.type[0] == sluice_v1_EventType_TRADE);
}

/* Does the close before the range fill its first periods? */
static inline bool making_carries(const struct making *m)
{
    return m->request->bar_fill && m->asked.from_ns > 0 && !m->looks_back;
}

/* Are the periods days of UTC, which the user has not chosen? */
static inline bool making_assumes_utc(const struct making *m)
{
    return m->periods.zone == NULL && m->periods.sessions == 0 && periods_are_days(&m->periods);
}

/* Was this bar made of those? A stored bar of whole days brings its own day. */
static inline bool making_has_assumed_utc(const struct making *m, const struct bar *b)
{
    return making_assumes_utc(m) && !b->is_of_dates && !b->is_whole;
}

/* The calendars that the periods may have. Without sessions there is one, which may be NULL. */
static inline uint32_t making_calendars(const struct making *m)
{
    return m->periods.sessions != 0 && m->calendar == NULL ? m->calendars->n + (m->unlisted != NULL)
                                                           : 1;
}

static inline const struct calendar *making_calendar(const struct making *m, uint32_t i)
{
    if (m->periods.sessions == 0 || m->calendar != NULL)
        return m->calendar;
    return i < m->calendars->n ? m->calendars->calendar[i] : m->unlisted;
}

/* Is an event refused if no calendar lists its venue? */
static inline bool making_needs_venues(const struct making *m)
{
    return m->periods.sessions != 0 && m->calendar == NULL && m->unlisted == NULL;
}

/* The offset of the query's zone at this moment. */
static inline int64_t making_offset_s(const struct making *m, uint64_t ns)
{
    return m->periods.zone != NULL ? zone_offset_s(m->periods.zone, (int64_t)(ns / NS_PER_S)) : 0;
}

/* --- making.c --- */

void making_fini(struct making *m);
/* Forgets a piece, and keeps the memory of its bars. */
void making_clear(struct making *m);

/* Returns the number of a source or venue, which has its facts from then on, or an error. */
int64_t making_name(struct making *m, uint32_t *hint, const void *text, size_t bytes);
/* Finds a symbol's number. *number begins as a hint, which may be any number. */
static inline int making_symbol(struct making *m, const void *text, size_t bytes, uint32_t *number)
{
    const int64_t found = names_get_hinted(&m->symbols, number, 0, text, bytes);

    return found < 0 ? -ENOMEM : found < 2 * QUERY_GROUPS_MAX ? 0 : -E2BIG;
}
/* which: the field of the event that has the detail. Returns 1, 0 if it has none, or -ENOMEM. */
int making_detail(struct making *m, const struct event_out *event, uint32_t which,
                  struct detail *ret);
/* For an event of a query for trades. False: it amends one. */
bool making_is_trade(const struct event_out *event);
/* False if its scales are not valid. */
bool making_trade(const struct making *m, const struct detail *d, struct trade *ret);
/* The range for the events of a calendar. A date is the beginning of that day of the bars. */
struct dated_range making_range(const struct making *m, const struct calendar *c);
/* The time that has the day of this moment in each calendar. The query needs a calendar. */
struct period making_days(const struct making *m, uint64_t ns);
/* The date of a stored bar, or 0 if it has none or the query has sessions. */
uint32_t making_date(const struct making *m, uint64_t ns, uint64_t length_ns);

/* Finds the period of a moment as m->period, and the calendar's range as m->range. */
static inline void making_period(struct making *m, const struct calendar *c, uint64_t ns)
{
    if (c != m->period_calendar)
        m->range = making_range(m, m->period_calendar = c);
    periods_move(&m->periods, c, &m->cursor, ns, &m->period);
}

/* For trades that may have special sale conditions. Returns 0 if they need no look, 1 if nobody has
 * chosen what they mean, or an error. -ERESTART: the query has to begin again with the table of
 * the setting. */
int making_conditions(struct making *m);
/* Gives a bar this currency, which may be 0. It refuses a second one. */
int making_currency(const struct making *m, struct bar *b, uint32_t currency);

/* Returns 0, 1 if the query is late, or -ECANCELED. */
int making_look_at_clock(const struct making *m);
/* Calls work() with m->run for the query, and again if the log's files have changed meanwhile. */
int making_run(struct making *m, const struct query *q, int (*work)(struct making *m, void *arg),
               void *arg);
/* Could the part of this run have such events? Returns 1, 0 or an error. */
int making_part_has(struct run *r, struct part *part, enum part_contents what);
/* May the query's time have stored bars? The parts remember that, so this rarely opens a file. */
bool making_may_have_bars(struct parts *p, const struct query *q);

/* The query that finds all stored bars that may count, and some more. */
struct query making_stored_query(const struct making *m);
/* Has m->query any trade in the range? */
int making_has_trades(struct making *m, bool *ret);
/* May the query have stored bars? If not, it needs neither of their steps. */
bool making_may_count_stored(struct making *m);
/* Notes in m->stored which symbols have trades. */
int making_find_traded(struct making *m);
/* Adds the symbol to m->stored if it is new. Returns NULL without memory. */
struct stored_symbol *making_stored_symbol(struct making *m, uint32_t symbol);

/* --- venues.c --- */

/* Finds the number and the calendar of the venue in that field. With sessions, it refuses a venue
 * whose calendar is unknown. */
int venues_find(struct making *m, const struct detail *d, uint32_t field, uint32_t *ret,
                const struct calendar **ret_calendar);

/* --- unread.c --- */

/* May a table be meant for this source's trades, so that the query has to look whether they have
 * their conditions in an attribute? is_cold: that look would need the bucket. Returns 1, 0 or an
 * error. */
int unread_may_matter(struct making *m, uint32_t source, bool is_cold);
/* Is it known by now that this holds for no source? */
bool unread_is_ruled_out(struct making *m);
/* Takes a trade without conditions. It refuses one whose conditions a table would miss. */
int unread_check(struct making *m, const struct detail *d, const struct event_out *trade);
/* Warns if a table has had no conditions to read in all trades of some source. */
int unread_warn(struct making *m);

/* --- the steps --- */

/* A step of stored.c has met a bar that does not fit, or a second length. The piece has to begin
 * again with making.compares_lengths. */
#define STORED_COMPARE (-EXDEV)

/* amendments.c: finds the changes, and their stale minutes. */
int amendments_find(struct making *m);
/* stored.c: finds the symbols with trades, and m->cover. */
int stored_cover(struct making *m);
/* venues.c: refuses unknown venues whose date may begin before the range. */
int venues_check_eve(struct making *m);
/* ticks.c: makes the bars of trades or quotes. */
int ticks_add(struct making *m);
/* stored.c: joins the stored bars. */
int stored_add(struct making *m);

/* --- stored.c, after stored_cover() --- */

#define STORED_ANY_VENUE UINT32_MAX

/* Does a stored bar take the place of this trade? venue: feeds_venue(), or STORED_ANY_VENUE. */
bool stored_covers(const struct making *m, uint32_t symbol, uint32_t venue, uint64_t ns);
/* May such a trade count although a stored bar has its time, because they are of two venues? The
 * trade is in a minute from that of first_ns to that of last_ns. */
bool stored_may_spare(const struct making *m, uint32_t symbol, uint32_t venue, uint64_t first_ns,
                      uint64_t last_ns);

#endif
