/*
 * doubts_rows.c - finds unused columns that change what a row means: the row is no trade, or its
 * side is not that of the aggressor.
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

#define STATUS_WORDS " open new pending submitted accepted live active placed "

#define SIDE_WORDS " buy sell b s bought sold short cover bto btc sto stc trade "

#define TRADE_WORDS                                                                                \
    " t trade trades traded fill filled partial executed execution done complete completed "       \
    "matched settled "
#define VALUES_BYTES (SURVEY_WORDS_MAX * SURVEY_WORD_BYTES + 32)

/* Does a column like Action have Buy or Sell in some rows, and a word for neither in others? */
static bool has_other_actions(const struct survey_column *c)
{
    bool has_side = false, has_other = false;

    for (unsigned i = 0; c->words <= SURVEY_WORDS_MAX && i < c->words; i++) {
        has_side |= survey_is_among(c->word[i], " buy sell ");
        has_other |= !column_name_has(c->word[i], SIDE_WORDS);
    }
    return has_side && has_other &&
           column_name_has(c->name, " action activity transaction trans type operation ");
}

/* Is it a column like Status, with a value like Open? */
static bool has_open_orders(const struct survey_column *c)
{
    for (unsigned i = 0; i < c->words && i < SURVEY_WORDS_MAX; i++) {
        if (column_name_has(c->name, " status state ") &&
            !column_name_has(c->name, " market position session trading settlement account ") &&
            column_name_has(c->word[i], STATUS_WORDS))
            return true;
    }
    return false;
}

/* Is the word known to mean a trade? "Buy to Open" is, and "Buy Cancelled" is not. */
static bool marks_trade(const struct survey_column *c, const char *word, bool is_flag)
{
    if (is_flag)
        return word[strspn(word, "0.")] == '\0' ||
               survey_is_among(word, " false f no n none null ");
    if (column_name_has(word, SURVEY_NO_TRADE_WORDS SURVEY_BOOKING_WORDS "not pending gain "))
        return false;
    return column_name_has(word, TRADE_WORDS) ||
           (!has_type_letters(c) && (c->kinds & SURVEY_BID_OR_ASK) == 0 &&
            column_name_has(word, SIDE_WORDS));
}

/* Writes the option --only with those values of the column that mark trades, and the others. */
static const char *only_put(char ret[PLAN_OPTION_BYTES], char others[VALUES_BYTES],
                            const struct doubts *d, const struct survey_column *c, bool is_flag)
{
    char values[VALUES_BYTES] = "", *at = values, *other = others;

    *others = '\0';
    for (unsigned i = 0; c->words <= SURVEY_WORDS_MAX && i < c->words; i++) {
        if (marks_trade(c, c->word[i], is_flag) && strchr(c->word[i], ',') == NULL)
            at = stpcpy(stpcpy(at, at > values ? "," : ""), c->word[i]);
        else
            other =
                stpcpy(stpcpy(other, other > others ? "," : "; its other values are "), c->word[i]);
    }
    if (is_flag && c->has_true)
        at = stpcpy(at, at > values ? ",false" : "false");
    const bool has_empty = is_flag && c->values < d->plan->survey.records;

    if (has_empty && at > values)
        strcpy(at, ",");
    return plan_only_put(ret, c->name, at > values || has_empty ? values : "VALUES");
}

static void no_trade_check(const struct doubts *d, const struct survey_column *c)
{
    const bool is_flag =
        (plan_may_mark_cancels(c->name) && d->given->rest != TABLE_REST_KEEP) ||
        (c->longest <= 5 && strchr(c->first, '.') == NULL &&
         column_name_has(c->name, " corr corrected cxl canc deleted void voided "));
    /* A broker's statement lists dividends among the trades, but funds have such names, too. */
    const bool has_booking =
        (c->kinds & SURVEY_BOOKING) != 0 &&
        ((c->kinds & SURVEY_SIDE) != 0 ||
         column_name_has(c->name,
                         " action activity transaction trans type event kind operation ")) &&
        !column_name_has(c->name, " security instrument fund account ");
    const bool has_word =
        ((c->kinds & SURVEY_NO_TRADE) != 0 || has_booking || has_other_actions(c) ||
         has_open_orders(c)) &&
        !column_name_has(
            c->name,
            " name description company issuer tif force duration validity fee currency asset ");
    char only[PLAN_OPTION_BYTES], others[VALUES_BYTES];

    if (marks_quotes(d, c))
        doubts_say(
            d,
            "%s marks rows as bids and asks, but they are read as trades: %s sends only the "
            "trades, --format with a mapping also the quotes, and %s says that all rows are trades",
            SHOW(c), only_put(only, others, d, c, false), CONFIRM(d, c));
    else if (is_flag || has_word)
        doubts_say(d,
                   "%s may mark rows that are cancelled, corrected or no trades: %s sends only the "
                   "rows with these values, and %s says that all rows are trades%s",
                   SHOW(c), only_put(only, others, d, c, is_flag), CONFIRM(d, c), others);
}

/* A trader's own fills have the trader's side, which is the aggressor's only if that was the
 * taker. */
static void liquidity_check(const struct doubts *d, const struct survey_column *c)
{
    const struct survey_column *side = doubts_column(d, "aggressor");
    const bool is_flag =
        column_name_has(c->name, " maker ") && column_name_has_only(c->name, " is maker ");
    const bool has_roles = is_flag ? c->has_true || survey_has_only(c, " true false ")
                                   : survey_has_only(c, " maker taker ") ||
                                         (column_name_has(c->name, " liquidity liq maker taker ") &&
                                          survey_has_only(c, " m t "));

    if (side == NULL || !has_roles || doubts_is_said(d, side) ||
        column_name_rank(side->name, "aggressor") <= COLUMN_RANK_SYNONYM ||
        survey_has_only(c, " taker t "))
        return;
    doubts_part_mend(d, c, TABLE_PART_LIQUIDITY);
    doubts_say(d,
               "%s says that \"%s\" is not always the aggressor's side: %s keeps the side as an "
               "attribute, and %s says that it is",
               SHOW(c), side->name, MAP(side, "attributes.side"), CONFIRM(d, c));
}

void doubts_rows_check(const struct doubts *d, const struct survey_column *c)
{
    const bool has_types =
        doubts_column(d, "type") != NULL && doubts_column(d, "bid_price") != NULL;

    if (doubts_column(d, "price") != NULL && !has_types)
        no_trade_check(d, c);
    liquidity_check(d, c);
}
