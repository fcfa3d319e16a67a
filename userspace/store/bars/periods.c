/*
 * periods.c - finds the period of a moment, with the zone's and the calendar's help.
 */
#include "store/bars/periods.h"

#include <sys/param.h>

#include "base/clock.h"

#define MONDAY_S (3 * PERIODS_DAY_S) /* 1970-01-01 is a Thursday */

static uint64_t ns_of(int64_t s)
{
    return s <= 0 ? 0 : (uint64_t)s > UINT64_MAX / NS_PER_S ? UINT64_MAX : (uint64_t)s * NS_PER_S;
}

static int64_t round_down(const struct periods *p, int64_t s)
{
    const int64_t rest = (s + (p->from_monday ? MONDAY_S : 0)) % p->length_s;

    return s - (rest < 0 ? rest + p->length_s : rest);
}

/* Where the period of this moment begins, by the zone's clocks. */
static int64_t local_begin_s(const struct periods *p, const struct zone *z, uint64_t ns)
{
    const int64_t s = (int64_t)(ns / NS_PER_S), local_s = round_down(p, s + zone_offset_s(z, s));

    /* Clocks that are put back over midnight do not return to the day before. */
    return zone_reached_s(z, local_s + p->length_s) <= s ? local_s + p->length_s : local_s;
}

static struct period period_of(int64_t from_s, int64_t until_s)
{
    return (struct period){ ns_of(from_s), ns_of(until_s), ns_of(from_s), true };
}

/* A zone's day may have 23 or 25 hours. */
static struct period find_days(const struct periods *p, const struct zone *z, uint64_t ns)
{
    const int64_t local_s = local_begin_s(p, z, ns);

    return period_of(zone_reached_s(z, local_s), zone_reached_s(z, local_s + p->length_s));
}

struct period periods_day(const struct calendar *c, uint64_t ns)
{
    return find_days(&(struct periods){ .length_s = PERIODS_DAY_S }, c->zone, ns);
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

struct period periods_find(const struct periods *p, const struct calendar *c, uint64_t ns)
{
    const uint64_t length_ns = (uint64_t)p->length_s * NS_PER_S;
    const bool is_days = p->length_s % PERIODS_DAY_S == 0;
    struct period found;

    if (p->sessions == 0 && is_days && p->zone != NULL)
        return find_days(p, p->zone, ns);
    if (p->sessions == 0) {
        const int64_t from_s = round_down(p, (int64_t)(ns / NS_PER_S));

        return period_of(from_s, from_s + p->length_s);
    }
    found = find_hours(p->sessions, c, ns);
    if (found.is_open && is_days) {
        found.time_ns = ns_of(zone_reached_s(p->zone ?: c->zone, local_begin_s(p, c->zone, ns)));
    } else if (found.is_open) {
        found.time_ns = found.from_ns = ns - (ns - found.from_ns) % length_ns;
        found.until_ns = found.from_ns + MIN(found.until_ns - found.from_ns, length_ns);
    }
    return found;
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
