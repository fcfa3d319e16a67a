/*
 * exchange_derivative.c - checks the attributes of a draft, and writes the event that is stored.
 * Collectors of different releases run side by side, so its id and its bytes never change. The
 * exception is a base_size from the exchange's list, which is no part of the id.
 */
#include "collect/exchange/exchange_derivative.h"

#include <errno.h>
#include <inttypes.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "base/protobuf/event_extra.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "proto/event.pb.h"
#include "query/index/format/fields.h"

#define ID_BYTES          24u
#define EXTRA_HEAD_BYTES  64u /* an Extra without its JSON object */
#define QUOTIENT_DECIMALS 8

static const char *const type_names[CHANNELS] = {
    [CHANNEL_FUNDING] = "funding",
    [CHANNEL_OPEN_INTEREST] = "open_interest",
    [CHANNEL_LIQUIDATIONS] = "liquidation",
    [CHANNEL_MARK_PRICES] = "mark_price",
};

struct attribute {
    const char *text;
    uint32_t bytes; /* 0: the draft lacks it */
};

struct writer {
    struct wire draft;
    struct buffer *json;
    const char *fault;
    const struct exchange_contract *contract; /* NULL: its size is unknown */
};

int exchange_derivative_type_of(void *unused, const char *name)
{
    (void)unused;
    for (int kind = CHANNEL_FUNDING; kind < CHANNELS; kind++)
        if (strcmp(name, type_names[kind]) == 0)
            return DERIVATIVE_DRAFT_TYPE + kind;
    return -ENOENT;
}

static bool attribute_is(struct attribute a, const char *word)
{
    return a.bytes == strlen(word) && memcmp(a.text, word, a.bytes) == 0;
}

/* Reads the next text of an attribute's entry: first its key, and then its value. */
static struct attribute entry_next(struct wire *entry)
{
    const uint8_t *text;
    uint32_t field, bytes;

    if (!wire_next_bytes(entry, &field, &text, &bytes))
        return (struct attribute){ "", 0 };
    return (struct attribute){ (const char *)text, bytes };
}

static struct attribute attribute_find(const struct writer *w, const char *key)
{
    const uint8_t *data;
    uint32_t field, bytes;

    for (struct wire draft = w->draft; wire_next_bytes(&draft, &field, &data, &bytes);) {
        if (field != sluice_v1_Event_attributes_tag)
            continue;
        struct wire entry = wire_init(data, bytes);
        const struct attribute name = entry_next(&entry);

        if (attribute_is(name, key))
            return entry_next(&entry);
    }
    return (struct attribute){ "", 0 };
}

/* Reads a number with as many decimals as fit, since some exchanges print floating point. */
static struct text_decimal number_read(struct writer *w, struct attribute a)
{
    struct text_decimal d = { 0 };
    int e = -ERANGE;

    for (int decimals = DECIMAL_SCALE_MAX; decimals >= 0 && e == -ERANGE; decimals--)
        e = text_decimal_round(a.text, a.bytes, decimals, &d);
    if (e == 0)
        return d;
    w->fault = "a rate, price or size is missing, or is no number";
    return (struct text_decimal){ 0 };
}

/* Writes the shortest spelling, so that equal values give equal bytes. */
static void number_put(struct writer *w, const char *name, struct text_decimal d)
{
    assert(d.scale >= 0 && d.scale <= (int)DECIMAL_SCALE_MAX);
    for (; d.scale > 0 && d.digits % 10 == 0; d.scale--)
        d.digits /= 10;
    const uint64_t one = decimal_power((unsigned)d.scale);

    buffer_print(w->json, "\"%s\":%s%" PRIu64, name, d.negative && d.digits != 0 ? "-" : "",
                 d.digits / one);
    if (d.scale > 0)
        buffer_print(w->json, ".%0*" PRIu64, d.scale, d.digits % one);
}

static struct text_decimal number_of(struct writer *w, const char *key)
{
    return number_read(w, attribute_find(w, key));
}

static double number_roughly(struct text_decimal d)
{
    return (double)d.digits / (double)decimal_power((unsigned)d.scale);
}

