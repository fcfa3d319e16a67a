/*
 * send_recognise.c - chooses the reader for a file from its beginning, and says in words what the
 * file is.
 *
 * The first of these that fits reads it: the mapping of --format, a ready format, Sluice's own
 * form, and a plan for usual column names.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/format_rest.h"
#include "cli/common/cli.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/mapping/mapping_set.h"

#define RECORDS_TRIED    8u                          /* a stream may begin with greetings */
#define CLOSED_DAYS_MAX  4                           /* a weekend with holidays */
#define DAILY_BY_DEFAULT "$file.length, default: 1d" /* in the text of a mapping */

#define refuse(e, ...) text_refuse((e)->error, sizeof((e)->error), __VA_ARGS__)

__attribute__((format(printf, 2, 3))) static void say(struct send_events *e, const char *format,
                                                      ...)
{
    const size_t bytes = strlen(e->kind);

    FORMAT_REST(e->kind + bytes, sizeof e->kind - bytes, format);
    utf8_make_plain(e->kind);
}

/* --- words ---------------------------------------------------------------------------------- */

static void layout_say(struct send_events *e)
{
    const struct layout *l = &e->layout;

    if (e->unpack.dbn != NULL)
        say(e, "DBN");
    else if (e->is_parquet)
        say(e, "Parquet");
    else if (e->is_json)
        say(e, e->input.list_depth > 0 ? "a JSON list within an object"
               : l->is_list            ? "a JSON list"
                                       : "JSON lines");
    else
        say(e, "CSV with %s%s",
            l->separator == ','    ? "commas"
            : l->separator == ';'  ? "semicolons"
            : l->separator == '\t' ? "tabs"
                                   : "bars",
            l->has_header ? "" : ", no header");
    if (l->title_lines > 0)
        say(e, ", from line %u", l->title_lines + 1);
    if (l->units_line > 0)
        say(e, ", units in line %u", l->units_line);
    if (l->wide.tickers > 0)
        say(e, ", columns for %u ticker%s", l->wide.tickers, l->wide.tickers > 1 ? "s" : "");
    if (l->encoding != ENCODING_UTF8)
        say(e, ", UTF-16");
    if (e->unpack.kind != UNPACK_PLAIN)
        say(e, ", %s", unpack_kind_name(e->unpack.kind));
}

static void columns_say(struct send_events *e, const char *heading, bool is_left_out)
{
    const struct plan *p = e->plan;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        if (is_left_out
                ? strcmp(p->field[i], PLAN_LEFT_OUT) != 0 || p->survey.column[i].name[0] == 0
                : p->field[i] != p->attribute[i])
            continue;
        say(e, "%s%s", heading, p->survey.column[i].name);
        heading = ", ";
    }
}

static void plan_say(struct send_events *e)
{
    const struct plan *p = e->plan;
    const struct table_options *o = &p->options;

    if (o->type != NULL)
        say(e, ": %ss", o->type);
    else
        say(e, p->is_own ? ": Sluice's own columns" : ": events");
    if (o->bar_length != NULL)
        say(e, " of %s", o->bar_length);
    if (p->unit != FORM_TIME_NS)
        say(e, ", times in %s", form_time_unit_name(p->unit));
    if (o->time_zone != NULL && o->time_zone != e->options->table.time_zone)
        say(e, ", %s in %s", o->day_is_time ? "days" : "times", o->time_zone);
    if (o->date_order == DATE_ORDER_SERIAL)
        say(e, ", dates as a spreadsheet counts them");
    else if (o->date_order != e->options->table.date_order)
        say(e, ", %s first", o->date_order == DATE_ORDER_DAY_FIRST ? "day" : "month");
    if (o->numbers.mark == ',')
        say(e, ", decimal commas");
    if (o->signed_sizes)
        say(e, ", sales with negative sizes");
    if (e->is_json && plan_column(p, "price") != NULL && plan_column(p, "size") == NULL)
        say(e, ", no member for the size, which is stored as 0");
    if (o->volume_column > 0)
        say(e, ", the volume from %s", p->survey.column[o->volume_column - 1].name);
    for (unsigned i = 0; i < p->survey.columns; i++) {
        if (p->mended[i] != NULL && p->mended[i] != p->attribute[i] &&
            csv_name_field(p->mended[i]) != NULL)
            say(e, ", the %s from %s", p->mended[i], p->survey.column[i].name);
    }
    for (unsigned i = 0; i < TABLE_PARTS; i++) {
        if (o->part_column[i] > 0)
            say(e, ", the %s completed by %s",
                i == TABLE_PART_VOLUME      ? "volume"
                : i == TABLE_PART_LIQUIDITY ? "side"
                                            : "timestamp",
                p->survey.column[o->part_column[i] - 1].name);
    }
    if (plan_column(p, "source") == NULL)
        say(e, ", source %s", e->source);
    if (plan_column(p, "id") == NULL && o->row_ids)
        say(e, ", ids from the rows");
    columns_say(e, "; kept as attributes: ", false);
    columns_say(e, "; columns left out: ", true);
}

