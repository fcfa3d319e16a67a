/*
 * stripes.h - the events of a sealed segment as stripes (cluster/columns/stripe.h), in the last two
 * sections of its index file. Indexes in memory and those of release 0.8 have none.
 *
 * Thread:  any. Threads may share a source.
 * Memory:  about 10 MiB while they are written or verified.
 * Errors:  -EILSEQ: the index is damaged, or the segment is not the one that it describes.
 */
#ifndef SLUICE_STORE_INDEX_STRIPES_H
#define SLUICE_STORE_INDEX_STRIPES_H

#include "base/file.h"
#include "cluster/columns/stripe_writer.h"
#include "cluster/read/sealed.h"
#include "query/index/index.h"

static inline bool index_has_stripes(const struct index_header *h)
{
    return h->section[SECTION_STRIPE_ROWS].pages > 0;
}

/* Divides a segment's records into stripes. It begins as zeros. */
struct index_filling {
    uint32_t stripe; /* the number of the one that gets the next record */
    uint32_t records, events, payload_bytes;
};

/* Takes the next record. Returns whether its stripe ends with it. */
static inline bool index_fill(struct index_filling *f, uint32_t events, uint32_t payload_bytes)
{
    f->records++;
    f->events += events;
    f->payload_bytes += payload_bytes;
    if (!stripe_is_full(f->records, f->events, f->payload_bytes))
        return false;
    *f = (struct index_filling){ .stripe = f->stripe + 1 };
    return true;
}

/* Appends the stripes to a file that has all pages of the header, and then updates the header. */
[[nodiscard]] int index_append_stripes(int dir, const struct sealed_segment *s,
                                       struct index_header header, int file,
                                       struct file_pace *pace);
/* The header as it was before that. */
struct index_header index_without_stripes(struct index_header header);
/* Do the stripes give back the segment's records, apart from the events' keys? */
int index_verify_stripes(int dir, const struct sealed_segment *s, const struct index *x);

/* The stripe with this number. The next one begins at its `next`, until the index ends there. */
int index_get_stripe(const struct index *x, struct index_cache *cache, uint32_t number,
                     struct index_stripe *ret);

/* Reads that stripe into the empty buffer `to`, and checks all its pages. */
int index_read_stripe(const struct index *x, uint32_t number, struct buffer *to,
                      struct stripe_extent *ret);

/* It borrows the index, and must not move. */
struct index_stripe_source {
    struct byte_source source;
    const struct index *index;
    uint64_t offset;
};
void index_stripe_source_init(struct index_stripe_source *s, const struct index *x,
                              const struct index_stripe *stripe);

#endif
