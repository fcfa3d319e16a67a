/*
 * periods.h - divides time into the periods of bars.
 *
 * Without sessions, periods are counted from 1970-01-01 or the Monday before, and whole days are
 * those of the zone. With sessions, shorter periods are counted from each opening, and whole days
 * are the calendar's trade dates. Months are counted from January.
 *
 * A period that `follows_clocks` begins whenever the zone's clocks show or skip a multiple of its
 * length. So a change of the clocks can make one shorter, or up to twice as long.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_STORE_BARS_PERIODS_H
#define SLUICE_STORE_BARS_PERIODS_H

#include <sys/param.h>

#include "base/calendar/calendar.h"
#include "base/clock.h"

#define PERIODS_DAY_S    86400
#define PERIODS_NO_BAR   UINT64_MAX
#define PERIODS_EXTENDED (1u << SESSION_PRE | 1u << SESSION_REGULAR | 1u << SESSION_POST)

struct periods {
    int64_t length_s;
    bool from_monday;
    const struct zone *zone; /* NULL: UTC, or with sessions the calendar's */
    unsigned sessions;       /* a bit for each enum calendar_session; 0: all the time */
    uint32_t months;         /* if not 0, a period has so many, and length_s is that of a day */
    bool follows_clocks;     /* it needs a zone, no sessions, and a length that divides a day */
};

struct period {
    uint64_t from_ns, until_ns; /* all these moments have the same answer */
    uint64_t time_ns;           /* of their bar */
    bool is_open;               /* false: they are outside the sessions, and have no bar */
};

static inline bool periods_are_days(const struct periods *p)
{
    return p->length_s % PERIODS_DAY_S == 0;
}

/* No period of less than a day is longer than this. */
static inline uint64_t periods_longest_ns(const struct periods *p)
{
    return (uint64_t)p->length_s * NS_PER_S * (p->follows_clocks ? 2 : 1);
}

/* periods.sessions for a request's bar_session, whose numbers follow those of the sessions. */
static inline unsigned periods_sessions(unsigned hours)
{
    return hours == 0 ? 0 : hours + 1 <= SESSION_POST ? 1u << (hours + 1) : PERIODS_EXTENDED;
}

/* Finds a calendar in the set, or else makes CALENDAR_CME in `cme`, which begins as zeros. */
int periods_find_calendar(const struct calendar_set *set, struct calendar_set *cme,
                          const char *name, const struct calendar **ret,
                          char error[CALENDAR_ERROR_BYTES]);

/* c is needed only with sessions. until_ns is UINT64_MAX at the end of time. */
struct period periods_find(const struct periods *p, const struct calendar *c, uint64_t ns);

/* Remembers the hours around the last moment, which take long to find. It begins as zeros. */
struct periods_cursor {
    const struct calendar *calendar;
    struct period hours;
    bool divides; /* periods_divide() finds the periods in these hours */
};

/* As periods_find(), but quicker for moments that are close to one another. */
struct period periods_seek(const struct periods *p, const struct calendar *c,
                           struct periods_cursor *cursor, uint64_t ns);

static inline bool periods_cursor_has(const struct periods_cursor *cursor, const struct calendar *c,
                                      uint64_t ns)
{
    return c == cursor->calendar && ns >= cursor->hours.from_ns && ns < cursor->hours.until_ns;
}

/* The period of a moment in these open hours, if periods are counted from their beginning. */
static inline void periods_divide(const struct periods *p, const struct period *hours, uint64_t ns,
                                  struct period *ret)
{
    const uint64_t length_ns = (uint64_t)p->length_s * NS_PER_S;
    const uint64_t from_ns = ns - (ns - hours->from_ns) % length_ns;

    ret->time_ns = ret->from_ns = from_ns;
    ret->until_ns = from_ns + MIN(hours->until_ns - from_ns, length_ns);
    ret->is_open = true;
}

/* Makes *period that of this moment. It is zeros, or the last one that the cursor has found. */
static inline void periods_move(const struct periods *p, const struct calendar *c,
                                struct periods_cursor *cursor, uint64_t ns, struct period *period)
{
    if (c == cursor->calendar && ns >= period->from_ns && ns < period->until_ns)
        return;
    if (cursor->divides && periods_cursor_has(cursor, c, ns))
        periods_divide(p, &cursor->hours, ns, period);
    else
        *period = periods_seek(p, c, cursor, ns);
}

/* The moment at which an auction counts that was reported at ns: the nearest one in that day's
 * regular session, or in its extended one if p has that. It is ns if there is none. */
uint64_t periods_auction_ns(const struct periods *p, const struct calendar *c, uint64_t ns);

/* The calendar's day that has this moment. */
struct period periods_day(const struct calendar *c, uint64_t ns);

/* For periods of whole days: the first moment that counts for this date or a later one. The date
 * is in days since 1970. */
uint64_t periods_date_ns(const struct periods *p, const struct calendar *c, int64_t date);

/* For periods without sessions: has this one a trade date of the calendar, or if it is shorter than
 * a day, some of the calendar's hours? The cursor begins as zeros. */
bool periods_have_trading(const struct periods *p, const struct period *period,
                          const struct calendar *c, struct calendar_cursor *cursor);

/* The time of the bar that has open moments both before ns and from ns on, or PERIODS_NO_BAR. */
uint64_t periods_cut_at(const struct periods *p, const struct calendar *c, uint64_t ns);

#endif
