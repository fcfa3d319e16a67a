/*
 * json_span.h - finds the end of a JSON object without reading it.
 *
 * Events are mostly one a line, but come on several lines from `jq`, or many to a line in a list.
 * Where an object cannot go on as the text does, it is broken at that place, and what follows may
 * be the next one: so an object without its end does not swallow those behind it.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_BASE_JSON_JSON_SPAN_H
#define SLUICE_BASE_JSON_JSON_SPAN_H

#include <stddef.h>
#include <stdint.h>

#define JSON_SPAN_DEPTH_MAX 64u

enum json_span_end { JSON_SPAN_DONE, JSON_SPAN_MORE, JSON_SPAN_BROKEN };

/* Begins zeroed. */
struct json_span {
    uint64_t lists; /* a bit for each depth: 1 is a list, 0 an object */
    unsigned depth;
    unsigned commas; /* outside of strings: there is one value more at least */
    char last;       /* the last character that is no blank, outside of strings */
    bool in_string, escaped;
};

/* Goes on at text[*at], in the first call with the object's brace. DONE: *at is behind its end;
 * MORE: it is bytes. A text ends where a line does, which no string contains. */
enum json_span_end json_span(struct json_span *s, const char *text, size_t bytes, size_t *at);

#endif
