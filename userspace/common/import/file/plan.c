/*
 * plan.c - gives each field its likeliest column.
 */
#include "import/file/plan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/date.h"
#include "base/format_rest.h"
#include "base/text.h"
#include "import/csv/csv_value.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"

#define ATTRIBUTE(member) sizeof(((sluice_v1_Event *)0)->attributes member)
#define COLUMNS_BYTES_MAX 700u /* of an advised --columns, so that its sentence fits plan.error */

void plan_need(struct plan *p, const char *format, ...)
{
    size_t bytes = strlen(p->error);

    if (bytes + 8 > sizeof p->error)
        return;
    bytes = (size_t)(stpcpy(p->error + bytes, bytes > 0 ? "; and " : "") - p->error);
    FORMAT_REST(p->error + bytes, sizeof p->error - bytes, format);
    utf8_make_plain(p->error);
}

static const char *option_put(char ret[PLAN_OPTION_BYTES], const char *option, const char *column,
                              const char *field)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.=,";
    char word[2 * SURVEY_NAME_BYTES + 12];

    snprintf(word, sizeof word, "%s=%s", column, field);
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    char *to = stpcpy(stpcpy(ret, option), quote);

    for (const char *at = word; *at != '\0'; at++)
        to = *at == '\'' ? stpcpy(to, "'\\''") : mempcpy(to, at, 1);
    strcpy(to, quote);
    return ret;
}

const char *plan_map_put(char ret[PLAN_OPTION_BYTES], const char *column, const char *field)
{
    return option_put(ret, "--map ", column, field);
}

const char *plan_only_put(char ret[PLAN_OPTION_BYTES], const char *column, const char *values)
{
    return option_put(ret, "--only ", column, values);
}

const char *plan_columns_put(char ret[PLAN_OPTION_BYTES], const struct survey *s,
                             const char *before, const struct survey_column *renamed,
                             const char *new_name)
{
    char *to = stpcpy(stpcpy(ret, "--columns '"), before);

    SURVEY_EACH (c, s) {
        const char *name = c == renamed ? new_name : c->name;

        if (strpbrk(name, ",'\"") != NULL || (size_t)(to - ret) + strlen(name) > COLUMNS_BYTES_MAX)
            return strcpy(ret, "--columns A,B,...");
        to = stpcpy(stpcpy(to, name), c + 1 < s->column + s->columns ? "," : "'");
    }
    return ret;
}

/* --- columns -------------------------------------------------------------------------------- */

static bool is_field(const char *name, const char *field)
{
    const char *own = name != NULL ? csv_name_field(name) : NULL;
    const char *other = own != NULL ? csv_name_field(field) : NULL;

    return other != NULL && strcmp(own, other) == 0;
}

const struct survey_column *plan_column(const struct plan *p, const char *field)
{
    for (unsigned i = 0; csv_name_field(field) != NULL && i < p->survey.columns; i++) {
        if (is_field(p->field[i], field))
            return &p->survey.column[i];
    }
    return NULL;
}

/* Under a name such as Time, the same numbers may be seconds since midnight. */
bool plan_is_serial(const struct survey_column *c)
{
    return (c->first_kinds & SURVEY_SERIAL) != 0 && strcasestr(c->name, "date") != NULL;
}

/* Beside --date and --time-unit, eight digits that are no date count from midnight, as 14400000
 * does for 04:00. */
static bool is_count_of_eight_digits(const struct plan *p, const struct survey_column *c)
{
    int32_t day;
    bool needs_order;

    return p->options.date != NULL && p->options.has_time_unit && c->looks == NUMBER_WHOLE &&
           (local_day_read(DATE_ORDER_UNSAID, c->first, strlen(c->first), &day, &needs_order) ==
                0 ||
            day < 0 || day >= date_to_days(2100, 1, 1));
}

static bool values_fit(const struct plan *p, const struct survey_column *c, const char *field)
{
    const bool is_day = ((c->first_kinds & SURVEY_DAY) != 0 && !is_count_of_eight_digits(p, c)) ||
                        (plan_is_serial(c) && (c->kinds & SURVEY_FRACTION) == 0);

    if (strcmp(field, "day") == 0)
        return is_day;
    if (strcmp(field, "timestamp") == 0)
        return !is_day;
    if (strcmp(field, "aggressor") == 0)
        return (c->kinds & SURVEY_SIDE) != 0;
    return (c->kinds & SURVEY_NESTED) == 0;
}

