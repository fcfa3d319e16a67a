/*
 * event_form_private.h - what the files of event_form.h share.
 */
#ifndef SLUICE_IMPORT_EVENT_FORM_PRIVATE_H
#define SLUICE_IMPORT_EVENT_FORM_PRIVATE_H

#include <string.h>

#include "import/event_form.h"

/* Arguments of "%.*s" for a text that an error quotes. */
#define SHOWN(text, bytes)                                                                         \
    (int)((bytes) < FORM_SHOWN_BYTES_MAX ? (bytes) : FORM_SHOWN_BYTES_MAX), (text)

static inline bool form_is_scale(const struct form_field *f)
{
    return f->kind == FORM_UINT32 &&
           (strcmp(f->name, "price_scale") == 0 || strcmp(f->name, "size_scale") == 0);
}

/* The value of a number, an enum or a flag that is at this address. */
static inline uint64_t form_integer(const struct form_field *f, const void *at)
{
    return f->bytes == 8   ? *(const uint64_t *)at
           : f->bytes == 4 ? *(const uint32_t *)at
                           : *(const bool *)at;
}

/* event_number.c */
int form_number_set(struct form *f, const struct form_field *field, void *at, const char *text,
                    size_t bytes);
/* All prices and sizes are there: into the event with them. */
int form_numbers_finish(struct form *f);

/* event_length.c: the nanoseconds of a number with a unit, for a bar that begins at this time.
 * Returns 0 if the text is no length. */
#define FORM_NO_LENGTH "is not a length such as 1s, 5m, 1h, 1d, 1w or 1mo"
uint64_t form_length_ns(const char *text, size_t bytes, uint64_t begin_ns);

/* event_time.c */
int form_time_set(struct form *f, const struct form_field *field, uint64_t *at, const char *text,
                  size_t bytes);
const char *form_time_unit_name(enum form_time_unit unit);
/* digits / 10^scale of this unit, as nanoseconds. -EINVAL: it is finer than those; -ERANGE. */
int form_time_ns(enum form_time_unit unit, uint64_t digits, int scale, uint64_t *ret_ns);

#endif
