/*
 * ticks.h - trades and quotes for benches: real ones from a file, or generated ones with 1,000
 * symbols. Any error ends the program.
 */
#ifndef SLUICE_TESTS_LIB_TICKS_H
#define SLUICE_TESTS_LIB_TICKS_H

#include "base/output/byte_range.h"

#define TICKS_SYMBOLS 1000u

struct ticks {
    struct buffer all; /* the encoded events, back to back */
    size_t *end;
    size_t n, room;
};

/* Reads the table that SLUICE_TICKS names, as `sluice send --csv` would. It may be compressed with
 * zstd. Without that variable, there are no ticks. */
void ticks_read(struct ticks *ret);
/* Makes n ticks, step_ns apart on average. A symbol's share falls with its rank. */
void ticks_generate(struct ticks *ret, size_t n, uint64_t step_ns);
void ticks_fini(struct ticks *t);

static inline const uint8_t *ticks_at(const struct ticks *t, size_t i, size_t *ret_bytes)
{
    size_t begin = i > 0 ? t->end[i - 1] : 0;

    *ret_bytes = t->end[i] - begin;
    return t->all.data + begin;
}

#endif
