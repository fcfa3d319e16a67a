/*
 * local_time.c - reads the dates and times of day that vendors and spreadsheets write.
 */
#include "import/csv/local_time.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/text_fault.h"
#include "base/date.h"
#include "import/csv/number_style.h"

int local_time_open(struct local_time *l, const char *date, const char *zone, char *error,
                    size_t error_bytes_max)
{
    char zone_error[ZONE_ERROR_BYTES];

    *l = (struct local_time){ .date = date, .order = l->order };
    if (!zone && date)
        return text_fail(error, error_bytes_max, -EINVAL,
                         "--date also needs --time-zone: the place of its clocks");
    if (!zone || zone_open(&l->zone, zone, zone_error) == 0)
        return 0;
    return text_fail(error, error_bytes_max, -EINVAL, "--time-zone: %s", zone_error);
}

void local_time_close(struct local_time *l)
{
    zone_close(l->zone);
    l->zone = NULL;
}

/* --- dates ---------------------------------------------------------------------------------- */

/* Digits at *at, at most `most` of them. Returns how many. */
static size_t digits_read(const char *at, const char *end, size_t most, unsigned *ret)
{
    size_t n = 0;

    for (*ret = 0; n < most && at + n < end && at[n] >= '0' && at[n] <= '9'; n++)
        *ret = 10 * *ret + (unsigned)(at[n] - '0');
    return at + n < end && at[n] >= '0' && at[n] <= '9' ? 0 : n;
}

/* Three numbers with the same character between them. Returns how long that is, or 0. */
static size_t numbers_read(const char *text, size_t bytes, unsigned ret[3], size_t digits[3])
{
    const char *at = text, *end = text + bytes;

    for (unsigned i = 0; i < 3; i++) {
        digits[i] = digits_read(at, end, 4, &ret[i]);
        at += digits[i];
        if (digits[i] == 0 || (i < 2 && (at == end || (*at != '-' && *at != '/' && *at != '.') ||
                                         (i == 1 && *at != text[digits[0]]))))
            return 0;
        at += i < 2;
    }
    return (size_t)(at - text);
}

/* An English name of a month, whole or in three letters. Returns how long it is, or 0. */
static size_t month_read(const char *at, const char *end, unsigned *ret)
{
    static const char *const months[] = { "january",   "february", "march",    "april",
                                          "may",       "june",     "july",     "august",
                                          "september", "october",  "november", "december" };
    size_t n = 0;

    while (at + n < end && isalpha((unsigned char)at[n]))
        n++;
    for (*ret = 1; n >= 3 && *ret <= 12; ++*ret) {
        if (strncasecmp(at, months[*ret - 1], n) == 0)
            return n;
    }
    return 0;
}

/* Timestamps begin in 1970, so 70 to 99 are years of that century. */
static unsigned year_of(unsigned number, size_t digits)
{
    return digits == 4 ? number : number + (number >= 70 ? 1900 : 2000);
}

/* 17 Jan 2024, 17-Jan-24 or January 17, 2024. Returns how long that is, or 0. */
static size_t named_read(enum date_order order, const char *text, size_t bytes, unsigned *ret_year,
                         unsigned *ret_month, unsigned *ret_day)
{
    const char *at = text, *const end = text + bytes;
    const bool is_day_first = bytes > 0 && isdigit((unsigned char)*text);
    unsigned last;
    size_t digits;

    for (unsigned i = 0; i < 2; i++) {
        const size_t n = (i == 0) == is_day_first ? digits_read(at, end, 2, ret_day)
                                                  : month_read(at, end, ret_month);

        if (n == 0)
            return 0;
        for (at += n; at < end && (*at == ' ' || *at == ',' || *at == '-' || *at == '.');)
            at++;
    }
    digits = digits_read(at, end, 4, &last);
    at += digits;
    if (digits != 4 && (digits != 2 || (at < end && *at == ':'))) /* Jan 17 10:00 has no year */
        return 0;
    *ret_year = year_of(last, digits);
    if (digits == 2 && is_day_first && order == DATE_ORDER_YEAR_FIRST) {
        *ret_year = year_of(*ret_day, digits);
        *ret_day = last;
    }
    return (size_t)(at - text);
}

