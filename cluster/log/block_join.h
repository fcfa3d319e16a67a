/*
 * block_join.h - copies several sealed blocks of one node (the parts) into one block, and its
 * result back into them. See docs/design/raft.md.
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

/* Do the bytes, events, ranges and receive times of a stored record fit beside those of b? */
bool block_join_fits(const struct block *b, const struct block_view *v);

/* Appends a stored record to b, which is empty or has room for it. The events keep their receive
 * times. They get no request and no content hash, so b can be sealed, but not submitted. */
void block_join_record(struct block *b, const struct block_view *v);

/* The Unix time at which the last of the block's events was received. */
uint64_t block_latest_receive_ns(const struct block *b);

#endif
