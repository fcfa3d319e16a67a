/*
 * quick_json_put.c - the second half of quick_json.c: which detail the event has, its scales, and
 * its protobuf.
 */
#include <assert.h>
#include <string.h>
#include <strings.h>

#include "base/decimal.h"
#include "base/protobuf/wire.h"
#include "base/text.h"
#include "import/event_form_private.h"
#include "import/json/quick_json_private.h"

#define FIELD_OF(ID, json, KIND, number, ...) [number - 1] = ID,
#define SCALE(Message, field, ID)             [sluice_v1_##Message##_##field##_tag - 1] = ID
#define SCALED(Message)                                                                            \
    SCALE(Message, price_scale, PRICE_SCALE), SCALE(Message, size_scale, SIZE_SCALE),              \
        EVENT_DETAILS_OF(Message, FIELD_OF)

/* Field n + 1 of a detail. */
static const uint8_t trade_fields[] = { SCALED(Trade) };
static const uint8_t quote_fields[] = { SCALED(Quote) };
static const uint8_t orderbook_fields[] = { SCALED(OrderBook) };
static const uint8_t bar_fields[] = { SCALED(Bar) };
static const uint8_t custom_fields[] = { EVENT_DETAILS_OF(Custom, FIELD_OF) };

static const struct detail {
    const uint8_t *field;
    uint32_t fields;
} details[] = {
    [sluice_v1_Event_trade_tag] = { trade_fields, sizeof trade_fields },
    [sluice_v1_Event_quote_tag] = { quote_fields, sizeof quote_fields },
    [sluice_v1_Event_orderbook_tag] = { orderbook_fields, sizeof orderbook_fields },
    [sluice_v1_Event_custom_tag] = { custom_fields, sizeof custom_fields },
    [sluice_v1_Event_bar_tag] = { bar_fields, sizeof bar_fields },
};

static bool has(const struct quick_json *q, unsigned m) { return (q->seen & BIT(m)) != 0; }

/* --- form, type and detail ------------------------------------------------------------------ */

/* Decides as json_event.c does. Returns false if it has members of both forms. */
static bool form_choose(struct quick_json *q)
{
    const uint64_t of_flat_extra = BIT(EXTRA_IS_WHOLE) | BIT(ENVELOPE) | BIT(TIMESTAMP_ASSIGNED);
    const bool nested = (q->at_top & (DETAILS | BIT(ENRICHMENT))) != 0;

    q->flat = (q->at_top & (OF_DETAILS | ADDED)) != 0 ||
              (!nested && (q->at_top & BIT(EXTRA)) != 0 && !q->time_is_in_ns);
    return (q->flat ? !nested : (q->seen & of_flat_extra) == 0) &&
           !(q->printed ? q->unless_printed : q->only_if_printed);
}

static bool extra_find(struct quick_json *q, struct event_extra *x)
{
    const struct text json = q->text[EXTRA], envelope = q->envelope;

    q->spare->extra_bytes = 0;
    if (!q->flat) {
        if (has(q, EXTRA) && !quick_rare_extra(q, x))
            return false;
    } else {
        if (has(q, EXTRA))
            x->json = (struct json_slice){ json.at, json.at + json.bytes };
        if (has(q, ENVELOPE))
            x->envelope = (struct json_slice){ envelope.at, envelope.at + envelope.bytes };
        x->is_whole = q->is_whole;
        x->timestamp_assigned = q->timestamp_assigned;
        /* They share their room with the name of a type. */
        q->spare->extra_bytes =
            (has(q, EXTRA) ? json.bytes : 0) + (has(q, ENVELOPE) ? envelope.bytes : 0);
    }
    return q->spare->extra_bytes <= sizeof q->spare->extra_text &&
           (x->json.at != NULL || (!x->is_whole && x->envelope.at == NULL));
}

static bool type_find(struct quick_json *q, struct event_extra *extra)
{
    static const struct text known[] = { { "trade", 5 }, { "quote", 5 }, { "orderbook", 9 } };
    const struct text t = q->text[TYPE];

    if (!has(q, TYPE)) {
        if (q->type == 0 && q->detail != 0 && q->detail != sluice_v1_Event_custom_tag)
            q->type = q->detail == sluice_v1_Event_bar_tag
                          ? sluice_v1_EventType_BAR
                          : sluice_v1_EventType_TRADE + q->detail - sluice_v1_Event_trade_tag;
        return q->type != 0;
    }
    for (unsigned i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (t.bytes == known[i].bytes && strncasecmp(t.at, known[i].at, t.bytes) == 0) {
            q->type = sluice_v1_EventType_TRADE + i;
            return true;
        }
    }
    return quick_rare_type(q, extra);
}

