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

/* The schema that is in force for the event's body, or NULL. */
const struct schema *event_schema(const struct event_view *v);

/* The message, if all of it fits. v->whole then describes it. s may be NULL. */
struct body_node event_message(struct event_view *v, const struct schema *s);

/* One field that is not inside a list or a map; or the message, with those fields that fit. */
struct body_node event_message_field(struct event_view *v, const struct schema_field *f);

/* The value at a path like execution.tags.desk, by the schema that is in force. */
struct body_node event_message_at(struct event_view *v, const char *path, size_t bytes);

#endif
