/*
 * mapper_value.c - reads one value as a field of an event: exactly, or not at all.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/decimal.h"
#include "import/csv/csv_value.h"
#include "import/csv/number_style.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"
#include "import/undefined.h"

/* Nobody reads the sentence about a value that is left out. */
int mapper_misfit(const struct field_value *r, const char *why)
{
    if (r->f->optional && r->x->mapping != NULL)
        return -EINVAL;
    return mapper_refuse(r->x, r->member, "\"%.*s\" %s", SHOWN(r->v.at, r->v.bytes), why);
}

static bool is_word(struct text v, const char *word) { return form_is_word(word, v.at, v.bytes); }

static struct text whole_text(const struct field_value *r)
{
    const bool is_lenient = r->x->mapping != NULL && r->x->mapping->is_extended;

    return is_lenient ? (struct text){ r->v.at, (uint32_t)number_whole_bytes(r->v.at, r->v.bytes) }
                      : r->v;
}

/* Reads a symbol or a trade's id as the reader of tables does, if a plan may have made the
 * mapping. */
static struct text code_read(const struct field_value *r)
{
    const struct mapping_context *c = r->x->context;
    struct text v = r->v;

    if (c == NULL || c->table == NULL ||
        (!c->is_planned && (!r->x->mapping->has_content_ids || r->x->mapping->recognise != NULL)))
        return r->f->member == TRADE_ID ? whole_text(r) : v;
    for (; c->is_planned && v.bytes > 0 && v.at[0] == ' '; v.bytes--)
        v.at++;
    while (c->is_planned && v.bytes > 0 && v.at[v.bytes - 1] == ' ')
        v.bytes--;
    v.bytes = (uint32_t)csv_code_unwrap(&v.at, v.bytes);
    if (r->f->member == SYMBOL || !c->table->keeps_id_points)
        v.bytes = (uint32_t)number_whole_bytes(v.at, v.bytes);
    return v;
}

static int text_read(const struct field_value *r, struct text *ret)
{
    uint8_t trace[TEXT_TRACEPARENT_BYTES];

    if (r->v.bytes > r->f->bytes_max)
        return mapper_refuse(r->x, r->member, "has %u bytes, and the field %s takes at most %u",
                             r->v.bytes, r->f->name, r->f->bytes_max);
    if (r->f->member != BODY && memchr(r->v.at, '\0', r->v.bytes) != NULL)
        return mapper_misfit(r, "goes on with a NUL");
    if (r->f->member == TRACEPARENT && text_traceparent(r->v.at, r->v.bytes, trace) < 0)
        return mapper_misfit(r, "is not a W3C traceparent");
    *ret = (BIT(r->f->member) & (BIT(SYMBOL) | BIT(TRADE_ID) | BIT(CANCELS) | BIT(CORRECTS))) != 0
               ? code_read(r)
               : r->v;
    return 1;
}

/* At most 18 digits, with a point or without: nearly all numbers. */
static bool plain_decimal_read(struct text v, struct text_decimal *ret)
{
    uint32_t point = 0;

    *ret = (struct text_decimal){ 0 };
    for (uint32_t i = 0; i < v.bytes; i++) {
        if (v.at[i] >= '0' && v.at[i] <= '9')
            ret->digits = 10 * ret->digits + (uint64_t)(v.at[i] - '0');
        else if (v.at[i] == '.' && point == 0 && i > 0 && i + 1 < v.bytes)
            point = i + 1;
        else
            return false;
    }
    ret->scale = point > 0 ? (int)(v.bytes - point) : 0;
    return v.bytes <= 18;
}

/* Only a side of a quote, or a level that may lack, can be empty. */
static int undefined_read(const struct field_value *r)
{
    const uint64_t bit = BIT(r->f->member), seen = r->x->draft->event.seen;

    if (r->f->may_lack || (bit & (BIT(BID_PRICE) | BIT(ASK_PRICE) | BIT(VWAP))) != 0 ||
        ((bit & (BIT(BID_SIZE) | BIT(ASK_SIZE))) != 0 && (seen & bit >> 1) == 0))
        return 0;
    return mapper_misfit(r, "stands for no number");
}

