/*
 * event_member.c - the members of an event's JSON form, and their values: see event_view.h.
 *
 * The names are those of event.proto in lowerCamelCase. A time has no Ns at its end, as it is a
 * text; a price and a size have their scales in them. Members at their default are left out, if no
 * event can mean that default. So is an empty side of a quote, which protobuf has as price 0 and
 * size 0, and a price or size that a cancel does not give.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/digits.h"
#include "base/protobuf/event_details.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/event_vectors.h"
#include "base/text.h"
#include "base/utf8.h"
#include "event/event_member.h"
#include "event/event_message.h"
#include "event/event_private.h"

#define TOP(field)         .top = sluice_v1_Event_##field##_tag
#define ENRICHMENT(field)  .enrichment = sluice_v1_Enrichment_##field##_tag
#define MEMBER(name, kind) name, sizeof(name) - 1, KIND_##kind
#define DETAIL(ID, name, json, KIND, if_time, turn, bytes, appended, pair, t, q, o, b, c)          \
    { MEMBER(json, KIND), .is_appended = appended, .other = pair, .trade = t,                      \
      .quote = q,         .orderbook = o,          .bar = b,      .custom = c },

/* In the order in which they are printed. */
static const struct member members[] = {
    { MEMBER("type", TYPE), TOP(type) },
    { MEMBER("source", TEXT), TOP(source) },
    { MEMBER("id", ID), TOP(id) },
    { MEMBER("timestamp", TIME), TOP(timestamp_ns) },
    { MEMBER("symbol", TEXT), TOP(symbol) },
    EVENT_DETAILS(DETAIL) /* the last of them is the body */
    { MEMBER("bodyBase64", BODY_BASE64), .custom = sluice_v1_Custom_body_tag },
    { MEMBER("attributes", ATTRIBUTES), TOP(attributes) },
    { MEMBER("traceparent", TRACE), TOP(traceparent) },
    { MEMBER("ingestionId", TEXT), ENRICHMENT(ingestion_id) },
    { MEMBER("receiveTime", TIME), ENRICHMENT(receive_time_ns) },
    { MEMBER("latencyMs", LATENCY), ENRICHMENT(receive_time_ns) },
    { MEMBER("recordTime", TIME), ENRICHMENT(record_time_ns) },
    { MEMBER("session", SESSION), ENRICHMENT(session) },
    { MEMBER("node", COUNT), ENRICHMENT(node) },
    { MEMBER("region", COUNT), ENRICHMENT(region) },
    { MEMBER("idAssigned", FLAG), ENRICHMENT(id_assigned) },
    { MEMBER("risk", SCORE), ENRICHMENT(risk) },
    { MEMBER("extra", EXTRA), TOP(extra) },
    { MEMBER("extraIsWhole", IS_WHOLE), TOP(extra) },
    { MEMBER("envelope", ENVELOPE), TOP(extra) },
    { MEMBER("timestampAssigned", TIME_ASSIGNED), TOP(extra) },
    { MEMBER("rawBase64", RAW_BASE64), TOP(type), .is_appended = true },
    { MEMBER("schemaError", SCHEMA_ERROR), .custom = sluice_v1_Custom_body_tag,
      .is_appended = true },
};

/* By their numbers in event.proto, and ended by NULL. */
static const char *const side[] = { NULL, "buy", "sell", NULL };
static const char *const session[] = {
    NULL, "closed", "pre_market", "regular", "post_market", NULL
};

static_assert(sizeof side / sizeof *side == _sluice_v1_Side_ARRAYSIZE + 1, "each has a name");
static_assert(sizeof session / sizeof *session == _sluice_v1_Session_ARRAYSIZE + 1, "as above");

const char *const event_level_name[3] = { "price", "size", "orders" };

unsigned event_members(void) { return sizeof members / sizeof *members; }

const struct member *event_member_at(unsigned member)
{
    assert(member < event_members());
    return &members[member];
}

