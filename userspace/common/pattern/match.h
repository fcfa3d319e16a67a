/*
 * match.h - holds the parts of a pattern against an event, for pattern.h and for explanations.
 *
 * A field is satisfied by a value, or by being absent where its pattern allows that. Conditions in
 * one object of the pattern have to be satisfied in the same object of a list. So of such a list
 * that object counts which satisfies them by its values; and if all of them want absence, it has
 * to be so in each object.
 *
 * Thread:  one match, one thread; the pattern is shared. Nothing is allocated.
 */
#ifndef SLUICE_PATTERN_MATCH_H
#define SLUICE_PATTERN_MATCH_H

#include "pattern/subject.h"

enum answer {
    ANSWER_NO,
    ANSWER_ABSENT, /* yes, as nothing is there */
    ANSWER_YES,
};

/* Where an object of the pattern is looked for. That is one object of the event, unless names with
 * points in them spell its path in several ways: {"a": {"b": 1}, "a.c": 2}. */
#define PLACE_OBJECTS_MAX 16u

struct place {
    uint32_t n;
    struct {
        struct spot object;
        uint32_t from; /* names in it begin at this byte of a field's path */
    } at[PLACE_OBJECTS_MAX];
};

struct match {
    struct subject subject;
    /* Spelled in more than PLACE_OBJECTS_MAX ways, or as a list and in another way: there is no
     * answer, as it would take too long to try all ways. */
    const struct pattern_field *unclear;
};

/* The top of the event. */
void match_begin(const struct match *m, struct place *ret);
enum answer match_object(struct match *m, const struct pattern_object *o, const struct place *p);
enum answer match_field(struct match *m, const struct pattern_field *f, const struct place *p);
enum answer match_either(struct match *m, const struct pattern_either *e, const struct place *p);

/* Where the fields of the field f are: in *ret, or, when it returns true, in the objects of a
 * list. */
bool match_enter(struct match *m, const struct pattern_field *f, const struct place *p,
                 struct place *ret, struct spot *ret_list);
/* The place that is one object of that list. */
void match_place_in_list(const struct pattern_field *f, const struct spot *object,
                         struct place *ret);

/* Reads the JSON text of an event; json_tree_fini() is due in each case. */
int match_json_read(struct json_tree *ret, const char *json, size_t bytes,
                    struct text_fault *fault);
/* The whole pattern: 1, 0, or an error as pattern.h has it. */
int match_json(struct match *m, const struct pattern *p, struct text_fault *fault);

#endif
