/*
 * event_meaning.c - see event_meaning.h.
 *
 * One pass over the wire format puts a value on the list for every field that is not at its
 * default. A price may come before its scale, so prices and sizes are brought to their shortest
 * form at the end of their message. A value's path is the message that it is in (for a level: of
 * which side, and the how many-th) and its field's number and wire type.
 */
#include "base/protobuf/event_meaning.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/decimal.h"
#include "base/json/json_same.h"
#include "base/protobuf/event_details.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/wire.h"

enum kind {
    KIND_UNKNOWN, /* no such field */
    KIND_NUMBER,
    KIND_FLAG,
    KIND_TIME,
    KIND_TEXT,
    KIND_PRICE, /* signed, and scaled */
    KIND_SIZE,
    KIND_PRICE_SCALE,
    KIND_SIZE_SCALE,
    KIND_LEVELS,
    KIND_JSON, /* compared apart from the list */
    /* The other kinds of event_details.h. */
    KIND_COUNT = KIND_NUMBER,
    KIND_SIDE = KIND_NUMBER,
    KIND_BODY = KIND_TEXT,
};

struct message {
    const uint8_t *kind; /* by field number */
    uint32_t fields;
};

#define TAG(message, field) sluice_v1_##message##_##field##_tag
#define MESSAGE(name)                                                                              \
    {                                                                                              \
        name##_kind, sizeof name##_kind                                                            \
    }

#define KIND_OF(ID, json, KIND, number, ...) [number] = KIND_##KIND,
#define SCALED(Message)                                                                            \
    [TAG(Message, price_scale)] = KIND_PRICE_SCALE, [TAG(Message, size_scale)] = KIND_SIZE_SCALE,  \
                  EVENT_DETAILS_OF(Message, KIND_OF)

static const uint8_t trade_kind[] = { SCALED(Trade) };
static const uint8_t quote_kind[] = { SCALED(Quote) };
static const uint8_t orderbook_kind[] = { SCALED(OrderBook) };
static const uint8_t bar_kind[] = { SCALED(Bar) };
static const uint8_t custom_kind[] = { EVENT_DETAILS_OF(Custom, KIND_OF) };

static const uint8_t level_kind[] = {
    [TAG(Level, price)] = KIND_PRICE,
    [TAG(Level, size)] = KIND_SIZE,
    [TAG(Level, orders)] = KIND_NUMBER,
};

static const uint8_t extra_kind[] = {
    [TAG(Extra, json)] = KIND_JSON,
    [TAG(Extra, is_whole)] = KIND_FLAG,
    [TAG(Extra, type)] = KIND_TEXT,
    [TAG(Extra, envelope)] = KIND_JSON,
    [TAG(Extra, timestamp_assigned)] = KIND_FLAG,
};

/* Those of an event that are messages are looked at before this. */
static const uint8_t event_kind[] = {
    [TAG(Event, type)] = KIND_NUMBER, [TAG(Event, source)] = KIND_TEXT,
    [TAG(Event, id)] = KIND_TEXT,     [TAG(Event, timestamp_ns)] = KIND_TIME,
    [TAG(Event, symbol)] = KIND_TEXT, [TAG(Event, traceparent)] = KIND_TEXT,
};

static const struct message event_message = MESSAGE(event);
static const struct message extra_message = MESSAGE(extra);
static const struct message level_message = MESSAGE(level);

/* By the number of the event's field. */
static const struct message detail_message[] = {
    [TAG(Event, trade)] = MESSAGE(trade),
    [TAG(Event, quote)] = MESSAGE(quote),
    [TAG(Event, orderbook)] = MESSAGE(orderbook),
    [TAG(Event, custom)] = MESSAGE(custom),
    [TAG(Event, bar)] = MESSAGE(bar),
};
#define DETAILS (sizeof detail_message / sizeof *detail_message)

