/*
 * quote_sides.c - makes one quote of a bid and an ask.
 */
#include "query/market/quote_sides.h"

#include <errno.h>
#include <stdlib.h>

#include "base/protobuf/wire_copy.h"

#define GROWTH_BYTES 128u /* six numbers, a venue, and a longer length */
#define TAG(field)   sluice_v1_Quote_##field##_tag

/* `own` has the combined numbers. */
static int add_joined(struct event_list *list, const struct event_out *quote,
                      const struct index_fields *own, const struct index_fields *other)
{
    const uint32_t numbers = (2u << TAG(size_scale)) - 2;
    const uint32_t venue = 1u << quote_sides_venue(quote_sides_of(other->number));
    const size_t room = quote->event_bytes + other->detail_bytes + GROWTH_BYTES;
    uint8_t *detail = malloc(2 * room), *to = detail;
    struct event_out joined = *quote;
    int e;

    if (detail == NULL)
        return -ENOMEM;
    for (unsigned field = TAG(bid_price); field <= TAG(size_scale); field++)
        to = wire_put_number(to, field, own->number[field]);
    to = wire_copy_fields(to, wire_init(other->detail, other->detail_bytes), venue);
    to = wire_copy_fields(to, wire_init(own->detail, own->detail_bytes), ~(numbers | venue));
    const size_t detail_bytes = (size_t)(to - detail);

    joined.event = detail + room;
    to = wire_copy_fields(detail + room, wire_init(quote->event, quote->event_bytes),
                          ~(1u << sluice_v1_Event_quote_tag));
    *to++ = sluice_v1_Event_quote_tag << 3 | WIRE_LENGTH;
    to = mempcpy(wire_put_varint(to, detail_bytes), detail, detail_bytes);
    joined.event_bytes = (uint32_t)(to - joined.event);
    e = event_list_add(list, &joined);
    free(detail);
    return e;
}

int quote_sides_join(struct event_list *to, const struct event_out *quote,
                     const struct event_out *other)
{
    struct index_fields f, own;

    if (other->index == 0 || quote->time_ns - other->time_ns > QUOTE_SIDES_APART_NS_MAX)
        return event_list_add(to, quote);
    index_fields_read(&f, other->event, other->event_bytes);
    index_fields_read(&own, quote->event, quote->event_bytes);
    return fields_texts_equal(event_currency(&f), event_currency(&own)) &&
                   quote_sides_combine(own.number, f.number)
               ? add_joined(to, quote, &own, &f)
               : event_list_add(to, quote);
}
