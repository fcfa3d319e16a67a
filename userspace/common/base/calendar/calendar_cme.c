/*
 * calendar_cme.c - cme: the trade dates of CME Globex for equity indexes, interest rates,
 * currencies, energy and metals.
 *
 * The hours and holidays were compared with the first source, the trade dates of holidays with the
 * next two, and the change of 2015 with the last:
 *   https://github.com/rsheftel/pandas_market_calendars
 *   https://www.cmegroup.com/media-room/press-releases/2006/1/10/
 *       cme_announces_drmartinlutherkingjrholidaytradinghours.html
 *   https://edgeclear.com/exchange-holiday-hours/
 *   https://ninjatrader.com/Advisories/Advisory25
 *
 * Around holidays, these products halt at different times. The calendar has no early closes, so
 * that it leaves out no product's trades.
 */
#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/calendar/calendar_private.h"

#define CLOSE "16:00"

/* Globex opens on these holidays, but its trades have the date of the next business day. */
static const char *const joined_holidays[] = {
    "third monday january from 1998", "third monday february", "last monday may",
    "06-19 nearest from 2022",        "07-04 nearest",         "first monday september",
    "fourth thursday november",
};

/* Good Friday has a short session if it is April's first Friday, when the US employment report
 * comes out. The rules for days cannot express that. */
static void close_good_fridays(struct calendar *c)
{
    for (int32_t year = 1970; calendar_easter(year) < (int32_t)CALENDAR_DAYS; year++) {
        const int32_t friday = calendar_easter(year) - 2, april = date_to_days(year, 4, 1);

        if (friday < april || friday >= april + 7)
            c->day[friday] = DAY_CLOSED;
    }
}

int calendar_set_init_cme(struct calendar_set *set)
{
    char error[CALENDAR_ERROR_BYTES];
    struct calendar *c;
    int bad = 0, e;

    memset(set, 0, sizeof *set);
    c = calendar_set_add(set, CALENDAR_CME, error);
    if (c == NULL)
        return -ENOMEM;
    e = calendar_add_zone(c, "America/Chicago", error);
    bad |= calendar_add_hours(c, SESSION_REGULAR, "17:00", CLOSE, error);
    bad |= calendar_add_hours(c, SESSION_POST, CLOSE, "16:15", error); /* traded until 2015 */
    bad |= calendar_add_holiday(c, "01-01 monday", error);
    bad |= calendar_add_holiday(c, "12-25 nearest", error);
    for (size_t i = 0; i < sizeof joined_holidays / sizeof *joined_holidays; i++) {
        bad |= calendar_add_early_close(c, joined_holidays[i], CLOSE, NULL, error);
        c->rule[c->rules - 1].joins_next = true;
    }
    assert(bad == 0);
    e = e ?: calendar_seal(c, error);
    if (e == 0)
        close_good_fridays(c);
    return e;
}