static const unsigned wire_of[] = {
    [KIND_NUMBER] = WIRE_VARINT,      [KIND_FLAG] = WIRE_VARINT,       [KIND_TIME] = WIRE_FIXED64,
    [KIND_TEXT] = WIRE_LENGTH,        [KIND_PRICE] = WIRE_VARINT,      [KIND_SIZE] = WIRE_VARINT,
    [KIND_PRICE_SCALE] = WIRE_VARINT, [KIND_SIZE_SCALE] = WIRE_VARINT, [KIND_LEVELS] = WIRE_LENGTH,
    [KIND_JSON] = WIRE_LENGTH,
};

/* --- the list -----------------------------------------------------------------------------------
 */

/* A message that is there says so itself: its path with field 0, which there is not. */
static uint64_t path_of(uint32_t parent, uint32_t number, unsigned type)
{
    return (uint64_t)parent << 32 | (uint64_t)number << 3 | type;
}

static struct meaning_value *add(struct event_meaning *m, uint64_t path)
{
    struct meaning_value *v = &m->value[m->n++];

    assert(m->n <= sizeof m->value / sizeof *m->value);
    *v = (struct meaning_value){ .path = path };
    return v;
}

static struct meaning_text text_at(const uint8_t *data, uint32_t bytes)
{
    return (struct meaning_text){ bytes > 0 ? data : NULL, bytes };
}

static bool read_number(struct wire *w, unsigned type, uint64_t *ret)
{
    uint32_t narrow;

    if (type == WIRE_VARINT)
        return wire_varint(w, ret);
    if (type == WIRE_FIXED64)
        return wire_fixed64(w, ret);
    if (type != WIRE_FIXED32 || wire_left(w) < sizeof narrow)
        return false;
    memcpy(&narrow, w->at, sizeof narrow);
    w->at += sizeof narrow;
    *ret = narrow;
    return true;
}

/* A field that may mean something to a newer release: also when it is 0 or empty. */
static bool read_unknown(struct event_meaning *m, uint64_t path, unsigned type, struct wire *w)
{
    struct meaning_value *v = add(m, path);

    if (type != WIRE_LENGTH)
        return read_number(w, type, &v->number);
    return wire_bytes(w, &v->text.data, &v->text.bytes);
}

/* Without the decimals that say nothing. */
static void shorten(struct meaning_value *v, uint64_t scale, bool is_signed)
{
    assert(v->number != 0);
    if (is_signed) {
        int64_t price = (int64_t)v->number;

        for (; scale > 0 && price % 10 == 0; scale--)
            price /= 10;
        v->number = (uint64_t)price;
    } else {
        for (; scale > 0 && v->number % 10 == 0; scale--)
            v->number /= 10;
    }
    v->scale = (uint32_t)scale;
}

/* --- messages -----------------------------------------------------------------------------------
 */

/* Scales of the message that is being read, and its values that they are for. */
struct scaled {
    uint64_t price_scale, size_scale;
    uint32_t levels[2]; /* by side: how many there were */
};

enum { UNSCALED_PRICE = 1, UNSCALED_SIZE = 2 }; /* meaning_value.scale until shorten() */

static bool message_read(struct event_meaning *m, const struct message *message, uint32_t parent,
                         struct wire w, struct scaled *scaled);

/* Levels are in an order: the best one first, or as they changed. */
static bool level_read(struct event_meaning *m, uint32_t parent, uint32_t number, struct wire *w,
                       struct scaled *scaled)
{
    const uint8_t *data;
    uint32_t bytes, side = number == TAG(OrderBook, asks), at = scaled->levels[side]++;
    uint32_t path = parent << 24 | side << 16 | at;

    assert(parent == TAG(Event, orderbook) && at < EVENT_MEANING_BYTES_MAX / 2);
    if (!wire_bytes(w, &data, &bytes))
        return false;
    (void)add(m, path_of(path, 0, WIRE_LENGTH));
    return message_read(m, &level_message, path, wire_init(data, bytes), scaled);
}

static bool number_read(struct event_meaning *m, enum kind kind, uint64_t path, struct wire *w,
                        struct scaled *scaled)
{
    struct meaning_value *v;
    uint64_t number;