/* --- ready formats -------------------------------------------------------------------------- */

/* These return 1 if a ready format claims the file, 0 if none does, or an error. */
static int ready_ask(struct send_events *e, struct mapping_sample sample)
{
    const struct named_mapping *first, *second;

    /* The user has said what the columns are. */
    if (e->options->table.maps > 0 || e->options->table.columns != NULL ||
        e->options->table.symbol_parts > 0)
        return 0;
    if (e->ready == NULL && (e->ready = mapping_set_make("", 0)) == NULL)
        return refuse(e, "%s", strerror(ENOMEM));
    sample.file = e->full_name;
    sample.vendor = e->vendor;
    first = mapping_set_recognise(e->ready, e->mapper, &sample, &second);
    if (second != NULL)
        return refuse(e, "fits two formats: --format %s or --format %s says which it has",
                      first->name, second->name);
    if (first == NULL)
        return 0;
    e->mapping = first->mapping;
    e->mapping_name = first->name;
    e->mapping_text = first->text;
    return 1;
}

static int ready_ask_row(struct send_events *e, unsigned more_max)
{
    struct csv_row *row = layout_rows(&e->layout);

    return row != NULL && csv_row_read(row) > 0
               ? ready_ask(e, (struct mapping_sample){ .row = row, .more_max = more_max })
               : 0;
}

/* A vendor's names may mean something else than the usual ones, so a table that has them all and
 * others beside them is not taken for a plain one. One more column is the user's own. */
static int ready_ask_table(struct send_events *e)
{
    int rc = ready_ask_row(e, 0);

    if (rc == 0 && !e->layout.has_header) {
        e->layout.has_end_separator = true;
        rc = ready_ask_row(e, 0);
        e->input.has_end_separator = e->layout.has_end_separator = rc > 0;
    } else if (rc == 0 && e->options->table.type == NULL && (rc = ready_ask_row(e, 1)) == 0 &&
               (rc = ready_ask_row(e, CSV_COLUMNS_MAX)) > 0) {
        return refuse(e,
                      "has the columns of the format %s, and others: --format %s reads it as that, "
                      "and --type TYPE as a plain table",
                      e->mapping_name, e->mapping_name);
    }
    return rc;
}

static int ready_ask_json(struct send_events *e, const char *text, size_t bytes)
{
    return ready_ask(e, (struct mapping_sample){ .json = text, .json_bytes = bytes });
}

static int ready_ask_records(struct send_events *e, size_t at)
{
    size_t bytes;
    int rc = 0;

    for (unsigned i = 0; rc == 0 && i < RECORDS_TRIED && (bytes = layout_record(&e->layout, &at));
         i++)
        rc = ready_ask_json(e, e->layout.text + at - bytes, bytes);
    return rc;
}

