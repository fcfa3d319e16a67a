/*
 * doubts_bars.c - finds bars whose time may be their end, whose volume may be money, and that may
 * be ticks.
 */
#include <string.h>

#include "import/csv/csv_header.h"
#include "import/event_form_private.h"
#include "import/file/doubts_private.h"

/* --- the time ------------------------------------------------------------------------------- */

/* Does the unused column change with the bars, and lie about one length before their time? */
static bool may_be_start(const struct doubts *d, const struct survey_column *c,
                         const struct survey_column *time)
{
    const struct plan *p = d->plan;
    const bool is_named = column_name_has(c->name, PLAN_START_WORDS);

    if ((!is_named && column_name_rank(c->name, "timestamp") == 0) ||
        (c->first_kinds & (SURVEY_DAY | SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)) == 0 ||
        2 * c->runs <= time->runs)
        return false;
    const uint64_t ns = doubts_first_ns(d, c);

    if (ns == 0 || ns >= p->first_ns || p->first_ns - ns > p->length_ns)
        return false;
    const uint64_t apart_ns = p->first_ns - ns;

    /* Less than a day may also lie between two spellings of one time, in different zones. */
    if (is_named || p->stamp != PLAN_STAMP_START)
        return 2 * apart_ns >= p->length_ns;
    return apart_ns == p->length_ns && apart_ns >= FORM_DAY_NS;
}

const struct survey_column *doubts_bar_start_find(const struct doubts *d)
{
    const struct survey_column *time = d->time ?: d->day;

    if (!d->has_bars || time == NULL || doubts_is_said(d, time))
        return NULL;
    SURVEY_EACH (c, &d->plan->survey) {
        if (*doubts_field(d, c) == '\0' && !doubts_is_said(d, c) && may_be_start(d, c, time))
            return c;
    }
    return NULL;
}

/* Has an unused column such as "Close time" the first bar's end? Then its time is its start. */
static bool has_end_column(const struct doubts *d)
{
    const struct plan *p = d->plan;

    SURVEY_EACH (c, &p->survey) {
        const uint64_t ns = column_name_has(c->name, PLAN_END_WORDS) && *doubts_field(d, c) == '\0'
                                ? doubts_first_ns(d, c)
                                : 0;

        if (ns > p->first_ns + p->length_ns / 2 && ns <= p->first_ns + p->length_ns)
            return true;
    }
    return false;
}

static void stamp_check(const struct doubts *d, const struct survey_column *time)
{
    const struct survey_column *start = d->bar_start;

    if (d->given->bar_time != TABLE_BAR_TIME_UNSAID)
        return;
    if (start != NULL)
        doubts_mend(d, start, (start->first_kinds & SURVEY_DAY) != 0 ? "day" : "timestamp", time);
    if (start == NULL && (d->plan->stamp == PLAN_STAMP_START || has_end_column(d)))
        return;
    if (d->plan->stamp == PLAN_STAMP_SUNDAY)
        doubts_say(d, "%s has " PLAN_SUNDAY_DOUBT, SHOW(time));
    else
        doubts_say(d, "%s %s: --bar-time start or --bar-time end says which it is", SHOW(time),
                   d->plan->stamp == PLAN_STAMP_END
                       ? "seems to be the end of each bar, and not its start"
                       : "may be the start of each bar or its end");
}

/* --- the volume ----------------------------------------------------------------------------- */

/* The values alone decide, because Poloniex's quoteVolume is the quantity, and Binance's the money.
 * Rows without trades, or with a price near 1, fit both readings. */
bool doubts_is_worth_of(const struct doubts *d, const struct survey_column *volume,
                        const struct survey_column *c)
{
    const struct survey_column *low = doubts_column(d, "low"), *high = doubts_column(d, "high");
    unsigned rows = 0, fitting = 0;

    /* A further price, such as Adj Close, is no quantity. */
    if (low == NULL || high == NULL ||
        (c->lowest >= low->lowest && c->highest <= high->highest &&
         !column_name_has(c->name, COLUMN_SIZE_WORDS)))
        return false;
    for (unsigned i = 0; i < SURVEY_NUMBERS_MAX; i++) {
        rows += doubts_number(d, volume, i) > 0;
        fitting += number_is_swapped(doubts_number(d, volume, i), doubts_number(d, c, i),
                                     doubts_number(d, low, i), doubts_number(d, high, i), false);
    }
    if (rows == 0)
        return number_is_swapped(volume->highest, c->highest, low->lowest, high->highest, false);
    return 2 * fitting > rows;
}

bool doubts_exceeds_market_cap(const struct doubts *d, const struct survey_column *volume)
{
    SURVEY_EACH (cap, &d->plan->survey) {
        unsigned rows = 0, above = 0;

        if (d->price == NULL || !csv_name_is(cap->name, "marketcap"))
            continue;
        for (unsigned i = 0; i < SURVEY_NUMBERS_MAX; i++) {
            const double amount = doubts_number(d, volume, i), whole = doubts_number(d, cap, i);

            /* A lower market cap is given in millions or the like. */
            if (amount <= 0 || whole < amount)
                continue;
            rows++;
            above += amount * doubts_number(d, d->price, i) > whole;
        }
        if (2 * above > rows)
            return true;
    }
    return false;
}

/* --- ticks ---------------------------------------------------------------------------------- */

/* Sierra Chart writes a tick with an open of 0, the ask as its high, and the bid as its low. A
 * spread may open at 0, too, but its low is then not above 0. */
static bool has_ticks(const struct doubts *d, const struct survey_column *open)
{
    const struct survey_column *low = doubts_column(d, "low");

    if (d->time == NULL || d->price == NULL || low == NULL ||
        (open->kinds & SURVEY_NOT_POSITIVE) == 0)
        return false;
    return (low->kinds & SURVEY_NOT_POSITIVE) == 0 ||
           ((open->kinds & SURVEY_SET) == 0 && (d->price->kinds & SURVEY_NOT_POSITIVE) == 0);
}

void doubts_bars_check(const struct doubts *d)
{
    const struct survey_column *open = doubts_column(d, "open"), *time = d->time ?: d->day;

    if (time != NULL)
        stamp_check(d, time);
    if (open != NULL && has_ticks(d, open) && !doubts_is_said(d, open))
        doubts_say(
            d,
            "rows with 0 in \"%s\" are read as bars, but may be ticks: --type trade %s reads "
            "all rows as trades, and %s confirms the reading",
            open->name, MAP(d->price, "price"), CONFIRM(d, open));
}
