/*
 * event_vectors.h - sets of an event's fields, and some events of one type with a vector for each
 * field. A reader that names its fields saves the query from decoding the others.
 *
 * Thread:  any; no state.
 * Memory:  vectors are borrowed from the query, until the function that gets them returns.
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_VECTORS_H
#define SLUICE_BASE_PROTOBUF_EVENT_VECTORS_H

#include <stdint.h>

/* A set of fields has a bit for each number below 16, of Event and of whichever detail it has. The
 * number 0 stands for all higher ones. */
#define EVENT_NUMBERS            16u
#define EVENT_TOP_BIT(number)    (1u << ((number) < EVENT_NUMBERS ? (number) : 0))
#define EVENT_DETAIL_BIT(number) (EVENT_TOP_BIT(number) << EVENT_NUMBERS)
#define EVENT_ENRICHMENT         EVENT_TOP_BIT(15)
#define EVENT_ALL_FIELDS         (~EVENT_ENRICHMENT)

/* Custom has only two fields. Its other bits stand for the fields in its body, by their numbers. */
#define EVENT_BODY_BIT(number) EVENT_DETAIL_BIT(3 + (number) % (EVENT_NUMBERS - 3))
#define EVENT_BODY_FIELDS      (UINT32_MAX << (EVENT_NUMBERS + 2)) /* all of the body */

/* The fields that have no vector: attributes, the trace, `extra`, and those of the producer. */
#define EVENT_REST_FIELDS                                                                          \
    (EVENT_TOP_BIT(10) | EVENT_TOP_BIT(11) | EVENT_TOP_BIT(12) | EVENT_TOP_BIT(0) |                \
     EVENT_DETAIL_BIT(0))
/* Custom.body itself. A reader names it to get more than single values from bodies. */
#define EVENT_BODY EVENT_DETAIL_BIT(2)

#define EVENT_VECTOR_ROWS 1024u

struct body_cell;
struct event_out;
struct markout;
struct schema;
struct schema_field;

/* A field that an event lacks is 0, or empty. */
struct event_vector {
    const uint64_t *number;     /* as on the wire; of a text, its length */
    const uint8_t *const *text; /* NULL: it has numbers. 16 bytes after each text are readable */
};

/* Events of one type that have their own detail, with valid scales. None of them cancels or
 * corrects a trade. */
struct event_vectors {
    uint32_t rows;        /* at most EVENT_VECTOR_ROWS */
    uint8_t type;         /* TRADE, QUOTE, or one with a schema */
    const char *own_name; /* of a type with a schema */
    /* By the number of the field. Only those are set that the reader has named. Of Event, that can
     * be its source, id, timestamp and symbol. */
    struct event_vector top[EVENT_NUMBERS], detail[EVENT_NUMBERS];
    /* With EVENT_ENRICHMENT: its first eight fields. The risk is the score + 1, or 0 for none. */
    struct event_vector enrichment[EVENT_NUMBERS];
    /* For each row, the named EVENT_REST_FIELDS that it has. If EVENT_BODY is named, a row has that
     * too, unless the named fields of its body are ordinary: they fit `schema`, which knows all
     * their numbers, and their times fit into 64 bits of nanoseconds. NULL: no row has any. */
    const uint32_t *rest;
    const struct schema *schema; /* of a type that has one */
    /* Gives a row's stored bytes with some of the named fields. They are borrowed until the next
     * call, and 16 more are readable. Returns their number, or a negative errno. */
    int (*restore)(const struct event_vectors *self, uint32_t row, uint32_t fields,
                   const uint8_t **ret);
    /* The same for a row as an event, with all named fields. Returns 0 or a negative errno. */
    int (*event)(const struct event_vectors *self, uint32_t row, struct event_out *ret);
    void *restore_arg;
    /* Of a type with a schema: the cells (schema/body.h) of a scalar outside of lists, whose outer
     * field's EVENT_BODY_BIT() the reader has named. It fills n cells, beginning with the row
     * `from`. One without a value is zeros, and any other still needs body_check_field(). Where a
     * message around the field does not fit, it also sets is_misfit[].
     *
     * Of ordinary bodies, it also gives lists and maps, which are borrowed until the next call. The
     * cell of a message only tells whether the row has it. */
    void (*body)(const struct event_vectors *self, const struct schema_field *f, uint32_t from,
                 uint32_t n, struct body_cell *ret, bool *is_misfit);
    /* If they were asked for: the quote of each trade, with the timestamp 0 where it has none. */
    const struct event_vectors *quote;
    const struct markout *markouts; /* the same for offsets: those of one row after the other */
};

#endif
