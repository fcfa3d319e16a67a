/*
 * numbers.c - chooses a form and a width that take few bits, and reads them.
 */
#include "cluster/columns/numbers.h"

#include <assert.h>
#include <sys/param.h>

#define WIDTH_LOADED_MAX 56u /* one load of 8 bytes has such a code at any bit, or one of 64 bits */
#define SAMPLE_STRIDE    7u  /* few patterns repeat with that period */
#define SAMPLE_MIN       64u
#define SPARSE_ONE_IN    16u /* fewer selected rows are quicker one by one */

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

const struct numbers_loops *const numbers_all_loops[] = {
#if defined(__x86_64__)
    &numbers_avx512, &numbers_avx2,
#endif
    &numbers_baseline
};

struct numbers numbers_begin(struct stripe_cursor *c)
{
    struct numbers head = { .lowest = stripe_take(c, UINT64_MAX) };

    head.unit = stripe_take(c, UINT64_MAX);
    if (head.unit != 0)
        head.range = stripe_take(c, (UINT64_MAX - head.lowest) / head.unit);
    head.highest = head.lowest + head.unit * head.range;
    for (unsigned i = 0; head.unit != 0 && head.loops == NULL; i++)
        head.loops = numbers_all_loops[i]->works() ? numbers_all_loops[i] : NULL;
    return head;
}

/* Reads all exceptions of the n rows, and completes the codes of those before `end`. Most have one
 * byte for their row, and one or two for their bits, which are told apart without a branch. */
static void add_exceptions(struct stripe_cursor *c, uint64_t exceptions, unsigned width, uint32_t n,
                           uint32_t end, uint64_t *restrict code)
{
    const uint8_t *at = c->left.at, *const last = c->left.end;
    uint64_t row = 0;

    /* If all have two bytes, none has to wait for the length of the one before. */
    if (wire_left(&c->left) == 2 * exceptions) {
        for (exceptions = 0; at < last; at += 2)
            if ((row += at[0]) < end)
                code[row] |= (uint64_t)at[1] << width;
    }
    for (; exceptions > 0 && at < last; exceptions--) {
        uint64_t higher_bits;
        uint32_t word;

        memcpy(&word, at, sizeof word);
        if (__builtin_expect(((word | (word >> 8 & word >> 16)) & 0x80) == 0, 1)) {
            const uint32_t has_two = word >> 15 & 1;

            row += word & 0x7f;
            higher_bits = (word >> 8 & 0x7f) | (word >> 9 & 0x3f80 & -has_two);
            at += 2 + has_two;
        } else {
            c->left.at = at;
            row += stripe_take(c, n);
            higher_bits = stripe_take(c, UINT64_MAX);
            at = c->left.at;
        }
        if (row < end)
            code[row] |= higher_bits << width;
    }
    c->is_bad |= exceptions > 0 || at > last || row >= n;
    c->left.at = MIN(at, last);
}

/* The codes are plain, or sums as of get_sums() with a group of zeros in front. The sums of a row
 * and of the seven before it then cover each step up to that row once. */
static void get_selected(enum numbers_form form, struct numbers head, const uint64_t *code,
                         struct stripe_selection selected, uint64_t *ret)
{
    for (const uint16_t *row = selected.row; row < selected.row + selected.n; row++) {
        const uint64_t *at = code + *row;
        uint64_t x = *at;

        if (form != NUMBERS_PLAIN) {
#pragma GCC unroll 8
            for (int i = 1; i < (int)NUMBERS_GROUP; i++)
                x += at[-i];
        }
        if (form == NUMBERS_RISING_STEPS)
            x %= head.range + 1;
        ret[*row] = head.lowest + head.unit * MIN(x, head.range);
    }
}

void numbers_unpack(struct stripe_cursor *c, const struct numbers *head, uint32_t n,
                    struct stripe_selection selected, uint64_t *ret)
{
    assert(head->unit != 0 && n <= STRIPE_CHUNK_ROWS);
    assert(selected.n > 0 && selected.row[selected.n - 1] < n);
    const enum numbers_form form = (enum numbers_form)stripe_take(c, NUMBERS_FORMS - 1);
    const unsigned width = (unsigned)stripe_take(c, 64);
    const uint64_t exceptions = stripe_take(c, width < 64 ? n : 0);
    const uint8_t *packed = stripe_take_bytes(c, (n * width + 7) / 8);
    const uint32_t end = roundup(selected.row[selected.n - 1] + 1u, NUMBERS_GROUP);
    const bool sums_fit =
        form != NUMBERS_RISING_STEPS || head->range < UINT64_MAX / STRIPE_CHUNK_ROWS;
    alignas(64) uint64_t room[NUMBERS_GROUP + STRIPE_CHUNK_ROWS]; /* unlike `ret`, it is cached */
    uint64_t *const code = room + NUMBERS_GROUP;

    if (packed == NULL)
        return;
    head->loops->get_codes(packed, end, width, code);
    add_exceptions(c, exceptions, width, n, end, code);
    if (2 * selected.n > end) {
        head->loops->get_values(form, head, end, code, ret);
    } else if (SPARSE_ONE_IN * selected.n > end || !sums_fit) {
        head->loops->get_values(form, head, end, code, code);
#pragma GCC unroll 4
        for (uint32_t i = 0; i < selected.n; i++)
            ret[selected.row[i]] = code[selected.row[i]];
    } else {
        memset(room, 0, NUMBERS_GROUP * sizeof *room);
        if (form != NUMBERS_PLAIN)
            head->loops->get_sums(form, end, code);
        get_selected(form, *head, code, selected, ret);
    }
}
