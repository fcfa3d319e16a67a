/*
 * event_form_private.h - what the files of event_form.h and the readers of import/ share.
 */
#ifndef SLUICE_IMPORT_EVENT_FORM_PRIVATE_H
#define SLUICE_IMPORT_EVENT_FORM_PRIVATE_H

#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/protobuf/event_details.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "import/event_form.h"

/* Arguments of "%.*s" for a text that an error quotes. */
#define SHOWN(text, bytes)                                                                         \
    (int)((bytes) < FORM_SHOWN_BYTES_MAX ? (bytes) : FORM_SHOWN_BYTES_MAX), (text)

/* Is the text this word, in any letter case? */
static inline bool form_is_word(const char *word, const char *text, size_t bytes)
{
    return strlen(word) == bytes && strncasecmp(word, text, bytes) == 0;
}

/* The same for a list that ends with NULL. */
static inline bool form_is_one_of(const char *const *words, const char *text, size_t bytes)
{
    while (*words != NULL && !form_is_word(*words, text, bytes))
        words++;
    return *words != NULL;
}

/* Writes a field with a number below 16. An empty one is left out, as proto3 has it. */
static inline uint8_t *form_bytes_put(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    if (bytes == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return mempcpy(wire_put_varint(to, bytes), data, bytes);
}

/* A struct form_field, for nanopb's lists of fields. */
#define FORM_ROW(message, at, rule, type, field, tag)                                              \
    { .name = #field,                                                                              \
      .kind = FORM_##type,                                                                         \
      .offset = offsetof(message, field),                                                          \
      .bytes = sizeof(((message *)0)->field) },

/* The fields of a message as an array and its length. Unlike form_trade, the compiler sees these,
 * so it can unroll a loop over them in a FORM_INLINE function, and drop all tests of kinds and
 * names. Each row of a load passes through two such loops. */
#define FORM_FIELDS_OF(array) array, sizeof array / sizeof *array
#define FORM_INLINE           __attribute__((always_inline)) static inline

static const struct form_field form_trade_fields[] = { sluice_v1_Trade_FIELDLIST(FORM_ROW,
                                                                                 sluice_v1_Trade) };
static const struct form_field form_quote_fields[] = { sluice_v1_Quote_FIELDLIST(FORM_ROW,
                                                                                 sluice_v1_Quote) };

#define FORM_IS_SIZE(ID, text, json, KIND, ...)                                                    \
    || (EVENT_KIND_##KIND == EVENT_KIND_SIZE && strcmp(f->name, text) == 0)

FORM_INLINE bool form_field_is_size(const struct form_field *f)
{
    return f->kind == FORM_UINT64 && (false EVENT_DETAILS(FORM_IS_SIZE));
}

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
[[nodiscard]] int form_numbers_finish(struct form *f);

/* event_length.c: the nanoseconds of a number with a unit, for a bar that begins at this time.
 * Returns 0 if the text is no length. */
#define FORM_NO_LENGTH "is not a length such as 1s, 5m, 1h, 1d, 1w or 1mo"
uint64_t form_length_ns(const char *text, size_t bytes, uint64_t begin_ns);

/* event_time.c */
#define FORM_DAY_NS (86400 * NS_PER_S)
/* 1 January 1971. Before it lie microseconds up to the year 2969 that are read as nanoseconds, and
 * dates in digits alone (20261221100000123) that are read in any unit. */
#define FORM_1971_NS (365 * FORM_DAY_NS)
#define FORM_2100_NS 4102444800000000000u
/* 2262-04-11T23:47:16Z: the date that others make of the largest signed number of nanoseconds. */
#define FORM_NO_TIME_S (INT64_MAX / NS_PER_S)

/* Is it between 1971 and 2262, and so needs no further look? */
static inline bool form_time_is_usual(uint64_t ns)
{
    return ns >= FORM_1971_NS && ns < FORM_NO_TIME_S * NS_PER_S;
}

int form_time_set(struct form *f, const struct form_field *field, uint64_t *at, const char *text,
                  size_t bytes);
const char *form_time_unit_name(enum form_time_unit unit);
/* digits / 10^scale of this unit, as nanoseconds. -EINVAL: it is finer than those; -ERANGE. */
int form_time_ns(enum form_time_unit unit, uint64_t digits, int scale, uint64_t *ret_ns);
/* Reads a number that may be a time: it has neither a minus nor an exponent. */
bool form_time_number(const char *text, size_t bytes, struct text_decimal *ret);
/* Finds the unit in which the number is a time from 1980 on and before until_ns. */
bool form_time_unit_find(const struct text_decimal *d, uint64_t until_ns, enum form_time_unit *ret);

#define FORM_ROUND_ADVICE "; --round N rounds prices and sizes to N decimals"

#endif
