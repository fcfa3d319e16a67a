/*
 * mapping_value.c - reads one value as a field of an event: exactly, or not at all.
 */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/clock.h"
#include "base/decimal.h"
#include "import/event_form_private.h"
#include "import/mapping/mapping_private.h"
#include "import/undefined.h"

/* A number in a wrong unit is a time in 1970, or after 2262. */
#define YEAR_1971_NS 31536000000000000u
#define YEAR_1980_NS 315532800000000000u
#define YEAR_2100_NS 4102444800000000000u

/* A value on its way into a field. */
struct reading {
    struct mapper *x;
    const struct mapping_field *f;
    const char *member;
    struct text v;
};

int mapper_refuse(struct mapper *x, const char *member, const char *format, ...)
{
    struct mapping_fault *fault = x->fault;
    va_list args;
    int n = 0;

    snprintf(fault->member, sizeof fault->member, "%s", member);
    if (member[0] != '\0')
        n = snprintf(fault->sentence, sizeof fault->sentence, "%s: ", fault->member);
    va_start(args, format);
    vsnprintf(fault->sentence + n, sizeof fault->sentence - (size_t)n, format, args);
    va_end(args);
    utf8_make_plain(fault->member);
    utf8_make_plain(fault->sentence);
    return -EINVAL;
}

/* Nobody reads the sentence about a value that is left out. */
static int misfit(const struct reading *r, const char *why)
{
    if (r->f->optional && r->x->mapping != NULL)
        return -EINVAL;
    return mapper_refuse(r->x, r->member, "\"%.*s\" %s", SHOWN(r->v.at, r->v.bytes), why);
}

static bool is_word(struct text v, const char *word)
{
    return v.bytes == strlen(word) && strncasecmp(v.at, word, v.bytes) == 0;
}

