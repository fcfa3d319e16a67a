/*
 * parquet.h - writes an Apache Parquet file, with one row group for each batch.
 *
 * It has field ids and statistics, and PLAIN or dictionary pages under zstd, which every reader
 * knows. The sink gets the bytes in their order. A file that is not finished has no footer, so no
 * reader takes it for whole.
 *
 * Thread:  one owner.
 * Memory:  about 5 MiB. For each column without children 1 KiB, and about 100 bytes for each row
 *          group until the footer is written.
 * Errors:  -ENOMEM, or those of the sink. After an error the writer can only be closed.
 */
#ifndef SLUICE_TABLE_PARQUET_PARQUET_H
#define SLUICE_TABLE_PARQUET_PARQUET_H

#include "table/columns/column_batch.h"

/* A batch of so many bytes should end its row group. */
#define PARQUET_GROUP_BYTES (48u << 20)

#define PARQUET_BOUND_BYTES 128u

/* In Iceberg's form for single values: a boolean is one byte, other numbers and times are
 * little-endian, a decimal is big-endian in the fewest bytes, and text is as it is. */
struct parquet_bound {
    uint32_t bytes;
    uint8_t data[PARQUET_BOUND_BYTES];
};

/* The statistics of a column that has no children. */
struct parquet_column_summary {
    const struct column *column;
    int32_t id;
    bool is_child;          /* it is in a list or a map, at any depth */
    uint64_t bytes;         /* in the file */
    uint64_t values, nulls; /* `values` includes the nulls, and those the empty lists */
    bool has_bounds;        /* false: all values are null, one is NaN, or a bound is too long */
    bool has_nan;
    struct parquet_bound lower, upper;
};

struct parquet_summary {
    uint64_t bytes, rows;
    const struct parquet_column_summary *column;
    unsigned columns;
    const uint64_t *group_offset; /* where each row group begins */
    size_t groups;
};

struct parquet;

/* Copies the schema, which has microseconds. Writes nothing yet. */
int parquet_open(struct parquet **ret, const struct column_schema *schema, struct column_sink sink);
/* p may be NULL. */
void parquet_close(struct parquet *p);

/* Writes the batch, which has the same schema, and clears it. An empty one writes nothing. */
[[nodiscard]] int parquet_write(struct parquet *p, struct column_batch *b);
/* The same in two steps, of which any thread may take the first. *g is NULL at first, and can be
 * used again. The batch has rows, and must not change in between. */
struct parquet_group;
int parquet_encode(struct parquet_group **g, struct column_batch *b);
[[nodiscard]] int parquet_write_encoded(struct parquet *p, struct column_batch *b,
                                        const struct parquet_group *g);
void parquet_group_close(struct parquet_group *g); /* safe on NULL */
/* The footer gets these as its key-value metadata. */
void parquet_set_notes(struct parquet *p, const struct column_notes *notes);
/* Writes the footer. */
[[nodiscard]] int parquet_finish(struct parquet *p);

/* A summary of the file so far. It is borrowed from the writer. */
const struct parquet_summary *parquet_summary(const struct parquet *p);

#endif
