/*
 * decode.c - first stage: from the bytes of an Event to struct event, without copying.
 *
 * One pass over the wire format. Strings and bytes of the top level become slices of the receive
 * buffer with their exact lengths; the detail of a built-in type is stored into nanopb's generated
 * struct, by tables made at compile time from nanopb's field lists, so that types and bounds are
 * those of event.options. pb_decode() itself cannot be used: it cuts strings at a NUL, takes a
 * singular field twice, does not check UTF-8, and tells malformed from too long only by a message.
 *
 * Libraries write fields in the order of their numbers. So each message is first read by a loop
 * over the numbers, which the compiler unrolls into code for just that message. Other fields
 * go through a loop over the bytes. Both use the same functions for a field.
 *
 * It accepts less than protobuf does, and never more, so every protobuf library reads an event that
 * has passed decode and validate in the same way. Unknown fields are skipped, and stay in the
 * event's bytes. So do fields that earlier releases did not know, if they cannot be ours: see
 * event_known.h and event_extra.h. Only a library that has the producer's definitions reads these.
 *
 * Thread:  the worker of the struct stages.
 * Memory:  none; the slices borrow ev->raw.
 * Limits:  EVENT_BYTES_MAX, proto/event.options.
 * Counts:  ledger.decoded for every event, also for refused ones.
 */
#include <assert.h>
#include <string.h>

#include "base/protobuf/event_bounds.h"
#include "base/protobuf/event_extra.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/short_text.h"
#include "base/protobuf/wire.h"
#include "ingest/stages/admission.h"
#include "ingest/stages/stages.h"

/* --- tables from nanopb's field lists ------------------------------------------------------- */

enum kind {
    KIND_NONE, /* no such field */
    KIND_SINT64,
    KIND_UINT32,
    KIND_UINT64,
    KIND_UENUM,
    KIND_BOOL,
    KIND_FIXED64,
    KIND_STRING,
    KIND_MESSAGE,
};

enum {
    WIRE_OF_SINT64 = WIRE_VARINT,
    WIRE_OF_UINT32 = WIRE_VARINT,
    WIRE_OF_UINT64 = WIRE_VARINT,
    WIRE_OF_UENUM = WIRE_VARINT,
    WIRE_OF_BOOL = WIRE_VARINT,
    WIRE_OF_FIXED64 = WIRE_FIXED64,
    WIRE_OF_STRING = WIRE_LENGTH,
    WIRE_OF_MESSAGE = WIRE_LENGTH,
};

struct field {
    uint8_t kind, wire;
    uint16_t offset;       /* in the generated struct */
    uint16_t bytes;        /* of the member; repeated: of one element */
    uint16_t count_offset; /* repeated: of the member that counts */
    uint16_t count_max;    /* repeated */
};

struct message {
    const struct field *field; /* by field number */
    uint32_t fields, bytes;
};

#define MEMBER(type, name) (((type *)NULL)->name)
#define FIELD_SINGULAR(type, ltype, name)                                                          \
    {                                                                                              \
        KIND_##ltype, WIRE_OF_##ltype, offsetof(type, name), sizeof(MEMBER(type, name)), 0, 0      \
    }