/* An object that is too long to be seen whole is shown up to the first record of its list. */
static int ready_ask_beginning(struct send_events *e)
{
    const struct layout *l = &e->layout;
    size_t first = 0, end = l->list[0].at + 1;
    char *text;
    int rc;

    if (l->lists == 0 || layout_record(l, &first) > 0 || layout_record(l, &end) == 0)
        return 0;
    text = cli_alloc(end + 2 + l->list[0].depth);
    memset(stpcpy(mempcpy(text, l->text, end), "]"), '}', l->list[0].depth);
    rc = ready_ask_json(e, text, end + 1 + l->list[0].depth);
    free(text);
    return rc;
}

/* A vendor's plain name is that of its format for JSON, if it has one. Otherwise the advice names
 * those of its formats that can read the file. */
static int vendor_take(struct send_events *e)
{
    const struct named_mapping *plain = mapping_set_find(e->ready, e->vendor);
    char names[1024] = "";

    if (e->is_json && plain != NULL && plain->mapping != NULL) {
        e->mapping = plain->mapping;
        e->mapping_text = plain->text;
        return 1;
    }
    for (const char *name = mapping_ready_list;
         name < mapping_ready_list + mapping_ready_list_bytes; name = mapping_list_next(name)) {
        const struct named_mapping *n =
            mapping_is_of_vendor(name, e->vendor) ? mapping_set_find(e->ready, name) : NULL;
        const size_t used = strlen(names);

        if (n != NULL && n->mapping != NULL && send_format_fits(e, n->mapping))
            snprintf(names + used, sizeof names - used, "%s%s (%s)", used > 0 ? ", " : "", name,
                     mapping_description(n->mapping));
    }
    if (names[0] == '\0')
        return refuse(e,
                      "fits none of the formats of %s: send it without a format, or with a mapping "
                      "of your own",
                      e->vendor);
    return refuse(e, "looks like none of the formats of %s: --format NAME chooses one of %s",
                  e->vendor, names);
}

/* --- tables --------------------------------------------------------------------------------- */

static bool is_export(const struct survey *s)
{
    for (unsigned i = 0; i < s->columns; i++) {
        if (strcmp(s->column[i].name, "ingestionId") == 0)
            return true;
    }
    return false;
}

static bool line_skip(void *events, const char *line, size_t bytes)
{
    struct send_events *e = events;
    const bool is_total = layout_is_total(line, bytes, e->input.separator);

    e->footers += is_total;
    return is_total || layout_is_blank(line, bytes, e->input.separator);
}

/* Weekly and monthly bars have the header of daily ones, so only their dates tell them apart. */
static const char *days_length_find(struct layout *l, enum date_order order)
{
    struct csv_row *row = layout_rows(l);
    int32_t day, last = 0, gap = INT32_MAX;
    bool unsaid;

    for (unsigned i = 0; row != NULL && i < RECORDS_TRIED && csv_row_read(row) > 0; i++) {
        if (local_day_read(order, row->text + row->cell[0].at, row->cell[0].bytes, &day, &unsaid) ==
            0)
            continue;
        gap = last != 0 && abs(day - last) < gap ? abs(day - last) : gap;
        last = day;
    }
    return gap >= 5 && gap <= 7 ? "1w" : gap >= 28 && gap <= 31 ? "1mo" : NULL;
}

/* It is a doubt if the length of the bars is a guess, and most dates lie further apart; or if a
 * format's weeks or months have the dates of their ends. A plan checks the latter itself. */
