/*
 * rows.c - writes events, counts and bars as lines of JSON or CSV.
 */
#include "event/rows.h"

#include <errno.h>

#include "base/digits.h"
#include "base/output/formula_guard.h"
#include "base/protobuf/event_bounds.h"
#include "event/bar_columns.h"
#include "event/event_json.h"
#include "event/event_member.h"
#include "event/event_message.h"
#include "event/rows_cell.h"
#include "proto/event.pb.h"

#define LIST_BYTES_MAX (EVENT_LEVELS_MAX * 56u) /* of the levels of a side, or of attributes */
#define VERBATIM       (ROWS_OF_QUOTE - 1)      /* in place of a member: the column `verbatim` */

/* --- cells ------------------------------------------------------------------------------------ */

char *rows_put_text(char *to, const struct rows *r, const char *text, size_t bytes)
{
    if (rows_are_json(r))
        return to + text_json_put(to, text, bytes);
    const bool formula = r->format == ROWS_CSV && formula_needs_guard(text, bytes);
    bool quoted = formula;
    size_t checked = 0;

    for (; checked + 16 <= bytes; checked += 16) {
        const bytes16 c = bytes16_load(text + checked);

        quoted |= bytes16_first((c == '"') | (c == ',') | (c < ' ')) < 16;
    }
    for (size_t i = checked; i < bytes; i++)
        quoted |= text[i] == '"' || text[i] == ',' || (unsigned char)text[i] < ' ';
    if (!quoted)
        return mempcpy(to, text, bytes);
    *to++ = '"';
    if (formula)
        *to++ = '\'';
    for (size_t i = 0; i < bytes; i++) {
        if (text[i] == '"')
            *to++ = '"';
        *to++ = text[i];
    }
    *to++ = '"';
    return to;
}

char *rows_put_time(char *to, const struct rows *r, uint64_t ns)
{
    const char *quote = rows_are_json(r) ? "\"" : "";

    if (r->columns.times == TIME_FORM_MS)
        return digits_put_parts(to, ns / NS_PER_MS, 0);
    text_time_put(to = stpcpy(to, quote), ns);
    return stpcpy(to + TEXT_TIME_BYTES, quote);
}

static void add_text(struct rows *r, const char *text, size_t bytes)
{
    char *to = buffer_room(r->out, ROWS_ESCAPE_BYTES * bytes + ROWS_CELL_BYTES);

    if (to != NULL)
        r->out->bytes += (size_t)(rows_put_text(to, r, text, bytes) - to);
}

static inline void add_char(struct rows *r, char c)
{
    struct buffer *out = r->out;

    if (out->bytes + 1 < out->room || buffer_room(out, 1) != NULL)
        out->at[out->bytes++] = c;
}

/* Returns where the row begins. */
static size_t begin_row(struct rows *r)
{
    const size_t begin = r->out->bytes;
    char *to = buffer_room(r->out, 1);

    if (to != NULL)
        r->out->bytes += (size_t)(rows_put_separator(to, r) - to);
    return begin;
}

/* After an error, it takes the row back. */
static int end_row(struct rows *r, size_t begin, int e)
{
    add_char(r, '\n');
    if (e == 0 && r->out->failed)
        e = -ENOMEM;
    if (e < 0)
        r->out->bytes = begin;
    return e;
}

/* Writes a cell of a count or a bar. An empty number has no value. */
static void add_cell(struct rows *r, unsigned i, const char *text, size_t bytes, bool is_number)
{
    const bool is_json = rows_are_json(r);
    char *to = buffer_room(r->out, ROWS_ESCAPE_BYTES * bytes + ROWS_CELL_BYTES);

    if (to == NULL)
        return;
    if (is_json)
        to = rows_put_key(i == 0 ? stpcpy(to, "{") : stpcpy(to, ", "), &r->key[i]);
    else if (i > 0)
        *to++ = ',';
    if (!is_number)
        to = rows_put_text(to, r, text, bytes);
    else
        to = is_json && bytes == 0 ? stpcpy(to, "null") : mempcpy(to, text, bytes);
    if (is_json && i + 1 == r->columns.n)
        *to++ = '}';
    r->out->bytes = (size_t)(to - r->out->at);
}

