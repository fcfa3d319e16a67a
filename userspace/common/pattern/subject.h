/*
 * subject.h - what a pattern is held against, a JSON text or a stored event, as one kind of tree.
 *
 * Thread:  one subject, one thread. Nothing is allocated.
 */
#ifndef SLUICE_PATTERN_SUBJECT_H
#define SLUICE_PATTERN_SUBJECT_H

#include "event/event_view.h"
#include "pattern/pattern_private.h"

struct subject {
    const struct json_node *node; /* of a JSON text; NULL: it is an event */
    struct event_view *event;
};

/* A value in the tree. The text of an event's value is valid until the next one is asked for. A
 * list or an object of an event that has a text is JSON, and stays valid. */
struct spot {
    struct value value;
    uint32_t node;                 /* in the JSON text */
    bool is_detail;                /* the producer's whole object in the envelope */
    int member;                    /* of the event; -1: its top */
    const struct event_walk *walk; /* at a level of that member */
    struct body_node body;         /* in a message with a schema */
};

/* The value of a float or a double. An infinity becomes a number beyond all others. */
struct value subject_real(struct value of_json);

struct spot subject_top(const struct subject *s);

/* The member of `object` that the field's path from the byte `from` on names. Its kind is
 * VALUE_NONE when there is none. *ret_leads: a name there begins with this path and goes on behind
 * a point. */
struct spot subject_member(const struct subject *s, const struct spot *object,
                           const struct pattern_field *f, uint32_t from, bool *ret_leads);

/* Is there any value at this path in the spot, lists in it included? path is what is left of a
 * field's path. */
bool subject_has_value(const struct subject *s, const struct spot *spot, const char *path,
                       uint32_t bytes);

/* The values in a list, one after the other. */
struct subject_walk {
    uint32_t next;
    struct json_slice rest;
    struct event_walk levels;
    struct body_walk entries;
};

void subject_walk_init(const struct subject *s, const struct spot *list, struct subject_walk *ret);
/* VALUE_NONE at the end. The spot is valid until the next call. */
struct spot subject_next(const struct subject *s, const struct spot *list, struct subject_walk *w);

#endif
