/*
 * plan_doubts.c - finds the choices of a settled plan that may be wrong.
 *
 * There are four kinds: an unused column has a part of the time, it changes what a row means, an
 * unused column (a rival) fits a field as well as the chosen one, or a column's values have a
 * second reading. A doubt never changes the plan, because the ids of rows that are loaded already
 * depend on it. Each sentence names the options that settle its doubt. It quotes no value, so it is
 * the same for similar files.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/format_rest.h"
#include "import/csv/csv_header.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/file/plan.h"

#define OPTION_BYTES (8 * SURVEY_NAME_BYTES + 64)
#define ZONE_STEP_NS (900 * NS_PER_S) /* all offsets of time zones are multiples of this */

/* Words in the names of columns. */
#define CLOCK_WORDS                                                                                \
    " time timestamp ts tm tod clock hour hours hr hh hhmm hhmmss minute zeit uhrzeit heure hora "
#define FRACTION_WORDS                                                                             \
    " sec secs second seconds ms msec msecs milli millis millisec millisecond milliseconds us "    \
    "usec micro micros microsec microsecond microseconds ns nsec nano nanos nanosec nanosecond "   \
    "nanoseconds frac fraction fractional subsec subsecond subseconds "
#define DURATION_WORDS " latency delay duration elapsed lag age interval length delta offset "
#define OTHER_TIME_WORDS                                                                           \
    DURATION_WORDS "recv receive received "                                                        \
                   "receipt arrival local ingested updated update modified close end high low "    \
                   "expiry expiration "                                                            \
                   "expires maturity settle settlement "
#define SYMBOL_PART_WORDS                                                                          \
    " suffix sfx class series expiry expiration exp exdate maturity tenor strike right put cp "
#define OTHER_AMOUNT_WORDS                                                                         \
    " id no number seq sequence count trades fee fees commission multiplier rate index unnamed "

struct search {
    const struct plan *plan;
    const struct layout *layout;
    const struct table_options *given;
    plan_doubt_fn on_doubt;
    void *arg;
    /* Each column's field as event.proto names it, or "". Looking up a name is slow. */
    const char *own_field[CSV_COLUMNS_MAX];
};

/* --- sentences ------------------------------------------------------------------------------ */

__attribute__((format(printf, 3, 4))) static void
doubt(const struct search *s, enum csv_notice notice, const char *format, ...)
{
    char sentence[4 * OPTION_BYTES];

    FORMAT_REST(sentence, sizeof sentence, format);
    utf8_make_plain(sentence);
    s->on_doubt(s->arg, notice, sentence);
}

/* Writes the option --map, quoted for a shell, and returns ret. */
static const char *map_put(char ret[OPTION_BYTES], const struct survey_column *c, const char *field)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.=";
    char word[2 * SURVEY_NAME_BYTES + 12];

    snprintf(word, sizeof word, "%s=%s", c->name, field);
    const char *quote = word[strspn(word, plain)] != '\0' ? "'" : "";
    char *to = stpcpy(stpcpy(ret, "--map "), quote);

    for (const char *at = word; *at != '\0'; at++)
        to = *at == '\'' ? stpcpy(to, "'\\''") : mempcpy(to, at, 1);
    strcpy(to, quote);
    return ret;
}

#define MAP(column, field) map_put((char[OPTION_BYTES]){ "" }, column, field)

/* --- columns -------------------------------------------------------------------------------- */

static const char *field_of(const struct search *s, const struct survey_column *c)
{
    return s->plan->field[c - s->plan->survey.column];
}

static const char *own_field_of(const struct search *s, const struct survey_column *c)
{
    return s->own_field[c - s->plan->survey.column];
}

static const struct survey_column *column_of(const struct search *s, const char *own_field)
{
    for (unsigned i = 0; i < s->plan->survey.columns; i++) {
        if (strcmp(s->own_field[i], own_field) == 0)
            return &s->plan->survey.column[i];
    }
    return NULL;
}

/* Has the user said what the column is? */
static bool is_said(const struct search *s, const struct survey_column *c)
{
    const struct survey *survey = &s->plan->survey;
    char name[SURVEY_NAME_BYTES];

    for (const struct table_map *m = s->given->map; m < s->given->map + s->given->maps; m++) {
        snprintf(name, sizeof name, "%.*s", (int)m->column_bytes, m->column);
        if (survey_find(survey, name) == c - survey->column)
            return true;
    }
    for (unsigned i = 0; i < s->given->symbol_parts; i++) {
        if (survey_find(survey, s->given->symbol_part[i]) == c - survey->column)
            return true;
    }
    return false;
}