#define FIELD_REPEATED(type, ltype, name)                                                          \
    {                                                                                              \
        KIND_##ltype, WIRE_OF_##ltype, offsetof(type, name), sizeof(MEMBER(type, name)[0]),        \
            offsetof(type, name##_count),                                                          \
            sizeof(MEMBER(type, name)) / sizeof(MEMBER(type, name)[0])                             \
    }
#define FIELD(type, atype, htype, ltype, name, tag) [tag] = FIELD_##htype(type, ltype, name),

#define MESSAGE(name, type)                                                                        \
    static const struct field name##_field[] = { type##_FIELDLIST(FIELD, type) };                  \
    static_assert(sizeof(type) <= UINT16_MAX, "offsets have 16 bits");                             \
    static_assert(sizeof name##_field / sizeof name##_field[0] <= 16, "a tag has one byte");       \
    static const struct message name##_message = {                                                 \
        name##_field,                                                                              \
        sizeof name##_field / sizeof name##_field[0],                                              \
        sizeof(type),                                                                              \
    }

static_assert(sizeof(sluice_v1_Side) == sizeof(uint32_t), "UENUM is stored as 32 bits");

MESSAGE(level, sluice_v1_Level);
MESSAGE(trade, sluice_v1_Trade);
MESSAGE(quote, sluice_v1_Quote);
MESSAGE(orderbook, sluice_v1_OrderBook);
MESSAGE(bar, sluice_v1_Bar);

static_assert(sizeof MEMBER(sluice_v1_Event, symbol) == EVENT_SYMBOL_BYTES_MAX + 1 &&
                  sizeof MEMBER(sluice_v1_Trade, trade_id) == EVENT_TRADE_ID_BYTES_MAX + 1 &&
                  sizeof MEMBER(sluice_v1_Trade, venue) == EVENT_VENUE_BYTES_MAX + 1 &&
                  sizeof MEMBER(sluice_v1_Trade, currency) == EVENT_CURRENCY_BYTES_MAX + 1 &&
                  sizeof MEMBER(sluice_v1_OrderBook, bids) ==
                      EVENT_LEVELS_MAX * sizeof(sluice_v1_Level),
              "event_bounds.h agrees with event.options");

/* --- the cursor ----------------------------------------------------------------------------- */

/* With a constant table, such a function shrinks to the code for one field. The cursor stays in
 * registers as long as no other function gets its address. */
#define INLINE __attribute__((always_inline)) static inline

/* As wire_varint(), but without a call for up to four bytes. */
INLINE bool number_read(struct wire *w, uint64_t *ret)
{
    uint64_t value = 0;

#pragma GCC unroll 4
    for (unsigned i = 0; i < 4; i++) {
        if (wire_left(w) == i)
            return false;
        value |= (uint64_t)(w->at[i] & 0x7f) << 7 * i;
        if (__builtin_expect(w->at[i] < 0x80, 1)) {
            w->at += i + 1;
            *ret = value;
            return true;
        }
    }
    return wire_varint(w, ret);
}

/* A length-delimited field of at most bytes_max bytes. */
INLINE unsigned slice_decode(struct wire *w, uint32_t bytes_max, struct slice *ret)
{
    uint64_t bytes;

    if (!number_read(w, &bytes) || bytes > wire_left(w))
        return REASON(DECODE_MALFORMED);
    *ret = (struct slice){ w->at, (uint32_t)bytes };
    w->at += bytes;
    return bytes > bytes_max ? REASON(DECODE_BOUNDS) : REASON(REASON_NONE);
}

/* Passes the next tag if it is this one, in its usual single byte. */
INLINE bool tag_is(struct wire *w, uint32_t number, unsigned type)
{
    if (wire_left(w) == 0 || *w->at != (number << 3 | type))
        return false;
    w->at++;
    return true;
}

/* --- a detail ------------------------------------------------------------------------------- */

static unsigned level_read(struct wire w, uint8_t *out);

INLINE unsigned string_decode(const struct field *f, struct wire *w, uint8_t *out)
{
    struct slice text;

    assert(f->bytes >= EVENT_ZEROED_BYTES);
    if (slice_decode(w, UINT32_MAX, &text) != REASON(REASON_NONE))
        return REASON(DECODE_MALFORMED);
    /* A shorter one fits every field, and is terminated by the zeros that are there. */
    if (text.bytes >= EVENT_ZEROED_BYTES) {
        if (text.bytes >= f->bytes)
            return REASON(DECODE_BOUNDS);
        out[f->offset + text.bytes] = '\0';
    }
    if (!short_text_valid(text.data, text.bytes))
        return REASON(UTF8_INVALID);
    short_copy(out + f->offset, text.data, text.bytes);
    return REASON(REASON_NONE);
}

/* Goes one level deep: the only message inside a detail is Level. */
INLINE unsigned level_decode(const struct field *f, struct wire *w, uint8_t *out)
{
    struct slice body;
    uint8_t *level;
    pb_size_t count;

    if (slice_decode(w, UINT32_MAX, &body) != REASON(REASON_NONE))
        return REASON(DECODE_MALFORMED);
    memcpy(&count, out + f->count_offset, sizeof count);
    if (count >= f->count_max)
        return REASON(DECODE_BOUNDS);
    assert(f->bytes == level_message.bytes);
    level = out + f->offset + (size_t)count * f->bytes;
    count++;
    memcpy(out + f->count_offset, &count, sizeof count);
    return level_read(wire_init(body.data, body.bytes), level);
}

INLINE unsigned varint_decode(const struct field *f, struct wire *w, uint8_t *out)
{
    uint64_t value;
    uint32_t narrow;

    if (!number_read(w, &value))
        return REASON(DECODE_MALFORMED);
    narrow = (uint32_t)value;
    switch (f->kind) {
    case KIND_SINT64:
        value = (uint64_t)wire_unzigzag(value);
        memcpy(out + f->offset, &value, sizeof value);
        return REASON(REASON_NONE);
    case KIND_UINT64:
        memcpy(out + f->offset, &value, sizeof value);
        return REASON(REASON_NONE);
    case KIND_BOOL:
        out[f->offset] = value != 0;
        return REASON(REASON_NONE);
    default:
        /* If a number is too long for its field, each library cuts it in its own way. */
        if (value > INT32_MAX && (f->kind == KIND_UENUM || value > UINT32_MAX))
            return REASON(VALUE_OUT_OF_RANGE);
        memcpy(out + f->offset, &narrow, sizeof narrow);
        return REASON(REASON_NONE);
    }
}

INLINE unsigned field_decode(const struct field *f, struct wire *w, uint8_t *out)
{
    uint64_t value;

    switch (f->kind) {
    case KIND_MESSAGE:
        return level_decode(f, w, out);
    case KIND_STRING:
        return string_decode(f, w, out);
    case KIND_FIXED64:
        if (!wire_fixed64(w, &value))
            return REASON(DECODE_MALFORMED);
        memcpy(out + f->offset, &value, sizeof value);
        return REASON(REASON_NONE);
    default:
        return varint_decode(f, w, out);
    }
}

/* Takes fields in any order. seen: a bit for the number of each field that has occurred. */
static unsigned message_rest(const struct message *m, struct wire w, uint32_t seen, uint8_t *out)
{
    bool has_other_data = false; /* in a trade's `cancels` or `corrects` */
    uint32_t number;
    unsigned type, reason;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type))
            return REASON(DECODE_MALFORMED);

        const bool is_other_data =
            m == &trade_message && event_is_amendment_tag(number) && type != WIRE_LENGTH;

        has_other_data |= is_other_data;
        if (number >= m->fields || m->field[number].kind == KIND_NONE || is_other_data) {
            if (!wire_skip(&w, type))
                return REASON(DECODE_MALFORMED);
            continue;
        }

        const struct field *f = &m->field[number];

        if (type != f->wire)
            return REASON(DECODE_MALFORMED);
        if (f->kind != KIND_MESSAGE && (seen & 1u << number) != 0)
            return REASON(FIELD_REPEATED);
        seen |= 1u << number;
        reason = field_decode(f, &w, out);
        if (reason != REASON(REASON_NONE))
            return reason;
    }
    return has_other_data && (seen & EVENT_AMENDMENT_BITS) != 0 ? REASON(DECODE_MALFORMED)
                                                                : REASON(REASON_NONE);
}

