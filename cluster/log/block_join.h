/*
 * block_join.h - copies several sealed blocks of one node (the parts) into one block, and its
 * result back into them. See docs/design/group-commit.md.
 *
 * Thread: the owner of all these blocks. Nothing here allocates.
 */
#ifndef SLUICE_CLUSTER_BLOCK_JOIN_H
#define SLUICE_CLUSTER_BLOCK_JOIN_H

#include "cluster/log/block.h"

/* Returns the last block of the longest run from `first` on, linked by `next`, that has one fence
 * and fits into a record of bytes_max. Returns `first` if no other block fits beside it. */
struct block *block_join_last(struct block *first, uint32_t bytes_max);

/* Fills and seals `joined`, which takes the list of parts. The parts must fit. */
void block_join(struct block *joined, struct block *parts);

/* Gives each part its share of the result of `joined`, and returns the list of parts.
 * scratch: BLOCK_BYTES_MAX. */
struct block *block_split(struct block *joined, void *scratch);

#endif
