/*
 * event_extra.h - reads, checks and writes Event.extra, the members that Sluice does not know.
 *
 * Earlier releases stored any bytes under this field number, as an unknown field, and their
 * producers still send them. So readers of the log check it as the workers do, and treat an event
 * whose field does not pass as one without it.
 *
 * Any thread; nothing is allocated, and a struct event_extra borrows its texts.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_EXTRA_H
#define SLUICE_BASE_PROTOBUF_EVENT_EXTRA_H

#include <stddef.h>
#include <stdint.h>

#include "base/json/json_scan.h"

#define EXTRA_TYPE_BYTES_MAX 128u
/* The name of the type OTHER in settings, counts and the ledger. No name that users give to a type
 * begins with an underscore. */
#define EXTRA_OTHER_NAME "_other"
/* Users could give the name "bar" to a type before it was built in, and still can. This name always
 * means the type BAR. */
#define EXTRA_BAR_NAME "_bar"

/* The envelope of an event that was on EventBridge's bus has these members. If the event was loaded
 * from a table, one more has the rest of its item, and does not count when events are compared. */
#define EXTRA_BUS_MEMBERS                                                                          \
    {                                                                                              \
        "source", "detail-type", "time", "resources"                                               \
    }
#define EXTRA_ITEM_NAME "item"

struct event_extra {
    struct json_slice json, envelope; /* objects; `at` is NULL if there is none */
    const char *type;
    uint32_t type_bytes;
    bool is_whole, timestamp_assigned;
};

/* Reads the content of the field. Returns NULL, or a sentence that says what is wrong. */
const char *event_extra_read(struct event_extra *ret, const uint8_t *data, size_t bytes);

/* Whether that content was meant as an Extra, valid or not: it is a message with the types of one,
 * and has a text that begins like JSON. A worker refuses no other data under this number. */
bool event_extra_is_meant(const uint8_t *data, size_t bytes);

/* Finds the field in an event, and reads it. False: it has none that is valid. */
bool event_extra_of(struct event_extra *ret, const uint8_t *event, size_t bytes);

/* Writes the field with its tag, or nothing if x is empty. Returns its end, or NULL if that would
 * be after `end`. */
uint8_t *event_extra_put(uint8_t *to, const uint8_t *end, const struct event_extra *x);

#endif
