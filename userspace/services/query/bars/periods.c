/*
 * periods.c - finds the period of a moment, with the zone's and the calendar's help.
 */
#include "query/bars/periods.h"

#include <errno.h>
#include <string.h>

#include "base/date.h"
#include "base/text_fault.h"

#define MONDAY_S        (3 * PERIODS_DAY_S) /* 1970-01-01 is a Thursday */
#define CLOSED_DAYS_MAX 366                 /* no bar reaches over a longer closure */

int periods_find_calendar(const struct calendar_set *set, struct calendar_set *cme,
                          const char *name, const struct calendar **ret,
                          char error[CALENDAR_ERROR_BYTES])
{
    for (uint32_t i = 0; i < set->n; i++) {
        if (strcmp(set->calendar[i]->name, name) == 0) {
            *ret = set->calendar[i];
            return 0;
        }
    }
    if (strcmp(name, CALENDAR_CME) != 0)
        return text_refuse(
            error, CALENDAR_ERROR_BYTES,
            "the configuration has no calendar '%s'; us_equities and cme are built in", name);
    const int e = calendar_set_init_cme(cme);

    if (e < 0)
        return e == -ENOMEM ? e : text_refuse(error, CALENDAR_ERROR_BYTES, CALENDAR_NO_ZONE);
    *ret = cme->calendar[0];
    return 0;
}

static uint64_t ns_of(int64_t s)
{
    return s <= 0 ? 0 : (uint64_t)s > UINT64_MAX / NS_PER_S ? UINT64_MAX : (uint64_t)s * NS_PER_S;
}

/* The beginning of the period of months that has the local time s, or of one so many later. */
static int64_t months_begin_s(const struct periods *p, int64_t s, int32_t later)
{
    const int32_t length = (int32_t)p->months;
    int32_t year, month, day, months;

    date_from_days((int32_t)((s - (s < 0 ? PERIODS_DAY_S - 1 : 0)) / PERIODS_DAY_S), &year, &month,
                   &day);
    months = ((12 * year + month - 1) / length + later) * length;
    return (int64_t)date_to_days(months / 12, months % 12 + 1, 1) * PERIODS_DAY_S;
}

static int64_t round_down(const struct periods *p, int64_t s)
{
    const int64_t rest = (s + (p->from_monday ? MONDAY_S : 0)) % p->length_s;

    return p->months > 0 ? months_begin_s(p, s, 0) : s - (rest < 0 ? rest + p->length_s : rest);
}

static int64_t next_begin_s(const struct periods *p, int64_t begin_s)
{
    return p->months > 0 ? months_begin_s(p, begin_s, 1) : begin_s + p->length_s;
}

/* The day of this moment, if days begin begins_s after the zone's midnight. */
static int64_t local_day(const struct zone *z, int32_t begins_s, uint64_t ns)
{
    const int64_t s = (int64_t)(ns / NS_PER_S), local_s = s + zone_offset_s(z, s) - begins_s;
    const int64_t day = (local_s - (local_s < 0 ? PERIODS_DAY_S - 1 : 0)) / PERIODS_DAY_S;

    /* Clocks that are put back over midnight do not return to the day before. */
    return zone_reached_s(z, (day + 1) * PERIODS_DAY_S + begins_s) <= s ? day + 1 : day;
}

static struct period period_of(int64_t from_s, int64_t until_s)
{
    return (struct period){ ns_of(from_s), ns_of(until_s), ns_of(from_s), true };
}

/* A zone's day may have 23 or 25 hours. */
static struct period find_days(const struct periods *p, const struct zone *z, uint64_t ns)
{
    const int64_t local_s = round_down(p, local_day(z, 0, ns) * PERIODS_DAY_S);

    return period_of(zone_reached_s(z, local_s), zone_reached_s(z, next_begin_s(p, local_s)));
}

static int64_t day_begin_s(const struct calendar *c, int64_t day)
{
    return zone_reached_s(c->zone, day * PERIODS_DAY_S + c->day_begins_s);
}

struct period periods_day(const struct calendar *c, uint64_t ns)
{
    const int64_t day = local_day(c->zone, c->day_begins_s, ns);

    return period_of(day_begin_s(c, day), day_begin_s(c, day + 1));
}

uint64_t periods_date_ns(const struct periods *p, const struct calendar *c, int64_t date)
{
    if (date >= CALENDAR_DAYS)
        return UINT64_MAX;
    if (p->sessions != 0)
        return ns_of(day_begin_s(c, calendar_first_day(c, date)));
    return ns_of(p->zone != NULL ? zone_reached_s(p->zone, date * PERIODS_DAY_S)
                                 : date * PERIODS_DAY_S);
}

static bool is_in(unsigned sessions, const struct calendar *c, struct calendar_cursor *at,
                  uint64_t ns)
{
    return (sessions >> calendar_seek(c, at, ns) & 1) != 0;
}

/* The longest time around ns, within its day, that is all inside the sessions or all outside. */
static struct period find_hours(unsigned sessions, const struct calendar *c, uint64_t ns)
{
    const struct period day = periods_day(c, ns);
    struct calendar_cursor at;
    const bool is_open = is_in(sessions, c, &at, ns);
    struct period hours = { at.from_ns, at.until_ns, 0, is_open };

    while (hours.from_ns > day.from_ns && is_in(sessions, c, &at, hours.from_ns - 1) == is_open)
        hours.from_ns = at.from_ns;
    while (hours.until_ns < day.until_ns && is_in(sessions, c, &at, hours.until_ns) == is_open)
        hours.until_ns = at.until_ns;
    return hours;
}

