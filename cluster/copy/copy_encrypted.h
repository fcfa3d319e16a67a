/*
 * copy_encrypted.h - the parts of an encrypted copy that a node never makes: a pack of a segment
 * that is not complete, and an encrypted base.
 *
 * Thread:  the disk's.
 * Errors:  the disk's, or those of pack_writer.h.
 */
#ifndef SLUICE_CLUSTER_COPY_COPY_ENCRYPTED_H
#define SLUICE_CLUSTER_COPY_COPY_ENCRYPTED_H

#include "cluster/disk/base.h"
#include "cluster/disk/pack_file.h"
#include "cluster/pack/pack_writer.h"

struct copy_pack {
    struct pack_output output;
    struct byte_sink sink;
    struct pack_writer *writer; /* takes the segment's records; NULL: it is closed */
    char error[PACK_ERROR_BYTES];
};

/* copy_pack_close() must follow in every case. */
int copy_pack_open(struct copy_pack *p, struct disk *d, const uint8_t hash_key[HASH_KEY_BYTES],
                   const struct segment_header *h);
/* Reads the pack back, and durably puts it in the place of what the copy had from there on. */
[[nodiscard]] int copy_pack_finish(struct copy_pack *p);
void copy_pack_close(struct copy_pack *p);

/* Durably drops the segments from name->first on from all other packs. */
int copy_pack_replaces(struct disk *d, const struct pack_name *name);

int copy_encrypted_base(struct disk *d, const struct log_base *b);

#endif
