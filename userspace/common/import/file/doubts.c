/*
 * doubts.c - finds the choices of a settled plan that may be wrong.
 *
 *   doubts_time.c      an unused column has a part of the time
 *   doubts_rivals.c    it fits a field as well as the chosen column does
 *   doubts_empty.c     it has a price or a size that the events lack
 *   doubts_rows.c      it changes what a row means
 *   doubts_bars.c      bars may be stamped at their end, count money, or be ticks
 *   doubts_spelling.c  the values of a chosen column have a second reading
 *   doubts_zone.c      the file names another zone than --time-zone
 *   doubts_unit.c      it gives prices or sizes a unit
 *   doubts_quotes.c    the columns of quotes are in another order than their names
 *   doubts_order.c     the times go back and forth in a way that shows a misreading
 *   doubts_prices.c    signs give a direction, or bars are snapshots of a day
 *   doubts_ids.c       one trade has two rows
 *   doubts_symbol.c    the symbol may be another column, or only a part of the instrument
 *   doubts_strays.c    a JSON record has a key that the first records lack
 *
 * Where the file's own values settle a doubt, its check mends the plan. Any other doubt stops the
 * load. Its sentence shows a value, and names the option for each plausible reading.
 */
#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/format_rest.h"
#include "base/utf8.h"
#include "import/csv/csv_header.h"
#include "import/file/doubts_private.h"

void doubts_say(const struct doubts *d, const char *format, ...)
{
    char sentence[4 * PLAN_OPTION_BYTES];

    FORMAT_REST(sentence, sizeof sentence, format);
    utf8_make_plain(sentence);
    if (d->on_doubt != NULL)
        d->on_doubt(d->arg, sentence);
}

const char *doubts_column_put(char ret[PLAN_OPTION_BYTES], const struct survey_column *c)
{
    snprintf(ret, PLAN_OPTION_BYTES, "\"%s\" (as in \"%s\")", c->name,
             c->odd[0] != '\0' ? c->odd
             : c->values > 0   ? c->first
             : c->has_true     ? "true"
                               : "");
    return ret;
}

void doubts_mend(const struct doubts *d, const struct survey_column *c, const char *field,
                 const struct survey_column *displaced)
{
    const struct survey_column *first = d->plan->survey.column;

    if (d->mended == NULL)
        return;
    d->mended[c - first] = field;
    if (displaced != NULL) /* a time would be taken again beside a day */
        d->mended[displaced - first] = displaced == d->time || displaced == d->day
                                           ? PLAN_LEFT_OUT
                                           : d->plan->attribute[displaced - first];
}

/* Only the reader of tables joins columns. */
void doubts_part_mend(const struct doubts *d, const struct survey_column *c, enum table_part part)
{
    const unsigned i = (unsigned)(c - d->plan->survey.column);

    if (d->mended == NULL || d->layout->kind != LAYOUT_TABLE ||
        d->mended_options->part_column[part] > 0)
        return;
    d->mended[i] = d->plan->attribute[i];
    d->mended_options->part_column[part] = i + 1;
}

int doubts_record_before(const struct doubts *d, unsigned record)
{
    int k = (int)record - 1;

    while (k >= 0 && d->symbol != NULL &&
           d->symbol->record_digest[k] != d->symbol->record_digest[record])
        k--;
    return record < d->plan->survey.records ? k : -1;
}

const char *doubts_field(const struct doubts *d, const struct survey_column *c)
{
    return d->field[c - d->plan->survey.column];
}

const struct survey_column *doubts_column(const struct doubts *d, const char *field)
{
    for (unsigned i = 0; i < d->plan->survey.columns; i++) {
        if (strcmp(d->field[i], field) == 0)
            return &d->plan->survey.column[i];
    }
    return NULL;
}

bool doubts_is_symbol_part(const struct doubts *d, const struct survey_column *c)
{
    const struct survey *survey = &d->plan->survey;

    for (unsigned i = 0; i < d->given->symbol_parts; i++) {
        if (survey_find(survey, d->given->symbol_part[i]) == c - survey->column)
            return true;
    }
    return false;
}