/* Reads a number with the decimals that the mapping wants, or with as many as fit. */
static int written_read(const struct field_value *r, struct text_decimal *ret, bool *ret_rounded)
{
    const bool may_round = r->x->mapping != NULL && r->x->mapping->rounds;
    int decimals = r->f->round, e = text_decimal_round(r->v.at, r->v.bytes, decimals, ret);

    while (may_round && decimals != 0 && (e == -ERANGE || (e == 0 && ret->digits > INT64_MAX))) {
        decimals = decimals == TEXT_EXACT ? (int)DECIMAL_SCALE_MAX : decimals - 1;
        e = text_decimal_round(r->v.at, r->v.bytes, decimals, ret);
    }
    r->x->draft->is_rounded |= decimals != r->f->round;
    *ret_rounded = decimals != TEXT_EXACT;
    return e;
}

/* Refuses a value that shows that the numbers of the whole input have another unit. */
static int unit_refuse(const struct field_value *r, const char *why)
{
    mapper_refuse(r->x, r->member, "\"%.*s\" %s", SHOWN(r->v.at, r->v.bytes), why);
    r->x->mismatch = r->x->fault;
    return -EINVAL;
}

/* Programs write a whole number as 31.0, but only a price as 31.00. */
static bool has_decimals_below(const struct text_decimal *d, uint64_t limit)
{
    return d->digits != 0 && (d->scale > 1 || (d->scale == 1 && d->digits % 10 != 0)) &&
           (d->scale > (int)DECIMAL_SCALE_MAX ||
            d->digits / decimal_power((unsigned)d->scale) < limit);
}

/* How a price without a point was read. */
enum { WHOLE_AS_WRITTEN = 1, WHOLE_AS_UNITS = 2, WHOLE_NEARLY_ZERO = 4 };

/* Checks that a vendor's file does not contradict the way in which its whole prices were read. Its
 * format can tell a count of units from a price that has lost its point only by guessing. */
static int wholes_check(const struct field_value *r, const struct text_decimal *d)
{
    const struct mapping_field *f = r->f;
    const unsigned both = WHOLE_AS_WRITTEN | WHOLE_AS_UNITS;
    struct mapper *x = r->x;

    if (d->scale > 0 && f->unit_if_whole && memchr(r->v.at, '.', r->v.bytes) == NULL &&
        memchr(r->v.at + 1, '-', r->v.bytes - 1) != NULL)
        return mapper_misfit(r, "has an exponent, so it is not clear which unit it has");
    if (d->scale > 0)
        return (x->wholes_seen & WHOLE_NEARLY_ZERO) == 0
                   ? 0
                   : unit_refuse(r, "has a point, and a price before it has none and would be "
                                    "nearly 0: send the file as the vendor wrote it");
    x->wholes_seen |= f->unit_if_whole ? WHOLE_AS_UNITS : f->unit == 0 ? WHOLE_AS_WRITTEN : 0;
    if (f->unit_if_whole && f->unit > 3 && d->digits < decimal_power((unsigned)f->unit - 3)) {
        x->wholes_seen |= WHOLE_NEARLY_ZERO;
        /* Real prices that are so small, as of options on the yen, are round numbers of units. */
        x->draft->notices |= d->digits % 100 != 0 ? CSV_NOTICE_NEARLY_ZERO : 0;
    }
    return (x->wholes_seen & both) != both || x->pointed_seen
               ? 0
               : unit_refuse(r, "and a price before it would be read in different units: send a "
                                "file whose prices have a point, or whose times are numbers");
}

/* Refuses a number that fails `whole_below`, and names the folders in which the mapping takes
 * it. */
