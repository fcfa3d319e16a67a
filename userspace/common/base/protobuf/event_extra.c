/*
 * event_extra.c - see event_extra.h.
 */
#include "base/protobuf/event_extra.h"

#include <assert.h>
#include <string.h>
#include <strings.h>

#include "base/json/json_check.h"
#include "base/protobuf/wire.h"
#include "base/utf8.h"
#include "proto/event.pb.h"

static const char malformed[] = "it is no Extra message";

static const char *object_read(struct json_slice *ret, const char *text, uint32_t bytes)
{
    size_t at;
    const char *fault = json_check(text, bytes, &at);

    *ret = (struct json_slice){ json_blanks_skip(text, text + bytes), text + at };
    return fault;
}

/* An event that is called a trade is of the type TRADE, or queries and patterns would disagree. */
static const char *type_check(const char *name, uint32_t bytes)
{
    static const char *const built_in[] = { "trade", "quote", "orderbook" };

    if (bytes > EXTRA_TYPE_BYTES_MAX || memchr(name, 0, bytes) != NULL || !utf8_valid(name, bytes))
        return "the name of a type is UTF-8 text of at most 128 bytes";
    for (size_t i = 0; i < sizeof built_in / sizeof *built_in; i++) {
        if (strlen(built_in[i]) == bytes && strncasecmp(built_in[i], name, bytes) == 0)
            return "this type is built in";
    }
    return NULL;
}

static bool is_flag(uint32_t number)
{
    return number == sluice_v1_Extra_is_whole_tag ||
           number == sluice_v1_Extra_timestamp_assigned_tag;
}

static const char *field_read(struct event_extra *x, struct wire *w, uint32_t number, unsigned type)
{
    const uint8_t *data;
    uint32_t bytes;
    uint64_t flag;

    if (is_flag(number)) {
        if (type != WIRE_VARINT || !wire_varint(w, &flag) || (flag > 1 && x->json.at == NULL))
            return malformed;
        *(number == sluice_v1_Extra_is_whole_tag ? &x->is_whole : &x->timestamp_assigned) =
            flag != 0;
        return NULL;
    }
    if (type != WIRE_LENGTH || !wire_bytes(w, &data, &bytes))
        return malformed;
    if (bytes == 0)
        return NULL;
    if (number != sluice_v1_Extra_type_tag)
        return object_read(number == sluice_v1_Extra_json_tag ? &x->json : &x->envelope,
                           (const char *)data, bytes);
    x->type = (const char *)data;
    x->type_bytes = bytes;
    return type_check(x->type, bytes);
}

const char *event_extra_read(struct event_extra *ret, const uint8_t *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);
    struct event_extra x = { 0 };
    uint32_t seen = 0, number;
    const char *fault;
    unsigned type;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type))
            return malformed;
        if (number > sluice_v1_Extra_timestamp_assigned_tag) {
            if (!wire_skip(&w, type))
                return malformed;
            continue;
        }
        if ((seen & 1u << number) != 0)
            return malformed;
        seen |= 1u << number;
        fault = field_read(&x, &w, number, type);
        if (fault != NULL)
            return fault;
    }
    if (x.json.at == NULL && (x.is_whole || x.envelope.at != NULL))
        return "its JSON object is missing";
    if (x.type != NULL && !x.is_whole)
        return "only an event that has the producer's whole object can be of an unknown type";
    *ret = x;
    return NULL;
}

bool event_extra_is_meant(const uint8_t *data, size_t bytes)
{
    struct wire w = wire_init(data, bytes);
    uint32_t number, n;
    bool has_json = false;
    unsigned type;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type) ||
            (number <= sluice_v1_Extra_timestamp_assigned_tag &&
             type != (is_flag(number) ? WIRE_VARINT : WIRE_LENGTH)))
            return false;
        if (number != sluice_v1_Extra_json_tag && number != sluice_v1_Extra_envelope_tag) {
            if (!wire_skip(&w, type))
                return false;
        } else if (wire_bytes(&w, &data, &n)) {
            const char *end = (const char *)data + n;
            const char *first = json_blanks_skip((const char *)data, end);

            has_json |= first < end && (*first == '{' || *first == '[');
        } else {
            return false;
        }
    }
    return has_json;
}

bool event_extra_of(struct event_extra *ret, const uint8_t *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    const uint8_t *data, *last = NULL;
    uint32_t number, n, last_bytes = 0;

    while (wire_next_bytes(&w, &number, &data, &n)) {
        if (number == sluice_v1_Event_extra_tag) {
            last = data;
            last_bytes = n;
        }
    }
    return last != NULL && event_extra_read(ret, last, last_bytes) == NULL;
}

static size_t text_bytes(size_t bytes)
{
    return bytes > 0 ? 1 + wire_varint_bytes(bytes) + bytes : 0;
}

static uint8_t *text_put(uint8_t *to, unsigned field, const char *text, size_t bytes)
{
    if (bytes == 0)
        return to;
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return mempcpy(wire_put_varint(to, bytes), text, bytes);
}

uint8_t *event_extra_put(uint8_t *to, const uint8_t *end, const struct event_extra *x)
{
    const size_t json = (size_t)(x->json.end - x->json.at);
    const size_t envelope = (size_t)(x->envelope.end - x->envelope.at);
    const size_t bytes = text_bytes(json) + (x->is_whole ? 2 : 0) +
                         (x->timestamp_assigned ? 2 : 0) + text_bytes(x->type_bytes) +
                         text_bytes(envelope);

    assert(to <= end);
    if (bytes == 0)
        return to;
    if (text_bytes(bytes) > (size_t)(end - to))
        return NULL;
    *to++ = sluice_v1_Event_extra_tag << 3 | WIRE_LENGTH;
    to = text_put(wire_put_varint(to, bytes), sluice_v1_Extra_json_tag, x->json.at, json);
    to = wire_put_number(to, sluice_v1_Extra_is_whole_tag, x->is_whole);
    to = text_put(to, sluice_v1_Extra_type_tag, x->type, x->type_bytes);
    to = text_put(to, sluice_v1_Extra_envelope_tag, x->envelope.at, envelope);
    return wire_put_number(to, sluice_v1_Extra_timestamp_assigned_tag, x->timestamp_assigned);
}
