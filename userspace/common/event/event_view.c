/*
 * event_view.c - see event_view.h: finds an event's fields; event_member.c makes values of them.
 */
#include "event/event_view.h"

#include <assert.h>
#include <errno.h>
#include <string.h>

#include "base/protobuf/event_known.h"
#include "event/event_private.h"
#include "proto/event.pb.h"

static_assert(sluice_v1_Event_enrichment_tag < EVENT_TOP_FIELDS, "the last field of Event");
static_assert(sluice_v1_Enrichment_risk_tag < EVENT_ENRICHMENT_FIELDS, "its last member");

/* Reads a field; of one that is there twice the last counts, as protobuf has it. */
static bool field_read(struct wire *w, struct event_field *field, uint32_t fields,
                       bool *has_skipped)
{
    struct event_field f = { 0 };
    uint32_t number, bytes;
    unsigned type;

    if (!wire_tag(w, &number, &type))
        return false;
    switch (type) {
    case WIRE_VARINT:
        if (!wire_varint(w, &f.number))
            return false;
        break;
    case WIRE_FIXED64:
        if (!wire_fixed64(w, &f.number))
            return false;
        break;
    case WIRE_LENGTH:
        if (!wire_bytes(w, &f.data, &bytes))
            return false;
        f.number = bytes;
        break;
    default:
        *has_skipped = true;
        return wire_skip(w, type);
    }
    *has_skipped |= number >= fields;
    if (number < fields)
        field[number] = f;
    return true;
}

/* Turns eight bytes into the varint of at most four that they begin with, without a branch for each
 * byte. Returns how many it has, or 0. */
static inline unsigned short_varint(uint64_t *n)
{
    uint32_t x = (uint32_t)*n, ends = ~x & 0x80808080u;

    if (ends == 0)
        return 0;
    x &= ends ^ (ends - 1);
    *n = (x & 0x7f) | (x >> 1 & 0x7f << 7) | (x >> 2 & 0x7f << 14) | (x >> 3 & 0x7f << 21);
    return (unsigned)__builtin_ctz(ends) / 8 + 1;
}

/* Reads all fields of a message. Every event of the log passes here when there are rules, so the
 * usual fields take a short way: those with a tag of one byte, and a length of one byte. */
static inline bool fields_read(struct event_field *field, uint32_t fields, const void *data,
                               size_t bytes, bool *has_skipped)
{
    const struct wire all = wire_init(data, bytes);
    const uint8_t *at = all.at, *end = all.end;

    while (at < end) {
        size_t left = (size_t)(end - at);
        unsigned number = *at >> 3, type = *at & 7;
        struct wire w;

        if (left >= 2 && number - 1 < fields - 1) {
            uint64_t n = at[1];

            if (type == WIRE_LENGTH && n < 0x80 && n + 2 <= left) {
                field[number] = (struct event_field){ n, at + 2 };
                at += n + 2;
                continue;
            }
            if (type == WIRE_VARINT && n < 0x80) {
                field[number] = (struct event_field){ n, NULL };
                at += 2;
                continue;
            }
            if (left > 8 && type <= WIRE_FIXED64) {
                unsigned taken = 8;

                memcpy(&n, at + 1, 8);
                if (type == WIRE_FIXED64 || (taken = short_varint(&n)) > 0) {
                    field[number] = (struct event_field){ n, NULL };
                    at += taken + 1;
                    continue;
                }
            }
        }
        w = (struct wire){ at, end };
        if (!field_read(&w, field, fields, has_skipped))
            return false;
        at = w.at;
    }
    return true;
}

static bool message_read(struct event_field *field, uint32_t fields, const void *data, size_t bytes,
                         bool *has_skipped)
{
    assert(fields > 0 && fields <= 16); /* their tags have one byte */
    /* The instruction that memset() becomes takes longer to start than these stores take. */
#pragma GCC unroll 16
    for (uint32_t i = 0; i < fields; i++)
        field[i] = (struct event_field){ 0 };
    return fields_read(field, fields, data, bytes, has_skipped);
}

bool event_fields_read(struct event_field *field, uint32_t fields, const void *data, size_t bytes)
{
    return message_read(field, fields, data, bytes, &(bool){ false });
}

