/*
 * body_json.c - the values of a body as JSON has them: see body.h.
 */
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "base/digits.h"
#include "base/text.h"
#include "schema/body.h"

#define QUICK_DIGITS 7u  /* digits_put_scaled() writes these in one step */
#define SCALE_MAX    22u /* 10^22 is exact as a double, and times a mantissa has 127 bits */

static const double power[SCALE_MAX + 1] = { 1,    1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                             1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                             1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22 };

static struct value text_of(const void *text, size_t bytes)
{
    return (struct value){ VALUE_TEXT, (uint32_t)bytes, bytes > 0 ? text : "" };
}

static struct value word_of(const char *word) { return text_of(word, strlen(word)); }

/* digits / 10^scale */
__attribute__((always_inline)) static inline struct value number_of(char *made, bool is_negative,
                                                                    uint64_t digits, unsigned scale)
{
    made[0] = '-';
    return (struct value){ VALUE_NUMBER,
                           (uint32_t)(digits_put_scaled(made + is_negative, digits, scale) - made),
                           made };
}

__attribute__((always_inline)) static inline struct value signed_of(char *made, int64_t n)
{
    return number_of(made, n < 0, n < 0 ? 0 - (uint64_t)n : (uint64_t)n, 0);
}

/* Most numbers of a market are short decimals. One division shows whether a number of so many
 * digits is x, because it rounds as strtod() does. Up to FLT_DIG or DBL_DIG digits, only one is. */
__attribute__((always_inline)) static inline bool
take_decimal(char *made, double x, bool is_float, unsigned digits_max, struct value *ret)
{
    const double size = fabs(x);
    unsigned scale = digits_max;

    if (!(size < power[digits_max]))
        return false;
    while (size >= power[digits_max - scale])
        scale--;
    const int64_t digits = (int64_t)(size * power[scale] + 0.5);

    if (is_float ? (float)digits / (float)power[scale] != (float)size
                 : (double)digits / power[scale] != size)
        return false;
    *ret = number_of(made, signbit(x), (uint64_t)digits, scale);
    return true;
}

/* As number_of(), also for a number below 1 with more decimals than that takes. */
static struct value fraction_of(char *made, bool is_negative, uint64_t digits, unsigned scale)
{
    const unsigned zeros = scale - MIN(scale, DECIMAL_SCALE_MAX);
    const struct value v = number_of(made + zeros, is_negative, digits, scale - zeros);

    if (zeros > 0)
        memcpy(made, &"-0.0000"[!is_negative], is_negative + strlen("0.") + zeros);
    return (struct value){ VALUE_NUMBER, v.bytes + zeros, made };
}

/* A computed number needs up to 17 digits, and printf() takes 13 times as long for those. This
 * rounds x = mantissa / 2^shift to more and more decimals in exact arithmetic, until the result is
 * nearer to x than to x's neighbours. */
static bool take_rounded(char *made, double x, bool is_float, struct value *ret)
{
    const int bits = is_float ? FLT_MANT_DIG : DBL_MANT_DIG;
    int exponent;

    if (!(fabs(x) >= 1e-6 && fabs(x) < (double)(1ull << (bits - 1))))
        return false;
    const uint64_t mantissa = (uint64_t)(frexp(fabs(x), &exponent) * (double)(1ull << bits));
    const int shift = bits - exponent;
    const int whole_digits_max = (int)floor(exponent * (M_LN2 / M_LN10)) + 1;
    const unsigned __int128 half = (unsigned __int128)1 << (shift - 1);
    unsigned scale = (unsigned)MAX((is_float ? FLT_DIG : DBL_DIG) - whole_digits_max, 0);

    for (unsigned __int128 ten = (unsigned __int128)power[scale]; scale <= SCALE_MAX;
         scale++, ten *= 10) {
        const unsigned __int128 exact = mantissa * ten;
        const unsigned __int128 digits =
            (exact + half - 1 + (exact >> shift) % 2) >> shift; /* to even */
        const unsigned __int128 rounded = digits << shift;

        /* A neighbour is `ten` away, or half of that below a power of two. */
        if (rounded >= exact ? 2 * (rounded - exact) < ten
                             : (powerof2(mantissa) ? 4 : 2) * (exact - rounded) < ten) {
            *ret = fraction_of(made, x < 0, (uint64_t)digits, scale);
            return true;
        }
    }
    return false;
}