static int text_read(const struct reading *r, struct text *ret)
{
    uint8_t trace[TEXT_TRACEPARENT_BYTES];

    if (r->v.bytes > r->f->bytes_max)
        return mapper_refuse(r->x, r->member, "has %u bytes, and the field %s takes at most %u",
                             r->v.bytes, r->f->name, r->f->bytes_max);
    if (r->f->member != BODY && memchr(r->v.at, '\0', r->v.bytes) != NULL)
        return misfit(r, "goes on with a NUL");
    if (r->f->member == TRACEPARENT && text_traceparent(r->v.at, r->v.bytes, trace) < 0)
        return misfit(r, "is not a W3C traceparent");
    *ret = r->v;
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

/* Only a side of a quote may be empty. */
static int undefined_read(const struct reading *r)
{
    const uint64_t bit = BIT(r->f->member), seen = r->x->event.seen;

    if ((bit & (BIT(BID_PRICE) | BIT(ASK_PRICE))) != 0 ||
        ((bit & (BIT(BID_SIZE) | BIT(ASK_SIZE))) != 0 && (seen & bit >> 1) == 0))
        return 0;
    return misfit(r, "stands for no number");
}

/* Reads a number with the decimals that the mapping wants, or with as many as fit. */
static int written_read(const struct reading *r, struct text_decimal *ret, bool *ret_rounded)
{
    const bool may_round = r->x->mapping != NULL && r->x->mapping->rounds;
    int decimals = r->f->round, e = text_decimal_round(r->v.at, r->v.bytes, decimals, ret);

    while (may_round && decimals != 0 && (e == -ERANGE || (e == 0 && ret->digits > INT64_MAX))) {
        decimals = decimals == TEXT_EXACT ? (int)DECIMAL_SCALE_MAX : decimals - 1;
        e = text_decimal_round(r->v.at, r->v.bytes, decimals, ret);
    }
    *ret_rounded = decimals != TEXT_EXACT;
    return e;
}

static int decimal_read(const struct reading *r, struct decimal *ret)
{
    const struct mapping_field *f = r->f;
    const bool is_price = (BIT(f->member) & PRICES) != 0;
    struct text_decimal d, exact;
    const bool is_plain = f->round == TEXT_EXACT && plain_decimal_read(r->v, &d);
    bool rounded = false;

    if ((!is_plain || d.digits > 99999) && is_undefined(r->v.at, r->v.bytes))
        return undefined_read(r);
    if (!is_plain && written_read(r, &d, &rounded) < 0)
        return misfit(r, "is not a number of at most 18 decimals and 19 digits");
    if (is_price && d.digits == 0 && rounded &&
        (text_decimal_round(r->v.at, r->v.bytes, TEXT_EXACT, &exact) < 0 || exact.digits != 0))
        return misfit(r, "would be rounded to 0");
    /* Zeros at the end would take the room that the numbers beside this one need. */
    for (d.scale += f->unit; d.scale > 9 && d.digits % 10 == 0; d.scale--)
        d.digits /= 10;
    for (; d.scale < 0 && d.digits <= INT64_MAX / 10; d.scale++)
        d.digits *= 10;
    if (d.scale < 0 || d.scale > (int)DECIMAL_SCALE_MAX || d.digits > INT64_MAX)
        return misfit(r, "is too large, or has more than 18 decimals");
    if (d.negative && d.digits != 0 && !is_price)
        return misfit(r, "is negative");
    *ret = (struct decimal){ d.digits, (uint8_t)d.scale, d.negative && d.digits != 0, false };
    r->x->may_not_fit |= d.scale > 9 || d.digits > INT64_MAX / 1000000000;
    return 1;
}

/* Half to even. */
static void decimal_round(struct decimal *d, unsigned scale)
{
    uint64_t divisor = 1, rest;

    for (; d->scale > scale; d->scale--)
        divisor *= 10;
    rest = d->digits % divisor;
    d->digits /= divisor;
    d->digits += 2 * rest + (d->digits & 1) > divisor;
}

bool mapper_decimals_fit(struct mapper *x, bool are_prices)
{
    struct decimal *all[QUICK_DECIMALS_MAX];
    const unsigned n = quick_json_decimals(&x->event, are_prices, all);
    unsigned scale = DECIMAL_SCALE_MAX;

    for (unsigned i = 0; i < n; i++) {
        unsigned most = all[i]->scale;

        for (uint64_t v = all[i]->digits; most < scale && v <= INT64_MAX / 10; v *= 10)
            most++;
        scale = most < scale ? most : scale;
    }
    for (unsigned i = 0; i < n; i++) {
        const bool was_zero = all[i]->digits == 0;

        decimal_round(all[i], scale);
        if (are_prices && !was_zero && all[i]->digits == 0)
            return false;
    }
    return true;
}

static int whole_read(const struct reading *r, uint64_t *ret)
{
    if (text_uint64(r->v.at, r->v.bytes, ret) < 0 || (r->f->member == ORDERS && *ret > UINT32_MAX))
        return misfit(r, "is not a whole number in the field's range");
    return 1;
}

static int number_time_read(const struct reading *r, const struct text_decimal *d, uint64_t *ret)
{
    const int unit = r->f->unit;

    if (unit == MAPPING_UNIT_UNSAID)
        return misfit(r, "is a number, and the mapping gives no unit for it (s, ms, us or ns)");
    if (unit != MAPPING_UNIT_AUTO)
        return form_time_ns((enum form_time_unit)unit, d->digits, d->scale, ret) == 0 &&
                       *ret >= YEAR_1971_NS && *ret < INT64_MAX
                   ? 1
                   : misfit(r, "is no time between 1971 and 2262 in the mapping's unit");
    for (enum form_time_unit u = FORM_TIME_NS; u <= FORM_TIME_S; u++) {
        if (form_time_ns(u, d->digits, d->scale, ret) == 0 && *ret >= YEAR_1980_NS &&
            *ret < YEAR_2100_NS)
            return 1;
    }
    return misfit(r, "is no time between 1980 and 2100 in any unit");
}

static int time_read(const struct reading *r, uint64_t *ret)
{
    char utc[TEXT_TIME_BYTES_MAX];
    struct text_decimal d = { 0 };
    int local;

    if (text_uint64(r->v.at, r->v.bytes, &d.digits) == 0 && d.digits > 0 && d.digits < INT64_MAX)
        return number_time_read(r, &d, ret);
    if (text_time(r->v.at, r->v.bytes, ret) == 0)
        return *ret != 0 && *ret / NS_PER_S != INT64_MAX / NS_PER_S;
    local = local_time_read(&r->f->local, r->v.at, r->v.bytes, utc);
    if (local < 0)
        return misfit(r, "is in an hour that clocks there show twice or never");
    if (local > 0 && text_time(utc, strlen(utc), ret) == 0)
        return 1;
    if (is_undefined_time(r->v.at, r->v.bytes))
        return 0;
    /* An exponent is how spreadsheets write a number of which they have dropped the end. */
    if (text_decimal_round(r->v.at, r->v.bytes, TEXT_EXACT, &d) < 0 || d.negative ||
        memchr(r->v.at, 'e', r->v.bytes) != NULL || memchr(r->v.at, 'E', r->v.bytes) != NULL)
        return misfit(r, "is not a time: RFC 3339, a number, or a local time with the mapping's "
                         "zone and date_order");
    return d.digits == 0 ? 0 : number_time_read(r, &d, ret);
}

/* One of two words, as 1 or 2. */
static int choice_read(const struct reading *r, const char *one, const char *two, const char *why,
                       uint64_t *ret)
{
    *ret = is_word(r->v, one) ? 1 : is_word(r->v, two) ? 2 : 0;
    return *ret != 0 ? 1 : misfit(r, why);
}

static int attribute_add(const struct reading *r)
{
    struct quick_json *q = &r->x->event;
    struct text *a = q->attribute[q->attributes];

    if (text_read(r, &a[1]) < 0)
        return -EINVAL;
    a[0] = (struct text){ r->f->name, (uint32_t)strlen(r->f->name) };
    q->attributes++;
    return 1;
}

static int field_read(const struct reading *r)
{
    struct quick_json *q = &r->x->event;
    const unsigned m = r->f->member;
    int rc;

    _Static_assert(sluice_v1_Side_BUY == 1 && sluice_v1_Side_SELL == 2, "choice_read()");
    switch ((enum kind)quick_kind[m]) {
    case DECIMAL:
        return decimal_read(r, &q->decimal[m]);
    case WHOLE:
        return whole_read(r, &q->number[m]);
    case TIME:
        return time_read(r, &q->number[m]);
    case SIDE:
        return choice_read(r, "buy", "sell", "is neither buy nor sell", &q->number[m]);
    case SWITCH:
        rc = choice_read(r, "true", "false", "is neither true nor false", &q->number[m]);
        q->number[m] &= 1;
        return rc;
    default:
        return m == ATTRIBUTES ? attribute_add(r) : text_read(r, &q->text[m]);
    }
}

int mapper_value_set(struct mapper *x, const struct mapping_field *f, const char *member,
                     struct text value, struct level *level)
{
    const struct reading r = { x, f, member, value };
    uint64_t orders = 0;
    int rc;

    if (level == NULL) {
        rc = f->member == CANCELS && value.bytes == 0 ? 0 : field_read(&r);
        x->event.seen |= rc > 0 ? BIT(f->member) : 0;
        return rc;
    }
    if (f->member != ORDERS)
        return decimal_read(&r, f->member == PRICE ? &level->price : &level->size);
    rc = whole_read(&r, &orders);
    level->orders = rc > 0 ? (uint32_t)orders : 0;
    return rc;
}
