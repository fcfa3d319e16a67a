/*
 * handover.h - passes the indexes that a node builds in memory for its queries to the job `index`,
 * which saves them instead of building them again (docs/design/query-index.md).
 *
 * Thread:  any. A process has one list of offers, and only the job `index` borrows from it.
 * Memory:  a pointer for each offer. The indexes belong to the queries, so a job that fails or
 *          hangs keeps at most the borrowed one in memory.
 */
#ifndef SLUICE_STORE_INDEX_HANDOVER_H
#define SLUICE_STORE_INDEX_HANDOVER_H

#include "cluster/read/sealed.h"
#include "query/index/index.h"

/* Announces that the segments from this record on will be offered soon. 0 withdraws the claim. */
void handover_claim(uint64_t first);
uint64_t handover_claimed(void);

/* Offers the index of a whole segment, and wakes the job. Without memory, it does nothing. */
void handover_offer(struct index *x);
/* As index_close(), for an index that may have been offered. It never waits for the job. */
void handover_close(struct index *x);
/* The size of the offered indexes that the job has not dealt with. */
uint64_t handover_bytes(void);

/* Returns an offered index with the records of this segment, or NULL. The caller checks its digest,
 * and calls handover_return(). is_done ends the offer. */
const struct index *handover_borrow(const struct sealed_segment *s);
void handover_return(bool is_done);
/* Ends the offers for the records up to `last`, which have index files. */
void handover_decline(uint64_t last);

#endif
