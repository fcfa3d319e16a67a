/*
 * merkle.h - the Merkle tree of RFC 9162, section 2.1, with SHA-256, over the events of the log.
 *
 * A leaf has these bytes; numbers are big-endian:
 *
 *   0         1       9       17     21
 *   | version | epoch | index | slot | the event as it is stored |
 *
 * A frontier is all that is needed to go on with a tree: a hash for each bit of its size. Encoded:
 *
 *   0       8       16     24
 *   | first | index | size | a hash for each bit that is set in size, the lowest first |
 *
 * Thread:  any; no state, no I/O.
 */
#ifndef SLUICE_AUDIT_TREE_MERKLE_H
#define SLUICE_AUDIT_TREE_MERKLE_H

#include "store/event_out.h"

#define MERKLE_LEAF_VERSION 1
#define MERKLE_LEAF_HEAD    21u
#define MERKLE_LEVELS       56u /* a tree has fewer than 2^56 leaves */
#define MERKLE_PATH_MAX     (MERKLE_LEVELS + 1)
#define MERKLE_RUN_MAX      256u /* leaves that are hashed together */
#define FRONTIER_BYTES_MAX  (24u + MERKLE_LEVELS * SHA256_BYTES)

struct merkle_hash {
    uint8_t bytes[SHA256_BYTES];
};

bool merkle_same(const struct merkle_hash *a, const struct merkle_hash *b);
void merkle_leaf_head(uint8_t ret[MERKLE_LEAF_HEAD], const struct ingestion_id *at);
struct merkle_hash merkle_leaf(const struct ingestion_id *at, const void *event, size_t bytes);
/* The leaves of n events of a block, from `first` on. */
void merkle_leaves(const struct ingestion_id *first, const struct block_view *v, unsigned n,
                   struct merkle_hash *ret);
struct merkle_hash merkle_node(const struct merkle_hash *left, const struct merkle_hash *right);
/* Writes the n nodes above 2 * n hashes, which ret must not overlap. */
void merkle_nodes(const struct merkle_hash *below, unsigned n, struct merkle_hash *ret);

/* The tree of the events in the records from `first` to `index`. */
struct frontier {
    uint64_t first, index;
    uint64_t size;
    struct merkle_hash hash[MERKLE_LEVELS]; /* of 2^level leaves, if size has that bit */
};

/* The empty tree in front of a record. */
void frontier_init(struct frontier *ret, uint64_t first);
/* Appends a full subtree of 2^level leaves; size must be a multiple of that. */
void frontier_append(struct frontier *f, unsigned level, struct merkle_hash hash);
void frontier_append_leaves(struct frontier *f, const struct merkle_hash *leaf, unsigned n);
/* Takes the record after f->index, of any type. Returns 0, -EINVAL for another record, or -EBADMSG
 * if it is no whole block. */
int frontier_advance(struct frontier *f, const struct log_record *record, const void *payload);
struct merkle_hash frontier_root(const struct frontier *f);
/* Returns the number of bytes. */
size_t frontier_encode(const struct frontier *f, uint8_t ret[FRONTIER_BYTES_MAX]);
/* Returns 0 or -EBADMSG. */
int frontier_decode(struct frontier *ret, const void *data, size_t bytes);

/* Where the hashes of a tree come from. */
struct merkle_source {
    void *arg;
    /* The hash of the 2^level leaves from number << level on. Returns 0 or a negative errno. */
    int (*get)(void *arg, unsigned level, uint64_t number, struct merkle_hash *ret);
};

struct merkle_path {
    unsigned hashes;
    struct merkle_hash hash[MERKLE_PATH_MAX];
};

/* These three return 0 or an error of the source. The first sets only size and hashes. */
int merkle_frontier(const struct merkle_source *s, uint64_t size, struct frontier *ret);
/* leaf < size. */
int merkle_prove_inclusion(const struct merkle_source *s, uint64_t leaf, uint64_t size,
                           struct merkle_path *ret);
/* old_size <= size. */
int merkle_prove_consistency(const struct merkle_source *s, uint64_t old_size, uint64_t size,
                             struct merkle_path *ret);

/* These two take any numbers. */
bool merkle_check_inclusion(const struct merkle_path *path, uint64_t leaf,
                            const struct merkle_hash *leaf_hash, uint64_t size,
                            const struct merkle_hash *root);
bool merkle_check_consistency(const struct merkle_path *path, uint64_t old_size,
                              const struct merkle_hash *old_root, uint64_t size,
                              const struct merkle_hash *root);

#endif
