/*
 * doubts_time.c - finds unused columns that have a part of the time, or another time.
 */
#include <string.h>

#include "base/clock.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

#define ZONE_STEP_NS      (900 * NS_PER_S) /* all offsets of time zones are multiples of this */
#define ORDERED_STEPS_MIN 8u               /* fewer may be in order by chance */

/* Words in the names of columns. */
#define CLOCK_WORDS                                                                                \
    " time timestamp ts tm tod clock hour hours hr hh hhmm hhmmss minute zeit uhrzeit heure hora "
#define FRACTION_WORDS                                                                             \
    " sec secs second seconds ms msec msecs milli millis millisec millisecond milliseconds us "    \
    "usec micro micros microsec microsecond microseconds ns nsec nano nanos nanosec nanosecond "   \
    "nanoseconds frac fraction fractional subsec subsecond subseconds "
#define DURATION_WORDS " latency delay duration elapsed lag age interval length delta offset "
#define OTHER_TIME_WORDS                                                                           \
    DURATION_WORDS                                                                                 \
    "recv receive received receipt arrival local ingested updated update modified "                \
    "close end high low expiry expiration expires maturity settle settlement funding "

uint64_t doubts_first_ns(const struct doubts *d, const struct survey_column *c)
{
    struct local_time local = { .order = d->plan->options.date_order };
    const size_t bytes = strlen(c->first);
    struct text_decimal n;
    char error[128];
    uint64_t ns;

    if ((c->first_kinds & SURVEY_EPOCH) != 0)
        return form_time_number(c->first, bytes, &n) &&
                       form_time_ns(c->unit, n.digits, n.scale, &ns) == 0
                   ? ns
                   : 0;
    /* Any date will do for a time of day. */
    if (local_time_open(&local, (c->first_kinds & SURVEY_CLOCK) != 0 ? "2000-01-01" : NULL, "UTC",
                        error, sizeof error) < 0)
        return 0;
    const int rc = local_time_ns(&local, c->first, bytes, &ns);

    local_time_close(&local);
    return rc > 0 ? ns : 0;
}

/* Ids and volumes can look like Unix times, so such numbers also need the name of a time. */
static bool has_times(const struct survey_column *c)
{
    return (c->kinds & SURVEY_AFTER_MIDNIGHT) != 0 ||
           ((c->first_kinds & (SURVEY_EPOCH | SURVEY_LOCAL)) != 0 && c->looks != NUMBER_NONE &&
            (column_name_has(c->name, CLOCK_WORDS) || column_name_rank(c->name, "timestamp") > 0));
}

/* Counts the column's steps of one kind between rows with equal times. */
static unsigned steps_within(const struct survey_column *c, const struct survey_column *time,
                             enum survey_step step)
{
    unsigned steps = 0;

    for (unsigned i = 0; i < SURVEY_STEPS_MAX; i++)
        steps += c->step[i] == step && time->step[i] == SURVEY_STAYS;
    return steps;
}

/* Names in capitals, such as TR_SEQNUM and ORDERID, do not show where their words end. */
static bool has_counter_name(const struct survey_column *c)
{
    const size_t bytes = strlen(c->name);

    return column_name_has(c->name, " id no nr num number ") ||
           strcasestr(c->name, "seq") != NULL ||
           (bytes > 3 && (strcasecmp(c->name + bytes - 2, "id") == 0 ||
                          strcasecmp(c->name + bytes - 3, "num") == 0));
}

/* May the column have the times of day, for rows that have got only a date? */
static bool may_be_clock(const struct doubts *d, const struct survey_column *c,
                         const struct survey_column *day)
{
    const bool has_digit = strpbrk(c->first, "0123456789") != NULL;

    if (d->has_bars && day->runs == day->values && day->values > 1) /* one bar a day */
        return false;
    if (d->has_bars && column_name_has(c->name, OTHER_TIME_WORDS) && c->runs <= day->runs)
        return false;
    if (has_times(c) ||
        (has_digit &&
         (strcasestr(c->name, "time") != NULL || column_name_has(c->name, CLOCK_WORDS) ||
          (column_name_has(c->name, FRACTION_WORDS) && c->highest >= 1000))))
        return true;
    /* Under any name: 09.30.15, or numbers such as 0930 and 34200 that rise within each day. */
    if ((c->kinds & ~day->kinds & SURVEY_SHORT_YEAR) != 0 && strchr(c->first, '.') != NULL)
        return true;
    return !d->has_bars && c->name[0] != '\0' && c->looks != NUMBER_NONE &&
           strspn(c->first, "0123456789") >= 3 && steps_within(c, day, SURVEY_RISES) > 0 &&
           steps_within(c, day, SURVEY_FALLS) == 0 && !column_name_is_known(c->name) &&
           !has_counter_name(c);
}

