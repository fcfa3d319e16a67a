/*
 * read_json.c - see read_json.h.
 *
 * jansson makes doubles of numbers. Before it reads a line, every number outside of strings is
 * therefore put into a string that begins with U+0001. A string that begins with it already gets
 * another one.
 *
 * Two forms are read: protobuf's own mapping, and that of docs/events.md, whose members all stand
 * in the event itself. One member that only the second form has, such as `price` or `ingestionId`
 * outside of a detail, decides. The first form refuses such a member, so no line is right in both.
 */
#include "form/read_json.h"

#include <assert.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "form/json_span.h"
#include "form/text.h"

#define NUMBER_MARK '\1'
#define MARK_TEXT   "\\u0001"

/* What programs write for a number that is none, though JSON has no word for it. */
static const char *const not_numbers[] = { "NaN", "Infinity", "-Infinity" };

static bool begins_number(char c) { return c == '-' || (c >= '0' && c <= '9'); }

static bool in_number(char c)
{
    return begins_number(c) || c == '+' || c == '.' || c == 'e' || c == 'E';
}

/* Bytes of the number at text, or 0 if there is none. */
static size_t number_bytes(const char *text, size_t left)
{
    size_t n = 0;

    for (size_t i = 0; i < sizeof(not_numbers) / sizeof(not_numbers[0]); i++)
        if (left >= strlen(not_numbers[i]) &&
            memcmp(text, not_numbers[i], strlen(not_numbers[i])) == 0)
            return strlen(not_numbers[i]);
    if (begins_number(*text))
        while (n < left && in_number(text[n]))
            n++;
    return n;
}

/* Returns how many bytes. A number of one digit and its comma become ten bytes. */
static size_t numbers_mark(char *ret, const char *line, size_t bytes)
{
    char *at = ret;
    bool in_string = false;

    for (size_t i = 0; i < bytes; i++) {
        size_t n = in_string ? 0 : number_bytes(line + i, bytes - i);

        if (n > 0) {
            at = stpcpy(at, "\"" MARK_TEXT);
            at = mempcpy(at, line + i, n);
            *at++ = '"';
            i += n - 1;
            continue;
        }
        if (in_string && line[i] == '\\' && i + 1 < bytes)
            *at++ = line[i++];
        else if (line[i] == '"')
            in_string = !in_string;
        *at++ = line[i];
        if (line[i] == '"' && in_string && bytes - i > strlen(MARK_TEXT) &&
            memcmp(line + i + 1, MARK_TEXT, strlen(MARK_TEXT)) == 0)
            at = stpcpy(at, MARK_TEXT);
    }
    return (size_t)(at - ret);
}

/* The text of a string, or of a number: then *ret_number is true. */
static const char *text_of(const json_t *string, size_t *ret_bytes, bool *ret_number)
{
    const char *text = json_string_value(string);
    bool marked = *text == NUMBER_MARK;

    *ret_number = marked && text[1] != NUMBER_MARK;
    *ret_bytes = json_string_length(string) - marked;
    return text + marked;
}

static int wrong_kind(struct form *f, const char *name, const char *wanted)
{
    return form_fail(f, "%s: is not %s", name, wanted);
}

/* A whole number where a text belongs is the text of its digits: many have such ids and symbols. */
static int digits_take(struct form *f, const struct form_field *field, void *message,
                       const char *text, size_t bytes)
{
    char id[8 + 20] = "text:";
    uint64_t value;

    if (text_uint64(text, bytes, &value) < 0 || bytes > 20 ||
        (field->kind == FORM_BYTES && strcmp(field->name, "id") != 0))
        return wrong_kind(f, field->name, "a string");
    if (field->kind == FORM_STRING)
        return form_set(f, field, message, text, bytes);
    memcpy(id + 5, text, bytes);
    return form_set(f, field, message, id, 5 + bytes);
}