/* A spread's price may be zero or negative, and then gives no size in the base currency. */
static bool has_positive_price(struct writer *w)
{
    const struct text_decimal price = number_of(w, "price");

    return price.digits != 0 && !price.negative;
}

bool exchange_derivative_lacks_price(const uint8_t *draft, size_t bytes)
{
    struct writer w = { .draft = wire_init(draft, bytes) };

    return attribute_is(attribute_find(&w, "unit"), "quote") &&
           attribute_find(&w, "base_size").bytes == 0 && !has_positive_price(&w);
}

/* Converts a size in the quote currency to the base currency. */
static struct text_decimal size_at_price(struct writer *w, struct text_decimal size)
{
    const struct text_decimal price = number_of(w, "price");
    char text[64]; /* the quotient is below 10^38 */

    if (price.digits == 0 || price.negative) {
        w->fault = "a size in the quote currency needs a price above 0";
        return size;
    }
    const int bytes = snprintf(text, sizeof text, "%.*f", QUOTIENT_DECIMALS,
                               number_roughly(size) / number_roughly(price));

    assert(bytes > 0 && bytes < (int)sizeof text);
    return number_read(w, (struct attribute){ text, (uint32_t)bytes });
}

/* The result is exact, unless the size has no room for another digit. */
static struct text_decimal size_halved(struct text_decimal size)
{
    if (size.digits > UINT64_MAX / 5 || size.scale == DECIMAL_SCALE_MAX)
        return (struct text_decimal){ .digits = size.digits / 2, .scale = size.scale };
    return (struct text_decimal){ .digits = size.digits * 5, .scale = size.scale + 1 };
}

/* Writes the base_size of so many contracts. It is null if it cannot be computed. */
static void contracts_put(struct writer *w, struct text_decimal size)
{
    const bool is_known = w->contract != NULL && exchange_size_multiply(&size, w->contract->size);
    struct writer attempt = *w;

    if (is_known && w->contract->is_inverse)
        size = size_at_price(&attempt, size);
    if (is_known && attempt.fault == NULL)
        number_put(w, "base_size", size);
    else
        buffer_put_text(w->json, "\"base_size\":null");
}

static void sizes_put(struct writer *w)
{
    const struct attribute unit = attribute_find(w, "unit"), base = attribute_find(w, "base_size");
    const struct text_decimal size = number_of(w, "size");

    if (!attribute_is(unit, "base") && !attribute_is(unit, "quote") &&
        !attribute_is(unit, "contracts") && !attribute_is(unit, "both_sides"))
        w->fault = "the unit is none of base, quote, contracts and both_sides";
    if (size.negative && size.digits != 0)
        w->fault = "the size is negative";
    number_put(w, "size", size);
    buffer_print(w->json, ",\"unit\":\"%.*s\",", (int)unit.bytes, unit.text);
    if (base.bytes > 0)
        number_put(w, "base_size", number_read(w, base));
    else if (attribute_is(unit, "base"))
        number_put(w, "base_size", size);
    else if (attribute_is(unit, "quote") && has_positive_price(w))
        number_put(w, "base_size", size_at_price(w, size));
    else if (attribute_is(unit, "both_sides"))
        number_put(w, "base_size", size_halved(size));
    else
        contracts_put(w, size);
}

static void funding_put(struct writer *w)
{
    const struct attribute next = attribute_find(w, "next_time");
    char time[TEXT_TIME_BYTES_MAX];
    uint64_t ms = 0;
    const int e = next.bytes > 0 ? text_uint64(next.text, next.bytes, &ms) : 0;

    number_put(w, "rate", number_of(w, "rate"));
    if (e < 0 || ms > INT64_MAX / NS_PER_MS) {
        w->fault = "the next funding's time is no Unix time in milliseconds";
    } else if (ms == 0) {
        buffer_put_text(w->json, ",\"next_time\":null");
    } else {
        text_time_put(time, ms * NS_PER_MS);
        buffer_print(w->json, ",\"next_time\":\"%s\"", time);
    }
}

