/*
 * pack_writer.h - writes a pack as a stream, from records or from other packs.
 *
 *   open, { segment, record..., section... | copy }..., finish, close
 *
 * The writer follows the chain, but takes each payload's SHA-256 on trust. So pack_verify() has to
 * pass before the segments are removed. Syncing and naming the output are the caller's jobs.
 * Without encryption, the same calls give the same bytes.
 *
 * Thread:  one, which may block.
 * Memory:  up to 6 MiB for each slot of the pool, or a stripe's writer for each of up to 8 threads;
 *          the directory, and the compressed sections, which
 *          follow the last frame.
 * Errors:  -EILSEQ (the input does not continue the chain), -EFBIG (the directory is full), those
 *          of pack.h, or the sink's. The first one is final: each later call returns it again.
 */
#ifndef SLUICE_CLUSTER_PACK_PACK_WRITER_H
#define SLUICE_CLUSTER_PACK_PACK_WRITER_H

#include "cluster/log/segment.h"
#include "cluster/pack/pack.h"

struct pack_writer;

/* With a ring, the pack is encrypted with its newest key. error is borrowed until the writer is
 * closed, and gets the sentence of any call that fails. */
int pack_writer_open(struct pack_writer **ret, const struct byte_sink *to,
                     const uint8_t hash_key[HASH_KEY_BYTES], struct keyring *ring,
                     char error[PACK_ERROR_BYTES]);
void pack_writer_close(struct pack_writer *w); /* safe on NULL */

/* Makes the writer put records into stripes, which release 0.8 cannot read. A segment of one frame
 * with fewer than events_min events still gets a piece of its own. Call it before the first
 * segment. */
void pack_writer_use_stripes(struct pack_writer *w, uint32_t events_min);
#define PACK_STRIPE_EVENTS_MIN 256u /* below this, a frame's own piece is smaller */

/* Lets a writer that uses stripes take offered ones, in place of building them. It compares their
 * directories with the records, but only pack_verify() compares their events. If a stripe does not
 * fit its records, the writer fails with -EILSEQ. So after that error from either, write the pack
 * again without this call. */
void pack_writer_accept_offers(struct pack_writer *w);

/* Begins a segment, which needs at least one record. */
int pack_writer_segment(struct pack_writer *w, const struct segment_header *h);

/* Puts the checked bytes of the segment's stripe with this number into the empty buffer `to`. After
 * an error, the writer builds the rest of the segment itself. */
typedef int (*pack_offer_fn)(void *arg, uint32_t number, struct buffer *to,
                             struct stripe_extent *ret);
/* Offers the stripes of the segment that was just begun. arg is borrowed for its records. */
void pack_writer_offer(struct pack_writer *w, pack_offer_fn get, void *arg);

/* Adds the segment's next record. The payload is aligned to 8. */
int pack_writer_record(struct pack_writer *w, const struct log_record *r, const void *payload);

/* Adds a section for the segment that begins with index `first`, at any time after that segment
 * was begun or copied. It replaces an earlier section of that segment with the same name. */
int pack_writer_section(struct pack_writer *w, uint64_t first, const char *name, const void *data,
                        size_t bytes);

/* Appends a segment of another pack, with its sections, and decompresses nothing. This joins packs,
 * drops their oldest segments, and changes their key. Each frame keeps its kind. */
int pack_writer_copy(struct pack_writer *w, const struct pack *p, const struct byte_source *from,
                     const struct pack_segment *s);

/* Describes a part of p's records with empty frames, for the tail of a lost pack. Whole segments
 * keep their sections. `part` gives the indexes and digests, and limits the times and the number of
 * events. Nothing else may be added. */
int pack_writer_outline(struct pack_writer *w, const struct pack *p, const struct byte_source *from,
                        const struct pack_range *part);

/* The bytes of the frames and sections so far; after pack_writer_finish(), the pack's. */
uint64_t pack_writer_bytes(struct pack_writer *w);

/* Writes the directory. ret may be NULL. */
[[nodiscard]] int pack_writer_finish(struct pack_writer *w, struct pack_range *ret);

#endif
