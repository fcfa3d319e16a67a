/*
 * rows.c - writes events, counts and bars as lines of JSON or CSV.
 */
#include "event/rows.h"

#include <errno.h>
#include <inttypes.h>
#include <stdbool.h>
#include <string.h>

#include "base/clock.h"
#include "base/output/formula_guard.h"
#include "base/protobuf/event_bounds.h"
#include "base/text.h"
#include "event/bar_columns.h"
#include "event/event_json.h"
#include "proto/event.pb.h"

#define LIST_BYTES_MAX (EVENT_LEVELS_MAX * 56u) /* of the levels of a side, or of attributes */
#define MINUTE_NS      (60 * NS_PER_S)

static bool is_json(enum rows_format format)
{
    return format != ROWS_CSV && format != ROWS_CSV_VERBATIM;
}

static int written(FILE *out) { return ferror(out) ? -EIO : 0; }

/* --- cells ------------------------------------------------------------------------------------ */

/* Writes untrusted text in a cell. ROWS_CSV makes a spreadsheet show it, and not compute it. */
static void csv_text(FILE *out, enum rows_format format, const char *text, size_t bytes)
{
    bool formula = format == ROWS_CSV && formula_needs_guard(text, bytes), quoted = formula;

    for (size_t i = 0; i < bytes; i++)
        quoted |= text[i] == '"' || text[i] == ',' || (unsigned char)text[i] < ' ';
    if (quoted)
        fputc('"', out);
    if (formula)
        fputc('\'', out);
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] == '"')
            fputc('"', out);
        fputc(text[i], out);
    }
    if (quoted)
        fputc('"', out);
}

/* Writes a cell of a count or a bar. An empty number has no value. */
static void put_cell(FILE *out, enum rows_format format, const struct rows_columns *columns,
                     unsigned i, const char *text, bool is_number)
{
    if (is_json(format))
        fprintf(out, "%s\"%s\":", i == 0 ? "{" : ", ", columns->name[i]);
    else if (i > 0)
        fputc(',', out);
    if (is_number)
        fputs(is_json(format) && text[0] == '\0' ? "null" : text, out);
    else if (is_json(format))
        text_json_print(out, text);
    else
        csv_text(out, format, text, strlen(text));
    if (i + 1 == columns->n)
        fputs(is_json(format) ? "}\n" : "\n", out);
}

/* --- events ----------------------------------------------------------------------------------- */

/* The columns are in this order, with `verbatim` before GROUP_EXTRA. Later additions come last,
 * where they move no column that a program finds by its number. */
enum group { GROUP_PLAIN, GROUP_NESTED, GROUP_EXTRA, GROUP_APPENDED };

static enum group group_of(unsigned member)
{
    const enum value_kind kind = event_member_kind(member);

    return event_member_is_appended(member)             ? GROUP_APPENDED
           : event_member_is_extra(member)              ? GROUP_EXTRA
           : kind == VALUE_LIST || kind == VALUE_OBJECT ? GROUP_NESTED
                                                        : GROUP_PLAIN;
}

/* PRICE:SIZE[:ORDERS], with blanks between the levels. */
static int csv_levels(FILE *out, enum rows_format format, struct event_view *view, unsigned member)
{
    char text[LIST_BYTES_MAX];
    struct event_walk walk;
    size_t bytes = 0;

    for (event_walk_init(&walk, view, member); event_walk_next(&walk, view);) {
        for (enum event_level_member m = EVENT_LEVEL_PRICE; m <= EVENT_LEVEL_ORDERS; m++) {
            struct value v = event_level_value(&walk, view, m);

            if (v.kind == VALUE_NONE)
                continue;
            if (v.bytes >= sizeof text - bytes)
                return -EBADMSG;
            if (bytes > 0)
                text[bytes++] = m == EVENT_LEVEL_PRICE ? ' ' : ':';
            memcpy(text + bytes, v.text, v.bytes);
            bytes += v.bytes;
        }
    }
    csv_text(out, format, text, bytes);
    return 0;
}