/* Stores the message into the generated struct at out. */
INLINE unsigned message_decode(const struct message *m, struct wire w, uint8_t *out)
{
    uint32_t seen = 0;

    /* Most of the struct is room for levels and long texts, which is left as it is. */
#pragma GCC unroll 16
    for (uint32_t number = 1; number < m->fields; number++) {
        const struct field *f = &m->field[number];

        if (f->kind == KIND_MESSAGE)
            memset(out + f->count_offset, 0, sizeof(pb_size_t));
        else
            memset(out + f->offset, 0,
                   f->bytes < EVENT_ZEROED_BYTES ? f->bytes : EVENT_ZEROED_BYTES);
    }
#pragma GCC unroll 16
    for (uint32_t number = 1; number < m->fields; number++) {
        const struct field *f = &m->field[number];

        while (f->kind != KIND_NONE && tag_is(&w, number, f->wire)) {
            const unsigned reason = field_decode(f, &w, out);

            if (reason != REASON(REASON_NONE))
                return reason;
            seen |= 1u << number;
            if (f->kind != KIND_MESSAGE)
                break;
        }
    }
    return wire_left(&w) == 0 ? REASON(REASON_NONE) : message_rest(m, w, seen, out);
}

static unsigned level_read(struct wire w, uint8_t *out)
{
    return message_decode(&level_message, w, out);
}

