/*
 * json_number.h - numbers as JSON writes them, compared exactly: of any length, never as a double.
 *
 * Thread:  any; nothing is allocated. A decimal borrows the text that it was read from.
 */
#ifndef SLUICE_BASE_JSON_JSON_NUMBER_H
#define SLUICE_BASE_JSON_JSON_NUMBER_H

#include <stddef.h>
#include <stdint.h>

struct decimal {
    const char *digits; /* from the first to the last one that is not 0, with the point between */
    uint32_t bytes;     /* 0: the number is 0 */
    bool negative;
    int64_t magnitude; /* the power of ten of the first digit */
};

/* text is a JSON number. Exponents of more than twelve digits are not told apart. */
struct decimal decimal_read(const char *text, size_t bytes);

/* Below, at or above 0, as a is to b. */
int decimal_compare(const struct decimal *a, const struct decimal *b);

/* Above every number of an event, in units of 10^-18. */
#define DECIMAL_UNITS_MAX ((__int128)1 << 125)

/* How many units of 10^-scale d has, rounded down, and between -DECIMAL_UNITS_MAX and
 * DECIMAL_UNITS_MAX. *ret_is_exact: nothing was lost by that. */
__int128 decimal_units(const struct decimal *d, unsigned scale, bool *ret_is_exact);

#endif