/* Under any name, a second's fraction spreads over most of its unit's range, puts the rows of each
 * second in order, and starts again in the next second. A file may have its newest row first. */
static bool runs_like_fraction(const struct survey_column *c, const struct survey_column *time)
{
    const unsigned rises = steps_within(c, time, SURVEY_RISES),
                   falls = steps_within(c, time, SURVEY_FALLS);
    double range = 1;

    while (range <= c->highest && range < NS_PER_S)
        range *= 1000;
    if (c->lowest < 0 || c->lowest > range / 4 || c->highest < range / 2 || c->highest >= range ||
        (range > 1 && c->looks != NUMBER_WHOLE) || column_name_is_known(c->name) ||
        column_name_has(c->name, OTHER_AMOUNT_WORDS) || has_counter_name(c))
        return false;
    return rises + falls >= ORDERED_STEPS_MIN && (rises == 0 || falls == 0) &&
           survey_steps(c, rises == 0 ? SURVEY_RISES : SURVEY_FALLS) >= 2;
}

static bool has_whole_seconds(const struct doubts *d, const struct survey_column *time)
{
    return time == d->time && doubts_first_ns(d, time) % NS_PER_S == 0;
}

/* Returns the unit of a name like Millis or UpdateMillisec, which can only mean a second's
 * fraction, or 0. */
static uint64_t fraction_unit_ns(const char *name)
{
    if (!column_name_has_only(name, FRACTION_WORDS "time timestamp update trade part of "))
        return 0;
    return column_name_has(name, " ms msec msecs milli millis millisec millisecond milliseconds ")
               ? NS_PER_MS
           : column_name_has(name, " us usec micro micros microsec microsecond microseconds ")
               ? 1000
               : column_name_has(name, " ns nsec nano nanos nanosec nanosecond nanoseconds ");
}

/* Mends the plan if the column is beyond doubt the time's AM and PM, or its second's fraction. */
static void part_mend(const struct doubts *d, const struct survey_column *c)
{
    const uint64_t unit_ns = fraction_unit_ns(c->name);

    if (d->time == NULL || d->mended == NULL)
        return;
    if (survey_has_only(c, " am pm ") && d->time->hours != 0 && (d->time->hours & ~0x1ffeu) == 0) {
        doubts_part_mend(d, c, TABLE_PART_HALF_DAY);
    } else if (unit_ns != 0 && c->looks == NUMBER_WHOLE && c->lowest >= 0 &&
               c->highest < NS_PER_S / unit_ns && d->time->fraction_digits == 0 &&
               has_whole_seconds(d, d->time) && d->mended_options->fraction_unit_ns == 0) {
        doubts_part_mend(d, c, TABLE_PART_FRACTION);
        d->mended_options->fraction_unit_ns = unit_ns;
    }
}

/* Has the column in every row a time of day, alone or on the row's date, and nothing else? */
static bool is_proven_clock(const struct doubts *d, const struct survey_column *c)
{
    const uint64_t ns = doubts_first_ns(d, c), day_ns = doubts_first_ns(d, d->day);

    if (column_name_has(c->name, OTHER_TIME_WORDS) || c->hours == 0 || doubts_is_said(d, d->day) ||
        ns == 0)
        return false;
    return (c->common_kinds & SURVEY_CLOCK) != 0 ||
           ((c->common_kinds & (SURVEY_LOCAL | SURVEY_ZONED)) != 0 && ns + FORM_DAY_NS > day_ns &&
            ns < day_ns + 2 * FORM_DAY_NS);
}

