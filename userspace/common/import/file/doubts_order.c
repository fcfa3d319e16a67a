/*
 * doubts_order.c - finds files that are in order but for steps that show misread times: a session
 * that passes midnight under one date, a day and a month that have changed places, and fractions
 * of a second without their leading zeros.
 *
 * A file may have its newest row first, so steps in both directions are counted alike. Those in the
 * rarer direction are judged.
 */
#include <stdlib.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/date.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

#define LONG_STEPS_MAX 256u /* in one direction, of which the dates are looked at */
#define NEAR_DAYS_MAX  5
#define FAR_DAYS_MIN   20

/* Returns the day that has the day's two numbers in the other order, or the day itself. */
static int32_t day_swap(int32_t days)
{
    int32_t year, month, day;

    date_from_days(days, &year, &month, &day);
    return day <= 12 ? date_to_days(year, day, month) : days;
}

/* Returns the short step that two days would make if one or both were swapped, or 0. */
static int32_t swapped_step(int32_t from, int32_t to)
{
    const int32_t steps[] = { to - day_swap(from), day_swap(to) - from,
                              day_swap(to) - day_swap(from) };

    for (unsigned i = 0; abs(to - from) >= FAR_DAYS_MIN && i < 3; i++) {
        if (steps[i] != 0 && abs(steps[i]) <= NEAR_DAYS_MAX)
            return steps[i];
    }
    return 0;
}

static void long_step_add(const struct plan *p, struct plan_steps *s, uint64_t line,
                          uint64_t from_ns, uint64_t to_ns)
{
    struct local_time local = { .order = DATE_ORDER_UNSAID };
    char error[128];

    if (s->of_hours++ >= LONG_STEPS_MAX ||
        local_time_open(&local, "1970-01-01", p->options.time_zone ?: "UTC", error, sizeof error) <
            0)
        return;
    const int32_t from = (int32_t)local_days_after(&local, from_ns),
                  to = (int32_t)local_days_after(&local, to_ns);
    const int32_t swapped = swapped_step(from, to);
    const bool is_turned = swapped != 0 && (swapped < 0) != (to < from);

    local_time_close(&local);
    s->within_day += from == to;
    s->swapped += swapped != 0;
    s->against_swapped += is_turned;
    s->example_line = from == to || is_turned ? line : s->example_line;
}

void plan_order_add(struct plan *p, uint64_t line, uint64_t ns, const void *symbol,
                    size_t symbol_bytes)
{
    const uint64_t digest = XXH3_64bits(symbol, symbol_bytes) ?: 1;
    struct plan_last *slot = &p->order.last[digest % PLAN_ORDER_SLOTS];
    const struct plan_last last = *slot;

    *slot = (struct plan_last){ digest, ns };
    if (last.symbol != digest || last.ns == ns)
        return;
    struct plan_steps *s = ns > last.ns ? &p->order.later : &p->order.earlier;

    s->all++;
    if (ns / NS_PER_S == last.ns / NS_PER_S)
        s->example_line = s->within_second++ == 0 ? line : s->example_line;
    else if ((ns > last.ns ? ns - last.ns : last.ns - ns) >= FORM_DAY_NS / 2)
        long_step_add(p, s, line, last.ns, ns);
}

void doubts_order_check(const struct doubts *d)
{
    const struct plan_order *o = &d->plan->order;
    const struct survey_column *time = d->time ?: d->day, *date = d->day ?: d->time,
                               *venue = doubts_column(d, "venue");
    const bool is_newest_first =
        o->earlier.all - o->earlier.within_second > o->later.all - o->later.within_second;
    const struct plan_steps *along = is_newest_first ? &o->earlier : &o->later,
                            *against = is_newest_first ? &o->later : &o->earlier;
    const bool is_ordered = along->all >= 2 * against->all;

    if (time == NULL || against->all == 0)
        return;
    /* A file that is sorted by venue starts each day several times. */
    if (is_ordered && against->within_day > 0 &&
        20 * (against->all - against->of_hours) <= along->all && d->day != NULL &&
        d->time != NULL && (venue == NULL || venue->runs <= 1) && !doubts_is_confirmed(d, time))
        doubts_say(d,
                   "in line %ju, \"%s\" passes midnight while \"%s\" stays, as in a session that "
                   "begins on the evening before its trading day: write the calendar dates in the "
                   "file, or confirm the reading with %s",
                   (uintmax_t)against->example_line, time->name, date->name,
                   CONFIRM_CHOSEN(d, time));
    else if (is_ordered && against->against_swapped > 0 && along->swapped + against->swapped > 1 &&
             !doubts_is_confirmed(d, date))
        doubts_say(d,
                   "the dates of %s jump back and forth, as in line %ju, so a spreadsheet may have "
                   "swapped the day and the month in some rows: send the original file, or confirm "
                   "the reading with %s",
                   SHOW(date), (uintmax_t)against->example_line, CONFIRM_CHOSEN(d, date));
    else if (against->within_second == against->all &&
             __builtin_popcount(time->fraction_digits) > 1 && !time->has_padded_fraction &&
             !doubts_is_confirmed(d, time))
        doubts_say(
            d,
            "%s is out of order only within seconds, as in line %ju, so .7 may mean 7 "
            "milliseconds: write the leading zeros in the file, or confirm the reading with %s",
            SHOW(time), (uintmax_t)against->example_line, CONFIRM_CHOSEN(d, time));
}
