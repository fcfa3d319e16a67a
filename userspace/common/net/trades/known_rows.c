/*
 * known_rows.c - see known_rows.h. Nodes and clients of all releases must make the same digests.
 */
#include "net/trades/known_rows.h"

#include <sys/param.h>
#include <xxhash.h>

#include "base/decimal.h"
#include "base/protobuf/wire.h"
#include "proto/event.pb.h"

#define FIELD(message, name) field_find(message, sluice_v1_##name##_tag)

size_t rows_question_bytes(const struct rows_question *q)
{
    return q->kind == ROWS_COUNT ? offsetof(struct rows_question, span) + q->n * sizeof *q->span
                                 : offsetof(struct rows_question, row) + q->n * sizeof *q->row;
}

size_t rows_known_bytes(const struct rows_question *q)
{
    return offsetof(struct rows_known, verdict) +
           q->n * (q->kind == ROWS_COUNT ? sizeof(uint64_t) : sizeof(struct row_verdict));
}

/* Reads a message's next field. For a number, ret->at is NULL. */
static inline bool field_next(struct wire *w, uint32_t *ret_number, struct trade_field *ret)
{
    uint32_t bytes = 0;
    unsigned type;

    *ret = (struct trade_field){ 0 };
    if (wire_left(w) == 0 || !wire_tag(w, ret_number, &type))
        return false;
    if (type == WIRE_VARINT)
        return wire_varint(w, &ret->n);
    if (type == WIRE_FIXED64)
        return wire_fixed64(w, &ret->n);
    const bool is_good = type == WIRE_LENGTH ? wire_bytes(w, &ret->at, &bytes) : wire_skip(w, type);

    ret->n = bytes;
    return is_good;
}

/* Gives an absent field, or one of a wrong wire type, an empty text. */
static struct trade_field text_of(struct trade_field f)
{
    return f.at != NULL ? f : (struct trade_field){ (const uint8_t *)"", 0 };
}

static struct trade_field field_find(struct trade_field message, uint32_t wanted)
{
    struct wire w = wire_init(text_of(message).at, text_of(message).n);
    struct trade_field f;
    uint32_t number;

    while (field_next(&w, &number, &f)) {
        if (number == wanted)
            return f;
    }
    return (struct trade_field){ 0 };
}

static uint64_t hash(struct trade_field f, uint64_t seed)
{
    return XXH3_64bits_withSeed(text_of(f).at, text_of(f).n, seed);
}

/* Takes the next field if it is this text, and its length has one byte. */
static inline bool short_text_take(struct wire *w, unsigned number, struct trade_field *ret)
{
    if (wire_left(w) < 2 || w->at[0] != (number << 3 | WIRE_LENGTH) || w->at[1] >= 128 ||
        wire_left(w) - 2 < w->at[1])
        return false;
    *ret = (struct trade_field){ w->at + 2, w->at[1] };
    w->at = ret->at + ret->n;
    return true;
}

/* Reads an event that begins with all five fields in their order, as nearly all rows do. Every row
 * of a load comes here, and this is several times faster than any_read(). */
static bool usual_read(struct row_fields *f, const uint8_t *event, size_t bytes)
{
    if (bytes < 2 || event[0] != sluice_v1_Event_type_tag << 3 || event[1] >= KNOWN_TYPES)
        return false;
    struct wire w = wire_init(event + 2, bytes - 2);

    f->event = (struct trade_field){ event, bytes };
    f->type = event[1];
    if (!short_text_take(&w, sluice_v1_Event_source_tag, &f->source) ||
        !short_text_take(&w, sluice_v1_Event_id_tag, &f->id) || wire_left(&w) == 0 ||
        *w.at != (sluice_v1_Event_timestamp_ns_tag << 3 | WIRE_FIXED64))
        return false;
    w.at++;
    return wire_fixed64(&w, &f->ns) && short_text_take(&w, sluice_v1_Event_symbol_tag, &f->symbol);
}

static void any_read(struct row_fields *f, const void *event, size_t bytes)
{
    const struct trade_field empty = text_of((struct trade_field){ 0 });
    struct wire w = wire_init(event, bytes);
    struct trade_field field;
    uint32_t number;

    *f = (struct row_fields){
        .event = { event, bytes }, .source = empty, .id = empty, .symbol = empty
    };
    while (field_next(&w, &number, &field)) {
        if (number == sluice_v1_Event_type_tag)
            f->type = field.n < KNOWN_TYPES ? (uint8_t)field.n : 0;
        else if (number == sluice_v1_Event_source_tag)
            f->source = text_of(field);
        else if (number == sluice_v1_Event_id_tag)
            f->id = text_of(field);
        else if (number == sluice_v1_Event_timestamp_ns_tag)
            f->ns = field.n;
        else if (number == sluice_v1_Event_symbol_tag)
            f->symbol = text_of(field);
    }
}

bool row_fields_read(struct row_fields *f, const void *event, size_t bytes)
{
    if (!usual_read(f, event, bytes))
        any_read(f, event, bytes);
    return f->type > 0 && f->ns > 0 && f->ns <= INT64_MAX && f->source.n > 0 &&
           f->source.n < KNOWN_SOURCE_BYTES && f->symbol.n < KNOWN_SYMBOL_BYTES;
}