static bool has_field(const struct search *s, const struct survey_column *c)
{
    return strcmp(field_of(s, c), PLAN_LEFT_OUT) != 0 &&
           strncasecmp(field_of(s, c), "attributes.", 11) != 0;
}

static bool is_unused(const struct search *s, const struct survey_column *c)
{
    return !has_field(s, c) && (c->kinds & SURVEY_SET) != 0 && !is_said(s, c);
}

/* --- times ---------------------------------------------------------------------------------- */

/* Returns the time of the column's first value, in UTC unless it names a zone, or 0. */
static uint64_t first_ns(const struct search *s, const struct survey_column *c)
{
    struct local_time local = { .order = s->plan->options.date_order };
    const size_t bytes = strlen(c->first);
    struct text_decimal d;
    char error[128];
    uint64_t ns;

    if ((c->first_kinds & SURVEY_EPOCH) != 0)
        return form_time_number(c->first, bytes, &d) &&
                       form_time_ns(c->unit, d.digits, d.scale, &ns) == 0
                   ? ns
                   : 0;
    /* Any date will do for a time of day. */
    if (local_time_open(&local, (c->first_kinds & SURVEY_CLOCK) != 0 ? "2000-01-01" : NULL, "UTC",
                        error, sizeof error) < 0)
        return 0;
    const int rc = local_time_ns(&local, c->first, bytes, &ns);

    local_time_close(&local);
    return rc > 0 ? ns : 0;
}

/* Ids and volumes can look like Unix times, so such numbers also need the name of a time. */
static bool has_times(const struct survey_column *c)
{
    return (c->kinds & SURVEY_AFTER_MIDNIGHT) != 0 ||
           ((c->first_kinds & (SURVEY_EPOCH | SURVEY_LOCAL)) != 0 && c->looks != NUMBER_NONE &&
            (column_name_has(c->name, CLOCK_WORDS) || column_name_rank(c->name, "timestamp") > 0));
}

/* May the column have the times of day, for rows that have got only a date? */
static bool may_be_clock(const struct search *s, const struct survey_column *c,
                         const struct survey_column *day)
{
    const bool is_bar = column_of(s, "open") != NULL;
    const bool has_digit = strpbrk(c->first, "0123456789") != NULL;

    if (is_bar && day->runs == day->values && day->values > 1) /* one bar a day */
        return false;
    if (is_bar && column_name_has(c->name, OTHER_TIME_WORDS) && c->runs <= day->runs)
        return false;
    if (has_times(c) || (has_digit && (strcasestr(c->name, "time") != NULL ||
                                       column_name_has(c->name, CLOCK_WORDS FRACTION_WORDS))))
        return true;
    /* Under any name: 09.30.15, or numbers such as 0930 and 34200 that rise within each day. */
    if ((c->kinds & ~day->kinds & SURVEY_SHORT_YEAR) != 0 && strchr(c->first, '.') != NULL)
        return true;
    return !is_bar && c->name[0] != '\0' && c->looks != NUMBER_NONE &&
           strspn(c->first, "0123456789") >= 3 && c->runs > day->runs && c->falls < day->runs &&
           !column_name_is_known(c->name) && !column_name_has(c->name, " id no number ");
}

/* May the column have the seconds, their fraction or the half of the day? */
static bool may_refine_time(const struct survey_column *c)
{
    return survey_is_among(c->first, " am pm a.m. p.m. ") ||
           (c->looks != NUMBER_NONE && c->longest <= strlen("59.123456789") &&
            (c->longest <= 9 || (c->kinds & SURVEY_EPOCH) == 0) &&
            column_name_has(c->name, FRACTION_WORDS) &&
            (!column_name_has(c->name, OTHER_TIME_WORDS " id price ") ||
             (c->longest <= 3 && column_name_has(c->name, " update ") &&
              !column_name_has(c->name, DURATION_WORDS))));
}

/* Programs also write dates as 2026-12-21 00:00:00, or as the Unix time of that moment. Real Unix
 * times may begin at midnight, too, so those count only beside a clock that changes more often. */
