/*
 * when.c - see when.h.
 */
#include "base/time/when.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "base/date.h"

#define MILLISECONDS_MIN UINT64_C(10000000000)
#define MILLISECONDS_MAX UINT64_C(9999999999999)

#define REFUSE(error, ...) text_refuse((error), WHEN_ERROR_BYTES, __VA_ARGS__)

/* --- so long ago ------------------------------------------------------------------------------ */

static const struct unit {
    const char *name;
    uint64_t seconds;
} units[] = {
    { "s", 1 },
    { "sec", 1 },
    { "second", 1 },
    { "seconds", 1 },
    { "m", 60 },
    { "min", 60 },
    { "minute", 60 },
    { "minutes", 60 },
    { "h", 3600 },
    { "hour", 3600 },
    { "hours", 3600 },
    { "d", DAY_S },
    { "day", DAY_S },
    { "days", DAY_S },
    { "w", 7 * DAY_S },
    { "week", 7 * DAY_S },
    { "weeks", 7 * DAY_S },
};

static const char *skip_spaces(const char *p)
{
    while (*p == ' ')
        p++;
    return p;
}

/* Reads numbers with units up to "ago". False: it is something else. */
static bool read_ago(const char *p, uint64_t *ret_s)
{
    uint64_t sum = 0, n;

    for (p = skip_spaces(p); strcasecmp(p, "ago") != 0; p = skip_spaces(p)) {
        size_t digits = strspn(p, "0123456789"), letters, i;

        if (digits == 0 || digits > 9 || text_uint64(p, digits, &n) < 0)
            return false;
        p = skip_spaces(p + digits);
        letters = strspn(p, "abcdefghijklmnopqrstuvwxyz");
        for (i = 0; i < sizeof units / sizeof *units; i++)
            if (strlen(units[i].name) == letters && memcmp(units[i].name, p, letters) == 0)
                break;
        if (i == sizeof units / sizeof *units)
            return false;
        sum += n * units[i].seconds;
        p += letters;
    }
    *ret_s = sum;
    return sum > 0;
}

/* --- dates and times of day ------------------------------------------------------------------- */

/* The beginning of the day that it is in the zone, as its clocks show it. */
static int64_t today_s(const struct zone *z, uint64_t now_ns)
{
    int64_t local = (int64_t)(now_ns / NS_PER_S);

    local += zone_offset_s(z, local);
    return local / DAY_S * DAY_S;
}

/* H:MM[:SS[.decimals]] */
static bool read_time(const char *text, uint64_t *ret_ns)
{
    char whole[48];
    size_t bytes = strlen(text), colons = 0;

    for (const char *p = text; *p != '\0'; p++)
        colons += *p == ':';
    if (bytes < 4 || bytes > 18 || colons < 1 || colons > 2)
        return false;
    snprintf(whole, sizeof whole, "1970-01-01T%s%s%sZ", text[1] == ':' ? "0" : "", text,
             colons == 1 ? ":00" : "");
    return text_time(whole, strlen(whole), ret_ns) == 0;
}

/* A minute with its zone, as bars and groups are printed: 2026-12-21T14:30Z */
static bool read_minute(const char *text, uint64_t *ret_ns)
{
    char whole[48];

    if (strlen(text) < 17 || strlen(text) > 22 || strchr("Zz+-", text[16]) == NULL)
        return false;
    snprintf(whole, sizeof whole, "%.16s:00%s", text, text + 16);
    return text_time(whole, strlen(whole), ret_ns) == 0;
}

static bool read_date(const char *text, size_t bytes, uint64_t *ret_ns)
{
    char whole[48];

    if (bytes != 10 || text[4] != '-' || text[7] != '-')
        return false;
    snprintf(whole, sizeof whole, "%.10sT00:00:00Z", text);
    return text_time(whole, strlen(whole), ret_ns) == 0;
}

/* The day: as a word, a date, or none. Returns how many bytes it has. */
static size_t read_day(const char *text, int64_t today, int64_t *ret_s)
{
    size_t bytes = strcspn(text, " T");
    uint64_t ns;

    *ret_s = today;
    if (bytes == 5 && strncasecmp(text, "today", 5) == 0)
        return 5;
    if (strncasecmp(text, "yesterday", 9) == 0 && (text[9] == '\0' || text[9] == ' ')) {
        *ret_s = today - DAY_S;
        return 9;
    }
    if (!read_date(text, bytes, &ns))
        return 0;
    *ret_s = (int64_t)(ns / NS_PER_S);
    return bytes;
}

