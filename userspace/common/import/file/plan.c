/*
 * plan.c - gives each field its likeliest column, and derives the options that the values settle.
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
#define TIMES             (SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)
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

const char *plan_map_put(char ret[PLAN_OPTION_BYTES], const char *column, const char *field)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.=";
    char word[2 * SURVEY_NAME_BYTES + 12];

    snprintf(word, sizeof word, "%s=%s", column, field);
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    char *to = stpcpy(stpcpy(ret, "--map "), quote);

    for (const char *at = word; *at != '\0'; at++)
        to = *at == '\'' ? stpcpy(to, "'\\''") : mempcpy(to, at, 1);
    strcpy(to, quote);
    return ret;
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
static bool is_serial(const struct survey_column *c)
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
                        (is_serial(c) && (c->kinds & SURVEY_FRACTION) == 0);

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
        rank = i == 0 && c->name[0] == '\0' && (c->first_kinds & (TIMES | SURVEY_DAY)) != 0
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

/* Returns the name of a free column that has a fitting name and a value that is set, or NULL. */
static const char *flag_find(const struct plan *p, bool (*fits)(const char *name))
{
    for (unsigned i = 0; i < p->survey.columns; i++) {
        const struct survey_column *c = &p->survey.column[i];

        if ((p->field[i] == NULL || p->field[i] == p->attribute[i]) &&
            (c->kinds & SURVEY_SET) != 0 && fits(c->name))
            return c->name;
    }
    return NULL;
}

static bool may_mark_levels(const char *name)
{
    return strcasestr(name, "snapshot") != NULL || strcasestr(name, "update") != NULL ||
           strcasestr(name, "level") != NULL;
}

/* The rows of an order book or of a feed of orders have a price and a size, too. */
static bool may_be_book(const struct plan *p)
{
    int equal;
    const int side = column_find(p, "aggressor", &equal);

    return side >= 0 && ((p->survey.column[side].kinds & SURVEY_BOOK_SIDE) != 0 ||
                         flag_find(p, may_mark_levels) != NULL);
}

bool plan_may_mark_cancels(const char *name)
{
    return strcasestr(name, "cancel") != NULL || strcasestr(name, "correction") != NULL ||
           strcasestr(name, "bust") != NULL;
}

static void cancels_check(struct plan *p)
{
    const char *name =
        p->options.rest == TABLE_REST_REFUSE ? flag_find(p, plan_may_mark_cancels) : NULL;

    if (name != NULL && plan_column(p, "price") != NULL)
        plan_need(
            p,
            "\"%s\" may mark cancelled trades, which a mapping can leave out: --other-columns "
            "keep stores all rows as trades",
            name);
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

    if (i >= 0 && ((p->survey.column[i].kinds & SURVEY_TYPE) != 0 ||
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
                     "mapping: --type trade says that they are trades");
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
 * nothing else gives the rows a day, because earlier releases loaded those files without it. */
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
    if (time == NULL || (time->first_kinds & TIMES) == 0)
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

/* --- what the values settle ----------------------------------------------------------------- */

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
    if (dates != NULL && (dates->first_kinds & TIMES) != 0)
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

static void times_settle(struct plan *p)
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
    if (is_serial(c) && o->date_order == DATE_ORDER_UNSAID && o->date == NULL)
        o->date_order = DATE_ORDER_SERIAL;
    if (time != NULL && (time->first_kinds & SURVEY_EPOCH) != 0 && !o->has_time_unit)
        p->unit = time->unit;
    o->has_padded_counts = time != NULL && survey_has_padded_counts(time);
    const bool lacks_date =
        time != NULL && time->longest > 0 && day == NULL && o->date == NULL &&
        o->date_order != DATE_ORDER_SERIAL &&
        ((time->first_kinds & SURVEY_CLOCK) != 0 ||
         ((time->first_kinds & TIMES) == 0 && time->looks != NUMBER_NONE && !o->has_time_unit));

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

static void numbers_settle(struct plan *p, const struct layout *l)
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

int plan_settle(struct plan *p, struct layout *l)
{
    static const char *const usual[] = { "symbol",    "price",      "size",      "bid_price",
                                         "ask_price", "bid_size",   "ask_size",  "open",
                                         "high",      "low",        "close",     "volume",
                                         "venue",     "conditions", "aggressor", "trade_id",
                                         "sequence",  "currency" };

    memset(p->field, 0, sizeof p->field);
    p->error[0] = '\0';
    p->is_own = true;
    float_dates_mark(p);
    maps_take(p, l);
    for (unsigned i = 0; i < p->options.symbol_parts; i++) {
        if (survey_find(&p->survey, p->options.symbol_part[i]) < 0)
            plan_need(p, "there is no column \"%s\", which --add-to-symbol names",
                      p->options.symbol_part[i]);
    }
    /* Above the dates of a wide table stands "Price", the name of its row. */
    if (l->wide.tickers > 0 && p->field[0] == NULL &&
        (p->survey.column[0].first_kinds & (TIMES | SURVEY_DAY)) != 0)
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
    cancels_check(p);
    maps_make(p);
    symbol_check(p);
    close_check(p);
    const size_t error_bytes = strlen(p->error);

    times_settle(p);
    const bool are_times_settled = strlen(p->error) == error_bytes;

    numbers_settle(p, l);
    plan_length_settle(p, l, are_times_settled);
    shapes_limit(p);
    clock_reading_choose(p);
    p->options.row_ids |= !p->keeps_ids && plan_column(p, "id") == NULL;
    p->options.separator = l->separator;
    p->options.needs_times = !p->has_now;
    p->options.is_planned = true;
    return p->error[0] == '\0' ? 0 : -EINVAL;
}