/* Reads a trade again that has failed for that reason, now without `cancels` and `corrects`. If it
 * has a price or a size, their numbers hold the producer's own data. */
__attribute__((noinline, cold)) static unsigned
plain_trade_read(struct wire w, sluice_v1_Trade *out, unsigned reason)
{
    static const struct message plain = { trade_field, sluice_v1_Trade_cancels_tag, sizeof *out };

    memset(out, 0, sizeof *out);
    if (message_rest(&plain, w, 0, (uint8_t *)out) != REASON(REASON_NONE))
        return reason;
    return out->price != 0 || out->size != 0 ? REASON(REASON_NONE) : reason;
}

static unsigned trade_read(struct wire w, sluice_v1_Trade *out)
{
    const unsigned reason = message_decode(&trade_message, w, (uint8_t *)out);

    return reason == REASON(REASON_NONE) ? reason : plain_trade_read(w, out, reason);
}

static unsigned quote_read(struct wire w, sluice_v1_Quote *out)
{
    return message_decode(&quote_message, w, (uint8_t *)out);
}

static unsigned orderbook_read(struct wire w, sluice_v1_OrderBook *out)
{
    return message_decode(&orderbook_message, w, (uint8_t *)out);
}

static unsigned bar_read(struct wire w, sluice_v1_Bar *out)
{
    return message_decode(&bar_message, w, (uint8_t *)out);
}

/* A message of two length-delimited fields, 1 and 2: Custom, and an entry of a map. */
static unsigned pair_decode(struct wire in, const uint32_t bytes_max[2], struct slice ret[2])
{
    uint32_t seen = 0, number;
    unsigned type, reason;

    ret[0] = ret[1] = (struct slice){ 0 };
    while (wire_left(&in) > 0) {
        if (!wire_tag(&in, &number, &type))
            return REASON(DECODE_MALFORMED);
        if (number > 2) {
            if (!wire_skip(&in, type))
                return REASON(DECODE_MALFORMED);
            continue;
        }
        if (type != WIRE_LENGTH)
            return REASON(DECODE_MALFORMED);
        if ((seen & 1u << number) != 0)
            return REASON(FIELD_REPEATED);
        seen |= 1u << number;
        reason = slice_decode(&in, bytes_max[number - 1], &ret[number - 1]);
        if (reason != REASON(REASON_NONE))
            return reason;
    }
    return REASON(REASON_NONE);
}

static unsigned custom_decode(struct event *ev, struct wire w)
{
    static const uint32_t bytes_max[2] = {
        sizeof(MEMBER(sluice_v1_Custom, schema)) - 1,
        sizeof(MEMBER(sluice_v1_Custom_body_t, bytes)),
    };
    struct slice pair[2] = { { 0 } };
    unsigned reason = pair_decode(w, bytes_max, pair);

    ev->custom.schema = pair[0];
    ev->custom.body = pair[1];
    return reason;
}

INLINE unsigned detail_decode(struct event *ev, uint32_t number, struct wire *w)
{
    struct slice body;
    unsigned reason;

    if (ev->detail != 0)
        return REASON(FIELD_REPEATED);
    ev->detail = (pb_size_t)number;
    reason = slice_decode(w, UINT32_MAX, &body);
    if (reason != REASON(REASON_NONE))
        return reason;
    switch (number) {
    case sluice_v1_Event_trade_tag:
        return trade_read(wire_init(body.data, body.bytes), &ev->trade);
    case sluice_v1_Event_quote_tag:
        return quote_read(wire_init(body.data, body.bytes), &ev->quote);
    case sluice_v1_Event_orderbook_tag:
        return orderbook_read(wire_init(body.data, body.bytes), &ev->orderbook);
    case sluice_v1_Event_bar_tag:
        return bar_read(wire_init(body.data, body.bytes), &ev->bar);
    default:
        return custom_decode(ev, wire_init(body.data, body.bytes));
    }
}

/* --- the event ------------------------------------------------------------------------------ */

static bool slice_equal(const struct slice *a, const struct slice *b)
{
    return a->bytes == b->bytes && (a->bytes == 0 || memcmp(a->data, b->data, a->bytes) == 0);
}

/* A key that occurs twice is refused, like a singular field: libraries keep the last value, but a
 * program that reads the bytes as a list would see both. */
