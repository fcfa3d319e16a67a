/*
 * doubts_spelling.c - finds chosen columns whose values have a second reading that traders use.
 */
#include <math.h>
#include <string.h>

#include "import/file/doubts_private.h"

/* Where a size has K for a thousand, M is a million. */
static bool has_size_with_k(const struct doubts *d)
{
    for (unsigned i = 0; i < d->plan->survey.columns; i++) {
        if ((d->plan->survey.column[i].kinds & SURVEY_K) != 0 && plan_is_size(d->plan->field[i]))
            return true;
    }
    return false;
}

bool doubts_has_short_clock(const struct doubts *d)
{
    const struct survey_column *c = d->time;
    const uint32_t hours_1_to_12 = 0x1ffe;

    return c->has_hour_wrapped && (c->hours & ~hours_1_to_12) == 0 &&
           d->plan->options.part_column[TABLE_PART_HALF_DAY] == 0 &&
           strpbrk(strchr(c->first, ':') ?: "", "MmZ+") == NULL;
}

/* Returns the rest of a sentence about the values of a chosen column, or NULL. */
static const char *second_reading(const struct doubts *d, const struct survey_column *c)
{
    const bool is_time = c == d->time;
    const bool is_size = plan_is_size(doubts_field(d, c));

    if (is_time && doubts_has_short_clock(d))
        return "is read as a 24-hour clock, but seems to start again after noon: add AM and PM in "
               "the file";
    if (is_time && d->plan->options.part_column[TABLE_PART_HALF_DAY] == 0 &&
        doubts_passes_midnight(d))
        return "seems to run past midnight, but all rows get the day of --date: load each day's "
               "rows with their own --date";
    if (is_time && c->unit == FORM_TIME_NS && (c->common_kinds & SURVEY_EPOCH) != 0 &&
        strspn(c->first, "0123456789") == 18 && strncmp(c->first, "63", 2) == 0)
        return "is read as nanoseconds since 1970, but may count .NET's ticks: write dates and "
               "times in the file";
    if (is_time && (c->common_kinds & SURVEY_SHORT_STAMP) != 0 && !d->given->has_time_unit)
        return "is read as Unix time, but may be YYMMDDhhmm: add the century in the file";
    if (is_time && survey_has_padded_counts(c) && !d->given->has_time_unit)
        return "is read as HHMMSS, but may count from midnight, as 034200 does for 09:30: give its "
               "unit with --time-unit";
    if (!is_size && (c->common_kinds & SURVEY_SPACED) != 0 && plan_is_amount(doubts_field(d, c)) &&
        !d->given->numbers.on)
        return "has prices like 110 165, which is read as 110165, but may count 32nds: write them "
               "as decimals";
    if (is_size && c != doubts_column(d, "volume") && (c->kinds & SURVEY_WHOLE_M) != 0 &&
        !has_size_with_k(d))
        return "has sizes with M, which is read as a million, but means a thousand for bonds: "
               "write the numbers in full";
    if ((c == doubts_column(d, "id") || c == doubts_column(d, "trade_id")) &&
        (c->kinds & SURVEY_EXPONENT) != 0)
        return "has ids whose last digits a spreadsheet may have dropped: send the original file";
    if (c == doubts_column(d, "trade_id") && c->has_point_zero && c->has_other_point &&
        !d->plan->options.keeps_id_points)
        return "has ids like 1.0, which the first rows show to be whole numbers, and later others "
               "like 1.1: make them whole in the file";
    return NULL;
}

/* Do the first bars of each symbol and day keep their open while their close moves? */
static bool has_snapshots(const struct doubts *d)
{
    const struct survey_column *open = doubts_column(d, "open");
    unsigned moves = 0;

    for (unsigned i = 1; open != NULL && d->price != NULL && i < SURVEY_NUMBERS_MAX; i++) {
        const int k = doubts_record_before(d, i);

        if (k < 0 || d->plan->record_day[k] != d->plan->record_day[i])
            continue;
        if (open->record_digest[k] != open->record_digest[i])
            return false;
        moves += d->price->record_digest[k] != d->price->record_digest[i];
    }
    return moves >= 2;
}

/* A file may have its newest row first, and the total of bars starts again each day. Few sizes may
 * be in order by chance, so they need a further sign. Even steps are those of made-up sizes. */
bool doubts_runs_like_total(const struct doubts *d, const struct survey_column *c)
{
    unsigned rises = 0, falls = 0, small = 0;
    double last_step = 0;
    bool is_even = true;

    for (unsigned i = 1; i < SURVEY_NUMBERS_MAX; i++) {
        const int k = c->record_digest[i] != 0 ? doubts_record_before(d, i) : -1;

        if (k < 0 || c->record_digest[k] == 0 ||
            (d->has_bars && d->plan->record_day[k] != d->plan->record_day[i]))
            continue;
        const double number = doubts_number(d, c, i),
                     step = number - doubts_number(d, c, (unsigned)k);

        rises += step > 0;
        falls += step < 0;
        small += step != 0 && number >= 1000 && fabs(step) < number / 5;
        is_even &= step == 0 || last_step == 0 || fabs(step - last_step) < 1e-9 * fabs(step);
        last_step = step != 0 ? step : last_step;
    }
    const unsigned steps = rises + falls;

    if (rises > 0 && falls > 0)
        return false;
    if (d->has_bars)
        return !is_even && (d->plan->is_newest_first ? falls : rises) >= (has_snapshots(d) ? 2 : 7);
    return steps >= 10 || (!is_even && (steps >= 5 || (steps >= 2 && small == steps)));
}

