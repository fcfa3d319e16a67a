/*
 * csv_value.c - see csv_value.h.
 */
#include "import/csv/csv_value.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/decimal.h"
#include "base/output/formula_guard.h"
#include "base/text.h"
#include "base/utf8.h"
#include "import/event_form_private.h"
#include "import/json/json_event.h"
#include "import/undefined.h"

/* A price with a point beside --price-unit is doubtful from 10^6 on, however small the unit is. */
#define PRICE_DIGITS_MAX 6
/* A whole number that is written as a double is doubtful if its units make 0.001 or more. */
#define UNITS_SEEN_DECIMALS 3

#define UNITS_ADVICE                                                                               \
    "With --numbers scaled all prices count units; with --numbers value those with a point are "   \
    "prices"

/* A blank, or one that does not break, as spreadsheets and web pages have it. */
static size_t blank_bytes(const char *at, size_t left)
{
    if (left && (*at == ' ' || *at == '\t' || *at == '\r' || *at == '\n'))
        return 1;
    return left > 1 && memcmp(at, "\u00a0", 2) == 0 ? 2 : 0;
}

static void blanks_trim(char **text, size_t *bytes)
{
    size_t n;

    while ((n = blank_bytes(*text, *bytes)) > 0) {
        *text += n;
        *bytes -= n;
    }
    while (*bytes > 0 && blank_bytes(*text + *bytes - 1, 1))
        --*bytes;
    while (*bytes > 1 && blank_bytes(*text + *bytes - 2, 2) == 2)
        *bytes -= 2;
}

/* --- sides ---------------------------------------------------------------------------------- */

static int side_set(struct form *f, const struct csv_column *c, const struct form_field *field,
                    const char *text, size_t bytes)
{
    static const char *const buy[] = { "buy", "b", "bid", "buyer", NULL };
    static const char *const sell[] = { TABLE_SALE_WORDS, NULL };
    static const char *const none[] = { "n", "none", "unknown", NULL };
    static const char *const yes[] = { "true", "t", "1", "yes", NULL };
    static const char *const no[] = { "false", "f", "0", "no", NULL };
    bool about_maker = c->words == CSV_BUYER_IS_MAKER;
    bool is_buy = form_is_one_of(about_maker ? no : buy, text, bytes);
    bool is_sell = form_is_one_of(about_maker ? yes : sell, text, bytes);
    void *detail = &f->event.detail;

    if (c->words == CSV_MAKER_SIDE && is_buy != is_sell) {
        is_buy = !is_buy;
        is_sell = !is_sell;
    }
    if (is_buy || is_sell)
        return form_set(f, field, detail, is_buy ? "BUY" : "SELL", is_buy ? 3 : 4);
    if (about_maker)
        return form_fail(f, "\"%.*s\" is neither true nor false", SHOWN(text, bytes));
    if (form_is_one_of(none, text, bytes))
        return 0;
    if (c->words == CSV_MAKER_SIDE)
        return form_fail(f, "\"%.*s\" is neither buy nor sell", SHOWN(text, bytes));
    if (text[0] > '9' && (form_is_one_of(yes, text, bytes) || form_is_one_of(no, text, bytes)))
        return form_fail(f,
                         "\"%.*s\" is no side; --map %.40s=buyer_is_maker says that true is "
                         "a trade that the seller began",
                         SHOWN(text, bytes), c->name);
    /* In event.proto 0 is neither side; in a column of another name it is one of two. */
    if (bytes == 1 && *text == '0' && strcasecmp(c->name, field->name) != 0)
        return form_fail(f, "\"0\" is no side: of numbers, 1 is buy and 2 is sell");
    return form_set(f, field, detail, text, bytes);
}

/* --- numbers -------------------------------------------------------------------------------- */

static bool is_whole(const char *text, size_t bytes)
{
    size_t i = bytes && (*text == '-' || *text == '+');

    if (i == bytes)
        return false;
    while (i < bytes && text[i] >= '0' && text[i] <= '9')
        i++;
    return i == bytes;
}

