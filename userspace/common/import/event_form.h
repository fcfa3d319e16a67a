/*
 * event_form.h - an event being put together from text, and the names of its fields.
 *
 * The tables are made from nanopb's field lists, so they know every field of event.proto under its
 * own name. What a number, a price, a time and an id mean is the same for every kind of text:
 *   event_form.c    the tables, enums, strings, bytes and ids
 *   event_number.c  prices and sizes, with and without a scale
 *   event_time.c    times and their units
 *   event_length.c  the length of a bar
 *   undefined.c     what stands for "there is none"
 * Thread:  one form, one thread.
 * Memory:  a form is about 250 KiB, most of it touched only for `extra` and deep order books;
 *          nothing is allocated.
 * Errors:  -EINVAL and form.error, which says which field and what is wrong with it.
 */
#ifndef SLUICE_IMPORT_EVENT_FORM_H
#define SLUICE_IMPORT_EVENT_FORM_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/json/json_check.h"
#include "base/protobuf/event_bounds.h"
#include "base/protobuf/event_extra.h"
#include "base/text_fault.h"
#include "proto/event.pb.h"

#define FORM_DECIMALS_MAX     (4 * EVENT_LEVELS_MAX)
#define FORM_LENGTH_BYTES_MAX 16u
#define FORM_ERROR_BYTES_MAX  512u
#define FORM_NAME_BYTES_MAX   40u
#define FORM_SHOWN_BYTES_MAX  40u /* of a text that an error quotes */

enum form_kind {
    FORM_SINT64, /* a price */
    FORM_UINT64,
    FORM_UINT32,
    FORM_FIXED64, /* a time */
    FORM_STRING,
    FORM_BYTES,
    FORM_BOOL,
    FORM_UENUM,
    FORM_MESSAGE,
};

struct form_field {
    const char *name; /* snake_case, as in event.proto */
    enum form_kind kind;
    uint32_t offset, bytes;
};

struct form_message {
    const char *name;
    const struct form_field *field;
    size_t fields;
};

extern const struct form_message form_event; /* what is neither detail, attributes nor enrichment */
extern const struct form_message form_trade, form_quote, form_orderbook, form_level, form_custom;
extern const struct form_message form_bar, form_enrichment;

/* The message of a detail's tag, or NULL. */
const struct form_message *form_detail(pb_size_t tag);
/* The tag of the detail with this name ("trade"), or 0. */
pb_size_t form_detail_tag(const char *name);
/* The detail that a type asks for: users' own types have Custom. 0 if none. */
pb_size_t form_detail_of_type(unsigned type);
/* name is snake_case or lowerCamelCase; "timestamp" is timestamp_ns, and a bar's "length" is
 * length_ns with a unit. NULL if there is none. */
const struct form_field *form_find(const struct form_message *m, const char *name);
/* lowerCamelCase of snake_case. */
void form_camel(char ret[FORM_NAME_BYTES_MAX], const char *snake);
/* The name of an enum field's value, or NULL. */
const char *form_enum_name(const struct form_field *f, unsigned value);
bool form_is_size(const struct form_field *f);

struct form_decimal {
    void *at; /* the int64_t or uint64_t */
    const char *name;
    uint64_t digits;
    int scale;
    bool negative, price;
    bool point;     /* written with a point or an exponent */
    bool undefined; /* a text that says that there is none: no digits */
};

/* What a number beside an explicit scale (price_scale, size_scale) is. Without one it is always the
 * value. */
enum form_numbers {
    FORM_NUMBERS_UNSAID, /* scaled if it is whole; one with a point ends the run */
    FORM_NUMBERS_VALUE,  /* the value; the scale grows where that takes it */
    FORM_NUMBERS_SCALED, /* the value times 10^scale */
};

enum form_time_unit { FORM_TIME_NS, FORM_TIME_US, FORM_TIME_MS, FORM_TIME_S };

/* Prices and sizes with more decimals are rounded, half to even. */
struct form_round {
    bool on;
    uint8_t decimals;
};

enum form_fault_kind {
    FORM_FAULT_OTHER,   /* the error is not about one member */
    FORM_FAULT_VALUE,   /* the member has a wrong value */
    FORM_FAULT_MISSING, /* the event needs the member */
    FORM_FAULT_UNKNOWN, /* no such member exists; the sentence quotes its name, and no value */
};

