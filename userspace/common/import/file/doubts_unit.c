/*
 * doubts_unit.c - finds files that give their prices or sizes a unit, in a value or in the name of
 * the amount's column.
 */
#include <math.h>
#include <string.h>

#include "import/file/doubts_private.h"

#define SIZE_UNIT_WORDS                                                                            \
    " 000 hundreds thousand thousands million millions mn mio sats satoshi satoshis wei "
#define EXPONENT_WORDS " exponent expo exp "
#define DECIMALS_WORDS " decimals decimal digits precision scale "

/* pandas writes whole numbers like 618.0 in a table of floats. */
static bool is_whole(const struct survey_column *c)
{
    const char *point = strchr(c->first, '.');

    return c->looks == NUMBER_WHOLE ||
           (point != NULL && strcmp(point, ".0") == 0 && c->values > 1 && c->sum == floor(c->sum) &&
            c->lowest == floor(c->lowest) && c->highest == floor(c->highest));
}

static bool is_of_kind(const struct doubts *d, const struct survey_column *c, bool is_size)
{
    const char *field = doubts_field(d, c);

    return plan_is_amount(field) && plan_is_size(field) == is_size && (c->kinds & SURVEY_SET) != 0;
}

/* Has the file prices, or else sizes, and are all of them whole numbers? */
static bool are_whole(const struct doubts *d, bool is_size)
{
    bool has_any = false;

    SURVEY_EACH (c, &d->plan->survey) {
        if (is_of_kind(d, c, is_size) && !is_whole(c))
            return false;
        has_any |= is_of_kind(d, c, is_size);
    }
    return has_any;
}

/* Does --price-unit apply to all prices? Without --numbers, it spares those with a point. */
static bool has_price_unit(const struct doubts *d)
{
    return d->given->price_decimals > 0 && (d->plan->scales_all || are_whole(d, false));
}

static const char *advice_of(const struct doubts *d, bool is_size)
{
    bool has_point = false;

    SURVEY_EACH (c, &d->plan->survey)
        has_point |= is_of_kind(d, c, false) && c->looks != NUMBER_WHOLE;
    return is_size     ? "convert them in the file"
           : has_point ? "give the unit, as --price-unit 0.01 --numbers scaled does for cents"
                       : "give the unit, as --price-unit 0.01 does for cents";
}

static bool names_unit(const char *text, bool is_size)
{
    return is_size ? column_name_has(text, SIZE_UNIT_WORDS) : column_name_has_price_unit(text);
}

/* Beside amounts with a point, a number of decimals or a factor only says how they are shown. */
static bool may_scale(const struct doubts *d, const struct survey_column *c, bool is_size)
{
    if (c->looks == NUMBER_NONE)
        return is_size ? names_unit(c->first, true) : (c->kinds & SURVEY_PRICE_UNIT) != 0;
    if (column_name_has(c->name, EXPONENT_WORDS))
        return c->lowest >= -18 && c->highest <= 18;
    if (column_name_has(c->name, DECIMALS_WORDS))
        return are_whole(d, is_size);
    /* Units and Unit Price are amounts themselves, so a factor has to be a power of ten. */
    const double first = doubts_first_number(d, c), power = first > 0 ? log10(first) : 0;
    const bool is_amount = column_name_has(c->name, " unit units ") && (first >= 1 || c->runs > 1);

    return are_whole(d, is_size) && !is_amount && power != 0 && fabs(power - round(power)) < 1e-9;
}

bool doubts_unit_check(const struct doubts *d, const struct survey_column *c, const char *confirm)
{
    const bool is_size = column_name_has(c->name, COLUMN_SIZE_WORDS);

    if (!column_name_is_unit(c->name) || !may_scale(d, c, is_size))
        return false;
    if (is_size || c->runs > 1 || !has_price_unit(d))
        doubts_say(d,
                   "%s may give the %s a scale or a unit, which is not applied: %s, or confirm "
                   "the reading with %s",
                   SHOW(c), is_size ? "sizes" : "prices", advice_of(d, is_size || c->runs > 1),
                   confirm);
    return true;
}

void doubts_unit_name_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_size = plan_is_size(doubts_field(d, c));

    if (is_of_kind(d, c, is_size) && names_unit(c->name, is_size) && !doubts_is_confirmed(d, c) &&
        (is_size || !has_price_unit(d)))
        doubts_say(d,
                   "the name %s has a unit, which is not applied to its values: %s, or confirm "
                   "the reading with %s",
                   SHOW(c), advice_of(d, is_size), CONFIRM_CHOSEN(d, c));
}