/* 1.234 or 1.234.567, which is 1234 in half of the world. */
static bool is_parted(const char *text, size_t bytes)
{
    size_t i = bytes && (*text == '-' || *text == '+'), first = i;

    while (i < bytes && text[i] >= '0' && text[i] <= '9')
        i++;
    if (i == first || i > first + 3 || text[first] == '0' || i == bytes)
        return false;
    for (; i < bytes; i += 4)
        if (bytes - i < 4 || text[i] != '.' || strspn(text + i + 1, "0123456789") < 3)
            return false;
    return true;
}

/* Is the last comma a decimal point, as in 187,50? In 187,500 it may be. */
static bool is_decimal_comma(const char *text, size_t bytes)
{
    const char *comma = memrchr(text, ',', bytes);
    size_t behind = comma ? (size_t)(text + bytes - comma) - 1 : 0;

    return behind > 0 && behind != 3 && strspn(comma + 1, "0123456789") == behind;
}

/* Points and commas of the numbers of a table without --decimal-comma. */
static int point_check(struct csv_values *v, struct form *f, const char *text, size_t bytes)
{
    if (memchr(text, ',', bytes)) {
        v->comma_seen |= is_decimal_comma(text, bytes);
        return form_fail(f,
                         "\"%.*s\" has a comma: if it is the decimal point, --decimal-comma says "
                         "so; if it parts thousands, write the number without it",
                         SHOWN(text, bytes));
    }
    if (!memchr(text, '.', bytes))
        return 0;
    v->point_seen |= !is_parted(text, bytes);
    if (v->comma_seen && !v->point_seen)
        return form_fail(f,
                         "\"%.*s\" may have a point between thousands, as numbers above have "
                         "a decimal comma: --decimal-comma says so of all",
                         SHOWN(text, bytes));
    return 0;
}

/* Is a price with a point so large that it may count units of 10^-decimals? A program that holds
 * whole numbers as doubles writes 31550000000.0 or 3.155e+10, and a midpoint is 1815250.5. */
static bool may_count_units(const struct text_decimal *d, int decimals)
{
    uint64_t one = decimal_power((unsigned)d->scale);
    int digits = decimals < PRICE_DIGITS_MAX ? decimals : PRICE_DIGITS_MAX;

    if (d->scale <= 1 && d->digits % one == 0 && decimals - UNITS_SEEN_DECIMALS < digits)
        digits = decimals > UNITS_SEEN_DECIMALS ? decimals - UNITS_SEEN_DECIMALS : 0;
    return d->digits / one >= decimal_power((unsigned)digits);
}

/* Whole prices count units, and those with a point are prices. A table with both kinds is read only
 * if the user says what the second kind means. */
static int units_check(struct csv_values *v, struct form *f, struct text_decimal d,
                       const char *text, size_t bytes)
{
    int decimals = v->options->price_decimals;

    /* Databento writes a price with all nine decimals of its unit, as nobody writes a count. */
    if ((d.digits == 0 && !d.point) ||
        (d.scale == decimals && decimals > PRICE_DIGITS_MAX && !may_count_units(&d, decimals)))
        return 0;
    if (!d.point && v->pointed_price_seen)
        return form_fail(f,
                         "\"%.*s\" is whole, and prices above it have a point and were not taken "
                         "as units of 1e-%d. " UNITS_ADVICE,
                         SHOWN(text, bytes), decimals);
    if (d.point && strpbrk(text, "123456789") &&
        (v->whole_price_seen || may_count_units(&d, decimals)))
        return form_fail(f,
                         "\"%.*s\" may be the price itself or count units of 1e-%d. " UNITS_ADVICE,
                         SHOWN(text, bytes), decimals);
    v->whole_price_seen |= !d.point;
    v->pointed_price_seen |= d.point && d.digits != 0;
    return 0;
}

/* Writes the price that a number of units is, with an exponent. Returns its bytes. */
static size_t units_put(char number[NUMBER_BYTES_MAX + 16], size_t bytes, int decimals)
{
    char *exponent = strpbrk(number, "eE");
    long power = exponent ? strtol(exponent + 1, NULL, 10) : 0;

    if (exponent)
        bytes = (size_t)(exponent - number);
    while (decimals > 0 && bytes > 1 && is_whole(number, bytes) && number[bytes - 1] == '0' &&
           number[bytes - 2] >= '0') {
        decimals--;
        bytes--;
    }
    return bytes + (size_t)snprintf(number + bytes, 16, "e%ld", power - decimals);
}

