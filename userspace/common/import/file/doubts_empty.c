/*
 * doubts_empty.c - finds unused columns with unknown names that may have a price or a size that
 * the events lack. A field is empty if it has no column, or one with only zeros and blanks.
 */
#include <ctype.h>
#include <math.h>
#include <string.h>

#include "import/csv/csv_header.h"
#include "import/file/doubts_private.h"

/* Numbers that often stand beside the prices of a currency or an index, which have no sizes. */
#define STATISTIC_WORDS                                                                            \
    " spread change chg pct percent return yield flag flags tick ticks tickvol interest oi "       \
    "open openint openinterest cap marketcap turnover year day code level digits latency "         \
    "dividends splits adj ma sma ema volatility "

/* Returns the field's column, or NULL if the field is empty. */
static const struct survey_column *filled(const struct doubts *d, const char *field)
{
    const struct survey_column *c = doubts_column(d, field);

    return c != NULL && (c->kinds & SURVEY_SET) != 0 ? c : NULL;
}

/* Returns the empty price field that the column fits, or NULL. A quote's missing price lies near
 * that of its other side. */
static const char *price_field_find(const struct doubts *d, const struct survey_column *c)
{
    const struct survey_column *bid = filled(d, "bid_price"), *ask = filled(d, "ask_price");

    if ((bid != NULL && ask != NULL) || column_name_has(c->name, " size qty "))
        return NULL;
    if (bid == NULL && ask == NULL)
        return d->price != NULL && (d->price->kinds & SURVEY_SET) == 0 ? doubts_field(d, d->price)
                                                                       : NULL;
    const double low = doubts_first_number(d, bid ?: c), high = doubts_first_number(d, ask ?: c);

    if ((low <= high && high <= 2 * low) ||
        column_name_has(c->name, bid == NULL ? " bid " : " ask ofr offer "))
        return bid == NULL ? "bid_price" : "ask_price";
    return NULL;
}

/* Does the name of the prices' column begin with the word of --symbol? Then the table has a column
 * for each instrument. */
static bool is_one_of_instruments(const struct doubts *d, const struct survey_column *price)
{
    const char *symbol = d->given->symbol;

    return symbol != NULL && strncasecmp(price->name, symbol, strlen(symbol)) == 0 &&
           !isalnum((unsigned char)price->name[strlen(symbol)]);
}

/* Sizes are not negative, do not follow the price, and do not rise in every row as counters do.
 * Bars often have indicators beside them, so only whole or large numbers count there. */
static bool may_be_size(const struct doubts *d, const struct survey_column *c,
                        const struct survey_column *price)
{
    const bool follows_price = fabs(c->lowest - price->lowest) < 0.1 * price->lowest &&
                               fabs(c->highest - price->highest) < 0.1 * price->highest;
    const bool is_counter =
        c->values > 5 && c->runs == c->values && survey_steps(c, SURVEY_FALLS) == 0;
    const bool is_whole = c->looks == NUMBER_WHOLE || !c->has_other_point;

    if (column_name_has(c->name, COLUMN_SIZE_WORDS "shares "))
        return true;
    return !is_one_of_instruments(d, price) && c->lowest >= 0 && !follows_price && !is_counter &&
           !column_name_has(c->name, " price px ") &&
           (!d->has_bars || (is_whole && c->highest > 1) ||
            (c->highest > 100 && c->highest > 10 * price->highest));
}

static const struct {
    const char *price, *size;
    const char *other_side; /* the first letters of its columns, as of asize and OfrSiz */
} pairs[] = { { "price", "size", "" },
              { "close", "volume", "" },
              { "bid_price", "bid_size", "AaOo" },
              { "ask_price", "ask_size", "Bb" } };

static bool lacks_size(const struct doubts *d, size_t pair)
{
    return filled(d, pairs[pair].price) != NULL && filled(d, pairs[pair].size) == NULL &&
           d->plan->options.volume_column == 0;
}

/* Returns the empty size field that the column fits by its name, or else by its values, or NULL. */
static const char *size_field_find(const struct doubts *d, const struct survey_column *c,
                                   bool by_name)
{
    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        if (lacks_size(d, i) && (by_name ? column_name_is_plain_size(c->name, pairs[i].size)
                                         : strchr(pairs[i].other_side, c->name[0]) == NULL &&
                                               may_be_size(d, c, filled(d, pairs[i].price))))
            return pairs[i].size;
    }
    return NULL;
}

/* Bars without a volume may count what was traded on rising and on falling prices. */
static void halves_mend(const struct doubts *d, const struct survey_column *up)
{
    const struct survey *s = &d->plan->survey;
    const int down = survey_find(s, "Down");

    if (down < 0 || !csv_name_is(up->name, "Up") || d->layout->kind != LAYOUT_TABLE ||
        doubts_is_said(d, &s->column[down]) || up->looks != NUMBER_WHOLE ||
        s->column[down].looks != NUMBER_WHOLE)
        return;
    doubts_mend(d, up, "volume", NULL);
    doubts_part_mend(d, &s->column[down], TABLE_PART_VOLUME);
}

void doubts_empty_check(const struct doubts *d, const struct survey_column *c)
{
    if (c->looks == NUMBER_NONE || c->name[0] == '\0')
        return;
    const char *field = size_field_find(d, c, true);

    if (field != NULL && doubts_column(d, field) == NULL)
        doubts_mend(d, c, field, NULL);
    if (d->has_bars && doubts_column(d, "volume") == NULL && d->plan->options.volume_column == 0)
        halves_mend(d, c);
    if (field == NULL && (c->common_kinds & (SURVEY_EPOCH | SURVEY_DAY)) == 0 &&
        !column_name_is_known(c->name) &&
        !column_name_has(c->name, OTHER_AMOUNT_WORDS SYMBOL_PART_WORDS STATISTIC_WORDS) &&
        d->given->rest != TABLE_REST_KEEP)
        field = price_field_find(d, c) ?: size_field_find(d, c, false);
    if (field != NULL)
        doubts_say(
            d,
            "the events have no %s, but %s may have it: %s reads it, and %s says that it does not",
            field, SHOW(c), MAP(c, field), CONFIRM(d, c));
}
