/*
 * doubts_order.c - finds files that are in order but for steps that show misread times: a session
 * that passes midnight under one date, other times that run backwards each day, a day and a month
 * that have changed places, and fractions of a second without their leading zeros.
 *
 * A file may have its newest row first, so steps in both directions are counted alike. Those in the
 * rarer direction are judged.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

#define LONG_STEPS_MAX 256u /* in one direction, of which the dates are looked at */
#define NEAR_DAYS_MAX  5
#define FAR_DAYS_MIN   20
#define JUMP_NS_MIN    (2 * 3600 * NS_PER_S) /* more than the clocks change in autumn */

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

static uint64_t ns_between(uint64_t a, uint64_t b) { return MAX(a, b) - MIN(a, b); }

/* Follows the step from one time to the next after a jump. Trades that are reported late jump, too,
 * but the series then leaps back to where it was. */
static void jump_follow(struct plan_jump *jump, struct plan_steps *s, bool is_back,
                        uint64_t from_ns, uint64_t to_ns)
{
    if (!is_back) {
        s->jumps += !jump->stays;
        jump->stays = true;
        return;
    }
    const bool leaps_back =
        ns_between(from_ns, to_ns) >= JUMP_NS_MIN && ns_between(jump->from_ns, to_ns) < JUMP_NS_MIN;

    if (jump->stays && !leaps_back && s->turns++ == 0)
        s->turn_line = jump->line;
    jump->from_ns = 0;
}

void doubts_order_add(struct plan *p, struct plan_last *last, const struct plan_row *row)
{
    struct plan_order *o = &p->order;
    const uint64_t ns = row->fields->ns, step_ns = ns_between(ns, last->ns);
    struct plan_steps *s = ns > last->ns ? &o->later : &o->earlier;

    s->all++;
    if (last->later.from_ns != 0)
        jump_follow(&last->later, &o->later, ns <= last->later.from_ns, last->ns, ns);
    if (last->earlier.from_ns != 0)
        jump_follow(&last->earlier, &o->earlier, ns >= last->earlier.from_ns, last->ns, ns);
    if (step_ns >= JUMP_NS_MIN && step_ns < FORM_DAY_NS)
        *(ns > last->ns ? &last->later : &last->earlier) =
            (struct plan_jump){ .from_ns = last->ns, .line = row->line };
    if (ns / FORM_DAY_NS != last->ns / FORM_DAY_NS) {
        s->days++;
        if (ns / FORM_DAY_NS > last->latest_ns / FORM_DAY_NS && o->new_days++ == 0)
            o->new_day_line = row->line;
    }
    last->latest_ns = MAX(last->latest_ns, ns);
    if (!p->has_written_times)
        return;
    if (ns / NS_PER_S == last->ns / NS_PER_S)
        s->example_line = s->within_second++ == 0 ? row->line : s->example_line;
    else if (step_ns >= FORM_DAY_NS / 2)
        long_step_add(p, s, row->line, last->ns, ns);
}

/* May the file be sorted by a column such as the venue or the account within each day? That column
 * then changes about as often as the time starts again. A number that changes only with the day,
 * such as the previous close, explains nothing, and neither does the name of a session. */
static bool has_sorting_column(const struct doubts *d, const struct plan_steps *along,
                               const struct plan_steps *against)
{
    const uint64_t days = along->days + d->plan->order.series;

    SURVEY_EACH (c, &d->plan->survey) {
        const bool is_number = c->looks != NUMBER_NONE && c != doubts_column(d, "venue");

        if (c == d->symbol || c == d->time || c == d->day || plan_is_amount(doubts_field(d, c)) ||
            (c->kinds & (SURVEY_DAY | SURVEY_CLOCK | SURVEY_TIMES)) != 0 ||
            column_name_has(c->name, " session ") || survey_has_only(c, " day night am pm "))
            continue;
        if (c->runs > (is_number ? days : 1) && 2 * c->runs <= 3 * (days + against->all))
            return true;
    }
    return false;
}

/* Has a series jumped to before its first time, and stayed there? */
static bool ends_before_beginning(const struct plan_order *o, bool is_newest_first)
{
    for (const struct plan_last *l = o->last; l < o->last + PLAN_ORDER_SLOTS; l++) {
        if (is_newest_first ? l->later.stays && l->ns > l->first_ns
                            : l->earlier.stays && l->ns < l->first_ns)
            return true;
    }
    return false;
}

/* Does the written date go back with each jump? Then the sessions are only listed out of order. */
static bool has_dated_jumps(const struct doubts *d, const struct plan_steps *against)
{
    return d->plan->options.time_zone != NULL && (d->time->kinds & SURVEY_ZONED) == 0 &&
           against->within_day == 0 && against->of_hours >= against->jumps;
}

/* Returns a line in which the time jumps back by hours, if it does so on many days. In a file of a
 * single day, the jump must stay within the date, and be longer than any break. Otherwise 0. */
static uint64_t daily_turn_find(const struct doubts *d, const struct plan_steps *along,
                                const struct plan_steps *against)
{
    const struct plan_order *o = &d->plan->order;
    const bool is_daily = against->turns > 0 && against->jumps >= 2 &&
                          4 * against->turns >= along->days && !has_dated_jumps(d, against),
               is_one_night = against->within_day == against->all && !d->time->is_on_given_day &&
                              along->days <= o->series &&
                              ends_before_beginning(o, along == &o->earlier);

    if ((!is_daily && !is_one_night) || has_sorting_column(d, along, against))
        return 0;
    return is_daily ? against->turn_line : against->example_line;
}

/* Of a file whose steps mostly go to earlier times. A session may span two days in UTC. */
static bool has_ascending_days(const struct plan_order *o)
{
    return o->new_days > 0 && o->earlier.days <= o->new_days + o->series &&
           o->earlier.all - o->earlier.days >= o->new_days &&
           20 * (o->later.all - o->new_days) <= o->earlier.all;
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
    /* doubts_spelling.c reports a clock that only lacks its AM and PM, or its next date. */
    const uint64_t turn_line =
        is_ordered && d->time != NULL && !doubts_has_short_clock(d) && !doubts_passes_midnight(d)
            ? daily_turn_find(d, along, against)
            : 0;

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
    else if (turn_line != 0 && !doubts_is_confirmed(d, time))
        doubts_say(d,
                   "\"%s\" runs backwards by hours within a day, as in line %ju, so a night "
                   "session may have the date of its trading day, or the clock may lack AM and PM: "
                   "write the calendar dates and a 24-hour clock in the file, or confirm the "
                   "reading with %s",
                   time->name, (uintmax_t)turn_line, CONFIRM_CHOSEN(d, time));
    else if (is_ordered && is_newest_first && turn_line == 0 && has_ascending_days(o) &&
             !d->plan->has_row_order)
        doubts_say(d,
                   "\"%s\" runs backwards within each day, while the days ascend, as in line %ju: "
                   "if the times are wrong, correct them in the file. --row-order oldest says that "
                   "rows with one time are listed oldest first, and --row-order newest that each "
                   "day has its newest row first",
                   time->name, (uintmax_t)o->new_day_line);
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