/* A price beside --price-unit. The text is terminated. */
static int units_set(struct csv_values *v, struct form *f, const struct form_field *field,
                     void *message, const char *text, size_t bytes)
{
    char price[NUMBER_BYTES_MAX + 16];
    size_t price_bytes = bytes;
    struct text_decimal d;
    int rc = text_decimal_round(text, bytes, TEXT_EXACT, &d);

    if (rc == -ERANGE)
        rc = text_decimal_round(text, bytes, 2, &d);
    if (rc < 0)
        return form_set(f, field, message, text, bytes); /* it says what is wrong */
    memcpy(price, text, bytes + 1);
    if (!d.point || f->numbers == FORM_NUMBERS_SCALED)
        price_bytes = units_put(price, bytes, v->options->price_decimals);
    if (f->numbers == FORM_NUMBERS_UNSAID && !is_undefined(price, price_bytes) &&
        units_check(v, f, d, text, bytes) < 0)
        return -EINVAL;
    return form_set(f, field, message, price, price_bytes);
}

/* Sets a number in its plain spelling. Brokers give the size of a sale a minus sign. */
static int signed_set(struct csv_values *v, struct form *f, const struct form_field *field,
                      void *message, const char *text, size_t bytes)
{
    struct text_decimal d;

    if (bytes == 0 || *text != '-' || field->kind == FORM_SINT64 ||
        f->event.which_detail != sluice_v1_Event_trade_tag || is_undefined(text, bytes) ||
        text_decimal_round(text, bytes, TEXT_EXACT, &d) == -EINVAL || !strpbrk(text, "123456789"))
        return form_set(f, field, message, text, bytes);
    if (!v->options->signed_sizes)
        return form_fail_value(f, field->name, "is negative" TABLE_SIGN_ADVICE);
    v->is_sale = true;
    return form_set(f, field, message, text + 1, bytes - 1);
}

static int styled_set(struct csv_values *v, struct form *f, const struct form_field *field,
                      void *message, const char *text, size_t bytes)
{
    char number[NUMBER_BYTES_MAX + 3];
    const int n = (field->kind == FORM_SINT64 ? number_respell : number_respell_size)(
        &v->numbers, text, bytes, number);

    if (n == -EDOM)
        return form_fail(f, "\"%.*s\" does not fit this table, whose decimal mark is a %s",
                         SHOWN(text, bytes), v->numbers.mark == ',' ? "comma" : "point");
    if (n < 0)
        return form_fail(f, "\"%.*s\" is ambiguous; " NUMBER_STYLE_ADVICE, SHOWN(text, bytes));
    number[n] = '\0';
    if ((size_t)n < bytes && field->kind == FORM_SINT64)
        v->notices |= number_price_note(&v->numbers, text, bytes) ? CSV_NOTICE_32NDS : 0;
    return field->kind == FORM_SINT64 && v->options->price_decimals
               ? units_set(v, f, field, message, number, (size_t)n)
               : signed_set(v, f, field, message, number, (size_t)n);
}

/* A price or a size. */
static int number_set(struct csv_values *v, struct form *f, const struct form_field *field,
                      void *message, const char *text, size_t bytes)
{
    int decimals = field->kind == FORM_SINT64 ? v->options->price_decimals : 0;
    char number[NUMBER_BYTES_MAX + 1];

    if (v->numbers.on && bytes <= NUMBER_BYTES_MAX)
        return styled_set(v, f, field, message, text, bytes);
    if (v->options->decimal_comma && memchr(text, '.', bytes))
        return form_fail(f,
                         "\"%.*s\" has a point, and --decimal-comma says that commas are the "
                         "decimal points of this table",
                         SHOWN(text, bytes));
    if (!v->options->decimal_comma && point_check(v, f, text, bytes) < 0)
        return -EINVAL;
    if (!decimals && !v->options->decimal_comma)
        return signed_set(v, f, field, message, text, bytes);
    if (bytes > NUMBER_BYTES_MAX)
        return form_fail(f, "\"%.*s\" is too long for a number", SHOWN(text, bytes));
    memcpy(number, text, bytes);
    number[bytes] = '\0';
    if (v->options->decimal_comma) {
        char *comma = memchr(number, ',', bytes);

        if (comma)
            *comma = '.';
    }
    return decimals ? units_set(v, f, field, message, number, bytes)
                    : signed_set(v, f, field, message, number, bytes);
}

