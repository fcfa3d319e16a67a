/*
 * state.h - the state of the risk score at a place in the log, which the scores behind it need.
 *
 * The state at the end of the last sealed segment is in the journal (journal.h), and some indexes
 * and packs have the state at their end. Any other is made from the last of those and the records
 * after it. A caller that makes one index after the other passes the state on, so no record is read
 * twice.
 *
 * Thread:  any; a struct risk has one owner.
 * Errors:  -EILSEQ: the log is damaged in front of that place, or is being cut.
 */
#ifndef SLUICE_STORE_INDEX_STATE_H
#define SLUICE_STORE_INDEX_STATE_H

#include "cluster/read/sealed.h"
#include "query/index/risk/risk.h"

/* Moves *risk to the segment that begins with `first`, where the chain has this digest. *risk may
 * be NULL or at any other place before. On failure it is NULL. stop: as make.h. */
int state_reach(struct risk **risk, int dir, uint64_t first, const uint8_t digest[SHA256_BYTES],
                const _Atomic bool *stop);

/* Makes the state in front of the segment that begins with `first` from the last pack before it,
 * whatever the indexes in between have. -ENOENT: that pack has no state whose origin (risk.h) is
 * below `origin`. */
int state_reach_from_pack(struct risk **ret, int dir, uint64_t first, uint64_t origin);

/* The checkpoint in the log's base, which the caller frees. -ENOENT: there is no base. */
struct cluster_checkpoint;
int state_read_base(int dir, struct cluster_checkpoint **ret);

/* The chain's digest in front of the segment's first record. */
int state_digest_before(int dir, const struct sealed_segment *s, uint8_t ret[SHA256_BYTES]);

/* The origin (risk.h) of the scores in the segment's index. It is 0 if there is no good index, or
 * one of version 2. */
uint64_t state_index_origin(int dir, const struct sealed_segment *s);
/* The origin of the scores that readers of this log get; 0: it cannot be found now. */
uint64_t state_log_origin(int dir);

#endif
