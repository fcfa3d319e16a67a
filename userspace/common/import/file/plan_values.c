/*
 * plan_values.c - derives the options that the values of a plan's columns settle: how its times and
 * its numbers are spelled.
 */
#include <stdlib.h>
#include <string.h>

#include "import/csv/csv_header.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/file/plan.h"

static void order_find(struct plan *p, const struct survey_column *c)
{
    const unsigned order = c->kinds & (SURVEY_DAY_FIRST | SURVEY_MONTH_FIRST);
    const bool may_begin_with_year = c->changes[1] > c->changes[0]; /* 24-Mar-13, 24-Mar-14 */

    if (((c->kinds & SURVEY_NEEDS_ORDER) == 0 && !may_begin_with_year) ||
        p->options.date_order != DATE_ORDER_UNSAID)
        return;
    if (order == SURVEY_DAY_FIRST || order == SURVEY_MONTH_FIRST)
        p->options.date_order =
            order == SURVEY_DAY_FIRST ? DATE_ORDER_DAY_FIRST : DATE_ORDER_MONTH_FIRST;
    else if ((c->kinds & SURVEY_SHORT_YEAR) != 0 || may_begin_with_year)
        plan_need(
            p,
            "\"%s\" may begin with the day, the month or the year: --date-order dmy, mdy or ymd "
            "says which",
            c->first);
    else
        plan_need(p,
                  "\"%s\" may begin with the day or the month: --date-order dmy or mdy says which",
                  c->first);
}

static void zone_need(struct plan *p, const char *time)
{
    char advice[LOCAL_ADVICE_BYTES];

    if (local_zone_advice(time, strlen(time), advice))
        plan_need(p, "\"%s\" %s", time, advice);
    else
        plan_need(p,
                  "\"%s\" has no time zone: --time-zone names it (UTC, America/New_York, +03:00)",
                  time);
}

/* Refuses times of day that no option can mend, and returns true then. Beside a date, a first time
 * that is only an exception is left to be a bad line. */
static bool broken_clock_need(struct plan *p, const struct survey_column *time, bool lacks_date)
{
    const char *colon = strchr(time->first, ':');

    if (colon == NULL || (time->first_kinds & SURVEY_CLOCK) == 0)
        return false;
    const bool is_cut = strlen(colon) == strlen(":07.5") && colon[3] == '.';

    if (is_cut && (lacks_date || time->longest <= strlen("30:07.5")))
        plan_need(p, "\"%s\" is a time whose %s a spreadsheet has dropped: send the original file",
                  time->first, lacks_date ? "date and hour" : "hour");
    else if (time->hours == 0 && atoi(time->first) > 24)
        plan_need(p, "\"%s\" in the column \"%s\" is no time of day: write it like 09:30:00",
                  time->first, time->name);
    else
        return false;
    return true;
}

/* Says how times without a date get one. Returns false if no option can mend them. */
static bool date_need(struct plan *p, const struct survey_column *time)
{
    const int place = survey_find(&p->survey, "date");
    const struct survey_column *dates = place >= 0 ? &p->survey.column[place] : NULL;
    const bool is_number = time->looks != NUMBER_NONE,
               is_serial_date = (time->first_kinds & SURVEY_SERIAL) != 0;

    if (is_number && !is_serial_date && column_name_has(time->name, " date datetime ")) {
        plan_need(p,
                  "\"%s\" in the column \"%s\" cannot be read as a date: write it like 2026-12-21, "
                  "or give --time-unit if it counts from 1970",
                  time->first, time->name);
        return false;
    }
    if (dates != NULL && (dates->first_kinds & SURVEY_TIMES) != 0)
        plan_need(
            p,
            "\"%s\" has no date, and \"%s\" has more than dates: cut that column to YYYY-MM-DD in "
            "the file, or give --date if all rows are of one day",
            time->first, dates->name);
    else if (dates != NULL && dates != time && dates->longest > 0)
        plan_need(p,
                  "\"%s\" in the column \"%s\" is not read as a date: write it like 2026-12-21, or "
                  "give --date if all rows are of one day",
                  dates->first, dates->name);
    else
        plan_need(p, "\"%s\" has no date: --date YYYY-MM-DD gives it%s%s", time->first,
                  is_number ? ", and --time-unit its unit if it counts from midnight" : "",
                  is_serial_date ? "; or --date-order serial says that it is a spreadsheet's date"
                                 : "");
    return true;
}