static bool has_only_midnights(const struct search *s, const struct survey_column *time,
                               const struct survey_column *other)
{
    if ((time->first_kinds & SURVEY_EPOCH) == 0)
        return time->hours != 0 && (time->kinds & SURVEY_AFTER_MIDNIGHT) == 0;
    return (other->kinds & SURVEY_CLOCK) != 0 && time->runs < other->runs &&
           first_ns(s, time) % FORM_DAY_NS == 0;
}

/* Does the column have other days than that of --date, for times that have no day of their own? */
static bool has_other_days(const struct search *s, const struct survey_column *c,
                           const struct survey_column *time)
{
    const struct local_time local = { .order = s->plan->options.date_order };
    char date[LOCAL_DATE_BYTES];
    bool needs_order;

    if ((time->first_kinds & (SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)) != 0 ||
        column_name_has(c->name, OTHER_TIME_WORDS SYMBOL_PART_WORDS) ||
        (c->looks != NUMBER_NONE && !column_name_has(c->name, " date day dt ")))
        return false;
    const bool is_read =
        local_date_read(&local, c->first, strlen(c->first), date, &needs_order) > 0;

    return (is_read && memcmp(date, s->given->date, sizeof date) != 0) ||
           ((is_read || needs_order) && c->runs > 1 && (c->kinds & SURVEY_AFTER_MIDNIGHT) == 0);
}

/* Returns true if the unused column seems to have a part of the time. */
static bool time_part_check(const struct search *s, const struct survey_column *c)
{
    const struct survey_column *time = column_of(s, "timestamp_ns") ?: column_of(s, "day");

    if (time == NULL)
        return false;
    const bool is_date = s->plan->options.day_is_time ||
                         ((time->first_kinds & SURVEY_DAY) != 0 && time->looks == NUMBER_NONE);

    /* Hours or minutes alone cannot be mapped to the timestamp. */
    const bool is_one_unit = c->looks != NUMBER_NONE && c->longest <= 2;

    if (s->given->date != NULL && column_of(s, "day") == NULL && has_other_days(s, c, time))
        doubt(s, CSV_NOTICE_TIME_PART,
              "all rows get the day of --date, but \"%s\" has other days: %s reads them if they "
              "have no time of day, and %s confirms --date",
              c->name, MAP(c, "day"), MAP(c, field_of(s, c)));
    else if (is_date && !is_one_unit && may_be_clock(s, c, time))
        doubt(s, CSV_NOTICE_TIME_PART,
              "the rows are stored at midnight of \"%s\", but \"%s\" may have their time of day: "
              "%s reads it%s, and %s says that it is no time",
              time->name, c->name, MAP(c, "timestamp"),
              s->plan->options.day_is_time ? "" : " if the date is mapped to the field day",
              MAP(c, field_of(s, c)));
    else if (may_refine_time(c) ||
             ((is_date || has_only_midnights(s, time, c)) && may_be_clock(s, c, time)))
        doubt(s, CSV_NOTICE_TIME_PART,
              "the time is read from \"%s\", but \"%s\" may have a further part of it: join the "
              "two in the file, or accept the time as it is with %s",
              time->name, c->name, MAP(c, field_of(s, c)));
    else
        return false;
    return true;
}

/* Many files have each time twice: in two spellings or zones, or once more with fewer digits. */
static bool is_rival_time(const struct search *s, const struct survey_column *c,
                          const struct survey_column *chosen)
{
    const bool is_usual = column_name_rank(c->name, "timestamp") > 0;
    const bool is_date = is_usual && (c->first_kinds & SURVEY_DAY) != 0;

    if (!is_date && (!has_times(c) || (!is_usual && column_name_has(c->name, OTHER_TIME_WORDS))))
        return false;
    const uint64_t ns = first_ns(s, c), chosen_ns = first_ns(s, chosen);
    const uint64_t apart_ns = ns > chosen_ns ? ns - chosen_ns : chosen_ns - ns;
    const bool have_dates = ((c->first_kinds | chosen->first_kinds) & SURVEY_CLOCK) == 0;
    const bool are_alike = ((c->first_kinds ^ chosen->first_kinds) &
                            (SURVEY_CLOCK | SURVEY_LOCAL | SURVEY_ZONED | SURVEY_EPOCH)) == 0;
    uint64_t step_ns = NS_PER_S;

    if (ns == 0 || chosen_ns == 0)
        return !is_date && c->runs > chosen->runs;
    if (is_date) /* a trading day may begin before a long weekend */
        return have_dates && apart_ns > 7 * FORM_DAY_NS;
    if (c->runs > chosen->runs || (have_dates && apart_ns >= FORM_DAY_NS) ||
        (are_alike && apart_ns >= NS_PER_S && !local_name_has_utc(chosen->name)))
        return true;
    /* Compare without the zones, and only the decimals that the unused column has. */
    while (ns % step_ns != 0)
        step_ns /= 1000;
    return ns % ZONE_STEP_NS != chosen_ns / step_ns * step_ns % ZONE_STEP_NS;
}

