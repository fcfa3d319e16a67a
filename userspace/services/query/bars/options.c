/*
 * options.c - reads the values of the options of bars, and checks that they fit together.
 */
#include "query/bars/options.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "proto/event.pb.h"
#include "query/bars/periods.h"

#define WEEK_S    (7 * PERIODS_DAY_S)
#define WEEKS_MAX 52u

static int take_months(sluice_v1_QueryRequest *r, const char *value, size_t digits)
{
    uint64_t months;

    if (text_uint64(value, digits, &months) < 0 || months == 0 || 12 % months != 0)
        return -EINVAL;
    r->bar_months = (uint32_t)months;
    r->bar_minutes = PERIODS_DAY_S / 60;
    r->bar_seconds = 0;
    r->bar_from_monday = false;
    r->what = sluice_v1_QueryRequest_What_BARS;
    return 0;
}

int bars_take_length(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;
    static const char units[] = "smhdw";
    static const uint32_t unit_s[] = { 1, 60, 3600, PERIODS_DAY_S, WEEK_S };
    const size_t digits = strspn(value, "0123456789");
    const char *unit = strlen(value) == digits + 1 ? strchr(units, value[digits]) : NULL;
    uint64_t s;

    if (strcmp(value + digits, "mo") == 0 || strcmp(value + digits, "M") == 0)
        return take_months(r, value, digits);
    if (strcmp(value, "1y") == 0)
        return take_months(r, "12", 2);
    /* Seven days would be no week, because periods count from 1970, which began on a Thursday. */
    if (unit == NULL || text_uint64(value, digits, &s) < 0 || s == 0 ||
        s > (*unit == 'w' ? WEEKS_MAX : (WEEK_S - 1) / unit_s[unit - units]))
        return -EINVAL;
    s *= unit_s[unit - units];
    r->bar_months = 0;
    r->bar_from_monday = *unit == 'w';
    r->bar_minutes = s % 60 == 0 ? (uint32_t)s / 60 : 0;
    r->bar_seconds = s % 60 == 0 ? 0 : (uint32_t)s;
    r->what = sluice_v1_QueryRequest_What_BARS;
    return 0;
}

static int take_name(char *ret, size_t cap, const char *value)
{
    if (value[0] == '\0' || strlen(value) >= cap)
        return -EINVAL;
    strcpy(ret, value);
    return 0;
}

int bars_take_calendar(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;

    return take_name(r->bar_calendar, sizeof r->bar_calendar, value);
}

int bars_take_venue(void *request, const char *name, const char *value)
{
    sluice_v1_QueryRequest *r = request;

    return take_name(r->bar_listing_venue, sizeof r->bar_listing_venue, value);
}

static const char *check_type(sluice_v1_QueryRequest *r)
{
    const bool has_price = r->bar_price != sluice_v1_QueryRequest_Price_TRADED;
    const uint32_t type = r->types_count > 0 ? r->types[0]
                          : has_price        ? sluice_v1_EventType_QUOTE
                                             : sluice_v1_EventType_TRADE;

    for (pb_size_t i = 0; i < r->types_count; i++)
        if (r->types[i] != type ||
            (type != sluice_v1_EventType_TRADE && type != sluice_v1_EventType_QUOTE &&
             type != sluice_v1_EventType_BAR))
            return "bars are made of one type: trade, quote or bar";
    if (type != sluice_v1_EventType_QUOTE && has_price)
        return "price is for bars of quotes";
    if (type == sluice_v1_EventType_QUOTE && !has_price)
        r->bar_price = sluice_v1_QueryRequest_Price_MID;
    if (type == sluice_v1_EventType_QUOTE && r->bar_vwap)
        return "quotes have no vwap";
    if (type != sluice_v1_EventType_TRADE && r->bar_conditions[0] != '\0')
        return "conditions are for bars of trades";
    return NULL;
}

const char *bars_options_end(sluice_v1_QueryRequest *r)
{
    const int64_t length_s = bars_length_s(r);
    const bool has_session = r->bar_session != sluice_v1_QueryRequest_Hours_ALL_DAY;

    if ((unsigned)r->bar_session > _sluice_v1_QueryRequest_Hours_MAX ||
        (unsigned)r->bar_price > _sluice_v1_QueryRequest_Price_MAX)
        return "this version does not know that session or price";
    if (length_s > INT64_MAX / (int64_t)NS_PER_S || r->bar_months > 12)
        return "bars cannot be that long";
    if (has_session && length_s > PERIODS_DAY_S && length_s % PERIODS_DAY_S != 0)
        return "bars of a session are shorter than a day, or have whole days";
    if (r->bar_local_midnight && has_session)
        return "bars of a session begin when it opens, so they take no local-midnight";
    if (r->bar_local_midnight && PERIODS_DAY_S % length_s != 0 && length_s % PERIODS_DAY_S != 0)
        return "local-midnight needs a length that divides a day, like 30m or 4h";
    if (r->bar_with_stored && (r->types_count > 0 || r->bar_price != 0))
        return "with-stored combines stored bars and trades, so it takes no type or price";
    return check_type(r);
}

bool bars_need_zone(const sluice_v1_QueryRequest *r)
{
    if (r->what == sluice_v1_QueryRequest_What_COVERAGE)
        return r->bar_calendar[0] == '\0' && r->bar_session == 0;
    return (r->bar_local_midnight || bars_length_s(r) % PERIODS_DAY_S == 0) &&
           r->bar_session == sluice_v1_QueryRequest_Hours_ALL_DAY;
}

bool bars_have_options(const sluice_v1_QueryRequest *r)
{
    return r->bar_seconds != 0 || r->bar_from_monday || r->bar_session != 0 ||
           r->bar_calendar[0] != '\0' || r->bar_conditions[0] != '\0' ||
           r->bar_listing_venue[0] != '\0' || r->bar_price != 0 || r->bar_vwap || r->bar_fill ||
           r->bar_with_stored || r->bar_local_midnight;
}