static void dates_check(struct send_events *e, const struct survey_column *dates)
{
    const struct table_options *o = &e->plan->options;
    const char *length = o->bar_length ?: "1d";
    const int32_t days = strcmp(length, "1d") == 0 ? 1 : strcmp(length, "1mo") == 0 ? 31 : 7;
    const uint64_t length_ns = form_length_ns(length, strlen(length), 0) ?: FORM_DAY_NS;
    struct survey_walk w;
    char date[SURVEY_VALUE_BYTES];
    unsigned gaps = 0, long_gaps = 0, fitting_gaps = 0, last_days = 0, sundays = 0, all_days = 0;
    int32_t day, last = 0;
    bool unsaid;

    for (survey_walk_init(&w, &e->plan->survey, &e->layout); survey_walk_next(&w);) {
        survey_walk_text(&w, dates, date);
        if (local_day_read(o->date_order, date, strlen(date), &day, &unsaid) == 0)
            continue;
        all_days++;
        last_days += plan_is_last_day(day, length_ns);
        sundays += plan_is_sunday_week(day, length_ns);
        gaps += last != 0 && day != last;
        long_gaps += last != 0 && abs(day - last) > days + CLOSED_DAYS_MAX;
        fitting_gaps += day != last && abs(day - last) <= days;
        last = day;
    }
    survey_walk_fini(&w);
    if (e->options->table.bar_length == NULL &&
        (2 * long_gaps > gaps || (gaps >= 3 && fitting_gaps == 0)))
        send_doubt(e,
                   "the bars would get the length %s, but most dates from \"%s\" on lie further "
                   "apart: --bar-length gives the length (1d, 1w, 1mo, 3mo)",
                   length, dates->first);
    else if (!e->is_planned && o->bar_time == TABLE_BAR_TIME_UNSAID && 2 * sundays > all_days)
        send_doubt(e, "dates like \"%s\" are " PLAN_SUNDAY_DOUBT, dates->first);
    else if (!e->is_planned && o->bar_time == TABLE_BAR_TIME_UNSAID && 2 * last_days > all_days)
        send_doubt(e,
                   "dates like \"%s\" seem to be the end of each bar, and not its start: "
                   "--bar-time start or --bar-time end says which they are",
                   dates->first);
}

/* A holiday's file has only its header. */
static bool has_no_rows(struct send_events *e)
{
    struct csv_row *row = e->unpack.ended && e->layout.has_header ? layout_rows(&e->layout) : NULL;

    return row != NULL && csv_row_read(row) > 0 && csv_row_read(row) == 0;
}

static bool is_header_utf8(struct layout *l)
{
    struct csv_row *row = layout_rows(l);

    return row == NULL || csv_row_read(row) <= 0 ||
           utf8_valid(row->lines.record, row->lines.record_bytes);
}

/* Do the first rows begin with times within a day, under the header of daily bars? */
static bool is_intraday(struct send_events *e)
{
    struct csv_row *row;

    if (strstr(e->mapping_text, DAILY_BY_DEFAULT) == NULL)
        return false;
    row = layout_rows(&e->layout);
    for (unsigned i = 0; row != NULL && i < RECORDS_TRIED && csv_row_read(row) > 0; i++) {
        const char *time = row->text + row->cell[0].at, *colon = strchr(time, ':');

        if (colon != NULL && colon > time + 1 &&
            !layout_is_footer(row->lines.record, row->lines.record_bytes, row->separator) &&
            (strncmp(colon - 1, "0:00", 4) != 0 || strchr("0 ", colon[-2]) == NULL))
            return true;
    }
    return false;
}

/* --symbol wins over the only ticker, and so does a ready format that knows the header. */
static int wide_take(struct send_events *e)
{
    struct csv_wide *w = &e->layout.wide;
    int rc = 0;

    e->input.wide = w;
    w->hides_ticker = w->tickers == 1;
    if (w->hides_ticker && e->mapping == NULL)
        rc = ready_ask_row(e, 0);
    w->hides_ticker &= rc > 0 || e->options->table.symbol != NULL;
    return rc;
}

/* Refuses a table whose columns lack names. R writes no name above its row names, so there each
 * name would be taken for the column on its left. */