bool event_member_has_vector(const struct member *m, bool of_trade)
{
    if (m->top != 0)
        return m->top <= sluice_v1_Event_symbol_tag && m->kind != KIND_RAW_BASE64;
    return of_trade ? m->trade != 0 && !event_is_amendment_tag(m->trade) : m->quote != 0;
}

const char *event_member_name(unsigned member)
{
    assert(member < event_members());
    return members[member].name;
}

int event_member_find(const char *name, size_t bytes)
{
    for (unsigned i = 0; i < event_members(); i++)
        if (members[i].name_bytes == bytes && memcmp(members[i].name, name, bytes) == 0)
            return (int)i;
    return -ENOENT;
}

enum value_kind event_member_kind(unsigned member)
{
    assert(member < event_members());
    switch (members[member].kind) {
    case KIND_PRICE:
    case KIND_SIZE:
    case KIND_COUNT:
    case KIND_LATENCY:
    case KIND_SCORE:
        return VALUE_NUMBER;
    case KIND_FLAG:
    case KIND_IS_WHOLE:
    case KIND_TIME_ASSIGNED:
        return VALUE_TRUE;
    case KIND_LEVELS:
        return VALUE_LIST;
    case KIND_ATTRIBUTES:
    case KIND_EXTRA:
    case KIND_ENVELOPE:
        return VALUE_OBJECT;
    default:
        return VALUE_TEXT;
    }
}

bool event_member_is_time(unsigned member)
{
    assert(member < event_members());
    return members[member].kind == KIND_TIME;
}

const char *const *event_member_words(unsigned member)
{
    assert(member < event_members());
    return members[member].kind == KIND_SIDE      ? side + 1
           : members[member].kind == KIND_SESSION ? session + 1
                                                  : NULL;
}

bool event_member_is_enrichment(unsigned member)
{
    assert(member < event_members());
    return members[member].enrichment != 0;
}

bool event_member_is_extra(unsigned member)
{
    assert(member < event_members());
    return members[member].top == sluice_v1_Event_extra_tag;
}

bool event_member_is_appended(unsigned member)
{
    assert(member < event_members());
    return members[member].is_appended;
}

/* The log takes no event with the detail of another type. */
bool event_member_is_of_type(unsigned member, const char *type)
{
    const struct member *m = &members[member];

    assert(member < event_members());
    if (m->top != 0 || m->enrichment != 0)
        return true;
    return (strcmp(type, "trade") == 0          ? m->trade
            : strcmp(type, "quote") == 0        ? m->quote
            : strcmp(type, "orderbook") == 0    ? m->orderbook
            : strcmp(type, EXTRA_BAR_NAME) == 0 ? m->bar
                                                : m->custom) != 0;
}

/* --- values that are made --------------------------------------------------------------------- */

static struct value none(void) { return (struct value){ .kind = VALUE_NONE }; }

static struct value text(const void *data, size_t bytes)
{
    return (struct value){ VALUE_TEXT, (uint32_t)bytes, data };
}

static struct value word(const char *w) { return w != NULL ? text(w, strlen(w)) : none(); }

/* digits / 10^scale in its shortest form: 187.5, -0.01, 300. */
static struct value decimal(struct event_view *v, bool negative, uint64_t digits, uint64_t scale)
{
    char *end;

    if (digits == 0)
        scale = 0;
    for (; scale > EVENT_SCALE_MAX && digits % 10 == 0; scale--)
        digits /= 10;
    v->made[0] = '-';
    end = digits_put_scaled(v->made + negative, digits,
                            scale > EVENT_SCALE_MAX ? 0 : (unsigned)scale);
    if (scale > EVENT_SCALE_MAX)
        end += snprintf(end, 32, "e-%" PRIu64, scale);
    return (struct value){ VALUE_NUMBER, (uint32_t)(end - v->made), v->made };
}

static struct value number_text(struct event_view *v, struct event_number n)
{
    return decimal(v, n.negative, n.digits, n.scale);
}

static struct event_number price(uint64_t wire, uint64_t scale)
{
    int64_t p = wire_unzigzag(wire);