static int fraction_refuse(const struct field_value *r)
{
    const struct mapping *m = r->x->mapping;
    char why[300] = "has decimals, and this format would rescale it as a count of small units. If "
                    "it is a plain number, send the file as a plain table";
    const size_t used = strlen(why);

    for (const struct mapping_case *k = m->kase; k < &m->kase[m->cases]; k++) {
        for (uint32_t i = 1; k->path.at != k->path.end && i < k->fields; i++) {
            if (k->field[i]->member != r->f->member ||
                k->field[i]->whole_below >= r->f->whole_below)
                continue;
            snprintf(why + used, sizeof why - used,
                     "; if it is such a count, send it from its vendor's folders, %.60s",
                     k->path.at->written.at);
        }
    }
    return unit_refuse(r, why);
}

/* The checks of a mapping that can find an input to be of another format. */
static int unit_check(const struct field_value *r, const struct text_decimal *d, bool is_price)
{
    r->x->counts_seen += r->f->whole_below != 0 && d->digits != 0;
    if (r->f->whole_below != 0 && has_decimals_below(d, r->f->whole_below))
        return fraction_refuse(r);
    /* Outside the vendor's folders, a first price below 1,000 units may be a whole plain price. */
    if (is_price && r->x->counts_seen == 1 && r->f->whole_below > 1000 && d->scale == 0 &&
        d->digits > 0 && d->digits < 1000)
        r->x->draft->notices |= CSV_NOTICE_NEARLY_ZERO;
    return is_price && d->digits != 0 && r->x->mapping->recognise != NULL ? wholes_check(r, d) : 0;
}

const char *mapper_round_advice(const struct mapper *x)
{
    if (x->mapping == NULL || x->mapping->rounds)
        return "";
    return x->context->is_planned ? FORM_ROUND_ADVICE
                                  : "; a mapping with precision: round takes decimals away";
}

static int digits_refuse(const struct field_value *r)
{
    struct text_decimal whole;
    const bool rounding_helps = text_decimal_round(r->v.at, r->v.bytes, 0, &whole) == 0;
    char why[128];

    snprintf(why, sizeof why, "is not a number of at most 18 decimals and 19 digits%s",
             rounding_helps ? mapper_round_advice(r->x) : "");
    return mapper_misfit(r, why);
}

static bool lacks_signed_sizes(const struct field_value *r)
{
    const struct mapping_context *c = r->x->context;

    return c != NULL && c->is_planned && !c->table->signed_sizes && r->f->member == SIZE &&
           r->x->draft->event.type == sluice_v1_EventType_TRADE;
}

static int decimal_read(const struct field_value *r, struct decimal *ret)
{
    const struct mapping_field *f = r->f;
    const bool is_price = (BIT(f->member) & PRICES) != 0;
    struct text_decimal d, exact;
    const bool is_plain = f->round == TEXT_EXACT && plain_decimal_read(r->v, &d);
    bool rounded = false, is_value;

    if ((!is_plain || d.digits > 99999) && is_undefined(r->v.at, r->v.bytes))
        return undefined_read(r);
    if (!is_plain && written_read(r, &d, &rounded) < 0)
        return digits_refuse(r);
    if (is_price && d.digits == 0 && rounded &&
        (text_decimal_round(r->v.at, r->v.bytes, TEXT_EXACT, &exact) < 0 || exact.digits != 0))
        return mapper_misfit(r, "would be rounded to 0");
    is_value = f->unit_if_whole && memchr(r->v.at, '.', r->v.bytes) != NULL;
    if (is_value && !is_plain &&
        (memchr(r->v.at, 'e', r->v.bytes) || memchr(r->v.at, 'E', r->v.bytes)))
        return mapper_misfit(r, "has an exponent, so it is not clear which unit it has");
    r->x->pointed_seen |= is_value;
    /* A spreadsheet saves 31.000000000 as 31. */
    if (f->unit_if_whole && !is_value && r->x->pointed_seen && d.digits > 0 && f->unit > 3 &&
        d.digits < decimal_power((unsigned)f->unit - 3))
        return mapper_misfit(
            r, "has no point, unlike the numbers above it, and is nearly 0 in whole_unit");
    if (r->x->mapping != NULL && r->x->mapping->can_refuse_input && unit_check(r, &d, is_price) < 0)
        return -EINVAL;
    /* Zeros at the end would take the room that the numbers beside this one need. */
    for (d.scale += is_value ? 0 : f->unit; d.scale > 9 && d.digits % 10 == 0; d.scale--)
        d.digits /= 10;
    for (; d.scale < 0 && d.digits <= INT64_MAX / 10; d.scale++)
        d.digits *= 10;
    if (d.scale < 0 || d.scale > (int)DECIMAL_SCALE_MAX || d.digits > INT64_MAX)
        return mapper_misfit(r, "is too large, or has more than 18 decimals");
    if (d.negative && d.digits != 0 && !is_price)
        return mapper_misfit(r, lacks_signed_sizes(r) ? "is negative" TABLE_SIGN_ADVICE
                                                      : "is negative");
    *ret = (struct decimal){ d.digits, (uint8_t)d.scale, d.negative && d.digits != 0, false };
    r->x->draft->may_not_fit |= d.scale > 9 || d.digits > INT64_MAX / 1000000000;
    return 1;
}

