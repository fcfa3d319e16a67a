/*
 * waited.h - the numbers of the tracked batches that a node takes during an outage and its replay.
 *
 * Live batches overtake those that wait. If a producer has restarted meanwhile, the log takes its
 * two runs for one, and each run hides the other's losses. So the node sorts the numbers by their
 * arrival afterwards, and has the log reopen the gaps of such producers
 * (docs/design/gap-tables.md#gaps-after-an-outage).
 *
 * The list is a buffer of struct block_range, and is stored as the summary of the spill's spool.
 * A range's `run` is 1 if it follows a restart that only the log's older numbers reveal.
 *
 * Thread:  the spill job's.
 * Limits:  WAITED_RANGES_MAX. Further ranges are ignored, with a warning.
 */
#ifndef SLUICE_INGEST_SPILL_WAITED_H
#define SLUICE_INGEST_SPILL_WAITED_H

#include "base/output/buffer.h"
#include "ingest/spill/spill_config.h"

#define WAITED_RANGES_MAX 8192u

void waited_add(struct buffer *list, const struct block_range *range,
                const struct spill_node *node);
/* Calls `reopen` with a range for each gap that the log may hide, and empties the list. Returns 0,
 * or -ENOMEM and keeps the list. */
int waited_end(struct buffer *list, void (*reopen)(void *arg, const struct block_range *range),
               void *arg);

#endif