/* A side of a quote may be empty, but it must not be half there. */
static bool side_is_right(const struct quick_json *q, unsigned price, unsigned size)
{
    if (has(q, price))
        return (q->undefined & BIT(size)) == 0;
    return !has(q, size) || q->decimal[size].digits == 0;
}

static bool detail_find(struct quick_json *q, bool is_whole)
{
    const uint64_t named = (q->flat ? q->seen : q->seen | q->nulls) & OF_DETAILS;
    const pb_size_t of_type = form_detail_of_type(q->type);
    uint64_t allowed = 0;

    if (q->flat && named != 0)
        q->detail = of_type;
    if (q->detail == 0)
        return named == 0 &&
               (q->printed || is_whole ||
                (of_type != sluice_v1_Event_trade_tag && of_type != sluice_v1_Event_quote_tag &&
                 of_type != sluice_v1_Event_bar_tag));
    for (uint32_t i = 0; i < details[q->detail].fields; i++)
        allowed |= BIT(details[q->detail].field[i]);
    if (q->detail == sluice_v1_Event_custom_tag && !has(q, BODY))
        allowed |= BIT(BODY_BASE64);
    if (q->detail == sluice_v1_Event_bar_tag)
        allowed |= BIT(LENGTH);
    if ((named & ~allowed) != 0)
        return false;
    q->seen &= ~q->undefined;
    if (has(q, CANCELS) && has(q, CORRECTS) && q->text[CANCELS].bytes > 0 &&
        q->text[CORRECTS].bytes > 0)
        return false;
    if (q->printed || q->detail > sluice_v1_Event_quote_tag)
        return true;
    if (q->detail == sluice_v1_Event_trade_tag)
        return (has(q, PRICE) && (has(q, SIZE) || !q->flat || !q->form->needs_size)) ||
               (has(q, CANCELS) && q->text[CANCELS].bytes > 0);
    return (q->seen & PRICES) != 0 && side_is_right(q, BID_PRICE, BID_SIZE) &&
           side_is_right(q, ASK_PRICE, ASK_SIZE);
}

/* --- scales --------------------------------------------------------------------------------- */

unsigned quick_json_decimals(struct quick_json *q, bool prices,
                             struct decimal *ret[QUICK_DECIMALS_MAX])
{
    unsigned n = 0;

    for (uint64_t left = q->seen & (prices ? PRICES : SIZES); left != 0; left &= left - 1)
        ret[n++] = &q->decimal[__builtin_ctzll(left)];
    for (unsigned side = 0; side < 2; side++) {
        for (uint32_t i = 0; i < q->levels[side]; i++)
            ret[n++] = prices ? &q->level[side][i].price : &q->level[side][i].size;
    }
    return n;
}

/* Gives all numbers the largest of their scales and *scale, if they fit then. */
static bool scale_share(struct decimal *const *all, unsigned n, uint64_t *scale)
{
    uint64_t digits[QUICK_DECIMALS_MAX];

    for (unsigned i = 0; i < n; i++)
        *scale = all[i]->scale > *scale ? all[i]->scale : *scale;
    for (unsigned i = 0; i < n; i++) {
        const uint64_t power = decimal_power((unsigned)*scale - all[i]->scale);

        if (__builtin_mul_overflow(all[i]->digits, power, &digits[i]) || digits[i] > INT64_MAX)
            return false;
    }
    for (unsigned i = 0; i < n; i++)
        all[i]->digits = digits[i];
    return true;
}

static void zeros_drop(struct decimal *const *all, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        for (struct decimal *d = all[i]; d->scale > 0 && d->digits % 10 == 0; d->scale--)
            d->digits /= 10;
    }
}

/* Numbers that are multiples of 10^-scale already. */
static bool multiples_take(struct quick_json *q, struct decimal *const *all, unsigned n,
                           uint64_t scale)
{
    zeros_drop(all, n);
    for (unsigned i = 0; i < n; i++) {
        if (all[i]->scale > 0 || all[i]->digits > INT64_MAX ||
            (all[i]->point && q->form->numbers == FORM_NUMBERS_UNSAID))
            return false;
        q->scaled |= scale > 0 && all[i]->digits > 0;
    }
    return true;
}

/* As in event_number.c: all prices (or sizes) of an event get the smallest scale that holds them.
 * Beside a scale, whole numbers are multiples of it, unless the user says that they are values. */
