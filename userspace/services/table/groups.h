/*
 * groups.h - the rows of a sealed sorter, and how they become the row groups of its files. The pool
 * makes several groups at a time, also those of the next files. The bytes do not depend on that.
 *
 * Thread:  the sorter's owner.
 */
#ifndef SLUICE_TABLE_GROUPS_H
#define SLUICE_TABLE_GROUPS_H

#include "table/columns/event_columns.h"
#include "table/parquet/parquet.h"
#include "table/sorter.h"

struct row {
    uint64_t time_ns;
    uint32_t series : 31;
    uint32_t amends : 1; /* it is a cancel or a correction */
    uint16_t event_bytes, enrichment_bytes;
    uint8_t bytes[]; /* COLUMN_SLACK_BYTES after them are readable */
};

static inline size_t row_bytes(const struct row *r)
{
    return (sizeof *r + r->event_bytes + r->enrichment_bytes + 7) & ~(size_t)7;
}

struct sorted_row {
    uint64_t time_ns;
    const struct row *row;
};

struct series {
    const uint8_t *symbol; /* in its first row */
    uint32_t symbol_bytes, hash;
    int32_t day;
    uint8_t type, piece;
    uint32_t file; /* as given to sorter_add() */
    uint32_t amendments;
    uint32_t rows, end; /* in `order` */
    uint64_t first, last, first_ns, last_ns, row_bytes;
};

static inline bool series_share_file(const struct series *a, const struct series *b)
{
    return a->day == b->day && a->type == b->type && a->file == b->file && a->piece == b->piece;
}

/* The columns of a file. If its type has a schema, they end with schema_error and that struct. */
struct file_columns {
    struct column_schema all;
    struct column *of_schema; /* the caller frees it; may be NULL */
};

/* schema may be NULL. Returns 0 or -ENOMEM. */
int file_columns_init(struct file_columns *c, struct table_shape shape,
                      const struct schema *schema);

/* Writes the groups of the sorter's next file, and notes in f what their values have shown. */
[[nodiscard]] int groups_write_file(struct sorter *s, const struct file_style *style,
                                    struct parquet *p, struct sorter_file *f);
void groups_close(struct groups *all); /* safe on NULL */

#endif
