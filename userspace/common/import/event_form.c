/*
 * event_form.c - see event_form.h: tables of fields, and one field at a time from text.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/format_rest.h"
#include "base/protobuf/event_clear.h"
#include "base/text.h"
#include "base/utf8.h"
#include "import/event_form_private.h"

/* --- tables --------------------------------------------------------------------------------- */

#define TABLE(lower, message)                                                                      \
    static const struct form_field lower##_fields[] = { message##_FIELDLIST(FORM_ROW, message) };  \
    const struct form_message form_##lower = {                                                     \
        #lower, lower##_fields, sizeof(lower##_fields) / sizeof(lower##_fields[0])                 \
    }

TABLE(trade, sluice_v1_Trade);
TABLE(quote, sluice_v1_Quote);
TABLE(orderbook, sluice_v1_OrderBook);
TABLE(level, sluice_v1_Level);
TABLE(bar, sluice_v1_Bar);
TABLE(custom, sluice_v1_Custom);
TABLE(enrichment, sluice_v1_Enrichment);

#ifndef __CPPCHECK__ /* it does not read the headers that nanopb writes */
#define BIT_OF_TAG(message, at, rule, type, field, tag) | 1u << tag
#define HAS_NO_GAP(lower, message)                                                                 \
    ((1 message##_FIELDLIST(BIT_OF_TAG, )) + 1 ==                                                  \
     2u << sizeof lower##_fields / sizeof(struct form_field))
static_assert(HAS_NO_GAP(trade, sluice_v1_Trade) && HAS_NO_GAP(quote, sluice_v1_Quote) &&
                  HAS_NO_GAP(bar, sluice_v1_Bar) && HAS_NO_GAP(orderbook, sluice_v1_OrderBook) &&
                  HAS_NO_GAP(level, sluice_v1_Level) && HAS_NO_GAP(custom, sluice_v1_Custom) &&
                  HAS_NO_GAP(enrichment, sluice_v1_Enrichment),
              "event_encode.c and quick_decode.c take entry n as field n + 1");
#endif

/* By hand: nanopb's list has the oneof and the map in a form of its own. */
static const struct form_field event_fields[] = {
    // clang-format off
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, UENUM, type, 1)
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, STRING, source, 2)
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, BYTES, id, 3)
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, FIXED64, timestamp_ns, 4)
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, STRING, symbol, 5)
    FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, BYTES, traceparent, 11)
    // clang-format on
};
const struct form_message form_event = { "event", event_fields,
                                         sizeof(event_fields) / sizeof(event_fields[0]) };

/* It is kept in form.length until form_finish(). */
static const struct form_field bar_length = { "length", FORM_STRING, 0, FORM_LENGTH_BYTES_MAX + 1 };

static const char *const type_names[] = { "EVENT_TYPE_UNSPECIFIED", "TRADE", "QUOTE", "ORDERBOOK",
                                          "BAR" };
static const char *const side_names[] = { "SIDE_UNSPECIFIED", "BUY", "SELL" };
static const char *const session_names[] = { "SESSION_UNSPECIFIED", "CLOSED", "PRE_MARKET",
                                             "REGULAR", "POST_MARKET" };

static_assert(sizeof(type_names) / sizeof(type_names[0]) == sluice_v1_EventType_BAR + 1, "");
static_assert(sizeof(side_names) / sizeof(side_names[0]) == _sluice_v1_Side_ARRAYSIZE, "");
static_assert(sizeof(session_names) / sizeof(session_names[0]) == _sluice_v1_Session_ARRAYSIZE, "");

static const char *const *enum_names(const struct form_field *f, unsigned *ret_n)
{
    assert(f->kind == FORM_UENUM);
    if (strcmp(f->name, "type") == 0) {
        *ret_n = sizeof(type_names) / sizeof(type_names[0]);
        return type_names;
    }
    if (strcmp(f->name, "session") == 0) {
        *ret_n = _sluice_v1_Session_ARRAYSIZE;
        return session_names;
    }
    *ret_n = _sluice_v1_Side_ARRAYSIZE; /* a detail has no other enum */
    return side_names;
}