    return (struct event_number){ p < 0 ? 0 - (uint64_t)p : (uint64_t)p, scale, p < 0 };
}

static struct value time_text(struct event_view *v, uint64_t ns)
{
    if (ns == 0)
        return none();
    if (v->times_in_ms)
        return decimal(v, false, ns / NS_PER_MS, 0);
    static_assert(EVENT_MADE_BYTES_MAX >= TEXT_TIME_BYTES_MAX, "a time fits");
    text_time_put(v->made, ns);
    return text(v->made, TEXT_TIME_BYTES);
}

/* From the event's own time to its arrival; clocks may make that negative. */
static bool latency(const struct event_view *v, uint64_t received_ns, struct event_number *ret)
{
    uint64_t sent_ns = v->top[sluice_v1_Event_timestamp_ns_tag].number;
    bool negative = sent_ns > received_ns;

    if (received_ns == 0 || sent_ns == 0)
        return false;
    *ret = (struct event_number){ negative ? sent_ns - received_ns : received_ns - sent_ns, 6,
                                  negative };
    return true;
}

struct value event_id_value(char made[EVENT_ID_TEXT_MAX], const uint8_t *id, size_t bytes)
{
    static_assert(EVENT_ID_BYTES_MAX == sizeof((sluice_v1_Event *)0)->id.bytes, "as in Event");
    if (text_id_is_readable((const char *)id, bytes))
        return text(id, bytes);
    if (bytes > EVENT_ID_BYTES_MAX)
        return none();
    memcpy(made, "hex:", 4);
    return text(made, 4 + text_hex_put(made + 4, id, bytes));
}

static struct value id(struct event_view *v, const struct event_field *f)
{
    const struct value made = event_id_value(v->made, f->data, f->number);

    v->is_bad |= made.kind == VALUE_NONE;
    return made;
}

/* W3C's text form: 00-<trace id>-<parent id>-<flags>. */
static struct value trace(struct event_view *v, const struct event_field *f)
{
    char *at = v->made;

    if (f->number != TEXT_TRACEPARENT_BYTES)
        return none();
    at = mempcpy(at, "00-", 3);
    at += text_hex_put(at, f->data, 16);
    *at++ = '-';
    at += text_hex_put(at, f->data + 16, 8);
    *at++ = '-';
    at += text_hex_put(at, f->data + 24, 1);
    return text(v->made, (size_t)(at - v->made));
}

static struct value in_base64(struct event_view *v, const uint8_t *data, size_t bytes)
{
    if (text_base64_bytes(bytes) > sizeof v->made) {
        v->is_bad = true;
        return none();
    }
    return text(v->made, text_base64_put(v->made, data, bytes));
}

/* A body is text or not, and has another name then. */
static struct value body(struct event_view *v, const struct event_field *f, bool base64)
{
    if (utf8_valid(f->data, f->number))
        return base64 ? none() : text(f->data, f->number);
    return base64 ? in_base64(v, f->data, f->number) : none();
}

static struct value schema_error(struct event_view *v)
{
    const struct schema *s = event_schema(v);
    const bool had_misfit = v->has_misfit, fits = s == NULL || event_message(v, s).field != NULL;

    v->has_misfit = had_misfit; /* this member has its value */
    return fits ? none() : word(body_sentence(v->made, v->whole.fault, v->whole.field));
}

static bool score(struct event_view *v, const struct event_field *f, struct event_number *ret)
{
    struct event_field in[sluice_v1_Risk_score_tag + 1];

    if (f->data == NULL)
        return false;
    v->is_bad |= !event_fields_read(in, sizeof in / sizeof *in, f->data, f->number);
    *ret = (struct event_number){ .digits = in[sluice_v1_Risk_score_tag].number };
    return true;
}

