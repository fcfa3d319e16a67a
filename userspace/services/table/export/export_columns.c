/*
 * export_columns.c - lists the columns that an answer can have, and looks names up among them.
 */
#include "table/export/export_columns.h"

#include <ctype.h>

#include "base/distance.h"
#include "base/text_fault.h"
#include "event/bar_columns.h"
#include "event/event_view.h"
#include "proto/event.pb.h"
#include "table/columns/event_batch.h"
#include "table/export/export_books.h"
#include "table/export/export_markouts.h"

#define REFUSE(error, ...) text_refuse(error, EXPORT_ERROR_BYTES, __VA_ARGS__)

static_assert(EVENT_COLUMNS_END <= ROWS_COLUMNS_MAX && ROWS_COLUMNS_MAX <= COLUMNS_MAX, "all fit");
static_assert(SCHEMA_ERROR_BYTES <= EXPORT_ERROR_BYTES, "a sentence of a schema fits");

static void add(struct rows_columns *list, unsigned at, const char *name)
{
    assert(list->n < ROWS_COLUMNS_MAX);
    list->at[list->n] = (uint8_t)at;
    list->field[list->n] = NULL;
    list->markout[list->n] = (struct markout_column){ .value = MARKOUT_NONE };
    list->name[list->n++] = name;
}

static void add_field(struct rows_columns *list, const struct schema_field *f, const char *name)
{
    add(list, 0, name);
    list->field[list->n - 1] = f;
}

static bool are_events(const sluice_v1_QueryRequest *r)
{
    return r->what != sluice_v1_QueryRequest_What_BARS && !rows_are_counts(r) &&
           !export_has_books(r);
}

static bool is_of_quote(enum event_column id)
{
    return id == EVENT_COLUMN_QUOTE_TIME || id == EVENT_COLUMN_QUOTE_TIME_NS;
}

static bool has_quotes(const sluice_v1_QueryRequest *r)
{
    return r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE && !markout_is_wanted(r);
}

static void list_times_table(struct rows_columns *ret, bool is_text)
{
    if (is_text) {
        add(ret, (unsigned)event_member_find("timestamp", strlen("timestamp")), "timestamp");
        add(ret, (unsigned)event_member_find("symbol", strlen("symbol")), "symbol");
    } else {
        add(ret, EVENT_COLUMN_TIME, "time");
        add(ret, EVENT_COLUMN_TIME_NS, "time_ns");
        add(ret, EVENT_COLUMN_SYMBOL, "symbol");
    }
}

static void list_trade_with_quote(struct rows_columns *ret)
{
    const unsigned raw = (unsigned)event_member_find("rawBase64", strlen("rawBase64"));

    for (unsigned i = 0; i < raw; i++) {
        if (event_member_is_of_type(i, "trade"))
            add(ret, i, event_member_name(i));
        else if (event_member_is_of_type(i, "quote"))
            add(ret, i + ROWS_OF_QUOTE, event_member_name(i));
    }
    add(ret, (unsigned)event_member_find("timestamp", strlen("timestamp")) + ROWS_OF_QUOTE,
        "quoteTime");
    for (unsigned i = raw; i < event_members(); i++) /* later columns move no released one */
        if (event_member_is_of_type(i, "trade"))
            add(ret, i, event_member_name(i));
}

