/*
 * event_number.c - prices and sizes: from text to an integer and a scale, exactly or not at all,
 * unless the user asks for rounding (form.round).
 *
 * Without a scale in the input a number is the value, however it is spelled; all prices (or sizes)
 * of an event then get the smallest scale that holds them. Beside a scale, protobuf's JSON has the
 * value times 10^scale, and many programs write the value: of 18750 and 187.50 each shows which it
 * is, of 187 nobody knows. So the first number with a point beside a scale ends the run, unless the
 * user says which is meant (form.numbers).
 *
 * A price that is not there never becomes 0. A level needs one, and so does a trade that is no
 * cancel; a bar needs four; a quote needs one of its two sides, and has the other one empty, with
 * price and size 0, as protobuf has it.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/decimal.h"
#include "base/text.h"
#include "import/event_form_private.h"
#include "import/undefined.h"

#define SCALE_MAX 18

bool form_numbers(const char *name, enum form_numbers *ret)
{
    if (strcmp(name, "value") != 0 && strcmp(name, "scaled") != 0)
        return false;
    *ret = *name == 'v' ? FORM_NUMBERS_VALUE : FORM_NUMBERS_SCALED;
    return true;
}

bool form_round(const char *text, struct form_round *ret)
{
    uint64_t decimals;

    if (text_uint64(text, strlen(text), &decimals) < 0 || decimals > SCALE_MAX)
        return false;
    *ret = (struct form_round){ .on = true, .decimals = (uint8_t)decimals };
    return true;
}

static int decimal_read(struct form *f, struct form_decimal *d, const char *text, size_t bytes)
{
    struct text_decimal n, finest;
    int rc = text_decimal_round(text, bytes, f->round.on ? f->round.decimals : TEXT_EXACT, &n);

    if (rc < 0) {
        const bool rounding_helps = rc == -ERANGE && text_decimal_round(text, bytes, 0, &n) == 0;

        form_fail_value(f, d->name,
                        "\"%.*s\" is not a number of at most 18 decimals and 19 digits%s",
                        SHOWN(text, bytes), rounding_helps ? FORM_ROUND_ADVICE : "");
        f->fault.names_option = rounding_helps;
        return -EINVAL;
    }
    if (f->round.on && d->price && n.digits == 0 &&
        (text_decimal_round(text, bytes, TEXT_EXACT, &finest) < 0 || finest.digits != 0)) {
        form_fail_value(f, d->name, "\"%.*s\" would become 0 with --round %u", SHOWN(text, bytes),
                        f->round.decimals);
        f->fault.names_option = true;
        return -EINVAL;
    }
    d->digits = n.digits;
    d->scale = n.scale;
    d->negative = n.negative && (d->price || n.digits != 0); /* programs print -0.0 */
    d->point = n.point;
    return 0;
}

int form_number_set(struct form *f, const struct form_field *field, void *at, const char *text,
                    size_t bytes)
{
    struct form_decimal *d = &f->decimal[f->decimals];
    pb_size_t detail = f->event.which_detail;

    if (f->decimals == FORM_DECIMALS_MAX)
        return form_fail(f, "has too many prices and sizes");
    *d = (struct form_decimal){ .at = at,
                                .name = field->name,
                                .price = field->kind == FORM_SINT64,
                                .undefined = !f->printed && is_undefined(text, bytes) };
    if (d->undefined) {
        /* One side of a quote may be empty, and a size that is not there; nothing else may. */
        if (detail == sluice_v1_Event_orderbook_tag ||
            (detail != sluice_v1_Event_quote_tag && bytes > 0))
            return form_fail_value(f, field->name, "\"%.*s\" stands for no %s", SHOWN(text, bytes),
                                   d->price ? "price" : "size");
    } else if (decimal_read(f, d, text, bytes) < 0) {
        return -EINVAL;
    }
    if (d->negative && !d->price)
        return form_fail_value(f, field->name, "is negative");
    if (d->point && !f->pointed[d->price][0])
        snprintf(f->pointed[d->price], sizeof(f->pointed[0]), "%.*s", SHOWN(text, bytes));
    f->decimals++;
    return 0;
}

/* --- is there a price? ---------------------------------------------------------------------- */

/* The number of this field, or NULL when it is absent or undefined. */
static const struct form_decimal *number_of(const struct form *f, const void *at)
{
    for (unsigned i = 0; i < f->decimals; i++)
        if (f->decimal[i].at == at && !f->decimal[i].undefined)
            return &f->decimal[i];
    return NULL;
}