const char *form_enum_name(const struct form_field *f, unsigned value)
{
    unsigned n;
    const char *const *names = enum_names(f, &n);

    if (names == type_names && value == sluice_v1_EventType_OTHER)
        return "OTHER";
    return value < n ? names[value] : NULL;
}

const struct form_message *form_detail(pb_size_t tag)
{
    switch (tag) {
    case sluice_v1_Event_trade_tag:
        return &form_trade;
    case sluice_v1_Event_quote_tag:
        return &form_quote;
    case sluice_v1_Event_orderbook_tag:
        return &form_orderbook;
    case sluice_v1_Event_custom_tag:
        return &form_custom;
    case sluice_v1_Event_bar_tag:
        return &form_bar;
    default:
        return NULL;
    }
}

pb_size_t form_detail_tag(const char *name)
{
    for (pb_size_t tag = sluice_v1_Event_trade_tag; tag <= sluice_v1_Event_custom_tag; tag++)
        if (*form_detail(tag)->name == *name && strcmp(form_detail(tag)->name, name) == 0)
            return tag;
    return strcmp(name, form_bar.name) == 0 ? sluice_v1_Event_bar_tag : 0;
}

pb_size_t form_detail_of_type(unsigned type)
{
    switch (type) {
    case sluice_v1_EventType_TRADE:
        return sluice_v1_Event_trade_tag;
    case sluice_v1_EventType_QUOTE:
        return sluice_v1_Event_quote_tag;
    case sluice_v1_EventType_ORDERBOOK:
        return sluice_v1_Event_orderbook_tag;
    case sluice_v1_EventType_BAR:
        return sluice_v1_Event_bar_tag;
    default:
        return type >= 64 && type <= 127 ? sluice_v1_Event_custom_tag : 0;
    }
}

void form_camel(char ret[FORM_NAME_BYTES_MAX], const char *snake)
{
    size_t n = 0;

    for (; *snake; snake++) {
        bool up = *snake == '_' && snake[1] >= 'a' && snake[1] <= 'z';

        if (up)
            snake++;
        assert(n + 1 < FORM_NAME_BYTES_MAX);
        ret[n++] = up ? (char)(*snake - 'a' + 'A') : *snake;
    }
    ret[n] = '\0';
}

/* Is the name what form_camel() makes of snake? */
static bool is_camel_of(const char *name, const char *snake)
{
    for (; *snake; snake++, name++) {
        bool up = *snake == '_' && snake[1] >= 'a' && snake[1] <= 'z';

        snake += up;
        if (*name != (up ? *snake - 'a' + 'A' : *snake))
            return false;
    }
    return *name == '\0';
}

const struct form_field *form_find(const struct form_message *m, const char *name)
{
    if (m == &form_event && strcmp(name, "timestamp") == 0)
        name = "timestamp_ns";
    if (m == &form_bar && strcmp(name, bar_length.name) == 0)
        return &bar_length;
    for (size_t i = 0; i < m->fields; i++) {
        const char *snake = m->field[i].name;

        if (*snake == *name && (strcmp(snake, name) == 0 || is_camel_of(name, snake)))
            return &m->field[i];
    }
    return NULL;
}

bool form_is_size(const struct form_field *f) { return form_field_is_size(f); }

/* --- one field ------------------------------------------------------------------------------ */

int form_fail_as(struct form *f, enum form_fault_kind kind, const char *member, const char *format,
                 ...)
{
    size_t used = 0;

    f->fault = (struct form_fault){ .kind = kind };
    snprintf(f->fault.member, sizeof f->fault.member, "%s", member);
    if (kind == FORM_FAULT_VALUE)
        used =
            (size_t)snprintf(f->error, sizeof f->error, "%.*s: ", (int)FORM_NAME_BYTES_MAX, member);
    FORMAT_REST(f->error + used, sizeof f->error - used, format);
    return -EINVAL;
}