static void list_all(struct rows_columns *ret, const sluice_v1_QueryRequest *r, bool is_text)
{
    const struct bar_column *bar[BAR_COLUMNS_MAX];

    ret->n = 0;
    if (r->what == sluice_v1_QueryRequest_What_BARS) {
        for (unsigned i = 0, n = bar_columns(r, bar); i < n; i++)
            add(ret, i, bar[i]->name);
    } else if (export_has_books(r)) {
        for (unsigned i = 0; i < BOOK_COLUMNS; i++)
            if (!is_text || book_columns[i].text_name != NULL)
                add(ret, i, is_text ? book_columns[i].text_name : book_columns[i].name);
    } else if (rows_are_coverage(r)) {
        for (unsigned i = 0; i < ROWS_COVERAGE_COLUMNS; i++)
            if (rows_coverage_name(r, i) != NULL)
                add(ret, i, rows_coverage_name(r, i));
    } else if (rows_are_counts(r)) {
        if (rows_group_name(r) != NULL)
            add(ret, ROWS_COUNT_GROUP, rows_group_name(r));
        add(ret, ROWS_COUNT_EVENTS, "events");
    } else if (r->has_times) {
        list_times_table(ret, is_text);
    } else if (is_text && has_quotes(r)) {
        list_trade_with_quote(ret);
    } else if (is_text) {
        for (unsigned i = 0; i < event_members(); i++)
            add(ret, i, event_member_name(i));
    } else {
        for (enum event_column id = EVENT_COLUMN_TIME; id < EVENT_COLUMNS_END; id++)
            if (!is_of_quote(id) || has_quotes(r))
                add(ret, id, event_column(id)->name);
    }
}

/* --- the usual ones --------------------------------------------------------------------------- */

/* A long after a time has its nanoseconds, which the times of Arrow have themselves. */
static bool repeats_a_time(enum event_column id)
{
    return event_column(id)->type == COLUMN_LONG && event_column(id - 1)->type == COLUMN_TIME;
}

static bool is_usual(enum event_column id, const sluice_v1_QueryRequest *r,
                     enum export_format format)
{
    const bool has_ticks =
        has_quotes(r) || (r->market == sluice_v1_QueryRequest_Market_LATEST && r->types_count == 0);
    bool is_filled = has_ticks
                         ? is_of_quote(id) || event_batch_fills(id, sluice_v1_EventType_TRADE) ||
                               event_batch_fills(id, sluice_v1_EventType_QUOTE)
                     : r->market == sluice_v1_QueryRequest_Market_BOOK
                         ? event_batch_fills(id, sluice_v1_EventType_ORDERBOOK)
                     : markout_is_wanted(r) && r->types_count == 0
                         ? event_batch_fills(id, sluice_v1_EventType_TRADE)
                         : r->types_count == 0;

    for (pb_size_t i = 0; i < r->types_count; i++)
        is_filled |= event_batch_fills(id, r->types[i]);
    return is_filled && id != EVENT_COLUMN_LOG_POSITION && id != EVENT_COLUMN_SCHEMA_ERROR &&
           !(format == EXPORT_ARROW && repeats_a_time(id));
}

static void choose_usual(struct rows_columns *ret, const sluice_v1_QueryRequest *r,
                         enum export_format format)
{
    const bool has_all_types =
        r->types_count == 0 && r->market == sluice_v1_QueryRequest_Market_NO_MARKET;
    struct rows_columns all;

    list_all(&all, r, export_has_books(r) && format == EXPORT_TEXT);
    for (unsigned i = 0; i < all.n; i++)
        if (export_has_books(r)
                ? all.at[i] != BOOK_COLUMN_TIME_NS || format == EXPORT_PARQUET
                : !are_events(r) || (format != EXPORT_TEXT && is_usual(all.at[i], r, format)))
            add(ret, all.at[i], all.name[i]);
    if (are_events(r) && has_all_types)
        ret->whole = *event_reading_schemas(ret->reading);
    for (pb_size_t i = 0; are_events(r) && i < r->types_count; i++)
        if (r->types[i] >= SETTINGS_CUSTOM_MIN && r->types[i] < SETTINGS_TYPES)
            ret->whole.of[r->types[i]] = event_reading_schemas(ret->reading)->of[r->types[i]];
}

/* Returns false if there is no room for another column. */
static bool add_made(struct export_columns *c, const char *name, const char *suffix)
{
    const unsigned n = c->chosen.n;

    if (n == ROWS_COLUMNS_MAX || strlen(name) + strlen(suffix) >= ROWS_PATH_BYTES)
        return false;
    strcpy(stpcpy(c->made[n], name), suffix);
    add(&c->chosen, 0, c->made[n]);
    return true;
}

