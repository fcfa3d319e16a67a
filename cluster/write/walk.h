/*
 * walk.h - reads all records of one segment that is not the last one, with every check.
 *
 * Thread: any, one owner of the disk.  Memory: SCAN_BYTES during the call.
 */
#ifndef SLUICE_CLUSTER_WRITE_WALK_H
#define SLUICE_CLUSTER_WRITE_WALK_H

#include "cluster/log/segment.h"

/* The segment must follow the place *at, which is moved to its end. Each result of record() other
 * than 0 ends the walk. Returns that; 0; -EILSEQ if the segment is damaged or does not continue the
 * chain; or the disk's error. */
int log_walk_segment(struct disk *d, const struct segment *s, struct log_origin *at,
                     log_replay_fn record, void *arg);

/* Finds the segment that begins with this record. */
bool log_segment_from(const struct log *l, uint64_t first, struct segment *ret);

#endif