static int field_take(struct form *f, const struct form_field *field, void *message,
                      const json_t *value)
{
    bool text_wanted = field->kind == FORM_STRING || field->kind == FORM_BYTES;

    if (field->kind == FORM_BOOL) {
        if (!json_is_boolean(value))
            return wrong_kind(f, field->name, "true or false");
        return form_set(f, field, message, json_is_true(value) ? "1" : "0", 1);
    }
    if (!json_is_string(value))
        return wrong_kind(f, field->name, text_wanted ? "a string" : "a number or a string");
    size_t bytes;
    bool number;
    const char *text = text_of(value, &bytes, &number);

    if (number && text_wanted)
        return digits_take(f, field, message, text, bytes);
    return form_set(f, field, message, text, bytes);
}

static int fields_take(struct form *f, const struct form_message *m, void *message, json_t *object);

/* jansson finds a name that is there twice, but a field has two: priceScale and price_scale. */
static int once_check(struct form *f, const struct form_message *m, const struct form_field *field,
                      uint32_t *seen)
{
    uint32_t bit = UINT32_C(1) << (field - m->field);

    assert(m->fields <= 32);
    if (*seen & bit)
        return form_fail(f, "%s: is there twice, under two names", field->name);
    *seen |= bit;
    return 0;
}

static int levels_take(struct form *f, const char *name, json_t *list)
{
    pb_size_t side =
        strcmp(name, "bids") == 0 ? sluice_v1_OrderBook_bids_tag : sluice_v1_OrderBook_asks_tag;
    json_t *entry;
    size_t i;

    if (!json_is_array(list))
        return wrong_kind(f, name, "a list of levels");
    json_array_foreach(list, i, entry)
    {
        sluice_v1_Level *level = form_level_add(f, side);

        if (!level)
            return -EINVAL;
        *level = (sluice_v1_Level)sluice_v1_Level_init_zero;
        if (fields_take(f, &form_level, level, entry) < 0)
            return -EINVAL;
    }
    return 0;
}

/* Depth is bounded by the messages: only an order book has messages in it, and levels have none. */
static int fields_take(struct form *f, const struct form_message *m, void *message, json_t *object)
{
    uint32_t seen = 0;
    const char *name;
    json_t *value;

    if (!json_is_object(object))
        return wrong_kind(f, m->name, "an object");
    json_object_foreach(object, name, value)
    {
        const struct form_field *field = form_find(m, name);
        int rc;

        if (!field)
            return form_fail(f, "%s has no field \"%.40s\"", m->name, name);
        if (json_is_null(value))
            continue;
        if (once_check(f, m, field, &seen) < 0)
            return -EINVAL;
        if (field->kind == FORM_MESSAGE)
            rc = levels_take(f, field->name, value);
        else
            rc = field_take(f, field, message, value);
        if (rc < 0)
            return rc;
    }
    return 0;
}

static int attributes_take(struct form *f, json_t *object)
{
    const char *marked; /* jansson finds the next member by this pointer, so it has to stay */
    json_t *value;

    if (!json_is_object(object))
        return wrong_kind(f, "attributes", "an object");
    json_object_foreach(object, marked, value)
    {
        const char *key = marked + (*marked == NUMBER_MARK), *text = NULL;
        size_t bytes = 0;
        bool number = false;

        if (key != marked && *key != NUMBER_MARK)
            return form_fail(f, "attributes: the name %.40s is not in quotes", key);
        if (json_is_string(value))
            text = text_of(value, &bytes, &number);
        if (!text || number || strlen(text) != bytes)
            return form_fail(f, "attributes: \"%.40s\" is not a string", key);
        if (form_attribute_add(f, key, text) < 0)
            return -EINVAL;
    }
    return 0;
}

/* --- the form of docs/events.md -------------------------------------------------------------- */

static bool is_one_of(const char *const *list, size_t n, const char *name)
{
    for (size_t i = 0; i < n; i++)
        if (strcmp(list[i], name) == 0)
            return true;
    return false;
}

/* What Sluice has added to the event, and adds anew. */
static bool is_added(const char *name)
{
    static const char *const added[] = { "ingestionId", "receiveTime", "latencyMs",
                                         "recordTime",  "session",     "node",
                                         "region",      "idAssigned",  "risk" };

    return is_one_of(added, sizeof(added) / sizeof(added[0]), name);
}