static bool add_markout(struct export_columns *c, struct markout_column markout, const char *name,
                        const char *suffix)
{
    const bool fits = add_made(c, name, suffix);

    if (fits)
        c->chosen.markout[c->chosen.n - 1] = markout;
    return fits;
}

/* The members of the left side as text. JSON has a type's message, and CSV its fields. */
static bool choose_left(struct export_columns *c, const sluice_v1_QueryRequest *r, bool is_json)
{
    const bool are_trades = markout_is_of_trades(r);
    const struct schema *s = !are_trades && r->types[0] < SETTINGS_TYPES
                                 ? event_reading_schemas(&c->reading)->of[r->types[0]]
                                 : NULL;
    char path[SCHEMA_PATH_BYTES];
    bool fits = true;

    for (unsigned i = 0; i < event_members(); i++) {
        const char *name = event_member_name(i);

        if (event_member_is_of_type(i, are_trades ? "trade" : "custom") &&
            strcmp(name, "rawBase64") != 0 && (s == NULL || strncmp(name, "body", 4) != 0))
            add(&c->chosen, i, name);
    }
    for (unsigned i = 0; fits && s != NULL && i < (is_json ? 1 : s->field->children); i++) {
        const struct schema_field *f = is_json ? s->field : s->field->child[i];

        if ((fits = add_made(c, schema_path(path, f), "")))
            c->chosen.field[c->chosen.n - 1] = f;
    }
    return fits;
}

static int choose_usual_with_markouts(struct export_columns *c, const sluice_v1_QueryRequest *r,
                                      const struct export_options *o,
                                      char error[EXPORT_ERROR_BYTES])
{
    const bool is_text = o->format == EXPORT_TEXT;
    const enum markout_value last = o->format == EXPORT_PARQUET ? MARKOUT_TIME_NS : MARKOUT_TIME;
    bool fits = true;

    if (!is_text)
        choose_usual(&c->chosen, r, o->format);
    else if (r->has_times)
        list_times_table(&c->chosen, true);
    else
        fits = choose_left(c, r, o->text == ROWS_JSON);
    for (uint8_t i = 0; i < c->offsets.n; i++)
        for (enum markout_value value = MARKOUT_BID_PRICE; value <= last; value++)
            fits &= add_markout(c, (struct markout_column){ value, i },
                                export_markouts_name(value, is_text), c->offsets.suffix[i]);
    return fits ? 0
                : REFUSE(error,
                         "the answer would have more than %u columns: choose some with `columns`, "
                         "like time,symbol,mid",
                         ROWS_COLUMNS_MAX);
}

/* --- by name ---------------------------------------------------------------------------------- */

/* The spelling in which names are compared. JSON's `timestamp` is the table's `time`. */
static const char *plain_name(char ret[ROWS_NAME_BYTES], const char *name)
{
    size_t n = 0;

    for (; *name != '\0' && n < ROWS_NAME_BYTES - 1; name++)
        if (*name != '_')
            ret[n++] = (char)tolower((unsigned char)*name);
    ret[n] = '\0';
    return strcmp(ret, "timestamp") == 0     ? "time"
           : strcmp(ret, "timestampns") == 0 ? "timens"
                                             : ret;
}

/* Returns the place of the name that is most like this one. */
static unsigned nearest(const struct rows_columns *all, const char *name, uint32_t *ret_distance)
{
    char a[ROWS_NAME_BYTES], b[ROWS_NAME_BYTES];
    const char *wanted = plain_name(a, name);
    uint32_t least = UINT32_MAX;
    unsigned best = 0;

    *ret_distance = UINT32_MAX;
    for (unsigned i = 0; i < all->n && *ret_distance != 0; i++) {
        const char *known = plain_name(b, all->name[i]);
        uint32_t distance = name_distance(wanted, known);

        *ret_distance = distance < *ret_distance ? distance : *ret_distance;
        if (distance > 0 && strcmp(known, "time") == 0 &&
            name_distance(wanted, "timestamp") < distance)
            distance = name_distance(wanted, "timestamp");
        if (distance < least) {
            least = distance;
            best = i;
        }
    }
    return best;
}

