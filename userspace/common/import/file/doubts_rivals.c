/*
 * doubts_rivals.c - finds unused columns that fit a field as well as the chosen column does.
 */
#include <math.h>
#include <string.h>

#include "import/file/doubts_private.h"

/* Compares without signs, and allows for rounding and fees. */
static bool is_near(double a, double b) { return fabs(fabs(a) - fabs(b)) < 0.01 * fabs(b); }

/* Of the first records, how many could show a relation between two columns, and how many do. */
struct fits {
    unsigned all, fitting;
};

static bool is_likely(struct fits f) { return 4 * f.fitting > 3 * f.all; }

/* Does `total` grow by `parts` within each symbol? A file may have its newest row first. */
static struct fits totals_count(const struct doubts *d, const struct survey_column *total,
                                const struct survey_column *parts)
{
    struct fits f = { 0 };

    for (unsigned i = 1; i < SURVEY_NUMBERS_MAX; i++) {
        const int k = doubts_record_before(d, i);
        const double step =
            k >= 0 ? doubts_number(d, total, i) - doubts_number(d, total, (unsigned)k) : 0;

        f.all += step != 0;
        f.fitting +=
            step != 0 && fabs(fabs(step) - doubts_number(d, parts, step > 0 ? i : (unsigned)k)) <
                             1e-6 * fabs(step);
    }
    return f;
}

/* Is `money` what was paid for the quantity? At a price near 1, nothing tells them apart. */
static struct fits worths_count(const struct doubts *d, const struct survey_column *money,
                                const struct survey_column *quantity)
{
    struct fits f = { 0 };

    for (unsigned i = 0; d->price != NULL && i < SURVEY_NUMBERS_MAX; i++) {
        const double price = doubts_number(d, d->price, i), paid = doubts_number(d, money, i);

        f.all += paid != 0;
        f.fitting += !is_near(price, 1) && is_near(price * doubts_number(d, quantity, i), paid);
    }
    return f;
}

/* Is the column what was paid for the size, or a running total? */
static bool follows_from_size(const struct doubts *d, const struct survey_column *c,
                              const struct survey_column *size)
{
    const double worth =
        d->price != NULL ? doubts_first_number(d, d->price) * doubts_first_number(d, size) : 0;
    const struct fits totals = totals_count(d, c, size);

    /* A broker's Amount also has fees, multipliers and other currencies in it. */
    return column_name_has(c->name, " amount ") ||
           fabs(doubts_first_number(d, c) - worth) < 0.02 * worth ||
           (totals.all > 1 && is_likely(totals)) || doubts_runs_like_total(d, c);
}

/* Is the chosen size the column's worth, its running total, or the order that it has filled? Two
 * rows prove the first two, unless the chosen name can only mean a size. */
static bool may_be_true_size(const struct doubts *d, const struct survey_column *c,
                             const struct survey_column *size)
{
    const char *field = doubts_field(d, size);

    if (c->looks == NUMBER_NONE || c->name[0] == '\0' ||
        (column_name_has(c->name, OTHER_AMOUNT_WORDS) &&
         !column_name_is_plain_size(c->name, field)))
        return false;
    const struct fits totals = totals_count(d, size, c), worths = worths_count(d, size, c);
    const bool is_worth = d->has_bars ? doubts_is_worth_of(d, size, c) : is_likely(worths);
    const bool is_total = c->runs > 1 && is_likely(totals);
    const bool is_vague = d->has_bars || column_name_rank(size->name, field) > COLUMN_RANK_SYNONYM;

    if (is_vague && ((is_worth && c->values > 1 &&
                      (c->runs > 1 || column_name_is_plain_size(c->name, field))) ||
                     (is_total && totals.fitting > 1)))
        doubts_mend(d, c, field, size);
    return is_worth || is_total ||
           (survey_is_among(c->name, " filled executed traded done matched ") &&
            fabs(c->sum) < fabs(size->sum));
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
    const unsigned rank = column_name_rank_loosely(c->name, field)
                              ?: column_name_is_plain_size(c->name, field) ? COLUMN_RANK_SYNONYM
                                                                           : 0;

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
        return c->sum != chosen->sum && !follows_from_size(d, c, chosen);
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
            doubts_say(d,
                       "the %s is read from \"%s\", but %s may have it, too: %s reads that column "
                       "instead, and %s confirms the choice",
                       field, chosen->name, SHOW(c), MAP(c, field), CONFIRM(d, c));
    }
    return is_found;
}