char *rows_put_markout(char *to, const struct rows *r, const struct markout *of_row,
                       unsigned column)
{
    const struct markout_column c = r->columns.markout[column];
    const struct markout *m = &of_row[c.offset];
    __int128 number = 0;

    if (c.value == MARKOUT_TIME ? m->time_ns == 0 : !markout_decimal(m, c.value, &number))
        return to;
    to = rows_are_json(r) ? rows_put_key(to, &r->key[column]) : to;
    return c.value == MARKOUT_TIME ? rows_put_time(to, r, m->time_ns)
                                   : digits_put_price(to, number);
}

/* Returns whether the column has a value. */
static bool add_markout(struct rows *r, unsigned column)
{
    char *to = buffer_room(r->out, ROWS_CELL_BYTES);
    const size_t bytes =
        to != NULL ? (size_t)(rows_put_markout(to, r, r->markouts, column) - to) : 0;

    r->out->bytes += bytes;
    return bytes > 0;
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
static int csv_levels(struct rows *r, struct event_view *view, unsigned member)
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
    add_text(r, text, bytes);
    return 0;
}

static int csv_attributes(struct rows *r, struct event_view *view, unsigned member)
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
    add_text(r, text, bytes);
    return 0;
}

/* Writes the JSON of `extra` or of an envelope. */
static int csv_object(struct rows *r, struct value v)
{
    char text[EVENT_JSON_BYTES_MAX];
    const char *end = json_compact(text, text + sizeof text, json_slice_of(v));

    if (end == NULL)
        return -EBADMSG;
    add_text(r, text, (size_t)(end - text));
    return 0;
}

/* A Custom that is there but empty is not the same as none. */
static bool is_empty_body(const struct event_view *view, unsigned member)
{
    return view->detail == sluice_v1_Event_custom_tag &&
           view->top[sluice_v1_Event_custom_tag].number == 0 &&
           strcmp(event_member_name(member), "body") == 0;
}

/* A message, a list or a map is JSON. */
static void csv_node(struct rows *r, struct event_view *view, struct body_node n)
{
    const struct value v = body_value(n, view->times_in_ms, view->made);
    struct buffer json = { 0 };

    if (v.kind == VALUE_LIST || v.kind == VALUE_OBJECT) {
        body_append_json(&json, n, view->times_in_ms);
        add_text(r, json.at, json.bytes);
        r->out->failed |= json.failed;
        buffer_fini(&json);
    } else if (v.kind != VALUE_NONE) {
        char *to = buffer_room(r->out, ROWS_ESCAPE_BYTES * v.bytes + ROWS_CELL_BYTES);

        if (to != NULL)
            r->out->bytes += (size_t)(rows_put_value(to, r, v) - to);
    }
}

/* The whole CSV has a column for each of these. */
static bool is_flat_column(const struct schema_field *f)
{
    for (const struct schema_field *in = f->parent; in != NULL; in = in->parent)
        if (schema_is_list(in))
            return false;
    return f->kind != SCHEMA_MESSAGE || schema_is_list(f);
}

static void csv_messages(struct rows *r, struct event_view *view)
{
    for (unsigned type = SETTINGS_CUSTOM_MIN; type < SETTINGS_TYPES; type++) {
        const struct schema *s = r->columns.whole.of[type];
        const bool has_message = s != NULL && event_message_field(view, s->field).field != NULL;

        for (uint32_t i = 1; s != NULL && i < s->fields; i++) {
            if (!is_flat_column(&s->field[i]))
                continue;
            add_char(r, ',');
            if (has_message)
                csv_node(r, view, event_message_field(view, &s->field[i]));
        }
    }
}

static bool has_text_that_looks_guarded(const struct rows *r, struct event_view *view)
{
    for (unsigned i = 0; i < r->columns.n; i++) {
        if (r->columns.at[i] == VERBATIM || event_member_kind(r->columns.at[i]) != VALUE_TEXT)
            continue;
        const struct value v = event_value(view, r->columns.at[i]);

        if (v.kind == VALUE_TEXT && formula_has_guard(v.text, v.bytes))
            return true;
    }
    return false;
}

