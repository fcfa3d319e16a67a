/*
 * stripe_reader.h - the state of a stripe's reader, for stripe_load.c and stripe_restore.c.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_STRIPE_READER_H
#define SLUICE_CLUSTER_COLUMNS_STRIPE_READER_H

#include <zstd.h>

#include "cluster/columns/stripe_format.h"

/* Where the event of a place is. */
struct stripe_row {
    uint16_t chunk, row, symbol;
};

struct stripe_reader {
    const struct stripe *stripe;
    /* These are in the slabs. */
    struct stripe_vector **vector; /* for each chunk; NULL, or without values: not loaded */
    uint32_t *receive_delta;       /* by place; NULL: not loaded */
    const uint8_t *rest;
    struct stripe_row *row; /* by place; NULL until everything is loaded */
    size_t text_bytes;

    struct slab *slabs, *slab; /* all, and the one that is being filled */
    size_t slabs_bytes;
    struct buffer light, heavy;
    const struct stripe_chunk *light_of; /* whose piece that is; NULL: none */
    ZSTD_DCtx *zstd;
};

/* stripe_restore.c: writes the message that a row has in the parts of v. Returns its end, or NULL
 * if that is past `end`. It may write up to 64 bytes behind `end`. */
uint8_t *stripe_put_parts(uint8_t *to, const uint8_t *end, const struct stripe_vector *v,
                          uint32_t row);

#endif
