/*
 * attributes.h - writes the attributes of an event, within the limits of proto/event.options.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_DELIVER_MESSAGE_ATTRIBUTES_H
#define SLUICE_DELIVER_MESSAGE_ATTRIBUTES_H

#include "base/output/buffer.h"
#include "event/event_view.h"

#define ATTRIBUTES_MAX 16u
/* The default of the setting event.bytes_max. */
#define ATTRIBUTES_EVENT_BYTES_MAX 16384u

struct attributes {
    struct buffer *out;
    size_t end_max; /* attributes_copy() lets `out` grow up to here */
    unsigned n;
    struct value name[ATTRIBUTES_MAX]; /* borrowed */
};

/* Cuts a long value. Leaves the attribute out if its name is there, or if there are too many. */
void attributes_add(struct attributes *a, const char *name, const char *value, size_t bytes);
void attributes_add_failure(struct attributes *a, const char *error, unsigned attempts);
/* Adds those of an event, as far as there is room. */
void attributes_copy(struct attributes *a, struct event_view *view);
/* The value of an event's attribute, or VALUE_NONE. */
struct value attributes_find(struct event_view *view, const char *name);

#endif