void form_reset(struct form *f)
{
    event_clear(&f->event);
    f->extra = (struct event_extra){ 0 };
    f->extra_bytes = f->decimals = 0;
    f->price_scale_given = f->size_scale_given = false;
    f->pointed[0][0] = f->pointed[1][0] = f->length[0] = '\0';
    f->printed = f->scaled = f->ambiguous = f->uuid = false;
    f->error[0] = '\0';
}

void *form_detail_begin(struct form *f, pb_size_t tag)
{
    if (f->event.which_detail && f->event.which_detail != tag) {
        form_fail(f, "has both %s and %s", form_detail(f->event.which_detail)->name,
                  form_detail(tag)->name);
        return NULL;
    }
    f->event.which_detail = tag;
    return &f->event.detail;
}

/* Programs that hold all numbers as doubles write 2 as 2.0, and above 2^53 have lost digits. */
static int whole_read(const char *text, size_t bytes, uint64_t *ret)
{
    const char *point = memchr(text, '.', bytes);
    size_t digits = point ? (size_t)(point - text) : bytes;
    int rc = text_uint64(text, digits, ret);

    for (size_t i = digits + 1; i < bytes; i++)
        if (text[i] != '0')
            return -EINVAL;
    return rc == 0 && point && (digits + 1 == bytes || *ret > UINT64_C(1) << 53) ? -EINVAL : rc;
}

static int integer_set(struct form *f, const struct form_field *field, void *at, const char *text,
                       size_t bytes)
{
    uint64_t value, value_max = field->bytes == 4 ? UINT32_MAX : UINT64_MAX;
    int rc = whole_read(text, bytes, &value);

    if (rc < 0 || value > value_max)
        return form_fail_value(f, field->name, "\"%.*s\" is not a whole number in its range",
                               SHOWN(text, bytes));
    if (strcmp(field->name, "price_scale") == 0)
        f->price_scale_given = true;
    if (strcmp(field->name, "size_scale") == 0)
        f->size_scale_given = true;
    if (field->bytes == 4)
        *(uint32_t *)at = (uint32_t)value;
    else
        *(uint64_t *)at = value;
    return 0;
}

/* The number of a type that the users have named, or negative. */
static int own_type(const struct form *f, const char *text, size_t bytes)
{
    char name[FORM_NAME_BYTES_MAX];

    if (bytes == strlen(EXTRA_BAR_NAME) && memcmp(text, EXTRA_BAR_NAME, bytes) == 0)
        return sluice_v1_EventType_BAR;
    if (!f->type_of || bytes >= sizeof(name) || memchr(text, '\0', bytes))
        return -ENOENT;
    memcpy(name, text, bytes);
    name[bytes] = '\0';
    return f->type_of(f->type_arg, name);
}

static bool is_type_number(const char *text, size_t bytes)
{
    uint64_t number;

    return text_uint64(text, bytes, &number) == 0 && number < 128 &&
           form_detail_of_type((unsigned)number) != 0;
}

/* "bar" may be the name of a user's type. With the producer's whole object, it is only a name
 * unless a bar follows: form_finish() decides. */
static int bar_type_set(struct form *f, const char *text, size_t bytes)
{
    const int own = own_type(f, text, bytes);

    if (own < 64 && f->extra.is_whole && form_other_set(f, text, bytes) < 0)
        return -EINVAL;
    f->event.type = own >= 64 ? (sluice_v1_EventType)own : sluice_v1_EventType_BAR;
    return 0;
}

