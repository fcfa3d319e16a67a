/*
 * doubts_zone.c - finds files that name another zone than --time-zone, in a value or in the name of
 * the time's column.
 */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "import/file/doubts_private.h"

/* A word may have several meanings, and the first is the usual one. */
static const struct {
    const char *words, *zone;
} zones[] = {
    { " et est edt eastern ny york ", "America/New_York" },
    { " ct cst cdt central chicago ", "America/Chicago" },
    { " mt mst mdt mountain ", "America/Denver" },
    { " pt pst pdt pacific ", "America/Los_Angeles" },
    { " bst uk london ", "Europe/London" },
    { " cet cest mez mesz frankfurt ", "Europe/Berlin" },
    { " eet eest ", "Europe/Athens" },
    { " msk moscow ", "Europe/Moscow" },
    { " ist ", "Asia/Kolkata" },
    { " hkt sgt cst beijing ", "Asia/Hong_Kong" },
    { " jst kst tokyo ", "Asia/Tokyo" },
    { " aest aedt sydney ", "Australia/Sydney" },
    { " est ", "-05:00" },
    { " cst ", "-06:00" },
    { " mst ", "-07:00" },
    { " pst ", "-08:00" },
    { " cet mez ", "+01:00" },
    { " eet ", "+02:00" },
    { " aest ", "+10:00" },
};

/* Does --time-zone decide what the times mean? */
static bool uses_given_zone(const struct doubts *d)
{
    return d->given->time_zone != NULL && d->time != NULL &&
           (d->time->first_kinds & (SURVEY_ZONED | SURVEY_EPOCH | SURVEY_DAY)) == 0 &&
           !local_name_has_utc(d->time->name);
}

bool doubts_zone_check(const struct doubts *d, const struct survey_column *c, const char *confirm)
{
    if (!column_name_is_zone(c->name) || !uses_given_zone(d) ||
        (c->runs <= 1 && strcasecmp(c->first, d->given->time_zone) == 0))
        return false;
    doubts_say(d,
               "all rows get the zone of --time-zone, but %s may name other zones: load each "
               "zone's rows with that zone, or confirm the option with %s",
               SHOW(c), confirm);
    return true;
}

/* Returns the moment of noon in the zone on the first row's day, or 0 if there is no such zone. */
static uint64_t noon_ns(const struct doubts *d, const char *zone)
{
    struct local_time local = { .order = DATE_ORDER_UNSAID };
    char date[TEXT_TIME_BYTES_MAX], error[128];
    uint64_t ns = 0;

    text_time_put(date, doubts_first_ns(d, d->day ?: d->time));
    date[LOCAL_DATE_BYTES] = '\0';
    if (local_time_open(&local, d->given->date ?: date, zone, error, sizeof error) < 0)
        return 0;
    const int rc = local_time_of_day(&local, 12 * 3600 * NS_PER_S, &ns);

    local_time_close(&local);
    return rc == 0 ? ns : 0;
}

/* Writes the zone that a name like "Time (UTC+3)" or "Time (Asia/Tokyo)" spells out, or "". */
static void spelt_zone_put(const char *name, char ret[SURVEY_NAME_BYTES])
{
    const char *utc = strcasestr(name, "utc") ?: strcasestr(name, "gmt");
    const char *sign = utc != NULL ? utc + 3 + (utc[3] == ' ') : "";
    const char *bracket = strpbrk(name, "([");
    char *end;

    ret[0] = '\0';
    if (*sign == '+' || *sign == '-') {
        const unsigned long number = strtoul(sign + 1, &end, 10);
        const unsigned long hhmm =
            number >= 100 ? number : 100 * number + (*end == ':' ? strtoul(end + 1, NULL, 10) : 0);

        snprintf(ret, SURVEY_NAME_BYTES, "%c%02lu:%02lu", *sign, hhmm / 100, hhmm % 100);
    } else if (bracket != NULL && strpbrk(bracket, "/:") != NULL) {
        snprintf(ret, SURVEY_NAME_BYTES, "%.*s", (int)strcspn(bracket + 1, ")]"), bracket + 1);
    }
}

void doubts_zone_name_check(const struct doubts *d, const struct survey_column *c)
{
    char spelt[SURVEY_NAME_BYTES];

    if (c == d->time && (c->first_kinds & SURVEY_EPOCH) != 0 && d->given->time_zone != NULL &&
        d->given->date == NULL && d->day == NULL && !doubts_is_confirmed(d, c) &&
        noon_ns(d, d->given->time_zone) != noon_ns(d, "UTC"))
        doubts_say(
            d,
            "%s has Unix times, to which --time-zone does not apply: leave the option out if they "
            "count in UTC, as usual, or write them as dates and times if they count local time",
            SHOW(c));
    if ((c != d->time && c != d->day) || !uses_given_zone(d) || doubts_is_confirmed(d, c))
        return;
    spelt_zone_put(c->name, spelt);
    const uint64_t used_ns = noon_ns(d, d->plan->options.time_zone);
    const char *named = spelt[0] != '\0' && noon_ns(d, spelt) != 0 ? spelt : NULL;
    bool fits = named != NULL && noon_ns(d, named) == used_ns;

    for (size_t i = 0; named != spelt && i < sizeof zones / sizeof *zones; i++) {
        if (!column_name_has(c->name, zones[i].words))
            continue;
        named = named ?: zones[i].zone;
        fits |= noon_ns(d, zones[i].zone) == used_ns;
    }
    if (named != NULL && !fits)
        doubts_say(d,
                   "all rows get the zone of --time-zone, but the name \"%s\" seems to have "
                   "another: give --time-zone %s, or confirm the option with %s",
                   c->name, named, CONFIRM_CHOSEN(d, c));
}