static struct value type(struct event_view *v, uint64_t number)
{
    static const struct value name[] = {
        [sluice_v1_EventType_TRADE] = { VALUE_TEXT, sizeof "trade" - 1, "trade" },
        [sluice_v1_EventType_QUOTE] = { VALUE_TEXT, sizeof "quote" - 1, "quote" },
        [sluice_v1_EventType_ORDERBOOK] = { VALUE_TEXT, sizeof "orderbook" - 1, "orderbook" },
        [sluice_v1_EventType_BAR] = { VALUE_TEXT, sizeof "bar" - 1, "bar" },
    };
    const char *own = NULL;

    if (number < sizeof name / sizeof *name && name[number].text != NULL)
        return name[number];
    if (number == sluice_v1_EventType_OTHER)
        return event_view_extra(v)->type != NULL ? text(v->extra.type, v->extra.type_bytes)
                                                 : word(EXTRA_OTHER_NAME);
    if (v->type_name != NULL && number <= UINT32_MAX)
        own = v->type_name((unsigned)number);
    if (v->reading != NULL && number >= SETTINGS_CUSTOM_MIN && number < SETTINGS_TYPES)
        own = event_reading_name(v->reading, (uint8_t)number, own);
    const struct schema *s = own == NULL ? schemas_of_type(number) : NULL;

    if (own != NULL || s != NULL)
        return word(own ?: schema_name(s));
    struct value digits = decimal(v, false, number, 0);

    digits.kind = VALUE_TEXT; /* a type is text always */
    return digits;
}

static struct value extra_value(struct event_view *v, enum kind kind)
{
    const struct event_extra *x = event_view_extra(v);

    if (kind == KIND_EXTRA || kind == KIND_ENVELOPE)
        return json_value(kind == KIND_EXTRA ? x->json : x->envelope, v->made);
    if (kind == KIND_IS_WHOLE ? x->is_whole : x->timestamp_assigned)
        return (struct value){ .kind = VALUE_TRUE };
    return none();
}

/* --- a member's value ------------------------------------------------------------------------- */

/* The member's field in the detail with this tag, or 0. */
static inline uint32_t number_in(const struct member *m, uint32_t detail)
{
    return detail == sluice_v1_Event_trade_tag       ? m->trade
           : detail == sluice_v1_Event_quote_tag     ? m->quote
           : detail == sluice_v1_Event_orderbook_tag ? m->orderbook
           : detail == sluice_v1_Event_custom_tag    ? m->custom
           : detail == sluice_v1_Event_bar_tag       ? m->bar
                                                     : 0;
}

uint64_t event_possible_members(const struct event_view *v)
{
    static _Atomic uint64_t known[EVENT_TOP_FIELDS][2]; /* every thread finds the same */
    const bool has_extra = v->top[sluice_v1_Event_extra_tag].data != NULL;
    uint64_t set = known[v->detail][has_extra];

    static_assert(sizeof members / sizeof *members <= 64, "each has a bit");
    if (set != 0)
        return set;
    for (unsigned i = 0; i < event_members(); i++)
        if (event_member_is_extra(i) ? has_extra
                                     : members[i].top != 0 || members[i].enrichment != 0 ||
                                           number_in(&members[i], v->detail) != 0)
            set |= 1ull << i;
    known[v->detail][has_extra] = set;
    return set;
}

/* The fields that the member is among, and its number there; 0: this event has no such member. */
static inline const struct event_field *fields_of(struct event_view *v, const struct member *m,
                                                  uint32_t *ret_number)
{
    if (m->top != 0) {
        *ret_number = m->top;
        return v->top;
    }
    if (m->enrichment != 0) {
        *ret_number = v->top[sluice_v1_Event_enrichment_tag].data != NULL ? m->enrichment : 0;
        return *ret_number != 0 ? event_enrichment(v) : NULL;
    }
    *ret_number = number_in(m, v->detail);
    return *ret_number != 0 ? event_detail(v) : NULL;
}