static inline uint64_t contents_hash(const struct row_fields *f, bool has_time)
{
    struct wire w = wire_init(f->event.at, f->event.n);
    uint64_t sum = 0;
    struct trade_field field;
    uint32_t number;

    /* The sum does not depend on the order of fields and attributes, which encoders may choose. */
    for (const uint8_t *from = w.at; field_next(&w, &number, &field); from = w.at) {
        if (number != sluice_v1_Event_id_tag && number != sluice_v1_Event_enrichment_tag &&
            (has_time || number != sluice_v1_Event_timestamp_ns_tag))
            sum += XXH3_64bits(from, (size_t)(w.at - from));
    }
    return sum;
}

struct row_digest row_digest_make(const struct row_fields *f)
{
    return (struct row_digest){ f->ns, hash(f->id, hash(f->source, 0)), contents_hash(f, true) };
}

struct row_digest row_values_digest(const struct row_fields *f)
{
    const uint64_t values = contents_hash(f, false);

    return (struct row_digest){ f->ns, values, values };
}

uint64_t row_stem_name(const struct row_fields *f)
{
    const uint8_t *id = f->id.at;
    size_t n = f->id.n;

    while (n > 0 && id[n - 1] >= '0' && id[n - 1] <= '9')
        n--;
    if (n == f->id.n || n < 2)
        return 0;
    n -= id[n - 1] == 'r';
    return id[n - 1] == '~' ? hash((struct trade_field){ id, n - 1 }, hash(f->source, 0)) : 0;
}

int row_digest_compare(const void *a, const void *b)
{
    const struct row_digest *x = a, *y = b;

    return (x->ns > y->ns) - (x->ns < y->ns) ?: (x->name > y->name) - (x->name < y->name);
}

uint64_t row_bar_ns(const struct row_fields *f)
{
    return FIELD(FIELD(f->event, Event_bar), Bar_length_ns).n;
}

uint64_t row_variant(const struct row_fields *f)
{
    switch (f->type) {
    case sluice_v1_EventType_TRADE:
        return hash(FIELD(FIELD(f->event, Event_trade), Trade_venue), 0);
    case sluice_v1_EventType_QUOTE:
        return hash(FIELD(FIELD(f->event, Event_quote), Quote_bid_venue), 0);
    case sluice_v1_EventType_ORDERBOOK:
        return hash(FIELD(FIELD(f->event, Event_orderbook), OrderBook_venue), 0);
    case sluice_v1_EventType_BAR:
        return hash(FIELD(FIELD(f->event, Event_bar), Bar_venue), row_bar_ns(f));
    default:
        return hash(FIELD(FIELD(f->event, Event_extra), Extra_type), 0);
    }
}

static uint64_t number_hash(__int128 digits, struct trade_field scale, uint64_t seed)
{
    const __int128 value = digits * decimal_of(1, (unsigned)MIN(scale.n, DECIMAL_SCALE_MAX));

    return value == 0 ? seed : XXH3_64bits_withSeed(&value, sizeof value, seed);
}

struct row_values row_values_read(const struct row_fields *f)
{
    if (f->type == sluice_v1_EventType_TRADE) {
        const struct trade_field t = FIELD(f->event, Event_trade), id = FIELD(t, Trade_trade_id);

        return (struct row_values){ .prices = number_hash(wire_unzigzag(FIELD(t, Trade_price).n),
                                                          FIELD(t, Trade_price_scale), 0),
                                    .size = number_hash(FIELD(t, Trade_size).n,
                                                        FIELD(t, Trade_size_scale), 0),
                                    .trade_id = text_of(id).n > 0 ? hash(id, 0) : 0 };
    }
    if (f->type == sluice_v1_EventType_BAR) {
        const struct trade_field b = FIELD(f->event, Event_bar);

        return (struct row_values){ .prices = number_hash(wire_unzigzag(FIELD(b, Bar_close).n),
                                                          FIELD(b, Bar_price_scale), 0),
                                    .size = number_hash(FIELD(b, Bar_volume).n,
                                                        FIELD(b, Bar_size_scale), 0) };
    }
    if (f->type != sluice_v1_EventType_QUOTE)
        return (struct row_values){ .prices = contents_hash(f, false) };
    const struct trade_field q = FIELD(f->event, Event_quote), scale = FIELD(q, Quote_price_scale);
    const uint64_t bid = number_hash(wire_unzigzag(FIELD(q, Quote_bid_price).n), scale, 0);

    return (struct row_values){
        .prices = number_hash(wire_unzigzag(FIELD(q, Quote_ask_price).n), scale, bid),
        .size = number_hash(FIELD(q, Quote_bid_size).n, FIELD(q, Quote_size_scale), 0),
        .ask_size = number_hash(FIELD(q, Quote_ask_size).n, FIELD(q, Quote_size_scale), 0)
    };
}

bool row_has_attribute_value(const struct row_fields *f, struct trade_field value)
{
    struct wire w = wire_init(f->event.at, f->event.n);
    struct trade_field entry;
    uint32_t number;

    while (field_next(&w, &number, &entry)) {
        if (number != sluice_v1_Event_attributes_tag)
            continue;
        const struct trade_field own = text_of(FIELD(entry, Event_AttributesEntry_value));

        if (own.n == value.n && memcmp(own.at, value.at, own.n) == 0)
            return true;
    }
    return false;
}
