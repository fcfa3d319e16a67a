/*
 * base.h - what stands for the records that were removed from the log's beginning: the file `base`.
 *
 * It has the log's id, the place in the chain behind the last removed record, and the state there:
 * an encoded sluice.v1.Checkpoint (cluster/snapshot/checkpoint.h). A checkpoint can be made again
 * from the log, but a base cannot, so the file has two equal copies:
 *
 *   0              4096            half of the file
 *   | header       | state, zeros  | the same again |
 *
 * Beside packs or stubs it has version 2, which is the same as 1. It marks a log whose
 * records are not all in segments.
 *
 * In an encrypted backup, the state is an encrypted file (base/crypto/encrypted_file.h).
 *
 * It is written beside the old one and then renamed, before any segment that it stands for is
 * removed. A log without removed records has no such file.
 *
 * So a disk can only be freed if it has room for a base. The file `spare` holds that room. Its
 * content means nothing. On a full disk, it is overwritten in place and becomes the base.
 *
 * Thread: any, one owner of the disk.  Memory: the state is the caller's, to be freed by free().
 */
#ifndef SLUICE_CLUSTER_DISK_BASE_H
#define SLUICE_CLUSTER_DISK_BASE_H

#include "cluster/log/log.h"

#define BASE_NAME            "base"
#define BASE_SPARE           "spare"
#define BASE_STATE_BYTES_MAX (16u * 1024u * 1024u)

struct log_base {
    struct log_origin at; /* the last removed record */
    uint8_t log_id[16];   /* with which the chain began */
    size_t bytes;
    uint8_t *state;
};

/* Returns 0; 1 if one of the copies is bad; -ENOENT if there is no base, -EILSEQ if both copies are
 * bad, -ENOKEY with tiers_error(), or another error of the disk. */
int base_read(struct disk *d, struct log_base *ret);
/* The key that base_read() needs, and the last removed record. Returns 0, or such an error. */
struct cipher_key;
int base_read_key(struct disk *d, struct cipher_key *ret, uint64_t *ret_index);
/* The last removed record, from the first copy's header alone. Errors as of base_read(). */
int base_read_index(struct disk *d, uint64_t *ret);
/* Durable when it returns 0. -ENOSPC and -EDQUOT: nothing was changed. */
[[nodiscard]] int base_write(struct disk *d, const struct log_base *b);
/* Makes the spare file, with room for state_bytes but at most bytes_max, unless it is there.
 * Blocks while it writes. Returns 0, or the disk's error, which harms nothing. Only the real disk
 * has such a file. */
int base_keep_spare(struct disk *d, size_t state_bytes, uint64_t bytes_max);

#endif