static unsigned rank_of(const struct plan *p, unsigned i, const char *field)
{
    const struct survey_column *c = &p->survey.column[i];
    /* A date alone is a day under any name for a time, and pandas leaves its index without one. */
    const bool is_time = strcmp(field, "timestamp") == 0 || strcmp(field, "day") == 0;
    unsigned rank = column_name_rank(c->name, field);

    if (rank == 0 && is_time)
        rank = i == 0 && c->name[0] == '\0' && (c->first_kinds & (SURVEY_TIMES | SURVEY_DAY)) != 0
                   ? 9
                   : 2 * column_name_rank(c->name, "timestamp");
    return p->field[i] == NULL && values_fit(p, c, field) ? rank : 0;
}

/* Returns the likeliest free column, or -1. */
static int column_find(const struct plan *p, const char *field, int *ret_equal)
{
    unsigned best_rank = UINT32_MAX;
    int best = -1;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        const unsigned rank = rank_of(p, i, field);

        if (rank == 0 || rank > best_rank)
            continue;
        *ret_equal = rank == best_rank ? (int)i : -1;
        best = rank == best_rank ? best : (int)i;
        best_rank = rank;
    }
    return best;
}

static bool may_have(const struct plan *p, const char *field)
{
    int equal;

    return plan_column(p, field) != NULL || column_find(p, field, &equal) >= 0;
}

static void namesakes_need(struct plan *p, const char *name)
{
    plan_need(p, "two columns are called \"%s\": --columns A,B,... gives all columns other names",
              name);
}

static void field_assign(struct plan *p, const char *field)
{
    int equal = -1;
    const int i = plan_column(p, field) == NULL ? column_find(p, field, &equal) : -1;

    if (i < 0 || csv_name_field(field) == NULL)
        return;
    p->field[i] = field;
    if (equal >= 0 && strcmp(p->survey.column[i].name, p->survey.column[equal].name) == 0)
        namesakes_need(p, p->survey.column[i].name);
    else if (equal >= 0)
        plan_need(p, "\"%s\" and \"%s\" may both be the %s: --map COLUMN=%s says which",
                  p->survey.column[i].name, p->survey.column[equal].name, field, field);
}

/* A time that is a date alone is a day, and then needs no zone. But with a zone, 2024-01-02 is a
 * time by itself, and beside a day, eight digits may count from midnight. */
static const char *field_of_map(const struct plan *p, const struct survey_column *c,
                                const char *field)
{
    const struct table_options *o = &p->options;
    const bool is_time =
        c->looks == NUMBER_NONE ? o->time_zone != NULL : o->has_time_unit || o->date;

    return is_field(field, "timestamp") && (c->first_kinds & SURVEY_DAY) != 0 && !is_time ? "day"
                                                                                          : field;
}

/* May the JSON have a key that is no column? It may be in a later record, or around the list. */
static bool may_have_key(const struct plan *p, const struct layout *l, const char *key)
{
    for (unsigned i = 0; i < p->survey.outer.members; i++) {
        if (csv_name_is(p->survey.outer.member[i].name, key))
            return true;
    }
    return l->kind == LAYOUT_JSON && !l->is_all;
}

static bool has_namesake(const struct survey *s, const struct survey_column *c)
{
    SURVEY_EACH (other, s) {
        if (other != c && c->name[0] != '\0' && strcmp(other->name, c->name) == 0)
            return true;
    }
    return false;
}

static void maps_take(struct plan *p, const struct layout *l)
{
    for (unsigned m = 0; m < p->options.maps; m++) {
        struct table_map *map = &p->options.map[m];
        char name[SURVEY_NAME_BYTES];

        snprintf(name, sizeof name, "%.*s", (int)map->column_bytes, map->column);
        const int found = survey_find(&p->survey, name);

        if (found < 0 && !(strcmp(map->field, PLAN_LEFT_OUT) == 0 && may_have_key(p, l, name)))
            plan_need(p, "there is no column \"%s\", which --map names", name);
        if (found >= 0 && l->kind == LAYOUT_TABLE && strcmp(map->field, PLAN_LEFT_OUT) != 0 &&
            has_namesake(&p->survey, &p->survey.column[found]))
            namesakes_need(p, name);
        if (strcmp(map->field, PLAN_LEFT_OUT) != 0 && csv_name_field(map->field) == NULL)
            plan_need(p, "\"%.60s\", which --map names, is no field of an event", map->field);
        else if (found >= 0)
            p->field[found] = map->field = field_of_map(p, &p->survey.column[found], map->field);
    }
}