    if (!read_number(w, wire_of[kind], &number))
        return false;
    if (kind == KIND_PRICE_SCALE)
        scaled->price_scale = number;
    if (kind == KIND_SIZE_SCALE)
        scaled->size_scale = number;
    if (kind == KIND_PRICE_SCALE || kind == KIND_SIZE_SCALE || number == 0)
        return true;
    v = add(m, path);
    v->number = kind == KIND_FLAG    ? 1
                : kind == KIND_PRICE ? (uint64_t)wire_unzigzag(number)
                                     : number;
    v->scale = kind == KIND_PRICE ? UNSCALED_PRICE : kind == KIND_SIZE ? UNSCALED_SIZE : 0;
    return true;
}

static bool text_read(struct event_meaning *m, uint64_t path, struct wire *w)
{
    const uint8_t *data;
    uint32_t bytes;

    if (!wire_bytes(w, &data, &bytes))
        return false;
    if (bytes > 0)
        add(m, path)->text = text_at(data, bytes);
    return true;
}

static bool field_read(struct event_meaning *m, const struct message *message, uint32_t parent,
                       uint32_t number, unsigned type, struct wire *w, struct scaled *scaled)
{
    enum kind kind = number < message->fields ? (enum kind)message->kind[number] : KIND_UNKNOWN;
    uint64_t path = path_of(parent, number, type);

    if (kind == KIND_UNKNOWN ||
        (parent == TAG(Event, trade) && event_is_amendment_tag(number) && type != WIRE_LENGTH))
        return read_unknown(m, path, type, w);
    if (type != wire_of[kind])
        return false;
    if (kind == KIND_JSON)
        return wire_skip(w, type);
    if (kind == KIND_LEVELS)
        return level_read(m, parent, number, w, scaled);
    return kind == KIND_TEXT ? text_read(m, path, w) : number_read(m, kind, path, w, scaled);
}

static bool message_read(struct event_meaning *m, const struct message *message, uint32_t parent,
                         struct wire w, struct scaled *scaled)
{
    uint32_t number;
    unsigned type;

    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type) ||
            !field_read(m, message, parent, number, type, &w, scaled))
            return false;
    }
    return true;
}

static bool detail_read(struct event_meaning *m, uint32_t number, struct wire *w)
{
    struct scaled scaled = { .price_scale = 0 };
    uint32_t bytes, from;
    const uint8_t *data;

    assert(number < DETAILS && detail_message[number].fields > 0);
    if (!wire_bytes(w, &data, &bytes))
        return false;
    (void)add(m, path_of(number, 0, WIRE_LENGTH));
    from = m->n;
    if (!message_read(m, &detail_message[number], number, wire_init(data, bytes), &scaled))
        return false;
    for (uint32_t i = from; i < m->n; i++) {
        struct meaning_value *v = &m->value[i];

        if (v->scale == UNSCALED_PRICE)
            shorten(v, scaled.price_scale, true);
        else if (v->scale == UNSCALED_SIZE)
            shorten(v, scaled.size_scale, false);
    }
    return true;
}

/* An entry of the map: one value, of two texts. */
static bool attribute_read(struct event_meaning *m, uint64_t path, struct wire *w)
{
    struct meaning_value *v = add(m, path);
    struct meaning_text pair[2] = { { 0 } };
    const uint8_t *data;
    uint32_t bytes, number;
    struct wire in;
    unsigned type;

    if (!wire_bytes(w, &data, &bytes))
        return false;
    in = wire_init(data, bytes);
    while (wire_left(&in) > 0) {
        const uint8_t *text;
        uint32_t text_bytes;

        if (!wire_tag(&in, &number, &type))
            return false;
        if (number > 2) { /* as it is, then */
            v->text = text_at(data, bytes);
            v->number = 1;
            return true;
        }
        if (type != WIRE_LENGTH || !wire_bytes(&in, &text, &text_bytes))
            return false;
        pair[number - 1] = text_at(text, text_bytes);
    }
    v->key = pair[0];
    v->text = pair[1];
    return true;
}

/* The fields that are no JSON go on the list as usual. */
static bool extra_read(struct event_meaning *m, struct wire *w)
{
    struct scaled none = { .price_scale = 0 };
    const uint8_t *data;
    uint32_t bytes;

    return wire_bytes(w, &data, &bytes) &&
           message_read(m, &extra_message, TAG(Event, extra), wire_init(data, bytes), &none);
}

