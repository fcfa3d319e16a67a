/*
 * transcode.h - makes a stripe in memory of records that are stored without one: those of the open
 * segment, of an index file without stripes, and of a pack's frame.
 *
 * Thread:  any. Only a pack in the bucket, or a segment that has moved into a pack, makes it wait.
 * Memory:  that of a stripe's writer. The result is kept in store/unpacked.h.
 * Errors:  as packs.h.
 */
#ifndef SLUICE_QUERY_ENGINE_TRANSCODE_H
#define SLUICE_QUERY_ENGINE_TRANSCODE_H

#include "cluster/columns/stripe.h"
#include "query/engine/parts.h"
#include "store/unpacked.h"

struct transcoded {
    struct buffer bytes;
    struct stripe_extent extent;
};

/* In these three, `stripe` is a PART_STRIPE, and the cached item has a struct transcoded. */

/* NULL: it has to be made. */
struct unpacked *transcoded_get(const struct part *stripe);
/* -EBADMSG: the index is damaged. */
int transcode_segment(struct unpacked **ret, const struct part *stripe, const struct index *x,
                      const struct sealed_file *segment);
int transcode_frame(struct unpacked **ret, const struct part *stripe, const struct sealed_pack *p);

#endif