size_t local_day_read(enum date_order order, const char *text, size_t bytes, int32_t *ret_day,
                      bool *ret_unsaid)
{
    unsigned n[3], year = 0, month = 0, day = 0;
    size_t digits[3], used = numbers_read(text, bytes, n, digits);

    *ret_unsaid = false;
    if (order == DATE_ORDER_SERIAL && !used && digits_read(text, text + bytes, 5, &day) == 5) {
        *ret_day = (int32_t)day - LOCAL_SERIAL_1970;
        return *ret_day >= 0 ? 5 : 0;
    }
    if (used && (digits[0] == 4 || (digits[0] == 2 && order == DATE_ORDER_YEAR_FIRST)) &&
        digits[1] <= 2 && digits[2] <= 2) {
        year = year_of(n[0], digits[0]), month = n[1], day = n[2];
    } else if (used && (digits[2] == 4 || digits[2] == 2) && digits[0] <= 2 && digits[1] <= 2) {
        bool day_first = order == DATE_ORDER_DAY_FIRST;

        *ret_unsaid = !day_first && order != DATE_ORDER_MONTH_FIRST;
        year = year_of(n[2], digits[2]), month = n[day_first], day = n[!day_first];
    } else if (digits_read(text, text + bytes, 8, &n[0]) == 8) {
        used = 8;
        year = n[0] / 10000, month = n[0] / 100 % 100, day = n[0] % 100;
    } else if ((used = named_read(order, text, bytes, &year, &month, &day)) == 0) {
        return 0;
    }
    if (*ret_unsaid || month < 1 || month > 12 || day < 1 ||
        day > (unsigned)date_month_days((int32_t)year, (int32_t)month))
        return 0;
    *ret_day = date_to_days((int32_t)year, (int32_t)month, (int32_t)day);
    return used;
}

bool local_has_full_year(const char *date, size_t bytes)
{
    unsigned year;

    return bytes >= 4 && (digits_read(date, date + 4, 4, &year) == 4 ||
                          digits_read(date + bytes - 4, date + bytes, 4, &year) == 4);
}

size_t local_date_read(const struct local_time *l, const char *text, size_t bytes,
                       char ret[LOCAL_DATE_BYTES], bool *ret_unsaid)
{
    int32_t days, year, month, day;
    const size_t used = local_day_read(l->order, text, bytes, &days, ret_unsaid);
    char date[40];

    if (used == 0)
        return 0;
    date_from_days(days, &year, &month, &day);
    snprintf(date, sizeof(date), "%04d-%02d-%02d", year, month, day);
    memcpy(ret, date, LOCAL_DATE_BYTES);
    return used;
}

/* --- times of day --------------------------------------------------------------------------- */

struct clock {
    const char *at, *end; /* what is not read yet */
    unsigned hour, minute, second, ns;
};

static bool word_take(struct clock *c, const char *word)
{
    if (c->at == c->end || (*c->at | 0x20) != (*word | 0x20)) /* their cases may differ */
        return false;
    const size_t bytes = strlen(word);

    if ((size_t)(c->end - c->at) < bytes || strncasecmp(c->at, word, bytes) != 0)
        return false;
    c->at += bytes;
    return true;
}

static bool char_take(struct clock *c, char wanted)
{
    const bool is_there = c->at < c->end && *c->at == wanted;

    c->at += is_there;
    return is_there;
}

static bool two_digits_take(struct clock *c, unsigned *ret)
{
    return c->end - c->at >= 2 && digits_read(c->at, c->at + 2, 2, ret) == 2 && (c->at += 2, true);
}

/* Returns how many decimals of a second there are; 0 also for more than nine. */
static size_t decimals_take(struct clock *c)
{
    const size_t n = digits_read(c->at, c->end, 9, &c->ns);

    c->at += n;
    c->ns *= (unsigned)decimal_power(9 - (unsigned)n) * (n > 0);
    return n;
}

/* H:MM, with seconds and decimals or without, and AM or PM. Or an hour alone, as in 08-PM. */
static bool colons_take(struct clock *c, size_t hour_digits)
{
    bool is_pm;

    c->at += hour_digits + 1;
    if (c->at[-1] == ':' && !two_digits_take(c, &c->minute))
        return false;
    if (char_take(c, ':') && (!two_digits_take(c, &c->second) ||
                              ((char_take(c, '.') || char_take(c, ',')) && !decimals_take(c))))
        return false;
    struct clock half = *c;

    if (c->at == c->end || word_take(&half, " America/")) /* which begins like AM */
        return true;
    if (!char_take(&half, ' '))
        word_take(&half, "\u202f");
    is_pm = word_take(&half, "PM");
    if (!is_pm && !word_take(&half, "AM"))
        return true;
    c->at = half.at;
    if (c->hour < 1 || c->hour > 12)
        return false;
    c->hour = c->hour % 12 + (is_pm ? 12 : 0);
    return true;
}

