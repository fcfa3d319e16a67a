/*
 * arrow.h - writes batches in the IPC streaming format of Apache Arrow.
 *
 * Readers accept a stream that ends between two messages, even without its end marker. So each
 * message is written together with the first bytes of the next one, and a stream that is not
 * finished is an error for them.
 *
 * Thread:  any; no state.
 * Errors:  -ENOMEM, or those of the sink.
 */
#ifndef SLUICE_TABLE_ARROW_ARROW_H
#define SLUICE_TABLE_ARROW_ARROW_H

#include "table/columns/column_batch.h"

/* The schema has nanoseconds. */
int arrow_begin(struct column_sink sink, const struct column_schema *schema);
/* Writes the batch, and clears it. An empty one writes nothing. */
[[nodiscard]] int arrow_write(struct column_sink sink, struct column_batch *b);
/* The same with custom metadata, for which an empty batch is written, too. */
[[nodiscard]] int arrow_write_noted(struct column_sink sink, struct column_batch *b,
                                    const struct column_notes *notes);
[[nodiscard]] int arrow_finish(struct column_sink sink);

#endif
