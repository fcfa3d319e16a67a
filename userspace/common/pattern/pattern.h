/*
 * pattern.h - event patterns, as Amazon EventBridge has them: which events does somebody want?
 *
 *   {"type": ["trade"], "symbol": ["AAPL", "MSFT"], "price": [{"numeric": [">", 187.5]}]}
 *
 * patterns.md has the operators. A pattern is compiled once, and then held against any JSON
 * object, or against stored events in their JSON form (events.md) without making JSON of them.
 *
 * Thread:  any; a compiled pattern never changes, so threads may share it.
 * Memory:  allocated in pattern_compile(). A match of a stored event allocates nothing.
 * Limits:  PATTERN_BYTES_MAX, and those of json_tree.h. A match takes at most time in proportion to
 *          the pattern times the event.
 * Errors:  -EINVAL: struct text_fault says what is wrong with a text, and where. -ENOMEM.
 */
#ifndef SLUICE_PATTERN_PATTERN_H
#define SLUICE_PATTERN_PATTERN_H

#include <stddef.h>
#include <stdio.h>

#include "base/json/json_number.h"
#include "base/text_fault.h"
#include "event/event_view.h"

#define PATTERN_BYTES_MAX (16u * 1024)

struct pattern;
struct schemas;

enum pattern_of {
    PATTERN_OF_ANY,    /* of any JSON object */
    PATTERN_OF_EVENTS, /* of stored events: a field that they do not have is a fault */
    /* The same. Both take a pattern for the events' envelope if it has a field that only that has,
     * like `detail`. This one also does if it has no field that only the flat form has. */
    PATTERN_OF_ENVELOPES,
};

/* pattern_free() takes NULL, too. */
int pattern_compile(struct pattern **ret, const char *json, size_t bytes, enum pattern_of of,
                    struct text_fault *fault);
void pattern_free(struct pattern *p);

/* Would these schemas accept the pattern, too, and give its names the same fields? Returns 0,
 * -ENOMEM, or -EINVAL and a fault without a place. For PATTERN_OF_EVENTS alone. */
int pattern_check_again(const struct pattern *p, const struct schemas *all,
                        struct text_fault *fault);

/* Is it for the envelope of events? */
bool pattern_is_of_envelope(const struct pattern *p);

/* Has the pattern a condition for this member of an event's top? For PATTERN_OF_EVENTS alone. */
bool pattern_asks_for(const struct pattern *p, const char *member);

/* The fields of an event that it reads, as a set of base/protobuf/event_vectors.h. For
 * PATTERN_OF_EVENTS alone. */
uint32_t pattern_fields(const struct pattern *p);

/* Does the pattern require this member of an event's top to equal one of some texts? Those are
 * given to each(), which returns false to say no. For PATTERN_OF_EVENTS alone. */
bool pattern_texts_of(const struct pattern *p, const char *member,
                      bool (*each)(void *arg, const char *text, size_t bytes), void *arg);
/* Does a pattern for the flat form read this field of a schema, or one within it? */
bool pattern_reads_field(const struct pattern *p, const struct schema_field *f);
/* Gives each number with which it compares this member of an event's top (event_view.h), or this
 * field of a schema if that is not NULL, until each() returns false. Returns whether it has
 * given all. For PATTERN_OF_EVENTS alone. */
bool pattern_numbers_of(const struct pattern *p, unsigned member, const struct schema_field *field,
                        bool (*each)(void *arg, struct value number), void *arg);
/* Has its top exactly one field, and no $or? */
bool pattern_has_one_field(const struct pattern *p);

/* 1: the event matches, 0: it does not, -EBADMSG: it is no event. For PATTERN_OF_EVENTS alone. A
 * view may be held against many patterns, one after the other. */
int pattern_match_event(const struct pattern *p, struct event_view *v);

/* The same for any JSON object; -EINVAL: it is none. */
int pattern_match_json(const struct pattern *p, const char *json, size_t bytes,
                       struct text_fault *fault);

/* Says on `out` what each condition makes of the event, in a sentence and a line each, the failed
 * ones marked "no". Text of the event is quoted and escaped. Returns what a match returns. */
int pattern_explain_json(const struct pattern *p, const char *json, size_t bytes, FILE *out,
                         struct text_fault *fault);

#endif
