/*
 * event_envelope.h - the members of Amazon EventBridge's envelope, as a stored event has them
 * (docs/reference/events.md). event_json.h prints them, and patterns ask for them one by one.
 *
 * The defaults are replicated settings. They are kept for the whole process, because a process
 * belongs to one cluster, and every thread that prints or matches events needs them.
 *
 * Thread:  any.
 * Memory:  none.
 */
#ifndef SLUICE_EVENT_EVENT_ENVELOPE_H
#define SLUICE_EVENT_EVENT_ENVELOPE_H

#include "config/settings/settings.h"
#include "event/event_view.h"

/* In the order in which they are printed. */
enum envelope_member {
    ENVELOPE_VERSION,
    ENVELOPE_ID,
    ENVELOPE_DETAIL_TYPE,
    ENVELOPE_SOURCE,
    ENVELOPE_ACCOUNT,
    ENVELOPE_TIME,
    ENVELOPE_REGION,
    ENVELOPE_RESOURCES,
    ENVELOPE_BUS, /* only of events that PutEvents has put on another bus than the default */
    ENVELOPE_DETAIL,
    ENVELOPE_MEMBERS,
};

extern const char *const envelope_member_name[ENVELOPE_MEMBERS];

#define ENVELOPE_IN_DETAIL "detail." /* begins the paths into that member */

/* The member with this name, or -ENOENT. */
int envelope_member_find(const char *name, size_t bytes);

/* A text is valid until the view's next value. `resources` is a list as JSON. `detail` is the
 * producer's whole object as JSON, or an object without a text: then it is the event itself. */
struct value envelope_value(struct event_view *v, enum envelope_member member);

/* The members that are added to the producer's object in `detail`. */
#define ENVELOPE_ADDED 2u
extern const char *const envelope_added_name[ENVELOPE_ADDED];
struct value envelope_added_value(struct event_view *v, unsigned added);
/* They are not added if the event has an envelope of its own: the bus never changes a detail. */
bool envelope_adds(struct event_view *v);
/* Do they take the place of the producer's members of these names? They do for an event with the
 * time of arrival. Other events get only those that they lack. */
[[nodiscard]] bool envelope_added_replace(struct event_view *v);

/* Until this is called, the defaults are those of a new cluster. */
void envelope_defaults_set(const struct settings *s);

#endif
