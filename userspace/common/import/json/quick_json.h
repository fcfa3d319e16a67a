/*
 * quick_json.h - valid events from JSON to protobuf in one pass, without a tree or a form between.
 *
 * It takes both forms of json_event.h, in every spelling that programs write. It leaves mistakes to
 * json_event.c, which has the sentences for them, and also a few oddities, such as a NUL in a body
 * or a field under both of its names. Both make the same bytes of an event, which
 * tests/fuzz/fuzz_json.c checks.
 *
 * Thread:  one reader, one thread.
 * Memory:  allocated in quick_json_open(), and two trees that grow to the largest `extra`.
 */
#ifndef SLUICE_IMPORT_JSON_QUICK_JSON_H
#define SLUICE_IMPORT_JSON_QUICK_JSON_H

#include <stddef.h>
#include <stdint.h>

#include "import/event_form.h"

struct quick_json;

int quick_json_open(struct quick_json **ret);
void quick_json_close(struct quick_json *q); /* safe on NULL */
/* Gives this source to the events that have none. The text is borrowed. */
void quick_json_source_set(struct quick_json *q, const char *source);

/* Reads the object that begins the text, and writes its event. Returns the bytes written, and how
 * many bytes the object has, or 0: it is for json_event_read(). `form` has what the user has
 * chosen.
 * id: for an event that has none; without bytes, it stays so. */
size_t quick_json_read(struct quick_json *q, const struct form *form, const char *text,
                       size_t bytes, const char *id, size_t id_bytes, uint8_t *to, size_t cap,
                       size_t *ret_end);

/* The event that was read last. */
struct quick_event {
    const uint8_t *id; /* its own, or the one that was given; until the next call */
    size_t id_bytes;
    const char *source;  /* not terminated; until the next call */
    size_t source_bytes; /* 0: there is none */
    bool timestamp;      /* is it there? */
    bool scaled, uuid;   /* as in struct form */
};
struct quick_event quick_json_event(const struct quick_json *q);

#endif