static int csv_attributes(FILE *out, enum rows_format format, struct event_view *view,
                          unsigned member)
{
    char text[LIST_BYTES_MAX];
    struct event_walk walk;
    size_t bytes = 0;

    for (event_walk_init(&walk, view, member); event_walk_next(&walk, view);) {
        struct value name, v = event_attribute(&walk, &name);

        if (6 * ((size_t)name.bytes + v.bytes) + sizeof "{\"\":\"\"}" > sizeof text - bytes)
            return -EBADMSG;
        text[bytes] = bytes == 0 ? '{' : ',';
        bytes += 1 + text_json_put(text + bytes + 1, name.text, name.bytes);
        text[bytes++] = ':';
        bytes += text_json_put(text + bytes, v.text, v.bytes);
    }
    if (bytes > 0)
        text[bytes++] = '}';
    csv_text(out, format, text, bytes);
    return 0;
}

/* Writes a flag or a JSON object. */
static int csv_extra(FILE *out, enum rows_format format, struct value v)
{
    char text[EVENT_JSON_BYTES_MAX];
    const char *end;

    fputs(v.kind == VALUE_TRUE ? "true" : "", out);
    if (v.kind != VALUE_OBJECT)
        return 0;
    end = json_compact(text, text + sizeof text, json_slice_of(v));
    if (end == NULL)
        return -EBADMSG;
    csv_text(out, format, text, (size_t)(end - text));
    return 0;
}

/* A Custom that is there but empty is not the same as none. */
static bool is_empty_body(const struct event_view *view, unsigned member)
{
    return view->detail == sluice_v1_Event_custom_tag &&
           view->top[sluice_v1_Event_custom_tag].number == 0 &&
           strcmp(event_member_name(member), "body") == 0;
}

static bool text_looks_guarded(struct value v)
{
    return v.kind == VALUE_TEXT && formula_has_guard(v.text, v.bytes);
}

/* Writes a cell without its comma. Returns whether its text looks guarded. */
static bool csv_plain(FILE *out, enum rows_format format, struct event_view *view, unsigned member)
{
    const struct value v = event_value(view, member);

    if (v.kind == VALUE_TEXT)
        csv_text(out, format, v.text, v.bytes);
    else if (v.kind == VALUE_NUMBER)
        fwrite(v.text, 1, v.bytes, out);
    else if (v.kind == VALUE_TRUE || v.kind == VALUE_FALSE)
        fputs(v.kind == VALUE_TRUE ? "true" : "false", out);
    else if (is_empty_body(view, member))
        fputs("\"\"", out);
    return text_looks_guarded(v);
}

static int csv_event(FILE *out, enum rows_format format, struct event_view *view)
{
    bool looks_guarded = false;
    int e = 0;

    for (unsigned i = 0; i < event_members(); i++) {
        const enum group group = group_of(i);

        if (group == GROUP_APPENDED && format == ROWS_CSV_VERBATIM)
            looks_guarded |= text_looks_guarded(event_value(view, i));
        if (group != GROUP_PLAIN)
            continue;
        looks_guarded |= csv_plain(out, format, view, i);
        fputc(',', out);
    }
    for (unsigned i = 0; e == 0 && i < event_members(); i++) {
        if (group_of(i) != GROUP_NESTED)
            continue;
        e = event_member_kind(i) == VALUE_LIST ? csv_levels(out, format, view, i)
                                               : csv_attributes(out, format, view, i);
        fputc(',', out);
    }
    fputs(format == ROWS_CSV_VERBATIM && looks_guarded ? "true" : "", out);
    for (unsigned i = 0; e == 0 && i < event_members(); i++) {
        if (group_of(i) != GROUP_EXTRA)
            continue;
        fputc(',', out);
        e = csv_extra(out, format, event_value(view, i));
    }
    for (unsigned i = 0; e == 0 && i < event_members(); i++) {
        if (!event_member_is_appended(i))
            continue;
        fputc(',', out);
        csv_plain(out, format, view, i);
    }
    fputc('\n', out);
    return e < 0 ? e : written(out);
}

