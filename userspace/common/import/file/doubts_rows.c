/*
 * doubts_rows.c - finds unused columns that change what a row means: the row is no trade, or it
 * belongs to another instrument than its symbol says.
 */
#include <string.h>

#include "import/file/doubts_private.h"

/* Has the column only T for trades, beside B and A or Q for quotes? Venues and conditions have
 * these letters, too. */
static bool has_type_letters(const struct survey_column *c)
{
    const uint32_t trade = SURVEY_LETTER('T'), sides = SURVEY_LETTER('B') | SURVEY_LETTER('A');

    return (c->letters == (trade | sides) || c->letters == (trade | SURVEY_LETTER('Q'))) &&
           !column_name_has(c->name,
                            " ex exch exchange venue market mkt tape cond scond condition ");
}

/* Does the column say that rows are bids and asks? Trades with ids may have these words for their
 * side, and so may a column that places a trade at the bid, at the ask or in between. */
static bool marks_quotes(const struct doubts *d, const struct survey_column *c)
{
    if (has_type_letters(c))
        return true;
    if ((c->common_kinds & SURVEY_BID_OR_ASK) != 0)
        return d->given->type == NULL && doubts_column(d, "trade_id") == NULL;
    return (c->kinds & SURVEY_BID_OR_ASK) != 0 &&
           ((c->kinds & SURVEY_TYPE) != 0 || column_name_has(c->name, " type event kind "));
}

static void no_trade_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_flag = c->longest <= 5 && strchr(c->first, '.') == NULL &&
                         column_name_has(c->name, " corr corrected cxl canc deleted void voided ");
    /* A broker's statement lists dividends among the trades, but funds have such names, too. */
    const bool has_booking =
        (c->kinds & SURVEY_BOOKING) != 0 &&
        column_name_has(c->name, " action activity transaction trans type event kind ") &&
        !column_name_has(c->name, " security instrument fund account ");
    const bool has_word =
        ((c->kinds & SURVEY_NO_TRADE) != 0 || has_booking) &&
        !column_name_has(c->name, " name description tif force fee currency asset ");

    if (marks_quotes(d, c))
        doubts_say(
            d,
            "\"%s\" marks rows as bids and asks, but they are read as trades: --format with a "
            "mapping reads them as quotes, and %s says that they are trades",
            c->name, CONFIRM(d, c));
    else if ((is_flag || has_word || plan_may_mark_cancels(c->name)) &&
             d->given->rest == TABLE_REST_REFUSE)
        doubts_say(
            d,
            "\"%s\" may mark rows that are cancelled, corrected or no trades, but they are read "
            "as trades: leave them out with a mapping, or accept them with %s",
            c->name, CONFIRM(d, c));
}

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

/* Warns if the unused column seems to tell instruments of one symbol apart. Bars of several
 * instruments share their times, so send_hidden.c finds those. */
static void symbol_part_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_named = column_name_is_instrument(c->name) ||
                          (column_name_has(c->name, SYMBOL_PART_WORDS) &&
                           !column_name_has(c->name, " to days trade order ratio volume "));

    if (d->has_bars || d->given->symbol_parts > 0 || !is_named || !varies_within_symbol(d, c))
        return;
    doubts_say(
        d,
        "\"%s\" varies within one symbol, and may tell instruments apart: --add-to-symbol adds "
        "such columns to the symbol, and %s says that it does not",
        c->name, CONFIRM(d, c));
}

void doubts_rows_check(const struct doubts *d, const struct survey_column *c)
{
    const bool has_types =
        doubts_column(d, "type") != NULL && doubts_column(d, "bid_price") != NULL;

    if (doubts_column(d, "price") != NULL && !has_types)
        no_trade_check(d, c);
    symbol_part_check(d, c);
}