/* --- rivals --------------------------------------------------------------------------------- */

static double first_number(const struct search *s, const struct survey_column *c)
{
    return number_roughly(s->plan->options.numbers, c->first, strlen(c->first));
}

/* Compares without signs, and allows for rounding and fees. */
static bool is_near(double a, double b) { return fabs(fabs(a) - fabs(b)) < 0.01 * fabs(b); }

static bool is_running_total(const struct search *s, const struct survey_column *total,
                             const struct survey_column *parts)
{
    const double added = parts->sum - first_number(s, parts);

    return total->falls == 0 &&
           fabs(total->last_number - first_number(s, total) - added) < 1e-6 * added;
}

/* Is the column what was paid for the size, or the running total of the sizes? */
static bool follows_from_size(const struct search *s, const struct survey_column *c,
                              const struct survey_column *size)
{
    const struct survey_column *price = column_of(s, "price") ?: column_of(s, "close");
    const double worth = price != NULL ? first_number(s, price) * first_number(s, size) : 0;

    return fabs(first_number(s, c) - worth) < 0.02 * worth ||
           (c->values > 2 && is_running_total(s, c, size));
}

/* Is the chosen size the column's worth, its running total, or the order that it has filled? */
static bool may_be_true_size(const struct search *s, const struct survey_column *c,
                             const struct survey_column *size)
{
    const struct survey_column *price = column_of(s, "price") ?: column_of(s, "close");

    if (c->looks == NUMBER_NONE || c->name[0] == '\0' ||
        column_name_has(c->name, OTHER_AMOUNT_WORDS) || c->sum == size->sum)
        return false;
    if (survey_is_among(c->name, " filled executed traded done matched ") &&
        fabs(c->sum) < fabs(size->sum))
        return true;
    /* At a price near 1, the money paid cannot be told from the size. */
    if (price != NULL && !is_near(first_number(s, price), 1) &&
        is_near(first_number(s, price) * first_number(s, c), first_number(s, size)) &&
        is_near(price->last_number * c->last_number, size->last_number))
        return true;
    return c->runs > 1 && is_running_total(s, size, c);
}

static bool is_rival(const struct search *s, const struct survey_column *c,
                     const struct survey_column *chosen)
{
    const char *field = own_field_of(s, chosen);

    if (c->digest == chosen->digest)
        return false;
    if (strcmp(field, "timestamp_ns") == 0)
        return is_rival_time(s, c, chosen);
    if ((chosen == column_of(s, "size") || chosen == column_of(s, "volume")) &&
        may_be_true_size(s, c, chosen))
        return true;
    const unsigned rank = column_name_rank_loosely(c->name, field);

    if (rank == 0 || (plan_is_amount(field) && c->looks == NUMBER_NONE))
        return false;
    if (strcmp(field, "day") == 0)
        return (c->first_kinds & SURVEY_DAY) != 0 && first_ns(s, c) != first_ns(s, chosen);
    if (strcmp(field, "aggressor") == 0 && (c->kinds & SURVEY_SIDE) == 0)
        return false;
    /* JSON objects may take turns with the names of a size, and all of those are read. */
    if (plan_is_size(field) && s->layout->kind == LAYOUT_JSON &&
        column_name_rank(c->name, field) == COLUMN_RANK_SYNONYM &&
        c->values + chosen->values <= s->plan->survey.records)
        return false;
    if (plan_is_size(field))
        return !follows_from_size(s, c, chosen);
    /* A vague name, such as Contract beside Symbol, counts if it tells more rows apart. */
    return rank <= COLUMN_RANK_SYNONYM ||
           column_name_rank(chosen->name, field) > COLUMN_RANK_SYNONYM ||
           (strcmp(field, "symbol") == 0 && rank == COLUMN_RANK_SYNONYM + 1 &&
            c->runs > chosen->runs);
}

