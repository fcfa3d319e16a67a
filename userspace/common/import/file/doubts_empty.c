/*
 * doubts_empty.c - finds unused columns with unknown names that may have a price or a size that
 * the events lack. A field is empty if it has no column, or one with only zeros and blanks.
 */
#include <math.h>
#include <string.h>

#include "import/file/doubts_private.h"

/* Numbers that often stand beside the prices of a currency or an index, which have no sizes. */
#define STATISTIC_WORDS                                                                            \
    " spread change chg pct percent return yield flag flags tick ticks tickvol interest oi "       \
    "open openint openinterest cap marketcap turnover year day code level digits latency "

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

/* Sizes are not negative, do not follow the price, and do not rise in every row as counters do.
 * Bars often have indicators beside them, so only large whole numbers count there. */
static bool may_be_size(const struct doubts *d, const struct survey_column *c,
                        const struct survey_column *price)
{
    const bool follows_price = fabs(c->lowest - price->lowest) < 0.1 * price->lowest &&
                               fabs(c->highest - price->highest) < 0.1 * price->highest;
    const bool is_counter = c->values > 5 && survey_steps(c, SURVEY_FALLS) == 0;

    return c->lowest >= 0 && !follows_price && !is_counter &&
           !column_name_has(c->name, " price px ") &&
           (!d->has_bars || (c->looks == NUMBER_WHOLE && c->highest >= 100));
}

/* Returns the empty size field that the column fits, or NULL. */
static const char *size_field_find(const struct doubts *d, const struct survey_column *c)
{
    static const struct {
        const char *price, *size;
        const char *other_side; /* the first letters of its columns, as of asize and OfrSiz */
    } pairs[] = { { "price", "size", "" },
                  { "close", "volume", "" },
                  { "bid_price", "bid_size", "AaOo" },
                  { "ask_price", "ask_size", "Bb" } };

    for (size_t i = 0; i < sizeof pairs / sizeof *pairs; i++) {
        const struct survey_column *price = filled(d, pairs[i].price);
        /* The readers warn if a table or a bar has no such column at all. */
        const bool is_reported = doubts_column(d, pairs[i].size) == NULL &&
                                 (d->layout->kind == LAYOUT_TABLE || d->has_bars);

        if (price != NULL && filled(d, pairs[i].size) == NULL && !is_reported &&
            strchr(pairs[i].other_side, c->name[0]) == NULL && may_be_size(d, c, price))
            return pairs[i].size;
    }
    return NULL;
}

void doubts_empty_check(const struct doubts *d, const struct survey_column *c)
{
    if (c->looks == NUMBER_NONE || c->name[0] == '\0' ||
        (c->common_kinds & (SURVEY_EPOCH | SURVEY_DAY)) != 0 || column_name_is_known(c->name) ||
        column_name_has(c->name, OTHER_AMOUNT_WORDS SYMBOL_PART_WORDS STATISTIC_WORDS))
        return;
    const char *field = price_field_find(d, c) ?: size_field_find(d, c);

    if (field != NULL)
        doubts_say(
            d,
            "the events have no %s, but \"%s\" may have it: %s reads it, and %s says that it "
            "does not",
            field, c->name, MAP(c, field), CONFIRM(d, c));
}
