/*
 * numbers.c - chooses a form and a width that take few bits, and reads them.
 */
#include "cluster/columns/numbers.h"

#include <assert.h>
#include <sys/param.h>

#include "cluster/columns/numbers_wide.h"

#define WIDTH_LOADED_MAX 56u /* one load of 8 bytes has such a code at any bit, or one of 64 bits */
#define SAMPLE_STRIDE    7u  /* few patterns repeat with that period */
#define SAMPLE_MIN       64u

static unsigned bits_of(uint64_t x) { return x != 0 ? 64 - (unsigned)__builtin_clzll(x) : 0; }

/* --- packing ---------------------------------------------------------------------------------- */

/* Divides by a multiplication with the inverse modulo 2^64 (Hacker's Delight, 10-17). The result
 * is above quotient_max if there is a rest. */
struct divisor {
    uint64_t inverse, quotient_max;
    unsigned shift;
};

static struct divisor divisor_of(uint64_t unit)
{
    struct divisor d = { .quotient_max = UINT64_MAX / unit, .shift = __builtin_ctzll(unit) };
    const uint64_t odd = unit >> d.shift;

    d.inverse = odd;
    for (unsigned i = 0; i < 5; i++)
        d.inverse *= 2 - odd * d.inverse;
    assert(odd * d.inverse == 1);
    return d;
}

static uint64_t divide(const struct divisor *d, uint64_t x)
{
    x *= d->inverse;
    return x >> d->shift | x << (-d->shift & 63);
}

/* The greatest common divisor of the offsets, of which `range` is one. */
static uint64_t find_unit(const uint64_t *value, uint32_t n, uint64_t lowest, uint64_t range)
{
    struct divisor d = divisor_of(range);
    uint64_t unit = range;

    for (uint32_t i = 0; i < n && unit > 1; i++) {
        if (divide(&d, value[i] - lowest) <= d.quotient_max)
            continue;
        for (uint64_t other = value[i] - lowest; other != 0;) {
            const uint64_t rest = unit % other;

            unit = other;
            other = rest;
        }
        d = divisor_of(unit);
    }
    return unit;
}

static inline uint64_t code_of(enum numbers_form form, uint64_t x, uint64_t before, uint64_t range)
{
    const uint64_t step = x - before;

    if (form == NUMBERS_SIGNED_STEPS)
        return step << 1 ^ -(step >> 63);
    return form == NUMBERS_PLAIN ? x : step + (x < before ? range + 1 : 0);
}

struct choice {
    enum numbers_form form;
    unsigned width, exceptions;
    uint64_t bits;
};

/* count: the codes by their number of bits. */
static void try_widths(struct choice *best, enum numbers_form form, const uint16_t count[65],
                       uint32_t n)
{
    unsigned top = 64, exceptions = 0;
    uint64_t higher_bits = 0;

    while (top > 0 && count[top] == 0)
        top--;
    for (unsigned width = top + 1; width-- > 0; higher_bits += exceptions) {
        const unsigned stored = width > WIDTH_LOADED_MAX ? 64 : width;
        /* An exception has a byte for its row, and on average half a byte that it does not fill. */
        const uint64_t bits = (uint64_t)stored * n + 12 * exceptions + higher_bits * 8 / 7;

        if (bits < best->bits)
            *best = (struct choice){ form, stored, stored == 64 ? 0 : exceptions, bits };
        exceptions += count[width];
    }
}

/* Of many numbers, a sample is enough to tell the best form. */
static enum numbers_form choose_form(const uint64_t *x, uint32_t n, uint64_t range)
{
    const uint32_t stride = n >= SAMPLE_STRIDE * SAMPLE_MIN ? SAMPLE_STRIDE : 1;
    struct choice best = { .bits = UINT64_MAX };
    uint16_t count[NUMBERS_FORMS][65] = { { 0 } };

