/*
 * numbers_lanes.h - the loops that unpack numbers, written once for vectors of any length.
 *
 * The file of each instruction set defines these before it includes this one:
 *
 *   LANES           the numbers in a vector
 *   EACH_LANE(f, x) f(0, x), f(1, x), ... for each lane
 *   TARGET          the attribute that allows its instructions
 *
 * It then defines spread(), and fills a struct numbers_loops with the functions at the end.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_NUMBERS_LANES_H
#define SLUICE_CLUSTER_COLUMNS_NUMBERS_LANES_H

#include "cluster/columns/numbers.h"

#define INLINE TARGET __attribute__((always_inline)) static inline

#define VECTORS (NUMBERS_GROUP / LANES) /* in a group */

typedef uint64_t lanes __attribute__((vector_size(8 * LANES), aligned(8), may_alias));
typedef int64_t signed_lanes __attribute__((vector_size(8 * LANES)));

/* Fills each pair of lanes from the 16 bytes at from + offset[pair]. Each byte of `order` says
 * which of those it takes. */
INLINE lanes spread(const uint8_t *from, const size_t offset[LANES / 2], lanes order);

INLINE lanes step_of(enum numbers_form form, lanes code)
{
    if (form == NUMBERS_SIGNED_STEPS)
        code = code >> 1 ^ -(code & 1);
    return code;
}

/* Rising steps add up modulo range + 1, which is at most 2^63. */
INLINE lanes add(enum numbers_form form, lanes a, lanes b, uint64_t range)
{
    if (form != NUMBERS_RISING_STEPS)
        return a + b;
    const lanes wrapped = a - (range + 1) + b;

    return wrapped + ((lanes)((signed_lanes)wrapped < 0) & (range + 1));
}

/* In each block of 2 * half lanes, the upper half gets the last lane of the lower half, and the
 * lower half gets zeros. */
#define CARRY_LANE(i, half)  ((i) & (half) ? LANES + ((i) & -(half)) - 1 : (i))
#define CARRIED(x, half)     __builtin_shufflevector((lanes){ 0 }, x, EACH_LANE(CARRY_LANE, half))
#define LAST_LANE(i, unused) (LANES - 1)

/* A number that is out of range becomes the highest, which costs less than a check. Only a forged
 * stripe has one. */
INLINE void get_values_as(enum numbers_form form, bool shifts, struct numbers head, uint32_t n,
                          const uint64_t *code, uint64_t *ret)
{
    const lanes range = (lanes){ 0 } + head.range;
    const lanes shift = (lanes){ 0 } + (unsigned)__builtin_ctzll(head.unit);
    lanes before = { 0 }; /* the sum of all earlier steps, in each lane */

#pragma GCC unroll 2
    for (size_t i = 0; i < n; i += LANES) {
        lanes x = step_of(form, *(const lanes *)(code + i));

        if (form != NUMBERS_PLAIN) {
            x = add(form, x, CARRIED(x, 1), head.range);
            x = LANES > 2 ? add(form, x, CARRIED(x, 2), head.range) : x;
            x = LANES > 4 ? add(form, x, CARRIED(x, 4), head.range) : x;
            const lanes all = __builtin_shufflevector(x, x, EACH_LANE(LAST_LANE, 0));

            x = add(form, x, before, head.range);
            before = add(form, before, all, head.range);
        }
        const lanes is_above = (lanes)(x > range);

        x = (range & is_above) | (x & ~is_above);
        if (shifts)
            x <<= shift;
        else
            x *= head.unit;
        *(lanes *)(ret + i) = x + head.lowest;
    }
}

INLINE void get_values_in(bool shifts, enum numbers_form form, struct numbers head, uint32_t n,
                          const uint64_t *code, uint64_t *ret)
{
    if (form == NUMBERS_PLAIN)
        get_values_as(NUMBERS_PLAIN, shifts, head, n, code, ret);
    else if (form == NUMBERS_SIGNED_STEPS)
        get_values_as(NUMBERS_SIGNED_STEPS, shifts, head, n, code, ret);
    else
        get_values_as(NUMBERS_RISING_STEPS, shifts, head, n, code, ret);
}

INLINE void get_sums_as(enum numbers_form form, uint32_t n, uint64_t *code)
{
    lanes sum[VECTORS] = { 0 };

    for (lanes *at = (lanes *)code; at < (lanes *)(code + n); at += VECTORS) {
#pragma GCC unroll 4
        for (unsigned v = 0; v < VECTORS; v++)
            at[v] = sum[v] += step_of(form, at[v]);
    }
}

/* --- the members of struct numbers_loops ------------------------------------------------------ */

/* A group's codes fill `width` bytes, so all groups have the same offsets and shifts. */
TARGET static void get_codes(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret)
{
    const uint64_t mask = numbers_mask(width);
    size_t offset[NUMBERS_GROUP / 2];
    lanes order[VECTORS], shift[VECTORS];

#pragma GCC unroll 8
    for (unsigned i = 0; i < NUMBERS_GROUP; i++) {
        offset[i / 2] = (i & ~1u) * width / 8;
        order[i / LANES][i % LANES] =
            0x0706050403020100u + 0x0101010101010101u * (i * width / 8 - offset[i / 2]);
        shift[i / LANES][i % LANES] = i * width % 8;
    }
    for (lanes *at = (lanes *)ret; at < (lanes *)(ret + n); at += VECTORS, from += width) {
#pragma GCC unroll 4
        for (unsigned v = 0; v < VECTORS; v++)
            at[v] = spread(from, &offset[v * LANES / 2], order[v]) >> shift[v] & mask;
    }
}

/* Neither AVX2 nor NEON multiplies 64 bits at once, and most units are 1 or 2. */
TARGET static void get_values(enum numbers_form form, const struct numbers *head, uint32_t n,
                              const uint64_t *code, uint64_t *ret)
{
    if ((head->unit & (head->unit - 1)) == 0)
        get_values_in(true, form, *head, n, code, ret);
    else
        get_values_in(false, form, *head, n, code, ret);
}

TARGET static void get_sums(enum numbers_form form, uint32_t n, uint64_t *code)
{
    if (form == NUMBERS_SIGNED_STEPS)
        get_sums_as(NUMBERS_SIGNED_STEPS, n, code);
    else
        get_sums_as(NUMBERS_RISING_STEPS, n, code);
}

#endif
