/*
 * parquet_chunk.h - writes the pages of one column in one row group, and finds its bounds.
 *
 * Thread:  one owner.
 * Memory:  one encoder serves all columns of a file.
 * Errors:  -ENOMEM, or those of the sink.
 */
#ifndef SLUICE_TABLE_PARQUET_PARQUET_CHUNK_H
#define SLUICE_TABLE_PARQUET_PARQUET_CHUNK_H

#include "table/parquet/parquet_encoding.h"

/* The numbers of parquet.thrift. */
enum { PARQUET_PLAIN = 0, PARQUET_RLE = 3, PARQUET_RLE_DICTIONARY = 8 };
enum { PARQUET_DATA_PAGE = 0, PARQUET_DICTIONARY_PAGE = 2 };

struct parquet_chunk {
    uint64_t bytes, plain_bytes; /* in the file, and without compression */
    uint64_t dictionary_bytes;   /* it comes first; 0: there is none */
    uint64_t values, nulls;      /* a list without entries counts as a null */
    uint32_t data_pages;
    uint32_t nans;
    struct parquet_value lower, upper; /* in the vector, if not all values are null */
};

/* The vectors from a column of the batch down to one that has no children. */
struct parquet_path {
    const struct column_vector *at[COLUMN_DEPTH_MAX];
    unsigned n;
};

static inline const struct column_vector *parquet_leaf(const struct parquet_path *path)
{
    return path->at[path->n - 1];
}

struct parquet_encoder;

int parquet_encoder_open(struct parquet_encoder **ret, struct column_sink sink);
/* e may be NULL. */
void parquet_encoder_close(struct parquet_encoder *e);

/* A column without any value needs no column_vector_end() before. */
[[nodiscard]] int parquet_chunk_write(struct parquet_encoder *e, const struct parquet_path *path,
                                      uint32_t rows, struct parquet_chunk *ret);

/* Is a less than b, in Parquet's order for the type? */
bool parquet_value_is_less(enum column_type type, struct parquet_value a, struct parquet_value b);

#endif
