/*
 * csv_time.c - the times and days of a table.
 *
 * Beside a day (--date, or a column), a number can be three things: a time since 1970, a count of
 * units since midnight, or the digits of a clock (HHMMSS and decimals). 125738 is 00:02:05.738 as
 * milliseconds, and 12:57:38 as digits. It is a count if the user has named a unit, and digits if
 * not. A table whose first such number can only be digits has digits in all rows.
 *
 * Thread:  one reader, one thread.
 * Errors:  -EINVAL and form.error.
 */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "import/csv/csv_value.h"
#include "import/event_form_private.h"
#include "import/undefined.h"

/* A trading day may begin on the evening before a long weekend, and a venue's time may be late. */
#define DAYS_APART_MAX 7

static int order_unsaid(const struct csv_values *v, struct form *f, const char *text, size_t bytes)
{
    const bool lacks_zone = v->local.zone == NULL && strpbrk(text, "+ZzGU") == NULL;

    return form_fail(f,
                     "\"%.*s\": --date-order dmy or mdy says whether the day or the month comes "
                     "first%s",
                     SHOWN(text, bytes),
                     lacks_zone ? ", and --time-zone the zone of its clock" : "");
}

static bool lacks_only_zone(const struct csv_values *v, const char *text, size_t bytes)
{
    struct local_time l = { .order = v->local.order };
    char error[128];
    uint64_t ns;
    const bool is_time = local_time_open(&l, NULL, "UTC", error, sizeof error) < 0 ||
                         local_time_ns(&l, text, bytes, &ns) != 0;

    local_time_close(&l);
    return is_time;
}

static int twice_or_never(struct form *f, const char *text, size_t bytes)
{
    return form_fail(f, "\"%.*s\" is in an hour that clocks there show twice or never",
                     SHOWN(text, bytes));
}

int csv_day_take(struct csv_values *v, struct form *f, const char *text, size_t bytes)
{
    bool unsaid;

    if (local_date_read(&v->local, text, bytes, v->day, &unsaid) !=
        local_float_date_bytes(text, bytes)) {
        if (unsaid)
            return order_unsaid(v, f, text, bytes);
        return form_fail(f,
                         "\"%.*s\" is no day like 2026-12-21 (the column of a day with its time "
                         "is a timestamp)",
                         SHOWN(text, bytes));
    }
    if (v->options->date && strcmp(v->options->date, v->day) != 0)
        v->notices |= CSV_NOTICE_OTHER_DAY;
    v->local.date = v->day;
    return 0;
}

/* --- numbers beside a day ------------------------------------------------------------------- */

struct number {
    struct text_decimal value;
    const char *text;
    size_t bytes;
    bool of_event; /* not the venue's time */
};

static bool is_since_1970(const struct csv_values *v, const struct number *n,
                          enum form_time_unit unit)
{
    int64_t apart_max = n->of_event && v->local.date == v->options->date ? 0 : DAYS_APART_MAX;
    uint64_t ns;

    return form_time_ns(unit, n->value.digits, n->value.scale, &ns) == 0 &&
           llabs(local_days_after(&v->local, ns)) <= apart_max;
}

static bool is_since_midnight(const struct number *n, enum form_time_unit unit, uint64_t *ret_ns)
{
    return form_time_ns(unit, n->value.digits, n->value.scale, ret_ns) == 0 &&
           *ret_ns < FORM_DAY_NS;
}

/* Says how to complete a number that may be a clock without its seconds or its first zeros. */
static void clock_advise(const struct csv_values *v, const struct number *n, char *to, size_t room)
{
    const size_t digits = strspn(n->text, "0123456789");
    char padded[LOCAL_PADDED_BYTES];
    uint64_t ns;

    *to = '\0';
    if (digits <= 4)
        snprintf(to, room,
                 "; if it is HHMM, or HHMMSS without its first zeros, write it as HH:MM:SS");
    else if (local_clock_pad(n->text, n->bytes, padded) &&
             local_time_ns(&v->local, padded, n->bytes + 1, &ns) != 0)
        snprintf(to, room, "; if it is %.2s:%.2s:%.2s, write it as %s", padded, padded + 2,
                 padded + 4, padded);
}