void plan_times_settle(struct plan *p)
{
    const struct survey_column *time = plan_column(p, "timestamp"), *day = plan_column(p, "day");
    const struct survey_column *c = day != NULL ? day : time;
    struct table_options *o = &p->options;

    if (c == NULL) {
        if (!p->has_now)
            plan_need(p, "no column has a usual name for a time: --map COLUMN=timestamp names one");
        return;
    }
    if (c->looks != NUMBER_NONE && strstr(c->first, "E+") != NULL &&
        (c->first_kinds & SURVEY_EPOCH) == 0) {
        plan_need(p, "\"%s\" is a time whose end a spreadsheet has dropped: send the original file",
                  c->first);
        return;
    }
    order_find(p, c);
    if (plan_is_serial(c) && o->date_order == DATE_ORDER_UNSAID && o->date == NULL)
        o->date_order = DATE_ORDER_SERIAL;
    if (time != NULL && (time->first_kinds & SURVEY_EPOCH) != 0 && !o->has_time_unit)
        p->unit = time->unit;
    o->has_padded_counts = time != NULL && survey_has_padded_counts(time);
    const bool lacks_date = time != NULL && time->longest > 0 && day == NULL && o->date == NULL &&
                            o->date_order != DATE_ORDER_SERIAL &&
                            ((time->first_kinds & SURVEY_CLOCK) != 0 ||
                             ((time->first_kinds & SURVEY_TIMES) == 0 &&
                              time->looks != NUMBER_NONE && !o->has_time_unit));

    if ((time != NULL && broken_clock_need(p, time, lacks_date)) ||
        (lacks_date && !date_need(p, time)))
        return;
    if ((o->time_zone == NULL && o->day_is_time) || local_name_has_utc(c->name) ||
        (time != NULL && local_name_has_utc(time->name)))
        o->time_zone = "UTC";
    if (o->time_zone == NULL &&
        (day != NULL || o->date != NULL || o->date_order == DATE_ORDER_SERIAL || lacks_date ||
         (time->first_kinds & (SURVEY_LOCAL | SURVEY_CLOCK)) != 0))
        zone_need(p, time->first);
}

bool plan_is_amount(const char *field)
{
    const struct form_field *f = csv_name_find(field);

    return f != NULL && (f->kind == FORM_SINT64 || form_is_size(f));
}

bool plan_is_size(const char *field)
{
    return plan_is_amount(field) && form_is_size(csv_name_find(field));
}

/* Between commas, 1.234 has a decimal point. Other separators are how tables with decimal commas
 * are saved. Returns false if the user has said the style. */
static bool style_begin(struct plan *p, const struct layout *l, unsigned looks)
{
    struct number_style *s = &p->options.numbers;
    const unsigned marks = looks & (NUMBER_POINT | NUMBER_COMMA);

    if (s->on)
        return false;
    s->on = true;
    s->doubts_point = l->kind == LAYOUT_TABLE && (l->separator == ';' || l->separator == '\t');
    s->mark = p->options.decimal_comma || marks == NUMBER_COMMA ? ','
              : marks == NUMBER_POINT                           ? '.'
                                                                : '\0';
    return !p->options.decimal_comma;
}

void plan_numbers_settle(struct plan *p, const struct layout *l)
{
    const struct survey_column *doubt = NULL;
    struct number_style *s = &p->options.numbers;
    unsigned looks = 0, of_prices = 0;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        if (!plan_is_amount(p->field[i]))
            continue;
        of_prices |= plan_is_size(p->field[i]) ? 0 : p->survey.column[i].looks;
        looks |= p->survey.column[i].looks;
        doubt = doubt == NULL && p->survey.column[i].doubt[0] ? &p->survey.column[i] : doubt;
    }
    if (!style_begin(p, l, looks) || s->mark != '\0')
        return;
    /* Many programs write tabs, and prices with three decimals. */
    s->doubts_point &= l->separator == ';' || (of_prices & NUMBER_MAY_POINT) == 0;
    if ((looks & NUMBER_POINT) != 0)
        plan_need(p, "it has numbers with a decimal point and others with a decimal "
                     "comma: " NUMBER_STYLE_ADVICE);
    else if (doubt != NULL && ((looks & NUMBER_MAY_COMMA) != 0 || s->doubts_point))
        plan_need(p, "\"%s\" in the column \"%s\" is ambiguous: " NUMBER_STYLE_ADVICE, doubt->doubt,
                  doubt->name);
}

/* Beside sales with positive sizes, a negative one rather takes a sale back. */
void plan_signs_settle(struct plan *p, struct layout *l)
{
    const struct survey_column *size = plan_column(p, "size"), *side = plan_column(p, "aggressor");
    char text[SURVEY_VALUE_BYTES];
    unsigned negative = 0, positive = 0;
    struct survey_walk w;

    if (p->options.signed_sizes || size == NULL || side == NULL)
        return;
    for (survey_walk_init(&w, &p->survey, l); positive == 0 && survey_walk_next(&w);) {
        survey_walk_text(&w, side, text);
        if (!table_side_is_sale(text))
            continue;
        survey_walk_text(&w, size, text);
        const double value = number_roughly(p->options.numbers, text, strlen(text));

        negative += value < 0;
        positive += value > 0;
    }
    survey_walk_fini(&w);
    p->options.signed_sizes = negative > 0 && positive == 0;
}

/* Only the mapping knows which columns are numbers, and "12,37" may be a list of conditions. So
 * with signs of both styles, the first number that shows one decides. A table that still has its
 * vendor's separator was not saved by a spreadsheet. */
void plan_numbers_for_mapping(struct plan *p, const struct layout *l, char separator)
{
    struct number_style *s = &p->options.numbers;
    unsigned looks = 0, kinds = 0;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        looks |= p->survey.column[i].looks;
        kinds |= p->survey.column[i].kinds;
    }
    if (!style_begin(p, l, (looks & NUMBER_COMMA) != 0 ? 0 : looks))
        return;
    s->doubts_point &= l->separator != separator || (looks & NUMBER_COMMA) != 0;
    if ((looks & (NUMBER_POINT | NUMBER_COMMA)) == NUMBER_COMMA && l->separator != ',')
        s->mark = ',';
    s->on = s->mark != '.' || (kinds & SURVEY_ADORNED) != 0;
}
