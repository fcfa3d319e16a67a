/*
 * fields.c - reads an event's fields in one straight run if they have the usual order, and in a
 * loop otherwise.
 */
#include "query/index/format/fields.h"

#include "base/protobuf/event_known.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"
#include "query/index/format/format.h"

static inline void note_text(struct trade_texts *t, uint32_t field, struct index_text text)
{
    if (field == sluice_v1_Trade_venue_tag)
        t->venue = text;
    else if (field == sluice_v1_Trade_conditions_tag)
        t->conditions = text;
    else if (field == sluice_v1_Trade_currency_tag)
        t->currency = text;
}

/* Adds the fields from w on, in any order, to ret, trade and texts. Returns the texts. */
static uint32_t read_numbers(uint64_t ret[FIELDS_NUMBERS], struct trade_texts *trade, struct wire w,
                             uint32_t texts)
{
    uint32_t field;
    unsigned type;
    uint64_t v;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        if (type != WIRE_VARINT && type != WIRE_LENGTH) {
            if (!wire_skip(&w, type))
                break;
        } else if (!wire_varint(&w, &v) || (type == WIRE_LENGTH && v > wire_left(&w))) {
            break;
        } else if (type == WIRE_LENGTH) {
            note_text(trade, field, (struct index_text){ w.at, (uint32_t)v });
            w.at += v;
            texts |= v > 0 && field < 32 ? 1u << field : 0;
        } else if (field < FIELDS_NUMBERS) {
            ret[field] = v;
        }
    }
    return texts;
}

uint32_t index_fields_numbers(uint64_t ret[FIELDS_NUMBERS], const uint8_t *data, uint32_t bytes)
{
    struct trade_texts unused;

    memset(ret, 0, FIELDS_NUMBERS * sizeof *ret);
    return read_numbers(ret, &unused, wire_init(data, bytes), 0);
}

/* Reads a varint of at most 8 bytes, and returns its end, or NULL for a longer one. The caller
 * knows that it ends within the message. */
__attribute__((always_inline)) static inline const uint8_t *read_short_varint(const uint8_t *at,
                                                                              uint64_t *ret)
{
    uint64_t v = 0;

#pragma GCC unroll 8
    for (unsigned i = 0; i < 8; i++) {
        v |= (uint64_t)(at[i] & 0x7f) << 7 * i;
        if (at[i] < 0x80) {
            *ret = v;
            return at + i + 1;
        }
    }
    return NULL;
}

/* As index_fields_numbers(), for a trade or a quote. The loop is unrolled, so that each field has
 * its own branches, which the processor predicts well. It leaves all that is unusual to
 * read_numbers(). */
static uint32_t read_detail(uint64_t ret[FIELDS_NUMBERS], struct trade_texts *trade,
                            const uint8_t *at, uint32_t bytes)
{
    const uint8_t *const end = at + bytes;
    uint32_t texts = 0;

    memset(ret, 0, FIELDS_NUMBERS * sizeof *ret);
    /* If the last byte would end a varint, then none goes past the end. */
    if (bytes == 0 || end[-1] >= 0x80)
        return read_numbers(ret, trade, wire_init(at, bytes), 0);
#pragma GCC unroll 12
    for (unsigned field = 1; field <= 12; field++) {
        uint64_t unused;

        if (at >= end - 1)
            break;
        if (at[0] == (field << 3 | WIRE_VARINT)) {
            const uint8_t *const next =
                read_short_varint(at + 1, field < FIELDS_NUMBERS ? &ret[field] : &unused);

            if (next != NULL)
                at = next;
        } else if (at[0] == (field << 3 | WIRE_LENGTH)) {
            if ((int8_t)at[1] <= 0 || at[1] + 2 > end - at)
                break;
            texts |= 1u << field;
            note_text(trade, field, (struct index_text){ at + 2, at[1] });
            at += 2 + at[1];
        } else if (at[0] == (field << 3 | WIRE_FIXED64) && end - at >= 9) {
            at += 9;
        }
    }
    return at == end ? texts : read_numbers(ret, trade, (struct wire){ at, end }, texts);
}

/* Takes the next field if it is this one, and has less than 128 bytes. */
static inline bool take_short(struct wire *w, uint32_t field, const uint8_t **ret,
                              uint32_t *ret_bytes)
{
    uint32_t bytes;

    if (wire_left(w) < 2 || w->at[0] != (field << 3 | WIRE_LENGTH))
        return false;
    bytes = w->at[1];
    if (bytes >= 0x80 || bytes > wire_left(w) - 2)
        return false;
    *ret = w->at + 2;
    *ret_bytes = bytes;
    w->at += 2 + bytes;
    return true;
}