static int enum_set(struct form *f, const struct form_field *field, void *at, const char *text,
                    size_t bytes)
{
    unsigned n;
    const char *const *names = enum_names(field, &n);
    uint64_t value;

    for (unsigned i = 0; i < n; i++)
        if (form_is_word(names[i], text, bytes)) {
            if (names == type_names && i == sluice_v1_EventType_BAR)
                return bar_type_set(f, text, bytes);
            memcpy(at, &i, sizeof(i));
            return 0;
        }
    bool is_type = names == type_names;
    int own = is_type ? own_type(f, text, bytes) : -ENOENT;

    if (own <= 0 && is_type && f->extra.is_whole && !is_type_number(text, bytes))
        return form_other_set(f, text, bytes);
    if (own > 0)
        value = (uint64_t)own;
    else if (text_uint64(text, bytes, &value) < 0 || value > INT32_MAX)
        return form_fail_value(
            f, field->name, "\"%.*s\" is none of its names%s", SHOWN(text, bytes),
            is_type ? " (a type of your own also goes by its number, 64 to 127)" : "");
    unsigned number = (unsigned)value;

    static_assert(sizeof(number) == sizeof(sluice_v1_EventType), "");
    memcpy(at, &number, sizeof(number));
    return 0;
}

static int string_set(struct form *f, const struct form_field *field, char *at, const char *text,
                      size_t bytes)
{
    if (bytes >= field->bytes)
        return form_fail_value(f, field->name, "is %zu bytes long, at most %u fit", bytes,
                               field->bytes - 1);
    if (memchr(text, '\0', bytes) || !utf8_valid(text, bytes))
        return form_fail_value(f, field->name, "is not UTF-8 text");
    memcpy(at, text, bytes);
    at[bytes] = '\0';
    return 0;
}

static bool has_prefix(const char **text, size_t *bytes, const char *prefix)
{
    size_t n = strlen(prefix);

    if (*bytes < n || memcmp(*text, prefix, n) != 0)
        return false;
    *text += n;
    *bytes -= n;
    return true;
}

static int bytes_set(struct form *f, const struct form_field *field, pb_bytes_array_t *at,
                     const char *text, size_t bytes)
{
    size_t max = field->bytes - offsetof(sluice_v1_Event_id_t, bytes);
    bool plain = f->text_ids, hex;
    ssize_t n;

    /* Its dashes make it base64 of the URL's alphabet, so other bytes than the same text in CSV. */
    if (!plain && !f->base64_ids && strcmp(field->name, "id") == 0 && text_is_uuid(text, bytes))
        f->uuid = plain = true;

    if (field->offset == offsetof(sluice_v1_Event, traceparent) &&
        text_traceparent(text, bytes, at->bytes) == 0) {
        at->size = TEXT_TRACEPARENT_BYTES;
        return 0;
    }
    if (field->bytes < sizeof(sluice_v1_Event_id_t)) /* the alignment's rest is not room */
        max = sizeof(((sluice_v1_Event_traceparent_t *)0)->bytes);
    hex = has_prefix(&text, &bytes, "hex:");
    if (hex)
        n = text_hex(text, bytes, at->bytes, max);
    else if (has_prefix(&text, &bytes, "base64:"))
        n = text_base64(text, bytes, at->bytes, max);
    else if (has_prefix(&text, &bytes, "text:") || plain) {
        n = bytes <= max ? (ssize_t)bytes : -EMSGSIZE;
        if (n >= 0)
            memcpy(at->bytes, text, bytes);
    } else
        n = text_base64(text, bytes, at->bytes, max);
    if (n == -EMSGSIZE)
        return form_fail_value(f, field->name, "is longer than %zu bytes", max);
    if (n < 0 && hex)
        return form_fail_value(f, field->name, "\"%.*s\" is not pairs of hexadecimal digits",
                               SHOWN(text, bytes));
    if (n < 0) {
        form_fail_value(f, field->name,
                        "\"%.*s\" is not base64 (text begins with \"text:\", or --text-ids is "
                        "given)",
                        SHOWN(text, bytes));
        f->fault.names_option = true;
        return -EINVAL;
    }
    at->size = (pb_size_t)n;
    return 0;
}

