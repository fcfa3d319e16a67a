/*
 * cache.h - keeps pieces of the bucket's packs in memory, and reads ahead.
 *
 * A reader in the order of the log gets whole pieces of 1 MiB. A query that needs only some columns
 * gets pieces that have exactly its ranges. Each reader uses any piece that is there.
 *
 * Only the cache's own threads wait for the bucket, so a reader's wait has a limit, and a stop ends
 * it. The threads start with the first read.
 *
 * Thread:  any but workers and the cluster thread.
 * Memory:  bytes_max, as it is used. The piece that was read least recently goes first.
 * Errors:  -EREMOTEIO with a sentence. A failure is remembered for a second.
 */
#ifndef SLUICE_ARCHIVE_CACHE_H
#define SLUICE_ARCHIVE_CACHE_H

#include "archive/bucket/bucket.h"

#define CACHE_PIECE_BYTES (1u << 20)
#define CACHE_BYTES_MIN   (16u * CACHE_PIECE_BYTES)

struct cache;

/* Reads *bytes of the object from the offset on, and lowers *bytes if it ends before. */
typedef int (*cache_fetch_fn)(void *arg, struct bucket_call *call, const char *object, void *buf,
                              size_t *bytes, uint64_t offset);

int cache_open(struct cache **ret, uint64_t bytes_max, cache_fetch_fn fetch, void *arg);
/* Ends all reads, also later ones, and the threads. */
void cache_stop(struct cache *c);
void cache_close(struct cache *c); /* safe on NULL */

/* Without `wait`, returns -EINPROGRESS at once if the bytes have to be fetched.
 * -ENOMEDIUM: the object is frozen, missing or truncated. */
int cache_read(struct cache *c, const char *object, void *buf, size_t bytes, uint64_t offset,
               bool wait, char why[BUCKET_WHY_BYTES]);
/* The same, but it downloads only the bytes that it reads, and none ahead. */
int cache_read_range(struct cache *c, const char *object, void *buf, size_t bytes, uint64_t offset,
                     bool wait, char why[BUCKET_WHY_BYTES]);
/* Begins to download a range that cache_read_range() will be asked for. */
void cache_announce(struct cache *c, const char *object, size_t bytes, uint64_t offset);
/* NULL: forgets all failures. */
void cache_forget(struct cache *c, const char *object);
uint64_t cache_bytes(struct cache *c);

#endif
