/*
 * access.c - answers the log's requests for the frames of archived packs, through the cache.
 */
#include "archive/access.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "base/clock.h"
#include "base/crypto/keyring.h"
#include "base/text_fault.h"
#include "cluster/disk/tiers.h"
#include "query/index/describe.h"
#include "store/unpacked.h"

#define CATALOG_NS (10 * NS_PER_S)

static_assert(TIERS_ERROR_BYTES == BUCKET_WHY_BYTES && KEYRING_ERROR_BYTES == BUCKET_WHY_BYTES,
              "sentences are passed on in place");

static int open_other(struct archive_access *a, const struct locator *l, struct bucket **ret,
                      struct bucket_call *call)
{
    struct config_bucket config = a->config->archive.bucket;

    strcpy(config.url, l->url);
    if (a->bucket != NULL || (config.endpoint[0] == '\0' && getenv("AWS_ENDPOINT_URL") == NULL))
        strcpy(config.endpoint, l->endpoint);
    strcpy(config.region, l->region);
    return bucket_open(ret, &config, call->why);
}

int archive_access_bucket(struct archive_access *a, const struct locator *l, struct bucket **ret,
                          struct bucket_call *call)
{
    unsigned i = 0;
    int e = 0;

    *ret = a->bucket;
    if (a->bucket != NULL && strcmp(bucket_url(a->bucket), l->url) == 0)
        return 0;
    pthread_mutex_lock(&a->lock);
    while (i < ACCESS_BUCKETS_MAX && a->other[i] != NULL &&
           strcmp(bucket_url(a->other[i]), l->url) != 0)
        i++;
    if (i == ACCESS_BUCKETS_MAX)
        e = text_fail(call->why, sizeof call->why, -EMFILE, "the stubs name too many buckets");
    else if (a->other[i] == NULL)
        e = open_other(a, l, &a->other[i], call);
    *ret = e == 0 ? a->other[i] : NULL;
    pthread_mutex_unlock(&a->lock);
    return e;
}

static uint64_t first_of(const struct locator *l)
{
    struct catalog_object o;

    return catalog_name_read(l->object.name, &o) >= 0 ? o.first : 0;
}

static void suspect(struct archive_access *a, const struct locator *l)
{
    atomic_store(&a->suspect, first_of(l));
    pthread_mutex_lock(&a->lock);
    if (a->archiver != NULL)
        job_wake(a->archiver);
    pthread_mutex_unlock(&a->lock);
}

/* Only a node with an archiver can be asked to fetch. */
static void name_thaw(struct archive_access *a, const struct locator *l, char why[BUCKET_WHY_BYTES])
{
    const int n = snprintf(why, BUCKET_WHY_BYTES,
                           "these events are in an offline storage class of the bucket, and must "
                           "be thawed first: ");

    pthread_mutex_lock(&a->lock);
    if (a->archiver != NULL)
        snprintf(why + n, BUCKET_WHY_BYTES - (size_t)n, "run `sluice archive fetch %" PRIu64 "`",
                 first_of(l));
    else
        snprintf(why + n, BUCKET_WHY_BYTES - (size_t)n,
                 "run `aws s3api restore-object` for %.200s/%s", l->url, l->object.name);
    pthread_mutex_unlock(&a->lock);
}

static int on_fetch(void *arg, struct bucket_call *call, const char *locator, void *buf,
                    size_t *bytes, uint64_t offset)
{
    struct archive_access *a = arg;
    struct locator l;
    struct bucket *b;
    uint64_t left;
    int e;

    if (locator_read(locator, &l) < 0)
        return text_refuse(call->why, sizeof call->why, "a stub does not say where its pack is");
    left = offset < l.object.bytes ? l.object.bytes - offset : 0;
    *bytes = left < *bytes ? left : *bytes;
    e = archive_access_bucket(a, &l, &b, call)
            ?: bucket_read(b, call, &l.object, buf, *bytes, offset);
    /* In a copy of the bucket, the versions have other ids. The reader checks the chain anyway. */
    if (b != NULL && (e == -ENOENT || e == -ENOTSUP) && l.object.version[0] != '\0') {
        l.object.version[0] = '\0';
        e = bucket_read(b, call, &l.object, buf, *bytes, offset);
    }
    /* After a move, the old bucket may be gone before the stub names the new one. */
    if (e < 0 && a->bucket != NULL && b != a->bucket) {
        struct bucket_call again = *call;

        l.object.version[0] = '\0';
        e = bucket_read(a->bucket, &again, &l.object, buf, *bytes, offset) == 0 ? 0 : e;
    }
    /* An object's name is long, and some readers have little room for the sentence. */
    if (e == -ENOENT || e == -EILSEQ) {
        suspect(a, &l);
        snprintf(call->why, sizeof call->why,
                 "the pack that begins with record %" PRIu64 " is %s in %.300s", first_of(&l),
                 e == -ENOENT ? "missing" : "truncated", l.url);
    }
    /* A directory that is not mounted has lost nothing. */
    if (e == -ENOENT && b != NULL &&
        catalog_read_owner(b, &(struct bucket_call){ .stop = call->stop }, (uint8_t[16]){ 0 }) < 0)
        return -EIO;
    if (e == -ENOMEDIUM)
        name_thaw(a, &l, call->why);
    return e;
}