static void rivals_check(const struct search *s, const struct survey_column *c)
{
    const struct survey *survey = &s->plan->survey;

    for (const struct survey_column *chosen = survey->column;
         chosen < survey->column + survey->columns; chosen++) {
        if (!has_field(s, chosen) || is_said(s, chosen) || !is_rival(s, c, chosen))
            continue;
        const char *own = own_field_of(s, chosen);
        const char *field = strcmp(own, "timestamp_ns") == 0 ? "timestamp" : own;

        doubt(s, CSV_NOTICE_RIVAL_COLUMN,
              "the %s is read from \"%s\", but \"%s\" may have it, too: %s reads that column "
              "instead, and %s confirms the choice",
              field, chosen->name, c->name, MAP(c, field), MAP(c, field_of(s, c)));
    }
}

/* --- what a row means ----------------------------------------------------------------------- */

/* A quote's missing price is likely in a column whose values lie near those of the other side. */
static void missing_side_check(const struct search *s, const struct survey_column *c)
{
    const struct survey_column *bid = column_of(s, "bid_price"), *ask = column_of(s, "ask_price");

    if ((bid == NULL) == (ask == NULL) || c->looks == NUMBER_NONE ||
        column_name_is_known(c->name) || column_name_has(c->name, OTHER_AMOUNT_WORDS " size qty "))
        return;
    const double low = first_number(s, bid ?: c), high = first_number(s, ask ?: c);
    const char *field = bid == NULL ? "bid_price" : "ask_price";

    if ((low <= high && high <= 2 * low) ||
        column_name_has(c->name, bid == NULL ? " bid " : " ask ofr offer "))
        doubt(s, CSV_NOTICE_RIVAL_COLUMN,
              "the quotes have no %s, but \"%s\" may have it: %s reads it, and %s says that it "
              "does not",
              field, c->name, MAP(c, field), MAP(c, field_of(s, c)));
}

static void no_trade_check(const struct search *s, const struct survey_column *c)
{
    const bool is_flag = c->longest <= 5 && strchr(c->first, '.') == NULL &&
                         column_name_has(c->name, " corr corrected cxl canc deleted void voided ");
    const bool has_word =
        (c->kinds & SURVEY_NO_TRADE) != 0 &&
        !column_name_has(c->name, " name description tif force fee currency asset ");

    if ((is_flag || has_word) && column_of(s, "price") != NULL &&
        s->given->rest == TABLE_REST_REFUSE &&
        (column_of(s, "type") == NULL || column_of(s, "bid_price") == NULL))
        doubt(s, CSV_NOTICE_RIVAL_COLUMN,
              "\"%s\" may mark rows that are cancelled, corrected or no trades, but they are read "
              "as trades: leave them out with a mapping, or accept them with %s",
              c->name, MAP(c, field_of(s, c)));
}