bool doubts_is_said(const struct doubts *d, const struct survey_column *c)
{
    const struct survey *survey = &d->plan->survey;
    char name[SURVEY_NAME_BYTES];

    for (const struct table_map *m = d->given->map; m < d->given->map + d->given->maps; m++) {
        snprintf(name, sizeof name, "%.*s", (int)m->column_bytes, m->column);
        if (survey_find(survey, name) == c - survey->column)
            return true;
    }
    for (unsigned i = 0; i < d->given->onlys; i++) {
        if (survey_find(survey, d->given->only[i].column) == c - survey->column &&
            *doubts_field(d, c) == '\0')
            return true;
    }
    const char *mended = d->mended == NULL ? d->plan->mended[c - survey->column] : NULL;

    return doubts_is_symbol_part(d, c) ||
           (mended != NULL && (mended == d->plan->attribute[c - survey->column] ||
                               strcmp(mended, PLAN_LEFT_OUT) == 0)) ||
           (d->given->columns != NULL && strncasecmp(c->name, "attributes.", 11) == 0);
}

bool doubts_is_confirmed(const struct doubts *d, const struct survey_column *c)
{
    return doubts_is_said(d, c) && (column_name_is_known(c->name) || c->name[0] == '\0');
}

bool doubts_is_left_out(const struct table_options *given, const char *key)
{
    char name[SURVEY_NAME_BYTES];

    for (const struct table_map *m = given->map; m < given->map + given->maps; m++) {
        snprintf(name, sizeof name, "%.*s", (int)m->column_bytes, m->column);
        if (strcmp(m->field, PLAN_LEFT_OUT) == 0 && csv_name_is(name, key))
            return true;
    }
    return false;
}

double doubts_first_number(const struct doubts *d, const struct survey_column *c)
{
    return number_roughly(d->plan->options.numbers, c->first, strlen(c->first));
}

/* The survey has noted the number before the plan chose the decimal mark. */
double doubts_number(const struct doubts *d, const struct survey_column *c, unsigned record)
{
    const double number = c->record_number[record];

    if (d->plan->options.numbers.mark != ',')
        return number;
    return c->record_look[record] == NUMBER_MAY_POINT   ? number * 1000
           : c->record_look[record] == NUMBER_MAY_COMMA ? number / 1000
                                                        : number;
}

static void unused_check(const struct doubts *d, const struct survey_column *c)
{
    const char *confirm = CONFIRM(d, c);
    const bool is_explained = doubts_zone_check(d, c, confirm) ||
                              doubts_unit_check(d, c, confirm) || doubts_time_check(d, c) ||
                              doubts_rivals_check(d, c);

    if (!is_explained)
        doubts_empty_check(d, c);
    doubts_rows_check(d, c);
}

static void chosen_check(const struct doubts *d, const struct survey_column *c)
{
    doubts_spelling_check(d, c);
    doubts_zone_name_check(d, c);
    doubts_unit_name_check(d, c);
}

static void outer_check(const struct doubts *d)
{
    const struct survey_outer *o = &d->plan->survey.outer;

    for (const struct survey_column *c = o->member; c < o->member + o->members; c++) {
        if ((c->kinds & SURVEY_SET) == 0 || doubts_is_left_out(d->given, c->name))
            continue;
        if (!doubts_zone_check(d, c, MAP(c, PLAN_LEFT_OUT)))
            doubts_unit_check(d, c, MAP(c, PLAN_LEFT_OUT));
    }
}

static void columns_find(struct doubts *d)
{
    const struct plan *p = d->plan;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        const bool is_attribute = strncasecmp(p->field[i], "attributes.", 11) == 0;

        d->field[i] = is_attribute ? "" : csv_name_field(p->field[i]) ?: "";
    }
    d->time = doubts_column(d, "timestamp_ns");
    d->day = doubts_column(d, "day");
    d->symbol = doubts_column(d, "symbol");
    d->price = doubts_column(d, "price") ?: doubts_column(d, "close");
    d->has_bars = doubts_column(d, "open") != NULL;
}

