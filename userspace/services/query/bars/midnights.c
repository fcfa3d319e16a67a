/*
 * midnights.c - see midnights.h.
 */
#include "query/bars/midnights.h"

#include <pthread.h>

#include "base/date.h"
#include "base/time/zone.h"

#define HOUR_S 3600

static struct zone *new_york; /* NULL: it cannot be read */

static void open_new_york(void)
{
    char error[ZONE_ERROR_BYTES];

    (void)zone_open(&new_york, "America/New_York", error);
}

static bool may_be_close_of_new_york(int64_t unix_s)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, open_new_york);
    return new_york == NULL || (unix_s + zone_offset_s(new_york, unix_s)) % DAY_S == 16 * HOUR_S;
}

/* A southern season includes the months in which it begins and ends. */
enum midnight midnights_at(int64_t unix_s)
{
    int32_t year, month, day;

    date_from_days((int32_t)(unix_s / DAY_S), &year, &month, &day);
    switch (unix_s % DAY_S) {
    case 11 * HOUR_S: /* Auckland's summer */
        return month >= 9 || month <= 4 ? MIDNIGHT_CLEAR : MIDNIGHT_NONE;
    case 12 * HOUR_S: /* Auckland's winter, or noon in UTC */
        return month >= 3 && month <= 10 ? MIDNIGHT_AMBIGUOUS : MIDNIGHT_NONE;
    case 13 * HOUR_S: /* Sydney's summer, or the opening of Sao Paulo */
        return month >= 10 || month <= 4 ? MIDNIGHT_AMBIGUOUS : MIDNIGHT_NONE;
    case 14 * HOUR_S: /* Sydney's winter; Brisbane has it all year, but no market */
        return month >= 3 && month <= 10 ? MIDNIGHT_CLEAR : MIDNIGHT_AMBIGUOUS;
    case 17 * HOUR_S: /* Bangkok and Jakarta, or New York's early close around 4 July */
        return month == 7 && day >= 2 && day <= 5 ? MIDNIGHT_AMBIGUOUS : MIDNIGHT_CLEAR;
    case 18 * HOUR_S: /* Dhaka, or New York's early closes around Thanksgiving and Christmas */
        return month >= 11 && day >= 23 ? MIDNIGHT_AMBIGUOUS : MIDNIGHT_CLEAR;
    case 20 * HOUR_S: /* Dubai */
    case 21 * HOUR_S: /* Moscow, Istanbul, Riyadh, and the summer of eastern Europe */
        return may_be_close_of_new_york(unix_s) ? MIDNIGHT_AMBIGUOUS : MIDNIGHT_CLEAR;
    case 17 * HOUR_S + 1800:       /* Yangon */
    case 19 * HOUR_S + 1800:       /* Kabul, and Tehran's summer until 2022 */
    case 20 * HOUR_S + 1800:       /* Tehran */
        return MIDNIGHT_AMBIGUOUS; /* futures settle at these times, too */
    case 15 * HOUR_S:              /* Tokyo and Seoul */
    case 16 * HOUR_S:              /* China and Singapore */
    case 18 * HOUR_S + 900:        /* Kathmandu */
    case 18 * HOUR_S + 1800:       /* India */
    case 19 * HOUR_S:              /* Karachi */
    case 22 * HOUR_S:              /* Europe and Africa */
    case 23 * HOUR_S:
        return MIDNIGHT_CLEAR;
    default:
        return MIDNIGHT_NONE;
    }
}

bool midnights_is_misread(int64_t unix_s, int32_t offset_s)
{
    return (unix_s + offset_s) % DAY_S == 0 &&
           midnights_at(unix_s) == (offset_s > 0 ? MIDNIGHT_NONE : MIDNIGHT_CLEAR);
}
