/*
 * quick_decode.c - see quick_decode.h. The kinds and places of the fields come from event_form's
 * tables. tests/lib/same_decode.h compares the result with that of pb_decode().
 */
#include "cli/print/quick_decode.h"

#include <string.h>

#include "base/protobuf/event_clear.h"
#include "base/protobuf/wire.h"
#include "import/event_form.h"

#define ROW(message, at, rule, type, field, tag)                                                   \
    { #field, FORM_##type, offsetof(message, field), sizeof(((message *)0)->field) },
#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static const struct form_field risk_fields[] = { sluice_v1_Risk_FIELDLIST(ROW, sluice_v1_Risk) };
static const struct form_field attribute_fields[] = { sluice_v1_Event_AttributesEntry_FIELDLIST(
    ROW, sluice_v1_Event_AttributesEntry) };
static const struct form_message risk = { "risk", risk_fields, COUNT(risk_fields) };
static const struct form_message attribute = { "attribute", attribute_fields,
                                               COUNT(attribute_fields) };

static bool message_read(sluice_v1_Event *e, const struct form_message *m, void *to, struct wire w);

/* Reads the content of a length-delimited field. */
static inline bool content_read(struct wire *w, unsigned type, struct wire *ret)
{
    const uint8_t *data;
    uint32_t bytes;

    if (type != WIRE_LENGTH || !wire_bytes(w, &data, &bytes))
        return false;
    *ret = (struct wire){ data, data + bytes };
    return true;
}

static inline bool number_read(enum form_kind kind, void *at, struct wire *w)
{
    uint64_t v;

    if (!wire_varint(w, &v))
        return false;
    switch (kind) {
    case FORM_SINT64:
        *(int64_t *)at = wire_unzigzag(v);
        return true;
    case FORM_UINT64:
        *(uint64_t *)at = v;
        return true;
    case FORM_BOOL:
        *(bool *)at = v != 0;
        return v <= 1;
    default:
        assert(kind == FORM_UINT32 || kind == FORM_UENUM);
        memcpy(at, &(uint32_t){ (uint32_t)v }, sizeof(uint32_t));
        return v <= UINT32_MAX;
    }
}

/* Reads a field that is no message. */
static inline bool value_read(const struct form_field *f, void *message, struct wire *w,
                              unsigned type)
{
    void *const at = (uint8_t *)message + f->offset;
    const size_t head_bytes = offsetof(pb_bytes_array_t, bytes);
    struct wire data;

    switch (f->kind) {
    case FORM_FIXED64:
        return type == WIRE_FIXED64 && wire_fixed64(w, at);
    case FORM_STRING:
        if (!content_read(w, type, &data) || wire_left(&data) >= f->bytes)
            return false;
        *(char *)mempcpy(at, data.at, wire_left(&data)) = '\0';
        return true;
    case FORM_BYTES:
        if (!content_read(w, type, &data) || head_bytes + wire_left(&data) > f->bytes)
            return false;
        *(pb_size_t *)at = (pb_size_t)wire_left(&data);
        memcpy((uint8_t *)at + head_bytes, data.at, wire_left(&data));
        return true;
    default:
        return type == WIRE_VARINT && number_read(f->kind, at, w);
    }
}

static bool level_add(sluice_v1_Event *e, sluice_v1_Level *levels, pb_size_t *n, struct wire w)
{
    if (*n == EVENT_LEVELS_MAX)
        return false;
    levels[*n] = (sluice_v1_Level){ 0 };
    return message_read(e, &form_level, &levels[(*n)++], w);
}

/* Reads a message that is the field `number` of the detail or enrichment `m`. */
static bool nested_read(sluice_v1_Event *e, const struct form_message *m, uint32_t number,
                        struct wire w)
{
    sluice_v1_OrderBook *book = &e->detail.orderbook;

    if (m == &form_orderbook && number == sluice_v1_OrderBook_bids_tag)
        return level_add(e, book->bids, &book->bids_count, w);
    if (m == &form_orderbook && number == sluice_v1_OrderBook_asks_tag)
        return level_add(e, book->asks, &book->asks_count, w);
    if (m != &form_enrichment || number != sluice_v1_Enrichment_risk_tag || e->enrichment.has_risk)
        return false;
    e->enrichment.has_risk = true;
    return message_read(e, &risk, &e->enrichment.risk, w);
}

/* Reads a message into `to`, a cleared part of *e. Entry n of the table describes field n + 1. */
static bool message_read(sluice_v1_Event *e, const struct form_message *m, void *to, struct wire w)
{
    bool ok = true;

    while (ok && wire_left(&w) > 0) {
        struct wire content;
        uint32_t number;
        unsigned type;

        if (!wire_tag(&w, &number, &type))
            return false;
        if (number > m->fields)
            ok = wire_skip(&w, type);
        else if (m->field[number - 1].kind == FORM_MESSAGE)
            ok = content_read(&w, type, &content) && nested_read(e, m, number, content);
        else
            ok = value_read(&m->field[number - 1], to, &w, type);
    }
    return ok;
}

/* Reads a message that is the field `number` of the event itself. */
static bool part_read(sluice_v1_Event *e, uint32_t number, struct wire w)
{
    const struct form_message *detail = form_detail((pb_size_t)number);

    if (detail != NULL && e->which_detail == 0) {
        e->which_detail = (pb_size_t)number;
        return message_read(e, detail, &e->detail, w);
    }
    if (number == sluice_v1_Event_enrichment_tag && !e->has_enrichment) {
        e->has_enrichment = true;
        return message_read(e, &form_enrichment, &e->enrichment, w);
    }
    if (number == sluice_v1_Event_attributes_tag && e->attributes_count < COUNT(e->attributes)) {
        sluice_v1_Event_AttributesEntry *entry = &e->attributes[e->attributes_count++];

        entry->key[0] = entry->value[0] = '\0';
        return message_read(e, &attribute, entry, w);
    }
    return number == sluice_v1_Event_extra_tag;
}

bool quick_decode_event(sluice_v1_Event *e, const uint8_t *event, size_t bytes)
{
    /* The event's table has the fields up to the symbol, and then this one. */
    const struct form_field *traceparent = &form_event.field[sluice_v1_Event_symbol_tag];
    struct wire w = wire_init(event, bytes);
    bool ok = true;

    assert(traceparent->offset == offsetof(sluice_v1_Event, traceparent));
    event_clear(e);
    while (ok && wire_left(&w) > 0) {
        struct wire content;
        uint32_t number;
        unsigned type;

        if (!wire_tag(&w, &number, &type))
            return false;
        if (number <= sluice_v1_Event_symbol_tag)
            ok = value_read(&form_event.field[number - 1], e, &w, type);
        else if (number == sluice_v1_Event_traceparent_tag)
            ok = value_read(traceparent, e, &w, type);
        else if (number <= sluice_v1_Event_enrichment_tag)
            ok = content_read(&w, type, &content) && part_read(e, number, content);
        else
            ok = wire_skip(&w, type);
    }
    return ok;
}