/* Reads as far as the fields are in the order of their numbers. Returns whether it has them all. */
static inline bool read_usual(struct index_fields *ret, struct wire *w)
{
    if (wire_left(w) < 2 || w->at[0] != sluice_v1_Event_type_tag << 3 || w->at[1] >= 0x80)
        return false;
    w->at += 2;
    if (!take_short(w, sluice_v1_Event_source_tag, &ret->source, &ret->source_bytes) ||
        !take_short(w, sluice_v1_Event_id_tag, &ret->id, &ret->id_bytes) || wire_left(w) < 9 ||
        w->at[0] != (sluice_v1_Event_timestamp_ns_tag << 3 | WIRE_FIXED64))
        return false;
    ret->time = w->at + 1;
    w->at += 9;
    if (!take_short(w, sluice_v1_Event_symbol_tag, &ret->symbol, &ret->symbol_bytes))
        return false;
    if (take_short(w, sluice_v1_Event_trade_tag, &ret->detail, &ret->detail_bytes))
        ret->which = sluice_v1_Event_trade_tag;
    else if (take_short(w, sluice_v1_Event_quote_tag, &ret->detail, &ret->detail_bytes))
        ret->which = sluice_v1_Event_quote_tag;
    return ret->which != 0;
}

static void read_rest(struct index_fields *ret, struct wire w)
{
    uint32_t field, n = 0;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &field, &type)) {
        const uint8_t *data = w.at;

        if (type == WIRE_LENGTH ? !wire_bytes(&w, &data, &n) : !wire_skip(&w, type))
            break;
        if (type != WIRE_LENGTH) {
            if (type == WIRE_FIXED64 && field == sluice_v1_Event_timestamp_ns_tag)
                ret->time = data;
        } else if (field == sluice_v1_Event_source_tag) {
            ret->source = data;
            ret->source_bytes = n;
        } else if (field == sluice_v1_Event_symbol_tag) {
            ret->symbol = data;
            ret->symbol_bytes = n;
        } else if (field == sluice_v1_Event_id_tag) {
            ret->id = data;
            ret->id_bytes = n;
        } else if (field >= sluice_v1_Event_trade_tag && field <= sluice_v1_Event_custom_tag) {
            ret->which = field;
            ret->detail = data;
            ret->detail_bytes = n;
        }
    }
}

static uint32_t at_most(uint32_t bytes, uint32_t max) { return bytes < max ? bytes : max; }

void index_fields_read(struct index_fields *ret, const uint8_t *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    uint32_t texts = 0;

    ret->source = ret->symbol = ret->id = w.at;
    ret->source_bytes = ret->symbol_bytes = ret->id_bytes = ret->which = 0;
    ret->time = NULL;
    ret->trade.venue.bytes = ret->trade.conditions.bytes = ret->trade.currency.bytes = 0;
    if (!read_usual(ret, &w))
        read_rest(ret, w);
    ret->source_bytes = at_most(ret->source_bytes, INDEX_SOURCE_BYTES);
    ret->symbol_bytes = at_most(ret->symbol_bytes, INDEX_SYMBOL_BYTES);
    if (ret->which == sluice_v1_Event_trade_tag || ret->which == sluice_v1_Event_quote_tag)
        texts = read_detail(ret->number, &ret->trade, ret->detail, ret->detail_bytes);
    ret->amends = ret->which == sluice_v1_Event_trade_tag && (texts & EVENT_AMENDMENT_BITS) != 0 &&
                  event_trade_amends(ret->detail, ret->detail_bytes);
    ret->has_trade = ret->which == sluice_v1_Event_trade_tag && !ret->amends;
    ret->may_be_trade = ret->amends && event_may_be_trade(event, bytes);
    ret->texts = texts;
    if (ret->which != sluice_v1_Event_trade_tag)
        return;
    ret->price = wire_unzigzag(ret->number[sluice_v1_Trade_price_tag]);
    ret->price_scale = (uint32_t)ret->number[sluice_v1_Trade_price_scale_tag];
    ret->size = ret->number[sluice_v1_Trade_size_tag];
    ret->size_scale = (uint32_t)ret->number[sluice_v1_Trade_size_scale_tag];
}
