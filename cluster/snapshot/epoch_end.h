/*
 * epoch_end.h - finds where an epoch ends in a log, also among the records that retention has
 * removed. Of those, the base knows the last 64 terms.
 *
 * Thread: one. It blocks, and a node may be writing the log.  Errors: a negative errno.
 * Memory: the base, or a log reader, during a call.
 */
#ifndef SLUICE_CLUSTER_SNAPSHOT_EPOCH_END_H
#define SLUICE_CLUSTER_SNAPSHOT_EPOCH_END_H

#include "cluster/log/log.h"

struct epoch_end {
    uint64_t next, epoch_next; /* the first record that is known to be of a later epoch */
    uint64_t epoch_last;       /* of the record in front of it; 0: there is none, or not known */
};

/* later: a committed record of a later epoch. */
int epoch_end_find(struct disk *d, uint64_t epoch, uint64_t later, struct epoch_end *ret);

#endif