/* The field that this member is in a detail. Numbers are values here, so there are no scales. */
static const struct form_field *flat_find(const struct form_message *detail, const char *name)
{
    static const char *const others[] = { "priceScale", "price_scale", "sizeScale", "size_scale",
                                          "venueTimestampNs" };

    if (detail == NULL || is_one_of(others, sizeof(others) / sizeof(others[0]), name))
        return NULL;
    if (strcmp(name, "venueTimestamp") == 0)
        name = "venue_timestamp_ns";
    if (strcmp(name, "bodyBase64") == 0)
        name = "body";
    return form_find(detail, name);
}

static bool is_flat(json_t *object)
{
    bool flat = false;
    const char *name;
    json_t *value;

    json_object_foreach(object, name, value)
    {
        if (form_detail_tag(name) || strcmp(name, "enrichment") == 0)
            return false;
        flat = flat || is_added(name);
        for (pb_size_t tag = sluice_v1_Event_trade_tag; tag <= sluice_v1_Event_custom_tag; tag++)
            flat = flat || flat_find(form_detail(tag), name);
    }
    return flat;
}

/* A body is what stands there: it may begin with "hex:". */
static int body_take(struct form *f, const json_t *value)
{
    sluice_v1_Custom *c = &f->event.detail.custom;
    size_t bytes = 0;
    bool number = true;
    const char *text = json_is_string(value) ? text_of(value, &bytes, &number) : NULL;

    if (number)
        return wrong_kind(f, "body", "a string");
    if (bytes > sizeof(c->body.bytes))
        return form_fail(f, "body: is longer than %zu bytes", sizeof(c->body.bytes));
    memcpy(c->body.bytes, text, bytes);
    c->body.size = (pb_size_t)bytes;
    return 0;
}

static int flat_member_take(struct form *f, const char *name, json_t *value, uint32_t *seen)
{
    pb_size_t tag = form_detail_of_type((unsigned)f->event.type);
    const struct form_message *m = form_detail(tag);
    const struct form_field *field = flat_find(m, name);
    void *detail;

    if (!field)
        return form_fail(f,
                         "%s has no member \"%.40s\" (\"attributes\" may hold texts of any name)",
                         m ? m->name : "an event without a type", name);
    detail = form_detail_begin(f, tag);
    if (!detail || once_check(f, m, field, seen) < 0)
        return -EINVAL;
    if (field->kind == FORM_MESSAGE)
        return levels_take(f, field->name, value);
    if (strcmp(name, "body") == 0)
        return body_take(f, value);
    return field_take(f, field, detail, value);
}

/* An id is text here, or hex:... . */
static int flat_id_take(struct form *f, const struct form_field *field, json_t *value)
{
    bool text_ids = f->text_ids;
    int rc;

    f->text_ids = true;
    rc = field_take(f, field, &f->event, value);
    f->text_ids = text_ids;
    return rc;
}

static int flat_take(struct form *f, json_t *object)
{
    const struct form_field *type = form_find(&form_event, "type");
    json_t *value = json_object_get(object, "type");
    uint32_t seen = 0, seen_in_detail = 0;
    const char *name;
    int rc = 0;

    f->printed = json_is_string(json_object_get(object, "ingestionId"));
    if (value && !json_is_null(value)) /* first, as it says which members there are */
        rc = field_take(f, type, &f->event, value);
    json_object_foreach(object, name, value)
    {
        const struct form_field *field = form_find(&form_event, name);

        if (rc < 0)
            return rc;
        if (json_is_null(value) || is_added(name) || field == type)
            continue;
        if (field && once_check(f, &form_event, field, &seen) < 0)
            return -EINVAL;
        if (field && strcmp(name, "id") == 0)
            rc = flat_id_take(f, field, value);
        else if (field)
            rc = field_take(f, field, &f->event, value);
        else if (strcmp(name, "attributes") == 0)
            rc = attributes_take(f, value);
        else
            rc = flat_member_take(f, name, value, &seen_in_detail);
    }
    return rc < 0 ? rc : form_finish(f);
}

/* --- an event -------------------------------------------------------------------------------- */