/* --- the event ----------------------------------------------------------------------------------
 */

static int compare_numbers(uint64_t a, uint64_t b) { return a < b ? -1 : a > b; }

static int compare_texts(const struct meaning_text *a, const struct meaning_text *b)
{
    if (a->bytes != b->bytes)
        return a->bytes < b->bytes ? -1 : 1;
    return a->bytes > 0 ? memcmp(a->data, b->data, a->bytes) : 0;
}

static int compare_values(const void *left, const void *right)
{
    const struct meaning_value *a = left, *b = right;
    int c = compare_numbers(a->path, b->path);

    if (c == 0)
        c = compare_numbers(a->number, b->number);
    if (c == 0)
        c = compare_numbers(a->scale, b->scale);
    if (c == 0)
        c = compare_texts(&a->key, &b->key);
    return c != 0 ? c : compare_texts(&a->text, &b->text);
}

static bool event_field_read(struct event_meaning *m, uint32_t number, unsigned type,
                             struct wire *w)
{
    bool is_detail = number < DETAILS && detail_message[number].fields > 0 &&
                     (number != TAG(Event, bar) || m->is_bar);
    struct scaled none = { .price_scale = 0 };
    uint32_t n = m->n;

    if ((is_detail || number == TAG(Event, attributes) || number == TAG(Event, enrichment)) &&
        type != WIRE_LENGTH)
        return false;
    if (number == TAG(Event, enrichment) ||
        (number == TAG(Event, timestamp_ns) && m->extra.timestamp_assigned))
        return wire_skip(w, type);
    if (number == TAG(Event, extra) && type == WIRE_LENGTH && m->has_extra)
        return extra_read(m, w);
    if (number == TAG(Event, attributes))
        return attribute_read(m, path_of(0, number, type), w);
    if (is_detail)
        return detail_read(m, number, w);
    if (!field_read(m, &event_message, 0, number, type, w, &none))
        return false;
    if (m->n > n && number == TAG(Event, source))
        m->source = m->value[n].text;
    if (m->n > n && number == TAG(Event, id))
        m->id = m->value[n].text;
    return true;
}

/* An Extra cannot be repeated, but a producer's own field of that number can. */
static bool repeats_extra(struct wire w)
{
    const uint8_t *data;
    uint32_t number, bytes, n = 0;

    while (wire_next_bytes(&w, &number, &data, &bytes))
        n += number == TAG(Event, extra);
    return n > 1;
}

int event_meaning_read(struct event_meaning *ret, const void *event, size_t bytes)
{
    struct wire w = wire_init(event, bytes);
    uint32_t number;
    unsigned type;

    if (bytes > EVENT_MEANING_BYTES_MAX)
        return -EBADMSG;
    ret->source = ret->id = (struct meaning_text){ 0 };
    ret->extra = (struct event_extra){ 0 };
    ret->has_extra = event_extra_of(&ret->extra, event, bytes);
    if (ret->has_extra && repeats_extra(w)) {
        ret->has_extra = false;
        ret->extra = (struct event_extra){ 0 };
    }
    ret->is_bar = event_is_bar(event, bytes);
    ret->n = 0;
    while (wire_left(&w) > 0) {
        if (!wire_tag(&w, &number, &type) || !event_field_read(ret, number, type, &w))
            return -EBADMSG;
    }
    qsort(ret->value, ret->n, sizeof *ret->value, compare_values);
    return 0;
}

static bool has_item(struct json_slice envelope)
{
    return json_member(envelope, EXTRA_ITEM_NAME, strlen(EXTRA_ITEM_NAME)).at != NULL;
}

/* If only one of them has an item, they are one event of the bus that has come in two ways. */
static bool envelopes_same(struct json_slice a, struct json_slice b)
{
    static const char *const names[] = EXTRA_BUS_MEMBERS;

    if (has_item(a) == has_item(b) || a.at == NULL || b.at == NULL)
        return json_same(a, b);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        const size_t bytes = strlen(names[i]);

        if (!json_same(json_member(a, names[i], bytes), json_member(b, names[i], bytes)))
            return false;
    }
    return true;
}