unsigned event_scale_field(uint32_t detail, bool of_price)
{
    static const uint8_t number[][2] = {
        [sluice_v1_Event_trade_tag] = { sluice_v1_Trade_size_scale_tag,
                                        sluice_v1_Trade_price_scale_tag },
        [sluice_v1_Event_quote_tag] = { sluice_v1_Quote_size_scale_tag,
                                        sluice_v1_Quote_price_scale_tag },
        [sluice_v1_Event_orderbook_tag] = { sluice_v1_OrderBook_size_scale_tag,
                                            sluice_v1_OrderBook_price_scale_tag },
        [sluice_v1_Event_bar_tag] = { sluice_v1_Bar_size_scale_tag, sluice_v1_Bar_price_scale_tag },
    };

    assert(detail <= sluice_v1_Event_bar_tag);
    return number[detail][of_price];
}

static uint64_t scale_of(const struct event_view *v, bool of_price)
{
    assert(v->detail_is_read);
    return v->in[event_scale_field(v->detail, of_price)].number;
}

/* The fields of one detail that a member needs. It has this number there, or 0. */
static uint32_t detail_fields(const struct member *m, uint32_t detail, unsigned number)
{
    uint32_t set = EVENT_DETAIL_BIT(number) | (m->other != 0 ? EVENT_DETAIL_BIT(m->other) : 0);

    if (m->kind == KIND_PRICE || m->kind == KIND_LEVELS)
        set |= EVENT_DETAIL_BIT(event_scale_field(detail, true));
    if (m->kind == KIND_SIZE || m->kind == KIND_LEVELS)
        set |= EVENT_DETAIL_BIT(event_scale_field(detail, false));
    return number != 0 ? set : 0;
}

uint32_t event_member_fields(unsigned member)
{
    const struct member *m = &members[member];

    assert(member < event_members());
    if (m->enrichment != 0)
        return EVENT_ENRICHMENT |
               (m->kind == KIND_LATENCY ? EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag) : 0);
    if (m->top != 0)
        return m->kind == KIND_RAW_BASE64 ? EVENT_ALL_FIELDS : EVENT_TOP_BIT(m->top);
    if (m->custom == sluice_v1_Custom_body_tag)
        return EVENT_BODY_FIELDS;
    return detail_fields(m, sluice_v1_Event_trade_tag, m->trade) |
           detail_fields(m, sluice_v1_Event_quote_tag, m->quote) |
           detail_fields(m, sluice_v1_Event_orderbook_tag, m->orderbook) |
           detail_fields(m, sluice_v1_Event_bar_tag, m->bar) |
           detail_fields(m, sluice_v1_Event_custom_tag, m->custom);
}

bool event_number(struct event_view *v, unsigned member, struct event_number *ret)
{
    const struct member *m = &members[member];
    const struct event_field *fields;
    uint32_t number;
    uint64_t n;

    assert(member < event_members());
    fields = fields_of(v, m, &number);
    if (number == 0)
        return false;
    n = fields[number].number;
    if (n == 0 && (m->kind == KIND_COUNT || (m->other != 0 && fields[m->other].number == 0) ||
                   (m->trade != 0 && fields[sluice_v1_Trade_cancels_tag].data != NULL &&
                    fields[sluice_v1_Trade_cancels_tag].number > 0)))
        return false;
    switch (m->kind) {
    case KIND_PRICE:
        *ret = price(n, scale_of(v, true));
        return true;
    case KIND_SIZE:
        *ret = (struct event_number){ .digits = n, .scale = scale_of(v, false) };
        return true;
    case KIND_LATENCY:
        return latency(v, n, ret);
    case KIND_SCORE:
        return score(v, &fields[number], ret);
    case KIND_IS_WHOLE:
    case KIND_TIME_ASSIGNED:
        *ret = (struct event_number){ .digits = 1 };
        return extra_value(v, m->kind).kind == VALUE_TRUE;
    default:
        assert(m->kind == KIND_COUNT || m->kind == KIND_FLAG);
        *ret = (struct event_number){ .digits = m->kind == KIND_FLAG ? n != 0 : n };
        return true;
    }
}

static struct value number_value(struct event_view *v, unsigned member)
{
    struct event_number n;

    return event_number(v, member, &n) ? number_text(v, n) : none();
}

