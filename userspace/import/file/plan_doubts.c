/*
 * plan_doubts.c - finds the choices of a settled plan that may be wrong.
 *
 * There are three kinds: an unused column has a part of the time, an unused column (a rival) fits a
 * field as well as the chosen one, or a column's values have a second reading. A doubt never
 * changes the plan, because the ids of rows that are loaded already depend on it. Each sentence
 * names the options that settle its doubt. It quotes no value, so it is the same for similar files.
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
#define OTHER_TIME_WORDS                                                                           \
    " latency delay duration elapsed lag age interval length delta offset recv receive received "  \
    "receipt arrival local ingested updated update modified close end high low expiry expiration " \
    "expires maturity settle settlement "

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
            !column_name_has(c->name, OTHER_TIME_WORDS " id price "));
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

/* Returns true if the unused column seems to have a part of the time. */
static bool time_part_check(const struct search *s, const struct survey_column *c)
{
    const struct survey_column *time = column_of(s, "timestamp_ns") ?: column_of(s, "day");

    if (time == NULL)
        return false;
    const bool is_date = s->plan->options.day_is_time ||
                         ((time->first_kinds & SURVEY_DAY) != 0 && time->looks == NUMBER_NONE);

    if (is_date && may_be_clock(s, c, time))
        doubt(s, CSV_NOTICE_TIME_PART,
              "the rows are stored at midnight of \"%s\", but \"%s\" may have their time of day: "
              "%s reads it%s, and %s says that it is no time",
              time->name, c->name, MAP(c, "timestamp"),
              s->plan->options.day_is_time ? "" : " if the date is mapped to the field day",
              MAP(c, field_of(s, c)));
    else if (may_refine_time(c) || (has_only_midnights(s, time, c) && may_be_clock(s, c, time)))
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

/* Is the column what was paid for the size, or the running total of the sizes? */
static bool follows_from_size(const struct search *s, const struct survey_column *c,
                              const struct survey_column *size)
{
    const struct survey_column *price = column_of(s, "price") ?: column_of(s, "close");
    const double worth = price != NULL ? first_number(s, price) * first_number(s, size) : 0;
    const double added = size->sum - first_number(s, size);

    return fabs(first_number(s, c) - worth) < 0.02 * worth ||
           (c->values > 2 && c->falls == 0 &&
            fabs(c->last_number - first_number(s, c) - added) < 1e-6 * added);
}

static bool is_rival(const struct search *s, const struct survey_column *c,
                     const struct survey_column *chosen)
{
    const char *field = own_field_of(s, chosen);

    if (c->digest == chosen->digest)
        return false;
    if (strcmp(field, "timestamp_ns") == 0)
        return is_rival_time(s, c, chosen);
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

/* --- spellings ------------------------------------------------------------------------------ */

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
    if (is_size && c != column_of(s, "volume") &&
        (c->kinds & (SURVEY_WHOLE_M | SURVEY_K)) == SURVEY_WHOLE_M)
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
    }
}