static int names_check(struct send_events *e)
{
    const struct survey *s = &e->plan->survey;
    char option[PLAN_OPTION_BYTES];

    if (e->plan->options.columns != NULL)
        return 0;
    if (!e->layout.has_header)
        return refuse(e,
                      "is a table of %u columns without a header, in no known format: --columns "
                      "names them (as in --columns time,price,size), or --format NAME its format",
                      s->columns);
    if (s->longer_rows == s->records && 2 * s->filled_longer_rows > s->records)
        return refuse(
            e,
            "each row has %u cells, the header has %u: if the first cell is a row's name, "
            "as R writes it, %s names all cells; a number with a thousands separator "
            "needs quotes",
            s->columns + 1, s->columns, plan_columns_put(option, s, ",", NULL, NULL));
    return 0;
}

static int table_recognise(struct send_events *e)
{
    struct plan *p = e->plan;
    struct layout *l = &e->layout;
    int rc;

    if (p->options.columns != NULL && l->has_header)
        l->title_lines++;
    if (p->options.columns == NULL && layout_widen(l) && wide_take(e) < 0)
        return -EINVAL;
    e->input.separator = l->separator;
    e->input.title_lines = l->title_lines;
    e->input.units_line = l->units_line;
    e->input.is_skipped = line_skip;
    e->input.skip_arg = e;
    if (survey_table(&p->survey, l, &e->options->table) < 0)
        return refuse(e, "%s", l->error);
    rc = e->mapping != NULL ? 1 : e->input.wide != NULL ? 0 : ready_ask_table(e);
    rc = rc == 0 && e->vendor != NULL ? vendor_take(e) : rc;
    if (rc > 0 && e->options->format == NULL && is_intraday(e)) {
        e->mapping = NULL;
        e->mapping_name = e->mapping_text = NULL;
        rc = 0;
    }
    const unsigned kinds = p->survey.column[0].kinds;
    const bool has_short_year = (kinds & SURVEY_SHORT_YEAR) != 0;

    if (rc > 0 && has_short_year && (kinds & SURVEY_MONTH_FIRST) != 0 &&
        p->options.date_order == DATE_ORDER_UNSAID)
        p->options.date_order = DATE_ORDER_MONTH_FIRST;
    /* Released loads took other ambiguous dates for days, and the length is part of their ids. */
    if (rc > 0 && p->options.bar_length == NULL && strstr(e->mapping_text, "$file.length") != NULL)
        p->options.bar_length =
            days_length_find(l, has_short_year ? p->options.date_order : DATE_ORDER_UNSAID);
    if (rc > 0 && strstr(e->mapping_text, DAILY_BY_DEFAULT) != NULL)
        dates_check(e, &p->survey.column[0]);
    layout_say(e);
    if (rc > 0) {
        plan_numbers_for_mapping(p, l, mapping_separator(e->mapping));
        e->numbers = p->options.numbers;
    }
    if (rc != 0)
        return rc;
    if (is_export(&p->survey)) {
        say(e, ": an export of Sluice");
        e->input.is_skipped = NULL;
        return 1;
    }
    if (names_check(e) < 0)
        return -EINVAL;
    e->is_planned = true;
    if (plan_settle(p, l) < 0)
        return p->survey.records == 0 && plan_column(p, "timestamp") != NULL && has_no_rows(e) ? 0
               : p->options.columns == NULL && !is_header_utf8(l)
                   ? refuse(e, CSV_HEADER_NOT_UTF8 "; and %s", p->error)
                   : refuse(e, "%s", p->error);
    e->form.time_unit = p->unit;
    if (p->options.day_is_time && p->options.bar_length != NULL)
        dates_check(e, plan_column(p, "day"));
    plan_say(e);
    return 1;
}

/* --- JSON ----------------------------------------------------------------------------------- */