int event_view_init(struct event_view *v, const void *event, size_t event_bytes,
                    const void *enrichment, size_t enrichment_bytes,
                    const char *(*type_name)(unsigned type))
{
    if (event_bytes > UINT32_MAX)
        return -EBADMSG;
    v->event = event;
    v->event_bytes = (uint32_t)event_bytes;
    v->detail = 0;
    v->detail_is_read = v->enrichment_is_read = v->extra_is_read = v->is_bad = false;
    v->times_in_ms = v->has_skipped = v->has_misfit = false;
    v->checked_by = v->split_by = NULL;
    v->type_name = type_name;
    v->reading = NULL;
    if (!message_read(v->top, EVENT_TOP_FIELDS, event, event_bytes, &v->has_skipped))
        return -EBADMSG;
    if (enrichment_bytes > 0 &&
        !fields_read(v->top, EVENT_TOP_FIELDS, enrichment, enrichment_bytes, &v->has_skipped))
        return -EBADMSG;
    for (uint32_t tag = sluice_v1_Event_trade_tag; tag <= sluice_v1_Event_custom_tag; tag++)
        v->detail = v->top[tag].data != NULL ? tag : v->detail;
    /* Earlier releases stored any bytes under that number, but no event of that type. */
    if (v->top[sluice_v1_Event_bar_tag].data != NULL &&
        v->top[sluice_v1_Event_type_tag].number == sluice_v1_EventType_BAR)
        v->detail = sluice_v1_Event_bar_tag;
    return 0;
}

/* Reads the fields of a message in the event, once. */
static const struct event_field *part(struct event_view *v, bool *is_read, uint32_t tag,
                                      struct event_field *field, uint32_t fields)
{
    if (!*is_read) {
        *is_read = true;
        if (!message_read(field, fields, v->top[tag].data,
                          v->top[tag].data != NULL ? v->top[tag].number : 0, &v->has_skipped))
            v->is_bad = true;
    }
    return field;
}

/* Clears `cancels` and `corrects` of the view's trade if they hold other data. */
static void check_trade_fields(struct event_field *field, const struct event_view *v)
{
    const struct event_field *trade = &v->top[sluice_v1_Event_trade_tag];
    const struct event_field *added = &v->top[sluice_v1_Event_enrichment_tag];
    struct event_field *cancels = &field[sluice_v1_Trade_cancels_tag];
    struct event_field *corrects = &field[sluice_v1_Trade_corrects_tag];

    if ((cancels->number | corrects->number) != 0 &&
        (!event_trade_amends(trade->data, trade->number) ||
         (added->data != NULL && event_has_own_trade_fields(added->data, added->number))))
        *cancels = *corrects = (struct event_field){ 0 };
}

const struct event_field *event_detail(struct event_view *v)
{
    if (v->detail_is_read)
        return v->in;
    part(v, &v->detail_is_read, v->detail, v->in, EVENT_DETAIL_FIELDS);
    if (v->detail == sluice_v1_Event_trade_tag) {
        v->has_skipped |= (v->in[sluice_v1_Trade_cancels_tag].number |
                           v->in[sluice_v1_Trade_corrects_tag].number) != 0;
        check_trade_fields(v->in, v);
    }
    return v->in;
}

const struct event_field *event_enrichment(struct event_view *v)
{
    return part(v, &v->enrichment_is_read, sluice_v1_Event_enrichment_tag, v->by,
                EVENT_ENRICHMENT_FIELDS);
}

const struct event_extra *event_view_extra(struct event_view *v)
{
    const struct event_field *f = &v->top[sluice_v1_Event_extra_tag];

    if (!v->extra_is_read) {
        v->extra_is_read = true;
        if (f->data == NULL || event_extra_read(&v->extra, f->data, f->number) != NULL)
            v->extra = (struct event_extra){ 0 };
    }
    return &v->extra;
}

/* --- the producer's own fields ---------------------------------------------------------------- */

/* Sluice appends the enrichment as the last field. */
size_t event_sent_bytes(const struct event_view *v)
{
    const struct event_field *f = &v->top[sluice_v1_Event_enrichment_tag];

    return f->data != NULL && f->number < 128 && f->data > v->event &&
                   f->data + f->number == v->event + v->event_bytes
               ? v->event_bytes - 2 - f->number
               : v->event_bytes;
}

#define FIELD_BIT(unused, allocation, label, type, name, number) | 1u << number

#ifdef __CPPCHECK__ /* it does not read the headers that nanopb writes */
#define FIELDS_OF(Message) 0
#else
#define FIELDS_OF(Message) (0 sluice_v1_##Message##_FIELDLIST(FIELD_BIT, ))
#endif

/* The fields of one message that Sluice reads, with a bit for each number. */
struct known_fields {
    uint32_t numbers;
    const struct known_fields *within[EVENT_TOP_FIELDS]; /* for those that are messages */
};