/* HHMMSS. Decimals follow a point, NinjaTrader's seven a blank, and milli-, micro- or nanoseconds
 * nothing. Other lengths are seconds since 1970, a date, or a time without its first zero. */
static bool digits_take(struct clock *c)
{
    if (!two_digits_take(c, &c->hour) || !two_digits_take(c, &c->minute) ||
        !two_digits_take(c, &c->second))
        return false;
    if (char_take(c, '.'))
        return decimals_take(c) > 0;
    if (c->end - c->at == 8 && c->at[1] >= '0' && c->at[1] <= '9' && char_take(c, ' '))
        return decimals_take(c) == 7;
    return decimals_take(c) % 3 == 0;
}

/* Z, UTC, GMT, +01:00 or GMT+0100. GMT+1 is none, because POSIX gives it the other sign. */
static bool offset_take(struct clock *c, int *ret_s)
{
    unsigned hours, minutes;
    bool is_named, is_west;

    char_take(c, ' ');
    is_named = word_take(c, "Z") || word_take(c, "UTC") || word_take(c, "GMT");
    *ret_s = 0;
    if (c->at == c->end)
        return is_named;
    is_west = char_take(c, '-');
    if ((!is_west && !char_take(c, '+')) || !two_digits_take(c, &hours))
        return false;
    char_take(c, ':');
    if (!two_digits_take(c, &minutes) || hours > 23 || minutes > 59)
        return false;
    *ret_s = (int)(hours * 60 + minutes) * (is_west ? -60 : 60);
    return c->at == c->end;
}

/* Takes the rest of the text if it is a name like " EST", and gives the name's usual offset. */
static bool abbreviation_find(struct clock c, int *ret_s)
{
    static const struct {
        const char *name;
        int hours;
    } known[] = { { " EST", -5 }, { " EDT", -4 }, { " CST", -6 }, { " CDT", -5 }, { " MST", -7 },
                  { " MDT", -6 }, { " PST", -8 }, { " PDT", -7 }, { " BST", 1 },  { " CET", 1 },
                  { " CEST", 2 }, { " EET", 2 },  { " EEST", 3 }, { " HKT", 8 },  { " JST", 9 } };

    for (size_t i = 0; i < sizeof known / sizeof *known; i++) {
        if (word_take(&c, known[i].name)) {
            *ret_s = known[i].hours * 3600;
            return c.at == c.end;
        }
    }
    return false;
}

/* Such names mean several things, and people write EST all year. So one counts only if the user's
 * zone has its offset at that time. */
static bool abbreviation_take(const struct local_time *l, struct clock c, int64_t local_s,
                              int *ret_s)
{
    return l->zone != NULL && abbreviation_find(c, ret_s) &&
           zone_offset_s(l->zone, local_s - *ret_s) == *ret_s;
}

bool local_zone_advice(const char *text, size_t bytes, char ret[LOCAL_ADVICE_BYTES])
{
    struct clock name = { .at = text + bytes, .end = text + bytes };
    int offset_s;

    while (name.at > text && isalpha((unsigned char)name.at[-1]))
        name.at--;
    if (name.end - name.at < 3 || name.at == text || name.at[-1] != ' ' ||
        local_hour_find(text, bytes) < 0)
        return false;
    name.at--;
    if (abbreviation_find(name, &offset_s))
        snprintf(ret, LOCAL_ADVICE_BYTES,
                 "needs a zone with this name's offset at that time: give --time-zone %+03d:00 if "
                 "that is meant, or remove the name and give the clock's zone",
                 offset_s / 3600);
    else if (!offset_take(&name, &offset_s))
        strcpy(ret, "ends with an unknown zone: write one like Europe/Paris or +01:00 there, or "
                    "remove the name and give --time-zone");
    else
        return false;
    return true;
}

/* Interactive Brokers writes old names, which some systems keep in a package of their own. */
static const char *zone_name_renew(const char *name)
{
    static const struct {
        const char *old, *current;
    } names[] = { { "US/Eastern", "America/New_York" },
                  { "US/Central", "America/Chicago" },
                  { "US/Mountain", "America/Denver" },
                  { "US/Pacific", "America/Los_Angeles" } };

    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i].old) == 0)
            return names[i].current;
    }
    return name;
}

/* Reads a zone's name with a slash, such as " US/Eastern". Returns as local_time_read() does. The
 * thread remembers the last offset, so that it need not open the zone for every row. */
