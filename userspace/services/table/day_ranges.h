/*
 * day_ranges.h - a set of days that fits into a snapshot's summary. When it would need more ranges
 * than it has room for, it also takes the days between the two nearest ones.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_TABLE_DAY_RANGES_H
#define SLUICE_TABLE_DAY_RANGES_H

#include <stdint.h>

#define DAY_RANGES_MAX 8u

/* Zeroed, it is empty. */
struct day_ranges {
    unsigned n;
    struct day_range {
        int32_t first, last;
    } at[DAY_RANGES_MAX + 1]; /* in order; the last one is only used while a range is added */
};

/* Days before 1970 are left out. */
void day_ranges_add(struct day_ranges *r, int32_t first, int32_t last);
void day_ranges_join(struct day_ranges *r, const struct day_ranges *more);
bool day_ranges_have(const struct day_ranges *r, int32_t day);

#endif