/* Names the unit that makes a time of this day of the number, if there is one. */
static int not_of_the_day(const struct csv_values *v, struct form *f, const struct number *n)
{
    char advice[96] = "", digits_advice[160], clock[TEXT_TIME_BYTES_MAX];
    uint64_t ns;

    clock_advise(v, n, digits_advice, sizeof digits_advice);
    for (enum form_time_unit unit = FORM_TIME_NS; unit <= FORM_TIME_S; unit++) {
        if (is_since_1970(v, n, unit)) {
            snprintf(advice, sizeof advice, "; with --time-unit %s it is a time since 1970",
                     form_time_unit_name(unit));
        } else if (!v->options->has_time_unit && is_since_midnight(n, unit, &ns)) {
            text_time_put(clock, ns);
            snprintf(advice, sizeof advice,
                     "; if it counts from midnight, --time-unit %s reads it as %.8s",
                     form_time_unit_name(unit), clock + strlen("1970-01-01T"));
        }
    }
    return form_fail(f, "\"%.*s\" is no time of %s: neither as HHMMSS, nor in %s since %s1970%s%s",
                     SHOWN(n->text, n->bytes), v->local.date, form_time_unit_name(f->time_unit),
                     v->options->has_time_unit ? "midnight or " : "", digits_advice, advice);
}

/* 1: it is a count, and *ret_ns is the time of day. 0: it is not. */
static int count_read(struct csv_values *v, struct form *f, const struct number *n, bool is_clock,
                      uint64_t *ret_ns)
{
    size_t width = strspn(n->text, "0123456789");
    bool is_count = is_since_midnight(n, f->time_unit, ret_ns);

    if (is_clock && !v->counts_seen && (v->clock_width ? v->clock_width == width : !is_count)) {
        v->clock_width = width;
        return 0;
    }
    if (!is_clock && !is_count)
        return 0;
    if (v->clock_width || !is_count)
        return form_fail(
            f, "\"%.*s\" is not %s, as the times above it are", SHOWN(n->text, n->bytes),
            v->clock_width ? "HHMMSS with the same decimals" : "a time since midnight");
    if (is_clock && n->text[0] == '0' && !v->counts_seen && !v->options->has_padded_counts)
        return form_fail(
            f,
            "\"%.*s\" may be HHMMSS or count %s since midnight. Without --time-unit it "
            "is HHMMSS; a count has no zero in front",
            SHOWN(n->text, n->bytes), form_time_unit_name(f->time_unit));
    v->counts_seen = true;
    return 1;
}

static int number_set(struct csv_values *v, struct form *f, const struct form_field *field,
                      void *message, const struct number *n)
{
    char utc[TEXT_TIME_BYTES_MAX], padded[LOCAL_PADDED_BYTES];
    uint64_t ns;
    int clock, count = 0;

    if (is_since_1970(v, n, f->time_unit))
        return form_set(f, field, message, n->text, n->bytes);
    /* 93000 is too high for seconds since midnight, so it is 09:30:00. 80000 may be either. */
    if (v->options->is_planned && !v->options->has_time_unit && n->text[0] == '9' &&
        local_clock_pad(n->text, n->bytes, padded))
        clock = local_time_read(&v->local, padded, n->bytes + 1, utc);
    else
        clock = local_time_read(&v->local, n->text, n->bytes, utc);
    /* 0 says that there is no time, but an event has one. */
    if (n->value.digits == 0 && clock == 0 &&
        !(n->of_event && (v->options->has_time_unit || v->options->needs_times)))
        return 0;
    if (v->options->has_time_unit)
        count = count_read(v, f, n, clock != 0, &ns);
    if (count < 0)
        return count;
    if (count == 0 && clock == 0)
        return not_of_the_day(v, f, n);
    if (count ? local_time_of_day(&v->local, ns, &ns) < 0 : clock < 0)
        return twice_or_never(f, n->text, n->bytes);
    if (count)
        text_time_put(utc, ns);
    return form_set(f, field, message, utc, strlen(utc));
}

