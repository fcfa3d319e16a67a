/*
 * local_time.h - times of a table that do not say all: not their zone, perhaps not their day.
 *
 *   2026-12-21 10:00:00.5, 2026/12/21 10:00, 2026-12-21D10:00:00     with a time zone
 *   20261221-10:00:00.5 (FIX), 20261221 100000 5000000 (NinjaTrader)
 *   2026-12-21, 20261221 (the beginning of that day)
 *   12/21/2026 9:30, 12/21/2026 2:30:00 PM                           and an order of days
 *   21.12.2026 10:00:00.500 GMT+0100                                 with that order alone
 *   20261221 10:00:00 US/Eastern (Interactive Brokers)               with nothing more
 *   0D10:00:00.5 (kdb+)                                              with a zone and a date
 *   10:00:00.5, 100000.5, 100000500000000 (HHMMSS and decimals)      and a date
 *   36000500 (milliseconds since midnight)                           and a date and a unit
 *
 * The zone is one of base/time/zone.h. An hour that clocks show twice, or never, is refused.
 *
 * Thread:  one reader, one thread.
 * Memory:  one zone, allocated.
 * Errors:  -EINVAL.
 */
#ifndef SLUICE_IMPORT_CSV_LOCAL_TIME_H
#define SLUICE_IMPORT_CSV_LOCAL_TIME_H

#include <stddef.h>

#include "base/text.h"
#include "base/time/zone.h"

#define LOCAL_DATE_BYTES   10u /* YYYY-MM-DD */
#define LOCAL_ADVICE_BYTES 160u
#define LOCAL_PADDED_BYTES 20u

/* The order of an ambiguous date's numbers. A serial date is a spreadsheet's count of
 * days, with the time of day as its fraction: 45293.5 is noon on 2024-01-02. */
enum date_order {
    DATE_ORDER_UNSAID,
    DATE_ORDER_DAY_FIRST,
    DATE_ORDER_MONTH_FIRST,
    DATE_ORDER_SERIAL,
    DATE_ORDER_YEAR_FIRST /* for years of two digits */
};

#define LOCAL_SERIAL_1970 25569 /* the serial date of 1970-01-01 */

/* The offset that was used last. It is zeroed before, and when its zone is closed. */
struct local_recent {
    const struct zone *zone;
    struct zone_span span;
};

struct local_time {
    struct zone *zone; /* NULL: there is none, and nothing is changed */
    const char *date;  /* borrowed, YYYY-MM-DD; NULL: times have their own */
    enum date_order order;
    struct local_recent *recent; /* borrowed; NULL: each time is looked up in the zone */
};

/* -EINVAL: error says why. */
int local_time_open(struct local_time *l, const char *date, const char *zone, char *error,
                    size_t error_bytes_max);
void local_time_close(struct local_time *l);

/* Reads a date at the beginning of the text, as YYYY-MM-DD (not terminated). Returns how long it
 * is there, 0 if there is none. *ret_unsaid: the order of its numbers would have to be known. */
size_t local_date_read(const struct local_time *l, const char *text, size_t bytes,
                       char ret[LOCAL_DATE_BYTES], bool *ret_unsaid);

/* 1: ret is the same time as RFC 3339, in UTC. 0: this is no local time, and is left to others.
 * -EINVAL: there is no such time, or there are two. */
int local_time_read(const struct local_time *l, const char *text, size_t bytes,
                    char ret[TEXT_TIME_BYTES_MAX]);

/* The same with numbers: days since 1970, and Unix nanoseconds. */
size_t local_day_read(enum date_order order, const char *text, size_t bytes, int32_t *ret_day,
                      bool *ret_unsaid);
/* Does a date that local_day_read() has taken have a year of four digits? */
bool local_has_full_year(const char *date, size_t bytes);
int local_time_ns(const struct local_time *l, const char *text, size_t bytes, uint64_t *ret_ns);
/* Reads a time of that day. Returns as local_time_read() does. */
int local_clock_read(const struct local_time *l, int32_t day, const char *text, size_t bytes,
                     uint64_t *ret_ns);
/* Clocks show day_ns after that day's midnight. Returns 0, or -EINVAL as above. */
int local_moment(const struct local_time *l, int32_t day, uint64_t day_ns, uint64_t *ret_ns);

/* The same on l->date. */
int local_time_of_day(const struct local_time *l, uint64_t day_ns, uint64_t *ret_ns);
/* How many days the zone's date at that moment is after l->date. */
int64_t local_days_after(const struct local_time *l, uint64_t unix_ns);

/* Returns the start of a bar that is stamped at its end, or 0 if it has none. With is_date, the bar
 * includes that day. Bars of days, weeks and months begin at the midnight of a day, a Monday or a
 * month's first day in the zone, which is UTC if it is NULL. */
uint64_t local_bar_start_ns(const struct zone *zone, uint64_t end_ns, bool is_date,
                            uint64_t length_ns);

/* If a time ends with a name like EST or MET, writes how it can be read, and returns true. The
 * advice goes on from the quoted time. */
bool local_zone_advice(const char *text, size_t bytes, char ret[LOCAL_ADVICE_BYTES]);

/* Is it YYYYMMDDhhmm, or that with seconds or milliseconds? */
bool local_is_packed(const char *text, size_t bytes, int32_t *ret_day);
/* Returns the bytes of a date like 20240102.0 or 202401020930.0 without its ending, or else all. */
size_t local_float_date_bytes(const char *text, size_t bytes);
/* Spreadsheets drop the zero of HHMMSS before 10 o'clock. If the text is like 93000, 93000.5 or
 * 93000250, writes it with that zero, terminated, and returns true. */
bool local_clock_pad(const char *text, size_t bytes, char ret[LOCAL_PADDED_BYTES]);
/* Does the name of a column say that its times are in UTC? */
bool local_name_has_utc(const char *name);

/* Returns the hour of the H:MM or HH:MM at the text's first colon, or -1. */
int local_hour_find(const char *text, size_t bytes);

/* Is it the end of an hour such as 08-PM? */
bool local_is_half_day(const char *text, size_t bytes);

#endif