static int zone_name_read(struct clock c, int64_t local_s, int *ret_s)
{
    static thread_local struct {
        char name[64];
        struct zone_span span;
    } last;
    const size_t bytes = (size_t)(c.end - c.at);
    char name[sizeof last.name], error[ZONE_ERROR_BYTES];
    struct zone *zone;

    if (bytes > sizeof name || *c.at != ' ' || memchr(c.at, '/', bytes) == NULL ||
        memchr(c.at, '\0', bytes) != NULL)
        return 0;
    *(char *)mempcpy(name, c.at + 1, bytes - 1) = '\0';
    int64_t unix_s = local_s - last.span.offset_s;

    if (strcmp(name, last.name) != 0 || unix_s - DAY_S < last.span.from_s ||
        unix_s + DAY_S >= last.span.until_s) {
        if (zone_open(&zone, zone_name_renew(name), error) < 0)
            return 0;
        const int e = zone_unix_s(zone, local_s, &unix_s);

        if (e == 0) {
            strcpy(last.name, name);
            last.span = zone_span(zone, unix_s);
        }
        zone_close(zone);
        if (e < 0)
            return -EINVAL;
    }
    *ret_s = last.span.offset_s;
    return 1;
}

static bool is_in_range(int64_t unix_s)
{
    return unix_s >= 0 && (uint64_t)unix_s < UINT64_MAX / NS_PER_S;
}

int local_moment(const struct local_time *l, int32_t day, uint64_t day_ns, uint64_t *ret_ns)
{
    const int64_t local_s = (int64_t)day * DAY_S + (int64_t)(day_ns / NS_PER_S);
    struct local_recent *r = l->recent;
    int64_t unix_s = r != NULL ? local_s - r->span.offset_s : 0;

    /* Days away from a change of the offset, no time is shown twice or never. */
    if (r == NULL || r->zone != l->zone || unix_s - 3 * DAY_S < r->span.from_s ||
        unix_s + 3 * DAY_S > r->span.until_s) {
        if (zone_unix_s(l->zone, local_s, &unix_s) < 0)
            return -EINVAL;
        if (r != NULL)
            *r = (struct local_recent){ l->zone, zone_span(l->zone, unix_s) };
    }
    *ret_ns = (uint64_t)unix_s * NS_PER_S + day_ns % NS_PER_S;
    return is_in_range(unix_s) ? 0 : -EINVAL;
}

/* The fraction of a serial date. A spreadsheet's times end at milliseconds, and the fraction is
 * rounded to them; or to seconds if it has too few decimals to tell milliseconds apart. */
static int fraction_read(const struct local_time *l, int32_t day, const char *at, const char *end,
                         uint64_t *ret_ns)
{
    const uint64_t step_ms = end - at < 9 ? 1000 : 1;
    uint64_t parts = 0, all = 1;

    for (; at < end && isdigit((unsigned char)*at); at++) {
        if (all < 100000000000u) {
            parts = 10 * parts + (uint64_t)(*at - '0');
            all *= 10;
        }
    }
    if (at < end || l->zone == NULL)
        return 0;
    const uint64_t ms = (parts * (DAY_S * 1000 / step_ms) + all / 2) / all * step_ms;

    return local_moment(l, day, ms * NS_PER_MS, ret_ns) < 0 ? -EINVAL : 1;
}

bool local_is_half_day(const char *text, size_t bytes)
{
    return bytes == 3 && (strncasecmp(text, "-AM", 3) == 0 || strncasecmp(text, "-PM", 3) == 0);
}

int local_hour_find(const char *text, size_t bytes)
{
    const char *colon = memchr(text, ':', bytes), *at = colon;
    unsigned hour, minute;

    if (colon == NULL || digits_read(colon + 1, text + bytes, 2, &minute) != 2 || minute > 59)
        return -1;
    while (at > text && isdigit((unsigned char)at[-1]))
        at--;
    return digits_read(at, colon, 2, &hour) > 0 && hour < 24 ? (int)hour : -1;
}

