/*
 * unpacked.h - the process's one cache for all that is decompressed from packs: summaries, scores,
 * filters and frames.
 *
 * An item is known by its first record and the chain's digest at its end, so it is never outdated.
 * The digest alone would not do, because nodes may divide the same records differently. When the
 * cache is over its limit, the items that nobody has used for longest are freed. Items in use stay.
 *
 * Thread:  any. An item never changes once it is added.
 * Memory:  the limit, or the items in use if they are more.
 */
#ifndef SLUICE_STORE_UNPACKED_H
#define SLUICE_STORE_UNPACKED_H

#include "base/hash.h"

#define UNPACKED_BYTES_DEFAULT (64ull << 20)

enum unpacked_kind {
    UNPACKED_SUMMARY,
    UNPACKED_SCORES,
    UNPACKED_STRIPE, /* its directory */
    UNPACKED_TRANSCODED,
    UNPACKED_FILTER,
    UNPACKED_FRAME_KEYS,
    UNPACKED_PLAIN_KEYS,
    UNPACKED_SPANS,
    UNPACKED_VISIBLE_COUNTS, /* these two: opened_key() of query/engine/opened.h */
    UNPACKED_VISIBLE_BARS,
    UNPACKED_AMENDMENTS, /* these two: query/bars/search.h */
    UNPACKED_BAR_SPANS,
    UNPACKED_TIES /* trades/row_search.c */
};

struct unpacked_key {
    uint8_t digest[SHA256_BYTES];
    uint64_t first;
    uint32_t kind, number;
};

struct unpacked {
    void *data;
    size_t bytes;
    /* The cache's own. */
    struct unpacked_key key;
    void (*free)(void *data);
    unsigned users;
    struct unpacked *next, *older, *newer;
};

void unpacked_set_limit(uint64_t bytes_max);
uint64_t unpacked_limit(void);
uint64_t unpacked_bytes(void);
/* Counts memory of the caller like an item in use. A negative number gives it back. */
void unpacked_charge(int64_t bytes);

struct unpacked_key unpacked_key(uint64_t first, const uint8_t digest[SHA256_BYTES],
                                 enum unpacked_kind kind, uint32_t number);

/* Returns the item, for unpacked_put(), or NULL. */
struct unpacked *unpacked_get(struct unpacked_key key);
/* The same for a new item. It takes the data, also when it returns NULL for lack of memory, or the
 * item that another thread has added meanwhile. */
struct unpacked *unpacked_add(struct unpacked_key key, void *data, size_t bytes,
                              void (*free)(void *data));
void unpacked_put(struct unpacked *c); /* safe on NULL */

#endif
