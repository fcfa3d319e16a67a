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

/* Writes a comma, and a flag or a JSON object. */
static int csv_extra(FILE *out, enum rows_format format, struct value v)
{
    char text[EVENT_JSON_BYTES_MAX];
    const char *end;

    fputs(v.kind == VALUE_TRUE ? ",true" : ",", out);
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
        if (group_of(i) == GROUP_EXTRA)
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

int rows_event(FILE *out, enum rows_format format, const void *event, size_t event_bytes,
               const void *enrichment, size_t enrichment_bytes,
               const char *(*type_name)(unsigned type))
{
    struct event_view view;
    int e;

    if (is_json(format))
        return event_json_print(out,
                                format == ROWS_ENVELOPE   ? EVENT_SHAPE_ENVELOPE
                                : format == ROWS_ORIGINAL ? EVENT_SHAPE_ORIGINAL
                                                          : EVENT_SHAPE_FLAT,
                                event, event_bytes, enrichment, enrichment_bytes, type_name);
    e = event_view_init(&view, event, event_bytes, enrichment, enrichment_bytes, type_name);
    return e == 0 ? csv_event(out, format, &view) : e;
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
                       const sluice_v1_QueryCount *count, const char *(*type_name)(unsigned type))
{
    _Static_assert(ROWS_GROUP_BYTES >= TEXT_TIME_BYTES_MAX, "a time fits");
    if (what == sluice_v1_QueryRequest_What_BY_TYPE) {
        put_type(ret, count->type, type_name);
    } else if (what == sluice_v1_QueryRequest_What_BY_MINUTE) {
        text_time_put(ret, count->minute * MINUTE_NS);
        strcpy(ret + 16, "Z"); /* 2026-12-21T14:30Z */
    } else {
        return count->name;
    }
    return ret;
}

int rows_count(FILE *out, enum rows_format format, sluice_v1_QueryRequest_What what,
               const sluice_v1_QueryCount *count, const char *(*type_name)(unsigned type))
{
    const char *name = rows_group_name(what), *group;
    char made[ROWS_GROUP_BYTES];

    group = rows_group(made, what, count, type_name);
    if (is_json(format)) {
        fputc('{', out);
        if (name != NULL) {
            fprintf(out, "\"%s\":", name);
            text_json_print(out, group);
            fputs(", ", out);
        }
        fprintf(out, "\"events\":%" PRIu64 "}\n", count->events);
    } else {
        if (name != NULL) {
            csv_text(out, format, group, strlen(group));
            fputc(',', out);
        }
        fprintf(out, "%" PRIu64 "\n", count->events);
    }
    return written(out);
}

/* --- bars ------------------------------------------------------------------------------------- */

int rows_bar(FILE *out, enum rows_format format, const sluice_v1_QueryRequest *request,
             const sluice_v1_QueryBar *bar)
{
    const struct bar_column *column[BAR_COLUMNS_MAX];
    const unsigned n = bar_columns(request, column);
    char made[TEXT_TIME_BYTES_MAX];

    for (unsigned i = 0; i < n; i++) {
        const char *text = bar_column_text(made, column[i], request, bar);
        const bool is_text = column[i]->kind == BAR_TIME || column[i]->kind == BAR_TEXT;

        if (is_json(format))
            fprintf(out, "%s\"%s\":", i == 0 ? "{" : ", ", column[i]->name);
        else if (i > 0)
            fputc(',', out);
        if (!is_text)
            fputs(is_json(format) && text[0] == '\0' ? "null" : text, out);
        else if (is_json(format))
            text_json_print(out, text);
        else
            csv_text(out, format, text, strlen(text));
    }
    fputs(is_json(format) ? "}\n" : "\n", out);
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

static void head_of_bars(FILE *out, const sluice_v1_QueryRequest *request)
{
    const struct bar_column *column[BAR_COLUMNS_MAX];
    const unsigned n = bar_columns(request, column);

    for (unsigned i = 0; i < n; i++)
        fprintf(out, "%s%c", column[i]->name, i + 1 < n ? ',' : '\n');
}

void rows_head(FILE *out, enum rows_format format, const sluice_v1_QueryRequest *request)
{
    const sluice_v1_QueryRequest_What what = request->what;
    const char *group = rows_group_name(what);

    if (is_json(format))
        return;
    if (what == sluice_v1_QueryRequest_What_EVENTS)
        head_of_events(out);
    else if (what == sluice_v1_QueryRequest_What_BARS)
        head_of_bars(out, request);
    else
        fprintf(out, "%s%sevents\n", group != NULL ? group : "", group != NULL ? "," : "");
}
