/*
 * read_json.c - see read_json.h.
 */
#include "import/json/read_json.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/json/json_span.h"

bool read_json_complete(struct read_json *r, const struct form *f, const char *text, size_t bytes,
                        size_t *ret_end)
{
    struct quick_event e;
    size_t end, n;

    r->written = 0;
    if (r->to == NULL)
        return false;
    n = quick_json_read(r->quick, f, text, bytes, NULL, 0, r->to, r->cap, &end);
    if (n == 0 || (ret_end == NULL && end != bytes))
        return false;
    e = quick_json_event(r->quick);
    if (e.source_bytes == 0 || !e.timestamp || e.id_bytes == 0 || (e.uuid && !r->takes_uuids))
        return false;
    r->written = n;
    if (ret_end != NULL)
        *ret_end = end;
    return true;
}

static int strict_read(void *arg, struct form *f, const char *text, size_t bytes)
{
    return read_json_complete(arg, f, text, bytes, NULL) ? 0 : json_event_read(f, text, bytes);
}

int read_json_init(struct read_json *r, const struct input *in)
{
    const size_t bytes_max = in->object_bytes_max > 0 ? in->object_bytes_max : JSON_LINE_BYTES_MAX;

    *r = (struct read_json){ .read = strict_read, .read_arg = r };
    if (lines_init(&r->lines, in, bytes_max - 1) == 0 && quick_json_open(&r->quick) == 0)
        return 0;
    read_json_fini(r);
    return -ENOMEM;
}

void read_json_fini(struct read_json *r)
{
    lines_fini(&r->lines);
    quick_json_close(r->quick);
    r->quick = NULL;
}

/* What may stand between events: blanks, commas, and the brackets of a list. Returns where the next
 * one begins, or line->bytes. */
static size_t between_skip(struct read_json *r, const struct line *line, size_t at)
{
    for (; at < line->bytes; at++) {
        char c = line->text[at];

        /* For a mapping, a list that begins with a number is one message. */
        if (c == '[' && !r->in_list && r->line_read != NULL && at + 1 < line->bytes &&
            isdigit((uint8_t)line->text[at + 1])) {
            r->lost = false;
            break;
        }
        if (c == (r->in_list ? ']' : '['))
            r->in_list = !r->in_list;
        else if (c != ' ' && c != '\t' && c != '\r' && c != ',')
            break;
    }
    return at;
}

/* A line with many events is searched for its end only once. */
static int line_look(struct read_json *r, struct line *ret)
{
    const bool is_known = r->at > 0 && r->known_line.text == r->lines.text + r->lines.begin;

    *ret = r->known_line;
    r->known_line.text = NULL;
    return is_known ? 1 : lines_look(&r->lines, 0, ret);
}

/* 1: an event, or what should be one, begins at r->at of the line. 0: the end, or an error. */
static int begin_find(struct read_json *r, struct line *line)
{
    for (;;) {
        int rc = line_look(r, line);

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
    r->lines.record = line.text + r->at;
    rc = r->read(r->read_arg, f, line.text + r->at, line.bytes - r->at);
    lines_take(&r->lines, line.next, 1);
    r->at = 0;
    return rc < 0 ? rc : 1;
}

static int event_read(struct read_json *r, struct form *f, struct line *line)
{
    size_t end = 0, last = 0;
    uint64_t lines = 0;
    int rc;

    /* Most events are a line of their own, so their end need not be looked for. */
    r->lines.record = line->text + r->at;
    r->lines.record_bytes = line->bytes - r->at;
    if (r->at == 0 && !r->in_list && read_json_complete(r, f, line->text, line->bytes, NULL)) {
        lines_take(&r->lines, line->next, 1);
        return 1;
    }
    if (r->at == 0 && !r->in_list && r->line_read != NULL && *line->text == '{' &&
        line->text[line->bytes - 1] == '}' &&
        (r->at = r->line_read(r->read_arg, line->text, line->bytes)) > 0) {
        r->lines.record_bytes = r->at;
        if (r->at == line->bytes) {
            lines_take(&r->lines, line->next, 1);
            r->at = 0;
        }
        return 1;
    }
    rc = line->text[r->at] == '{' ? end_find(r, line, &end, &last, &lines) : 0;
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
    r->lines.record = text + r->at;
    r->lines.record_bytes = end - r->at;
    rc = r->read(r->read_arg, f, text + r->at, end - r->at);
    if (behind >= stop || end == stop) {
        lines_take(&r->lines, line->next, lines);
        r->at = 0;
    } else {
        lines_take(&r->lines, last, lines - 1);
        r->at = behind - last;
        if (lines == 1)
            r->known_line = *line;
    }
    return rc < 0 ? rc : 1;
}

/* A list within an object is found by its place, so its titles are not passed over here. */
static void titles_skip(struct lines *l)
{
    struct line line;

    while (l->number <= l->in.title_lines && l->in.list_at == 0 && lines_look(l, 0, &line) > 0)
        lines_take(l, line.next, 1);
    l->in.title_lines = 0;
}

static int next_read(struct read_json *r, struct form *f)
{
    struct line line;

    if (r->lines.in.title_lines > 0)
        titles_skip(&r->lines);
    int rc = r->lines.in.is_stream ? 0 : begin_find(r, &line);

    r->lines.in.is_stream |= rc == -EFBIG && (r->in_list || r->lines.text[r->lines.begin] == '[');
    if (r->lines.in.is_stream)
        return json_stream_next(r, f);
    r->line_number = r->lines.number;
    r->lines.record_bytes = 0;
    if (rc > 0) {
        rc = event_read(r, f, &line);
    } else if (rc == -EFBIG) {
        lines_take_long(&r->lines);
        r->at = 0;
        rc = form_fail(f, "longer than %zu bytes", r->lines.bytes_max);
    } else if (rc == 0 && r->in_list) {
        r->in_list = false;
        rc = form_fail(f, "the list of events has no end: what was behind it is missing");
    }
    if (rc == -EINVAL)
        snprintf(r->error, sizeof(r->error), "line %llu: %s", (unsigned long long)r->line_number,
                 f->error);
    return rc;
}

int read_json_next(struct read_json *r, struct form *f)
{
    const int rc = next_read(r, f);

    if (rc == -EILSEQ && r->lines.refused != NULL)
        snprintf(r->error, sizeof(r->error), "%s", r->lines.refused);
    return rc;
}
