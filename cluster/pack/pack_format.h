/*
 * pack_format.h - the bytes of a pack, for its reader and its writer.
 *
 *   | frames and stripes | sections | directory | pack_trailer |
 *
 * Frames, sections and the directory are pieces. A piece is compressed by zstd, and in an encrypted
 * pack it is then encrypted (base/crypto/cipher.h). Decompressed, they are:
 *
 *   directory: | pack_directory | pack_segment, each | pack_frame, each | pack_section, each |
 *   frame:     | u32 bytes of shapes | u32 bytes of times | shapes | times | content |
 *
 * The three columns of a frame are compressed apart, because their statistics differ. Shapes and
 * times are varints, and a difference wraps around:
 *
 *                  shapes                            times                        content
 *   each record    term - the one before; type;      time - the one before
 *                  events, or 0 if it is whole
 *   a whole one    payload_bytes                                                  the payload
 *   a block        node; region                      zigzag(time - receive time)
 *     each event   bytes; session_flags              delta - the one before       the event
 *
 * All else follows from these and the hash key: indexes, digests, CRCs, padding, and the rest of
 * each descriptor. A block that would not come back the same is stored whole.
 *
 * A stripe is a piece that takes the place of consecutive frames of one segment. Each of these
 * frames has the stripe's extent in the directory. A stripe compresses its own columns, so it is
 * stored as it is. An encrypted pack cuts it into pages, so that a range can be read alone:
 *
 *   stripe:    | 4 KiB | tag | 4 KiB | tag | ... | the rest | tag |
 *
 * A pack has version 2 if it has a stripe, and otherwise version 1.
 */
#ifndef SLUICE_CLUSTER_PACK_PACK_FORMAT_H
#define SLUICE_CLUSTER_PACK_PACK_FORMAT_H

#include "base/crypto/cipher.h"
#include "base/job/pool.h"
#include "cluster/pack/pack.h"

#define PACK_MAGIC           0x4b4150454349554cull /* "LUICEPAK" */
#define PACK_VERSION         1u
#define PACK_VERSION_STRIPES 2u
#define PACK_LABEL           "pack" /* for the cipher */

#define PACK_DIRECTORY_BYTES_MAX (64u << 20)
#define PACK_FRAME_PAYLOAD_BYTES (1u << 19) /* a frame ends with the record that reaches this */
#define PACK_FRAME_PAYLOAD_MAX   (PACK_FRAME_PAYLOAD_BYTES + LOG_RECORD_BYTES_MAX)
#define PACK_FRAME_RECORDS_MAX   8192u
/* An event takes less in the columns than in its block, and a record at most 48 bytes more. */
#define PACK_FRAME_PLAIN_MAX (PACK_FRAME_PAYLOAD_MAX + 48 * PACK_FRAME_RECORDS_MAX)
#define PACK_PAGE_BYTES      4096u
#define PACK_PAGE_STORED     (PACK_PAGE_BYTES + CIPHER_TAG_BYTES)

struct pack_trailer {
    struct pack_extent directory;
    struct cipher_key key; /* all zero: not encrypted */
    uint32_t version;
    uint32_t crc; /* of the bytes before it */
    uint64_t magic;
};

struct pack_directory {
    uint8_t hash_key[HASH_KEY_BYTES];
    uint32_t segments, frames, sections, zero;
};

static_assert(sizeof(struct pack_trailer) == 136 && sizeof(struct pack_directory) == 32, "stored");
static_assert(sizeof(struct pack_segment) == 168 && sizeof(struct pack_frame) == 160, "stored");
static_assert(sizeof(struct pack_section) == 48, "stored");

struct pack_private {
    struct cipher cipher;
    void *directory;
    struct pack_stripe *stripes;
    uint64_t serial; /* above 0, and different for each pack that the process has opened */
};

static inline bool pack_extent_is_stripe(const struct pack_extent *x)
{
    return x->directory_bytes > 0;
}

/* The next frame that is in another piece than f, or the end of the frames. */
const struct pack_frame *pack_next_piece(const struct pack *p, const struct pack_frame *f);