size_t csv_code_unwrap(const char **text, size_t bytes)
{
    const char *at = *text;

    if (bytes > 3 && at[0] == '=' && at[1] == '"' && at[bytes - 1] == '"') {
        *text += 2;
        return bytes - 3;
    }
    const bool is_marked = bytes > 1 && at[0] == '\'' && at[1] >= '0' && at[1] <= '9';

    *text += is_marked;
    return bytes - is_marked;
}

static int plain_set(struct csv_values *v, struct form *f, const struct form_field *field,
                     void *message, const char *text, size_t bytes)
{
    if (field->kind == FORM_SINT64 || form_is_size(field))
        return number_set(v, f, field, message, text, bytes);
    if (field->kind == FORM_FIXED64)
        return csv_time_set(v, f, field, message, text, bytes);
    static const char *const codes[] = { "symbol", "trade_id", "cancels", "corrects", NULL };

    if (v->options->is_planned && form_is_one_of(codes, field->name, strlen(field->name))) {
        bytes = csv_code_unwrap(&text, bytes);
        if (message == &f->event || !v->options->keeps_id_points)
            bytes = number_whole_bytes(text, bytes);
    }
    return form_set(f, field, message, text, bytes);
}

/* PRICE:SIZE[:ORDERS], by spaces. */
static int levels_take(struct csv_values *v, struct form *f, pb_size_t side, const char *text)
{
    while (*(text += strspn(text, " "))) {
        size_t bytes = strcspn(text, " "), used = 0;
        sluice_v1_Level *level = form_level_add(f, side);

        if (!level)
            return -EINVAL;
        for (size_t i = 0; i < form_level.fields && used <= bytes; i++) {
            size_t part = 0;

            while (used + part < bytes && text[used + part] != ':')
                part++;
            if (plain_set(v, f, &form_level.field[i], level, text + used, part) < 0)
                return -EINVAL;
            used += part + 1;
        }
        if (used <= bytes || !memchr(text, ':', bytes))
            return form_fail(f, "a level is PRICE:SIZE[:ORDERS], not \"%.*s\"", SHOWN(text, bytes));
        text += bytes;
    }
    return 0;
}

/* --- the cell ------------------------------------------------------------------------------- */

static int base64_body_set(struct form *f, const struct form_field *field, const char *text,
                           size_t bytes)
{
    bool text_ids = f->text_ids;
    int rc;

    if (f->event.detail.custom.body.size > 0)
        return form_fail(f, "the row has a body already");
    f->text_ids = false;
    rc = form_set(f, field, &f->event.detail, text, bytes);
    f->text_ids = text_ids;
    return rc;
}

/* Interactive Brokers has -1 for a volume or a count that a bar does not have. */
static bool is_none(const char *text, size_t bytes)
{
    struct text_decimal d;

    if (text_decimal_round(text, bytes, TEXT_EXACT, &d) == 0)
        return d.negative && d.digits == decimal_power((unsigned)d.scale);
    return strpbrk(text, "0123456789") == NULL && is_undefined(text, bytes);
}

/* The column that a plan has found by its unit. Its text stays whole as an attribute, so it may
 * lose the noise of floating point here. */
static int found_volume_set(struct csv_values *v, struct form *f, const struct form_field *field,
                            void *detail, const char *text, size_t bytes)
{
    const struct form_round round = f->round;
    struct text_decimal d;

    if (!round.on && text_decimal_round(text, bytes, TEXT_EXACT, &d) == -ERANGE)
        f->round = (struct form_round){ .on = true, .decimals = DECIMAL_SCALE_MAX };
    const int rc = plain_set(v, f, field, detail, text, bytes);

    f->round = round;
    return rc;
}

