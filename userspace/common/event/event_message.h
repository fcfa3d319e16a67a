/*
 * event_message.h - the body of a stored event, read by the schema of its type.
 *
 * A node has no field if the event is of another type, or lacks the value. It also has none if the
 * value does not fit, and then the view's has_misfit is set.
 *
 * Thread:  as the view.
 */
#ifndef SLUICE_EVENT_EVENT_MESSAGE_H
#define SLUICE_EVENT_EVENT_MESSAGE_H

#include "event/event_view.h"
#include "schema/schemas.h"

/* An export keeps the schemas and the names of types that it has used first, so that all its rows
 * have one shape. It begins as zeros, and the export sets each view's `reading` to it. */
struct event_reading {
    const struct schemas *schemas;
    bool has_name[SETTINGS_TYPES];
    char name[SETTINGS_TYPES][SETTINGS_NAME_BYTES];
};

const struct schemas *event_reading_schemas(struct event_reading *r);
/* The name of one of the users' types, or else its number as text. name_now may be NULL. */
const char *event_reading_name(struct event_reading *r, uint8_t type, const char *name_now);

/* The schema for the event's body, or NULL. */
const struct schema *event_schema(const struct event_view *v);

/* The message, if all of it fits. v->whole then describes it. s may be NULL. */
struct body_node event_message(struct event_view *v, const struct schema *s);

/* One field that is not inside a list or a map; or the message, with those fields that fit. */
struct body_node event_message_field(struct event_view *v, const struct schema_field *f);

/* The value at a path like execution.tags.desk, by event_schema(). */
struct body_node event_message_at(struct event_view *v, const char *path, size_t bytes);

#endif
