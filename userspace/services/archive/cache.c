/*
 * cache.c - a table of pieces under one lock, and the threads that fetch them.
 */
#include "archive/cache.h"

#include <string.h>
#include <xxhash.h>

#include "base/text_fault.h"
#include "base/thread/thread.h"

#define FETCHERS       4u
#define AHEAD          4u /* pieces */
#define STREAMS        16u
#define ATTEMPTS       4u
#define WAIT_S_MAX     15u
#define FAILURE_AGE_NS NS_PER_S

struct piece {
    enum { EMPTY, AHEAD_WANTED, WANTED, FETCHING, READY, FAILED } state;
    uint64_t key, number; /* a hash of the object's name, and the offset in pieces */
    uint64_t used_ns;
    char *object;
    char *data; /* FAILED: the sentence */
    size_t bytes;
    bool is_of_object; /* FAILED: the bucket has answered, but cannot give this one */
};

struct cache {
    cache_fetch_fn fetch;
    void *arg;
    pthread_mutex_t lock;
    pthread_cond_t wanted, fetched;
    _Atomic bool stop;
    struct thread fetcher[FETCHERS];
    struct {
        uint64_t key, end;
    } stream[STREAMS]; /* where recent reads have ended */
    unsigned next_stream;
    size_t pieces;
    struct piece piece[];
};

static uint64_t key_of(const char *object) { return XXH3_64bits(object, strlen(object)); }

static void piece_clear(struct piece *p)
{
    assert(p->state != FETCHING);
    free(p->object);
    free(p->data);
    *p = (struct piece){ .state = EMPTY };
}

/* Gives up the lock meanwhile. */
static void piece_fetch(struct cache *c, struct piece *p)
{
    struct bucket_call call = { .stop = &c->stop,
                                .attempts = ATTEMPTS,
                                .why = "there is no memory" };
    size_t bytes = CACHE_PIECE_BYTES;
    char *data;
    int e;

    p->state = FETCHING;
    pthread_mutex_unlock(&c->lock);
    data = malloc(bytes);
    e = data == NULL
            ? -ENOMEM
            : c->fetch(c->arg, &call, p->object, data, &bytes, p->number * CACHE_PIECE_BYTES);
    if (e < 0) {
        free(data);
        data = strdup(call.why);
    }
    pthread_mutex_lock(&c->lock);
    p->state = e < 0 ? FAILED : READY;
    p->is_of_object = e == -ENOMEDIUM || e == -ENOENT || e == -EILSEQ;
    p->data = data;
    p->bytes = e < 0 ? 0 : bytes;
    p->used_ns = clock_monotonic_ns();
    pthread_cond_broadcast(&c->fetched);
}

/* Pieces that somebody waits for come first, and the oldest among them. */
static void fetcher_run(void *arg)
{
    struct cache *c = arg;

    pthread_mutex_lock(&c->lock);
    while (!atomic_load(&c->stop)) {
        struct piece *next = NULL;

        for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
            if ((p->state == WANTED || p->state == AHEAD_WANTED) &&
                (next == NULL || p->state > next->state ||
                 (p->state == next->state && p->used_ns < next->used_ns)))
                next = p;
        }
        if (next != NULL)
            piece_fetch(c, next);
        else
            thread_wait(&c->wanted, &c->lock, THREAD_FOREVER);
    }
    pthread_mutex_unlock(&c->lock);
}

/* Finds the piece, or asks for it. NULL: all are being fetched. */
static struct piece *piece_get(struct cache *c, const char *object, uint64_t number, bool is_ahead)
{
    const uint64_t key = key_of(object), now_ns = clock_monotonic_ns();
    struct piece *found = NULL, *oldest = NULL;

    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        if (p->state != EMPTY && p->key == key && p->number == number &&
            strcmp(p->object, object) == 0)
            found = p;
        else if (p->state != FETCHING && p->state != WANTED &&
                 (oldest == NULL || p->used_ns < oldest->used_ns))
            oldest = p;
    }
    if (found != NULL && (found->state != FAILED || now_ns < found->used_ns + FAILURE_AGE_NS)) {
        found->state = found->state == AHEAD_WANTED && !is_ahead ? WANTED : found->state;
        found->used_ns = found->state == READY ? now_ns : found->used_ns;
        return found;
    }
    found = found != NULL ? found : oldest;
    if (found == NULL)
        return NULL;
    piece_clear(found);
    found->object = strdup(object);
    if (found->object == NULL)
        return NULL;
    *found = (struct piece){ is_ahead ? AHEAD_WANTED : WANTED, key, number, now_ns,
                             .object = found->object };
    for (unsigned i = 0; i < FETCHERS; i++) {
        if (!c->fetcher[i].started)
            (void)thread_start(&c->fetcher[i], "sluice-fetch", fetcher_run, c);
    }
    pthread_cond_signal(&c->wanted);
    return found;
}

