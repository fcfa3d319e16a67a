/*
 * access.h - gives all readers of a process their way to encrypted and archived packs: the keys,
 * the bucket and the cache (tiers_set_access()).
 *
 * A stub may name another bucket than the configured one, after a restore or a move. That one is
 * opened when it is needed, with the same credentials.
 *
 * Thread:  open before the threads that read the log, and close after them; the rest on any.
 * Errors:  a negative errno with a sentence.
 */
#ifndef SLUICE_ARCHIVE_ACCESS_H
#define SLUICE_ARCHIVE_ACCESS_H

#include <pthread.h>

#include "archive/cache.h"
#include "archive/catalog.h"
#include "archive/locator.h"
#include "base/job/job.h"
#include "config/config.h"

#define ACCESS_BUCKETS_MAX 8u

struct archive_access {
    const struct config *config;
    struct keyring *ring;  /* NULL: there are no keys */
    struct bucket *bucket; /* the configured one; NULL: none */
    struct cache *cache;
    /* The first record of a pack that a reader found damaged or missing; 0: none. */
    _Atomic uint64_t suspect;
    _Atomic bool awaits_objects; /* an earlier bucket may have some that this one lacks */

    pthread_mutex_t lock;
    struct job *archiver; /* a suspect wakes it; NULL: there is none */
    struct bucket *other[ACCESS_BUCKETS_MAX];

    /* A repair asks for one segment after the other, so the bucket's list is kept for a while. */
    _Atomic bool stops;
    pthread_mutex_t catalog_lock;
    struct catalog catalog;
    uint64_t catalog_until_ns;
};

/* Borrows the configuration. Loads the keys, but asks no bucket. */
int archive_access_open(struct archive_access **ret, const struct config *config,
                        char why[BUCKET_WHY_BYTES]);
/* The bucket at the locator's place. It stays open as long as the access. */
int archive_access_bucket(struct archive_access *a, const struct locator *l, struct bucket **ret,
                          struct bucket_call *call);
/* Ends all waiting for the bucket. Both are safe on NULL. */
void archive_access_stop(struct archive_access *a);
void archive_access_close(struct archive_access *a);

#endif
