/*
 * heads.h - checks the headers and lengths of many segments that are not the last one, in order.
 *
 * It reads those of HEADS_MAX segments at the same time.
 *
 * Thread: any, one owner of the disk.  Memory: two pages for each of them.
 */
#ifndef SLUICE_CLUSTER_WRITE_HEADS_H
#define SLUICE_CLUSTER_WRITE_HEADS_H

#include "cluster/log/segment.h"

#define HEADS_MAX     32u
#define HEADS_CHECKED 1000u /* by a start: the newest segments below the checkpoint */

struct heads;

/* at..at + n stays the caller's. Returns 0 or -ENOMEM. */
int heads_open(struct heads **ret, struct disk *d, const struct segment *at, size_t n);
/* The next segment. Returns 0 and its header and the size of its file; or -EILSEQ if anything about
 * it is wrong, and segment_read() says what. */
int heads_next(struct heads *h, struct segment_header *ret, uint64_t *ret_bytes);
void heads_close(struct heads *h);

#endif