/* A fee is also called SEC, so such a column needs whole seconds beside times that have none. */
static bool may_have_seconds(const struct doubts *d, const struct survey_column *c,
                             const struct survey_column *time)
{
    return !column_name_has(c->name, " fee fees ") &&
           (!column_name_has(c->name, " sec secs second seconds ") ||
            column_name_has(c->name, " frac fraction fractional milli micro nano ") ||
            (c->highest >= 1 && c->highest < 61 &&
             doubts_first_ns(d, time) % (60 * NS_PER_S) == 0 &&
             strchr(time->first, ':') == strrchr(time->first, ':') && time == d->time));
}

/* May the column have the seconds, their fraction or the half of the day? */
static bool may_refine_time(const struct doubts *d, const struct survey_column *c,
                            const struct survey_column *time)
{
    return survey_is_among(c->first, " am pm a.m. p.m. ") ||
           (c->looks != NUMBER_NONE && c->longest <= strlen("59.123456789") &&
            (c->longest <= 9 || (c->kinds & SURVEY_EPOCH) == 0) &&
            column_name_has(c->name, FRACTION_WORDS) && may_have_seconds(d, c, time) &&
            (!column_name_has(c->name, OTHER_TIME_WORDS " id price ") ||
             (c->longest <= 3 && column_name_has(c->name, " update ") &&
              !column_name_has(c->name, DURATION_WORDS))));
}

/* Programs also write dates as 2026-12-21 00:00:00, or as the Unix time of that moment. Real Unix
 * times may begin at midnight, too, so those count only beside a clock that changes more often. */
static bool has_only_midnights(const struct doubts *d, const struct survey_column *time,
                               const struct survey_column *other)
{
    if ((time->first_kinds & SURVEY_EPOCH) == 0)
        return time->hours != 0 && (time->kinds & SURVEY_AFTER_MIDNIGHT) == 0;
    return (other->kinds & SURVEY_CLOCK) != 0 && time->runs < other->runs &&
           doubts_first_ns(d, time) % FORM_DAY_NS == 0;
}

/* Does the column have other days than that of --date, for times that have no day of their own? */
static bool has_other_days(const struct doubts *d, const struct survey_column *c,
                           const struct survey_column *time)
{
    const struct local_time local = { .order = d->plan->options.date_order };
    char date[LOCAL_DATE_BYTES];
    bool needs_order;

    if ((time->first_kinds & (SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)) != 0 ||
        column_name_has(c->name, OTHER_TIME_WORDS SYMBOL_PART_WORDS) ||
        (c->looks != NUMBER_NONE && !column_name_has(c->name, " date day dt ")))
        return false;
    const bool is_read =
        local_date_read(&local, c->first, strlen(c->first), date, &needs_order) > 0;

    return (is_read && memcmp(date, d->given->date, sizeof date) != 0) ||
           ((is_read || needs_order) && c->runs > 1 && (c->kinds & SURVEY_AFTER_MIDNIGHT) == 0);
}

bool doubts_time_check(const struct doubts *d, const struct survey_column *c)
{
    const struct survey_column *time = d->time ?: d->day;

    if (time == NULL)
        return false;
    const bool is_date = d->plan->options.day_is_time ||
                         ((time->first_kinds & SURVEY_DAY) != 0 && time->looks == NUMBER_NONE);

    /* Hours or minutes alone cannot be mapped to the timestamp. */
    const bool is_one_unit = c->looks != NUMBER_NONE && c->longest <= 2;

    part_mend(d, c);
    if (d->plan->options.day_is_time && may_be_clock(d, c, time) && is_proven_clock(d, c))
        doubts_mend(d, c, "timestamp", NULL);
    if (d->given->date != NULL && d->day == NULL && has_other_days(d, c, time))
        doubts_say(d,
                   "all rows get the day of --date, but %s has other days: %s reads them if they "
                   "have no time of day, and %s confirms --date",
                   SHOW(c), MAP(c, "day"), CONFIRM(d, c));
    else if (is_date && !is_one_unit && may_be_clock(d, c, time))
        doubts_say(
            d,
            "the rows would be stored at midnight of \"%s\", but %s may have their time of day: "
            "%s reads it%s, and %s says that it is no time",
            time->name, SHOW(c), MAP(c, "timestamp"),
            d->plan->options.day_is_time ? "" : " if the date is mapped to the field day",
            CONFIRM(d, c));
    else if (may_refine_time(d, c, time) ||
             (!d->has_bars && runs_like_fraction(c, time) && has_whole_seconds(d, time)) ||
             ((is_date || has_only_midnights(d, time, c)) && may_be_clock(d, c, time)))
        doubts_say(d,
                   "the time is read from \"%s\", but %s may have a further part of it: join the "
                   "two in the file, or accept the time as it is with %s",
                   time->name, SHOW(c), CONFIRM(d, c));
    else
        return false;
    return true;
}