static int refuse_unknown(const char *name, const char *like, const sluice_v1_QueryRequest *r,
                          bool is_text, char error[EXPORT_ERROR_BYTES])
{
    struct rows_columns others;
    uint32_t distance;

    list_all(&others, r, !is_text);
    (void)nearest(&others, name, &distance);
    const struct schemas *all = schemas_now();

    for (unsigned type = SETTINGS_CUSTOM_MIN; are_events(r) && type < SETTINGS_TYPES; type++)
        if (all->of[type] != NULL && schema_named_loosely(all->of[type]->field, name, strlen(name)))
            return REFUSE(error, "there is no column '%s'; did you mean '%s.%s'?", name,
                          schema_name(all->of[type]), name);
    if (distance == 0)
        return REFUSE(error, "only %s have the column '%s'",
                      is_text ? "Parquet and Arrow" : "JSON and CSV", name);
    return REFUSE(error, "there is no column '%s'; did you mean '%s'?", name, like);
}

/* Adds the column of a markout, or one for each offset if the name has no suffix. Returns 1 if the
 * name is none of these. */
static int choose_markouts(struct export_columns *c, const char *name, bool is_text,
                           char error[EXPORT_ERROR_BYTES])
{
    char a[ROWS_NAME_BYTES], b[ROWS_NAME_BYTES], whole[ROWS_NAME_BYTES];
    const char *wanted = plain_name(a, name);
    const unsigned before = c->chosen.n;

    for (enum markout_value value = MARKOUT_BID_PRICE; value <= MARKOUT_TIME_NS - is_text;
         value++) {
        const char *bare = export_markouts_name(value, false);

        for (uint8_t i = 0; i < c->offsets.n; i++) {
            const bool is_bare = strcmp(wanted, plain_name(b, bare)) == 0;

            snprintf(whole, sizeof whole, "%s%s", bare, c->offsets.suffix[i]);
            if (!is_bare && strcmp(wanted, plain_name(b, whole)) != 0)
                continue;
            for (unsigned k = 0; k < before; k++)
                if (c->chosen.markout[k].value == value && c->chosen.markout[k].offset == i)
                    return REFUSE(error, "the column '%s' is named twice", whole);
            if (!add_markout(c, (struct markout_column){ value, i }, name,
                             is_bare ? c->offsets.suffix[i] : ""))
                return REFUSE(error, "at most %u columns can be named", ROWS_COLUMNS_MAX);
        }
    }
    return c->chosen.n == before;
}