static bool has_currency_sign(const char *number)
{
    return strchr(number, '$') != NULL || strstr(number, "\u20ac") != NULL ||
           strstr(number, "\u00a3") != NULL || strstr(number, "\u00a5") != NULL;
}

/* Likewise, if the column may be another field. */
static const char *second_meaning(const struct doubts *d, const struct survey_column *c)
{
    if (plan_is_size(doubts_field(d, c)) &&
        (strchr(c->name, '$') != NULL || column_name_has(c->name, " usd usdt usdc eur gbp jpy ")))
        return "is read as a quantity, but may be the money paid: map another column to the field";
    if ((plan_is_size(doubts_field(d, c)) && has_currency_sign(c->first)) ||
        (c == doubts_column(d, "volume") && doubts_exceeds_market_cap(d, c)))
        return "is read as a quantity, but its values seem to be money: divide them by the price "
               "in the file";
    if (c == doubts_column(d, "size") && column_name_has(c->name, " volume vol ") &&
        doubts_runs_like_total(d, c))
        return "is read as each trade's size, but moves only one way, as a running total does: "
               "write its differences in the file";
    if (c == doubts_column(d, "volume") && doubts_runs_like_total(d, c))
        return has_snapshots(d) ? "only rises while the open stays, so the rows seem to be "
                                  "snapshots of a day and no bars: send each day's last row"
                                : "is read as each bar's volume, but only rises within a day, as a "
                                  "running total does: write its differences in the file";
    if (c == doubts_column(d, "aggressor") && (c->kinds & SURVEY_BOOK_SIDE) != 0 &&
        column_name_rank(c->name, "aggressor") > COLUMN_RANK_SYNONYM)
        return "has bid and ask, which are read as buy and sell, but a trade at the bid is a sale: "
               "map the column to maker_side for that";
    return NULL;
}

void doubts_spelling_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_said = doubts_is_said(d, c);
    const char *reading = second_reading(d, c) ?: is_said ? NULL : second_meaning(d, c);

    if (reading != NULL && !doubts_is_confirmed(d, c))
        doubts_say(d, "%s %s, or confirm the reading with %s", SHOW(c), reading,
                   CONFIRM_CHOSEN(d, c));
    /* The plan refuses such dates if the file's beginning shows them. */
    if (c == (d->day ?: d->time) && c->changes[1] > c->changes[0] &&
        d->plan->options.date_order == DATE_ORDER_UNSAID)
        doubts_say(
            d,
            "%s is read with the day first, but its last number changes more "
            "often: --date-order ymd reads the year first, and --date-order dmy confirms the "
            "reading",
            SHOW(c));
}

/* Decimal prices stay below .32 only on a coarse grid, or within one whole number. So 32nds show
 * by many fractions, and by a symbol's price that skips the rest on its way to the next whole
 * number. A single skip may be a gap overnight, unless the fractions reach both of their ends. */
static bool shows_32nds(const struct doubts *d, const struct survey_column *c)
{
    const unsigned symbol_runs = d->symbol != NULL && d->symbol->runs > 0 ? d->symbol->runs : 1;
    const bool reaches_ends = (c->hundredths & 3) != 0 && c->hundredths >> 30 != 0;

    return __builtin_popcount(c->hundredths) >= 8 &&
           (c->whole_runs >= symbol_runs + (reaches_ends ? 1 : 3) ||
            __builtin_popcountll(c->wholes) >= 8);
}

/* Does a column of prices show 32nds, and none contradict it? */
static bool has_32nds(const struct doubts *d)
{
    bool is_shown = false;

    SURVEY_EACH (c, &d->plan->survey) {
        if (!plan_is_amount(doubts_field(d, c)) || plan_is_size(doubts_field(d, c)))
            continue;
        if ((c->kinds & SURVEY_NO_32NDS) != 0)
            return false;
        is_shown |= shows_32nds(d, c);
    }
    return is_shown;
}

/* Tables with tabs or bars come with either decimal mark. Without a sign of one, it is a point. */
static bool is_mark_guessed(const struct doubts *d)
{
    unsigned looks = 0;

    SURVEY_EACH (c, &d->plan->survey)
        looks |= plan_is_amount(doubts_field(d, c)) ? c->looks : 0;
    return d->layout->kind == LAYOUT_TABLE && d->layout->separator != ',' &&
           d->plan->options.numbers.mark == '\0' &&
           (looks & (NUMBER_MAY_POINT | NUMBER_POINT | NUMBER_COMMA)) == NUMBER_MAY_POINT;
}

/* Returns the first column of prices or sizes that has decimals. */
static const struct survey_column *amount_find(const struct doubts *d)
{
    const struct survey_column *found = d->plan->survey.column;

    for (unsigned i = d->plan->survey.columns; i-- > 0;)
        found = plan_is_amount(d->field[i]) && d->plan->survey.column[i].looks > NUMBER_WHOLE
                    ? &d->plan->survey.column[i]
                    : found;
    return found;
}

void doubts_numbers_check(const struct doubts *d)
{
    if (!d->given->numbers.on && has_32nds(d))
        doubts_say(
            d,
            "prices like those of %s are read as decimals, but no fraction is above .31, so they "
            "may "
            "count 32nds: convert them in the file, or confirm the reading with --thousands %c",
            SHOW(amount_find(d)), d->plan->options.numbers.mark == ',' ? '.' : ',');
    if (is_mark_guessed(d))
        doubts_say(d,
                   "numbers like those of %s are read with a decimal point, but it may separate "
                   "thousands: "
                   "--thousands . says that it does, and --thousands , confirms the reading",
                   SHOW(amount_find(d)));
}
