/*
 * print_event.h - prints a serialized sluice.v1.Event as one JSON line, or as a line to read.
 *
 * The JSON is protobuf's own mapping (lowerCamelCase, 64-bit integers and enums as strings, bytes
 * as base64), so `sluice send --json` and any protobuf library read it back. That mapping has no
 * name for a type of the users' own: it is a number there, and a name only in the line to read.
 * Output is buffered by the FILE and never flushed here. Thread: one at a time; allocates and
 * frees one decoded event (about 50 KiB) and its line a call.
 * Errors:  -EBADMSG: the bytes are no Event (nothing is printed), -ENOMEM, -EIO: the FILE refused.
 */
#ifndef SLUICE_CLI_PRINT_PRINT_EVENT_H
#define SLUICE_CLI_PRINT_PRINT_EVENT_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

/* One line of JSON with a newline behind it. */
int event_print_json(FILE *out, const uint8_t *event, size_t bytes);

/* One line: ingestion id, time, type, source/id, symbol, and the detail's most telling fields. */
int event_print_text(FILE *out, const uint8_t *event, size_t bytes);
/* The same. A type that is not built in is printed as name_of(type), if that is not NULL. */
int event_print_named(FILE *out, const uint8_t *event, size_t bytes,
                      const char *(*name_of)(unsigned type));
/* The line of a trade, with the sides and the time of its quote. */
int event_print_with_quote(FILE *out, const uint8_t *trade, size_t bytes, const uint8_t *quote,
                           size_t quote_bytes);

/* An event's own id: as it is if it is printable ASCII without blanks, or else as hex:... */
void event_print_id(FILE *out, const uint8_t *id, size_t bytes);

#endif
