/*
 * event_time.c - times from text, each guarded for its unit.
 *
 * Nobody can see the unit of a number. But read in a wrong one, today's time is in the first weeks
 * of 1970, or after all that 64 bits of nanoseconds hold. No number that says so is taken. An event
 * of 1970 has its time as RFC 3339.
 */
#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "import/event_form_private.h"
#include "import/undefined.h"

#define YEAR_1980_NS 315532800000000000u /* no time since midnight gets so far in a wrong unit */

static const struct unit {
    const char *name, *words;
    uint64_t ns;
} units[] = {
    [FORM_TIME_NS] = { "ns", "nanoseconds", 1 },
    [FORM_TIME_US] = { "us", "microseconds", NS_PER_US },
    [FORM_TIME_MS] = { "ms", "milliseconds", NS_PER_MS },
    [FORM_TIME_S] = { "s", "seconds", NS_PER_S },
};

bool form_time_unit(const char *name, enum form_time_unit *ret)
{
    for (unsigned i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (strcmp(units[i].name, name) == 0) {
            *ret = (enum form_time_unit)i;
            return true;
        }
    return false;
}

const char *form_time_unit_name(enum form_time_unit unit) { return units[unit].name; }

int form_time_ns(enum form_time_unit unit, uint64_t digits, int scale, uint64_t *ret_ns)
{
    uint64_t ns = units[unit].ns;

    for (; scale > 0 && ns > 1; scale--)
        ns /= 10;
    for (; scale > 0; scale--, digits /= 10)
        if (digits % 10 != 0)
            return -EINVAL;
    return __builtin_mul_overflow(digits, ns, ret_ns) ? -ERANGE : 0;
}

/* An exponent is how spreadsheets write a number of which they have dropped the end. */
bool form_time_number(const char *text, size_t bytes, struct text_decimal *ret)
{
    return memchr(text, 'e', bytes) == NULL && memchr(text, 'E', bytes) == NULL &&
           text_decimal_round(text, bytes, TEXT_EXACT, ret) == 0 && !ret->negative;
}

bool form_time_unit_find(const struct text_decimal *d, uint64_t until_ns, enum form_time_unit *ret)
{
    uint64_t ns;

    for (enum form_time_unit unit = FORM_TIME_NS; unit <= FORM_TIME_S; unit++) {
        if (form_time_ns(unit, d->digits, d->scale, &ns) == 0 && ns >= YEAR_1980_NS &&
            ns < until_ns) {
            *ret = unit;
            return true;
        }
    }
    return false;
}

/* Says what the number is in each unit, and names the one that makes a time of our days of it. */
static int wrong_unit(struct form *f, const struct form_field *field, const char *text,
                      size_t bytes, const struct text_decimal *d)
{
    char date[4][TEXT_TIME_BYTES_MAX];
    enum form_time_unit found;
    const char *unit = form_time_unit_find(d, FORM_2100_NS, &found) ? units[found].name : NULL;

    for (unsigned i = 0; i < 4; i++) {
        uint64_t ns;

        strcpy(date[i], "no date");
        if (form_time_ns((enum form_time_unit)i, d->digits, d->scale, &ns) == 0)
            text_time_put(date[i], ns);
    }
    form_fail_value(f, field->name,
                    "%.*s would be %s in seconds, %s in milliseconds, %s in microseconds and "
                    "%s in nanoseconds. It was read in %s; %s%s%s. (How old and how new events "
                    "may be is set by skew.past_ms and skew.future_ms)",
                    SHOWN(text, bytes), date[FORM_TIME_S], date[FORM_TIME_MS], date[FORM_TIME_US],
                    date[FORM_TIME_NS], units[f->time_unit].words, unit ? "--time-unit " : "a date",
                    unit ? unit : "",
                    unit ? " reads it in another unit"
                         : " is written as 2026-12-21T10:00:00Z, and a table with times of day "
                           "needs --date and --time-zone");
    f->fault.names_option = unit != NULL;
    return -EINVAL;
}

static int not_a_time(struct form *f, const struct form_field *field, const char *text,
                      size_t bytes)
{
    char zoned[FORM_SHOWN_BYTES_MAX + 2];
    uint64_t ns;

    if (bytes < FORM_SHOWN_BYTES_MAX) {
        memcpy(zoned, text, bytes);
        zoned[bytes] = 'Z';
        if (text_time(zoned, bytes + 1, &ns) == 0)
            return form_fail_value(f, field->name,
                                   "\"%.*s\" has no time zone (Z for UTC, or one like -05:00)",
                                   SHOWN(text, bytes));
    }
    return form_fail_value(f, field->name, "\"%.*s\" is not a time (a number of %s, or RFC 3339)",
                           SHOWN(text, bytes), units[f->time_unit].words);
}

int form_time_set(struct form *f, const struct form_field *field, uint64_t *at, const char *text,
                  size_t bytes)
{
    struct text_decimal d;
    uint64_t ns;

    if (f->printed && text_uint64(text, bytes, at) == 0)
        return 0;
    if (is_undefined_time(text, bytes)) {
        *at = 0; /* as if the field were not there */
        return 0;
    }
    if (text_time(text, bytes, &ns) == 0) {
        *at = ns / NS_PER_S == FORM_NO_TIME_S && !f->printed ? 0 : ns;
        return 0;
    }
    if (!form_time_number(text, bytes, &d))
        return not_a_time(f, field, text, bytes);
    if (d.digits != 0 &&
        (form_time_ns(f->time_unit, d.digits, d.scale, &ns) < 0 || ns < FORM_1971_NS))
        return wrong_unit(f, field, text, bytes, &d);
    *at = d.digits ? ns : 0;
    return 0;
}
