/*
 * sorter.h - collects events in memory, and turns them into one Parquet file for each day and type,
 * sorted by symbol and time. Events with equal times keep the order of the log.
 *
 * It is filled, sealed, and then emptied file by file. The number of days does not matter for its
 * memory: all of them share one arena.
 *
 * Thread:  one owner.
 * Memory:  bytes_max and one more record, and one file while that is made, with up to four row
 *          groups. An empty one keeps the pages of its last rows, until sorter_clear().
 * Errors:  -ENOMEM, or those of table/columns/event_batch.h.
 */
#ifndef SLUICE_TABLE_SORTER_H
#define SLUICE_TABLE_SORTER_H

#include "base/hash.h"
#include "table/data_file.h"

/* A file's bytes depend on these settings, and on its rows. */
struct file_style {
    struct table_shape shape;
    type_name_fn names;
    const struct schemas *schemas;
};

/* Zeroed, with bytes_max, it is empty. */
struct sorter {
    size_t bytes_max;

    uint8_t *arena; /* the rows, in the order of the log */
    size_t arena_bytes, rows;
    struct series *series; /* one for each day, type and symbol */
    size_t series_n, series_room;
    uint32_t *slot; /* a hash table of the series: their places + 1 */
    size_t slots;
    uint8_t hash_key[HASH_KEY_BYTES];

    struct sorted_row *order; /* NULL: not sealed */
    size_t next;              /* the first series of the next file */
    struct groups *groups;    /* the row groups that the pool is making */
};

struct sorter_file {
    struct data_file facts;
    struct iceberg_file described; /* for iceberg_write(), but without level and note */
    uint8_t *data;                 /* the caller frees it */
    size_t room, series_end;
    uint32_t checksum;
    unsigned decimals_needed; /* 0: no value is rounded */
};

void sorter_clear(struct sorter *s);
/* The same, but the next rows get the pages of these, because the kernel takes longer to provide
 * new pages than the sorter takes to fill them. */
void sorter_empty(struct sorter *s);

/* Copies the event. Events with different numbers in `file` go into different files. */
int sorter_add(struct sorter *s, const struct event_out *event, uint8_t type, uint32_t file);
/* To be asked after each record. A full sorter takes no further one. */
bool sorter_is_full(const struct sorter *s);

/* Does nothing if it is empty. */
int sorter_seal(struct sorter *s);
static inline bool sorter_is_sealed(const struct sorter *s) { return s->order != NULL; }
/* How many a sealed sorter will make. */
size_t sorter_files(const struct sorter *s);

/* Tells the facts of a sealed sorter's next file, and its series_end, without making it. */
void sorter_describe(const struct sorter *s, struct sorter_file *ret);
/* Makes the next file of a sealed sorter. It is the same one until sorter_pass(), which empties the
 * sorter after the last one. */
int sorter_make_file(struct sorter *s, const struct file_style *style, struct sorter_file *ret);
void sorter_pass(struct sorter *s, const struct sorter_file *made);

#endif