static bool is_said_undefined(const struct form *f, const void *at)
{
    for (unsigned i = 0; i < f->decimals; i++)
        if (f->decimal[i].at == at && f->decimal[i].undefined)
            return true;
    return false;
}

static int side_check(struct form *f, const char *side, const void *price, const void *size)
{
    const struct form_decimal *s = number_of(f, size);

    if (!number_of(f, price) && s && s->digits != 0)
        return form_fail(f, "has a size for its %s, and no price", side);
    if (number_of(f, price) && is_said_undefined(f, size))
        return form_fail(f, "has a price for its %s, and a size that stands for none", side);
    return 0;
}

static int quote_check(struct form *f)
{
    const sluice_v1_Quote *q = &f->event.detail.quote;

    if (side_check(f, "bid", &q->bid_price, &q->bid_size) < 0 ||
        side_check(f, "ask", &q->ask_price, &q->ask_size) < 0)
        return -EINVAL;
    if (!number_of(f, &q->bid_price) && !number_of(f, &q->ask_price))
        return form_fail_as(f, FORM_FAULT_MISSING, "price",
                            "has no price: neither bid_price nor ask_price (a quote that says "
                            "that there is neither bid nor ask has both as 0)");
    return 0;
}

/* Each level has one price at most, so counting them is enough. */
static int book_check(struct form *f)
{
    const sluice_v1_OrderBook *b = &f->event.detail.orderbook;
    unsigned prices = 0;

    for (unsigned i = 0; i < f->decimals; i++)
        prices += f->decimal[i].price && !f->decimal[i].undefined;
    if (prices < (unsigned)b->bids_count + b->asks_count)
        return form_fail(f, "has a level without a price");
    return 0;
}

static int bar_check(struct form *f)
{
    const sluice_v1_Bar *b = &f->event.detail.bar;

    if (!number_of(f, &b->open) || !number_of(f, &b->high) || !number_of(f, &b->low) ||
        !number_of(f, &b->close))
        return form_fail(f, "is a bar, and needs open, high, low and close");
    return 0;
}

static int prices_check(struct form *f)
{
    pb_size_t detail = f->event.which_detail;

    if (f->printed || (detail == 0 && f->extra.is_whole))
        return 0;
    if (detail == 0)
        detail = form_detail_of_type((unsigned)f->event.type);
    switch (detail) {
    case sluice_v1_Event_trade_tag:
        if (f->event.detail.trade.cancels[0] != '\0')
            return 0;
        return number_of(f, &f->event.detail.trade.price)
                   ? 0
                   : form_fail_as(f, FORM_FAULT_MISSING, "price", "has no price");
    case sluice_v1_Event_bar_tag:
        return bar_check(f);
    case sluice_v1_Event_quote_tag:
        return quote_check(f);
    case sluice_v1_Event_orderbook_tag:
        return book_check(f);
    default:
        return 0;
    }
}

/* --- scales --------------------------------------------------------------------------------- */

/* The integer that stands in the event: the number times 10^shift. */
static int number_apply(struct form *f, const struct form_decimal *d, int shift)
{
    uint64_t v = d->digits;
    /* The log judges a size of 64 bits. One that only a scale makes so long ends here. */
    uint64_t max = d->price    ? (uint64_t)INT64_MAX + d->negative
                   : shift > 0 ? INT64_MAX
                               : UINT64_MAX;

    for (; shift > 0; shift--)
        if (__builtin_mul_overflow(v, 10ull, &v)) {
            form_fail_value(
                f, d->name,
                "too large for the decimals of the numbers beside it" FORM_ROUND_ADVICE);
            f->fault.names_option = true;
            return -EINVAL;
        }
    for (; shift < 0; shift++, v /= 10)
        if (v % 10 != 0)
            return form_fail_value(f, d->name, "is no whole number, and scaled numbers are");
    if (v > max) {
        const bool rounding_helps = v != d->digits || d->scale > 0;

        form_fail_value(f, d->name, "too large%s",
                        rounding_helps ? " for so many decimals" FORM_ROUND_ADVICE : "");
        f->fault.names_option = rounding_helps;
        return -EINVAL;
    }
    if (d->price)
        *(int64_t *)d->at = (int64_t)(d->negative ? 0 - v : v);
    else
        *(uint64_t *)d->at = v;
    return 0;
}

static int ambiguous(struct form *f, bool price, uint32_t scale)
{
    const char *name = price ? "price" : "size";

    f->ambiguous = true;
    form_fail(f,
              "%s %s is a decimal, and beside %s_scale %u only whole numbers stand, as "
              "multiples of 10^-%u. Say --numbers value if numbers beside a scale are meant "
              "as they are written, or --numbers scaled if all of them are such multiples",
              name, f->pointed[price], name, scale, scale);
    f->fault.names_option = true;
    return -EINVAL;
}

