/*
 * pattern_private.h - a compiled pattern, for the files of pattern.h:
 *
 *   compile.c            objects and fields from the pattern's JSON
 *   compile_operator.c   the conditions of a field
 *   known_field.c        is it a field of stored events, and can the condition hold there?
 *   match.c              holds a pattern against an event
 *   subject.c            what it is held against: JSON or a stored event, as one kind of tree
 *   explain.c            the same in words
 *   of_type.c            can an event of a type match?
 *
 * set_private.h lists the files of pattern_set.h.
 */
#ifndef SLUICE_PATTERN_PATTERN_PRIVATE_H
#define SLUICE_PATTERN_PATTERN_PRIVATE_H

#include "base/json/json_tree.h"
#include "pattern/condition.h"
#include "pattern/pattern.h"
#include "schema/schemas.h"

struct pattern_field;
struct pattern_either;

/* All of its fields, and one alternative of each $or. */
struct pattern_object {
    struct pattern_field *fields;
    struct pattern_either *eithers;
};

/* One part of a path, as names with points in them are paths: "a.b" is b in a. It has conditions on
 * its value, or is an object with fields of its own. */
struct pattern_field {
    struct pattern_field *next;
    const char *path; /* from the event's top on, with points between */
    uint32_t path_bytes;
    uint32_t depth; /* how many names the path has */
    int member;     /* of a stored event's top: its number (event_view.h) */
    int envelope; /* for the envelope: its member there. `member` is then that of `detail`, or -1 */
    /* What the path names in the schema that was in force. A match goes by the names, so that it
     * follows the changes of the schema. */
    const struct schema_field *of_schema;
    struct pattern_object *object;
    struct condition *conditions; /* when there is no object: one of them has to hold */
    bool may_be_absent;
};

struct pattern_alternative {
    struct pattern_alternative *next;
    struct pattern_object object;
};

struct pattern_either {
    struct pattern_either *next;
    struct pattern_alternative *alternatives;
};

struct pattern {
    enum pattern_of of; /* never PATTERN_OF_ENVELOPES */
    bool is_of_envelope;
    struct json_tree tree; /* has the texts */
    struct pattern_object top;
    struct memory *memory; /* all else; freed with the pattern */
};

/* --- compile.c -------------------------------------------------------------------------------- */

struct compiler {
    struct pattern *pattern;
    const char *text;              /* the pattern's own, for places; may be NULL */
    const struct schemas *schemas; /* NULL: those in force, which may have to be fetched */
    struct text_fault *fault;
};

/* Zeroed, and freed with the pattern; NULL without memory. */
void *pattern_memory(struct pattern *p, size_t bytes);

/* What is wrong, with the field's path before it: -EINVAL. path may be NULL. */
int compile_fault(const struct compiler *c, const struct json_node *where,
                  const struct pattern_field *f, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* --- compile_operator.c ----------------------------------------------------------------------- */

/* The conditions in a field's list. */
int compile_conditions(const struct compiler *c, struct pattern_field *f,
                       const struct json_node *list);
bool is_operator(const struct json_node *name);

/* --- known_field.c ---------------------------------------------------------------------------- */

/* Is the pattern, which has been read as JSON, one for the envelope? See enum pattern_of. */
bool known_fields_are_envelope(const struct json_tree *t, enum pattern_of of);

/* Is this a field of stored events, with this object or these conditions? where: in the pattern. */
int known_field_check(const struct compiler *c, struct pattern_field *f,
                      const struct json_node *where);
/* Does the path of a field name the same in c->schemas as when it was checked? */
int known_field_check_again(const struct compiler *c, const struct pattern_field *f);

#endif