/* The fewest digits that are read back as the same number. */
static struct value real_of(char *made, double x, bool is_float)
{
    struct value v;
    int bytes;

    if (is_float ? take_decimal(made, x, true, FLT_DIG, &v)
                 : take_decimal(made, x, false, QUICK_DIGITS, &v) ||
                       take_decimal(made, x, false, DBL_DIG, &v))
        return v;
    if (take_rounded(made, x, is_float, &v))
        return v;
    if (!isfinite(x))
        return word_of(isnan(x) ? "NaN" : x > 0 ? "Infinity" : "-Infinity");
    for (int digits = is_float ? FLT_DIG : DBL_DIG;; digits++) {
        bytes = snprintf(made, BODY_NUMBER_BYTES, "%.*g", digits, x);
        if (is_float ? strtof(made, NULL) == (float)x : strtod(made, NULL) == x)
            return (struct value){ VALUE_NUMBER, (uint32_t)bytes, made };
    }
}

static struct value time_of(char *made, struct body_cell cell, bool in_ms)
{
    struct body_time t = { 0 };
    struct tm day;

    static_assert(BODY_NUMBER_BYTES >= TEXT_TIME_BYTES_MAX, "a time fits");
    (void)body_time(cell, &t);
    if (in_ms)
        return signed_of(made, t.seconds * 1000 + t.nanos / 1000000);
    if ((uint64_t)t.seconds < UINT64_MAX / NS_PER_S) {
        text_time_put(made, (uint64_t)t.seconds * NS_PER_S + t.nanos);
    } else {
        gmtime_r(&(time_t){ t.seconds }, &day);
        const size_t at = strftime(made, BODY_NUMBER_BYTES, "%4Y-%m-%dT%T.", &day);

        snprintf(made + at, BODY_NUMBER_BYTES - at, "%09" PRIu32 "Z", t.nanos);
    }
    return text_of(made, TEXT_TIME_BYTES);
}

struct value body_number_value(const struct schema_field *f, uint64_t wire, char *made)
{
    if (schema_is_real(f))
        return real_of(made, body_real(f, wire), f->kind == SCHEMA_FLOAT);
    return body_is_unsigned_64(f) ? number_of(made, false, wire, 0)
                                  : signed_of(made, body_integer(f, wire));
}

struct value body_value(struct body_node n, bool in_ms, char *made)
{
    const struct schema_field *f = n.field;
    const uint64_t wire = n.cell.number;
    const char *word;

    if (f == NULL || body_is_null(f, n.cell))
        return (struct value){ .kind = VALUE_NONE };
    if (f->label == SCHEMA_REPEATED && !n.is_entry)
        return (struct value){ .kind = VALUE_LIST };
    switch (f->kind) {
    case SCHEMA_MESSAGE:
        return (struct value){ .kind = VALUE_OBJECT };
    case SCHEMA_STRING:
        return text_of(n.cell.data, wire);
    case SCHEMA_BYTES:
        return text_of(made, wire > 0 ? text_base64_put(made, n.cell.data, wire) : 0);
    case SCHEMA_BOOL:
        return wire != 0 ? (struct value){ VALUE_TRUE, 4, "true" }
                         : (struct value){ VALUE_FALSE, 5, "false" };
    case SCHEMA_TIMESTAMP:
        return time_of(made, n.cell, in_ms);
    case SCHEMA_ENUM:
        word = schema_word_name(f, (int32_t)wire);
        return word != NULL ? word_of(word) : text_of(made, signed_of(made, (int32_t)wire).bytes);
    default:
        return body_number_value(f, wire, made);
    }
}

