/*
 * event_batch.h - turns stored events into the rows of a batch.
 *
 * A value that its column cannot hold is rounded, null, or made UTF-8, and the event's bytes go
 * into `raw` (docs/read/export.md). So do those of an event with the producer's own fields.
 *
 * Thread:  one owner.
 * Memory:  that of the batch (column_batch.h). Events are copied.
 * Errors:  -ENOMEM; -EBADMSG: the bytes are no event. After an error the batch can only be closed.
 */
#ifndef SLUICE_TABLE_COLUMNS_EVENT_BATCH_H
#define SLUICE_TABLE_COLUMNS_EVENT_BATCH_H

#include "base/protobuf/event_vectors.h"
#include "store/event_out.h"
#include "table/columns/column_batch.h"
#include "table/columns/event_columns.h"

#define EVENT_BATCH_VECTOR_ROWS 128u

struct event_batch;

/* The schema has columns of event_columns.h, and is copied. With groups_others, all types that
 * Sluice does not know are `_other` in `type`, so that the column can be a partition's. */
int event_batch_open(struct event_batch **ret, const struct column_schema *schema,
                     bool groups_others);
/* b may be NULL. */
void event_batch_close(struct event_batch *b);

/* From now on, trades have this name, of at most 15 bytes, in the column `type`. */
void event_batch_rename_trades(struct event_batch *b, const char *name);

/* Adds a row. Of an event_out only the event and the enrichment are read, which may also be in the
 * event's bytes. quote fills the columns of a quote in the row of a trade, and may be NULL.
 * type_name is as for event_view_init(). Returns 0, or 1 if a decimal was rounded. */
int event_batch_add(struct event_batch *b, const struct event_out *event,
                    const struct event_out *quote, const char *(*type_name)(unsigned type));
/* The same without a quote, for the bytes of event_out_write(). It saves a copy, because
 * COLUMN_SLACK_BYTES after them have to be readable. */
int event_batch_add_written(struct event_batch *b, const uint8_t *written, size_t event_bytes,
                            size_t enrichment_bytes, const char *(*type_name)(unsigned type));

/* The fields that event_batch_add() reads, as a set of event_vectors.h. */
uint32_t event_batch_fields(const struct event_batch *b);
/* Adds n rows of the vectors, beginning with `from`, as event_batch_add() would add their events.
 * n is at most EVENT_BATCH_VECTOR_ROWS. Returns how many rows have a rounded decimal. */
int event_batch_add_vectors(struct event_batch *b, const struct event_vectors *events,
                            uint32_t from, uint32_t n);

/* The decimals that all prices and sizes so far would fit in, or 0 if none was rounded. */
unsigned event_batch_decimals_needed(const struct event_batch *b);

/* Did the last call add a value that its column cannot hold, while `raw` is not chosen? */
bool event_batch_lost_value(const struct event_batch *b);

/* Its rows, to be written and then cleared. */
struct column_batch *event_batch_rows(struct event_batch *b);

/* Can an event of the type with this number have a value in that column? */
bool event_batch_fills(enum event_column column, unsigned type);

#endif