static int choose(struct export_columns *c, const char *name, sluice_v1_QueryRequest *r,
                  bool is_text, char error[EXPORT_ERROR_BYTES])
{
    struct rows_columns *chosen = &c->chosen;
    const struct schema_field *f = NULL;
    struct rows_columns all;
    uint32_t distance;
    int e = -ENOENT;
    unsigned i;

    if (name[0] == '\0' || strlen(name) >= ROWS_PATH_BYTES ||
        name[strspn(name, ROWS_NAME_LETTERS)] != '\0')
        return REFUSE(error, "columns are names with commas between them, like time,symbol,price");
    if (chosen->n == ROWS_COLUMNS_MAX)
        return REFUSE(error, "at most %u columns can be named", ROWS_COLUMNS_MAX);
    const int of_markouts = choose_markouts(c, name, is_text, error);

    if (of_markouts <= 0)
        return of_markouts;
    r->bar_vwap |= r->what == sluice_v1_QueryRequest_What_BARS && strcasecmp(name, "vwap") == 0;
    list_all(&all, r, is_text);
    i = nearest(&all, name, &distance);
    if (distance > 0 && are_events(r) && !r->has_times)
        e = schemas_find(event_reading_schemas(chosen->reading), name, strlen(name),
                         SCHEMAS_LOOSELY, &f, error);
    if (distance > 0 && e == -ENOENT && c->offsets.n > 0 && (distance > 2 || r->has_times))
        return REFUSE(error,
                      "there is no column '%s'; those of the quotes are like mid%s and bid_price%s",
                      name, c->offsets.suffix[0], c->offsets.suffix[0]);
    if (distance > 0 && e < 0)
        return e == -ENOENT ? refuse_unknown(name, all.name[i], r, is_text, error) : e;
    for (unsigned k = 0; k < chosen->n; k++)
        if (chosen->field[k] == f && chosen->markout[k].value == MARKOUT_NONE &&
            (f != NULL || chosen->at[k] == all.at[i]))
            return REFUSE(error, "the column '%s' is named twice", name);
    if (f != NULL)
        add_field(chosen, f, name);
    else
        add(chosen, all.at[i], name);
    return 0;
}

static const char *without_blanks(char *name)
{
    for (size_t n = strlen(name); n > 0 && name[n - 1] == ' ';)
        name[--n] = '\0';
    return name + strspn(name, " ");
}

/* For counts by a field; otherwise `group` is NULL. Returns 0. */
static int give_group_field(struct rows_columns *chosen, const struct schema_field *group)
{
    for (unsigned i = 0; group != NULL && i < chosen->n; i++)
        if (chosen->at[i] == ROWS_COUNT_GROUP)
            chosen->field[i] = group;
    return 0;
}

int export_columns_find(struct export_columns *ret, const struct export_options *options,
                        sluice_v1_QueryRequest *request, char error[EXPORT_ERROR_BYTES])
{
    const bool is_text = options->format == EXPORT_TEXT;
    const struct schema_field *group = NULL;
    char *rest = ret->names;
    int e = 0;

    ret->reading = (struct event_reading){ 0 };
    ret->chosen = (struct rows_columns){ .reading = &ret->reading };
    ret->offsets.n = 0;
    if (is_text && request->market == sluice_v1_QueryRequest_Market_WITH_QUOTE &&
        (options->text == ROWS_ENVELOPE || options->text == ROWS_ORIGINAL))
        return REFUSE(error, "trades with quotes have no other shape");
    if (markout_is_wanted(request) && markout_read_offsets(&ret->offsets, request->offsets) < 0)
        return REFUSE(error, "offsets takes " MARKOUT_OFFSETS);
    ret->chosen.offsets = ret->offsets.n;
    if (ret->offsets.n > 0 && options->columns == NULL && are_events(request))
        return choose_usual_with_markouts(ret, request, options, error);
    if (is_text && has_quotes(request) && options->columns == NULL) {
        list_trade_with_quote(&ret->chosen);
        return 0;
    }
    if (request->what == sluice_v1_QueryRequest_What_BY_FIELD &&
        rows_group_field(request, &group, error) < 0)
        return -EINVAL;
    if (options->columns == NULL) {
        choose_usual(&ret->chosen, request, options->format);
        return give_group_field(&ret->chosen, group);
    }
    if (is_text && (options->text == ROWS_ENVELOPE || options->text == ROWS_ORIGINAL))
        return REFUSE(error, "columns cannot be chosen together with a shape");
    if (strlen(options->columns) >= sizeof ret->names)
        return REFUSE(error, "the list of columns has at most %zu bytes", sizeof ret->names - 1);
    strcpy(ret->names, options->columns);
    while (e == 0 && rest != NULL)
        e = choose(ret, without_blanks(strsep(&rest, ",")), request, is_text, error);
    return e ?: give_group_field(&ret->chosen, group);
}
