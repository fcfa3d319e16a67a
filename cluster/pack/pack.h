/*
 * pack.h - a pack: consecutive sealed segments, compressed, and perhaps encrypted. This header has
 * its directory and its reader; pack_writer.h writes it, and pack_format.h draws it.
 *
 * A frame holds about 512 KiB of one segment's records. It is read with one call of the source, and
 * is checked alone: its records have to lead from the digest before it to the digest after it. A
 * section is a named piece of derived data that belongs to a segment, such as its summary.
 *
 * A frame's records are either in a piece of its own, or in a stripe (cluster/columns/stripe.h)
 * that it shares with its neighbours in the segment. A pack may have both kinds.
 *
 * Packs of the same records may differ in their bytes, so compare digests, never files. A pack
 * contains the cluster's hash key, as the log does, so it can be read with nothing else.
 *
 * Thread:  any that may block. An open pack never changes, so threads may share it.
 * Memory:  a pack: its directory, 160 bytes for each frame and stripe. An unpacker: about 3 MiB and
 *          its loaded stripe, and pack_verify() has one for each slot of the pool.
 * Errors:  -EILSEQ (truncated, altered, or no pack), -ENOKEY (the key is missing or wrong),
 *          -EPROTONOSUPPORT (a later version), -ENOMEM, or the source's error; always with one
 *          sentence that names the source.
 */
#ifndef SLUICE_CLUSTER_PACK_PACK_H
#define SLUICE_CLUSTER_PACK_PACK_H

#include "base/output/byte_range.h"
#include "base/crypto/keyring.h"
#include "cluster/columns/stripe.h"
#include "cluster/log/log.h"

#define PACK_ERROR_BYTES       KEYRING_ERROR_BYTES
#define PACK_NAME_BYTES        16u /* of a section, with the NUL */
#define PACK_SECTION_BYTES_MAX (1u << 30)
/* A section of this name describes the whole log up to its segment's end, and may be large. So a
 * pack keeps only the one that was added last. */
#define PACK_SECTION_STATE "state"

/* The place of a frame, a stripe or a section in the pack. */
struct pack_extent {
    uint64_t offset;
    uint32_t bytes;
    uint32_t plain_bytes;     /* after decompression; of a stripe, after decryption */
    uint32_t crc;             /* of the bytes as they are stored */
    uint32_t directory_bytes; /* of a stripe; 0: the piece is no stripe */
};

/* The records of a frame, a segment or a whole pack. */
struct pack_range {
    uint64_t first, last;                 /* indexes */
    uint64_t last_term;                   /* with last, last_time_ns and after: a log_origin */
    uint64_t first_time_ns, last_time_ns; /* record times */
    uint64_t events;
    uint64_t event_ns_min, event_ns_max; /* the events' own times; UINT64_MAX and 0 without any */
    uint8_t before[SHA256_BYTES];        /* the chain's digest at first - 1 */
    uint8_t after[SHA256_BYTES];         /* and at last */
};

/* Extends a range by the one that follows it. A range that is all zero is extended by any. Returns
 * false if next does not follow. */
bool pack_range_join(struct pack_range *r, const struct pack_range *next);

struct pack_frame {
    struct pack_extent extent; /* the frames of a stripe all have that stripe's */
    struct pack_range range;
    uint64_t segment_offset; /* of its first record, in the segment's file */
};

struct pack_stripe {
    struct pack_range range;
    struct stripe_extent extent; /* for stripe_open() */
    struct pack_extent stored;
    uint32_t frame, frames; /* its first one, and their number */
};

/* With range.first and range.before, this is all that segment_encode() needs. */
struct pack_segment {
    struct pack_range range;
    uint64_t epoch, previous_first, segment_bytes;
    uint64_t end_offset;    /* in the segment's file, after its last record */
    uint32_t frame, frames; /* its first one, and their number */
};

struct pack_section {
    struct pack_extent extent;
    uint64_t first; /* of its segment */
    char name[PACK_NAME_BYTES];
};

struct pack {
    struct pack_range range;
    uint32_t segments, frames, stripes, sections;
    const struct pack_segment *segment;
    const struct pack_frame *frame;
    const struct pack_stripe *stripe;
    const struct pack_section *section;
    uint64_t bytes;
    uint64_t sections_offset;  /* where the last frame ends */
    uint64_t directory_offset; /* pack_open() needs no byte before this one */
    uint8_t hash_key[HASH_KEY_BYTES];
    char key_id[KEYRING_ID_BYTES]; /* empty: it is not encrypted */
    struct pack_private *private;
};