int form_set(struct form *f, const struct form_field *field, void *message, const char *text,
             size_t bytes)
{
    void *at = (uint8_t *)message + field->offset;

    switch (field->kind) {
    case FORM_SINT64:
        return form_number_set(f, field, at, text, bytes);
    case FORM_FIXED64:
        return form_time_set(f, field, at, text, bytes);
    case FORM_UINT64:
        if (form_is_size(field))
            return form_number_set(f, field, at, text, bytes);
        return integer_set(f, field, at, text, bytes);
    case FORM_UINT32:
        return integer_set(f, field, at, text, bytes);
    case FORM_STRING:
        return string_set(f, field, field == &bar_length ? f->length : at, text, bytes);
    case FORM_BYTES:
        return bytes_set(f, field, at, text, bytes);
    case FORM_UENUM:
        return enum_set(f, field, at, text, bytes);
    case FORM_BOOL:
        if (form_is_word("true", text, bytes) || (bytes == 1 && *text == '1'))
            *(bool *)at = true;
        else if (form_is_word("false", text, bytes) || (bytes == 1 && *text == '0'))
            *(bool *)at = false;
        else
            return form_fail_value(f, field->name, "is neither true nor false");
        return 0;
    case FORM_MESSAGE:
        break;
    }
    return form_fail_value(f, field->name, "cannot be one value");
}

int form_body_set(struct form *f, const char *text, size_t bytes)
{
    sluice_v1_Custom *c = &f->event.detail.custom;

    assert(f->event.which_detail == sluice_v1_Event_custom_tag);
    if (bytes > sizeof(c->body.bytes))
        return form_fail_value(f, "body", "is longer than %zu bytes", sizeof(c->body.bytes));
    memcpy(c->body.bytes, text, bytes);
    c->body.size = (pb_size_t)bytes;
    return 0;
}

sluice_v1_Level *form_level_add(struct form *f, pb_size_t side)
{
    sluice_v1_OrderBook *book = &f->event.detail.orderbook;
    pb_size_t *n = side == sluice_v1_OrderBook_bids_tag ? &book->bids_count : &book->asks_count;
    sluice_v1_Level *level = side == sluice_v1_OrderBook_bids_tag ? book->bids : book->asks;

    assert(f->event.which_detail == sluice_v1_Event_orderbook_tag);
    if (*n == sizeof(book->bids) / sizeof(book->bids[0])) {
        form_fail(f, "has more than %u levels on one side", EVENT_LEVELS_MAX);
        return NULL;
    }
    level[*n] = (sluice_v1_Level)sluice_v1_Level_init_zero;
    return &level[(*n)++];
}

int form_attribute_add(struct form *f, const char *key, const char *value)
{
    sluice_v1_Event_AttributesEntry *a = &f->event.attributes[f->event.attributes_count];
    struct form_field k = { "attributes: key", FORM_STRING, 0, sizeof(a->key) };
    struct form_field v = { "attributes: value", FORM_STRING, 0, sizeof(a->value) };

    for (pb_size_t i = 0; i < f->event.attributes_count; i++)
        if (strcmp(f->event.attributes[i].key, key) == 0)
            return form_fail_value(f, "attributes", "\"%s\" is there twice", key);
    if (f->event.attributes_count == sizeof(f->event.attributes) / sizeof(*a))
        return form_fail(f, "has more than 16 attributes");
    if (string_set(f, &k, a->key, key, strlen(key)) < 0 ||
        string_set(f, &v, a->value, value, strlen(value)) < 0)
        return -EINVAL;
    f->event.attributes_count++;
    return 0;
}

/* --- members that Sluice does not know ------------------------------------------------------ */

static const char *extra_keep(struct form *f, const char *text, size_t bytes)
{
    if (bytes > sizeof f->extra_text - f->extra_bytes)
        return NULL;
    f->extra_bytes += (uint32_t)bytes;
    return memcpy(f->extra_text + f->extra_bytes - bytes, text, bytes);
}