static bool scales_apply(struct quick_json *q, unsigned member, bool may_drop_zeros)
{
    struct decimal *all[QUICK_DECIMALS_MAX];
    const unsigned n = quick_json_decimals(q, member == PRICE_SCALE, all);
    uint64_t *scale = &q->number[member];
    const bool given = has(q, member);

    q->seen |= BIT(member);
    *scale = given ? *scale : 0;
    if (*scale > DECIMAL_SCALE_MAX)
        return false;
    if (given && (q->printed || q->form->numbers != FORM_NUMBERS_VALUE))
        return multiples_take(q, all, n, *scale);
    if (scale_share(all, n, scale))
        return true;
    if (!may_drop_zeros)
        return false;
    zeros_drop(all, n);
    *scale = 0;
    return scale_share(all, n, scale);
}

/* --- protobuf ------------------------------------------------------------------------------- */

static uint8_t *decimal_put(uint8_t *to, unsigned field, const struct decimal *d, bool price)
{
    if (!price)
        return wire_put_number(to, field, d->digits);
    return wire_put_number(to, field, 2 * d->digits - (d->negative && d->digits > 0)); /* zigzag */
}

static uint8_t *levels_put(uint8_t *to, unsigned field, const struct level *level, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        uint8_t *length = to + 1, *end;

        *to = (uint8_t)(field << 3 | 2);
        end = decimal_put(length + 1, sluice_v1_Level_price_tag, &level[i].price, true);
        end = decimal_put(end, sluice_v1_Level_size_tag, &level[i].size, false);
        end = wire_put_number(end, sluice_v1_Level_orders_tag, level[i].orders);
        *length = (uint8_t)(end - length - 1);
        to = end;
    }
    return to;
}

static uint8_t *detail_put(const struct quick_json *q, uint8_t *to)
{
    const struct detail *d = &details[q->detail];

    for (unsigned i = 0; i < d->fields; i++) {
        const unsigned m = d->field[i];

        if ((q->seen & BIT(m)) == 0)
            continue;
        switch ((enum kind)quick_kind[m]) {
        case TEXT:
            to = form_bytes_put(to, i + 1, q->text[m].at, q->text[m].bytes);
            break;
        case DECIMAL:
            to = decimal_put(to, i + 1, &q->decimal[m], (BIT(m) & PRICES) != 0);
            break;
        case TIME:
            to = wire_put_fixed64(to, i + 1, q->number[m]);
            break;
        case LEVELS:
            to = levels_put(to, i + 1, q->level[m == ASKS], q->levels[m == ASKS]);
            break;
        case WHOLE:
        case SIDE:
        case SWITCH:
            to = wire_put_number(to, i + 1, q->number[m]);
            break;
        }
    }
    return to;
}

static uint8_t *attributes_put(const struct quick_json *q, uint8_t *to)
{
    for (uint32_t i = 0; i < q->attributes; i++) {
        const struct text *a = q->attribute[i];
        uint8_t entry[256], *end;

        if (a[1].at == NULL)
            continue;
        end = form_bytes_put(entry, 1, a[0].at, a[0].bytes);
        end = form_bytes_put(end, 2, a[1].at, a[1].bytes);
        *to++ = sluice_v1_Event_attributes_tag << 3 | 2;
        to = mempcpy(wire_put_varint(to, (uint64_t)(end - entry)), entry, (size_t)(end - entry));
    }
    return to;
}

/* In the flat form, an id is text unless a prefix says otherwise. */
static bool id_find(struct quick_json *q, const char *id, size_t id_bytes)
{
    struct text own = has(q, ID) ? q->text[ID] : (struct text){ "", 0 };
    const bool is_text = q->flat || q->id_is_number;

    if (own.bytes > 0 &&
        (!is_text || own.bytes > sizeof q->id || memchr(own.at, ':', own.bytes) != NULL) &&
        !quick_rare_bytes(q, ID, is_text, &own))
        return false;
    if (own.bytes == 0)
        own = (struct text){ id, (uint32_t)id_bytes };
    assert(own.bytes <= sizeof q->id);
    q->id_bytes = own.bytes;
    if (own.bytes > 0)
        memcpy(q->id, own.at, own.bytes);
    return true;
}

/* Only `body` in the flat form is the text as it stands. */
static bool body_find(struct quick_json *q)
{
    if (has(q, BODY_BASE64)) {
        q->text[BODY] = q->body_base64;
        q->seen |= BIT(BODY);
    } else if (q->flat || !has(q, BODY)) {
        return !has(q, BODY) || q->text[BODY].bytes <= quick_text_bytes_max[BODY];
    }
    return quick_rare_bytes(q, BODY, false, &q->text[BODY]);
}

