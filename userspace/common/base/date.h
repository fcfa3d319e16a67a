/*
 * date.h - dates of the Gregorian calendar. Any thread; nothing is allocated.
 */
#ifndef SLUICE_BASE_DATE_H
#define SLUICE_BASE_DATE_H

#include <stdint.h>

#define DAY_S 86400

/* Days since 1970-01-01 of a date of the Gregorian calendar, and back. */
int32_t date_to_days(int32_t year, int32_t month, int32_t day);
void date_from_days(int32_t days, int32_t *ret_year, int32_t *ret_month, int32_t *ret_day);

static inline bool date_is_leap(int32_t year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
}

static inline int32_t date_month_days(int32_t year, int32_t month)
{
    return month == 2 ? 28 + date_is_leap(year) : 30 + ((month + (month > 7)) & 1);
}

/* 0 is Sunday; 1970-01-01 was a Thursday. */
static inline int32_t date_weekday(int32_t days) { return ((days + 4) % 7 + 7) % 7; }

#endif