/* Is a value set in a free column whose name may mark the levels of a book? */
static bool has_level_flag(const struct plan *p)
{
    SURVEY_EACH (c, &p->survey) {
        if (p->field[c - p->survey.column] == NULL && (c->kinds & SURVEY_SET) != 0 &&
            (strcasestr(c->name, "snapshot") != NULL || strcasestr(c->name, "update") != NULL ||
             strcasestr(c->name, "level") != NULL))
            return true;
    }
    return false;
}

/* The rows of an order book or of a feed of orders have a price and a size, too. */
static bool may_be_book(const struct plan *p)
{
    int equal;
    const int side = column_find(p, "aggressor", &equal);

    return side >= 0 &&
           ((p->survey.column[side].kinds & SURVEY_BOOK_SIDE) != 0 || has_level_flag(p));
}

bool plan_may_mark_cancels(const char *name)
{
    return strcasestr(name, "cancel") != NULL || strcasestr(name, "correction") != NULL ||
           strcasestr(name, "bust") != NULL;
}

/* Returns how many of the first records have a value in the field's column. */
static unsigned values_count(const struct plan *p, const char *field)
{
    int equal;
    const int i = column_find(p, field, &equal);
    const struct survey_column *c = plan_column(p, field) ?: i >= 0 ? &p->survey.column[i] : NULL;

    return c != NULL ? c->values : 0;
}

/* --type gives all rows its type, so those without that type's prices become bad lines. */
static void two_types_need(struct plan *p, bool is_bar)
{
    const char *type = p->options.type;
    const unsigned records = p->survey.records, own = values_count(p, is_bar ? "open" : "price");
    const bool are_all_quotes =
        values_count(p, "bid_price") == records || values_count(p, "ask_price") == records;

    if (own == records && are_all_quotes)
        plan_need(
            p, "it has columns of %ss and of quotes: --type %s or --type quote says which to send",
            type, type);
    else
        plan_need(p,
                  "it has columns of %ss and of quotes, and no column says which a row is: add a "
                  "column \"type\" with %s or quote to send all rows, or send one type with --type "
                  "%s%s or --type quote%s, which counts the rows without its prices as bad lines",
                  type, type, type, own == records ? "" : " --skip-bad",
                  are_all_quotes ? "" : " --skip-bad");
}

/* A column "Type" often has something else, such as Buy and Sell. */
static void type_find(struct plan *p)
{
    const bool is_bar = may_have(p, "open") && may_have(p, "high") && may_have(p, "low");
    const bool is_quote = may_have(p, "bid_price") || may_have(p, "ask_price");
    const bool is_trade = may_have(p, "price") && !is_bar;
    int equal, i = column_find(p, "type", &equal);
    const bool is_brokers =
        i >= 0 && (p->survey.column[i].kinds & (SURVEY_SIDE | SURVEY_BOOKING)) != 0;

    if (i >= 0 && !is_brokers &&
        ((p->survey.column[i].kinds & SURVEY_TYPE) != 0 ||
         (p->options.type == NULL && !is_bar && !is_quote && !is_trade)))
        p->field[i] = "type";
    p->options.has_only_quotes =
        may_have(p, "bid_price") && may_have(p, "ask_price") && !is_bar && !is_trade && i < 0;
    if (p->options.type != NULL || plan_column(p, "type") != NULL)
        return;
    p->options.type = is_bar ? "bar" : is_trade ? "trade" : is_quote ? "quote" : "orderbook";
    if (is_bar + is_quote + is_trade > 1)
        two_types_need(p, is_bar);
    else if (is_trade && may_be_book(p))
        plan_need(p, "its rows may be levels of a book, which need a "
                     "mapping: --type trade says that they are trades, and --map COLUMN=maker_side "
                     "that one at the bid is a sale");
    else if (is_bar + is_quote + is_trade == 0 && !may_have(p, "bids") && !may_have(p, "asks")) {
        p->options.type = "trade";
        plan_need(p,
                  "no column has a usual name for a price: --map COLUMN=price names one, and bars "
                  "need such a --map for each of open, high, low and close");
    }
}

