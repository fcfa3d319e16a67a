/*
 * tiles.h - the upper levels of the Merkle tree on disk. A tile is a full subtree of 256 leaves.
 *
 * The file `base` has the frontier from which this node has the tree:
 *
 *   0       4         8     12      16       24        32
 *   | magic | version | crc | named | origin | witness | the frontier, as merkle.h encodes it |
 *
 * The file `tiles` has a row for each tile, followed by one for each larger subtree that this tile
 * completes. The rows of a tree that began empty would have the numbers from 0 on; the file begins
 * with number `origin`. In front of the base it has the rows that the node has had, or a hole.
 *
 *   0      32                          40      44
 *   | hash | index << 16 | slot        | epoch | crc |     the place is that of the last leaf
 *
 * The file `edges` has a struct edge for each signed checkpoint that ends inside a tile, by size.
 * With these and the rows, checkpoints can be compared when their events are gone.
 *
 * Numbers are little-endian. A row's CRC32C begins with its number, so it is valid only in its
 * place. Rows are synced only when the base moves: until then the log can make them again.
 *
 * Thread:  one writes. Others may read with a copy of the struct.
 * Errors:  negative errno. -EILSEQ: a row is damaged.
 */
#ifndef SLUICE_AUDIT_TREE_TILES_H
#define SLUICE_AUDIT_TREE_TILES_H

#include "audit/tree/merkle.h"

#define TILE_LEVEL  8u
#define TILE_LEAVES (1u << TILE_LEVEL)

/* The path from the leaf with the number `size` to the root of its tile. */
struct edge {
    uint32_t crc;                            /* CRC32C of all bytes after it */
    uint32_t known;                          /* a bit for each hash */
    uint64_t index, size;                    /* of the checkpoint */
    struct merkle_hash hash[TILE_LEVEL + 1]; /* the sibling on each level, and then that leaf */
};
static_assert(sizeof(struct edge) == 312, "stored");

struct tiles {
    int dir, fd, edges_fd;
    uint64_t edges;
    struct frontier base; /* first 0: there is no tree */
    uint64_t witness;     /* the caller's mark of the log that the base belongs to */
    uint64_t origin;
    uint64_t end;  /* the number of the first tile that is not full */
    bool is_named; /* a signed checkpoint has named this tree's beginning */
};

/* Makes the directory if need be. Damaged or unknown files count as no tree. */
int tiles_open(struct tiles *ret, const char *dir);
void tiles_close(struct tiles *t);

static inline uint64_t tiles_first(const struct tiles *t) { return t->base.size / TILE_LEAVES; }

/* Drops all rows, and begins with this frontier. */
int tiles_begin(struct tiles *t, const struct frontier *base, uint64_t witness);
/* Moves the base to a later frontier of the same tree, which lies within tile t->end. */
int tiles_trim(struct tiles *t, const struct frontier *base, uint64_t witness);
/* Sets is_named, until tiles_begin(). */
int tiles_set_named(struct tiles *t);
/* Drops the tiles from this one on. */
int tiles_cut(struct tiles *t, uint64_t end);

/* Stores tile t->end, or one in front of the base. Its last 2^level leaves have this hash, and f is
 * the tree without them. */
int tiles_add(struct tiles *t, const struct frontier *f, unsigned level, struct merkle_hash hash,
              const struct ingestion_id *last);
/* Reads a subtree of TILE_LEVEL or above. -ENOENT: it is in front of the base, and has no row.
 * ret_last may be NULL. */
int tiles_get(const struct tiles *t, unsigned level, uint64_t number, struct merkle_hash *ret,
              struct ingestion_id *ret_last);

/* Reads the first edge from number *at on that is not damaged, and sets *at to it. */
bool tiles_get_edge(const struct tiles *t, uint64_t *at, struct edge *ret);
/* The number of the first edge of at least this size, or t->edges. */
uint64_t tiles_find_edge(const struct tiles *t, uint64_t size);
/* Replaces the edge of the same size. Otherwise it becomes the last one: larger ones were cut. */
int tiles_put_edge(struct tiles *t, const struct edge *edge);

#endif
