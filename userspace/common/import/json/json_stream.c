/*
 * json_stream.c - reads the values of a JSON list one by one, however long its lines are.
 *
 * Nothing marks where the next value begins after a broken one within a list, so that ends the
 * input. Outside of a list it is the next line.
 */
#include <errno.h>
#include <string.h>

#include "base/json/json_span.h"
#include "import/json/read_json.h"

#define fail(r, code, format, ...)                                                                 \
    text_fail((r)->error, sizeof((r)->error), code, "line %ju: " format,                           \
              (uintmax_t)(r)->lines.number, ##__VA_ARGS__)

static const char *text_of(const struct lines *l) { return l->text + l->begin; }

static void bytes_take(struct lines *l, size_t bytes)
{
    const char *at = text_of(l), *end = at + bytes;
    uint64_t lines = 0;

    for (; (at = memchr(at, '\n', (size_t)(end - at))) != NULL; at++)
        lines++;
    lines_take(l, bytes, lines);
}

/* Returns the next byte without taking it, 0 at the end, or an error. A NUL counts as 1. */
static int byte_look(struct lines *l)
{
    int rc = 1;

    while (l->begin == l->end && (rc = lines_more(l)) > 0)
        continue;
    return rc <= 0 ? rc : *text_of(l) != '\0' ? (uint8_t)*text_of(l) : 1;
}

static int byte_take(struct lines *l)
{
    const int c = byte_look(l);

    if (c > 0)
        lines_take(l, 1, c == '\n');
    return c;
}

static bool is_blank(int c) { return c == ' ' || c == '\n' || c == '\r' || c == '\t'; }

static int outer_byte_take(struct read_json *r)
{
    const int c = byte_take(&r->lines);

    if (c > 0 && r->on_outer_byte != NULL)
        r->on_outer_byte(r->outer_arg, (char)c);
    return c;
}

/* Reads the rest of the object around the list, so that no events in it are overlooked. */
static int wrapper_end(struct read_json *r)
{
    unsigned depth = r->lines.in.list_depth;
    bool in_text = false;
    int c, last = ']';

    while ((c = outer_byte_take(r)) > 0) {
        if (in_text) {
            in_text = c != '"';
            if (c == '\\')
                outer_byte_take(r);
        } else if (!is_blank(c)) {
            if (depth == 0)
                return fail(r, -EILSEQ,
                            "more follows the object whose list was read; send each "
                            "such object as a file of its own");
            if (last == '[' && (c == '{' || c == '[') && !r->lines.in.has_other_lists)
                return fail(r, -EILSEQ,
                            "the object has another list: --list with the name of the first one "
                            "passes it over; to send it, save it as a file of its own");
            in_text = c == '"';
            depth += (unsigned)((c == '{' || c == '[') - (c == '}' || c == ']'));
            last = c;
        }
    }
    return c < 0 || depth == 0 ? c : fail(r, -EILSEQ, "the object around the list has no end");
}

/* Returns the first byte of the next value, 0 at the end, or an error. */
static int value_find(struct read_json *r)
{
    struct lines *l = &r->lines;
    int c;

    for (; l->in.list_at > 0; l->in.list_at--)
        byte_take(l);
    while ((c = byte_look(l)) > 0) {
        const bool is_bracket = !l->in.has_list_records && c == (r->in_list ? ']' : '[');

        if (!is_bracket && !is_blank(c) && c != ',')
            return c;
        byte_take(l);
        r->in_list ^= is_bracket;
        if (is_bracket && !r->in_list && l->in.list_depth > 0)
            return wrapper_end(r);
    }
    return c < 0 || !r->in_list
               ? c
               : fail(r, -EILSEQ, "the list of events has no end: what was behind it is missing");
}

static int broken(struct read_json *r, const char *why)
{
    const int rc = fail(r, r->in_list ? -EILSEQ : -EINVAL, "%s", why);

    lines_take_long(&r->lines);
    return rc;
}

/* Unlike a line, the text that was read so far may end within a string. */
static enum json_span_end span_on(struct json_span *s, const struct lines *l, size_t *at)
{
    const enum json_span_end end = json_span(s, text_of(l), l->end - l->begin, at);

    return end == JSON_SPAN_BROKEN && s->in_string ? JSON_SPAN_MORE : end;
}

int json_stream_next(struct read_json *r, struct form *f)
{
    struct lines *l = &r->lines;
    struct json_span span = { 0 };
    enum json_span_end end = JSON_SPAN_BROKEN;
    struct line line;
    size_t bytes = 0;
    int rc = l->in_long ? lines_more(l) : 0;

    rc = rc < 0 ? rc : value_find(r);
    r->line_number = l->number;
    l->record_bytes = 0;
    if (rc <= 0)
        return rc;
    if (rc != '{' && rc != '[' && !r->in_list && r->line_read != NULL &&
        lines_look(l, 0, &line) > 0) { /* the mapping may know it as a control message */
        l->record = line.text;
        l->record_bytes = line.bytes;
        rc = r->read(r->read_arg, f, line.text, line.bytes);
        lines_take(l, line.next, 1);
        return rc < 0 ? rc : 1;
    }
    if (rc != '{' && rc != '[')
        return broken(r, "a value is neither an object nor a list");
    if (rc == '{' && read_json_complete(r, f, text_of(l), l->end - l->begin, &bytes))
        end = JSON_SPAN_DONE;
    while (r->written == 0 && (end = span_on(&span, l, &bytes)) == JSON_SPAN_MORE &&
           (rc = lines_more(l)) > 0)
        continue;
    if (rc < 0 && rc != -EFBIG)
        return rc;
    if (rc == -EFBIG || bytes > l->bytes_max)
        return broken(r, "a value is longer than an event can be");
    if (end != JSON_SPAN_DONE)
        return broken(r, rc == 0 ? "the input ends within a value" : "the brackets do not match");
    l->record = text_of(l);
    l->record_bytes = bytes;
    rc = r->written > 0 ? 0 : r->read(r->read_arg, f, l->record, bytes);
    if (rc == -EINVAL)
        fail(r, rc, "%s", f->error);
    bytes_take(l, bytes);
    return rc < 0 ? rc : 1;
}
