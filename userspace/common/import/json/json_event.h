/*
 * json_event.h - one JSON object as an event, in every spelling, or a sentence about its mistake.
 *
 * An event has protobuf's JSON mapping, as `sluice tail --json` prints it, or the form of
 * reference/events.md, as `sluice query --format json` does. What Sluice has added to an event is
 * skipped, so both can be sent again. Any other unknown name is an error.
 *
 * Field names are in lowerCamelCase or snake_case. Numbers are taken as they are written, never by
 * way of a double (event_form.h says how prices become integers).
 *
 * Thread:  one form, one thread.
 * Memory:  a tree of the text, during the call (base/json/json_tree.h).
 * Errors:  -EINVAL and form.error.
 */
#ifndef SLUICE_IMPORT_JSON_JSON_EVENT_H
#define SLUICE_IMPORT_JSON_JSON_EVENT_H

#include <stddef.h>

#include "import/event_form.h"

#define JSON_LINE_BYTES_MAX 262144u

int json_event_read(struct form *f, const char *text, size_t bytes);

/* Adds the members of a JSON object to the event's attributes. */
int json_event_attributes(struct form *f, const char *text, size_t bytes);
/* The members that Sluice has added to an event, and adds anew; NULL after the last. */
const char *json_event_added(unsigned i);

#endif