/* The last moment up to s at which clocks with this offset show a multiple of the length. */
static int64_t round_locally(const struct periods *p, int64_t s, int32_t offset_s)
{
    return round_down(p, s + offset_s) - offset_s;
}

/* Do the clocks show or skip a multiple of the length as they change at this moment? */
static bool begins_at_change(const struct periods *p, int64_t s)
{
    const int32_t before_s = zone_offset_s(p->zone, s - 1), after_s = zone_offset_s(p->zone, s);

    return round_down(p, s + after_s) >= s + MIN(before_s, after_s);
}

static struct period find_by_clocks(const struct periods *p, int64_t s)
{
    const struct zone_span z = zone_span(p->zone, s);
    int64_t from_s = round_locally(p, s, z.offset_s), until_s = from_s + p->length_s;

    if (from_s < z.from_s)
        from_s = begins_at_change(p, z.from_s)
                     ? z.from_s
                     : round_locally(p, z.from_s - 1, zone_offset_s(p->zone, z.from_s - 1));
    if (until_s >= z.until_s)
        until_s =
            begins_at_change(p, z.until_s)
                ? z.until_s
                : round_locally(p, z.until_s, zone_offset_s(p->zone, z.until_s)) + p->length_s;
    return period_of(from_s, until_s);
}

static struct period find_without_sessions(const struct periods *p, uint64_t ns)
{
    if (p->follows_clocks)
        return find_by_clocks(p, (int64_t)(ns / NS_PER_S));
    if (p->zone != NULL && periods_are_days(p))
        return find_days(p, p->zone, ns);
    const int64_t from_s = round_down(p, (int64_t)(ns / NS_PER_S));

    return period_of(from_s, next_begin_s(p, from_s));
}

static void move_cursor(const struct periods *p, const struct calendar *c,
                        struct periods_cursor *cursor, uint64_t ns)
{
    static const struct period all_time = { .until_ns = UINT64_MAX, .is_open = true };

    cursor->calendar = c;
    cursor->hours = p->sessions != 0 ? find_hours(p->sessions, c, ns) : all_time;
    cursor->divides = cursor->hours.is_open && !periods_are_days(p) && !p->follows_clocks &&
                      (p->sessions != 0 || (!p->from_monday && p->months == 0));
}

struct period periods_seek(const struct periods *p, const struct calendar *c,
                           struct periods_cursor *cursor, uint64_t ns)
{
    struct period found;

    if (!periods_cursor_has(cursor, c, ns))
        move_cursor(p, c, cursor, ns);
    found = cursor->hours;
    if (cursor->divides) {
        periods_divide(p, &cursor->hours, ns, &found);
    } else if (p->sessions == 0) {
        found = find_without_sessions(p, ns);
    } else if (found.is_open) {
        const int64_t date = calendar_trade_date(c, local_day(c->zone, c->day_begins_s, ns));

        found.time_ns =
            ns_of(zone_reached_s(p->zone ?: c->zone, round_down(p, date * PERIODS_DAY_S)));
    }
    return found;
}

struct period periods_find(const struct periods *p, const struct calendar *c, uint64_t ns)
{
    return periods_seek(p, c, &(struct periods_cursor){ 0 }, ns);
}

static bool has_hours(const struct calendar *c, struct calendar_cursor *cursor,
                      struct period within)
{
    for (uint64_t ns = within.from_ns; ns < within.until_ns; ns = cursor->until_ns)
        if ((PERIODS_EXTENDED >> calendar_session_at(c, cursor, ns) & 1) != 0)
            return true;
    return false;
}

bool periods_have_trading(const struct periods *p, const struct period *period,
                          const struct calendar *c, struct calendar_cursor *cursor)
{
    if (!periods_are_days(p))
        return has_hours(c, cursor, *period);
    for (int64_t date = p->zone != NULL ? local_day(p->zone, 0, period->from_ns)
                                        : (int64_t)(period->from_ns / NS_PER_S / PERIODS_DAY_S);
         periods_date_ns(p, NULL, date) < period->until_ns; date++)
        if (calendar_trade_date(c, date) == date &&
            has_hours(c, cursor, period_of(day_begin_s(c, date), day_begin_s(c, date + 1))))
            return true;
    return false;
}

uint64_t periods_cut_at(const struct periods *p, const struct calendar *c, uint64_t ns)
{
    struct period before, after;

    if (ns == 0 || ns == UINT64_MAX)
        return PERIODS_NO_BAR;
    before = periods_find(p, c, ns - 1);
    after = periods_find(p, c, ns);
    for (int i = 0; i < CLOSED_DAYS_MAX && !before.is_open && before.from_ns > 0; i++)
        before = periods_find(p, c, before.from_ns - 1);
    for (int i = 0; i < CLOSED_DAYS_MAX && !after.is_open && after.until_ns < UINT64_MAX; i++)
        after = periods_find(p, c, after.until_ns);
    return before.is_open && after.is_open && before.time_ns == after.time_ns ? after.time_ns
                                                                              : PERIODS_NO_BAR;
}

uint64_t periods_auction_ns(const struct periods *p, const struct calendar *c, uint64_t ns)
{
    struct period day, closed;
    bool has_before, has_after;

    if (p->sessions == 0)
        return ns;
    closed =
        find_hours(p->sessions == PERIODS_EXTENDED ? p->sessions : 1u << SESSION_REGULAR, c, ns);
    day = periods_day(c, ns);
    has_before = !closed.is_open && closed.from_ns > day.from_ns;
    has_after = !closed.is_open && closed.until_ns < day.until_ns;
    if (has_before && (!has_after || ns - closed.from_ns <= closed.until_ns - ns))
        return closed.from_ns - 1;
    return has_after ? closed.until_ns : ns;
}