static int csv_cell(struct rows *r, struct event_view *view, unsigned member)
{
    if (member == VERBATIM) {
        if (r->format == ROWS_CSV_VERBATIM && has_text_that_looks_guarded(r, view))
            buffer_put_text(r->out, "true");
        return 0;
    }
    const struct value v = event_value(view, member);

    if (v.kind == VALUE_OBJECT)
        return event_member_is_extra(member) ? csv_object(r, v) : csv_attributes(r, view, member);
    if (v.kind == VALUE_LIST && !event_member_is_extra(member))
        return csv_levels(r, view, member);
    if (v.kind == VALUE_TEXT)
        add_text(r, v.text, v.bytes);
    else if (v.kind == VALUE_NUMBER)
        buffer_put(r->out, v.text, v.bytes);
    else if (v.kind == VALUE_TRUE || v.kind == VALUE_FALSE)
        buffer_put_text(r->out, v.kind == VALUE_TRUE ? "true" : "false");
    else if (is_empty_body(view, member))
        buffer_put_text(r->out, "\"\"");
    return 0;
}

/* Programs skip an empty line, so a row with one empty cell has quotes. */
static int csv_event(struct rows *r, struct event_view views[2])
{
    const uint64_t possible = r->is_whole ? event_possible_members(&views[0]) : UINT64_MAX;
    const size_t begin = r->out->bytes;
    int e = 0;

    for (unsigned i = 0; e == 0 && i < r->columns.n; i++) {
        const unsigned member = r->columns.at[i] % ROWS_OF_QUOTE;

        if (i > 0)
            add_char(r, ',');
        if (r->columns.markout[i].value != MARKOUT_NONE)
            (void)add_markout(r, i);
        else if (r->columns.field[i] != NULL)
            csv_node(r, &views[0], event_message_field(&views[0], r->columns.field[i]));
        else if (member == VERBATIM || (possible >> member & 1) != 0)
            e = csv_cell(r, &views[r->columns.at[i] / ROWS_OF_QUOTE], member);
    }
    if (r->has_messages)
        csv_messages(r, &views[0]);
    if (r->out->bytes == begin)
        buffer_put_text(r->out, "\"\"");
    return e;
}

/* As in the whole event, a member without a value is left out. Any other ends with a comma. */
static int json_cell(struct rows *r, struct event_view *view, unsigned column)
{
    const struct schema_field *f = r->columns.field[column];
    const struct body_node node =
        f != NULL ? event_message_field(view, f) : (struct body_node){ 0 };
    char *to = buffer_room(r->out, ROWS_CELL_BYTES + EVENT_JSON_BYTES_MAX);
    ssize_t n = 0;

    if (to == NULL)
        return -ENOMEM;
    to = rows_put_key(to, &r->key[column]);
    if (f == NULL)
        n = event_member_put(to, EVENT_JSON_BYTES_MAX, view, r->columns.at[column] % ROWS_OF_QUOTE);
    if (n <= 0 && node.field == NULL)
        return (int)n;
    r->out->bytes = (size_t)(to + n - r->out->at);
    if (node.field != NULL)
        body_append_json(r->out, node, view->times_in_ms);
    add_char(r, ',');
    return 0;
}

static int json_chosen(struct rows *r, struct event_view views[2])
{
    int e = 0;

    add_char(r, '{');
    const size_t begin = r->out->bytes;

    for (unsigned i = 0; e == 0 && i < r->columns.n; i++) {
        if (r->columns.markout[i].value == MARKOUT_NONE)
            e = json_cell(r, &views[r->columns.at[i] / ROWS_OF_QUOTE], i);
        else if (add_markout(r, i))
            add_char(r, ',');
    }
    r->out->bytes -= r->out->bytes > begin; /* the last comma */
    add_char(r, '}');
    return e;
}

int rows_add_member(struct rows *r, struct event_view *view, unsigned column)
{
    if (rows_are_json(r))
        return json_cell(r, view, column);
    const int e = csv_cell(r, view, r->columns.at[column]);

    add_char(r, ',');
    return e;
}

