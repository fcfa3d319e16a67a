/*
 * numbers_wide.h - what numbers.c leaves to a processor with wide vectors.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_NUMBERS_WIDE_H
#define SLUICE_CLUSTER_COLUMNS_NUMBERS_WIDE_H

#include "cluster/columns/numbers.h"

enum numbers_form { NUMBERS_PLAIN, NUMBERS_SIGNED_STEPS, NUMBERS_RISING_STEPS, NUMBERS_FORMS };

static inline uint64_t numbers_mask(unsigned width)
{
    return width < 64 ? (1ull << width) - 1 : UINT64_MAX;
}

/* Whether this processor can run the two functions below. */
bool numbers_wide_works(void);
/* As get_codes() and get_values() of numbers.c. */
void numbers_wide_codes(const uint8_t *from, uint32_t n, unsigned width, uint64_t *ret);
void numbers_wide_values(enum numbers_form form, const struct numbers *head, uint32_t n,
                         uint64_t *code);

#endif