/* symbol: NULL if all rows have that of --symbol. */
static bool varies_within_symbol(const struct search *s, const struct survey_column *c,
                                 const struct survey_column *symbol)
{
    for (unsigned i = 0; i < s->plan->survey.records && i < SURVEY_NUMBERS_MAX; i++) {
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
static void symbol_part_check(const struct search *s, const struct survey_column *c)
{
    if (column_of(s, "open") != NULL || s->given->symbol_parts > 0 ||
        !column_name_has(c->name, SYMBOL_PART_WORDS) ||
        column_name_has(c->name, " to days trade order ratio volume ") ||
        !varies_within_symbol(s, c, column_of(s, "symbol")))
        return;
    doubt(s, CSV_NOTICE_SHARED_SYMBOL,
          "\"%s\" varies within one symbol, and may tell instruments apart: --add-to-symbol adds "
          "such columns to the symbol, and %s says that it does not",
          c->name, MAP(c, field_of(s, c)));
}

/* --- spellings ------------------------------------------------------------------------------ */

/* Where a size has K for a thousand, M is a million. */
static bool has_size_with_k(const struct search *s)
{
    for (unsigned i = 0; i < s->plan->survey.columns; i++) {
        if ((s->plan->survey.column[i].kinds & SURVEY_K) != 0 && plan_is_size(s->plan->field[i]))
            return true;
    }
    return false;
}

/* Returns the rest of a sentence about the values of a chosen column, or NULL. */
static const char *second_reading(const struct search *s, const struct survey_column *c)
{
    const bool is_time = c == column_of(s, "timestamp_ns");
    const bool is_size = plan_is_size(field_of(s, c));
    const uint32_t hours_1_to_12 = 0x1ffe;

    if (is_time && c->has_hour_wrapped && (c->hours & ~hours_1_to_12) == 0 &&
        strpbrk(strchr(c->first, ':') ?: "", "MmZ") == NULL)
        return "is read as a 24-hour clock, but seems to start again after noon: add AM and PM in "
               "the file";
    if (is_time && (c->common_kinds & SURVEY_SHORT_STAMP) != 0 && !s->given->has_time_unit)
        return "is read as Unix time, but may be YYMMDDhhmm: add the century in the file";
    if (!is_size && (c->common_kinds & SURVEY_SPACED) != 0 && plan_is_amount(field_of(s, c)) &&
        !s->given->numbers.on)
        return "has prices like 110 165, which is read as 110165, but may count 32nds: write them "
               "as decimals";
    if (is_size && c != column_of(s, "volume") && (c->kinds & SURVEY_WHOLE_M) != 0 &&
        !has_size_with_k(s))
        return "has sizes with M, which is read as a million, but means a thousand for bonds: "
               "write the numbers in full";
    if (is_size &&
        (strchr(c->name, '$') != NULL || column_name_has(c->name, " usd usdt usdc eur gbp jpy ")))
        return "is read as a quantity, but may be the money paid: map another column to the field";
    if ((c == column_of(s, "id") || c == column_of(s, "trade_id")) && c->looks != NUMBER_NONE &&
        strstr(c->first, "E+") != NULL)
        return "has ids whose last digits a spreadsheet may have dropped: send the original file";
    if (c == column_of(s, "aggressor") && (c->kinds & SURVEY_BOOK_SIDE) != 0 &&
        column_name_rank(c->name, "aggressor") > COLUMN_RANK_SYNONYM)
        return "has bid and ask, which are read as buy and sell, but a trade at the bid is a sale: "
               "map the column to maker_side for that";
    return NULL;
}

/* Tables with tabs or bars come with either decimal mark. Without a sign of one, it is a point. */
static bool is_mark_guessed(const struct search *s, const struct survey_column *c)
{
    return s->layout->kind == LAYOUT_TABLE && s->layout->separator != ',' &&
           s->plan->options.numbers.mark == '\0' && (c->looks & NUMBER_MAY_POINT) != 0 &&
           plan_is_amount(field_of(s, c));
}

static void spelling_check(const struct search *s, const struct survey_column *c)
{
    const char *reading = is_said(s, c) ? NULL : second_reading(s, c);

    if (reading != NULL)
        doubt(s, CSV_NOTICE_SPELLING, "\"%s\" %s, or confirm the reading with %s", c->name, reading,
              MAP(c, field_of(s, c)));
    if (is_mark_guessed(s, c))
        doubt(s, CSV_NOTICE_SPELLING,
              "numbers like 1.234 are read with a decimal point, but it may separate thousands: "
              "--thousands . says that it does, and --thousands , confirms the reading");
}

void plan_doubts_find(const struct plan *p, const struct layout *l,
                      const struct table_options *given, plan_doubt_fn on_doubt, void *arg)
{
    struct search s = { .plan = p, .layout = l, .given = given, .on_doubt = on_doubt, .arg = arg };

    for (unsigned i = 0; i < p->survey.columns; i++)
        s.own_field[i] = csv_name_field(p->field[i]) ?: "";
    for (const struct survey_column *c = p->survey.column; c < p->survey.column + p->survey.columns;
         c++) {
        if (has_field(&s, c))
            spelling_check(&s, c);
        if (!is_unused(&s, c))
            continue;
        const bool is_time_part = time_part_check(&s, c);

        if (!is_time_part)
            rivals_check(&s, c);
        missing_side_check(&s, c);
        no_trade_check(&s, c);
        symbol_part_check(&s, c);
    }
}