/* --- the cell ------------------------------------------------------------------------------- */

/* Later times are more likely digits of a date: 2024010209 would be in 2034. */
bool csv_time_unit_find(const char *text, enum form_time_unit *ret)
{
    struct text_decimal d;

    return text_decimal_round(text, strlen(text), TEXT_EXACT, &d) == 0 &&
           form_time_unit_find(&d, clock_unix_ns() + 366 * FORM_DAY_NS, ret);
}

/* A number that fails in the table's unit. CryptoDataDownload's oldest rows are in seconds. */
static int other_unit_set(struct csv_values *v, struct form *f, const struct form_field *field,
                          void *message, const char *text, size_t bytes)
{
    const enum form_time_unit planned = f->time_unit;
    enum form_time_unit unit;

    if (strspn(text, "0123456789.") != bytes || !csv_time_unit_find(text, &unit))
        return -EINVAL;
    if (v->options->has_time_unit)
        return form_fail(f,
                         "\"%.*s\" is a time in %s: without --time-unit, each time is read in the "
                         "unit that it has",
                         SHOWN(text, bytes), form_time_unit_name(unit));
    f->time_unit = unit;
    const int rc = form_set(f, field, message, text, bytes);

    f->time_unit = planned;
    v->notices |= CSV_NOTICE_OTHER_UNIT;
    return rc;
}

int csv_time_set(struct csv_values *v, struct form *f, const struct form_field *field,
                 void *message, const char *text, size_t bytes)
{
    struct number n = { .text = text, .bytes = bytes, .of_event = message == &f->event };
    char utc[TEXT_TIME_BYTES_MAX], date[LOCAL_DATE_BYTES], advice[LOCAL_ADVICE_BYTES];
    bool unsaid;
    int rc;

    if (v->local.date && strspn(text, "0123456789.") == bytes && !is_undefined_time(text, bytes) &&
        text_decimal_round(text, bytes, TEXT_EXACT, &n.value) == 0)
        return number_set(v, f, field, message, &n);
    rc = local_time_read(&v->local, text, bytes, utc);
    if (rc < 0)
        return twice_or_never(f, text, bytes);
    if (rc > 0)
        return form_set(f, field, message, utc, strlen(utc));
    f->printed &= strchr(text, ':') != NULL; /* a number is not what Sluice has printed */
    rc = form_set(f, field, message, text, bytes);
    if (rc < 0 && v->options->is_planned)
        rc = other_unit_set(v, f, field, message, text, bytes);
    if (rc < 0 && local_date_read(&v->local, text, bytes, date, &unsaid) == 0 && unsaid)
        return order_unsaid(v, f, text, bytes);
    if (rc < 0 && (v->local.date || local_date_read(&v->local, text, bytes, date, &unsaid)) &&
        local_zone_advice(text, bytes, advice))
        return form_fail(f, "\"%.*s\" %s", SHOWN(text, bytes), advice);
    if (rc < 0 && !v->local.zone && local_date_read(&v->local, text, bytes, date, &unsaid) &&
        !strpbrk(text, "+Zz") && lacks_only_zone(v, text, bytes))
        return form_fail(f,
                         "\"%.*s\" has no time zone; --time-zone says that of all times (UTC, "
                         "America/New_York, ...)",
                         SHOWN(text, bytes));
    if (rc < 0 && !v->local.date && bytes > 5 && text[2] == ':' && text[5] == ':')
        return form_fail(f,
                         "\"%.*s\" is a time of day; --date and --time-zone say of which, or "
                         "--map COLUMN=day says where the day stands",
                         SHOWN(text, bytes));
    return rc;
}