static bool type_has(const struct plan *p, const char *field)
{
    const char *own = csv_name_field(field);
    char type[FORM_NAME_BYTES_MAX] = "";

    /* Among trades and quotes, Volume is a trade's size. */
    if (own != NULL && plan_column(p, "type") != NULL && !may_have(p, "open") &&
        form_find(form_detail(sluice_v1_Event_bar_tag), own) != NULL &&
        form_find(form_detail(sluice_v1_Event_trade_tag), own) == NULL)
        return false;
    if (own == NULL || plan_column(p, "type") != NULL || form_find(&form_event, own) != NULL ||
        strcmp(own, "day") == 0 || strncasecmp(own, "attributes.", 11) == 0)
        return own != NULL;
    for (size_t i = 0; i + 1 < sizeof type && p->options.type[i] != '\0'; i++)
        type[i] = (char)(p->options.type[i] | 32);
    const pb_size_t tag = form_detail_tag(type);

    return form_find(tag != 0 ? form_detail(tag) : &form_custom, own) != NULL;
}

/* pandas writes 20240102 as 20240102.0 in a table of floats. Such a column counts as dates only if
 * nothing else gives the rows a day, so that the other files keep their times and ids. */
static void float_dates_mark(struct plan *p)
{
    const struct table_options *o = &p->options;
    bool has_day = o->date != NULL || o->date_order == DATE_ORDER_SERIAL || p->has_now;

    for (unsigned i = 0; i < p->survey.columns; i++)
        has_day |= rank_of(p, i, "day") > 0;
    for (unsigned i = 0; !has_day && i < p->survey.columns; i++) {
        struct survey_column *c = &p->survey.column[i];
        const size_t bytes = local_float_date_bytes(c->first, strlen(c->first));

        if (bytes < strlen(c->first))
            c->first_kinds |= bytes == strlen("20240102") ? SURVEY_DAY : SURVEY_LOCAL;
    }
}

static void time_assign(struct plan *p)
{
    const struct survey_column *time;

    field_assign(p, "timestamp");
    time = plan_column(p, "timestamp");
    if (time == NULL || (time->first_kinds & SURVEY_TIMES) == 0)
        field_assign(p, "day");
    p->options.day_is_time = time == NULL && plan_column(p, "day") != NULL;
}

/* Many venues number each symbol's trades from 1, so an id counts only within a source. */
static void own_names_assign(struct plan *p)
{
    const bool has_source = p->has_source || may_have(p, "source");

    for (unsigned i = 0; i < p->survey.columns; i++) {
        const char *name = p->survey.column[i].name;

        if (p->field[i] != NULL || !type_has(p, name) || plan_column(p, name) != NULL ||
            is_field(name, "type") || is_field(name, "day") || is_field(name, "timestamp"))
            continue;
        if (!is_field(name, "id") || has_source)
            p->field[i] = name;
        else if (type_has(p, "trade_id") && !may_have(p, "trade_id") && !plan_column(p, "type"))
            p->field[i] = "trade_id";
    }
}

static void rest_assign(struct plan *p)
{
    unsigned attributes = 0;

    for (unsigned i = 0; i < p->survey.columns; i++)
        attributes += p->field[i] != NULL && strncasecmp(p->field[i], "attributes.", 11) == 0;
    for (unsigned i = 0; i < p->survey.columns; i++) {
        const struct survey_column *c = &p->survey.column[i];
        bool is_kept = p->options.rest != TABLE_REST_SKIP && c->name[0] != '\0' &&
                       strncmp(c->name, "Unnamed: ", 9) != 0 &&
                       utf8_valid(c->name, strlen(c->name)) &&
                       strlen(c->name) < ATTRIBUTE([0].key) && c->longest < ATTRIBUTE([0].value) &&
                       attributes < ATTRIBUTE() / ATTRIBUTE([0]) && (c->kinds & SURVEY_NESTED) == 0;

        p->is_own &= p->field[i] != NULL && is_field(c->name, p->field[i]);
        if (p->field[i] != NULL)
            continue;
        memcpy(stpcpy(p->attribute[i], "attributes."), c->name, sizeof c->name);
        is_kept = is_kept && plan_column(p, p->attribute[i]) == NULL;
        p->field[i] = is_kept ? p->attribute[i] : PLAN_LEFT_OUT;
        attributes += is_kept;
    }
}

