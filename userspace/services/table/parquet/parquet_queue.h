/*
 * parquet_queue.h - encodes the row groups of a file on the pool's threads, while the caller fills
 * the next batch. The file has the same bytes as with parquet_write().
 *
 * Thread:  one owner at a time.
 * Memory:  PARQUET_QUEUE_SLOTS more batches, each with an encoder and its pages.
 * Errors:  as parquet.h. That of a row group may come with a later call.
 */
#ifndef SLUICE_TABLE_PARQUET_PARQUET_QUEUE_H
#define SLUICE_TABLE_PARQUET_PARQUET_QUEUE_H

#include "table/parquet/parquet.h"

#define PARQUET_QUEUE_SLOTS 2u

struct parquet_queue;

/* Borrows the file, which has this schema. */
int parquet_queue_open(struct parquet_queue **ret, struct parquet *file,
                       const struct column_schema *schema);
/* Drops the row groups that were not written. q may be NULL. */
void parquet_queue_close(struct parquet_queue *q);

/* Takes the rows of the batch, which has some, and leaves it empty. */
int parquet_queue_add(struct parquet_queue *q, struct column_batch *b);
/* Writes all row groups that were added. */
[[nodiscard]] int parquet_queue_flush(struct parquet_queue *q);

#endif
