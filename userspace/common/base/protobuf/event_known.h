/*
 * event_known.h - tells bars, cancels and corrections from other data under their field numbers.
 *
 * Earlier releases did not know Event.bar, Trade.cancels and Trade.corrects, and stored any data
 * there. Such data stays an unknown field, unless it has just the form that the field has now. A
 * trade with a price or a size can have that form by chance, and then the release that stored it
 * decides (query/index/format/fields.h).
 */
#ifndef SLUICE_BASE_PROTOBUF_EVENT_KNOWN_H
#define SLUICE_BASE_PROTOBUF_EVENT_KNOWN_H

#include <stddef.h>
#include <stdint.h>

#include "proto/event.pb.h"

#define EVENT_AMENDMENT_BITS                                                                       \
    (1u << sluice_v1_Trade_cancels_tag | 1u << sluice_v1_Trade_corrects_tag)

static inline bool event_is_amendment_tag(uint32_t number)
{
    return number == sluice_v1_Trade_cancels_tag || number == sluice_v1_Trade_corrects_tag;
}

/* Whether the event's type is BAR. Earlier releases stored no event of that type. */
bool event_is_bar(const uint8_t *event, size_t bytes);

/* Whether a Trade cancels or corrects another one, in a form that a node takes today. */
bool event_trade_amends(const uint8_t *trade, size_t bytes);

/* Whether the event has such a Trade with a price or a size, whose text may be the producer's. */
bool event_may_be_trade(const uint8_t *event, size_t bytes);

/* Whether this Enrichment says that the text is the producer's own. */
bool event_has_own_trade_fields(const uint8_t *enrichment, size_t bytes);

/* Copies an event without such other data, for pb_decode(). Returns the bytes of the copy, which
 * are never more. */
size_t event_known_copy(uint8_t *to, const uint8_t *event, size_t bytes);

#endif
