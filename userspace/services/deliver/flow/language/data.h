/*
 * data.h - the data of executions, which is kept as compact JSON text.
 *
 * Text enters through asl_data_read(), which checks it, drops the blanks and gives every string one
 * spelling. Everything else here trusts it. A part of a value is then a span of its text, equal
 * strings have equal bytes, and a number that only passes through is never converted.
 *
 * Thread:  any. Memory: the caller's buffers.
 */
#ifndef SLUICE_DELIVER_FLOW_LANGUAGE_DATA_H
#define SLUICE_DELIVER_FLOW_LANGUAGE_DATA_H

#include <string.h>

#include "base/json/json_tree.h"
#include "base/output/buffer.h"
#include "deliver/flow/language/asl.h"

#define ASL_TEXT(literal) ((struct asl_text){ literal, sizeof(literal) - 1 })
#define ASL_NONE          ((struct asl_text){ NULL, 0 })
/* For "%.*s" in a sentence. */
#define ASL_SHOWN(text) (int)((text).bytes < 120 ? (text).bytes : 120), (text).at

static inline struct asl_text asl_text_of(const char *s)
{
    return (struct asl_text){ s, strlen(s) };
}

/* Valid until the buffer changes. */
static inline struct asl_text asl_text_in(const struct buffer *b)
{
    return (struct asl_text){ b->at != NULL ? b->at : "", b->bytes };
}

static inline bool asl_same(struct asl_text a, struct asl_text b)
{
    return a.bytes == b.bytes && (a.bytes == 0 || memcmp(a.at, b.at, a.bytes) == 0);
}

static inline void asl_put(struct buffer *out, struct asl_text t)
{
    buffer_put(out, t.at, t.bytes);
}

/* These append. The first one returns 0, -EINVAL or -ENOMEM. It reads half a surrogate pair, which
 * JavaScript writes for an emoji that was cut in two, as U+FFFD. */
int asl_data_read(struct buffer *out, struct asl_text json, struct text_fault *fault);
void asl_node_put(struct buffer *out, const struct json_tree *t, const struct json_node *node);
/* Bytes that are not UTF-8 become U+FFFD. */
void asl_string_put(struct buffer *out, struct asl_text plain);
void asl_plain_put(struct buffer *out, struct asl_text string);
/* A comma, unless a list or an object has just begun. */
void asl_comma_put(struct buffer *out);

/* VALUE_NONE for ASL_NONE. */
enum value_kind asl_kind(struct asl_text value);
/* The string, number or word that begins at `at`, or else that one character. */
struct asl_text asl_token(const char *at, const char *end);

/* A walk over a list or an object, which begins with only `whole` set. A name has its quotes. */
struct asl_entry {
    struct asl_text whole, name, value;
};

bool asl_entry_next(struct asl_entry *entry);

/* ASL_NONE if it is missing, or if the value is of another kind. */
struct asl_text asl_member(struct asl_text object, struct asl_text quoted_name);
/* A negative index counts from the end. */
struct asl_text asl_item(struct asl_text list, int64_t index);
size_t asl_count(struct asl_text list);

/* Below, at or above 0. Both are numbers, or both are strings. */
int asl_order(struct asl_text a, struct asl_text b);
/* False if it is no number, or not within 64 bits. A fraction is refused, or rounded half up. */
bool asl_integer(struct asl_text value, bool rounded, int64_t *ret);
/* A string in the language's profile of RFC 3339, as nanoseconds since 1970. */
bool asl_timestamp(struct asl_text value, __int128 *ret_ns);

#endif