    for (uint32_t i = stride - 1; i < n; i += stride) {
#pragma GCC unroll 3
        for (enum numbers_form form = 0; form < NUMBERS_FORMS; form++)
            count[form][bits_of(code_of(form, x[i], i > 0 ? x[i - 1] : 0, range))]++;
    }
    for (enum numbers_form form = 0;
         form < (range <= INT64_MAX ? NUMBERS_FORMS : NUMBERS_RISING_STEPS); form++)
        try_widths(&best, form, count[form], n / stride);
    return best.form;
}

__attribute__((always_inline)) static inline struct choice
encode_as(enum numbers_form form, uint64_t *x, uint32_t n, uint64_t range)
{
    struct choice best = { .bits = UINT64_MAX };
    uint16_t count[65] = { 0 };
    uint64_t before = 0;

    for (uint32_t i = 0; i < n; i++) {
        const uint64_t code = code_of(form, x[i], before, range);

        before = x[i];
        x[i] = code;
        count[bits_of(code)]++;
    }
    try_widths(&best, form, count, n);
    return best;
}

/* Replaces the numbers by their codes. The loop is compiled for each form. */
static struct choice encode(uint64_t *x, uint32_t n, uint64_t range)
{
    const enum numbers_form form = choose_form(x, n, range);

    return form == NUMBERS_PLAIN          ? encode_as(NUMBERS_PLAIN, x, n, range)
           : form == NUMBERS_SIGNED_STEPS ? encode_as(NUMBERS_SIGNED_STEPS, x, n, range)
                                          : encode_as(NUMBERS_RISING_STEPS, x, n, range);
}

static uint8_t *put_codes(uint8_t *to, const uint64_t *code, uint32_t n, unsigned width)
{
    const uint64_t mask = numbers_mask(width);
    uint64_t word = 0;
    unsigned used = 0;

    if (width == 64)
        return mempcpy(to, code, n * sizeof *code);
    assert(width <= WIDTH_LOADED_MAX);
    for (uint32_t i = 0; i < n; i++) {
        word |= (code[i] & mask) << used;
        used += width;
        memcpy(to, &word, sizeof word);
        to += used / 8;
        word >>= used & ~7u;
        used %= 8;
    }
    return to + (used > 0);
}

uint8_t *numbers_pack(uint8_t to[NUMBERS_BYTES_MAX], const uint64_t *value, uint32_t n)
{
    uint64_t lowest = UINT64_MAX, highest = 0, x[STRIPE_CHUNK_ROWS];

    assert(n > 0 && n <= STRIPE_CHUNK_ROWS);
    for (uint32_t i = 0; i < n; i++) {
        lowest = MIN(lowest, value[i]);
        highest = MAX(highest, value[i]);
    }
    to = wire_put_varint(to, lowest);
    if (lowest == highest)
        return wire_put_varint(to, 0);
    const uint64_t unit = find_unit(value, n, lowest, highest - lowest);
    const uint64_t range = (highest - lowest) / unit;
    const struct divisor d = divisor_of(unit);

    for (uint32_t i = 0; i < n; i++)
        x[i] = divide(&d, value[i] - lowest);
    const struct choice c = encode(x, n, range);
    const uint64_t head[] = { unit, range, c.form, c.width, c.exceptions };

    for (size_t i = 0; i < sizeof head / sizeof *head; i++)
        to = wire_put_varint(to, head[i]);
    to = put_codes(to, x, n, c.width);
    for (uint32_t i = 0, before = 0, left = c.exceptions; left > 0; i++) {
        assert(i < n);
        if (x[i] >> c.width == 0)
            continue;
        to = wire_put_varint(wire_put_varint(to, i - before), x[i] >> c.width);
        before = i;
        left--;
    }
    return to;
}

/* --- unpacking -------------------------------------------------------------------------------- */

struct numbers numbers_begin(struct stripe_cursor *c)
{
    struct numbers head = { .lowest = stripe_take(c, UINT64_MAX) };

