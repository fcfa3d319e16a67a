/*
 * bands.h - divides the prices, sizes and counts of plain rows at the numbers of a pattern.
 *
 * For {"price": [{"numeric": [">", 100]}]}, a price has one of three bands: below 100, at it, or
 * above it. A pattern treats all numbers of a band alike, so it need not be asked for each price.
 *
 * Thread:  one owner. Nothing is allocated.
 */
#ifndef SLUICE_STORE_QUERY_BANDS_H
#define SLUICE_STORE_QUERY_BANDS_H

#include "pattern/pattern.h"
#include "query/engine/scan.h"

#define BANDS_CUTS_MAX 8u /* of a field; a number of the pattern makes one or two */

struct bands {
    uint8_t type;    /* TRADE or QUOTE */
    uint32_t fields; /* that the bands stand for, with their scales; 0: there are too many cuts */
    uint64_t keys;   /* a key is below this */
    unsigned n;
    struct banded {
        uint8_t field, scale_field, cuts;
        bool is_price;
        __int128 cut[BANDS_CUTS_MAX]; /* in units of 10^-18; a band ends with each */
    } of[EVENT_NUMBERS];
};

/* fields: those that the pattern reads. */
void bands_init(struct bands *ret, const struct pattern *p, uint32_t fields, uint8_t type);

/* Gives each plain row of a loaded chunk a key, which tells the bands of all its numbers. */
void bands_find(const struct bands *b, const struct scan *s, unsigned chunk,
                uint64_t ret[STRIPE_CHUNK_ROWS]);

#endif
