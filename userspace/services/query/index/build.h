/*
 * build.h - makes the index of consecutive records: of a sealed segment for its file, or of a part
 * of the log's open end, for memory.
 *
 * Thread:  any; a build has one owner.
 * Memory:  17 bytes for each event, and 40 more for a trade. While an index is written, up to 28
 *          more for each of its events, and the index twice.
 * Errors:  -ENOMEM; -EBADMSG for a record that is no block; -EFBIG past INDEX_PAGES_MAX;
 *          BUDGET_SHORT near the memory limit (base/job/budget.h).
 */
#ifndef SLUICE_STORE_INDEX_BUILD_H
#define SLUICE_STORE_INDEX_BUILD_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "cluster/log/log.h"
#include "query/index/index.h"

struct index_build;
struct risk;

/* Starts the index of the records from `first` on. *b is NULL, or an earlier build, whose memory is
 * used again. */
int index_build_begin(struct index_build **b, uint64_t epoch, uint64_t first);
void index_build_close(struct index_build *b); /* safe on NULL */

/* Adds the next record. offset: its place in the segment's file. scores: the risk scores of its
 * events. */
int index_build_add(struct index_build *b, const struct log_record *record, const void *payload,
                    uint64_t offset, const uint8_t *scores);
/* The same, but computes the scores, so `risk` takes the record, too. */
int index_build_add_scoring(struct index_build *b, const struct log_record *record,
                            const void *payload, uint64_t offset, struct risk *risk);
/* The events that all builds of this process have decoded. */
uint64_t index_build_events_taken(void);

/* Adds the origin of the scores, and the state that risk_save() has after the last record. The
 * state may be left out (0 bytes). */
int index_build_state(struct index_build *b, uint64_t origin, const uint8_t *state, size_t bytes);

/* Writes the index of the build's records from `first` on in memory. It is the same as if the build
 * had begun there. The build does not change, and may take more records.
 * digest: the chain's at the last record. */
[[nodiscard]] int index_build_write(const struct index_build *b, uint64_t first,
                                    const uint8_t digest[SHA256_BYTES], struct index **ret);

#endif