/* Many files have each time twice: in two spellings or zones, or once more with fewer digits. */
bool doubts_is_rival_time(const struct doubts *d, const struct survey_column *c,
                          const struct survey_column *chosen)
{
    const bool is_usual = column_name_rank(c->name, "timestamp") > 0;
    const bool is_date = is_usual && (c->first_kinds & SURVEY_DAY) != 0;

    if (!is_date && (!has_times(c) || (!is_usual && column_name_has(c->name, OTHER_TIME_WORDS))))
        return false;
    const uint64_t ns = doubts_first_ns(d, c), chosen_ns = doubts_first_ns(d, chosen);
    const uint64_t apart_ns = ns > chosen_ns ? ns - chosen_ns : chosen_ns - ns;
    const bool have_dates = ((c->first_kinds | chosen->first_kinds) & SURVEY_CLOCK) == 0;
    const bool are_alike = ((c->first_kinds ^ chosen->first_kinds) &
                            (SURVEY_CLOCK | SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)) == 0;
    uint64_t step_ns = NS_PER_S;

    if (ns == 0 || chosen_ns == 0)
        return !is_date && c->runs > chosen->runs;
    if (is_date) /* a trading day may begin before a long weekend */
        return have_dates && apart_ns > 7 * FORM_DAY_NS;
    if (c->runs > chosen->runs || (have_dates && apart_ns >= FORM_DAY_NS) ||
        (are_alike && apart_ns >= NS_PER_S && !local_name_has_utc(chosen->name)))
        return true;
    /* Compare without the zones, and only the decimals that the unused column has. */
    while (ns % step_ns != 0)
        step_ns /= 1000;
    return ns % ZONE_STEP_NS != chosen_ns / step_ns * step_ns % ZONE_STEP_NS;
}

bool doubts_is_rival_day(const struct doubts *d, const struct survey_column *c)
{
    return (c->first_kinds & SURVEY_DAY) != 0 &&
           doubts_first_ns(d, c) != doubts_first_ns(d, d->day);
}

/* In a file that is sorted by this column, the clock starts again with each of its values. Values
 * that take turns change much more often than the clock turns back. */
static bool explains_restarts(const struct survey_column *c, unsigned restarts, unsigned turns)
{
    const unsigned changes = survey_steps(c, SURVEY_RISES) + survey_steps(c, SURVEY_FALLS);

    return restarts < c->runs && changes <= 2 * turns;
}

bool doubts_passes_midnight(const struct doubts *d)
{
    const struct survey_column *time = d->time;

    if (!time->is_on_given_day || (time->hours != 0 && (time->common_kinds & SURVEY_CLOCK) == 0))
        return false;
    const struct survey_clock *clock = &time->clock[time->reading];
    const bool is_newest_first = clock->earlier.plain > clock->later.plain;
    const struct survey_clock_steps *along = is_newest_first ? &clock->earlier : &clock->later;
    const struct survey_clock_steps *against = is_newest_first ? &clock->later : &clock->earlier;

    /* Rows in no order show nothing. */
    if (along->over_midnight == 0 || along->plain <= 4 * against->plain)
        return false;
    SURVEY_EACH (c, &d->plan->survey) {
        if ((c == d->symbol || c == doubts_column(d, "venue") || doubts_is_symbol_part(d, c)) &&
            explains_restarts(c, along->over_midnight, along->over_midnight + against->plain))
            return false;
    }
    return true;
}
