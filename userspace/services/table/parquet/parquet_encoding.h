/*
 * parquet_encoding.h - the encodings of Parquet's pages: PLAIN, dictionaries, and the hybrid of
 * runs and packed bits for levels and for the indexes into a dictionary.
 *
 * Thread:  any; no state.  Errors:  those of buffer.h.
 */
#ifndef SLUICE_TABLE_PARQUET_PARQUET_ENCODING_H
#define SLUICE_TABLE_PARQUET_PARQUET_ENCODING_H

#include "base/output/buffer.h"
#include "table/columns/column_batch.h"

#define PARQUET_DICTIONARY_MAX (16u << 10)
#define PARQUET_WHOLE_BYTES    9u /* of COLUMN_WHOLE: Iceberg demands the fewest possible */

/* A value as it is in a vector. */
struct parquet_value {
    const uint8_t *data;
    uint32_t bytes;
};

/* width is column_width(), or 0 for text. */
static inline struct parquet_value parquet_value_at(const struct column_vector *v, unsigned width,
                                                    uint32_t at)
{
    const uint32_t *offset = v->values;

    if (width == 0)
        return (struct parquet_value){ v->text + offset[at], offset[at + 1] - offset[at] };
    return (struct parquet_value){ (const uint8_t *)v->values + (size_t)at * width, width };
}

/* Of a float or a double. */
static inline double parquet_real(struct parquet_value v)
{
    return v.bytes == sizeof(float) ? *(const float *)v.data : *(const double *)v.data;
}

static inline unsigned parquet_width(enum column_type type)
{
    return column_has_offsets(type) ? 0 : column_width(type);
}

/* Appends the values at these places of the vector, which are in rising order. */
void parquet_put_plain(struct buffer *out, const struct column_vector *v, const uint32_t *at,
                       size_t n);

/* Appends n numbers of so many bits. */
void parquet_put_hybrid(struct buffer *out, const uint16_t *number, size_t n, unsigned bits);
/* The same for one number of at most eight bits, n times. */
void parquet_put_run(struct buffer *out, uint8_t number, size_t n);

struct parquet_dictionary {
    uint32_t entries;
    uint32_t at[PARQUET_DICTIONARY_MAX]; /* where each entry is first in the vector */
    uint32_t slot[2 * PARQUET_DICTIONARY_MAX];
};

/* Finds the different values among those at these places, and the index of each one. False: they
 * are too many for a dictionary to pay. */
bool parquet_dictionary_make(struct parquet_dictionary *d, const struct column_vector *v,
                             const uint32_t *at, size_t n, uint16_t *ret_index);

#endif