/* A task for a stripe needs much more memory than one for a frame. So a queue for stripes has only
 * one slot for each thread of the pool, up to this limit. */
#define PACK_STRIPE_SLOTS_MAX 8u
void pack_queue_init(struct pool_queue *q, bool has_stripes, void (*run)(void *, unsigned),
                     void *arg);

/* Writes the sentence, and returns e. */
__attribute__((format(printf, 3, 4))) int pack_error(char *error, int e, const char *format, ...);

/* Reads a piece into b, checks it and decrypts it. It stays compressed. */
int pack_read_piece(const struct pack *p, const struct byte_source *from,
                    const struct pack_extent *x, struct buffer *b, char *error);

/* --- the columns of a frame (pack_columns.c) -------------------------------------------------- */

enum { PACK_SHAPES, PACK_TIMES, PACK_CONTENT, PACK_COLUMNS };

struct pack_columns {
    uint8_t *begin[PACK_COLUMNS], *end[PACK_COLUMNS]; /* room for PACK_FRAME_PLAIN_MAX in each */
    struct pack_range range;
};

/* A range without records, in front of `first`. */
struct pack_range pack_range_empty(uint64_t first, const uint8_t before[SHA256_BYTES]);
/* Empties the columns for a frame that begins at `first`. */
void pack_columns_reset(struct pack_columns *c, uint64_t first, const uint8_t before[SHA256_BYTES]);
/* Takes the digest in front of a record to the one behind it. */
void pack_extend_chain(uint8_t digest[SHA256_BYTES], const struct log_record *r);
/* Adds the record after c->range.last, but leaves c->range.after to the caller. */
void pack_columns_put(struct pack_columns *c, const uint8_t *hash_key, const struct log_record *r,
                      const void *payload);
/* The same for only the range, if the record is stored elsewhere. */
void pack_range_add(struct pack_range *to, const struct log_record *r, const void *payload);

/* Makes the record after so_far->last, but for its payload_sha256, or returns false. The payload
 * has room for the largest one. */
typedef bool (*pack_record_fn)(void *arg, const uint8_t *hash_key, const struct pack_range *so_far,
                               struct log_record *ret, uint8_t *ret_payload);
/* Rebuilds the records of f. payloads has PACK_FRAME_PAYLOAD_MAX bytes. Returns false unless they
 * are exactly those that f->range describes. With hash_key NULL, nothing is hashed. */
bool pack_rebuild(const struct pack_frame *f, const uint8_t *hash_key, pack_record_fn next,
                  void *arg, uint8_t *payloads, struct pack_record *ret);
/* pack_rebuild() from the frame's decompressed bytes. */
bool pack_columns_get(const struct pack_frame *f, const uint8_t *hash_key, const uint8_t *plain,
                      uint8_t *payloads, struct pack_record *ret);

/* --- stripes (pack_stripe.c) ------------------------------------------------------------------ */

/* Decrypts whole pages in place, and moves their bytes together. */
int pack_decrypt_pages(const struct pack *p, struct pack_span s, uint8_t *data);

/* A stripe with all its columns decoded. All zero: none. */
struct pack_loaded {
    uint64_t serial, offset; /* of its pack, and in that */
    struct stripe *stripe;
    struct stripe_reader *reader;
    struct buffer stored; /* only its memory is needed after the load */
};

/* Loads g from its decrypted bytes in l->stored. Returns 0, -EILSEQ or -ENOMEM. */
int pack_loaded_take(struct pack_loaded *l, const struct pack *p, const struct pack_stripe *g);
bool pack_loaded_has(const struct pack_loaded *l, const struct pack *p, const struct pack_frame *f);
/* pack_rebuild() of one of its frames. */
bool pack_loaded_get(struct pack_loaded *l, const struct pack_frame *f, const uint8_t *hash_key,
                     uint8_t *payloads, struct pack_record *ret);
void pack_loaded_forget(struct pack_loaded *l); /* keeps the memory */
void pack_loaded_fini(struct pack_loaded *l);

#endif
