/*
 * numbers.h - packs the numbers of a chunk's column into few bits. Unpacking takes about a
 * nanosecond for each, which is several times as fast as zstd.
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

#define NUMBERS_BYTES_MAX (STRIPE_CHUNK_ROWS * 20u + 64u)

/* Writes 1 to STRIPE_CHUNK_ROWS numbers, and returns the end. */
uint8_t *numbers_pack(uint8_t to[NUMBERS_BYTES_MAX], const uint64_t *value, uint32_t n);

struct numbers {
    uint64_t lowest, unit, highest; /* unit 0: all are the same */
    uint64_t range;
    bool is_wide; /* the processor unpacks eight at a time */
};

/* Reads the beginning. */
struct numbers numbers_begin(struct stripe_cursor *c);
/* Reads the rest if the unit is not 0, with numbers from lowest to highest. 8 bytes after
 * the cursor's end are readable. */
void numbers_unpack(struct stripe_cursor *c, const struct numbers *head, uint32_t n, uint64_t *ret);

#endif
