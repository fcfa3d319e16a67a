/*
 * doubts_symbol.c - finds files whose symbol may be in another column, or names several
 * instruments.
 */
#include <string.h>

#include "import/csv/csv_header.h"
#include "import/file/doubts_private.h"

#define SYMBOL_WORDS                                                                               \
    " code symbol tradingsymbol ticker scrip secid permno stock security instrument contract "     \
    "name "
#define OTHER_TEXT_WORDS                                                                           \
    " id side type status state fee commission currency ccy unit account portfolio user order "    \
    "cond condition conditions exchange venue broker trader trade trans sale error note flag "

static bool varies_within_symbol(const struct doubts *d, const struct survey_column *c)
{
    const struct survey_column *symbol = d->symbol; /* NULL: all rows have that of --symbol */

    for (unsigned i = 0; i < d->plan->survey.records && i < SURVEY_NUMBERS_MAX; i++) {
        for (unsigned k = 0; k < i; k++) {
            if (c->record_digest[i] != c->record_digest[k] &&
                (symbol == NULL || symbol->record_digest[i] == symbol->record_digest[k]))
                return true;
        }
    }
    return c->runs > (symbol != NULL ? symbol->runs : 1);
}

/* Reports the unused column if it seems to tell instruments of one symbol apart. Bars of several
 * instruments share their times, so send_hidden.c finds those. */
static void symbol_part_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_named = column_name_is_instrument(c->name) ||
                          (column_name_has(c->name, SYMBOL_PART_WORDS) &&
                           !column_name_has(c->name, " to days trade order ratio volume "));

    if (d->has_bars || d->given->symbol_parts > 0 || !is_named || !varies_within_symbol(d, c))
        return;
    doubts_say(d,
               "%s varies within one symbol, and may tell instruments apart: --add-to-symbol adds "
               "such columns to the symbol, and %s says that it does not",
               SHOW(c), CONFIRM(d, c));
}

/* Is the column like BTC-USD, ESH4 or ETHBTC? The name of a market or of a product is not. */
static bool has_pairs(const struct survey_column *c)
{
    static const char *const endings[] = { "USD", "USDT", "USDC", "EUR", "JPY", "BTC", "ETH" };
    const size_t bytes = strlen(c->first);
    bool is_pair = strpbrk(c->first, "-/_0123456789") != NULL;

    for (size_t i = 0; i < sizeof endings / sizeof *endings; i++)
        is_pair |= bytes >= 6 && strcasecmp(c->first + bytes - strlen(endings[i]), endings[i]) == 0;
    return is_pair;
}

/* May the unused column have the symbol, in place of --symbol or of a name like Market? */
static bool may_be_symbol(const struct doubts *d, const struct survey_column *c)
{
    const bool is_named =
        column_name_has(c->name, SYMBOL_WORDS) &&
        column_name_has_only(c->name, SYMBOL_WORDS "ts sc trading share company of ");

    if (column_name_has(c->name, OTHER_TEXT_WORDS) || c->name[0] == '\0' ||
        (c->kinds & SURVEY_NESTED) != 0)
        return false;
    if (d->symbol == NULL)
        return is_named && varies_within_symbol(d, c);
    if (doubts_is_said(d, d->symbol) ||
        (!csv_name_is(d->symbol->name, "market") && !csv_name_is(d->symbol->name, "product")) ||
        column_name_is_known(c->name))
        return false;
    if (has_pairs(d->symbol))
        return is_named && varies_within_symbol(d, c);
    return is_named || (c->looks == NUMBER_NONE && !column_name_is_instrument(c->name) &&
                        (c->common_kinds & SURVEY_SIDE) == 0 &&
                        (c->kinds & (SURVEY_TIMES | SURVEY_DAY | SURVEY_CLOCK)) == 0 &&
                        !survey_has_only(c, " true false maker taker "));
}

/* An option's own symbol has its strike in it, so one without a digit is that of the underlying. */
static bool is_one_option(const struct doubts *d, const struct survey_column *c)
{
    const char *symbol = d->symbol != NULL ? d->symbol->first : d->given->symbol ?: "";
    bool has_more = false;

    if (!column_name_is_instrument(c->name) || !column_name_has(c->name, " strike strk ") ||
        d->given->symbol_parts > 0 || strpbrk(symbol, "0123456789") != NULL ||
        varies_within_symbol(d, c))
        return false;
    SURVEY_EACH (other, &d->plan->survey)
        has_more |= other != c &&
                    (survey_has_only(other, " call put ce pe ") ||
                     (column_name_is_instrument(other->name) && (other->kinds & SURVEY_SET) != 0));
    return has_more;
}

void doubts_symbol_check(const struct doubts *d)
{
    SURVEY_EACH (c, &d->plan->survey) {
        if (*doubts_field(d, c) != '\0' || (c->kinds & SURVEY_SET) == 0 || doubts_is_said(d, c))
            continue;
        if (may_be_symbol(d, c))
            doubts_say(d,
                       "the symbol is taken from %s, but %s may have it: %s reads that column%s, "
                       "and %s confirms the choice",
                       d->symbol != NULL ? SHOW(d->symbol) : "--symbol", SHOW(c), MAP(c, "symbol"),
                       d->symbol != NULL ? "" : " in place of the option",
                       d->symbol != NULL ? CONFIRM(d, d->symbol) : CONFIRM(d, c));
        else if (is_one_option(d, c))
            doubts_say(d,
                       "%s shows an option, which would be stored under its underlying: "
                       "--add-to-symbol adds its expiry, strike and right to the symbol, and %s "
                       "says that the symbol is complete",
                       SHOW(c), CONFIRM(d, c));
        else
            symbol_part_check(d, c);
    }
}
