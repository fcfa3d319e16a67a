/*
 * join.h - turns small adjacent writes into one. A synced write into space without zeros costs a
 * journal commit, which would limit a new node to a few thousand records per second.
 *
 * Memory:  a copy of the joined writes, until they are done.
 */
#ifndef SLUICE_CLUSTER_DISK_JOIN_H
#define SLUICE_CLUSTER_DISK_JOIN_H

#include "cluster/log/disk.h"

/* Returns a write that replaces `first` and its neighbours at the head of their list, and whose
 * done() calls theirs. Returns `first` if there is nothing to join, or no memory. */
struct disk_write *disk_join(struct disk_write *first);

#endif