static int detail_take(struct csv_values *v, struct form *f, const struct csv_column *c,
                       const char *text, size_t bytes)
{
    pb_size_t tag = form_detail_of_type((unsigned)f->event.type);
    const struct form_field *field = tag ? c->detail[tag - sluice_v1_Event_trade_tag] : NULL;

    if (!field && f->event.type == 0)
        return form_fail(f, "the row has no type, which says what this is");
    if (!field)
        return form_fail(f, "an event of this type has no such field");
    void *detail = form_detail_begin(f, tag);

    if (!detail)
        return -EINVAL;
    if (field->kind == FORM_MESSAGE)
        return levels_take(v, f,
                           strcmp(field->name, "bids") == 0 ? sluice_v1_OrderBook_bids_tag
                                                            : sluice_v1_OrderBook_asks_tag,
                           text);
    if (c->words == CSV_BODY_TEXT)
        return form_body_set(f, text, bytes);
    if (c->words == CSV_BODY_BASE64)
        return base64_body_set(f, field, text, bytes);
    if (c->words != CSV_AS_IT_IS)
        return side_set(f, c, field, text, bytes);
    if (tag == sluice_v1_Event_bar_tag && v->options->is_planned && field->kind == FORM_UINT64 &&
        strcmp(field->name, "length_ns") != 0 && is_none(text, bytes)) {
        v->notices |= c->is_size ? CSV_NOTICE_EMPTY_VOLUME : 0;
        return 0;
    }
    return tag == sluice_v1_Event_bar_tag && c->is_size && v->options->volume_column > 0
               ? found_volume_set(v, f, field, detail, text, bytes)
               : plain_set(v, f, field, detail, text, bytes);
}

static int nothing_take(struct form *f, const struct csv_column *c, const char *text, size_t bytes)
{
    if (c->words == CSV_NOTHING)
        return form_fail(f,
                         "\"%.*s\" is in a column without a name; --other-columns skip leaves "
                         "such columns out",
                         SHOWN(text, bytes));
    /* Databento's letters: added, cancelled, modified, the book cleared, filled. */
    if (f->event.type == sluice_v1_EventType_TRADE && bytes == 1 && strchr("ACMRF", *text))
        return form_fail(f, "\"%c\" is something that happened to an order, and no trade", *text);
    return 0;
}

void csv_values_begin(struct csv_values *v)
{
    v->local.date = v->options->date;
    v->notices = 0;
    v->is_sale = false;
}

static int extra_take(struct form *f, const struct csv_column *c, const char *text, size_t bytes)
{
    const struct form_field flag = { c->name, FORM_BOOL, 0, sizeof(bool) };

    if (c->words == CSV_EXTRA || c->words == CSV_ENVELOPE)
        return form_json_set(f, c->words == CSV_EXTRA ? &f->extra.json : &f->extra.envelope,
                             c->name, text, bytes);
    return form_set(f, &flag,
                    c->words == CSV_IS_WHOLE ? &f->extra.is_whole : &f->extra.timestamp_assigned,
                    text, bytes);
}

int csv_value_take(struct csv_values *v, struct form *f, const struct csv_column *c, char *text,
                   size_t bytes, bool quoted)
{
    int rc;

    if (!c->blanks_count && !(quoted && (c->key || (v->is_export && csv_column_is_text(c)))))
        blanks_trim(&text, &bytes);
    if (bytes == 0)
        return 0;
    if (formula_has_guard(text, bytes)) {
        v->notices |= v->is_export ? 0 : CSV_NOTICE_GUARD;
        text += v->guarded;
        bytes -= v->guarded;
    }
    /* An export has no stand-ins for missing numbers and times. */
    f->printed = v->is_export;
    /* Ids are bytes, and would take any; but the same id elsewhere is in UTF-8. */
    if (!utf8_valid(text, bytes))
        return form_fail(f,
                         "is not UTF-8: the table may be in an old code page; save it as UTF-8, or "
                         "convert it (iconv -f WINDOWS-1252 -t UTF-8, if that is the one)");
    text[bytes] = '\0';
    if (strlen(text) != bytes && c->words != CSV_BODY_TEXT)
        return form_fail(f, "has a NUL in it");
    if (c->event)
        rc = plain_set(v, f, c->event, &f->event, text, bytes);
    else if (c->key)
        rc = form_attribute_add(f, c->key, text);
    else if (c->words == CSV_DAY)
        rc = csv_day_take(v, f, text, bytes);
    else if (c->words == CSV_ATTRIBUTES)
        rc = json_event_attributes(f, text, bytes);
    else if (c->words >= CSV_ORDER_ACTION)
        rc = nothing_take(f, c, text, bytes);
    else if (c->words >= CSV_EXTRA)
        rc = extra_take(f, c, text, bytes);
    else
        rc = detail_take(v, f, c, text, bytes);
    f->printed = false;
    return rc;
}