/* The reader takes a column by its own name, and leaves all others out, unless it has a map. */
static void maps_make(struct plan *p)
{
    struct table_options *o = &p->options;
    const unsigned given = o->maps;

    o->rest = TABLE_REST_SKIP;
    for (unsigned i = 0; i < p->survey.columns; i++) {
        const char *name = p->survey.column[i].name;
        bool is_said = p->field[i] == name ||
                       (strcmp(p->field[i], PLAN_LEFT_OUT) == 0 && csv_name_field(name) == NULL);

        for (unsigned m = 0; m < given; m++)
            is_said |= o->map[m].field == p->field[i];
        if (p->field[i] == p->attribute[i] && csv_name_is(name, "action"))
            p->field[i] = PLAN_LEFT_OUT; /* the reader checks it for rows that are no trades */
        else if (!is_said && o->maps < TABLE_MAPS_MAX)
            o->map[o->maps++] = (struct table_map){ .cell = i, .field = p->field[i] };
        else if (!is_said)
            plan_need(p, "too many columns need a --map");
    }
}

static void symbol_check(struct plan *p)
{
    const struct survey_column *symbol = plan_column(p, "symbol");

    if (p->options.symbol != NULL || plan_column(p, "type") != NULL)
        return;
    if (symbol == NULL)
        plan_need(p, "no column has a usual name for the symbol: --symbol NAME gives it, or --map "
                     "COLUMN=symbol names its column");
    else if (symbol->longest == 0)
        plan_need(
            p,
            "the column \"%s\" is empty in the first rows: --symbol NAME gives such rows a symbol",
            symbol->name);
}

static void close_check(struct plan *p)
{
    if (plan_column(p, "open") != NULL && plan_column(p, "close") == NULL &&
        plan_column(p, "type") == NULL && p->survey.records > 0)
        plan_need(p, "no column has a usual name for the close: --map COLUMN=close names one");
}

/* --- the whole ------------------------------------------------------------------------------ */

/* Spares survey_late.c the columns in which no later value can raise a doubt. */
static void shapes_limit(struct plan *p)
{
    for (unsigned i = 0; i < p->survey.columns; i++) {
        struct survey_column *c = &p->survey.column[i];
        const bool is_decimal =
            (c->kinds & SURVEY_NO_32NDS) != 0 && p->options.numbers.mark != '\0';

        c->ignores_shapes =
            survey_is_among(p->field[i],
                            " type source symbol venue conditions sequence currency ") ||
            (is_decimal && plan_is_amount(p->field[i]) && !plan_is_size(p->field[i]) &&
             !is_field(p->field[i], "open"));
    }
}

/* Tells the survey how times without a day of their own are read. As in csv_time.c, numbers are
 * counts if the user has named a unit, unless the first one is too high for that. */
static void clock_reading_choose(struct plan *p)
{
    const struct survey_column *time = plan_column(p, "timestamp");
    const bool has_given_day = p->options.date != NULL && plan_column(p, "day") == NULL;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        struct survey_column *c = &p->survey.column[i];
        const bool is_count = p->options.has_time_unit && c->hours == 0 &&
                              survey_number_clock_s(c->first, strlen(c->first), p->unit) >= 0;

        c->is_on_given_day = c == time && has_given_day;
        c->reading = is_count ? p->unit : SURVEY_READ_CLOCK;
    }
}

static void named_columns_check(struct plan *p)
{
    const struct table_options *o = &p->options;

    for (unsigned i = 0; i < o->symbol_parts + o->onlys; i++) {
        const bool is_part = i < o->symbol_parts;
        const char *name = is_part ? o->symbol_part[i] : o->only[i - o->symbol_parts].column;

        if (survey_find(&p->survey, name) < 0)
            plan_need(p, "there is no column \"%s\", which %s names", name,
                      is_part ? "--add-to-symbol" : "--only");
    }
}

