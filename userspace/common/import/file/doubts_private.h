/*
 * doubts_private.h - what the checks behind plan_doubts_find() share.
 *
 * Each check looks at one column, and reports by doubts_say(). Lists of words are for
 * column_name_has().
 */
#ifndef SLUICE_IMPORT_FILE_DOUBTS_PRIVATE_H
#define SLUICE_IMPORT_FILE_DOUBTS_PRIVATE_H

#include "import/file/column_names.h"
#include "import/file/plan.h"

#define SYMBOL_PART_WORDS                                                                          \
    " suffix sfx class series expiry expiration exp exdate maturity tenor strike right put cp "
#define OTHER_AMOUNT_WORDS                                                                         \
    " id no number seq sequence count trades fee fees commission multiplier rate index unnamed "

struct doubts {
    const struct plan *plan;
    const struct layout *layout;
    const struct table_options *given;
    plan_doubt_fn on_doubt; /* NULL: the checks only return their results */
    void *arg;
    /* Only while plan_mends_find() runs: plan.mended, and the options for the next plan. */
    const char **mended;
    struct table_options *mended_options;
    /* Each column's field as event.proto names it, or "" if it is an attribute or left out. */
    const char *field[CSV_COLUMNS_MAX];
    const struct survey_column *time, *day, *symbol; /* NULL: there is none */
    const struct survey_column *price;               /* of a trade, or a bar's close; or NULL */
    const struct survey_column *bar_start; /* an unused one with the beginning of bars, or NULL */
    bool has_bars;
};

/* doubts.c */
void doubts_say(const struct doubts *d, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Writes the column's name and one of its values, both in quotes, and returns ret. */
const char *doubts_column_put(char ret[PLAN_OPTION_BYTES], const struct survey_column *c);
#define SHOW(c)       doubts_column_put((char[PLAN_OPTION_BYTES]){ "" }, c)
#define MAP(c, field) plan_map_put((char[PLAN_OPTION_BYTES]){ "" }, (c)->name, field)
/* The option that repeats the plan's choice for a column, and so changes no event. */
#define CONFIRM(d, c) MAP(c, (d)->plan->field[(c) - (d)->plan->survey.column])
/* The same for a column that has a field, and may have needed --map to get it. */
#define CONFIRM_CHOSEN(d, c)                                                                       \
    (doubts_is_said(d, c) ? "--format and the mapping that --dry-run prints" : CONFIRM(d, c))

/* The values prove that the column is this field, in place of `displaced` unless that is NULL; or
 * that it completes another column. A check still says its doubt, in case that it is too late. */
void doubts_mend(const struct doubts *d, const struct survey_column *c, const char *field,
                 const struct survey_column *displaced);
void doubts_part_mend(const struct doubts *d, const struct survey_column *c, enum table_part part);

/* Returns the last of the first records before this one that has its symbol, or -1. */
int doubts_record_before(const struct doubts *d, unsigned record);
const char *doubts_field(const struct doubts *d, const struct survey_column *c);
/* Returns the column that is this field, or NULL. */
const struct survey_column *doubts_column(const struct doubts *d, const char *field);
/* Does --add-to-symbol name the column? */
bool doubts_is_symbol_part(const struct doubts *d, const struct survey_column *c);
/* Has the user said what the column is? */
bool doubts_is_said(const struct doubts *d, const struct survey_column *c);
/* Has the user confirmed how its values are read? A column with an unknown name needs --map to be
 * read at all, so that confirms nothing. */
bool doubts_is_confirmed(const struct doubts *d, const struct survey_column *c);
/* Does --map leave out this JSON key, which is no column? */
bool doubts_is_left_out(const struct table_options *given, const char *key);
double doubts_first_number(const struct doubts *d, const struct survey_column *c);
/* Returns the number in one of the first SURVEY_NUMBERS_MAX records, or 0. */
double doubts_number(const struct doubts *d, const struct survey_column *c, unsigned record);

/* For an unused column. The first two return true if they have reported a doubt. */
bool doubts_time_check(const struct doubts *d, const struct survey_column *c);
bool doubts_rivals_check(const struct doubts *d, const struct survey_column *c);
void doubts_empty_check(const struct doubts *d, const struct survey_column *c);
void doubts_rows_check(const struct doubts *d, const struct survey_column *c);
/* For an unused column, or a member of the object around a list. `confirm` is the option that
 * settles the doubt. They return true if the column needs no other check. */
bool doubts_zone_check(const struct doubts *d, const struct survey_column *c, const char *confirm);
bool doubts_unit_check(const struct doubts *d, const struct survey_column *c, const char *confirm);
/* For a column that has a field. */
void doubts_zone_name_check(const struct doubts *d, const struct survey_column *c);
void doubts_unit_name_check(const struct doubts *d, const struct survey_column *c);
void doubts_spelling_check(const struct doubts *d, const struct survey_column *c);
void doubts_symbol_check(const struct doubts *d);
void doubts_order_check(const struct doubts *d);
void doubts_prices_check(const struct doubts *d);
void doubts_ids_check(const struct doubts *d);
/* Do the chosen times seem to be of a 12-hour clock without AM and PM? */
bool doubts_has_short_clock(const struct doubts *d);
/* Does the column move only one way within each symbol, as a running total does? */
bool doubts_runs_like_total(const struct doubts *d, const struct survey_column *c);
/* For all prices and sizes together. */
void doubts_numbers_check(const struct doubts *d);
void doubts_quotes_check(const struct doubts *d);

/* The parts of plan_row_add(). `last` does not have the row's time yet. */
void doubts_order_add(struct plan *p, struct plan_last *last, const struct plan_row *row);
void doubts_prices_add(struct plan_prices *p, struct plan_last *last, const struct plan_row *row);
void doubts_ids_add(struct plan *p, const struct plan_row *row, plan_doubt_fn on_doubt, void *arg);

/* doubts_bars.c */
const struct survey_column *doubts_bar_start_find(const struct doubts *d);
/* Is the volume of most bars what was paid for the quantity in the column c? */
bool doubts_is_worth_of(const struct doubts *d, const struct survey_column *volume,
                        const struct survey_column *c);
/* Read as a quantity, would the volume of most bars be worth more than a column's market cap? */
bool doubts_exceeds_market_cap(const struct doubts *d, const struct survey_column *volume);
void doubts_bars_check(const struct doubts *d);

/* doubts_time.c */
/* Returns the time of the column's first value, in UTC unless it names a zone, or 0. */
uint64_t doubts_first_ns(const struct doubts *d, const struct survey_column *c);
/* Has the unused column other times or days than the chosen one? */
bool doubts_is_rival_time(const struct doubts *d, const struct survey_column *c,
                          const struct survey_column *chosen);
bool doubts_is_rival_day(const struct doubts *d, const struct survey_column *c);
/* Do the chosen times of day, which all get the day of --date, run past midnight? */
bool doubts_passes_midnight(const struct doubts *d);

#endif