/* Programs skip an empty line, so a row with one empty cell has quotes. */
static bool is_empty_row(const struct rows_columns *columns, struct event_view views[2])
{
    struct event_view *view = &views[columns->at[0] / ROWS_OF_QUOTE];
    const unsigned member = columns->at[0] % ROWS_OF_QUOTE;
    struct event_walk walk;

    if (columns->n > 1 || is_empty_body(view, member))
        return false;
    if (event_value(view, member).kind != VALUE_LIST)
        return event_value(view, member).kind == VALUE_NONE;
    event_walk_init(&walk, view, member);
    return !event_walk_next(&walk, view);
}

static int csv_chosen(FILE *out, enum rows_format format, const struct rows_columns *columns,
                      struct event_view views[2])
{
    int e = 0;

    fputs(is_empty_row(columns, views) ? "\"\"" : "", out);
    for (unsigned i = 0; e == 0 && i < columns->n; i++) {
        struct event_view *view = &views[columns->at[i] / ROWS_OF_QUOTE];
        const unsigned member = columns->at[i] % ROWS_OF_QUOTE;

        if (group_of(member) == GROUP_EXTRA)
            e = csv_extra(out, format, event_value(view, member));
        else if (group_of(member) != GROUP_NESTED)
            csv_plain(out, format, view, member);
        else if (event_member_kind(member) == VALUE_LIST)
            e = csv_levels(out, format, view, member);
        else
            e = csv_attributes(out, format, view, member);
        fputc(i + 1 < columns->n ? ',' : '\n', out);
    }
    return e < 0 ? e : written(out);
}

/* As in the whole event, a member without a value is left out. */
static int json_chosen(FILE *out, const struct rows_columns *columns, struct event_view views[2])
{
    char text[EVENT_JSON_BYTES_MAX];
    const char *comma = "";

    fputc('{', out);
    for (unsigned i = 0; i < columns->n; i++) {
        const ssize_t n =
            event_member_put(text, sizeof text, &views[columns->at[i] / ROWS_OF_QUOTE],
                             columns->at[i] % ROWS_OF_QUOTE);

        if (n < 0)
            return (int)n;
        if (n == 0)
            continue;
        fprintf(out, "%s\"%s\":%.*s", comma, columns->name[i], (int)n, text);
        comma = ",";
    }
    fputs("}\n", out);
    return written(out);
}

int rows_event(FILE *out, enum rows_format format, const struct rows_columns *columns,
               const void *event, size_t event_bytes, const void *enrichment,
               size_t enrichment_bytes, const void *quote, size_t quote_bytes,
               const char *(*type_name)(unsigned type))
{
    struct event_view views[2]; /* the event and its quote */
    int e = event_view_init(&views[0], event, event_bytes, enrichment, enrichment_bytes, type_name);

    if (e < 0)
        return e;
    views[0].times_in_ms = columns->times == TIME_FORM_MS;
    if (is_json(format) && columns->n == 0)
        return event_shape_print(out,
                                 format == ROWS_ENVELOPE   ? EVENT_SHAPE_ENVELOPE
                                 : format == ROWS_ORIGINAL ? EVENT_SHAPE_ORIGINAL
                                                           : EVENT_SHAPE_FLAT,
                                 &views[0]);
    e = event_view_init(&views[1], quote, quote_bytes, NULL, 0, NULL);
    if (e < 0)
        return e;
    views[1].times_in_ms = views[0].times_in_ms;
    return is_json(format)  ? json_chosen(out, columns, views)
           : columns->n > 0 ? csv_chosen(out, format, columns, views)
                            : csv_event(out, format, views);
}

/* --- counts ----------------------------------------------------------------------------------- */

