/*
 * json_scan.h - walks a JSON text in place. The text must have passed json_check(), or another
 * reader that is as strict: nothing is checked here.
 *
 * Any thread; nothing is allocated.
 */
#ifndef SLUICE_BASE_JSON_JSON_SCAN_H
#define SLUICE_BASE_JSON_JSON_SCAN_H

#include <stddef.h>
#include <stdint.h>

#include "base/value.h"

/* A value as it is written, with its quotes or brackets. `at` is NULL if there is none. */
struct json_slice {
    const char *at, *end;
};

static inline const char *json_blanks_skip(const char *at, const char *end)
{
    while (at < end && (unsigned char)*at <= ' ' &&
           (*at == ' ' || *at == '\n' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

/* Takes the next entry of a list or an object. *rest is the whole list or object at first. ret_name
 * is NULL for a list. Returns false at the end. */
bool json_next(struct json_slice *rest, struct json_slice *ret_name, struct json_slice *ret);

/* The value that follows a member's name. `name` points to its opening quote. */
struct json_slice json_after_name(const char *name, const char *end);

/* The member with this name. There is none if `object` is something else, or none itself. */
struct json_slice json_member(struct json_slice object, const char *name, size_t bytes);

/* The value at a path like account.tags.0, in which a number counts the entries of a list. */
struct json_slice json_at_path(struct json_slice s, const char *path, size_t bytes);

/* The slice of a list or an object that json_value() has returned. */
static inline struct json_slice json_slice_of(struct value v)
{
    return (struct json_slice){ v.text, v.text + v.bytes };
}

/* A text that has escapes is written to `room`, which needs as many bytes as the text has. Of a
 * list or an object, text and bytes are the slice. */
struct value json_value(struct json_slice s, char *room);

/* These three look at the characters that strings mean, however they are escaped. */
bool json_string_is(struct json_slice s, const char *text, size_t bytes);
/* Less than, equal to or greater than 0. a and b point to the opening quotes. */
int json_string_order(const char *a, const char *b);
uint64_t json_string_hash(struct json_slice s, uint64_t seed);

/* Writes the value without white space, and with the control characters escaped that JSON allows
 * unescaped (U+007F to U+009F). Returns the end, or NULL if that would be after `end`. */
char *json_compact(char *to, const char *end, struct json_slice s);

#endif