bool quick_json_scale(struct quick_json *q)
{
    return scales_apply(q, PRICE_SCALE, false) && scales_apply(q, SIZE_SCALE, false);
}

static int64_t price_of(const struct decimal *d)
{
    return d->negative ? -(int64_t)d->digits : (int64_t)d->digits;
}

const char *quick_json_bar(struct quick_json *q)
{
    uint64_t *ns = &q->number[LENGTH_NS];

    if ((q->seen & OHLC) != OHLC)
        return "a bar needs open, high, low and close";
    if (price_of(&q->decimal[HIGH]) < price_of(&q->decimal[LOW]))
        return "the bar's high is below its low";
    if (has(q, LENGTH) == has(q, LENGTH_NS))
        return "a bar needs either length or length_ns";
    if (has(q, LENGTH))
        *ns = form_length_ns(q->text[LENGTH].at, q->text[LENGTH].bytes,
                             has(q, TIMESTAMP) ? q->number[TIMESTAMP] : 0);
    q->seen |= BIT(LENGTH_NS);
    return *ns != 0 ? NULL : "the bar's length " FORM_NO_LENGTH;
}

size_t quick_json_write(struct quick_json *q, uint8_t *to)
{
    uint8_t trace[TEXT_TRACEPARENT_BYTES], *at = to;

    at = wire_put_number(at, sluice_v1_Event_type_tag, q->type);
    if ((q->seen & BIT(SOURCE)) != 0)
        at = form_bytes_put(at, sluice_v1_Event_source_tag, q->text[SOURCE].at,
                            q->text[SOURCE].bytes);
    at = form_bytes_put(at, sluice_v1_Event_id_tag, q->id, q->id_bytes);
    if ((q->seen & BIT(TIMESTAMP)) != 0)
        at = wire_put_fixed64(at, sluice_v1_Event_timestamp_ns_tag, q->number[TIMESTAMP]);
    if ((q->seen & BIT(SYMBOL)) != 0)
        at = form_bytes_put(at, sluice_v1_Event_symbol_tag, q->text[SYMBOL].at,
                            q->text[SYMBOL].bytes);
    if (q->detail != 0) {
        const size_t bytes = (size_t)(detail_put(q, q->written) - q->written);

        *at++ = (uint8_t)(q->detail << 3 | 2);
        at = mempcpy(wire_put_varint(at, bytes), q->written, bytes);
    }
    at = attributes_put(q, at);
    if ((q->seen & BIT(TRACEPARENT)) == 0)
        return (size_t)(at - to);
    if (q->trace_is_decoded)
        return (size_t)(form_bytes_put(at, sluice_v1_Event_traceparent_tag, q->text[TRACEPARENT].at,
                                       q->text[TRACEPARENT].bytes) -
                        to);
    if (text_traceparent(q->text[TRACEPARENT].at, q->text[TRACEPARENT].bytes, trace) < 0)
        return 0;
    return (size_t)(form_bytes_put(at, sluice_v1_Event_traceparent_tag, trace, sizeof trace) - to);
}

size_t quick_json_put(struct quick_json *q, const char *id, size_t id_bytes, uint8_t *to,
                      size_t cap)
{
    struct event_extra extra = { 0 };
    const uint8_t *end;
    size_t bytes;

    q->scaled = q->uuid = false;
    q->trace_is_decoded = true;
    if (!form_choose(q) || !extra_find(q, &extra) || !type_find(q, &extra) ||
        !detail_find(q, extra.is_whole) || !id_find(q, id, id_bytes) ||
        (has(q, TRACEPARENT) && !quick_rare_bytes(q, TRACEPARENT, false, &q->text[TRACEPARENT])))
        return 0;
    if (q->detail == sluice_v1_Event_custom_tag
            ? !body_find(q)
            : !scales_apply(q, PRICE_SCALE, true) || !scales_apply(q, SIZE_SCALE, true))
        return 0;
    if (q->detail == sluice_v1_Event_bar_tag &&
        (q->type != sluice_v1_EventType_BAR || extra.type != NULL || quick_json_bar(q) != NULL))
        return 0;
    if (!has(q, SOURCE) || q->text[SOURCE].bytes == 0)
        q->text[SOURCE] = q->source;
    q->seen |= BIT(SOURCE);
    bytes = quick_json_write(q, to);
    assert(bytes <= cap);
    end = event_extra_put(to + bytes, to + cap, &extra);
    return end != NULL ? (size_t)(end - to) : 0;
}