/* Is one of the first records an event as Sluice writes it? Its unit of time may be another. */
static bool is_own_json(struct send_events *e, size_t at)
{
    const struct layout *l = &e->layout;
    const struct survey *s = &e->plan->survey;
    const struct table_options *o = &e->options->table;
    unsigned names = 0;
    size_t bytes;

    survey_json(&e->plan->survey, l, at, o);
    if (o->symbol_parts > 0 || o->onlys > 0 || o->signed_sizes ||
        o->bar_time == TABLE_BAR_END) /* only a plan can do these */
        return false;
    for (const struct survey_column *c = s->column; c < s->column + s->columns; c++) {
        if (strcmp(c->name, "timestamp") == 0 && (c->first_kinds & SURVEY_EPOCH) != 0 &&
            !e->options->table.has_time_unit)
            e->form.time_unit = c->unit;
        names += strcmp(c->name, "type") == 0 || strcmp(c->name, "source") == 0 ||
                 strcmp(c->name, "id") == 0;
    }
    for (unsigned i = 0; i < RECORDS_TRIED && (bytes = layout_record(l, &at)) > 0; i++) {
        if (json_event_read(&e->form, l->text + at - bytes, bytes) == 0)
            return true;
    }
    form_reset(&e->form);
    return names == 3 && e->options->table_option == NULL;
}

/* Makes the reader go into the list of the object that is the file. Returns where its records
 * begin, or an error. */
static ssize_t list_enter(struct send_events *e)
{
    const struct layout *l = &e->layout;
    const char *said = e->options->list;
    const struct layout_list *list = l->list;

    while (said != NULL && list < l->list + l->lists && strcmp(list->name, said) != 0)
        list++;
    if (list == l->list + l->lists)
        return refuse(e, "is no JSON object with a list \"%s\" in its first %u KiB", said,
                      UNPACK_HEAD_BYTES / 1024);
    if (said == NULL && l->lists > 1)
        return refuse(e,
                      "is an object with several lists, such as \"%s\" and \"%s\": --list NAME "
                      "says which to send",
                      l->list[0].name, l->list[1].name);
    e->input.is_stream = true;
    e->input.list_at = list->at;
    e->input.list_depth = list->depth;
    e->input.has_other_lists = said != NULL;
    return (ssize_t)list->at + 1;
}

/* Are the amounts within objects or lists? In a refused file, a size beside them does not count. */
static bool is_nested_only(const struct plan *p, bool is_refused)
{
    unsigned kinds = 0;

    for (unsigned i = 0; i < p->survey.columns; i++) {
        const struct survey_column *c = &p->survey.column[i];
        const bool is_nested = c->kinds == SURVEY_NESTED && c->values == 0;

        if (is_refused && plan_is_size(p->field[i]))
            continue;
        if ((plan_is_amount(p->field[i]) && !is_nested) || strcmp(p->field[i], "bids") == 0)
            return false;
        kinds |= c->kinds;
    }
    return (kinds & SURVEY_NESTED) != 0;
}

/* Does the JSON begin with a whole column under a usual name? That is a list of plain values,
 * or an object whose keys count or time the rows. */
static bool begins_with_column(const struct layout *l)
{
    char name[64], first[2];

    return (sscanf(l->text, " { \"%63[^\"]\" : [ %*[^][{,]%1[],]", name, first) == 2 ||
            sscanf(l->text, " { \"%63[^\"]\" : { \"%1[0-9]", name, first) == 2) &&
           column_name_is_known(name);
}

/* Are the prices whole columns? A ticker has lists of prices, too, but no list of times. */
static bool is_by_columns(const struct survey *s)
{
    bool has_rows = false, has_prices = false;

    SURVEY_EACH (c, s) {
        has_rows |= c->has_row_keys || (c->has_list && column_name_rank(c->name, "timestamp") > 0);
        has_prices |=
            (c->has_list || c->has_row_keys) &&
            (column_name_rank(c->name, "price") > 0 || column_name_rank(c->name, "close") > 0 ||
             column_name_rank(c->name, "bid_price") > 0);
    }
    return has_rows && has_prices;
}

static int by_columns_refuse(struct send_events *e)
{
    return refuse(e, "is JSON by columns, in which each key has the values of all rows: write one "
                     "object for each row, as pandas does with to_json(orient=\"records\")");
}