/* The value of a field that is encoded as bytes. */
static struct value bytes_value(struct event_view *v, enum kind kind, const struct event_field *f)
{
    if (f->data == NULL || f->number == 0)
        return none();
    switch (kind) {
    case KIND_TEXT:
        return text(f->data, f->number);
    case KIND_ID:
        return id(v, f);
    case KIND_TRACE:
        return trace(v, f);
    default:
        return body(v, f, kind == KIND_BODY_BASE64);
    }
}

struct value event_value(struct event_view *v, unsigned member)
{
    const struct member *m = &members[member];
    const struct event_field *fields, *f;
    uint32_t number;

    assert(member < event_members());
    fields = fields_of(v, m, &number);
    if (number == 0)
        return none();
    f = &fields[number];
    switch (m->kind) {
    case KIND_TEXT:
    case KIND_ID:
    case KIND_TRACE:
    case KIND_BODY:
    case KIND_BODY_BASE64:
        return bytes_value(v, m->kind, f);
    case KIND_RAW_BASE64:
        return event_has_own_fields(v) ? in_base64(v, v->event, event_sent_bytes(v)) : none();
    case KIND_SCHEMA_ERROR:
        return schema_error(v);
    case KIND_TYPE:
        return type(v, f->number);
    case KIND_TIME:
        return time_text(v, f->number);
    case KIND_FLAG:
        return (struct value){ .kind = f->number != 0 ? VALUE_TRUE : VALUE_FALSE };
    case KIND_SIDE:
        return word(f->number < _sluice_v1_Side_ARRAYSIZE ? side[f->number] : NULL);
    case KIND_SESSION:
        return word(f->number < _sluice_v1_Session_ARRAYSIZE ? session[f->number] : NULL);
    case KIND_LEVELS:
        return (struct value){ .kind = VALUE_LIST };
    case KIND_ATTRIBUTES:
        return (struct value){ .kind = f->data != NULL ? VALUE_OBJECT : VALUE_NONE };
    case KIND_EXTRA:
    case KIND_ENVELOPE:
    case KIND_IS_WHOLE:
    case KIND_TIME_ASSIGNED:
        return f->data != NULL ? extra_value(v, m->kind) : none();
    default:
        return number_value(v, member);
    }
}

/* --- levels and attributes -------------------------------------------------------------------- */

void event_walk_init(struct event_walk *w, struct event_view *v, unsigned member)
{
    const struct member *m = &members[member];
    const struct event_field *detail = &v->top[v->detail];

    assert(member < event_members() && (m->kind == KIND_LEVELS || m->kind == KIND_ATTRIBUTES));
    if (m->kind == KIND_ATTRIBUTES)
        event_walk_begin(w, v->event, v->event_bytes, m->top);
    else if (v->detail == sluice_v1_Event_orderbook_tag && event_detail(v) != NULL)
        event_walk_begin(w, detail->data, detail->number, m->orderbook);
    else
        event_walk_begin(w, NULL, 0, 0);
}

struct value event_level_value(const struct event_walk *w, struct event_view *v,
                               enum event_level_member member)
{
    uint64_t orders = w->field[sluice_v1_Level_orders_tag].number;

    switch (member) {
    case EVENT_LEVEL_PRICE:
        return number_text(v, price(w->field[sluice_v1_Level_price_tag].number, scale_of(v, true)));
    case EVENT_LEVEL_SIZE:
        return decimal(v, false, w->field[sluice_v1_Level_size_tag].number, scale_of(v, false));
    default:
        return orders != 0 ? decimal(v, false, orders, 0) : none();
    }
}

struct value event_attribute(const struct event_walk *w, struct value *ret_name)
{
    const struct event_field *name = &w->field[sluice_v1_Event_AttributesEntry_key_tag];
    const struct event_field *f = &w->field[sluice_v1_Event_AttributesEntry_value_tag];

    *ret_name = text(name->data != NULL ? (const char *)name->data : "",
                     name->data != NULL ? name->number : 0);
    return text(f->data != NULL ? (const char *)f->data : "", f->data != NULL ? f->number : 0);
}
