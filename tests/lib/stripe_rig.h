/*
 * stripe_rig.h - blocks of any bytes, and stripes of a chain's records. Any error ends the program.
 */
#ifndef SLUICE_TESTS_STRIPE_RIG_H
#define SLUICE_TESTS_STRIPE_RIG_H

#include "cluster/columns/stripe_writer.h"
#include "tests/lib/pack_rig.h"

/* Adds a block with these events, which need not be protobuf. Each has 1 to UINT16_MAX bytes, and
 * they fit into a block. `mix` chooses the times of arrival, the flags and the ranges. */
void stripe_rig_add_block(struct chain *c, const struct wire *event, uint32_t events, uint64_t mix);

/* Makes one stripe of the whole chain. The caller frees ret->data. */
struct stripe_extent stripe_rig_write(struct stripe_writer *w, const struct chain *c,
                                      struct buffer *ret);

/* Restores all records. Returns the first error, 1 if a record differs from the chain's, or 0. */
int stripe_rig_compare(const struct stripe *s, const struct byte_source *from,
                       const struct chain *c);

#endif
