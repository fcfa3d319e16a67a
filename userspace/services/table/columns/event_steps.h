/*
 * event_steps.h - the steps that fill columns from the fields of an event, and the state of a
 * batch. event_batch.c takes the steps for each event, and event_batch_vectors.c for many at once.
 * event_batch_body.c fills the columns of schemas' fields for both.
 *
 * Thread:  that of the batch's owner.
 */
#ifndef SLUICE_TABLE_COLUMNS_EVENT_STEPS_H
#define SLUICE_TABLE_COLUMNS_EVENT_STEPS_H

#include <sys/param.h>

#include "base/output/buffer.h"
#include "base/utf8.h"
#include "config/settings/settings.h"
#include "event/event_view.h"
#include "table/columns/event_batch.h"

#define FIELDS 16u
#define WORDS  5u

enum kind {
    KIND_TEXT,
    KIND_TYPE,
    KIND_ID,
    KIND_MEMBER, /* as in the event's JSON */
    KIND_WORD,
    KIND_TIME,
    KIND_LONG, /* this and the next: 0 is "not known" */
    KIND_INT,
    KIND_FLAG,
    KIND_PRICE,
    KIND_SIZE,
    KIND_LEVELS,
    KIND_ATTRIBUTES,
    KIND_OTHER_TYPE,
    KIND_RISK,
    KIND_POSITION,
    /* The other kinds of event_details.h. */
    KIND_COUNT = KIND_LONG,
    KIND_SIDE = KIND_WORD,
    KIND_BODY = KIND_MEMBER,
};

struct step {
    uint8_t column, kind, field;
    uint8_t pair, unless; /* a 0 is null if the field `pair` is 0 too, or if `unless` has text */
    bool is_in_trade;     /* a trade has this column */
    const char *member;   /* for KIND_MEMBER and KIND_WORD */
};

enum part {
    PART_EVENT,
    PART_ENRICHMENT,
    PART_TRADE,
    PART_QUOTE,
    PART_BOOK,
    PART_BAR,
    PART_CUSTOM,
    PART_QUOTE_TIME, /* of the quote beside a trade */
    PARTS
};

/* Field 0 of a message is always absent, so it stands for none. */
struct part_steps {
    const struct step *step;
    unsigned steps;
    uint8_t field, price_scale, size_scale;
};

extern const struct part_steps event_parts[PARTS];

struct word {
    char text[15];
    uint8_t bytes; /* 0: this number has none */
};

struct event_batch {
    struct column_batch rows;
    struct column_vector *of[EVENT_COLUMNS_END]; /* NULL: not chosen */
    uint8_t member[EVENT_COLUMNS_END];
    struct word word[EVENT_COLUMNS_END][WORDS];
    bool has_part[PARTS];
    bool groups_others;
    bool are_named;
    struct event_reading *reading; /* may be NULL */
    unsigned decimals_needed;
    /* The columns of schemas' fields: a chain for each type, which goes on by a column's place. */
    struct column_vector *first_field[SETTINGS_TYPES], *next_field[COLUMNS_MAX];
    uint64_t values; /* since event_batch_has_grown() was last true */
    uint64_t misfits, unknowns;
    /* Of the row that is being added. */
    bool is_rounded, is_changed;         /* a decimal; another value */
    bool needs_body;                     /* also if it fits, and has no unknown field */
    const struct schema_field *far_time; /* one that Arrow cannot hold */
    unsigned price_scale, size_scale;
    struct buffer copy; /* of the event, so that its texts can be read 16 bytes at a time */
    struct event_view view;
    char json[3 * EVENT_MADE_BYTES_MAX]; /* an escape has three times the bytes of U+0080 */
};

/* Puts one value into the batch's next row. `fields` are those of the step's message. */
void event_batch_take_step(struct event_batch *b, const struct step *s,
                           const struct event_field *fields);

/* Notes that the column at this place is of a schema's field. */
void event_batch_add_field(struct event_batch *b, unsigned place);
/* Fills such columns, and `schema_error`, in the batch's next row from the view's Custom. Returns
 * whether the row also needs its raw body. */
bool event_batch_put_body(struct event_batch *b);
/* The same for n rows of vectors, which go to the batch's rows from `row` on. It sets is_changed[]
 * for the rows with a value that its column cannot hold, and returns whether there is one. */
bool event_batch_put_bodies(struct event_batch *b, const struct event_vectors *events,
                            uint32_t from, uint32_t n, uint32_t row, bool *is_changed);

/* The bytes of a text that ASCII does not have. An id also has to be printable, and to have none
 * of the prefixes that end in a colon. */
static inline mask16 event_unusual_bytes(const uint8_t *text, bool is_id)
{
    const mask16 c = (mask16)bytes16_load(text);

    return is_id ? (c < ' ') | (c == 0x7f) | (c == ':') : c < 0;
}

static inline bool event_has_unusual_text(const uint8_t *text, size_t bytes, bool is_id)
{
    mask16 all = { 0 };
    size_t at = 0;

    for (; at + 16 <= bytes; at += 16)
        all |= event_unusual_bytes(text + at, is_id);
    return bytes16_first(all) < 16 ||
           (at < bytes && bytes16_first(event_unusual_bytes(text + at, is_id)) < bytes - at);
}

#endif
