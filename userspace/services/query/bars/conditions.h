/*
 * conditions.h - a table of sale conditions: what a trade counts for in a bar (docs/read/bars.md).
 *
 * A rule is a set of restrictions. A trade has the restrictions of all its conditions.
 *
 * Thread:  any; a table does not change after it was read.
 * Errors:  -EINVAL with a sentence that begins with file, line and column; -ENOMEM.
 */
#ifndef SLUICE_STORE_BARS_CONDITIONS_H
#define SLUICE_STORE_BARS_CONDITIONS_H

#include "config/yaml.h"

enum condition_rule {
    SALE_NO_OPEN_CLOSE = 1 << 0,
    SALE_FIRST = 1 << 1,
    SALE_SAME_VENUE = 1 << 2,
    SALE_OPEN_CLOSE_EXTENDED = 1 << 3,
    SALE_OFFICIAL_OPEN = 1 << 4,
    SALE_OFFICIAL_CLOSE = 1 << 5,
    SALE_NO_HIGH_LOW = 1 << 6,
    SALE_HIGH_LOW_EXTENDED = 1 << 7,
    SALE_NO_VOLUME = 1 << 8,
    SALE_LISTING_ONLY = 1 << 9,
    SALE_AUCTION = 1 << 10,
    SALE_UNDECIDED = 1 << 11, /* it is special, and the query has no table */
};

struct conditions {
    uint16_t rule[256];
};

#define CONDITIONS_NO_TABLE "none" /* in place of a table: all trades count in full */

/* The table of a query that has none: it only marks the special conditions. */
void conditions_undecided(struct conditions *ret);

/* Is this the name of a table that ships with Sluice? */
bool conditions_is_shipped(const char *name);

/* text: such a name, or a table. file: the name that errors show. */
int conditions_read(struct conditions *ret, const char *file, const char *text,
                    char error[YAML_ERROR_BYTES]);

static inline unsigned conditions_rule(const struct conditions *c, const uint8_t *text, size_t n)
{
    unsigned rule = 0;

    for (size_t i = 0; i < n; i++)
        rule |= c->rule[text[i]];
    return rule;
}

#endif