static int event_take(struct form *f, json_t *object)
{
    uint32_t seen = 0;
    const char *name;
    json_t *value;

    if (!json_is_object(object))
        return form_fail(f, "not a JSON object");
    if (is_flat(object))
        return flat_take(f, object);
    f->printed = json_is_object(json_object_get(object, "enrichment"));
    json_object_foreach(object, name, value)
    {
        const struct form_field *field = form_find(&form_event, name);
        pb_size_t tag = form_detail_tag(name);
        int rc = 0;

        if (json_is_null(value) || strcmp(name, "enrichment") == 0)
            continue;
        if (field) {
            rc = once_check(f, &form_event, field, &seen);
            if (rc == 0)
                rc = field_take(f, field, &f->event, value);
        } else if (tag) {
            void *detail = form_detail_begin(f, tag);

            rc = detail ? fields_take(f, form_detail(tag), detail, value) : -EINVAL;
        } else if (strcmp(name, "attributes") == 0) {
            rc = attributes_take(f, value);
        } else {
            rc = form_fail(f,
                           "an event has no field \"%.40s\" (\"attributes\" may hold texts of "
                           "any name)",
                           name);
        }
        if (rc < 0)
            return rc;
    }
    return form_finish(f);
}

/* The byte that is not UTF-8, or NULL. */
static const char *not_utf8(const char *text, size_t bytes)
{
    size_t n;

    for (; bytes > 0; text += n, bytes -= n) {
        n = utf8_bytes(text, bytes);
        if (n == 0)
            return text;
    }
    return NULL;
}

int read_json_parse(struct form *f, const char *line, size_t bytes, char *marked)
{
    const char *wrong = not_utf8(line, bytes);
    json_error_t error;

    form_reset(f);
    if (wrong)
        return form_fail(f,
                         "is not UTF-8 (byte 0x%02x). If it is Windows-1252, "
                         "`iconv -f WINDOWS-1252 -t UTF-8` converts it",
                         (unsigned char)*wrong);
    bytes = numbers_mark(marked, line, bytes);
    json_t *root = json_loadb(marked, bytes, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);

    if (!root)
        return form_fail(f, "not JSON: %s", error.text);
    int rc = event_take(f, root);

    json_decref(root);
    return rc;
}

/* --- lines ---------------------------------------------------------------------------------- */

int read_json_init(struct read_json *r, FILE *in)
{
    *r = (struct read_json){ .marked = malloc(6 * (size_t)JSON_LINE_BYTES_MAX + 16) };
    if (lines_init(&r->lines, in, JSON_LINE_BYTES_MAX - 1) == 0 && r->marked &&
        quick_json_open(&r->quick) == 0)
        return 0;
    read_json_fini(r);
    return -ENOMEM;
}

void read_json_fini(struct read_json *r)
{
    lines_fini(&r->lines);
    quick_json_close(r->quick);
    r->quick = NULL;
    free(r->marked);
    r->marked = NULL;
}

/* What may stand between events: blanks, commas, and the brackets of a list. Returns where the next
 * one begins, or line->bytes. */
static size_t between_skip(struct read_json *r, const struct line *line, size_t at)
{
    for (; at < line->bytes; at++) {
        char c = line->text[at];

        if (c == (r->in_list ? ']' : '['))
            r->in_list = !r->in_list;
        else if (c != ' ' && c != '\t' && c != '\r' && c != ',')
            break;
    }
    return at;
}

/* 1: an event, or what should be one, begins at r->at of the line. 0: the end, or an error. */
static int begin_find(struct read_json *r, struct line *line)
{
    for (;;) {
        int rc = lines_look(&r->lines, 0, line);

        if (rc == -EILSEQ)
            snprintf(r->error, sizeof(r->error), "%s", r->lines.refused);
        if (rc <= 0)
            return rc;
        r->at = between_skip(r, line, r->at);
        bool begins = r->at < line->bytes && line->text[r->at] == '{';

        if (r->at < line->bytes && (begins || !r->lost)) {
            r->lost = false;
            return 1;
        }
        lines_take(&r->lines, line->next, 1);
        r->at = 0;
    }
}