/* Describes an error for programs, as form.error does for people. */
struct form_fault {
    enum form_fault_kind kind;
    char member[FORM_NAME_BYTES_MAX + 1];
    bool names_option; /* the sentence names an option of `sluice send`, such as --round */
};

struct form {
    sluice_v1_Event event;
    struct event_extra extra; /* its texts are in extra_text, or borrowed until form_encode() */
    uint32_t extra_bytes;
    struct form_decimal decimal[FORM_DECIMALS_MAX];
    unsigned decimals;
    char length[FORM_LENGTH_BYTES_MAX + 1]; /* of a bar; months depend on its timestamp */
    bool price_scale_given, size_scale_given;
    char pointed[2][FORM_SHOWN_BYTES_MAX + 1]; /* the first size and price with a point, as text */
    bool printed;   /* the text is what we print of an event in the log: absent is 0, and what
                     * stands there is right */
    bool scaled;    /* after form_finish(): a whole number would be another one as a value */
    bool ambiguous; /* with an error: of the whole run it is not clear what its numbers mean */
    bool uuid;      /* the id looks like a UUID, and was taken as text for that */
    char error[FORM_ERROR_BYTES_MAX];
    struct form_fault fault; /* valid only after an error */

    /* What form_reset() keeps. */
    bool text_ids;   /* bytes are text unless they begin with "base64:"; else the other way round */
    bool base64_ids; /* without text_ids: an id that looks like a UUID is base64, too */
    bool needs_size; /* a trade in flat JSON is refused without one */
    enum form_numbers numbers;
    struct form_round round;
    /* The number of a type that is not built in, by its name, or negative. May be NULL. */
    int (*type_of)(void *arg, const char *name);
    void *type_arg;
    enum form_time_unit time_unit; /* of times that are numbers; may change from field to field */

    char extra_text[JSON_CHECK_BYTES_MAX];
};

/* Empties it; what the user has chosen is kept. */
void form_reset(struct form *f);
/* Writes f->error and f->fault, and returns -EINVAL. With FORM_FAULT_VALUE, it puts the member's
 * name and a colon in front of the sentence. */
int form_fail_as(struct form *f, enum form_fault_kind kind, const char *member, const char *format,
                 ...) __attribute__((format(printf, 4, 5)));
#define form_fail(f, ...)               form_fail_as(f, FORM_FAULT_OTHER, "", __VA_ARGS__)
#define form_fail_value(f, member, ...) form_fail_as(f, FORM_FAULT_VALUE, member, __VA_ARGS__)

/* Chooses the detail; fails when there is another one already. Returns where it is in the event. */
void *form_detail_begin(struct form *f, pb_size_t tag);
/* Sets one field of message (which is in f->event) from text. Not for FORM_MESSAGE. Bytes take
 * "hex:...", "base64:...", "text:..."; a time takes a number of form.time_unit or RFC 3339; a
 * traceparent also its W3C form; an enum its name or number. */
int form_set(struct form *f, const struct form_field *field, void *message, const char *text,
             size_t bytes);
/* Sets the body of a Custom to the text as it stands, even if it begins with "hex:". */
int form_body_set(struct form *f, const char *text, size_t bytes);
/* A new level of a side (tag of bids or asks), or NULL when it is full. */
sluice_v1_Level *form_level_add(struct form *f, pb_size_t side);
int form_attribute_add(struct form *f, const char *key, const char *value);
/* Checks a JSON object, and keeps a copy in *ret, a part of f->extra. `name` is for errors. */
int form_json_set(struct form *f, struct json_slice *ret, const char *name, const char *text,
                  size_t bytes);
/* Makes it an event of an unknown type with this name. */
int form_other_set(struct form *f, const char *name, size_t bytes);
/* Applies the scales, refuses trades, quotes and levels that have no price, and takes the type from
 * the detail when it was not given. */
[[nodiscard]] int form_finish(struct form *f);
/* "ns", "us", "ms", "s". False: none of them. */
bool form_time_unit(const char *name, enum form_time_unit *ret);
/* "value", "scaled". */
bool form_numbers(const char *name, enum form_numbers *ret);
/* "0" to "18". */
bool form_round(const char *text, struct form_round *ret);
/* The event as protobuf: how many bytes, or -EMSGSIZE. */
ssize_t form_encode(const struct form *f, uint8_t *ret, size_t bytes_max);

#endif