static unsigned attribute_decode(struct event *ev, struct wire w)
{
    static const uint32_t bytes_max[2] = {
        sizeof(MEMBER(sluice_v1_Event_AttributesEntry, key)) - 1,
        sizeof(MEMBER(sluice_v1_Event_AttributesEntry, value)) - 1,
    };
    struct slice pair[2] = { { 0 } };
    unsigned reason = pair_decode(w, bytes_max, pair);

    if (reason != REASON(REASON_NONE))
        return reason;
    if (ev->attributes == EVENT_ATTRIBUTES_MAX)
        return REASON(DECODE_BOUNDS);
    for (uint32_t i = 0; i < ev->attributes; i++) {
        if (slice_equal(&ev->attribute_key[i], &pair[0]))
            return REASON(FIELD_REPEATED);
    }
    ev->attribute_key[ev->attributes] = pair[0];
    ev->attribute_value[ev->attributes++] = pair[1];
    return REASON(REASON_NONE);
}

INLINE unsigned type_decode(struct event *ev, struct wire *w)
{
    uint64_t type;

    if (!number_read(w, &type))
        return REASON(DECODE_MALFORMED);
    if (type >= BLOCK_TYPES)
        return REASON(TYPE_UNKNOWN);
    ev->type = (uint8_t)type;
    return REASON(REASON_NONE);
}

#define STRING_MAX(name) (sizeof(MEMBER(sluice_v1_Event, name)) - 1)
#define BYTES_MAX(name)  sizeof(MEMBER(sluice_v1_Event_##name##_t, bytes))

INLINE unsigned event_field_decode(struct event *ev, uint32_t number, struct wire *w)
{
    struct slice body;

    switch (number) {
    case sluice_v1_Event_type_tag:
        return type_decode(ev, w);
    case sluice_v1_Event_source_tag:
        return slice_decode(w, STRING_MAX(source), &ev->source);
    case sluice_v1_Event_id_tag:
        return slice_decode(w, BYTES_MAX(id), &ev->id);
    case sluice_v1_Event_timestamp_ns_tag:
        return wire_fixed64(w, &ev->timestamp_ns) ? REASON(REASON_NONE) : REASON(DECODE_MALFORMED);
    case sluice_v1_Event_symbol_tag:
        return slice_decode(w, STRING_MAX(symbol), &ev->symbol);
    case sluice_v1_Event_attributes_tag:
        if (slice_decode(w, UINT32_MAX, &body) != REASON(REASON_NONE))
            return REASON(DECODE_MALFORMED);
        return attribute_decode(ev, wire_init(body.data, body.bytes));
    case sluice_v1_Event_traceparent_tag:
        return slice_decode(w, BYTES_MAX(traceparent), &ev->traceparent);
    case sluice_v1_Event_extra_tag:
        return slice_decode(w, EVENT_BYTES_MAX, &ev->extra);
    case sluice_v1_Event_enrichment_tag:
        /* validate refuses the event, so the contents do not matter */
        ev->enriched = true;
        return slice_decode(w, UINT32_MAX, &body);
    default:
        return detail_decode(ev, number, w);
    }
}

/* Wire types of the fields of Event, plus one; 0: there is no such field. */
static const uint8_t event_wire[16] = {
    [sluice_v1_Event_type_tag] = WIRE_VARINT + 1,
    [sluice_v1_Event_source_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_id_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_timestamp_ns_tag] = WIRE_FIXED64 + 1,
    [sluice_v1_Event_symbol_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_trade_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_quote_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_orderbook_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_custom_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_attributes_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_traceparent_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_extra_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_bar_tag] = WIRE_LENGTH + 1,
    [sluice_v1_Event_enrichment_tag] = WIRE_LENGTH + 1,
};

static void event_clear(struct event *ev)
{
    ev->type = 0;
    ev->attributes = 0;
    ev->enriched = false;
    ev->detail = 0;
    ev->timestamp_ns = 0;
    ev->source = ev->id = ev->symbol = ev->traceparent = ev->extra = (struct slice){ 0 };
    ev->session = 0;
    ev->id_assigned = false;
}

/* The bit of a field that was just read, if it must not occur again. An empty id counts as none.
 * The assigned id is appended, and the stored event must be accepted when it is sent again. */
INLINE uint32_t seen_bit(const struct event *ev, uint32_t number)
{
    if (number == sluice_v1_Event_attributes_tag ||
        (number == sluice_v1_Event_id_tag && ev->id.bytes == 0))
        return 0;
    return 1u << number;
}

