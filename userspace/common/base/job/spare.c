/*
 * spare.c - see spare.h. A block that comes back drives out the oldest ones.
 */
#include "base/job/spare.h"

#include <assert.h>
#include <malloc.h>
#include <pthread.h>
#include <string.h>

#include "base/job/budget.h"

#define BLOCKS_MAX      128u
#define BLOCK_BYTES_MIN (32u << 10)
#define BLOCK_BYTES_MAX (SPARE_BYTES_MAX / 4)
#define FREE_BYTES_MIN  (1u << 30)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct spare {
    void *block;
    size_t bytes;
} kept[BLOCKS_MAX]; /* the oldest first */
static size_t blocks, kept_bytes;

/* With the lock. */
static struct spare remove_at(size_t i)
{
    const struct spare s = kept[i];

    assert(i < blocks && kept_bytes >= s.bytes);
    memmove(&kept[i], &kept[i + 1], (--blocks - i) * sizeof *kept);
    kept_bytes -= s.bytes;
    return s;
}

/* Takes the smallest block that has so many bytes, or with `largest` the largest one. */
static struct spare take(size_t bytes, bool largest)
{
    struct spare s = { 0 };
    size_t best = BLOCKS_MAX;

    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < blocks; i++)
        if (kept[i].bytes >= bytes &&
            (best == BLOCKS_MAX || (kept[i].bytes > kept[best].bytes) == largest))
            best = i;
    if (best < BLOCKS_MAX)
        s = remove_at(best);
    pthread_mutex_unlock(&lock);
    return s;
}

void *spare_grow(void *block, size_t used, size_t bytes)
{
    assert(used <= bytes && (block != NULL || used == 0));
    if (bytes < BLOCK_BYTES_MIN || bytes > BLOCK_BYTES_MAX)
        return realloc(block, bytes);
    if (malloc_usable_size(block) >= bytes)
        return block;
    void *const larger = take(bytes, false).block;

    if (larger == NULL)
        return realloc(block, bytes);
    if (used > 0)
        memcpy(larger, block, used);
    spare_free(block);
    return larger;
}

void spare_free(void *block)
{
    const size_t bytes = malloc_usable_size(block);

    if (bytes < BLOCK_BYTES_MIN || bytes > BLOCK_BYTES_MAX) {
        free(block);
        return;
    }
    const bool keeps = !budget_is_tight() && !budget_is_spent(FREE_BYTES_MIN);

    pthread_mutex_lock(&lock);
    while (blocks > 0 && (!keeps || blocks == BLOCKS_MAX || kept_bytes + bytes > SPARE_BYTES_MAX))
        free(remove_at(0).block);
    if (keeps) {
        kept[blocks++] = (struct spare){ block, bytes };
        kept_bytes += bytes;
    }
    pthread_mutex_unlock(&lock);
    if (!keeps)
        free(block);
}

void spare_fill(struct buffer *b)
{
    if (b->data != NULL)
        return;
    const struct spare s = take(BLOCK_BYTES_MIN, true);

    assert(b->bytes == 0);
    b->data = s.block;
    b->room = s.bytes;
}
