/*
 * summary.h - what stays of a segment's index when the segment is packed: three sections of its
 * pack. A node keeps the sections also when the pack is only in the bucket.
 *
 *   "totals"   its kinds, symbols, counts and bars (totals.h)
 *   "scores"   | u16 events, for each record | the risk score of each event |
 *   "state"    the state of the risk score, if the index has it; a pack keeps its newest one
 *
 * Earlier packs have "summary" in place of the first: an index (format.h) with INDEX_SUMMARY_MAGIC,
 * and only those four sections.
 *
 * A pack may lack them. Queries then read its frames, and the scores are unknown.
 *
 * Thread:  any that may wait for the disk. Nothing here waits for the bucket.
 * Memory:  store/unpacked.h.
 * Errors:  -ENODATA: there is no such section; -EILSEQ; those of sealed_pack_open().
 */
#ifndef SLUICE_STORE_INDEX_SUMMARY_H
#define SLUICE_STORE_INDEX_SUMMARY_H

#include "cluster/read/sealed.h"
#include "cluster/pack/pack_writer.h"
#include "store/unpacked.h"
#include "query/index/index.h"

/* Adds the sections for the segment that has this index. */
[[nodiscard]] int summary_write(struct pack_writer *w, const struct index *x);

/* These two take the chain's digest at the segment's end. *ret is for unpacked_put(). */

/* (*ret)->data is a struct index. */
int summary_open(struct unpacked **ret, int dir, const struct sealed_segment *s,
                 const uint8_t digest[SHA256_BYTES]);

struct summary_scores {
    const uint8_t *score;
    uint32_t first_event[]; /* of each record, and after the last one the number of all */
};
/* (*ret)->data is a struct summary_scores. */
int summary_open_scores(struct unpacked **ret, int dir, const struct sealed_segment *s,
                        const uint8_t digest[SHA256_BYTES]);

#endif
