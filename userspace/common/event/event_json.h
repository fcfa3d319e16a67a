/*
 * event_json.h - an event as one JSON object, in the form of events.md: exact decimal numbers,
 * RFC 3339 times, and ids as text.
 *
 * `sluice tail --json` prints protobuf's own mapping instead (cli/print/print_event.h).
 *
 * Thread:  any.
 * Memory:  the caller's; borrows the event.
 * Errors:  -EBADMSG: the bytes are no Event. -EMSGSIZE: the text is longer than the room for it. An
 *          event of a log always fits into EVENT_JSON_BYTES_MAX.
 */
#ifndef SLUICE_EVENT_EVENT_JSON_H
#define SLUICE_EVENT_EVENT_JSON_H

#include <stdio.h>
#include <sys/types.h>

#include "event/event_view.h"

#define EVENT_JSON_BYTES_MAX (496u * 1024)

/* Returns how many bytes, without a newline or a terminator. */
ssize_t event_json_put(char *ret, size_t bytes_max, struct event_view *v);

/* The same for the value of one member. Returns 0 if the event has none. */
ssize_t event_member_put(char *ret, size_t bytes_max, struct event_view *v, unsigned member);

enum event_shape {
    EVENT_SHAPE_FLAT,     /* as event_json_put() writes it */
    EVENT_SHAPE_ENVELOPE, /* in EventBridge's envelope */
    EVENT_SHAPE_ORIGINAL, /* the producer's whole object; flat if the event does not have that */
    EVENT_SHAPES,
};

/* "event", "envelope", "original", and NULL. */
extern const char *const event_shape_name[EVENT_SHAPES + 1];

ssize_t event_shape_put(char *ret, size_t bytes_max, struct event_view *v, enum event_shape shape);

/* The same on a stream, with a newline behind it; the arguments are those of event_view_init().
 * Nothing is printed on failure, and -EIO says that the stream refused. */
int event_json_print(FILE *out, enum event_shape shape, const void *event, size_t event_bytes,
                     const void *enrichment, size_t enrichment_bytes,
                     const char *(*type_name)(unsigned type));
/* The same for a view that the caller has made. */
int event_shape_print(FILE *out, enum event_shape shape, struct event_view *v);

#endif
