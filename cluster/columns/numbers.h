/*
 * numbers.h - packs the numbers of a chunk's column into few bits. Unpacking uses the
 * processor's vectors, and is many times as fast as zstd.
 *
 *   | lowest | unit | range | form | width | exceptions | a code of `width` bits for each row |
 *   | row - the one before, and the code's higher bits: of each exception |
 *
 * A number is lowest + unit * x, with x from 0 to range. If the unit is 0, nothing follows it. The
 * form says what a code is: x; zigzag(x - the one before); or x - the one before, modulo range + 1.
 * The last form suits times, which rise within a run, and begin again with the next one.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_NUMBERS_H
#define SLUICE_CLUSTER_COLUMNS_NUMBERS_H

#include "cluster/columns/stripe_format.h"

#define NUMBERS_BYTES_MAX   (STRIPE_CHUNK_ROWS * 20u + 64u)
#define NUMBERS_GROUP       8u /* so many codes fill whole bytes, and are unpacked together */
#define NUMBERS_SLACK_BYTES 64u

enum numbers_form { NUMBERS_PLAIN, NUMBERS_SIGNED_STEPS, NUMBERS_RISING_STEPS, NUMBERS_FORMS };

static inline uint64_t numbers_mask(unsigned width)
{
    return width < 64 ? (1ull << width) - 1 : UINT64_MAX;
}

/* Writes 1 to STRIPE_CHUNK_ROWS numbers, and returns the end. */
uint8_t *numbers_pack(uint8_t to[NUMBERS_BYTES_MAX], const uint64_t *value, uint32_t n);

struct numbers {
    uint64_t lowest, unit, highest; /* unit 0: all are the same */
    uint64_t range;
    const struct numbers_loops *loops; /* the fastest ones that this processor can run */
};

/* Reads the beginning. */
struct numbers numbers_begin(struct stripe_cursor *c);
/* Reads the rest if the unit is not 0. Of the n rows, the selected ones get their numbers, from
 * lowest to highest. `ret` has room for whole groups, and NUMBERS_SLACK_BYTES after the cursor's
 * end are readable. */
void numbers_unpack(struct stripe_cursor *c, const struct numbers *head, uint32_t n,
                    struct stripe_selection selected, uint64_t *ret);

/* The loops of numbers_lanes.h for one instruction set. Their n is a multiple of NUMBERS_GROUP. */
struct numbers_loops {
    bool (*works)(void);
    void (*get_codes)(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret);
    /* Turns codes into numbers. `ret` may be `code`. */
    void (*get_values)(enum numbers_form form, const struct numbers *head, uint32_t n,
                       const uint64_t *code, uint64_t *ret);
    /* Turns each code into the sum of its step and of those at its place in all earlier groups. */
    void (*get_sums)(enum numbers_form form, uint32_t n, uint64_t *code);
};
extern const struct numbers_loops numbers_avx512, numbers_avx2, numbers_baseline;
/* Those of this architecture, the fastest first. The last is numbers_baseline. */
extern const struct numbers_loops *const numbers_all_loops[];

#endif