static int on_read(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset,
                   bool wait, char error[TIERS_ERROR_BYTES])
{
    const struct archive_access *a = arg;

    return cache_read(a->cache, locator, buf, bytes, offset, wait, error);
}

static int on_read_range(void *arg, const char *locator, void *buf, size_t bytes, uint64_t offset,
                         bool wait, char error[TIERS_ERROR_BYTES])
{
    const struct archive_access *a = arg;

    return cache_read_range(a->cache, locator, buf, bytes, offset, wait, error);
}

static void on_announce(void *arg, const char *locator, size_t bytes, uint64_t offset)
{
    const struct archive_access *a = arg;

    cache_announce(a->cache, locator, bytes, offset);
}

static void on_refused(void *arg, const char *locator, uint64_t offset)
{
    struct archive_access *a = arg;
    struct locator l;

    cache_forget(a->cache, locator);
    if (locator_read(locator, &l) == 0)
        suspect(a, &l);
}

/* Prefers a pack that a node has verified. The repair checks any pack against the hash chain. */
static const struct catalog_object *find_copy(const struct catalog *c, uint64_t index)
{
    const struct catalog_object *found = NULL;

    CATALOG_EACH (o, c) {
        if (o->first <= index && index <= o->last && catalog_is_usable(o) &&
            !o->has[CATALOG_LOST] && (found == NULL || !catalog_is_good(found)))
            found = o;
    }
    return found;
}

static int list_catalog(struct archive_access *a, struct bucket_call *call)
{
    int e;

    if (clock_monotonic_ns() < a->catalog_until_ns)
        return 0;
    catalog_fini(&a->catalog);
    e = catalog_list(&a->catalog, a->bucket, call, 0);
    if (e == 0)
        a->catalog_until_ns = clock_monotonic_ns() + CATALOG_NS;
    return e;
}

static int on_locate(void *arg, uint64_t index, struct pack_name *ret, uint64_t *ret_bytes,
                     char ret_locator[STUB_LOCATOR_BYTES], char error[TIERS_ERROR_BYTES])
{
    struct archive_access *a = arg;
    struct bucket_call call = { .stop = &a->stops };
    struct catalog_object o = { 0 };
    struct bucket_object object;
    int e;

    pthread_mutex_lock(&a->catalog_lock);
    e = list_catalog(a, &call);
    if (e == 0)
        o = *(find_copy(&a->catalog, index) ?: &o);
    pthread_mutex_unlock(&a->catalog_lock);
    if (e == 0 && o.first == 0)
        return -ENOENT;
    e = e ?: catalog_locate(a->bucket, &call, &o, &object);
    e = e ?: locator_write(ret_locator, STUB_LOCATOR_BYTES, a->bucket, &call, &object, 0);
    if (e < 0)
        return text_fail(error, TIERS_ERROR_BYTES, -EREMOTEIO, "%s", call.why);
    *ret =
        (struct pack_name){ o.first, o.last, XXH3_64bits(ret_locator, strlen(ret_locator)), true };
    *ret_bytes = object.bytes;
    return 0;
}

int archive_access_open(struct archive_access **ret, const struct config *config,
                        char why[BUCKET_WHY_BYTES])
{
    const char *file = config->encryption.keys_file, *command = config->encryption.keys_command;
    struct archive_access *a = calloc(1, sizeof *a);
    int e =
        a == NULL ? -ENOMEM : cache_open(&a->cache, config->archive.cache_bytes_max, on_fetch, a);

    if (e < 0) {
        free(a);
        return text_fail(why, BUCKET_WHY_BYTES, e, "there is no memory for the archive's cache");
    }
    a->config = config;
    if (file[0] != '\0' || command[0] != '\0')
        e = keyring_open(&a->ring, file, command, why);
    if (e == 0 && config->archive.bucket.url[0] != '\0')
        e = bucket_open(&a->bucket, &config->archive.bucket, why);
    if (e < 0) {
        archive_access_close(a);
        return e;
    }
    unpacked_set_limit(config->log.unpacked_bytes_max);
    tiers_set_access(&(struct tiers_access){ .ring = a->ring,
                                             .read = on_read,
                                             .read_range = on_read_range,
                                             .announce = on_announce,
                                             .refused = on_refused,
                                             .locate = a->bucket != NULL ? on_locate : NULL,
                                             .describe = store_describe,
                                             .stripe = store_stripe,
                                             .arg = a });
    *ret = a;
    return 0;
}

void archive_access_stop(struct archive_access *a)
{
    if (a == NULL)
        return;
    a->stops = true;
    cache_stop(a->cache);
}

void archive_access_close(struct archive_access *a)
{
    if (a == NULL)
        return;
    tiers_set_access(&(struct tiers_access){ 0 });
    cache_close(a->cache);
    catalog_fini(&a->catalog);
    for (unsigned i = 0; i < ACCESS_BUCKETS_MAX; i++)
        bucket_close(a->other[i]);
    bucket_close(a->bucket);
    keyring_close(a->ring);
    free(a);
}
