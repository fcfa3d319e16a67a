/*
 * reopen.h - gaps of a producer that its restart during an outage has hidden
 * (docs/design/gap-tables.md#gaps-after-an-outage), and gaps that a withdrawn load had closed.
 *
 * Such a gap is reported in a GAPS_RECEIVED, as a range with RANGE_REOPEN. The range's `first` is
 * the number above the gap, and its `last` the number below. With RANGE_STREAM, the gap is of a
 * collector's stream.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_GAPS_REOPEN_H
#define SLUICE_STORE_GAPS_REOPEN_H

#include "store/gaps/gaps.h"

enum { RANGE_REOPEN = 16 };

struct block_range reopen_range(const char *producer, const sluice_v1_Gap *gap);

static inline bool reopen_is_range(const struct block_range *r)
{
    return (r->flags & RANGE_REOPEN) != 0 && r->first > r->last && r->first - r->last > 1 &&
           r->producer[GAPS_PRODUCER_MAX] == '\0';
}

/* Does a run of the producer have that gap already? */
bool reopen_is_listed(const struct cluster_gaps *g, const struct block_range *r);
void reopen_apply(struct cluster_gaps *g, const struct block_range *r, uint64_t now_ns);

#endif
