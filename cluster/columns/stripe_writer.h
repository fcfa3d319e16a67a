/*
 * stripe_writer.h - turns consecutive records into a stripe (stripe.h). It takes any record, and
 * the same records give the same bytes with the same release of zstd.
 *
 * Thread:  one owner, which may be a task of the pool.
 * Memory:  up to three times the stripe's payloads. It is kept for the next stripe.
 * Errors:  -ENOMEM. After that, the writer can only be closed.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_STRIPE_WRITER_H
#define SLUICE_CLUSTER_COLUMNS_STRIPE_WRITER_H

#include "cluster/columns/stripe.h"

struct stripe_writer;

int stripe_writer_open(struct stripe_writer **ret);
void stripe_writer_close(struct stripe_writer *w); /* safe on NULL */

/* Should a stripe end that has so much? If not, it still has room for a whole frame of a pack. */
static inline bool stripe_is_full(uint64_t records, uint64_t events, uint64_t payload_bytes)
{
    return records >= STRIPE_RECORDS_MAX / 2 || events >= 32768 ||
           payload_bytes >= STRIPE_PAYLOAD_MAX / 2 + STRIPE_PAYLOAD_MAX / 8;
}
bool stripe_writer_is_full(const struct stripe_writer *w);

/* Adds the next record, whose payload is aligned to 8, and is copied. With a hash key, a block is
 * also kept whole if its descriptors do not follow from its events. Without one, that is not
 * checked, and only the hash chain can tell whether the records come back. */
int stripe_writer_add(struct stripe_writer *w, const struct log_record *r, const void *payload,
                      const uint8_t *hash_key);
/* Appends the stripe, which has at least one record, to `to`. The writer is empty afterwards. */
int stripe_writer_end(struct stripe_writer *w, struct buffer *to, struct stripe_extent *ret);

#endif