    head.unit = stripe_take(c, UINT64_MAX);
    if (head.unit != 0)
        head.range = stripe_take(c, (UINT64_MAX - head.lowest) / head.unit);
    head.highest = head.lowest + head.unit * head.range;
    head.is_wide = head.unit != 0 && numbers_wide_works();
    return head;
}

/* Eight codes fill whole bytes, so a constant width makes all offsets and shifts constant. */
__attribute__((always_inline)) static inline void get_codes_of(unsigned width, const uint8_t *from,
                                                               uint32_t n, uint64_t *ret)
{
    for (const uint64_t *const end = ret + n; ret < end; ret += 8, from += width) {
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++) {
            uint64_t word;

            memcpy(&word, from + i * width / 8, sizeof word);
            ret[i] = word >> i * width % 8 & numbers_mask(width);
        }
    }
}

#define WIDTH(w)                                                                                   \
    case w:                                                                                        \
        get_codes_of(w, from, n & ~7u, ret);                                                       \
        first = n & ~7u;                                                                           \
        break;
#define WIDTHS(w) WIDTH(w) WIDTH(w + 1) WIDTH(w + 2) WIDTH(w + 3) WIDTH(w + 4) WIDTH(w + 5)

static void get_codes(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret)
{
    size_t first = 0;

    switch (width) {
        /* clang-format off */
        WIDTHS(0) WIDTHS(6) WIDTHS(12) WIDTHS(18) WIDTHS(24) WIDTHS(30) WIDTHS(36)
        /* clang-format on */
    }
    for (size_t i = first, bit = i * width; i < n; i++, bit += width) {
        uint64_t word;

        memcpy(&word, from + bit / 8, sizeof word);
        ret[i] = word >> bit % 8 & numbers_mask(width);
    }
}

/* Turns the codes into numbers. One that is out of range becomes the highest, which costs less than
 * a check, and only a forged stripe has one. */
__attribute__((always_inline)) static inline void
get_numbers(enum numbers_form form, struct numbers head, uint32_t n, uint64_t *code)
{
    uint64_t x = 0;

#pragma GCC unroll 8
    for (uint32_t i = 0; i < n; i++) {
        if (form == NUMBERS_PLAIN) {
            x = code[i];
        } else if (form == NUMBERS_SIGNED_STEPS) {
            x += (uint64_t)wire_unzigzag(code[i]);
        } else {
            x += code[i];
            x = MIN(x, x - head.range - 1); /* the second one wraps if x is in range */
        }
        code[i] = head.lowest + head.unit * MIN(x, head.range);
    }
}

static void get_values(enum numbers_form form, const struct numbers *head, uint32_t n,
                       uint64_t *code)
{
    if (form == NUMBERS_PLAIN)
        get_numbers(NUMBERS_PLAIN, *head, n, code);
    else if (form == NUMBERS_SIGNED_STEPS)
        get_numbers(NUMBERS_SIGNED_STEPS, *head, n, code);
    else
        get_numbers(NUMBERS_RISING_STEPS, *head, n, code);
}

void numbers_unpack(struct stripe_cursor *c, const struct numbers *head, uint32_t n, uint64_t *ret)
{
    const enum numbers_form form = (enum numbers_form)stripe_take(c, NUMBERS_FORMS - 1);
    const unsigned width = (unsigned)stripe_take(c, 64);
    const uint64_t exceptions = stripe_take(c, width < 64 ? n : 0);
    const uint8_t *codes = stripe_take_bytes(c, (n * width + 7) / 8);

    assert(head->unit != 0 && n > 0 && n <= STRIPE_CHUNK_ROWS);
    if (codes == NULL)
        return;
    (head->is_wide ? numbers_wide_codes : get_codes)(codes, n, width, ret);
    for (uint64_t i = 0, row = 0; i < exceptions; i++) {
        row += stripe_take(c, n - 1 - row);
        ret[row] |= stripe_take(c, UINT64_MAX) << width;
    }
    (head->is_wide ? numbers_wide_values : get_values)(form, head, n, ret);
}
