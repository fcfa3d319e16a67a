/*
 * csv_quick.c - the usual spellings of cells, read without the general checks.
 *
 * It takes only cells for which csv_value_take() would do the same and remember nothing, and leaves
 * all others untouched. tests/fuzz/fuzz_csv.c checks that both give the same events.
 */
#include <string.h>

#include "base/json/json_text.h"
#include "import/csv/csv_value.h"
#include "import/event_form_private.h"
#include "import/undefined.h"

#define DIGITS_MAX 18u

static const char *digits_read(const char *at, uint64_t *value)
{
    uint64_t n = *value;

    for (unsigned digit; (digit = (uint8_t)*at - (unsigned)'0') < 10; at++)
        n = 10 * n + digit;
    *value = n;
    return at;
}

static bool whole_read(const char *text, size_t bytes, uint64_t *ret)
{
    *ret = 0;
    return bytes < 20 && digits_read(text, ret) == text + bytes;
}

/* ASCII without blanks around it, and without a guard for spreadsheets. */
static bool is_plain(const char *text, size_t bytes)
{
    return json_plain_skip(text, text + bytes + CSV_TEXT_SLACK) == text + bytes && *text != ' ' &&
           *text != '\'' && text[bytes - 1] != ' ';
}

static bool text_take(char *to, size_t room, const char *text, size_t bytes)
{
    if (bytes >= room || !is_plain(text, bytes))
        return false;
    memcpy(to, text, bytes + 1);
    return true;
}

static bool id_take(sluice_v1_Event_id_t *id, const char *text, size_t bytes)
{
    if (bytes > sizeof id->bytes || !is_plain(text, bytes) || memchr(text, ':', bytes) != NULL)
        return false;
    memcpy(id->bytes, text, bytes);
    id->size = (pb_size_t)bytes;
    return true;
}

/* The columns of a table have different keys. */
static bool attribute_take(sluice_v1_Event *e, const char *key, const char *text, size_t bytes)
{
    sluice_v1_Event_AttributesEntry *a = &e->attributes[e->attributes_count];

    if (e->attributes_count == sizeof e->attributes / sizeof *a || !utf8_valid(key, strlen(key)) ||
        !text_take(a->value, sizeof a->value, text, bytes))
        return false;
    strcpy(a->key, key);
    e->attributes_count++;
    return true;
}

static bool amount_take(const struct csv_values *v, struct form *f, const struct form_field *field,
                        void *at, const char *text, size_t bytes)
{
    const char mark = v->numbers.on                                 ? v->numbers.mark
                      : v->point_seen && !v->options->decimal_comma ? '.'
                                                                    : '\0';
    const bool is_price = field->kind == FORM_SINT64;
    uint64_t digits = 0;
    const char *point = digits_read(text, &digits), *end = point;

    if (*point == mark && mark != '\0')
        end = digits_read(point + 1, &digits);
    const int scale = end > point ? (int)(end - point) - 1 : 0;

    if (point == text || end != text + bytes || bytes > DIGITS_MAX || v->has_scales ||
        (is_price && v->options->price_decimals != 0) ||
        (f->round.on && scale > f->round.decimals) || undefined_may_be(digits) ||
        f->decimals == FORM_DECIMALS_MAX)
        return false;
    f->decimal[f->decimals++] = (struct form_decimal){ .at = at,
                                                       .name = field->name,
                                                       .digits = digits,
                                                       .scale = scale,
                                                       .price = is_price,
                                                       .point = end > point };
    return true;
}

/* Between 1971 and 2262. */
static bool time_take(const struct csv_values *v, const struct form *f, uint64_t *at,
                      const char *text, size_t bytes)
{
    uint64_t ns;

    if (v->local.date != NULL || v->local.order == DATE_ORDER_SERIAL ||
        !(whole_read(text, bytes, &ns)
              ? f->time_unit == FORM_TIME_NS || form_time_ns(f->time_unit, ns, 0, &ns) == 0
              : text[bytes - 1] == 'Z' && v->local.zone == NULL &&
                    text_time(text, bytes, &ns) == 0) ||
        !form_time_is_usual(ns))
        return false;
    *at = ns;
    return true;
}

/* Returns 1 or 2 for the first or the second word in any letter case, or 0. */
static unsigned word_find(const char *text, size_t bytes, const char *first, const char *second)
{
    const char *word = (*text | 32) == *first ? first : second;

    for (size_t i = 0; i < bytes; i++) {
        if ((text[i] | 32) != word[i])
            return 0;
    }
    return word[bytes] != '\0' ? 0 : word == first ? 1 : 2;
}

static_assert(sluice_v1_EventType_TRADE == 1 && sluice_v1_EventType_QUOTE == 2 &&
                  sluice_v1_Side_BUY == 1 && sluice_v1_Side_SELL == 2,
              "as word_find() returns them");

static bool field_take(const struct csv_values *v, struct form *f, const struct csv_column *c,
                       const struct form_field *field, void *at, const char *text, size_t bytes)
{
    uint64_t whole;
    unsigned word;

    switch (field->kind) {
    case FORM_STRING: /* a bar's length has no place in the message */
        return field->offset != 0 && number_whole_bytes(text, bytes) == bytes &&
               text_take(at, field->bytes, text, bytes);
    case FORM_BYTES:
        return at == &f->event.id && id_take(at, text, bytes);
    case FORM_FIXED64:
        return time_take(v, f, at, text, bytes);
    case FORM_SINT64:
    case FORM_UINT64:
        if (field->kind == FORM_SINT64 || c->is_size)
            return amount_take(v, f, field, at, text, bytes);
        return whole_read(text, bytes, &whole) && memcpy(at, &whole, sizeof whole) != NULL;
    case FORM_UENUM:
        word = c->event != NULL                 ? word_find(text, bytes, "trade", "quote")
               : c->words == CSV_SIDE           ? word_find(text, bytes, "buy", "sell")
               : c->words == CSV_BUYER_IS_MAKER ? word_find(text, bytes, "false", "true")
                                                : 0;
        return word != 0 && memcpy(at, &word, sizeof word) != NULL;
    default:
        return false;
    }
}

bool csv_quick_take(const struct csv_values *v, struct form *f, const struct csv_column *c,
                    const char *text, size_t bytes)
{
    sluice_v1_Event *e = &f->event;
    const struct form_field *field = c->event;
    pb_size_t tag = e->which_detail;

    if (field != NULL)
        return field_take(v, f, c, field, (char *)e + field->offset, text, bytes);
    if (c->key != NULL)
        return attribute_take(e, c->key, text, bytes);
    tag = tag != 0 ? tag : form_detail_of_type((unsigned)e->type);
    if (tag == 0 || tag == sluice_v1_Event_custom_tag ||
        (field = c->detail[tag - sluice_v1_Event_trade_tag]) == NULL ||
        !field_take(v, f, c, field, (char *)&e->detail + field->offset, text, bytes))
        return false;
    e->which_detail = tag;
    return true;
}