/* Flat objects with usual names are read by the mapping that --dry-run prints. */
static int plain_json_take(struct send_events *e)
{
    struct plan *p = e->plan;
    char error[MAPPING_ERROR_BYTES];
    size_t bytes;
    FILE *out;

    if (p->survey.records == 0 && !e->unpack.ended && begins_with_column(&e->layout))
        return by_columns_refuse(e);
    if (p->survey.records == 0)
        return e->unpack.ended
                   ? refuse(e, "is broken JSON: its first record has no end")
                   : refuse(e, "is JSON whose first record is broken, or longer than %u bytes",
                            UNPACK_HEAD_BYTES);
    if (p->survey.list_values > 0 && p->survey.columns == 0)
        return refuse(
            e,
            "is JSON in no known format, and its records are lists of %u values: --columns names "
            "them (as in --columns time,open,high,low,close,volume), or --format NAME their format",
            p->survey.list_values);
    if (p->survey.is_by_place && p->survey.columns != p->survey.list_values)
        return refuse(e, "its first record has %u values, and --columns names %u",
                      p->survey.list_values, p->survey.columns);
    if (p->survey.columns == 0)
        return refuse(e, "is JSON in no known format, and its records are no objects with names: "
                         "--format NAME reads it by a mapping");
    if (e->input.list_depth > 0)
        survey_outer_begin(&p->survey.outer, &e->layout);
    e->is_planned = true;
    const int rc = plan_settle(p, &e->layout);

    if (is_nested_only(p, rc < 0) && is_by_columns(&p->survey))
        return by_columns_refuse(e);
    if (is_nested_only(p, rc < 0))
        return refuse(
            e, "is JSON in no known format, and has its values within objects or lists: "
               "--format NAME reads it by a mapping, and --dry-run prints one to start from");
    if (rc < 0)
        return refuse(e, "%s", p->error);
    free(e->own_text);
    mapping_free(e->own_mapping);
    e->own_mapping = NULL;
    e->own_text = NULL;
    out = open_memstream(&e->own_text, &bytes);
    if (out == NULL)
        return refuse(e, "%s", strerror(errno));
    plan_mapping_print(p, &e->layout, e->source, false, out);
    fclose(out);
    if (mapping_compile(&e->own_mapping, "its mapping", e->own_text, bytes, error) < 0)
        return refuse(e, "%s", error);
    e->mapping = e->own_mapping;
    e->numbers = p->options.numbers;
    if (p->options.day_is_time && p->options.bar_length != NULL)
        dates_check(e, plan_column(p, "day"));
    plan_say(e);
    return 1;
}

/* Does the mapping of --format read the object that is the file, rather than its list? */
static bool mapping_takes_whole(struct send_events *e)
{
    static uint8_t event[SEND_EVENT_BYTES_MAX];
    const struct mapping_context context = send_format_context(e);
    struct mapping_fault fault;
    size_t end;

    return mapping_walks_lists(e->mapping) ||
           mapper_event(e->mapper, e->mapping, &context, e->layout.text, e->layout.bytes, &end,
                        event, sizeof event, &fault) > 0;
}

static int json_recognise(struct send_events *e)
{
    const struct layout *l = &e->layout;
    const bool has_format = e->mapping != NULL;
    ssize_t at = 0;
    size_t first = 0;
    int rc = 0;

    e->input.title_lines = l->title_lines;
    e->input.has_list_records = l->has_list_records;
    e->input.is_stream = l->has_list_records ||
                         (l->is_list && layout_record(l, &first) > 0 && l->text[first - 1] == ']');
    if (e->options->list == NULL)
        rc = has_format ? l->lists == 0 || mapping_takes_whole(e) : ready_ask_records(e, 0);
    if (rc == 0 && e->options->list == NULL && !has_format)
        rc = ready_ask_beginning(e);
    if (rc == 0 && e->options->list == NULL && e->vendor != NULL)
        rc = vendor_take(e);
    if (rc == 0 &&
        (e->options->list != NULL || (l->lists > 0 && (has_format || !is_own_json(e, 0))))) {
        at = list_enter(e);
        rc = at < 0 ? (int)at : has_format ? 1 : ready_ask_records(e, (size_t)at);
    }
    rc = rc == 0 && e->vendor != NULL ? vendor_take(e) : rc;
    layout_say(e);
    if (rc != 0)
        return rc;
    if (!is_own_json(e, (size_t)at) && (e->plan->survey.records > 0 || !l->is_list))
        return plain_json_take(e);
    say(e, ": Sluice's own form");
    return 1;
}

