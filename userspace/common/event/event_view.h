/*
 * event_view.h - a stored event as the members that its JSON form has (events.md), each read
 * only when it is asked for, and nothing copied.
 *
 * The table in event_member.c says what the members are. event_json.h prints them, and patterns ask
 * for them one by one, so both mean the same.
 *
 * Thread:  one view, one thread.
 * Memory:  the caller's, 91 KiB, most of it touched only for a long text; borrows the event.
 * Errors:  -EBADMSG: the bytes are no Event.
 */
#ifndef SLUICE_EVENT_EVENT_VIEW_H
#define SLUICE_EVENT_EVENT_VIEW_H

#include <stddef.h>
#include <stdint.h>

#include "base/protobuf/event_extra.h"
#include "base/protobuf/wire.h"
#include "base/value.h"
#include "schema/body.h"

#define EVENT_MADE_BYTES_MAX (86u << 10) /* the longest event in base64 */

/* A field as the wire has it: a number, or data and how many bytes. */
struct event_field {
    uint64_t number;
    const uint8_t *data; /* NULL: it is a number, or absent */
};

/* A detail may have each number whose tag is one byte. */
enum { EVENT_TOP_FIELDS = 16, EVENT_DETAIL_FIELDS = 16, EVENT_ENRICHMENT_FIELDS = 9 };

struct event_reading;

struct event_view {
    const uint8_t *event;
    uint32_t event_bytes;
    uint32_t detail; /* the tag of the detail in Event, or 0 */
    bool detail_is_read, enrichment_is_read, extra_is_read; /* else the fields below are not set */
    bool has_skipped; /* a part that was read may have a field that the view does not keep */
    bool is_bad;      /* a part that was read late is no protobuf */
    bool times_in_ms; /* times are numbers; a printer may set this after event_view_init() */
    const char *(*type_name)(unsigned type);        /* of the users' own types; may be NULL */
    struct event_field top[EVENT_TOP_FIELDS];       /* by field number */
    struct event_field in[EVENT_DETAIL_FIELDS];     /* of the detail */
    struct event_field by[EVENT_ENRICHMENT_FIELDS]; /* of the enrichment */
    struct event_extra extra;
    struct event_reading *reading; /* NULL: the schemas and names that are in force count */
    /* For event_message.h. `whole` and `cell` are set if their schema is not NULL. */
    bool has_misfit; /* a field was wanted that does not fit its schema */
    const struct schema *checked_by, *split_by;
    struct body_check whole;
    struct body_cell cell[SCHEMA_FIELDS_MAX];
    char made[EVENT_MADE_BYTES_MAX]; /* the text of the last value, where one was made */
};

/* enrichment is the encoded field 15 as event_out.h has it; NULL and 0 if the event has it already,
 * or has none. type_name(type) names a type of 64 and above, or returns NULL; it may be NULL. */
int event_view_init(struct event_view *v, const void *event, size_t event_bytes,
                    const void *enrichment, size_t enrichment_bytes,
                    const char *(*type_name)(unsigned type));

/* The members that Sluice does not know. All of it is zero if the event has none. */
const struct event_extra *event_view_extra(struct event_view *v);

/* --- members ---------------------------------------------------------------------------------- */

unsigned event_members(void);
const char *event_member_name(unsigned member);
/* The number of the member with this name, or -ENOENT. */
int event_member_find(const char *name, size_t bytes);

/* The kind of its value, if the event has one: VALUE_TEXT, VALUE_NUMBER, VALUE_TRUE (also for
 * false), VALUE_LIST for levels, VALUE_OBJECT for attributes and for JSON. */
enum value_kind event_member_kind(unsigned member);
/* Is its text a time? That has TEXT_TIME_BYTES bytes always. */
bool event_member_is_time(unsigned member);
/* All texts that it can have, ended by NULL; or NULL when there is no end of them. */
const char *const *event_member_words(unsigned member);
/* The fields on which its value depends, as a set of base/protobuf/event_vectors.h. An event keeps
 * its type and its kind of detail with any set. Those with `extra`, with unknown fields, and those
 * that cancel or correct a trade have to be whole. */
uint32_t event_member_fields(unsigned member);
/* Is it part of the enrichment? */
bool event_member_is_enrichment(unsigned member);
/* Is it part of Event.extra? */
bool event_member_is_extra(unsigned member);
/* Does its column come after all others? Members of bars, cancels and corrections do. */
bool event_member_is_appended(unsigned member);
/* Can a stored event of the type with this name have it? "bar" stands for a user's type here, and
 * EXTRA_BAR_NAME for the built-in one. */
bool event_member_is_of_type(unsigned member, const char *type);

/* Its text is valid until the next call. A list or an object is read by a walk, unless it has
 * a text: that is JSON, for json_scan.h. */
struct value event_value(struct event_view *v, unsigned member);

#define EVENT_SCALE_MAX 18u /* of an event in a log */

/* digits / 10^scale */
struct event_number {
    uint64_t digits, scale;
    bool negative;
};

/* The value of a member of the kind VALUE_NUMBER, without making a text of it; a flag is 0 or 1.
 * False: the event has no such value. */
bool event_number(struct event_view *v, unsigned member, struct event_number *ret);

/* --- levels and attributes -------------------------------------------------------------------- */

enum event_level_member { EVENT_LEVEL_PRICE, EVENT_LEVEL_SIZE, EVENT_LEVEL_ORDERS };
extern const char *const event_level_name[3];

/* A walk through a member that is a list (levels of a side) or an object (attributes). */
struct event_walk {
    struct wire left;
    uint32_t tag;
    struct event_field field[4]; /* of the entry that event_walk_next() has come to */
};

void event_walk_init(struct event_walk *w, struct event_view *v, unsigned member);
/* False at the end. */
bool event_walk_next(struct event_walk *w, struct event_view *v);
struct value event_level_value(const struct event_walk *w, struct event_view *v,
                               enum event_level_member member);
/* An attribute's name and value. */
struct value event_attribute(const struct event_walk *w, struct value *ret_name);

#endif