/* Where does the event end? 1: *ret_end bytes behind the beginning of the first line, in the last
 * of *ret_lines lines, which begins at *ret_last and ends before line->next. 0: it has no end. */
static int end_find(struct read_json *r, struct line *line, size_t *ret_end, size_t *ret_last,
                    uint64_t *ret_lines)
{
    struct json_span span = { 0 };
    size_t at = r->at, last = 0;
    uint64_t lines = 1;
    enum json_span_end end;

    while ((end = json_span(&span, line->text - last, last + line->bytes, &at)) == JSON_SPAN_MORE) {
        last = at = line->next;
        int rc = lines_look(&r->lines, last, line);

        r->lost = true; /* if it is broken, its other lines are no events */
        if (rc <= 0)
            return rc == -EFBIG ? 0 : rc;
        lines++;
    }
    if (end == JSON_SPAN_BROKEN)
        return 0;
    r->lost = false;
    *ret_end = at;
    *ret_last = last;
    *ret_lines = lines;
    return 1;
}

/* The line as it is: no event, and the parser says why. */
static int broken_take(struct read_json *r, struct form *f)
{
    struct line line;
    int rc = lines_look(&r->lines, 0, &line);

    if (rc <= 0)
        return rc;
    rc = read_json_parse(f, line.text + r->at, line.bytes - r->at, r->marked);
    lines_take(&r->lines, line.next, 1);
    r->at = 0;
    return rc < 0 ? rc : 1;
}

static int event_read(struct read_json *r, struct form *f, struct line *line)
{
    size_t end = 0, last = 0;
    uint64_t lines = 0;
    int rc = line->text[r->at] == '{' ? end_find(r, line, &end, &last, &lines) : 0;

    if (rc < 0)
        return rc;
    if (rc == 0)
        return broken_take(r, f);
    const char *text = line->text - last;
    size_t stop = last + line->bytes, behind = end;

    while (behind < stop && strchr(" \t\r,", text[behind]) && text[behind])
        behind++;
    if (behind < stop && text[behind] != '{' && !(r->in_list && text[behind] == ']'))
        end = stop; /* the parser says what is wrong with it */
    rc = read_json_parse(f, text + r->at, end - r->at, r->marked);
    if (behind >= stop || end == stop) {
        lines_take(&r->lines, line->next, lines);
        r->at = 0;
    } else {
        lines_take(&r->lines, last, lines - 1);
        r->at = behind - last;
    }
    return rc < 0 ? rc : 1;
}

int read_json_next(struct read_json *r, struct form *f)
{
    struct line line;
    int rc = begin_find(r, &line);

    r->line_number = r->lines.number;
    if (rc > 0) {
        rc = event_read(r, f, &line);
    } else if (rc == -EFBIG) {
        lines_take_long(&r->lines);
        r->at = 0;
        rc = form_fail(f, "longer than %u bytes%s", JSON_LINE_BYTES_MAX - 1,
                       r->in_list ? ": write one event a line" : "");
    } else if (rc == 0 && r->in_list) {
        r->in_list = false;
        rc = form_fail(f, "the list of events has no end: what was behind it is missing");
    }
    if (rc == -EINVAL)
        snprintf(r->error, sizeof(r->error), "line %llu: %s", (unsigned long long)r->line_number,
                 f->error);
    return rc;
}

size_t read_json_quick(struct read_json *r, const struct form *f, uint8_t *to, size_t cap,
                       struct quick_event *ret)
{
    struct line line;
    size_t end, n;

    if (r->at > 0 || r->in_list || r->lost || lines_look(&r->lines, 0, &line) <= 0 || !line.ended)
        return 0;
    n = quick_json_read(r->quick, f, line.text, line.bytes, NULL, 0, to, cap, &end);
    *ret = quick_json_event(r->quick);
    if (n == 0 || end != line.bytes || !ret->source || !ret->timestamp || ret->id_bytes == 0 ||
        ret->uuid)
        return 0;
    r->line_number = r->lines.number;
    lines_take(&r->lines, line.next, 1);
    return n;
}