/* Reads ahead if this read continues another one. */
static void follow(struct cache *c, const char *object, uint64_t offset, uint64_t end)
{
    const uint64_t key = key_of(object);
    unsigned i = 0;

    while (i < STREAMS && (c->stream[i].key != key || c->stream[i].end != offset))
        i++;
    for (unsigned n = 1; i < STREAMS && n <= AHEAD; n++)
        (void)piece_get(c, object, (end - 1) / CACHE_PIECE_BYTES + n, true);
    i = i < STREAMS ? i : c->next_stream++ % STREAMS;
    c->stream[i].key = key;
    c->stream[i].end = end;
}

int cache_read(struct cache *c, const char *object, void *buf, size_t bytes, uint64_t offset,
               bool wait, char why[BUCKET_WHY_BYTES])
{
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_S_MAX * NS_PER_S, end = offset + bytes;
    const char *failure = NULL;
    bool goes_on = false; /* the object may have another piece */
    uint64_t at = offset;
    int e = -EREMOTEIO;

    pthread_mutex_lock(&c->lock);
    while (at < end && failure == NULL && !atomic_load(&c->stop)) {
        const struct piece *p = piece_get(c, object, at / CACHE_PIECE_BYTES, false);
        const size_t skip = at % CACHE_PIECE_BYTES;
        const size_t n = end - at < CACHE_PIECE_BYTES - skip ? end - at : CACHE_PIECE_BYTES - skip;

        if (p != NULL && p->state == READY && skip + n <= p->bytes) {
            memcpy((char *)buf + (at - offset), p->data + skip, n);
            at += n;
            goes_on = p->bytes == CACHE_PIECE_BYTES;
        } else if (p != NULL && p->state >= READY) {
            failure = p->state == FAILED && p->data != NULL ? p->data : "the pack is truncated";
            e = p->state == FAILED && p->is_of_object ? -ENOMEDIUM : e;
        } else if (!wait) {
            break;
        } else if (!thread_wait(&c->fetched, &c->lock, until_ns)) {
            failure = "the archive's bucket does not answer in time";
        }
    }
    if (at < end && failure == NULL && atomic_load(&c->stop))
        failure = "the node is stopping";
    if (failure != NULL)
        snprintf(why, BUCKET_WHY_BYTES, "%s", failure);
    else if (at == end && goes_on && !atomic_load(&c->stop))
        follow(c, object, offset, end);
    pthread_mutex_unlock(&c->lock);
    return failure != NULL ? e : at < end ? -EINPROGRESS : 0;
}

void cache_forget(struct cache *c, const char *object)
{
    const uint64_t key = object != NULL ? key_of(object) : 0;

    pthread_mutex_lock(&c->lock);
    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        if (object != NULL ? p->state >= READY && p->key == key : p->state == FAILED)
            piece_clear(p);
    }
    pthread_mutex_unlock(&c->lock);
}

uint64_t cache_bytes(struct cache *c)
{
    uint64_t bytes = 0;

    pthread_mutex_lock(&c->lock);
    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        bytes += p->bytes;
    }
    pthread_mutex_unlock(&c->lock);
    return bytes;
}

int cache_open(struct cache **ret, uint64_t bytes_max, cache_fetch_fn fetch, void *arg)
{
    const size_t pieces = bytes_max / CACHE_PIECE_BYTES;
    struct cache *c = calloc(1, sizeof *c + pieces * sizeof *c->piece);

    assert(bytes_max >= CACHE_BYTES_MIN);
    if (c == NULL)
        return -ENOMEM;
    c->fetch = fetch;
    c->arg = arg;
    c->pieces = pieces;
    *ret = c;
    return 0;
}

void cache_stop(struct cache *c)
{
    pthread_mutex_lock(&c->lock);
    atomic_store(&c->stop, true);
    pthread_cond_broadcast(&c->wanted);
    pthread_cond_broadcast(&c->fetched);
    pthread_mutex_unlock(&c->lock);
    for (unsigned i = 0; i < FETCHERS; i++)
        thread_join(&c->fetcher[i]);
}

void cache_close(struct cache *c)
{
    if (c == NULL)
        return;
    cache_stop(c);
    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        piece_clear(p);
    }
    free(c);
}