bool exchange_funding_complete(struct buffer *to, struct buffer *rate, const uint8_t *draft,
                               size_t bytes)
{
    const struct writer w = { .draft = wire_init(draft, bytes) };
    const struct attribute own = attribute_find(&w, "rate");

    if (attribute_find(&w, "same_rate").bytes == 0) {
        buffer_reset(rate);
        buffer_put_field(rate, sluice_v1_Event_AttributesEntry_key_tag, "rate", strlen("rate"));
        buffer_put_field(rate, sluice_v1_Event_AttributesEntry_value_tag, own.text, own.bytes);
        return false;
    }
    buffer_reset(to);
    buffer_put(to, draft, bytes);
    buffer_put_field(to, sluice_v1_Event_attributes_tag, rate->at, rate->bytes);
    return !to->failed && !rate->failed;
}

static void liquidation_put(struct writer *w)
{
    const struct attribute side = attribute_find(w, "side");

    if (!attribute_is(side, "buy") && !attribute_is(side, "sell"))
        w->fault = "the side is neither buy nor sell";
    number_put(w, "price", number_of(w, "price"));
    buffer_print(w->json, ",\"side\":\"%.*s\",", (int)side.bytes, side.text);
    sizes_put(w);
}

static void object_put(struct writer *w, enum channel_kind kind)
{
    buffer_put_text(w->json, "{");
    if (kind == CHANNEL_FUNDING)
        funding_put(w);
    else if (kind == CHANNEL_OPEN_INTEREST)
        sizes_put(w);
    else if (kind == CHANNEL_LIQUIDATIONS)
        liquidation_put(w);
    else
        number_put(w, "price", number_of(w, "price"));
    buffer_put_text(w->json, "}");
}

/* Writes the fields before `extra`. */
static void head_put(struct buffer *to, const struct index_fields *f, const char *suffix,
                     uint64_t seed)
{
    const uint8_t type[] = { sluice_v1_Event_type_tag << 3, sluice_v1_EventType_OTHER };
    const uint8_t time_tag = sluice_v1_Event_timestamp_ns_tag << 3 | WIRE_FIXED64;
    XXH128_canonical_t digest;
    char id[ID_BYTES + 1];

    assert(f->time != NULL);
    XXH128_canonicalFromHash(&digest, XXH3_128bits_withSeed(f->id, f->id_bytes, seed));
    text_hex_put(id, digest.digest, ID_BYTES / 2);
    buffer_put(to, type, sizeof type);
    buffer_put_field(to, sluice_v1_Event_source_tag, f->source, f->source_bytes);
    buffer_put_field(to, sluice_v1_Event_id_tag, id, ID_BYTES);
    buffer_put(to, &time_tag, 1);
    buffer_put(to, f->time, sizeof(uint64_t));
    buffer_put_field(to, sluice_v1_Event_symbol_tag, NULL, f->symbol_bytes + strlen(suffix));
    buffer_put(to, f->symbol, f->symbol_bytes);
    buffer_put_text(to, suffix);
}

const char *exchange_derivative_write(struct buffer *to, const uint8_t *draft, size_t bytes,
                                      const char *suffix, uint64_t seed,
                                      const struct exchange_contract *contract)
{
    const enum channel_kind kind = draft[1] - DERIVATIVE_DRAFT_TYPE;
    struct writer w = { wire_init(draft, bytes), to, NULL, contract };
    struct index_fields f;
    char json[256];

    assert(channel_is_derivative(kind) && kind < CHANNELS);
    buffer_reset(to);
    object_put(&w, kind);
    if (w.fault != NULL || to->failed)
        return w.fault ?: "there is no memory";
    assert(to->bytes <= sizeof json); /* it has at most three numbers and two short words */
    const struct event_extra extra = { .json = { json, json + to->bytes },
                                       .type = type_names[kind],
                                       .type_bytes = (uint32_t)strlen(type_names[kind]),
                                       .is_whole = true };

    memcpy(json, to->at, to->bytes);
    buffer_reset(to);
    index_fields_read(&f, draft, bytes);
    head_put(to, &f, suffix, seed);
    uint8_t *end = buffer_room(to, sizeof json + EXTRA_HEAD_BYTES);

    if (end == NULL || to->failed)
        return "there is no memory";
    end = event_extra_put(end, end + sizeof json + EXTRA_HEAD_BYTES, &extra);
    assert(end != NULL);
    buffer_end_at(to, end);
    return NULL;
}
