/*
 * feed_producers.h - tells the workers which producers have sent by multicast, to any node. Their
 * batches are tracked over every transport, so that a retransmission closes a gap.
 *
 * It is a filter with one flag for a name. A name that it reports wrongly costs a range in a block,
 * which is then overlooked (RANGE_IF_FEED).
 *
 * Thread:  the cluster thread adds, and any thread asks.
 */
#ifndef SLUICE_STORE_GAPS_FEED_PRODUCERS_H
#define SLUICE_STORE_GAPS_FEED_PRODUCERS_H

#include <stdatomic.h>

#include "base/hash.h"

#define FEED_PRODUCERS_FLAGS 65536u

struct feed_producers {
    _Atomic bool has_any;
    _Atomic bool log_has_ranges; /* of any producer */
    _Atomic bool flag[FEED_PRODUCERS_FLAGS];
};

static inline _Atomic bool *feed_producers_flag(struct feed_producers *f, const void *name,
                                                size_t bytes)
{
    return &f->flag[crc32c(0, name, bytes) % FEED_PRODUCERS_FLAGS];
}

#endif
