/*
 * spare.h - keeps the large blocks of finished answers for the next ones.
 *
 * Each query has a new thread, which often gets another arena of malloc. Its buffers would then be
 * new pages, whose faults cost as much as all the rest of an answer of a few megabytes. The blocks
 * are malloc's, so realloc() and free() take them, too.
 *
 * Thread:  any.
 * Memory:  at most SPARE_BYTES_MAX, and nothing unless the node has a gigabyte free beside it.
 */
#ifndef SLUICE_BASE_JOB_SPARE_H
#define SLUICE_BASE_JOB_SPARE_H

#include "base/output/buffer.h"

#define SPARE_BYTES_MAX (40u << 20)

/* As realloc() for a block that grows, of which the first `used` bytes count. */
[[nodiscard]] void *spare_grow(void *block, size_t used, size_t bytes);
/* As free(). */
void spare_free(void *block);

/* Gives the largest block to a buffer that has no memory yet, if there is one. */
void spare_fill(struct buffer *b);

#endif
