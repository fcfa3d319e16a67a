/*
 * pack_segments.h - writes sealed segments of a log into a pack, wherever they are now.
 *
 * Thread:  any that may block, with a disk of its own, also beside the log's owner.
 * Memory:  SCAN_BYTES, and the list of the segments.
 * Errors:  -EILSEQ: a segment is damaged. -ENOENT: it was removed, or is not sealed. -ECANCELED:
 *          pace() has returned false. Others are the writer's or the disk's.
 */
#ifndef SLUICE_CLUSTER_READ_PACK_SEGMENTS_H
#define SLUICE_CLUSTER_READ_PACK_SEGMENTS_H

#include "cluster/pack/pack_writer.h"

/* Where a segment that is packed already is taken from. */
enum pack_origin {
    PACK_FROM_FRAMES,  /* its frames and sections are copied */
    PACK_FROM_RECORDS, /* it is unpacked, and gets new sections */
    PACK_FROM_BUCKET,  /* from the bucket if that has it, also if the segment is not packed here */
};

struct pack_request {
    uint64_t first, last; /* a segment begins with `first`; one that ends after `last` is left */
    uint64_t bytes_max;   /* no segment is begun once the pack has so many; 0: no limit */
    enum pack_origin origin;
    bool (*pace)(void *arg, uint64_t bytes); /* gets the bytes read since; may be NULL */
    void *arg;
};

/* Each segment has to lead to the digest with which the next one begins. *ret_last is the last
 * record of the last whole segment, also after an error; first - 1 if there is none. */
int pack_segments_as(struct pack_writer *w, struct disk *d, const struct pack_request *r,
                     uint64_t *ret_last);
/* The same with PACK_FROM_FRAMES, for the bucket, whose packs may overlap. A stub's segment that
 * reaches into the next one is the pack's last, and may end after `last`. */
int pack_segments(struct pack_writer *w, struct disk *d, uint64_t first, uint64_t last,
                  uint64_t bytes_max, bool (*pace)(void *arg, uint64_t bytes), void *arg,
                  uint64_t *ret_last);

/* The chain's digest before this record. That costs one read if a segment begins with it, which
 * is so on all nodes unless they have had different sizes of segments. */
int log_digest_before(struct disk *d, uint64_t first, uint8_t ret[SHA256_BYTES]);
int segment_digest_before(struct disk *d, const struct segment *s, uint8_t ret[SHA256_BYTES]);
/* Reads and checks the whole header, into an aligned block. */
int segment_header_of(struct disk *d, const struct segment *s, struct segment_header *h);

#endif