/* Whether the event has anything under the number of `extra` that was meant as one. */
static bool means_extra(const struct event *ev)
{
    struct wire w = wire_init(ev->raw.data, ev->raw.bytes);
    const uint8_t *data;
    uint32_t number, bytes;

    while (wire_next_bytes(&w, &number, &data, &bytes)) {
        if (number == sluice_v1_Event_extra_tag && event_extra_is_meant(data, bytes))
            return true;
    }
    return false;
}

/* Takes fields in any order. */
static unsigned event_rest(struct event *ev, struct wire w, uint32_t seen)
{
    int is_bar = -1, has_extra = -1; /* not looked up yet; the type may come last */
    uint32_t number;
    unsigned type, reason;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type))
            return REASON(DECODE_MALFORMED);
        if (number == sluice_v1_Event_bar_tag && is_bar < 0)
            is_bar = event_is_bar(ev->raw.data, ev->raw.bytes);
        if (number == sluice_v1_Event_extra_tag && has_extra < 0)
            has_extra = means_extra(ev);
        if (number >= sizeof event_wire || event_wire[number] == 0 ||
            (number == sluice_v1_Event_bar_tag && !is_bar) ||
            (number == sluice_v1_Event_extra_tag && !has_extra)) {
            if (!wire_skip(&w, type))
                return REASON(DECODE_MALFORMED);
            continue;
        }
        if (type + 1 != event_wire[number])
            return REASON(DECODE_MALFORMED);
        if ((seen & 1u << number) != 0)
            return REASON(FIELD_REPEATED);
        reason = event_field_decode(ev, number, &w);
        if (reason != REASON(REASON_NONE))
            return reason;
        seen |= seen_bit(ev, number);
    }
    return REASON(REASON_NONE);
}

static unsigned event_decode(struct event *ev)
{
    struct wire w = wire_init(ev->raw.data, ev->raw.bytes);
    uint32_t seen = 0;

    if (ev->raw.bytes > EVENT_BYTES_MAX) {
        ev->type = (uint8_t)event_peek_type(ev->raw.data, ev->raw.bytes);
        return REASON(DECODE_BOUNDS);
    }
#pragma GCC unroll 16
    for (uint32_t number = 1; number < sizeof event_wire; number++) {
        if (event_wire[number] != 0 &&
            (number != sluice_v1_Event_bar_tag || ev->type == sluice_v1_EventType_BAR) &&
            tag_is(&w, number, event_wire[number] - 1u)) {
            const unsigned reason = event_field_decode(ev, number, &w);

            if (reason != REASON(REASON_NONE) || wire_left(&w) == 0)
                return reason;
            seen |= seen_bit(ev, number);
        }
    }
    return event_rest(ev, w, seen);
}

/* A type without a name counts as 0, and validate refuses it. Returns the decoder's reason, or one
 * to retry if the cluster may have named the type. */
__attribute__((noinline)) static unsigned type_forget(const struct stages *s, struct event *ev,
                                                      unsigned reason)
{
    const bool is_own = ev->type >= SETTINGS_CUSTOM_MIN;

    ev->type = 0;
    return reason == REASON(REASON_NONE) && is_own && !event_types_are_current(s)
               ? REASON(NOT_LEADER)
               : reason;
}

size_t decode_run(struct stages *s, struct event *ev, size_t n)
{
    bool late = false;
    unsigned reason;
    size_t left = 0;

    assert(n <= EVENTS_RUN_MAX);
    for (size_t i = 0; i < n; i++) {
        if (ev[i].reason != REASON(REASON_NONE))
            continue;
        event_clear(&ev[i]);
        if (stage_is_late(s, STAGE_DECODE, &late, i)) {
            reason = REASON(STAGE_TIMEOUT);
            ev[i].type = (uint8_t)event_peek_type(ev[i].raw.data, ev[i].raw.bytes);
        } else {
            reason = event_decode(&ev[i]);
        }
        assert(ev[i].type < LEDGER_TYPES);
        if (!s->admission->settings.known[ev[i].type])
            reason = type_forget(s, &ev[i], reason);
        s->ledger->decoded[ev[i].type]++;
        if (reason != REASON(REASON_NONE))
            event_refuse(s, &ev[i], reason);
        else
            left++;
    }
    return left;
}