static void doubts_find(struct doubts *d)
{
    columns_find(d);
    d->bar_start = doubts_bar_start_find(d);
    SURVEY_EACH (c, &d->plan->survey) {
        if (*doubts_field(d, c) != '\0')
            chosen_check(d, c);
        else if ((c->kinds & SURVEY_SET) != 0 && !doubts_is_said(d, c) && c != d->bar_start)
            unused_check(d, c);
        else if (c->has_true && !doubts_is_said(d, c))
            doubts_rows_check(d, c);
    }
    outer_check(d);
    doubts_symbol_check(d);
    doubts_quotes_check(d);
    doubts_bars_check(d);
    doubts_numbers_check(d);
    doubts_order_check(d);
    doubts_prices_check(d);
    doubts_ids_check(d);
}

void plan_row_add(struct plan *p, const struct plan_row *row, plan_doubt_fn on_doubt, void *arg)
{
    struct plan_last *last = &p->order.last[row->series % PLAN_ORDER_SLOTS];
    const uint64_t ns = row->fields->ns;

    if (last->series != row->series) {
        p->order.series += last->series == 0;
        *last =
            (struct plan_last){ .series = row->series, .first_ns = ns, .latest_ns = ns, .ns = ns };
    }
    doubts_prices_add(&p->prices, last, row);
    if (ns != last->ns)
        doubts_order_add(p, last, row);
    last->ns = ns;
    if (p->trades.columns > 0 && row->fields->type == sluice_v1_EventType_TRADE)
        doubts_ids_add(p, row, on_doubt, arg);
}

void plan_doubts_find(const struct plan *p, const struct layout *l,
                      const struct table_options *given, plan_doubt_fn on_doubt, void *arg)
{
    doubts_find(&(struct doubts){
        .plan = p, .layout = l, .given = given, .on_doubt = on_doubt, .arg = arg });
}

bool plan_mends_find(struct plan *p, const struct layout *l, struct table_options *options)
{
    const struct table_options given = *options;
    bool has_any = false;

    doubts_find(&(struct doubts){
        .plan = p, .layout = l, .given = &given, .mended = p->mended, .mended_options = options });
    for (unsigned i = 0; i < p->survey.columns; i++) {
        has_any |= p->mended[i] != NULL;
        for (unsigned k = 0; k < i && p->mended[i] != NULL && p->mended[i] != p->attribute[i];
             k++) {
            if (p->mended[k] == NULL || strcmp(p->mended[k], p->mended[i]) != 0)
                continue;
            memset(p->mended, 0, sizeof p->mended); /* two columns for one field prove nothing */
            return false;
        }
    }
    return has_any;
}

bool plan_is_said(const struct plan *p, const struct table_options *given,
                  const struct survey_column *c)
{
    struct doubts d = { .plan = p, .given = given };

    columns_find(&d);
    return doubts_is_said(&d, c);
}

double plan_price_floor(const struct plan *p, const struct table_options *given)
{
    struct doubts d = { .plan = p, .given = given };
    double lowest = 0;

    columns_find(&d);
    const struct survey_column *c = doubts_column(&d, "price");

    if (c == NULL || doubts_is_said(&d, c) || c->lowest < -1)
        return 0;
    for (unsigned i = 0; i < SURVEY_NUMBERS_MAX; i++) {
        const double price = doubts_number(&d, c, i);
        const int k = doubts_record_before(&d, i);
        const double before = k >= 0 ? doubts_number(&d, c, (unsigned)k) : 0;

        if (price == 0 || price == -1)
            continue;
        /* Spreads and power are negative, or move by a quarter from one trade to the next. */
        if (price < 0 || (before > 0 && 4 * MIN(price, before) <= 3 * MAX(price, before)))
            return 0;
        lowest = lowest > 0 ? MIN(lowest, price) : price;
    }
    return lowest / 10 / (double)decimal_power(p->options.price_decimals);
}

bool plan_is_other_clock(const struct plan *p, const struct table_options *given,
                         const struct survey_column *c)
{
    struct doubts d = { .plan = p, .given = given };

    columns_find(&d);
    const bool has_only_dates =
        d.time != NULL ? (d.time->first_kinds & SURVEY_DAY) != 0 : d.day != NULL;

    return has_only_dates && c->hours != 0 && *doubts_field(&d, c) == '\0' &&
           (doubts_is_said(&d, c) || !doubts_time_check(&d, c));
}