enum event_likeness event_meaning_compare(const struct event_meaning *a,
                                          const struct event_meaning *b)
{
    if (compare_texts(&a->source, &b->source) != 0 || compare_texts(&a->id, &b->id) != 0)
        return EVENT_OF_OTHER_ID;
    if (a->n != b->n)
        return EVENT_OTHER;
    for (uint32_t i = 0; i < a->n; i++) {
        if (compare_values(&a->value[i], &b->value[i]) != 0)
            return EVENT_OTHER;
    }
    return json_same(a->extra.json, b->extra.json) &&
                   envelopes_same(a->extra.envelope, b->extra.envelope)
               ? EVENT_SAME
               : EVENT_OTHER;
}

/* --- digests ------------------------------------------------------------------------------------
 */

/* Prices and sizes are summed up, each with a weight for its place. So one multiplication at the
 * end brings them all to the same scale. */
struct sums {
    unsigned __int128 prices, sizes;
    uint64_t rest;
    struct scaled scaled;
};

/* The finalizer of SplitMix64. */
static inline uint64_t mix(uint64_t n)
{
    n = (n ^ n >> 30) * 0xbf58476d1ce4e5b9u;
    n = (n ^ n >> 27) * 0x94d049bb133111ebu;
    return n ^ n >> 31;
}

static void sums_add(struct sums *s, const struct message *message, uint32_t parent, struct wire w)
{
    const uint8_t *data;
    uint32_t number, bytes;
    uint64_t n;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &number, &type)) {
        const enum kind kind = number < message->fields ? message->kind[number] : KIND_UNKNOWN;
        const uint64_t weight = mix(path_of(parent, number, type));

        if (type == WIRE_VARINT   ? !wire_varint(&w, &n)
            : type == WIRE_LENGTH ? !wire_bytes(&w, &data, &bytes)
                                  : !read_number(&w, type, &n))
            return;
        if (type == WIRE_LENGTH && kind == KIND_LEVELS) {
            const uint32_t side = number == TAG(OrderBook, asks);

            sums_add(s, &level_message, parent << 24 | side << 16 | s->scaled.levels[side]++,
                     wire_init(data, bytes));
        } else if (type == WIRE_LENGTH) {
            s->rest += parent == 0 && number < DETAILS && detail_message[number].fields > 0
                           ? event_meaning_detail_digest(number, data, bytes)
                           : XXH3_64bits_withSeed(data, bytes, weight);
        } else if (kind == KIND_PRICE) {
            s->prices += (unsigned __int128)wire_unzigzag(n) * weight;
        } else if (kind == KIND_SIZE) {
            s->sizes += (unsigned __int128)n * weight;
        } else if (kind == KIND_PRICE_SCALE) {
            s->scaled.price_scale = n;
        } else if (kind == KIND_SIZE_SCALE) {
            s->scaled.size_scale = n;
        } else {
            s->rest += mix(n ^ weight);
        }
    }
}

static uint64_t sum_digest(unsigned __int128 sum, uint64_t scale)
{
    sum *= decimal_power(DECIMAL_SCALE_MAX - (unsigned)MIN(scale, DECIMAL_SCALE_MAX));
    return mix((uint64_t)sum ^ mix((uint64_t)(sum >> 64)));
}

uint64_t event_meaning_detail_digest(uint32_t number, const void *detail, size_t bytes)
{
    struct sums s = { .rest = number };

    assert(number < DETAILS && detail_message[number].fields > 0);
    sums_add(&s, &detail_message[number], number, wire_init(detail, bytes));
    return mix(s.rest) + sum_digest(s.prices, s.scaled.price_scale) +
           sum_digest(s.sizes, s.scaled.size_scale);
}

uint64_t event_meaning_digest(const void *event, size_t bytes)
{
    struct sums s = { .rest = 0 };

    sums_add(&s, &event_message, 0, wire_init(event, bytes));
    return s.rest;
}
