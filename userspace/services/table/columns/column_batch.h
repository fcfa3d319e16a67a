/*
 * column_batch.h - rows in memory, column by column, in the layout of Apache Arrow.
 *
 * A value is put at its row, and the rows that were left out before it become null. So a column
 * costs nothing for the rows that do not have it.
 *
 * In Arrow, the children of a struct have its rows. For Parquet they are packed: they have only the
 * rows in which the struct is not null. A required struct has nothing but its length.
 *
 * Thread:  one owner.
 * Memory:  grows with the rows, and is kept for the next ones.
 * Errors:  without memory a value is dropped and `failed` is set, which column_batch_end() reports.
 */
#ifndef SLUICE_TABLE_COLUMNS_COLUMN_BATCH_H
#define SLUICE_TABLE_COLUMNS_COLUMN_BATCH_H

#include <string.h>

#include "table/columns/column.h"

#define COLUMN_SLACK_BYTES 16u /* can be read and written after the last text */

struct column_vector {
    const struct column *column;
    uint32_t length, room; /* in values */
    uint32_t nulls;
    bool failed;
    bool is_packed; /* an optional struct, for Parquet */
    uint8_t *valid; /* a bit for each value; those after `length` are set */
    /* Numbers, and a byte for each boolean. The types from text on have length + 1 offsets. */
    void *values;
    uint8_t *text;
    size_t text_room;
    struct column_vector *child;
};

struct column_batch {
    struct column_schema schema;
    uint32_t rows; /* the caller counts them */
    struct column_vector vector[COLUMNS_MAX];
};

/* What a file says about itself, as the keys and values of its metadata. */
struct column_notes {
    unsigned n;
    struct {
        const char *key, *value; /* borrowed */
    } at[8];
};

/* How many vectors a column has: its own, and those within it. */
unsigned column_vectors(const struct column *c);

/* column_batch_fini() may follow in every case. */
int column_batch_init(struct column_batch *b, const struct column_schema *schema);
void column_batch_fini(struct column_batch *b);
/* Fills all vectors up to `rows` with nulls, as the writers need them. Returns 0 or -ENOMEM. */
int column_batch_end(struct column_batch *b);
/* The same for one vector. */
int column_vector_end(struct column_vector *v, uint32_t rows);
void column_batch_clear(struct column_batch *b);
/* About the memory that its rows take. It adds up all vectors, so ask once in many rows. A batch
 * must stay below 2 GiB. */
size_t column_batch_bytes(const struct column_batch *b);

/* --- reading ---------------------------------------------------------------------------------- */

static inline bool column_has_offsets(enum column_type type) { return type >= COLUMN_TEXT; }

/* Bytes of each entry of `values`. */
static inline unsigned column_width(enum column_type type)
{
    return type == COLUMN_BOOL                                                      ? 1
           : type == COLUMN_DECIMAL                                                 ? 16
           : type == COLUMN_INT || type == COLUMN_FLOAT || column_has_offsets(type) ? 4
                                                                                    : 8;
}

/* The row of its children at which a row of a struct, a list or a map begins. */
static inline uint32_t column_child_row(const struct column_vector *v, uint32_t row)
{
    return v->column->type == COLUMN_STRUCT && !v->is_packed ? row
                                                             : ((const uint32_t *)v->values)[row];
}

static inline bool column_is_valid(const struct column_vector *v, uint32_t row)
{
    return v->valid[row / 8] >> row % 8 & 1;
}

/* --- writing: at most one value for a row, and the rows in rising order ----------------------- */

bool column_pad(struct column_vector *v, uint32_t row);
[[nodiscard]] bool column_grow_text(struct column_vector *v, size_t bytes);

/* For a caller that writes n values itself, from `row` on, and then adds n to the length. */
bool column_make_room(struct column_vector *v, uint32_t row, uint32_t n);

/* For such a value, which is 0 or empty. */
static inline void column_set_null(struct column_vector *v, uint32_t row)
{
    v->valid[row / 8] &= (uint8_t) ~(1u << row % 8);
    v->nulls++;
}

/* Makes `row` the last one. */
static inline bool column_reach(struct column_vector *v, uint32_t row)
{
    if (__builtin_expect(v->length != row || row == v->room, 0) && !column_pad(v, row))
        return false;
    v->length = row + 1;
    return true;
}

static inline void column_put_bool(struct column_vector *v, uint32_t row, bool value)
{
    if (column_reach(v, row))
        ((bool *)v->values)[row] = value;
}

static inline void column_put_int(struct column_vector *v, uint32_t row, int32_t value)
{
    if (column_reach(v, row))
        ((int32_t *)v->values)[row] = value;
}

/* For all types of 8 bytes. A time is in the schema's unit. */
static inline void column_put_long(struct column_vector *v, uint32_t row, int64_t value)
{
    if (column_reach(v, row))
        ((int64_t *)v->values)[row] = value;
}

/* In units of the schema's last decimal. */
static inline void column_put_decimal(struct column_vector *v, uint32_t row, __int128 value)
{
    if (column_reach(v, row))
        ((__int128 *)v->values)[row] = value;
}

/* Returns the place for a text of so many bytes, or NULL. */
static inline uint8_t *column_put_room(struct column_vector *v, uint32_t row, size_t bytes)
{
    uint32_t *offset;

    if (!column_reach(v, row))
        return NULL;
    offset = (uint32_t *)v->values + row;
    offset[1] = offset[0];
    if (offset[0] + bytes >= v->text_room && !column_grow_text(v, offset[0] + bytes))
        return NULL;
    offset[1] += (uint32_t)bytes;
    return v->text + offset[0];
}

static inline void column_put_text(struct column_vector *v, uint32_t row, const void *text,
                                   size_t bytes)
{
    uint8_t *to = column_put_room(v, row, bytes);

    if (to != NULL)
        memcpy(to, text, bytes);
}

/* Its children then get their values at column_child_row(). False: there is no memory. */
static inline bool column_put_struct(struct column_vector *v, uint32_t row)
{
    if (!column_reach(v, row))
        return false;
    ((uint32_t *)v->values)[row + 1] = ((uint32_t *)v->values)[row] + 1;
    return true;
}

/* A list or a map gets the entries that were put into its children since its last row. The row of
 * the next entry is the length of the first child. */
static inline void column_put_entries(struct column_vector *v, uint32_t row)
{
    if (column_reach(v, row))
        ((uint32_t *)v->values)[row + 1] = v->child->length;
}

#endif
