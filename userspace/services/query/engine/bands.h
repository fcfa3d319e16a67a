/*
 * bands.h - divides the numbers of plain rows at those of a pattern: prices, sizes and counts, and
 * the numbers of a schema that are in no list. Of a schema's fields, it also tells which a row has.
 *
 * For {"price": [{"numeric": [">", 100]}]}, a price has one of three bands: below 100, at it, or
 * above it. A pattern treats all numbers of a band alike, so it need not be asked for each price.
 *
 * Thread:  one owner. Nothing is allocated.
 */
#ifndef SLUICE_STORE_QUERY_BANDS_H
#define SLUICE_STORE_QUERY_BANDS_H

#include "base/decimal.h"
#include "pattern/pattern.h"
#include "query/engine/scan.h"

#define BANDS_CUTS_MAX 8u /* of a field; a number of the pattern makes one or two */

struct bands {
    uint8_t type;    /* TRADE, QUOTE, or one with a schema */
    uint32_t fields; /* of a trade or quote: those that the bands stand for, with their scales */
    uint64_t keys;   /* a key is below this */
    unsigned n;      /* also 0 if there are too many cuts */
    struct banded {
        uint8_t field, scale_field, cuts;
        bool is_price;
        const struct schema_field *of; /* if not NULL, it is in place of the above fields */
        bool has_bands;                /* else the key only tells whether a row has that field */
        /* A band ends with each. They are units of 10^-18, or for `of` the ranks of bands.c. */
        __int128 cut[BANDS_CUTS_MAX];
        /* Of a trade or quote: the cuts in the units of each scale, with prices raised by 2^63.
         * Those that are below every number are only counted. The others rise, up to UINT64_MAX. */
        struct scaled_cuts {
            uint64_t cut[BANDS_CUTS_MAX];
            unsigned below;
        } at_scale[DECIMAL_SCALE_MAX + 1];
    } of[EVENT_NUMBERS];
};

/* fields: those that the pattern reads. The schema is the type's, or NULL. */
void bands_init(struct bands *ret, const struct pattern *p, uint32_t fields, uint8_t type,
                const struct schema *schema);
/* With n > 0: do the keys of bands_find() tell all that the pattern reads in a schema's field? */
bool bands_stand_for(const struct bands *b, const struct pattern *p, const struct schema_field *f);

/* Gives each selected plain row of a chunk a key, which tells the bands of all its numbers. */
void bands_find(const struct bands *b, const struct scan *s, unsigned chunk,
                struct stripe_selection selected, uint64_t ret[STRIPE_CHUNK_ROWS]);
/* Deselects the plain rows that have the key of the first one, as far as one comparison for each
 * row can tell. `room` may be selected.row. */
struct stripe_selection bands_skip_alike(const struct bands *b, const struct scan *s,
                                         unsigned chunk, struct stripe_selection selected,
                                         uint16_t *room);

#endif