/* For anybody's objects: a number like 1,234.50 shows its own style, and 1,234 does not. */
static int styled_read(const struct field_value *r, struct decimal *ret)
{
    char text[NUMBER_BYTES_MAX];
    struct number_style style = { .on = true };
    const int bytes = r->v.bytes <= sizeof text && memchr(r->v.at, ',', r->v.bytes) != NULL
                          ? number_respell(&style, r->v.at, r->v.bytes, text)
                          : -EINVAL;

    if (bytes < 0)
        return -EINVAL;
    return decimal_read(&(struct field_value){ r->x, r->f, r->member, { text, (uint32_t)bytes } },
                        ret);
}

/* The number as the mapping or the user says that it is spelled. */
static int number_read(const struct field_value *r, struct decimal *ret)
{
    const struct mapping_context *c = r->x->context; /* NULL while constants are tried */
    char text[64 + 2], *comma;
    struct field_value respelled = { r->x, r->f, r->member, { text, r->v.bytes } };
    int bytes;

    if (c == NULL || (c->numbers == NULL && !r->x->mapping->has_decimal_comma) ||
        r->v.at == r->f->fallback.at || r->f->values.at != NULL || r->v.bytes + 2 > sizeof text) {
        const int rc = decimal_read(r, ret);

        return rc < 0 && c != NULL && r->x->mapping->stores_invalid ? styled_read(r, ret) : rc;
    }
    if (r->x->mapping->has_decimal_comma) {
        if (memchr(r->v.at, '.', r->v.bytes) != NULL)
            return mapper_misfit(r,
                                 "has a point, and the mapping says that decimals follow a comma");
        if ((comma = memchr(memcpy(text, r->v.at, r->v.bytes), ',', r->v.bytes)) != NULL)
            *comma = '.';
    } else if ((bytes = ((BIT(r->f->member) & PRICES) == 0 ? number_respell_size : number_respell)(
                    c->numbers, r->v.at, r->v.bytes, text)) >= 0) {
        respelled.v.bytes = (uint32_t)bytes;
        if (respelled.v.bytes < r->v.bytes && (BIT(r->f->member) & PRICES) != 0)
            r->x->draft->notices |=
                number_price_note(c->numbers, r->v.at, r->v.bytes) ? CSV_NOTICE_32NDS : 0;
    } else {
        return mapper_misfit(r, "is ambiguous, or not spelled like the other numbers of the file; "
                                "--thousands , or --decimal-comma says what a comma is");
    }
    return decimal_read(&respelled, ret);
}

/* Half to even. Returns whether its value has changed. */
static bool decimal_round(struct decimal *d, unsigned scale)
{
    uint64_t divisor = 1, rest;

    for (; d->scale > scale; d->scale--)
        divisor *= 10;
    rest = d->digits % divisor;
    d->digits /= divisor;
    d->digits += 2 * rest + (d->digits & 1) > divisor;
    return rest != 0;
}