/* The log takes prices and sizes of 63 bits. */
static bool scale_fits(const struct form *f, bool price, uint32_t scale)
{
    for (unsigned i = 0; i < f->decimals; i++) {
        const struct form_decimal *d = &f->decimal[i];
        int64_t scaled;

        if (d->price == price &&
            __builtin_mul_overflow(d->digits, decimal_power(scale - (uint32_t)d->scale), &scaled))
            return false;
    }
    return true;
}

static uint32_t scale_largest(const struct form *f, bool price, uint32_t scale)
{
    for (unsigned i = 0; i < f->decimals; i++)
        if (f->decimal[i].price == price && f->decimal[i].scale > (int)scale)
            scale = (uint32_t)f->decimal[i].scale;
    return scale;
}

/* The scale that the numbers were written with. Where that does not fit, the zeros at their ends
 * are dropped. */
static uint32_t scale_choose(struct form *f, bool price, uint32_t given)
{
    uint32_t scale = scale_largest(f, price, given);

    if (scale_fits(f, price, scale))
        return scale;
    for (unsigned i = 0; i < f->decimals; i++)
        for (struct form_decimal *d = &f->decimal[i];
             d->price == price && d->scale > 0 && d->digits % 10 == 0; d->scale--)
            d->digits /= 10;
    return scale_largest(f, price, 0);
}

static int scales_apply(struct form *f, bool price, bool given, uint32_t *scale)
{
    bool scaled = given && (f->printed || f->numbers != FORM_NUMBERS_VALUE);

    if (given && *scale > SCALE_MAX)
        return form_fail_value(f, price ? "price_scale" : "size_scale", "is above 18");
    if (scaled && f->numbers == FORM_NUMBERS_UNSAID && f->pointed[price][0])
        return ambiguous(f, price, *scale);
    if (!scaled)
        *scale = scale_choose(f, price, *scale);
    for (unsigned i = 0; i < f->decimals; i++) {
        const struct form_decimal *d = &f->decimal[i];

        if (d->price != price || d->undefined)
            continue;
        if (number_apply(f, d, scaled ? -d->scale : (int)*scale - d->scale) < 0)
            return -EINVAL;
        f->scaled |= scaled && *scale > 0 && d->digits != 0;
    }
    return 0;
}

/* Does both calls of scales_apply() at once, for positive numbers that fit and have no scale beside
 * them. Returns false for all others. */
static bool usual_apply(const struct form *f, uint32_t *price_scale, uint32_t *size_scale)
{
    const struct form_decimal *const end = f->decimal + f->decimals;
    int prices = (int)*price_scale, sizes = (int)*size_scale;

    for (const struct form_decimal *d = f->decimal; d < end; d++) {
        prices = MAX(prices, d->price ? d->scale : 0);
        sizes = MAX(sizes, d->price ? 0 : d->scale);
    }
    for (const struct form_decimal *d = f->decimal; d < end; d++) {
        const uint64_t unit = decimal_power((unsigned)((d->price ? prices : sizes) - d->scale));

        if (d->undefined || d->negative ||
            __builtin_mul_overflow(d->digits, unit, (int64_t *)d->at))
            return false;
    }
    *price_scale = (uint32_t)prices;
    *size_scale = (uint32_t)sizes;
    return true;
}

int form_numbers_finish(struct form *f)
{
    uint32_t *price_scale, *size_scale;

    if (prices_check(f) < 0)
        return -EINVAL;
    switch (f->event.which_detail) {
    case sluice_v1_Event_trade_tag:
        price_scale = &f->event.detail.trade.price_scale;
        size_scale = &f->event.detail.trade.size_scale;
        break;
    case sluice_v1_Event_quote_tag:
        price_scale = &f->event.detail.quote.price_scale;
        size_scale = &f->event.detail.quote.size_scale;
        break;
    case sluice_v1_Event_orderbook_tag:
        price_scale = &f->event.detail.orderbook.price_scale;
        size_scale = &f->event.detail.orderbook.size_scale;
        break;
    case sluice_v1_Event_bar_tag:
        price_scale = &f->event.detail.bar.price_scale;
        size_scale = &f->event.detail.bar.size_scale;
        break;
    default:
        return 0;
    }
    if (!f->price_scale_given && !f->size_scale_given && usual_apply(f, price_scale, size_scale))
        return 0;
    if (scales_apply(f, true, f->price_scale_given, price_scale) < 0)
        return -EINVAL;
    return scales_apply(f, false, f->size_scale_given, size_scale);
}
