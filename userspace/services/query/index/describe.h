/*
 * describe.h - gives a segment that is being packed its sections: the summary of its index
 * (query/index/summary.h), and the filter of its keys (store/dedupe/fingerprints.h).
 *
 * Thread:  any that may wait for the disk.
 * Memory:  as query/index/make.h, if the segment has no good index.
 */
#ifndef SLUICE_STORE_INDEX_DESCRIBE_H
#define SLUICE_STORE_INDEX_DESCRIBE_H

#include "cluster/read/sealed.h"
#include "cluster/pack/pack_writer.h"

/* For struct tiers_access. arg is not used. */
int store_describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w);

#endif
