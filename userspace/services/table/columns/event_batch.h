/*
 * event_batch.h - turns stored events into the rows of a batch.
 *
 * A value that its column cannot hold is rounded, null, or made UTF-8, and the event's bytes go
 * into `raw` (docs/read/export.md). So do those of an event with the producer's own fields.
 *
 * A body that is all in the struct of its message is not also in `body` or `body_base64`. A message
 * or a field that does not fit its schema is null, and so is a time that Arrow cannot hold. Then
 * `schema_error` says why. A column reads a body by its own schema, whichever is in force.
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

/* The schema is copied. It has columns of event_columns.h and schema_columns.h, which are borrowed.
 * The caller fills any others. With groups_others, all types that Sluice does not know are `_other`
 * in `type`, so that the column can be a partition's. */
int event_batch_open(struct event_batch **ret, const struct column_schema *schema,
                     bool groups_others);
/* b may be NULL. */
void event_batch_close(struct event_batch *b);

/* From now on, events of the type have this name, of at most 15 bytes, in the column `type`. */
void event_batch_rename_type(struct event_batch *b, uint8_t type, const char *name);

/* Says that the user has named the columns. `body` then has every body, and `schema_error` is also
 * filled for the types that have no column. */
void event_batch_set_named(struct event_batch *b);
/* Borrows an export's schemas and names (event/event_message.h). */
struct event_reading;
void event_batch_set_reading(struct event_batch *b, struct event_reading *reading);

/* Adds a row. Of an event_out only the event and the enrichment are read, which may also be in the
 * event's bytes. quote fills the columns of a quote in the row of a trade, and may be NULL.
 * type_name is as for event_view_init(). Returns 0, or 1 if a decimal was rounded. */
int event_batch_add(struct event_batch *b, const struct event_out *event,
                    const struct event_out *quote, const char *(*type_name)(unsigned type));
/* The same without a quote, for the bytes of event_out_write(). It saves a copy, because
 * COLUMN_SLACK_BYTES after them have to be readable. */
int event_batch_add_written(struct event_batch *b, const uint8_t *written, size_t event_bytes,
                            size_t enrichment_bytes, const char *(*type_name)(unsigned type));

/* The fields that event_batch_add() reads, as a set of event_vectors.h. If it names EVENT_BODY,
 * vectors of a type with a schema need ordinary bodies, and event_batch_takes_bodies(). */
uint32_t event_batch_fields(const struct event_batch *b);
/* Can its columns be filled from ordinary bodies of this schema? */
bool event_batch_takes_bodies(const struct event_batch *b, const struct schema *s);
/* Adds n rows of the vectors, beginning with `from`, as event_batch_add() would add their events.
 * n is at most EVENT_BATCH_VECTOR_ROWS. Returns how many rows have a rounded decimal. */
int event_batch_add_vectors(struct event_batch *b, const struct event_vectors *events,
                            uint32_t from, uint32_t n);

/* The decimals that all prices and sizes so far would fit in, or 0 if none was rounded. */
unsigned event_batch_decimals_needed(const struct event_batch *b);

/* Did the last call add a value that its column cannot hold, while `raw` is not chosen? */
bool event_batch_lost_value(const struct event_batch *b);

/* Rows since the batch was opened, in which a message or a field is null as it does not fit. */
uint64_t event_batch_misfits(const struct event_batch *b);
/* The same for rows whose struct lacks a field or an enum value that their body has. */
uint64_t event_batch_unknowns(const struct event_batch *b);
/* A small body can fill many columns. So whoever limits the batch asks this after each row, and
 * looks at column_batch_bytes() if it is true: that is after about 1 MiB of such values. */
bool event_batch_has_grown(struct event_batch *b);
/* Says that the batch was looked at for another reason, so that count begins again. */
void event_batch_set_measured(struct event_batch *b);

/* Its rows, to be written and then cleared. */
struct column_batch *event_batch_rows(struct event_batch *b);

/* Can an event of the type with this number have a value in that column? */
bool event_batch_fills(enum event_column column, unsigned type);

#endif