/* --- JSON ------------------------------------------------------------------------------------- */

/* Each function takes NULL for `to`, and returns NULL if there is no room. */
struct writing {
    const char *end;
    bool in_ms;
    char made[BODY_MADE_BYTES];
};

static char *put_node(struct writing *x, char *to, struct body_node n);

static char *put(const struct writing *x, char *to, const char *text, size_t bytes)
{
    return to != NULL && bytes <= (size_t)(x->end - to) ? mempcpy(to, text, bytes) : NULL;
}

static char *put_text(const struct writing *x, char *to, struct value v)
{
    return to != NULL && 6 * (size_t)v.bytes + 2 <= (size_t)(x->end - to)
               ? to + text_json_put(to, v.text, v.bytes)
               : NULL;
}

static char *put_message(struct writing *x, char *to, struct body_node n)
{
    struct body_cell cell[SCHEMA_FIELDS_MAX];
    struct body_check check = { 0 };
    bool is_first = true;

    (void)body_split(&check, n.field, n.cell, cell);
    to = put(x, to, "{", 1);
    for (unsigned i = 0; i < n.field->children; i++) {
        const struct schema_field *f = n.field->child[i];

        if (body_is_null(f, cell[i]) || (n.has_misfits && !body_check_field(&check, f, cell[i])))
            continue;
        to = is_first ? put(x, to, "\"", 1) : put(x, to, ",\"", 2);
        to = put(x, put(x, to, f->name, f->name_bytes), "\":", 2);
        to = put_node(x, to, (struct body_node){ f, cell[i], .is_entry = false });
        is_first = false;
    }
    return put(x, to, "}", 1);
}

static char *put_list(struct writing *x, char *to, struct body_node n)
{
    const bool is_map = n.field->label == SCHEMA_MAP;
    struct body_node entry = { n.field, .is_entry = true };
    struct body_walk w;

    to = put(x, to, is_map ? "{" : "[", 1);
    body_walk_init(&w, n.field, n.cell);
    for (size_t commas = 0; to != NULL && body_walk_next(&w, &entry.cell); commas = 1) {
        struct body_node value = entry;

        to = put(x, to, ",", commas);
        if (is_map) {
            const struct schema_field *const *part = n.field->child;
            const struct body_node key = { part[0], body_child(part[0], entry.cell),
                                           .is_entry = false };

            to = put(x, put_text(x, to, body_value(key, false, x->made)), ":", 1);
            value =
                (struct body_node){ part[1], body_child(part[1], entry.cell), .is_entry = false };
        }
        to = put_node(x, to, value);
    }
    return put(x, to, is_map ? "}" : "]", 1);
}

static char *put_node(struct writing *x, char *to, struct body_node n)
{
    if (schema_is_list(n.field) && !n.is_entry)
        return put_list(x, to, n);
    if (n.field->kind == SCHEMA_MESSAGE)
        return put_message(x, to, n);
    const struct value v = body_value(n, x->in_ms, x->made);

    return v.kind == VALUE_TEXT ? put_text(x, to, v) : put(x, to, v.text, v.bytes);
}

char *body_put_json(char *to, const char *end, struct body_node n, bool in_ms)
{
    struct writing x;

    assert(n.field != NULL && !body_is_null(n.field, n.cell));
    x.end = end;
    x.in_ms = in_ms;
    return put_node(&x, to, n);
}

void body_append_json(struct buffer *to, struct body_node n, bool in_ms)
{
    char *at, *end = NULL;

    for (size_t room = 4096; end == NULL && (at = buffer_room(to, room)) != NULL; room *= 4)
        end = body_put_json(at, at + room, n, in_ms);
    if (end != NULL)
        buffer_end_at(to, (uint8_t *)end);
}