int local_clock_read(const struct local_time *l, int32_t day, const char *text, size_t bytes,
                     uint64_t *ret_ns)
{
    if (bytes > 4 && text[1] == 'D' && text[0] == '0' && text[4] == ':') { /* kdb+: 0 days */
        text += 2;
        bytes -= 2;
    }
    struct clock c = { .at = text, .end = text + bytes };
    const size_t digits = digits_read(text, c.end, 2, &c.hour);
    const bool has_colon =
        digits > 0 && digits < bytes &&
        (text[digits] == ':' || local_is_half_day(text + digits, bytes - digits));
    int64_t clock_s, unix_s;
    int offset_s;

    if (l->order == DATE_ORDER_SERIAL && digits == 1 && *text == '0' && day >= 0 &&
        (bytes == 1 || text[1] == '.' || text[1] == ','))
        return fraction_read(l, day, bytes == 1 ? c.end : text + 2, c.end, ret_ns);
    if (!(has_colon ? colons_take(&c, digits) : digits_take(&c)) || c.hour > 23 || c.minute > 59 ||
        c.second > 59 || day < 0)
        return 0;
    clock_s = (c.hour * 60 + c.minute) * 60 + c.second;
    if (c.at == c.end && l->zone == NULL)
        return 0;
    if (c.at == c.end)
        return local_moment(l, day, (uint64_t)clock_s * NS_PER_S + c.ns, ret_ns) < 0 ? -EINVAL : 1;
    const int named = zone_name_read(c, (int64_t)day * DAY_S + clock_s, &offset_s);

    if (named < 0)
        return named;
    if (named == 0 && !abbreviation_take(l, c, (int64_t)day * DAY_S + clock_s, &offset_s) &&
        !offset_take(&c, &offset_s))
        return 0;
    unix_s = (int64_t)day * DAY_S + clock_s - offset_s;
    *ret_ns = (uint64_t)unix_s * NS_PER_S + c.ns;
    return is_in_range(unix_s);
}

/* --- the whole ------------------------------------------------------------------------------ */

static int32_t own_day(const struct local_time *l)
{
    unsigned n[3];
    size_t digits[3], used = numbers_read(l->date, LOCAL_DATE_BYTES, n, digits);

    assert(used == LOCAL_DATE_BYTES);
    return date_to_days((int32_t)n[0], (int32_t)n[1], (int32_t)n[2]);
}

static int64_t midnight_s(const struct local_time *l) { return (int64_t)own_day(l) * DAY_S; }

bool local_is_packed(const char *text, size_t bytes, int32_t *ret_day)
{
    size_t digits = 0;
    bool unsaid;

    /* Counts since 1970 have 10, 13, 16 or 19 digits. */
    if (bytes < 12 || (memcmp(text, "19", 2) != 0 && memcmp(text, "20", 2) != 0))
        return false;
    while (digits < bytes && isdigit((unsigned char)text[digits]))
        digits++;
    return ((digits == 12 && bytes == 12) || digits == 14 || digits == 17) &&
           local_day_read(DATE_ORDER_UNSAID, text, 8, ret_day, &unsaid) == 8;
}

size_t local_float_date_bytes(const char *text, size_t bytes)
{
    const size_t whole = number_whole_bytes(text, bytes);
    int32_t day;
    bool unsaid;

    if (whole == bytes || (whole != strlen("20240102") && whole != strlen("202401020930")) ||
        (memcmp(text, "19", 2) != 0 && memcmp(text, "20", 2) != 0))
        return bytes;
    return local_day_read(DATE_ORDER_UNSAID, text, 8, &day, &unsaid) == 8 ? whole : bytes;
}

bool local_clock_pad(const char *text, size_t bytes, char ret[LOCAL_PADDED_BYTES])
{
    size_t digits = 0;

    while (digits < bytes && isdigit((unsigned char)text[digits]))
        digits++;
    if (digits < 5 || digits % 3 != 2 || *text == '0' || bytes + 2 > LOCAL_PADDED_BYTES ||
        (digits < bytes && (digits != 5 || text[digits] != '.')))
        return false;
    ret[0] = '0';
    *(char *)mempcpy(ret + 1, text, bytes) = '\0';
    return true;
}

