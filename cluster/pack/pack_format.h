/*
 * pack_format.h - the bytes of a pack, for its reader and its writer.
 *
 *   | frames | sections | directory | pack_trailer |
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
 */
#ifndef SLUICE_CLUSTER_PACK_PACK_FORMAT_H
#define SLUICE_CLUSTER_PACK_PACK_FORMAT_H

#include "base/crypto/cipher.h"
#include "cluster/pack/pack.h"

#define PACK_MAGIC   0x4b4150454349554cull /* "LUICEPAK" */
#define PACK_VERSION 1u
#define PACK_LABEL   "pack" /* for the cipher */

#define PACK_DIRECTORY_BYTES_MAX (64u << 20)
#define PACK_FRAME_PAYLOAD_BYTES (1u << 19) /* a frame ends with the record that reaches this */
#define PACK_FRAME_PAYLOAD_MAX   (PACK_FRAME_PAYLOAD_BYTES + LOG_RECORD_BYTES_MAX)
#define PACK_FRAME_RECORDS_MAX   8192u
/* An event takes less in the columns than in its block, and a record at most 48 bytes more. */
#define PACK_FRAME_PLAIN_MAX (PACK_FRAME_PAYLOAD_MAX + 48 * PACK_FRAME_RECORDS_MAX)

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

_Static_assert(sizeof(struct pack_trailer) == 136 && sizeof(struct pack_directory) == 32, "stored");
_Static_assert(sizeof(struct pack_segment) == 168 && sizeof(struct pack_frame) == 160, "stored");
_Static_assert(sizeof(struct pack_section) == 48, "stored");

struct pack_private {
    struct cipher cipher;
    void *directory;
};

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

/* Empties the columns for a frame that begins at `first`. */
void pack_columns_reset(struct pack_columns *c, uint64_t first, const uint8_t before[SHA256_BYTES]);
/* Takes the digest in front of a record to the one behind it. */
void pack_extend_chain(uint8_t digest[SHA256_BYTES], const struct log_record *r);
/* Adds the record after c->range.last, but leaves c->range.after to the caller. */
void pack_columns_put(struct pack_columns *c, const uint8_t *hash_key, const struct log_record *r,
                      const void *payload);
/* Rebuilds the records of f from its decompressed bytes. payloads has PACK_FRAME_PAYLOAD_MAX bytes.
 * Returns false unless they are exactly those that f->range describes. With hash_key NULL, nothing
 * is hashed. */
bool pack_columns_get(const struct pack_frame *f, const uint8_t *hash_key, const uint8_t *plain,
                      uint8_t *payloads, struct pack_record *ret);

#endif