/* Decides for whole columns what their first values show. */
static void columns_note(struct plan *p, const struct table_options *given)
{
    static const char *const sizes[] = { "size", "bid_size", "ask_size" };
    const struct survey_column *id = plan_column(p, "trade_id"),
                               *time = plan_column(p, "timestamp");

    p->has_written_times = time == NULL || (time->first_kinds & SURVEY_EPOCH) == 0;
    for (unsigned i = 0; i < 3; i++)
        p->options.needs_size[i] =
            plan_column(p, sizes[i]) != NULL && plan_column(p, sizes[i])->values > 0;
    p->options.keeps_id_points =
        id != NULL &&
        (id->has_other_point || (column_name_is_known(id->name) && plan_is_said(p, given, id)));
}

static int plan_make(struct plan *p, struct layout *l, const struct table_options *given)
{
    static const char *const usual[] = { "symbol",    "price",      "size",      "bid_price",
                                         "ask_price", "bid_size",   "ask_size",  "open",
                                         "high",      "low",        "close",     "volume",
                                         "venue",     "conditions", "aggressor", "trade_id",
                                         "sequence",  "currency" };

    p->options = *given;
    for (unsigned i = 0; i < CSV_COLUMNS_MAX; i++)
        p->field[i] = p->mended[i] != p->attribute[i] ? p->mended[i] : NULL;
    p->error[0] = '\0';
    p->is_own = true;
    float_dates_mark(p);
    maps_take(p, l);
    named_columns_check(p);
    /* Above the dates of a wide table stands "Price", the name of its row. */
    if (l->wide.tickers > 0 && p->field[0] == NULL &&
        (p->survey.column[0].first_kinds & (SURVEY_TIMES | SURVEY_DAY)) != 0)
        p->field[0] = values_fit(p, &p->survey.column[0], "day") ? "day" : "timestamp";
    type_find(p);
    time_assign(p);
    own_names_assign(p);
    for (size_t i = 0; i < sizeof usual / sizeof *usual; i++) {
        if (type_has(p, usual[i]))
            field_assign(p, usual[i]);
    }
    p->options.volume_column = p->options.turnover_column = 0;
    if (plan_column(p, "open") != NULL && plan_column(p, "volume") == NULL &&
        plan_column(p, "type") == NULL)
        plan_volume_find(p);
    rest_assign(p);
    maps_make(p);
    symbol_check(p);
    close_check(p);
    const size_t error_bytes = strlen(p->error);

    plan_times_settle(p);
    const bool are_times_settled = strlen(p->error) == error_bytes;

    plan_numbers_settle(p, l);
    plan_signs_settle(p, l);
    plan_length_settle(p, l, are_times_settled);
    columns_note(p, given);
    shapes_limit(p);
    clock_reading_choose(p);
    p->options.row_ids |= !p->keeps_ids && plan_column(p, "id") == NULL;
    p->options.separator = l->separator;
    p->options.needs_times = !p->has_now;
    p->options.is_planned = true;
    /* This would be the next refusal, so one more start is enough. */
    if (p->error[0] != '\0' && plan_column(p, "open") != NULL &&
        plan_column(p, "timestamp") != NULL && given->bar_time == TABLE_BAR_TIME_UNSAID &&
        (p->length_ns == 0 || p->stamp != PLAN_STAMP_START)) {
        const size_t used = strlen(p->error);

        snprintf(p->error + used, sizeof p->error - used,
                 ". The bars may also need --bar-time start or end");
    }
    return p->error[0] == '\0' ? 0 : -EINVAL;
}

/* The names choose the columns. If their values then prove other choices, a second plan has
 * those. */
int plan_settle(struct plan *p, struct layout *l)
{
    struct table_options given = p->options;
    const enum form_time_unit unit = p->unit;

    memset(p->mended, 0, sizeof p->mended);
    memset(&p->order, 0, sizeof p->order);
    memset(&p->prices, 0, sizeof p->prices);
    p->trades.alike = p->trades.reused = 0;
    const int rc = plan_make(p, l, &given);

    if (rc < 0 || !plan_mends_find(p, l, &given))
        return rc;
    p->unit = unit;
    return plan_make(p, l, &given);
}
