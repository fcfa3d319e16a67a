/*
 * event_known.c - see event_known.h: looks for the type, and checks the texts as ingest does.
 */
#include "base/protobuf/event_known.h"

#include <assert.h>
#include <string.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/short_text.h"
#include "base/protobuf/wire.h"

bool event_is_bar(const uint8_t *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    uint32_t number;
    uint64_t value;

    while (wire_next_varint(&w, &number, &value)) {
        if (number == sluice_v1_Event_type_tag)
            return value == sluice_v1_EventType_BAR;
    }
    return false;
}

bool event_trade_amends(const uint8_t *trade, size_t bytes)
{
    struct wire w = wire_init(trade, bytes);
    uint32_t number, text_bytes, seen = 0, texts = 0;
    const uint8_t *text;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &number, &type)) {
        if (!event_is_amendment_tag(number)) {
            if (!wire_skip(&w, type))
                return false;
            continue;
        }
        if (type != WIRE_LENGTH || (seen & 1u << number) != 0 ||
            !wire_bytes(&w, &text, &text_bytes) || text_bytes > EVENT_TRADE_ID_BYTES_MAX ||
            !short_text_valid(text, text_bytes))
            return false;
        seen |= 1u << number;
        texts += text_bytes > 0;
    }
    return texts == 1;
}

static bool has_number(struct wire w, uint32_t wanted)
{
    uint32_t number;
    uint64_t value;

    while (wire_next_varint(&w, &number, &value)) {
        if (number == wanted)
            return value != 0;
    }
    return false;
}

bool event_may_be_trade(const uint8_t *event, size_t bytes)
{
    const struct wire trade = wire_find(wire_init(event, bytes), sluice_v1_Event_trade_tag);

    return event_trade_amends(trade.at, wire_left(&trade)) &&
           (has_number(trade, sluice_v1_Trade_price_tag) ||
            has_number(trade, sluice_v1_Trade_size_tag));
}

bool event_has_own_trade_fields(const uint8_t *enrichment, size_t bytes)
{
    return has_number(wire_init(enrichment, bytes), sluice_v1_Enrichment_own_trade_fields_tag);
}

/* Copies the fields of a message but those in `left_out`, which has a bit for each number.
 * trade_is_plain: it is an event whose trade is neither a cancel nor a correction. */
static uint8_t *fields_copy(uint8_t *to, struct wire w, uint32_t left_out, bool trade_is_plain)
{
    const uint8_t *from = w.at, *trade;
    uint32_t number, bytes;
    unsigned type;

    for (; wire_left(&w) > 0 && wire_tag(&w, &number, &type); from = w.at) {
        struct wire value = w;

        if (!wire_skip(&w, type))
            break;
        if (trade_is_plain && number == sluice_v1_Event_trade_tag && type == WIRE_LENGTH &&
            wire_bytes(&value, &trade, &bytes)) {
            uint8_t *const body = to + (trade - from);

            bytes =
                (uint32_t)(fields_copy(body, wire_init(trade, bytes), EVENT_AMENDMENT_BITS, false) -
                           body);
            assert(to + 1 + wire_varint_bytes(bytes) <= body);
            *to = sluice_v1_Event_trade_tag << 3 | WIRE_LENGTH;
            to = (uint8_t *)memmove(wire_put_varint(to + 1, bytes), body, bytes) + bytes;
        } else if (number >= 32 || (left_out & 1u << number) == 0) {
            to = mempcpy(to, from, (size_t)(w.at - from));
        }
    }
    return mempcpy(to, from, (size_t)(w.end - from));
}

size_t event_known_copy(uint8_t *to, const uint8_t *event, size_t bytes)
{
    const uint32_t left_out = event_is_bar(event, bytes) ? 0 : 1u << sluice_v1_Event_bar_tag;
    const struct wire all = wire_init(event, bytes);
    const struct wire trade = wire_find(all, sluice_v1_Event_trade_tag);
    const struct wire added = wire_find(all, sluice_v1_Event_enrichment_tag);
    const uint8_t *end = fields_copy(to, all, left_out,
                                     !event_trade_amends(trade.at, wire_left(&trade)) ||
                                         event_has_own_trade_fields(added.at, wire_left(&added)));

    assert(end <= to + bytes);
    return (size_t)(end - to);
}