static const struct known_fields of_level = { .numbers = FIELDS_OF(Level) };
static const struct known_fields of_event = {
    FIELDS_OF(Event),
    { [sluice_v1_Event_trade_tag] = &(const struct known_fields){ .numbers = FIELDS_OF(Trade) },
      [sluice_v1_Event_quote_tag] = &(const struct known_fields){ .numbers = FIELDS_OF(Quote) },
      [sluice_v1_Event_bar_tag] = &(const struct known_fields){ .numbers = FIELDS_OF(Bar) },
      [sluice_v1_Event_custom_tag] = &(const struct known_fields){ .numbers = FIELDS_OF(Custom) },
      [sluice_v1_Event_extra_tag] = &(const struct known_fields){ .numbers = FIELDS_OF(Extra) },
      [sluice_v1_Event_orderbook_tag] =
          &(const struct known_fields){ FIELDS_OF(OrderBook),
                                        { [sluice_v1_OrderBook_bids_tag] = &of_level,
                                          [sluice_v1_OrderBook_asks_tag] = &of_level } } },
};

/* Earlier releases stored any data under the numbers of Event.extra, Event.bar, Trade.cancels and
 * Trade.corrects: see event_known.h. */
static bool is_own_data(struct event_view *v, const struct known_fields *known, uint32_t number,
                        const uint8_t *data, uint32_t bytes)
{
    if (known == &of_event && number == sluice_v1_Event_extra_tag)
        return data == NULL || event_extra_read(&(struct event_extra){ 0 }, data, bytes) != NULL;
    if (known == &of_event)
        return number == sluice_v1_Event_bar_tag && v->detail != number;
    return known == of_event.within[sluice_v1_Event_trade_tag] && event_is_amendment_tag(number) &&
           (data == NULL || bytes > 0) && event_detail(v)[number].data == NULL;
}

static bool has_own_fields(struct event_view *v, struct wire w, const struct known_fields *known)
{
    uint32_t number;
    unsigned type;

    while (wire_left(&w) > 0 && wire_tag(&w, &number, &type)) {
        const uint8_t *data = NULL;
        uint32_t bytes = 0;

        if (type == WIRE_LENGTH ? !wire_bytes(&w, &data, &bytes) : !wire_skip(&w, type))
            break;
        if (number >= EVENT_TOP_FIELDS || (known->numbers >> number & 1) == 0 ||
            (number >= sluice_v1_Trade_cancels_tag && is_own_data(v, known, number, data, bytes)))
            return true;
        if (known->within[number] != NULL &&
            has_own_fields(v, wire_init(data, bytes), known->within[number]))
            return true;
    }
    return false;
}

static bool has_other_numbers(const struct event_field *field, uint32_t known)
{
    for (uint32_t rest = ~known & ((1u << EVENT_TOP_FIELDS) - 2); rest != 0; rest &= rest - 1) {
        if (field[__builtin_ctz(rest)].number != 0)
            return true;
    }
    return false;
}

/* What the view has read anyway rules own fields out for most events, without another walk. */
static bool may_have_own_fields(struct event_view *v)
{
    const struct event_field *detail = event_detail(v);
    const uint32_t nested = v->detail == sluice_v1_Event_bar_tag
                                ? 1u << sluice_v1_Event_extra_tag
                                : 1u << sluice_v1_Event_extra_tag | 1u << sluice_v1_Event_bar_tag |
                                      1u << sluice_v1_Event_orderbook_tag;

    return v->has_skipped || has_other_numbers(v->top, of_event.numbers & ~nested) ||
           (v->detail != 0 && has_other_numbers(detail, of_event.within[v->detail]->numbers));
}

bool event_has_own_fields(struct event_view *v)
{
    return may_have_own_fields(v) &&
           has_own_fields(v, wire_init(v->event, v->event_bytes), &of_event);
}

/* --- levels and attributes -------------------------------------------------------------------- */

void event_walk_begin(struct event_walk *w, const uint8_t *data, size_t bytes, uint32_t tag)
{
    w->left = wire_init(data, bytes);
    w->tag = tag;
}

bool event_walk_next(struct event_walk *w, struct event_view *v)
{
    const uint8_t *data;
    uint32_t number, bytes;

    while (wire_next_bytes(&w->left, &number, &data, &bytes)) {
        if (number != w->tag)
            continue;
        if (!event_fields_read(w->field, sizeof w->field / sizeof *w->field, data, bytes))
            break;
        return true;
    }
    v->is_bad |= wire_left(&w->left) > 0;
    return false;
}
