/*
 * doubts_rivals.c - finds unused columns that fit a field as well as the chosen column does.
 */
#include <math.h>
#include <string.h>

#include "import/file/doubts_private.h"

/* Compares without signs, and allows for rounding and fees. */
static bool is_near(double a, double b) { return fabs(fabs(a) - fabs(b)) < 0.01 * fabs(b); }

static bool is_running_total(const struct doubts *d, const struct survey_column *total,
                             const struct survey_column *parts)
{
    const double added = parts->sum - doubts_first_number(d, parts);

    return memchr(total->step, SURVEY_FALLS, SURVEY_NUMBERS_MAX) == NULL &&
           fabs(total->last_number - doubts_first_number(d, total) - added) < 1e-6 * added;
}

/* Is the column what was paid for the size, or the running total of the sizes? */
static bool follows_from_size(const struct doubts *d, const struct survey_column *c,
                              const struct survey_column *size)
{
    const struct survey_column *price = d->price;
    const double worth =
        price != NULL ? doubts_first_number(d, price) * doubts_first_number(d, size) : 0;

    return fabs(doubts_first_number(d, c) - worth) < 0.02 * worth ||
           (c->values > 2 && is_running_total(d, c, size));
}

/* Is the chosen size the column's worth, its running total, or the order that it has filled? */
static bool may_be_true_size(const struct doubts *d, const struct survey_column *c,
                             const struct survey_column *size)
{
    const struct survey_column *price = d->price;

    if (c->looks == NUMBER_NONE || c->name[0] == '\0' ||
        column_name_has(c->name, OTHER_AMOUNT_WORDS))
        return false;
    if (size == doubts_column(d, "volume") && doubts_is_worth_of(d, size, c))
        return true;
    if (c->sum == size->sum)
        return false;
    if (survey_is_among(c->name, " filled executed traded done matched ") &&
        fabs(c->sum) < fabs(size->sum))
        return true;
    /* At a price near 1, the money paid cannot be told from the size. */
    if (price != NULL && !is_near(doubts_first_number(d, price), 1) &&
        is_near(doubts_first_number(d, price) * doubts_first_number(d, c),
                doubts_first_number(d, size)) &&
        is_near(price->last_number * c->last_number, size->last_number))
        return true;
    return c->runs > 1 && is_running_total(d, size, c);
}

static bool is_rival(const struct doubts *d, const struct survey_column *c,
                     const struct survey_column *chosen)
{
    const char *field = doubts_field(d, chosen);

    if (c->digest == chosen->digest)
        return false;
    if (chosen == d->time)
        return doubts_is_rival_time(d, c, chosen);
    if ((chosen == doubts_column(d, "size") || chosen == doubts_column(d, "volume")) &&
        may_be_true_size(d, c, chosen))
        return true;
    const unsigned rank = column_name_rank_loosely(c->name, field);

    if (rank == 0 || (plan_is_amount(field) && c->looks == NUMBER_NONE))
        return false;
    if (chosen == d->day)
        return doubts_is_rival_day(d, c);
    if (strcmp(field, "aggressor") == 0 && (c->kinds & SURVEY_SIDE) == 0)
        return false;
    /* JSON objects may take turns with the names of a size, and those that are kept are read. */
    if (plan_is_size(field) && d->layout->kind == LAYOUT_JSON &&
        strcmp(d->plan->field[c - d->plan->survey.column], PLAN_LEFT_OUT) != 0 &&
        column_name_rank(c->name, field) == COLUMN_RANK_SYNONYM &&
        c->values + chosen->values <= d->plan->survey.records)
        return false;
    if (plan_is_size(field))
        return !follows_from_size(d, c, chosen);
    /* A vague name, such as Contract beside Symbol, counts if it tells more rows apart. */
    return rank <= COLUMN_RANK_SYNONYM ||
           column_name_rank(chosen->name, field) > COLUMN_RANK_SYNONYM ||
           (strcmp(field, "symbol") == 0 && rank == COLUMN_RANK_SYNONYM + 1 &&
            c->runs > chosen->runs);
}

/* --map cannot tell two columns of one name apart. */
static void namesakes_say(const struct doubts *d, const struct survey_column *c,
                          const struct survey_column *chosen, const char *field)
{
    const struct survey *s = &d->plan->survey;
    const char *unused = d->plan->field[c - s->column];
    char instead[PLAN_OPTION_BYTES], confirm[PLAN_OPTION_BYTES];

    unused = strcmp(unused, PLAN_LEFT_OUT) == 0 ? "" : unused;
    plan_columns_put(instead, s, "", chosen, unused);
    plan_columns_put(confirm, s, "", c, unused);
    doubts_say(d,
               "two columns are called \"%s\", and the %s is read from column %d: %s reads column "
               "%d instead, and %s confirms the choice",
               c->name, field, (int)(chosen - s->column) + 1, instead, (int)(c - s->column) + 1,
               confirm);
}

bool doubts_rivals_check(const struct doubts *d, const struct survey_column *c)
{
    bool is_found = false;

    SURVEY_EACH (chosen, &d->plan->survey) {
        const char *field = chosen == d->time ? "timestamp" : doubts_field(d, chosen);

        if (*field == '\0' || doubts_is_said(d, chosen) || !is_rival(d, c, chosen))
            continue;
        is_found = true;
        if (strcmp(c->name, chosen->name) == 0)
            namesakes_say(d, c, chosen, field);
        else
            doubts_say(
                d,
                "the %s is read from \"%s\", but \"%s\" may have it, too: %s reads that column "
                "instead, and %s confirms the choice",
                field, chosen->name, c->name, MAP(c, field), CONFIRM(d, c));
    }
    return is_found;
}
