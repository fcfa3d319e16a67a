/*
 * span.h - consecutive tiles of the Merkle tree, as an object of the bucket has them:
 *
 *   0         4     8                12      16      20     24
 *   | version | crc | frontier bytes | tiles | edges | zero | frontier | rows | edges |
 *
 * The frontier (merkle.h) is that in front of the first tile, and only its size and hashes count. A
 * row is a struct span_row, and an edge a struct edge (tiles.h) without its CRC. Numbers are
 * little-endian, and the CRC32C covers all bytes after it.
 *
 * A span is named after the tree at its end. So whoever has a signed checkpoint can find the span
 * that ends with its last full tile, check all of its hashes, and then do the same for the one
 * before it. Spans of two histories never have the same name.
 *
 * Thread:  any; no state, no I/O.
 */
#ifndef SLUICE_AUDIT_TREE_SPAN_H
#define SLUICE_AUDIT_TREE_SPAN_H

#include "base/output/byte_range.h"
#include "audit/tree/tiles.h"

#define SPAN_FOLDER     "tree/"
#define SPAN_NAME_BYTES 72u
#define SPAN_TILES_MAX  1024u
#define SPAN_BYTES_MAX  (96u << 20) /* with a checkpoint after each event */

struct span_row {
    struct merkle_hash hash;
    uint64_t place, epoch; /* of the last leaf: index << 16 | slot */
};
static_assert(sizeof(struct span_row) == 48, "stored");

/* Borrows the bytes that it was read from. */
struct span {
    struct frontier from, to;
    uint32_t tiles, edges;
    const uint8_t *row, *edge;
};

/* tree/TILES-HASH.tiles, with the number of full tiles in f, and a hash of their root. */
void span_name(const struct frontier *f, char ret[SPAN_NAME_BYTES]);
/* Encodes the tiles from that frontier on, up to tile `end`. Returns 0 or a negative errno. */
int span_encode(const struct tiles *t, const struct frontier *from, uint64_t end,
                struct buffer *ret);
/* Returns 0, or -EBADMSG unless it is the span of this name. name may be NULL. */
int span_parse(struct span *ret, const char *name, const void *data, size_t bytes);
struct span_row span_row(const struct span *s, uint32_t i);
/* Returns whether the edge is whole, and leads to the row of its tile. */
bool span_edge(const struct span *s, uint32_t i, struct edge *ret);

#endif