static int json_whole(struct rows *r, struct event_view *view)
{
    const enum event_shape shape = r->format == ROWS_ENVELOPE   ? EVENT_SHAPE_ENVELOPE
                                   : r->format == ROWS_ORIGINAL ? EVENT_SHAPE_ORIGINAL
                                                                : EVENT_SHAPE_FLAT;
    char *to = buffer_room(r->out, EVENT_JSON_BYTES_MAX);
    const ssize_t n = to != NULL ? event_shape_put(to, EVENT_JSON_BYTES_MAX, view, shape) : -ENOMEM;

    r->out->bytes += n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

int rows_event(struct rows *r, const void *event, size_t event_bytes, const void *enrichment,
               size_t enrichment_bytes, const void *quote, size_t quote_bytes,
               const char *(*type_name)(unsigned type))
{
    struct event_view views[2]; /* the event and its quote */
    int e = event_view_init(&views[0], event, event_bytes, enrichment, enrichment_bytes, type_name);

    if (e == 0 && !r->is_whole)
        e = event_view_init(&views[1], quote, quote_bytes, NULL, 0, NULL);
    if (e < 0)
        return e;
    views[0].reading = r->columns.reading;
    views[0].times_in_ms = views[1].times_in_ms = r->columns.times == TIME_FORM_MS;
    const size_t begin = begin_row(r);

    e = !rows_are_json(r) ? csv_event(r, views)
        : r->is_whole     ? json_whole(r, &views[0])
                          : json_chosen(r, views);
    r->has_misfits |= !r->is_whole && views[0].has_misfit;
    return end_row(r, begin, e);
}

uint32_t rows_fields_of(const struct schema_field *f)
{
    if (f->parent == NULL)
        return EVENT_BODY_FIELDS;
    return EVENT_BODY_BIT(schema_top(f)->number) | (schema_is_scalar(f) ? 0 : EVENT_BODY);
}

uint32_t rows_fields(const struct rows *r)
{
    uint32_t set = r->is_whole ? EVENT_ALL_FIELDS | EVENT_ENRICHMENT : 0;

    for (unsigned i = 0; !r->is_whole && i < r->columns.n; i++)
        set |= r->columns.field[i] != NULL ? rows_fields_of(r->columns.field[i])
               : r->columns.markout[i].value == MARKOUT_NONE
                   ? event_member_fields(r->columns.at[i] % ROWS_OF_QUOTE)
                   : 0;
    return set;
}

/* --- counts ----------------------------------------------------------------------------------- */

/* Is this value of the field a number, true or false? NaN and the infinities are texts. */
static bool is_unquoted(const struct schema_field *f, const char *value)
{
    return (schema_is_number(f) || f->kind == SCHEMA_BOOL) && strpbrk(value, "NI") == NULL;
}

static int add_coverage(struct rows *r, const sluice_v1_QueryCount *row,
                        const char *(*type_name)(unsigned type))
{
    const size_t begin = begin_row(r);
    char made[ROWS_GROUP_BYTES];

    for (unsigned i = 0; i < r->columns.n; i++) {
        const unsigned at = r->columns.at[i];
        const char *text = rows_coverage_text(made, row, at, r->columns.times, type_name);

        add_cell(r, i, text, strlen(text),
                 text[0] == '\0' || at == ROWS_COUNT_EVENTS ||
                     (rows_coverage_is_time(at) && r->columns.times == TIME_FORM_MS));
    }
    return end_row(r, begin, 0);
}

int rows_count(struct rows *r, sluice_v1_QueryRequest_What what, const sluice_v1_QueryCount *count,
               const char *(*type_name)(unsigned type))
{
    if (what == sluice_v1_QueryRequest_What_COVERAGE)
        return add_coverage(r, count, type_name);
    char made[ROWS_GROUP_BYTES], events[24];
    const char *group = rows_group(made, what, count, r->columns.times, type_name);
    const bool group_is_number =
        count->has_no_value ||
        (what == sluice_v1_QueryRequest_What_BY_MINUTE && r->columns.times == TIME_FORM_MS);
    const size_t begin = begin_row(r);

    *text_uint64_put(events, count->events) = '\0';
    for (unsigned i = 0; i < r->columns.n; i++) {
        const bool is_count = r->columns.at[i] == ROWS_COUNT_EVENTS;
        const struct schema_field *f = r->columns.field[i];
        const char *text = is_count ? events : group;

        if (f != NULL && text[0] == '\0' && !group_is_number && !rows_are_json(r))
            add_cell(r, i, "\"\"", 2, true); /* an empty text is a value */
        else
            add_cell(r, i, text, strlen(text),
                     is_count || group_is_number || (f != NULL && is_unquoted(f, text)));
    }
    return end_row(r, begin, 0);
}

/* --- bars ------------------------------------------------------------------------------------- */

int rows_bar(struct rows *r, const sluice_v1_QueryRequest *request, const struct bar_out *bar)
{
    const enum time_form times = r->columns.times;
    const struct bar_column *all[BAR_COLUMNS_MAX];
    const size_t begin = begin_row(r);
    char made[BAR_CELL_BYTES];

    (void)bar_columns(request, all);
    for (unsigned i = 0; i < r->columns.n; i++) {
        const struct bar_column *c = all[r->columns.at[i]];

        add_cell(r, i, made, bar_column_text(made, c, request, bar, times),
                 c->kind == BAR_TIME ? times == TIME_FORM_MS
                                     : c->kind != BAR_TEXT && c->kind != BAR_STATE);
    }
    return end_row(r, begin, 0);
}

/* --- the columns ------------------------------------------------------------------------------ */

static void add_column(struct rows_columns *columns, unsigned at, const char *name)
{
    assert(columns->n < ROWS_COLUMNS_MAX);
    columns->at[columns->n] = (uint8_t)at;
    columns->name[columns->n++] = name;
}

static void list_all_members(struct rows_columns *ret, bool has_messages)
{
    assert(event_members() <= VERBATIM);
    for (enum group group = GROUP_PLAIN; group <= GROUP_APPENDED; group++) {
        if (group == GROUP_EXTRA)
            add_column(ret, VERBATIM, "verbatim");
        for (unsigned i = 0; i < event_members(); i++)
            if (group_of(i) == group &&
                (has_messages || event_member_at(i)->kind != KIND_SCHEMA_ERROR))
                add_column(ret, i, event_member_name(i));
    }
}

void rows_init(struct rows *r, struct buffer *out, enum rows_format format,
               const struct rows_columns *columns, bool is_array)
{
    *r = (struct rows){ .out = out,
                        .format = format,
                        .is_array = is_array,
                        .is_whole = columns->n == 0,
                        .columns = *columns };
    assert(!is_array || rows_are_json(r));
    for (unsigned type = 0; r->is_whole && !rows_are_json(r) && type < SETTINGS_TYPES; type++)
        r->has_messages |= columns->whole.of[type] != NULL;
    if (r->is_whole && !rows_are_json(r))
        list_all_members(&r->columns, r->has_messages);
    for (unsigned i = 0; i < columns->n; i++) {
        assert(strlen(columns->name[i]) < ROWS_PATH_BYTES);
        r->key[i].bytes =
            (unsigned)snprintf(r->key[i].text, sizeof r->key[i].text, "\"%s\":", columns->name[i]);
    }
}

int rows_head(struct rows *r)
{
    char path[SCHEMA_PATH_BYTES];

    if (rows_are_json(r))
        return 0;
    for (unsigned i = 0; i < r->columns.n; i++)
        buffer_print(r->out, "%s%s", i > 0 ? "," : "", r->columns.name[i]);
    for (unsigned type = 0; r->has_messages && type < SETTINGS_TYPES; type++) {
        const struct schema *s = r->columns.whole.of[type];

        for (uint32_t i = 1; s != NULL && i < s->fields; i++)
            if (is_flat_column(&s->field[i]))
                buffer_print(r->out, ",%s", schema_path(path, &s->field[i]));
    }
    add_char(r, '\n');
    return r->out->failed ? -ENOMEM : 0;
}
