/*
 * describe.h - gives a segment that is being packed its sections: the summary of its index
 * (query/index/summary.h), and the filter of its keys (store/dedupe/fingerprints.h). It also
 * offers the stripes of the segment's index file, so that they are built only once.
 *
 * Thread:  any that may wait for the disk.
 * Memory:  as query/index/make.h, if the segment has no good index.
 */
#ifndef SLUICE_STORE_INDEX_DESCRIBE_H
#define SLUICE_STORE_INDEX_DESCRIBE_H

#include "cluster/read/sealed.h"
#include "cluster/pack/pack_writer.h"

/* These two are for struct tiers_access. arg is not used. */
int store_describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w);
int store_stripe(void *arg, int dir, const struct sealed_segment *s, uint32_t number,
                 struct buffer *to, struct stripe_extent *ret);

#endif