/* Reads a day, a time, or both. */
static bool read_clock(const char *text, int64_t today, int64_t *ret_day_s, uint64_t *ret_time_ns)
{
    const size_t used = read_day(text, today, ret_day_s);

    *ret_time_ns = 0;
    return text[0] != '\0' &&
           (text[used] == '\0' || read_time(text + used + (used > 0), ret_time_ns));
}

bool when_needs_zone(const char *text)
{
    uint64_t time_ns;
    int64_t day_s;

    return text != NULL && read_clock(skip_spaces(text), 0, &day_s, &time_ns);
}

static int read_local(const char *text, const struct zone *z, uint64_t now_ns, uint64_t *ret_ns,
                      char error[WHEN_ERROR_BYTES])
{
    int64_t day_s, unix_s;
    uint64_t time_ns;
    int e;

    if (!read_clock(text, z != NULL ? today_s(z, now_ns) : 0, &day_s, &time_ns))
        return REFUSE(error,
                      "'%.60s' is no time; write 10:00, 2026-12-21, \"2026-12-21 10:00\", "
                      "2026-12-21T10:00:00Z, yesterday, or \"15m ago\"",
                      text);
    if (z == NULL)
        return REFUSE(error, "'%.60s' has no time zone", text);
    e = zone_unix_s(z, day_s + (int64_t)(time_ns / NS_PER_S), &unix_s);
    /* A day has a beginning even where clocks skip its midnight, or show it twice. */
    if (time_ns == 0) {
        unix_s = zone_reached_s(z, day_s);
        e = 0;
    }
    if (e == -ENOENT)
        return REFUSE(error, "'%.60s' never was: the clocks there were put forward", text);
    if (e == -EEXIST)
        return REFUSE(error,
                      "'%.60s' was twice, since the clocks there were put back; write it "
                      "with an offset, like 2026-11-01T01:30:00-04:00",
                      text);
    if (unix_s < 0)
        return REFUSE(error, "'%.60s' is before 1970", text);
    *ret_ns = (uint64_t)unix_s * NS_PER_S + time_ns % NS_PER_S;
    return 0;
}

/* Takes 11 to 13 digits, which reach from April 1970 to 2286. Today's seconds and microseconds have
 * fewer or more, so they are refused and not misread. */
static int read_milliseconds(const char *text, uint64_t number, uint64_t *ret_ns,
                             char error[WHEN_ERROR_BYTES])
{
    if (number < MILLISECONDS_MIN || number > MILLISECONDS_MAX)
        return REFUSE(error,
                      "'%.60s' is no time; write 10:00, 2026-12-21, or milliseconds since 1970 "
                      "with 11 to 13 digits",
                      text);
    *ret_ns = number * NS_PER_MS;
    return 0;
}

/* No log has 10^11 records. But scripts write round numbers such as 999999999999 for an index
 * behind all others, so these remain indexes. */
bool when_number_is_time(uint64_t number)
{
    const uint64_t trillion = 100 * MILLISECONDS_MIN;

    return number > 10 * MILLISECONDS_MIN && number < MILLISECONDS_MAX && number != trillion &&
           number != trillion - 1;
}

uint32_t when_date(const char *text, const struct zone *z, uint64_t now_ns)
{
    int64_t day_s;
    size_t used;

    if (text == NULL || z == NULL)
        return 0;
    text = skip_spaces(text);
    used = read_day(text, today_s(z, now_ns), &day_s);
    return used > 0 && text[used] == '\0' && day_s > 0 ? (uint32_t)(day_s / DAY_S) : 0;
}

int when_read(const char *text, const struct zone *z, uint64_t now_ns, uint64_t *ret_ns,
              char error[WHEN_ERROR_BYTES])
{
    uint64_t ago_s, number;

    text = skip_spaces(text);
    if (strcasecmp(text, "now") == 0) {
        *ret_ns = now_ns;
        return 0;
    }
    if (text_uint64(text, strlen(text), &number) == 0)
        return read_milliseconds(text, number, ret_ns, error);
    if (read_ago(text, &ago_s)) {
        if (ago_s > now_ns / NS_PER_S)
            return REFUSE(error, "'%.60s' is before 1970", text);
        *ret_ns = now_ns - ago_s * NS_PER_S;
        return 0;
    }
    if (text_time(text, strlen(text), ret_ns) == 0 || read_minute(text, ret_ns))
        return 0;
    return read_local(text, z, now_ns, ret_ns, error);
}