int local_time_ns(const struct local_time *l, const char *text, size_t bytes, uint64_t *ret_ns)
{
    bool unsaid;
    int32_t day;
    int64_t unix_s;

    if (l->date == NULL)
        bytes = local_float_date_bytes(text, bytes);
    const size_t used = local_day_read(l->order, text, bytes, &day, &unsaid);

    if (used == 0 && l->date == NULL && local_is_packed(text, bytes, &day)) {
        char clock[6] = { '0', '0', '0', '0', '0', '0' };

        return bytes == 12 ? local_clock_read(l, day, memcpy(clock, text + 8, 4), 6, ret_ns)
                           : local_clock_read(l, day, text + 8, bytes - 8, ret_ns);
    }
    if (used == 0)
        return l->date != NULL ? local_clock_read(l, own_day(l), text, bytes, ret_ns) : 0;
    if (used == 5 && used < bytes && (text[5] == '.' || text[5] == ','))
        return fraction_read(l, day, text + 6, text + bytes, ret_ns);
    if (used + 2 < bytes && text[used + 1] == ' ' && (text[used] == ' ' || text[used] == ','))
        return local_clock_read(l, day, text + used + 2, bytes - used - 2, ret_ns);
    if (used < bytes)
        return memchr("T D-;,", text[used], 6) != NULL
                   ? local_clock_read(l, day, text + used + 1, bytes - used - 1, ret_ns)
                   : 0;
    /* Beside a date, eight digits are milliseconds, and 9.05.15 may be a time of day. Some days
     * begin at one o'clock. */
    if (l->zone == NULL || (l->date != NULL && ((used < 8 && used != 5) ||
                                                (memchr("-/.", text[4], 3) == NULL && used == 8))))
        return 0;
    unix_s = zone_reached_s(l->zone, (int64_t)day * DAY_S);
    *ret_ns = (uint64_t)unix_s * NS_PER_S;
    return is_in_range(unix_s);
}

int local_time_read(const struct local_time *l, const char *text, size_t bytes,
                    char ret[TEXT_TIME_BYTES_MAX])
{
    uint64_t ns;
    /* Without a zone, only a time that names its own after a blank is more than RFC 3339. */
    const int rc = l->zone != NULL || memchr(text, ' ', bytes) != NULL
                       ? local_time_ns(l, text, bytes, &ns)
                       : 0;

    if (rc > 0)
        text_time_put(ret, ns);
    return rc;
}

int local_time_of_day(const struct local_time *l, uint64_t day_ns, uint64_t *ret_ns)
{
    return local_moment(l, own_day(l), day_ns, ret_ns);
}

int64_t local_days_after(const struct local_time *l, uint64_t unix_ns)
{
    int64_t unix_s = (int64_t)(unix_ns / NS_PER_S);
    int64_t after_s = unix_s + zone_offset_s(l->zone, unix_s) - midnight_s(l);

    return (after_s - (after_s < 0 ? DAY_S - 1 : 0)) / DAY_S;
}

bool local_name_has_utc(const char *name)
{
    const char *at = strcasestr(name, "utc");

    at = at != NULL ? at : strcasestr(name, "gmt");
    return at != NULL && strpbrk(at, "0123456789") == NULL; /* not UTC+3 */
}

/* --- bars ----------------------------------------------------------------------------------- */

static int32_t first_day_of_bar(int32_t last, int32_t days)
{
    int32_t year, month, day;

    if (days % 7 == 0)
        return last - (date_weekday(last) + 6) % 7 - (days - 7);
    if (days < 28)
        return last - (days - 1);
    date_from_days(last, &year, &month, &day);
    const int32_t months = 12 * year + month - (100 * days + 1500) / 3044;

    return date_to_days(months / 12, months % 12 + 1, 1);
}

uint64_t local_bar_start_ns(const struct zone *zone, uint64_t end_ns, bool is_date,
                            uint64_t length_ns)
{
    const uint64_t minute_ns = 60 * NS_PER_S, day_ns = DAY_S * NS_PER_S;

    if (length_ns % day_ns != 0) {
        /* Some vendors stamp a bar with its last millisecond, second or minute. */
        end_ns += length_ns >= NS_PER_S ? (NS_PER_S - end_ns % NS_PER_S) % NS_PER_S : 0;
        end_ns += length_ns >= minute_ns && end_ns % minute_ns == 59 * NS_PER_S ? NS_PER_S : 0;
        end_ns += length_ns % (5 * minute_ns) == 0 && end_ns / minute_ns % 5 == 4 ? minute_ns : 0;
        return end_ns > length_ns ? end_ns - length_ns : 0;
    }
    if (length_ns == 0 || end_ns < length_ns + 7 * day_ns)
        return 0;
    const int64_t last_s = (int64_t)((end_ns - !is_date) / NS_PER_S);
    const int64_t last = (last_s + (zone != NULL ? zone_offset_s(zone, last_s) : 0)) / DAY_S;
    const int64_t start_s =
        (int64_t)DAY_S * first_day_of_bar((int32_t)last, (int32_t)(length_ns / day_ns));

    return start_s <= 0
               ? 0
               : (uint64_t)(zone != NULL ? zone_reached_s(zone, start_s) : start_s) * NS_PER_S;
}