/* Reads and checks the directory, with two reads: the trailer, and the directory itself. The source
 * is not kept. ring may be NULL; a pack that is not encrypted opens with any ring. */
int pack_open(struct pack **ret, const struct byte_source *from, struct keyring *ring,
              char error[PACK_ERROR_BYTES]);
void pack_close(struct pack *p); /* safe on NULL */

/* Reads only the trailer. The key's id is empty if the pack is not encrypted. */
struct cipher_key;
int pack_read_key(const struct byte_source *from, struct cipher_key *ret,
                  char error[PACK_ERROR_BYTES]);

/* These return NULL if there is none. */
const struct pack_segment *pack_segment_of(const struct pack *p, uint64_t index);
const struct pack_frame *pack_frame_of(const struct pack *p, uint64_t index);
const struct pack_stripe *pack_stripe_of(const struct pack *p, uint64_t index);
const struct pack_section *pack_section_of(const struct pack *p, uint64_t first, const char *name);

/* *ret gets s->extent.plain_bytes bytes, which the caller frees. */
int pack_read_section(const struct pack *p, const struct byte_source *from,
                      const struct pack_section *s, void **ret, char error[PACK_ERROR_BYTES]);

/* Reads bytes of a stripe, with one read of the source, and decrypts them. Offset 0 is the stripe's
 * first byte. The caller checks them by the stripe's own CRCs. An error has no sentence. */
int pack_stripe_read(const struct pack *p, const struct byte_source *from,
                     const struct pack_stripe *g, void *buf, size_t bytes, uint64_t offset);
struct pack_span {
    uint64_t offset;
    uint32_t bytes;
};
/* The bytes of the pack that such a read needs. */
struct pack_span pack_stripe_span(const struct pack *p, const struct pack_stripe *g,
                                  uint64_t offset, size_t bytes);
/* Does the opened stripe have the records that the pack's directory says? If not, it is damaged. */
static inline bool pack_stripe_fits(const struct pack_stripe *g, const struct stripe *opened)
{
    return opened->first == g->range.first && opened->records == g->range.last - g->range.first + 1;
}

/* A record of a frame. record_encode() makes of it what the segment had, but for `durable`. */
struct pack_record {
    struct log_record record;
    const void *payload; /* aligned to 8 */
    uint64_t segment_offset;
    uint8_t before[SHA256_BYTES];
};

/* The memory for one frame. It has one owner, and serves any number of packs. It keeps the last
 * stripe loaded, so that the stripe's other frames need no read. */
struct unpacker;
int unpacker_open(struct unpacker **ret);
void unpacker_close(struct unpacker *u); /* safe on NULL */

/* For a cache. These leave the unpacked records as they are. */
bool unpacker_has_stripe(const struct unpacker *u, const struct pack *p,
                         const struct pack_frame *f);
size_t unpacker_stripe_bytes(const struct unpacker *u);
void unpacker_swap_stripes(struct unpacker *a, struct unpacker *b);
void unpacker_free_stripe(struct unpacker *u);

/* Reads a frame and checks it against the chain. (*ret)[i] is the record f->range.first + i, and is
 * borrowed until u is used again. */
int pack_read_frame(const struct pack *p, const struct byte_source *from,
                    const struct pack_frame *f, struct unpacker *u, const struct pack_record **ret,
                    char error[PACK_ERROR_BYTES]);

/* The same in half the time, for a pack that was verified and can only have rotted since. It checks
 * the frame's CRC but not the chain, so the digests and the events' keys are not set. */
int pack_skim_frame(const struct pack *p, const struct byte_source *from,
                    const struct pack_frame *f, struct unpacker *u, const struct pack_record **ret,
                    char error[PACK_ERROR_BYTES]);

/* Reads and checks every byte that pack_open() has not, in the order of the file. The source's
 * callback can set the pace, or cancel. The caller compares p->range.after with a digest that it
 * trusts. */
int pack_verify(const struct pack *p, const struct byte_source *from, char error[PACK_ERROR_BYTES]);
/* The same, and it shows each record to a visitor, which may be NULL. */
struct pack_visitor {
    void (*each)(void *arg, const struct pack_record *r);
    void *arg;
};
int pack_verify_with(const struct pack *p, const struct byte_source *from,
                     const struct pack_visitor *v, char error[PACK_ERROR_BYTES]);
/* Reads the same bytes, but unpacks none: for a verified pack, which can only have rotted since. */
int pack_check_sums(const struct pack *p, const struct byte_source *from,
                    char error[PACK_ERROR_BYTES]);

#endif
