/*
 * json_span.c - see json_span.h.
 */
#include "base/json/json_span.h"

#include "base/json/json_text.h"

static bool in_list(const struct json_span *s) { return s->lists >> (s->depth - 1) & 1; }

/* May a list or an object begin here? */
static bool may_open(const struct json_span *s)
{
    if (s->depth == 0)
        return true;
    return in_list(s) ? s->last == '[' || s->last == ',' : s->last == ':';
}

static bool open(struct json_span *s, char c)
{
    if (!may_open(s) || s->depth == JSON_SPAN_DEPTH_MAX)
        return false;
    s->lists &= ~(UINT64_C(1) << s->depth);
    s->lists |= (uint64_t)(c == '[') << s->depth;
    s->depth++;
    return true;
}

static void string_take(struct json_span *s, char c)
{
    if (s->escaped)
        s->escaped = false;
    else if (c == '\\')
        s->escaped = true;
    else
        s->in_string = c != '"';
}

enum json_span_end json_span(struct json_span *s, const char *text, size_t bytes, size_t *at)
{
    for (; *at < bytes; ++*at) {
        char c;

        if (s->in_string && !s->escaped) /* at most to the last byte */
            *at = (size_t)(json_text_skip(text + *at, text + bytes - 1, false) - text);
        c = text[*at];
        if (s->in_string) {
            string_take(s, c);
            continue;
        }
        if (c == ' ' || c == '\t' || c == '\r' || c == '\n')
            continue;
        s->commas += c == ',';
        if (c == '"')
            s->in_string = true;
        else if ((c == '{' || c == '[') && !open(s, c))
            return JSON_SPAN_BROKEN;
        else if ((c == '}' || c == ']') && (s->depth == 0 || in_list(s) != (c == ']')))
            return JSON_SPAN_BROKEN;
        else if ((c == '}' || c == ']') && --s->depth == 0) {
            ++*at;
            return JSON_SPAN_DONE;
        }
        s->last = c;
    }
    return s->in_string ? JSON_SPAN_BROKEN : JSON_SPAN_MORE;
}