bool mapper_decimals_fit(struct draft *d, bool are_prices)
{
    struct decimal *all[QUICK_DECIMALS_MAX];
    const unsigned n = quick_json_decimals(&d->event, are_prices, all);
    unsigned scale = DECIMAL_SCALE_MAX;

    for (unsigned i = 0; i < n; i++) {
        unsigned most = all[i]->scale;

        for (uint64_t v = all[i]->digits; most < scale && v <= INT64_MAX / 10; v *= 10)
            most++;
        scale = most < scale ? most : scale;
    }
    for (unsigned i = 0; i < n; i++) {
        const bool was_zero = all[i]->digits == 0;

        d->is_rounded |= decimal_round(all[i], scale);
        if (are_prices && !was_zero && all[i]->digits == 0)
            return false;
    }
    return true;
}

static int whole_read(const struct field_value *r, uint64_t *ret)
{
    if (text_uint64(r->v.at, whole_text(r).bytes, ret) < 0 ||
        (r->f->member == ORDERS && *ret > UINT32_MAX) ||
        ((r->f->member == TRADES || r->f->member == LENGTH_NS) && *ret > INT64_MAX))
        return mapper_misfit(r, "is not a whole number in the field's range");
    return 1;
}

static int aggressor_read(const struct field_value *r, uint64_t *ret)
{
    *ret = is_word(r->v, "buy")    ? sluice_v1_Side_BUY
           : is_word(r->v, "sell") ? sluice_v1_Side_SELL
                                   : 0;
    return *ret != 0 ? 1 : mapper_misfit(r, "is neither buy nor sell");
}

static int side_read(const struct field_value *r, bool *ret_is_ask)
{
    static const char *const sides[] = { "bid", "ask", "buy",  "sell", "b",   "a",
                                         "b",   "s",   "bids", "asks", "bid", "offer" };

    for (size_t i = 0; i < COUNT(sides); i++) {
        *ret_is_ask = i % 2 != 0;
        if (is_word(r->v, sides[i]))
            return 1;
    }
    return mapper_misfit(r, "is neither bid nor ask");
}

static int attribute_add(const struct field_value *r)
{
    struct quick_json *q = &r->x->draft->event;
    struct text *a = q->attribute[q->attributes];

    if (text_read(r, &a[1]) < 0)
        return -EINVAL;
    a[0] = (struct text){ r->f->name, (uint32_t)strlen(r->f->name) };
    q->attributes++;
    return 1;
}

static int field_read(const struct field_value *r)
{
    struct quick_json *q = &r->x->draft->event;
    const unsigned m = r->f->member;

    switch ((enum kind)quick_kind[m]) {
    case DECIMAL:
        return number_read(r, &q->decimal[m]);
    case WHOLE:
        return whole_read(r, &q->number[m]);
    case TIME:
        return mapper_time_read(r, &q->number[m]);
    case SIDE:
        return aggressor_read(r, &q->number[m]);
    case SWITCH:
        q->number[m] = is_word(r->v, "true") || is_word(r->v, "1");
        return q->number[m] != 0 || is_word(r->v, "false") || is_word(r->v, "0")
                   ? 1
                   : mapper_misfit(r, "is neither true nor false");
    default:
        return m == ATTRIBUTES ? attribute_add(r) : text_read(r, &q->text[m]);
    }
}

int mapper_value_set(struct mapper *x, const struct mapping_field *f, const char *member,
                     struct text value, struct book_level *level)
{
    const struct field_value r = { x, f, member, value };
    struct quick_json *q = &x->draft->event;
    uint64_t orders = 0;
    int rc;

    if (level == NULL) {
        const bool is_ns = f->member == LENGTH && (f->is_end || f->unit != MAPPING_UNIT_UNSAID);

        rc = is_ns ? mapper_length_read(&r, &q->number[LENGTH_NS]) : field_read(&r);
        q->seen |= rc > 0 ? BIT(is_ns ? LENGTH_NS : f->member) : 0;
        return rc;
    }
    if (f->member == AGGRESSOR)
        return side_read(&r, &level->is_ask);
    if (f->member != ORDERS)
        return number_read(&r, f->member == PRICE ? &level->level.price : &level->level.size);
    rc = whole_read(&r, &orders);
    level->level.orders = rc > 0 ? (uint32_t)orders : 0;
    return rc;
}
