/*
 * json_extra.h - the members of a JSON event that become Event.extra, for json_event.c.
 *
 * Thread:  one form, one thread.
 * Errors:  -EINVAL and form.error.
 */
#ifndef SLUICE_IMPORT_JSON_JSON_EXTRA_H
#define SLUICE_IMPORT_JSON_JSON_EXTRA_H

#include "base/json/json_tree.h"
#include "import/event_form.h"

/* Is this one of their names in the form of docs/reference/events.md? */
bool json_extra_is_flat(const char *name);
/* Takes all of them from the event, whose tree was read from `text`. */
int json_extra_take_flat(struct form *f, const struct json_tree *t, struct json_slice text);
/* Takes the message Extra, in protobuf's mapping. */
int json_extra_take_message(struct form *f, const struct json_tree *t, const struct json_node *n);

#endif