/* --- the whole ------------------------------------------------------------------------------ */

int send_recognise(struct send_events *e)
{
    const struct send_options *o = e->options;
    const struct unpack *u = &e->unpack;
    const bool is_table =
        o->from == SEND_FROM_CSV || (e->mapping && mapping_is_for_csv(e->mapping));
    int rc;

    e->is_planned = false;
    if (layout_find(&e->layout, u->head, u->head_end, u->ended && u->dbn == NULL,
                    is_table                    ? LAYOUT_TABLE
                    : o->from == SEND_FROM_JSON ? LAYOUT_JSON
                                                : LAYOUT_UNSAID,
                    o->table.separator) < 0)
        return refuse(e, "%s", u->error[0] != '\0' ? u->error : e->layout.error);
    if (e->layout.kind == LAYOUT_EMPTY)
        return 0;
    if (e->plan == NULL)
        e->plan = cli_alloc(sizeof *e->plan);
    if (e->mapper == NULL && mapper_open(&e->mapper) < 0)
        return refuse(e, "%s", strerror(ENOMEM));
    e->plan->options = o->table;
    e->plan->unit = o->time_unit;
    e->plan->has_source = o->source != NULL;
    e->plan->keeps_ids = o->allow_missing_ids && !o->udp;
    e->plan->has_now = o->now;
    e->plan->has_row_order = o->row_order != SEND_ORDER_UNSAID;
    e->plan->round = o->round;
    e->plan->scales_all = o->numbers == FORM_NUMBERS_SCALED;
    e->plan->survey.columns = 0;
    e->is_json = e->layout.kind == LAYOUT_JSON;
    rc = e->is_json ? json_recognise(e) : table_recognise(e);
    if (rc > 0 && e->mapping != NULL && !e->is_planned)
        say(e, ": the format %s%s%s",
            e->mapping_name != NULL && e->based_on[0] == '\0' ? e->mapping_name : o->format,
            e->based_on[0] != '\0' ? ", based on " : "", e->based_on);
    if (rc > 0 && o->format == NULL && e->mapping_name != NULL)
        say(e, " (%s)%s", mapping_description(e->mapping),
            send_options_fit_mappings(o) ? ""
                                         : "; it says how types, columns, numbers and times are "
                                           "read, and the options for these do not apply");
    e->market = SEND_MARKET_PLAIN;
    if (rc > 0 && send_market_find(e) < 0)
        return -EINVAL;
    const char *suffix = send_market_suffix(e->market);

    if (e->market == SEND_MARKET_FUTURES)
        say(e, "; futures, so %s is added to a symbol that spot has, too", suffix);
    else if (e->market >= SEND_MARKET_MARK)
        say(e, "; mark, index or premium prices%s, so %s is added to the symbol",
            e->market == SEND_MARKET_REFERENCE ? " outside the folder that tells which" : "",
            suffix);
    if (rc > 0 && send_is_bitmex(e))
        say(e, "; from BitMEX, so the source is bitmex");
    if (rc > 0)
        send_ticks_say(e);
    if (rc > 0 && e->is_planned)
        send_doubts_check(e);
    e->keeps_old_ids = *suffix != '\0' || (e->is_planned && plan_id_lacks_volume(e->plan));
    return rc > 0 && e->has_doubt ? -EILSEQ : rc;
}
