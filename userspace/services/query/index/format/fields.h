/*
 * fields.h - reads the few fields of a stored event that the index and the risk score need.
 *
 * Every event that is ever stored passes here. It has no field twice and at most one detail,
 * because decode refuses others. Reading ends at bytes that are no protobuf, which decode does not
 * admit either, and the fields before them count.
 *
 * Thread:  any.  Memory:  texts are borrowed from the event.
 */
#ifndef SLUICE_STORE_INDEX_FORMAT_FIELDS_H
#define SLUICE_STORE_INDEX_FORMAT_FIELDS_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/protobuf/wire.h"
#include "store/event_out.h"

#define FIELDS_NUMBERS 8u

struct index_text {
    const uint8_t *at;
    uint32_t bytes; /* 0: there is none, and `at` is not valid */
};

struct trade_texts {
    struct index_text venue, conditions, currency;
};

struct index_fields {
    const uint8_t *source, *symbol, *id; /* never NULL */
    uint32_t source_bytes, symbol_bytes; /* at most INDEX_SOURCE_BYTES, INDEX_SYMBOL_BYTES */
    uint32_t id_bytes;
    uint32_t which;      /* the field of the detail; 0: it has none */
    const uint8_t *time; /* the 8 bytes of its timestamp, or NULL */
    const uint8_t *detail;
    uint32_t detail_bytes;
    uint64_t number[FIELDS_NUMBERS]; /* a trade's or quote's varints, by field */
    uint32_t texts;                  /* and a bit for each of its texts */
    bool amends;                     /* it is a trade that cancels or corrects another one */
    bool has_trade;                  /* it is any other trade */
    bool may_be_trade;               /* by its bytes it amends, but it has a price or a size */
    /* Of a trade, also if it amends: */
    int64_t price;
    uint64_t size;
    uint32_t price_scale, size_scale;
    struct trade_texts trade;
};

static inline bool fields_texts_equal(struct wire a, struct wire b)
{
    return wire_left(&a) == wire_left(&b) &&
           (a.at == a.end || memcmp(a.at, b.at, wire_left(&a)) == 0);
}

static inline bool fields_text_is(struct wire a, const char *text)
{
    return fields_texts_equal(a, wire_init(text, strlen(text)));
}

static inline bool index_fields_share_source(const struct index_fields *a,
                                             const struct index_fields *b)
{
    return a->source_bytes == b->source_bytes && memcmp(a->source, b->source, a->source_bytes) == 0;
}

/* Goes by the bytes alone. */
void index_fields_read(struct index_fields *ret, const uint8_t *event, size_t bytes);

/* Decides that an event which may be a trade is one, or does nothing. */
static inline void index_fields_decide(struct index_fields *f, bool is_trade)
{
    if (f->may_be_trade && is_trade) {
        f->amends = false;
        f->has_trade = true;
    }
}

/* These two also go by how the event came. A cluster records that in every release that takes
 * cancels and corrections, so a trade without that record has the producer's own text. */
static inline void index_fields_at(struct index_fields *ret, const struct block_view *view,
                                   uint32_t slot)
{
    const struct block_desc *d = &view->desc[slot];

    index_fields_read(ret, view->payload + d->offset, d->bytes);
    index_fields_decide(ret, (d->session_flags & DESC_ARRIVAL) == 0);
}

static inline void index_fields_of(struct index_fields *ret, const struct event_out *event)
{
    index_fields_read(ret, event->event, event->event_bytes);
    index_fields_decide(ret, event->arrival == 0);
}

/* Reads the varints among the first fields of any message. Returns a bit for the number of each
 * text that is not empty. */
uint32_t index_fields_numbers(uint64_t ret[FIELDS_NUMBERS], const uint8_t *data, uint32_t bytes);

#endif
