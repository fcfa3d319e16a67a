/*
 * unpacked.c - a hash table of all items, and a list of the unused ones, the oldest first.
 */
#include "store/unpacked.h"

#include <assert.h>
#include <malloc.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define CHAINS     16384u
#define TRIM_BYTES (32u << 20)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct unpacked *chain[CHAINS];
static struct unpacked unused = { .older = &unused, .newer = &unused };
static _Atomic uint64_t limit = UNPACKED_BYTES_DEFAULT;
static _Atomic uint64_t used;
static uint64_t freed; /* since the last malloc_trim() */

struct unpacked_key unpacked_key(uint64_t first, const uint8_t digest[SHA256_BYTES],
                                 enum unpacked_kind kind, uint32_t number)
{
    struct unpacked_key key = { .first = first, .kind = kind, .number = number };

    memcpy(key.digest, digest, sizeof key.digest);
    return key;
}

/* The pointer to the item, or the end of its chain. */
static struct unpacked **place_of(const struct unpacked_key *key)
{
    struct unpacked **at = &chain[crc32c(0, key, sizeof *key) % CHAINS];

    while (*at != NULL && memcmp(&(*at)->key, key, sizeof *key) != 0)
        at = &(*at)->next;
    return at;
}

static struct unpacked *use(struct unpacked *c)
{
    if (c != NULL && c->users++ == 0) {
        c->older->newer = c->newer;
        c->newer->older = c->older;
    }
    return c;
}

/* Many threads fill the cache. Left alone, the arena of each would keep as much memory as the whole
 * cache has. */
static void shrink_and_unlock(void)
{
    struct unpacked *gone = NULL;
    bool trims;

    while (used > limit && unused.newer != &unused) {
        struct unpacked *c = use(unused.newer);

        *place_of(&c->key) = c->next;
        used -= sizeof *c + c->bytes;
        c->next = gone;
        gone = c;
        freed += c->bytes;
    }
    trims = freed >= TRIM_BYTES;
    if (trims)
        freed = 0;
    pthread_mutex_unlock(&lock);
    while (gone != NULL) {
        struct unpacked *c = gone;

        gone = c->next;
        c->free(c->data);
        free(c);
    }
    if (trims)
        (void)malloc_trim(0);
}

void unpacked_set_limit(uint64_t bytes_max)
{
    pthread_mutex_lock(&lock);
    limit = bytes_max;
    shrink_and_unlock();
}

uint64_t unpacked_limit(void) { return limit; }
uint64_t unpacked_bytes(void) { return used; }

void unpacked_charge(int64_t bytes)
{
    pthread_mutex_lock(&lock);
    assert(bytes >= 0 || used >= (uint64_t)-bytes);
    used += (uint64_t)bytes;
    shrink_and_unlock();
}

struct unpacked *unpacked_get(struct unpacked_key key)
{
    struct unpacked *c;

    pthread_mutex_lock(&lock);
    c = use(*place_of(&key));
    pthread_mutex_unlock(&lock);
    return c;
}

struct unpacked *unpacked_add(struct unpacked_key key, void *data, size_t bytes,
                              void (*free_data)(void *data))
{
    struct unpacked *c = malloc(sizeof *c), **at, *there;

    pthread_mutex_lock(&lock);
    at = place_of(&key);
    there = use(*at);
    if (there == NULL && c != NULL) {
        *c = (struct unpacked){
            .data = data, .bytes = bytes, .key = key, .free = free_data, .users = 1
        };
        *at = c;
        used += sizeof *c + bytes;
        shrink_and_unlock();
        return c;
    }
    pthread_mutex_unlock(&lock);
    free_data(data);
    free(c);
    return there;
}

void unpacked_put(struct unpacked *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&lock);
    assert(c->users > 0);
    if (--c->users == 0) {
        c->older = unused.older;
        c->newer = &unused;
        c->older->newer = unused.older = c;
    }
    shrink_and_unlock();
}