int form_json_set(struct form *f, struct json_slice *ret, const char *name, const char *text,
                  size_t bytes)
{
    size_t at;
    const char *fault = json_check(text, bytes, &at);

    if (fault != NULL)
        return form_fail_value(f, name, "%s (at its byte %zu)", fault, at + 1);
    ret->at = extra_keep(f, text, bytes);
    if (ret->at == NULL)
        return form_fail_value(f, name, "it is longer than an event can be");
    ret->end = ret->at + bytes;
    return 0;
}

int form_other_set(struct form *f, const char *name, size_t bytes)
{
    f->event.type = sluice_v1_EventType_OTHER;
    if (bytes == strlen(EXTRA_OTHER_NAME) && memcmp(name, EXTRA_OTHER_NAME, bytes) == 0)
        return 0;
    if (bytes > EXTRA_TYPE_BYTES_MAX || (f->extra.type = extra_keep(f, name, bytes)) == NULL)
        return form_fail_value(f, "type", "is longer than %u bytes", EXTRA_TYPE_BYTES_MAX);
    f->extra.type_bytes = (uint32_t)bytes;
    return 0;
}

/* --- the whole ------------------------------------------------------------------------------ */

static int bar_finish(struct form *f)
{
    sluice_v1_Bar *b = &f->event.detail.bar;

    if (f->length[0] != '\0' && b->length_ns != 0)
        return form_fail(f, "has both length and length_ns");
    if (f->length[0] != '\0' &&
        (b->length_ns = form_length_ns(f->length, strlen(f->length), f->event.timestamp_ns)) == 0)
        return form_fail_value(f, "length", "\"%s\" " FORM_NO_LENGTH, f->length);
    if (b->length_ns == 0)
        return form_fail(f, "is a bar without a length (such as \"length\": \"1m\")");
    return b->high < b->low ? form_fail(f, "is a bar whose high is below its low") : 0;
}

int form_finish(struct form *f)
{
    static const unsigned type_of_detail[] = {
        [sluice_v1_Event_bar_tag] = sluice_v1_EventType_BAR,
        [sluice_v1_Event_trade_tag] = sluice_v1_EventType_TRADE,
        [sluice_v1_Event_quote_tag] = sluice_v1_EventType_QUOTE,
        [sluice_v1_Event_orderbook_tag] = sluice_v1_EventType_ORDERBOOK,
    };

    if (f->event.type == sluice_v1_EventType_BAR && f->extra.type != NULL) {
        if (f->event.which_detail == 0) {
            f->event.type = sluice_v1_EventType_OTHER;
        } else {
            f->extra.type = NULL;
            f->extra.type_bytes = 0;
        }
    }
    if (form_numbers_finish(f) < 0 ||
        (f->event.which_detail == sluice_v1_Event_bar_tag && bar_finish(f) < 0))
        return -EINVAL;
    if (f->event.type == 0)
        f->event.type = type_of_detail[f->event.which_detail];
    if (f->event.type == 0)
        return form_fail_as(f, FORM_FAULT_MISSING, "type", "has no type");
    if (f->event.which_detail == sluice_v1_Event_bar_tag &&
        f->event.type != sluice_v1_EventType_BAR)
        return form_fail(
            f, "has a bar, and another type (the built-in one is also called " EXTRA_BAR_NAME ")");
    if (f->event.which_detail == sluice_v1_Event_trade_tag &&
        f->event.detail.trade.cancels[0] != '\0' && f->event.detail.trade.corrects[0] != '\0')
        return form_fail(f, "both cancels and corrects a trade");
    if (f->extra.json.at == NULL && (f->extra.is_whole || f->extra.envelope.at != NULL))
        return form_fail(f, "has extraIsWhole or an envelope, but no extra");
    return 0;
}
