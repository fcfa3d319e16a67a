/*
 * peer_compress.h - payloads of entries, compressed for a node of the other region.
 *
 * A compressed payload is one zstd frame, padded with zeros to a multiple of 8, and shorter than
 * the payload. It contains the payload or, if that is a block and the cluster's key is known, a
 * shorter form of it (block_lean.h). The length shows which of the two it is. The three nodes of
 * the other region get the same entries at about the same time, so the payloads that were
 * compressed last are kept.
 *
 * Thread:  one.
 * Memory:  a compressor: zstd's context, and up to COMPRESS_KEPT payloads; a decompressor: a
 *          context, and room for one payload while it comes in. All when it is first needed.
 * Errors:  what cannot be compressed is sent as it is. Decompressing: -EBADMSG, -ENOMEM.
 */
#ifndef SLUICE_CLUSTER_PEER_COMPRESS_H
#define SLUICE_CLUSTER_PEER_COMPRESS_H

#include "cluster/wire/peer_message.h"

#define COMPRESS_KEPT      64u
#define COMPRESS_BYTES_MIN 512u /* shorter ones are not worth it */

struct compressed {
    uint64_t index, term;
    uint32_t crc, payload_bytes;
    uint32_t bytes; /* 0: it does not get shorter */
    bool lean;
    uint32_t cap;
    uint8_t *data;
};

struct peer_compressor {
    int level;               /* zstd's; 0: nothing is compressed */
    const uint8_t *hash_key; /* the cluster's; NULL: not known yet, or nothing is to be lean */
    void *context;
    uint8_t *lean; /* PEER_PAYLOAD_MAX */
    struct compressed kept[COMPRESS_KEPT];
};

void peer_compressor_fini(struct peer_compressor *p);
/* Compresses entry's payload, or finds it compressed: then entry says so (borrowed, until
 * COMPRESS_KEPT others were). Otherwise leaves it. knows: the receiver has the cluster's key. */
void peer_compress(struct peer_compressor *p, struct peer_entry *entry, bool knows);

/* Compresses a payload that nobody else needs over itself. Returns its new bytes, or 0 if it has
 * stayed as it was. Ends the borrowing of all others. */
uint32_t peer_compress_over(struct peer_compressor *p, const struct log_record *r, void *payload);

struct peer_decompressor {
    const uint8_t *hash_key; /* the cluster's; NULL: not known */
    void *context;
    uint8_t *buf, *lean; /* PEER_PAYLOAD_MAX each */
};

void peer_decompressor_fini(struct peer_decompressor *u);
/* Where a compressed payload comes in, aligned to 8; NULL: no memory. */
uint8_t *peer_decompressor_buf(struct peer_decompressor *u);
/* Decompresses the payload to `to`. It has to be exactly payload_bytes long. */
int peer_decompress(struct peer_decompressor *u, uint32_t zstd_bytes, void *to,
                    uint32_t payload_bytes);

#endif