const char *rows_group_name(sluice_v1_QueryRequest_What what)
{
    switch (what) {
    case sluice_v1_QueryRequest_What_BY_TYPE:
        return "type";
    case sluice_v1_QueryRequest_What_BY_SYMBOL:
        return "symbol";
    case sluice_v1_QueryRequest_What_BY_SOURCE:
        return "source";
    case sluice_v1_QueryRequest_What_BY_MINUTE:
        return "minute";
    default:
        return NULL;
    }
}

/* Returns the type's name as in events as JSON. */
static void put_type(char ret[32], unsigned type, const char *(*type_name)(unsigned type))
{
    static const char *const own[] = { "0", "trade", "quote", "orderbook", "bar" };
    const char *name = type <= sluice_v1_EventType_BAR     ? own[type]
                       : type == sluice_v1_EventType_OTHER ? EXTRA_OTHER_NAME
                       : type_name != NULL                 ? type_name(type)
                                                           : NULL;

    if (name != NULL)
        snprintf(ret, 32, "%s", name);
    else
        snprintf(ret, 32, "%u", type);
}

const char *rows_group(char ret[ROWS_GROUP_BYTES], sluice_v1_QueryRequest_What what,
                       const sluice_v1_QueryCount *count, enum time_form times,
                       const char *(*type_name)(unsigned type))
{
    _Static_assert(ROWS_GROUP_BYTES >= TEXT_TIME_BYTES_MAX, "a time fits");
    if (what == sluice_v1_QueryRequest_What_BY_TYPE) {
        put_type(ret, count->type, type_name);
    } else if (what == sluice_v1_QueryRequest_What_BY_MINUTE) {
        time_form_put_period(ret, times, count->minute * MINUTE_NS, false);
    } else {
        return count->name;
    }
    return ret;
}

int rows_count(FILE *out, enum rows_format format, const struct rows_columns *columns,
               sluice_v1_QueryRequest_What what, const sluice_v1_QueryCount *count,
               const char *(*type_name)(unsigned type))
{
    char made[ROWS_GROUP_BYTES], events[24];
    const char *group = rows_group(made, what, count, columns->times, type_name);
    const bool group_is_number =
        what == sluice_v1_QueryRequest_What_BY_MINUTE && columns->times == TIME_FORM_MS;

    *text_uint64_put(events, count->events) = '\0';
    for (unsigned i = 0; i < columns->n; i++) {
        const bool is_count = columns->at[i] == ROWS_COUNT_EVENTS;

        put_cell(out, format, columns, i, is_count ? events : group, is_count || group_is_number);
    }
    return written(out);
}

/* --- bars ------------------------------------------------------------------------------------- */

int rows_bar(FILE *out, enum rows_format format, const struct rows_columns *columns,
             const sluice_v1_QueryRequest *request, const struct bar_out *bar)
{
    const struct bar_column *all[BAR_COLUMNS_MAX];
    char made[BAR_CELL_BYTES];

    (void)bar_columns(request, all);
    for (unsigned i = 0; i < columns->n; i++) {
        const struct bar_column *c = all[columns->at[i]];

        put_cell(out, format, columns, i, bar_column_text(made, c, request, bar, columns->times),
                 c->kind == BAR_TIME ? columns->times == TIME_FORM_MS : c->kind != BAR_TEXT);
    }
    return written(out);
}

/* --- the first line --------------------------------------------------------------------------- */

static void head_of_events(FILE *out)
{
    for (enum group group = GROUP_PLAIN; group <= GROUP_APPENDED; group++) {
        fputs(group == GROUP_EXTRA ? "verbatim" : "", out);
        for (unsigned i = 0; i < event_members(); i++)
            if (group_of(i) == group)
                fprintf(out, group >= GROUP_EXTRA ? ",%s" : "%s,", event_member_name(i));
    }
    fputc('\n', out);
}

void rows_head(FILE *out, enum rows_format format, const struct rows_columns *columns)
{
    if (is_json(format))
        return;
    if (columns->n == 0)
        head_of_events(out);
    for (unsigned i = 0; i < columns->n; i++)
        fprintf(out, "%s%c", columns->name[i], i + 1 < columns->n ? ',' : '\n');
}
