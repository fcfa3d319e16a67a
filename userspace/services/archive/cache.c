/*
 * cache.c - a table of pieces under one lock, and the threads that fetch them.
 */
#include "archive/cache.h"

#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "base/text_fault.h"
#include "base/thread/thread.h"

#define FETCHERS       4u
#define FETCHERS_MAX   16u   /* once ranges are announced, whose time is mostly latency */
#define RANGES         1024u /* pieces beyond the number of whole ones that fit */
#define AHEAD          4u    /* pieces */
#define AHEAD_MAX      8u    /* pieces of one read or announcement; half of the smallest cache */
#define STREAMS        16u
#define ATTEMPTS       4u
#define WAIT_S_MAX     15u
#define FAILURE_AGE_NS NS_PER_S

struct piece {
    enum { EMPTY, AHEAD_WANTED, WANTED, FETCHING, READY, FAILED } state;
    uint64_t key;         /* a hash of the object's name */
    uint64_t offset, end; /* that are asked for */
    uint64_t used_ns;
    char *object;
    char *data;        /* FAILED: the sentence */
    size_t bytes;      /* fewer than were asked for, if the object ends */
    bool is_of_object; /* FAILED: the bucket has answered, but cannot give this one */
};

struct cache {
    cache_fetch_fn fetch;
    void *arg;
    pthread_mutex_t lock;
    pthread_cond_t wanted, fetched;
    _Atomic bool stop;
    struct thread fetcher[FETCHERS_MAX];
    struct {
        uint64_t key, end;
    } stream[STREAMS]; /* where recent reads have ended */
    unsigned next_stream;
    uint64_t free_bytes; /* that no piece has asked for */
    size_t pieces;
    struct piece piece[];
};

static uint64_t key_of(const char *object) { return XXH3_64bits(object, strlen(object)); }

static void piece_clear(struct cache *c, struct piece *p)
{
    assert(p->state != FETCHING);
    c->free_bytes += p->end - p->offset;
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
    size_t bytes = p->end - p->offset;
    char *data;
    int e;

    p->state = FETCHING;
    pthread_mutex_unlock(&c->lock);
    data = malloc(bytes);
    e = data == NULL ? -ENOMEM : c->fetch(c->arg, &call, p->object, data, &bytes, p->offset);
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

static void start_fetchers(struct cache *c, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (!c->fetcher[i].started)
            (void)thread_start(&c->fetcher[i], "sluice-fetch", fetcher_run, c);
    }
}

/* A piece that has or will have this byte, or else one that has just failed; or NULL. */
static struct piece *piece_find(struct cache *c, const char *object, uint64_t at, uint64_t now_ns)
{
    const uint64_t key = key_of(object);
    static thread_local size_t last; /* a scan reads one piece many times, and then the next */
    struct piece *found = NULL;

    for (size_t i = last % c->pieces, left = c->pieces; left > 0; left--, i++) {
        i = i < c->pieces ? i : 0;
        struct piece *p = &c->piece[i];

        if (p->key != key || at < p->offset || at >= p->end || strcmp(p->object, object) != 0)
            continue;
        if (p->state == READY) {
            last = i;
            return p;
        }
        if (p->state == FAILED && now_ns >= p->used_ns + FAILURE_AGE_NS)
            piece_clear(c, p);
        else if (found == NULL || found->state == FAILED)
            found = p;
    }
    return found;
}

/* Drops the oldest pieces until there is an empty one, and room for so many bytes. NULL: too many
 * are being fetched. */
static struct piece *piece_make_room(struct cache *c, uint64_t bytes)
{
    for (;;) {
        struct piece *oldest = NULL;

        for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
            if (p->state == EMPTY && c->free_bytes >= bytes)
                return p;
            if (p->state != EMPTY && p->state != FETCHING && p->state != WANTED &&
                (oldest == NULL || p->used_ns < oldest->used_ns))
                oldest = p;
        }
        if (oldest == NULL)
            return NULL;
        piece_clear(c, oldest);
    }
}

/* A reader's request for bytes of an object. */
struct wish {
    const char *object;
    uint64_t at, end;
    bool is_range; /* and not the whole pieces around it */
    bool is_ahead; /* nobody waits for it yet */
};

/* Finds the piece with the first byte, or asks for it. NULL: all are being fetched. */
static struct piece *piece_get(struct cache *c, const struct wish *w)
{
    const uint64_t now_ns = clock_monotonic_ns();
    const uint64_t offset = w->is_range ? w->at : w->at / CACHE_PIECE_BYTES * CACHE_PIECE_BYTES;
    const uint64_t bytes = w->is_range ? MIN(w->end - w->at, CACHE_PIECE_BYTES) : CACHE_PIECE_BYTES;
    struct piece *p = piece_find(c, w->object, w->at, now_ns);
    char *object;

    assert(w->at < w->end);
    if (p != NULL) {
        p->state = p->state == AHEAD_WANTED && !w->is_ahead ? WANTED : p->state;
        p->used_ns = p->state == READY ? now_ns : p->used_ns;
        return p;
    }
    p = piece_make_room(c, bytes);
    object = p != NULL ? strdup(w->object) : NULL;
    if (object == NULL)
        return NULL;
    *p = (struct piece){ w->is_ahead ? AHEAD_WANTED : WANTED,
                         key_of(object),
                         offset,
                         offset + bytes,
                         now_ns,
                         .object = object };
    c->free_bytes -= bytes;
    start_fetchers(c, FETCHERS);
    pthread_cond_signal(&c->wanted);
    return p;
}

/* Asks for all its pieces, so that they are fetched in parallel. */
static void ask_ahead(struct cache *c, struct wish w)
{
    w.is_ahead = true;
    for (unsigned n = 0; w.at < w.end && n < AHEAD_MAX; n++) {
        const struct piece *p = piece_get(c, &w);

        w.at = p != NULL ? p->end : w.end;
    }
}

/* Reads ahead if this read continues another one. */
static void follow(struct cache *c, const char *object, uint64_t offset, uint64_t end)
{
    const uint64_t key = key_of(object), next = roundup(end, CACHE_PIECE_BYTES);
    unsigned i = 0;

    while (i < STREAMS && (c->stream[i].key != key || c->stream[i].end != offset))
        i++;
    if (i < STREAMS)
        ask_ahead(c, (struct wish){ object, next, .end = next + AHEAD * CACHE_PIECE_BYTES });
    i = i < STREAMS ? i : c->next_stream++ % STREAMS;
    c->stream[i].key = key;
    c->stream[i].end = end;
}

static int read_wish(struct cache *c, struct wish w, void *buf, bool wait, char *why)
{
    const uint64_t until_ns = clock_monotonic_ns() + WAIT_S_MAX * NS_PER_S, offset = w.at;
    const char *failure = NULL;
    bool goes_on = false; /* the object may have another piece */
    int e = -EREMOTEIO;

    pthread_mutex_lock(&c->lock);
    if (w.end - w.at > CACHE_PIECE_BYTES && !atomic_load(&c->stop))
        ask_ahead(c, w);
    while (w.at < w.end && failure == NULL && !atomic_load(&c->stop)) {
        const struct piece *p = piece_get(c, &w);
        const uint64_t to = p != NULL ? MIN(w.end, p->end) : 0;

        if (p != NULL && p->state == READY && to <= p->offset + p->bytes) {
            memcpy((char *)buf + (w.at - offset), p->data + (w.at - p->offset), to - w.at);
            w.at = to;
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
    if (w.at < w.end && failure == NULL && atomic_load(&c->stop))
        failure = "the node is stopping";
    if (failure != NULL)
        snprintf(why, BUCKET_WHY_BYTES, "%s", failure);
    else if (w.at == w.end && goes_on && !w.is_range && !atomic_load(&c->stop))
        follow(c, w.object, offset, w.end);
    pthread_mutex_unlock(&c->lock);
    return failure != NULL ? e : w.at < w.end ? -EINPROGRESS : 0;
}

int cache_read(struct cache *c, const char *object, void *buf, size_t bytes, uint64_t offset,
               bool wait, char why[BUCKET_WHY_BYTES])
{
    return read_wish(c, (struct wish){ object, offset, .end = offset + bytes }, buf, wait, why);
}

int cache_read_range(struct cache *c, const char *object, void *buf, size_t bytes, uint64_t offset,
                     bool wait, char why[BUCKET_WHY_BYTES])
{
    const struct wish w = { object, offset, offset + bytes, .is_range = true };

    return read_wish(c, w, buf, wait, why);
}

void cache_announce(struct cache *c, const char *object, size_t bytes, uint64_t offset)
{
    pthread_mutex_lock(&c->lock);
    if (!atomic_load(&c->stop)) {
        start_fetchers(c, FETCHERS_MAX);
        ask_ahead(c, (struct wish){ object, offset, offset + bytes, .is_range = true });
    }
    pthread_mutex_unlock(&c->lock);
}

void cache_forget(struct cache *c, const char *object)
{
    const uint64_t key = object != NULL ? key_of(object) : 0;

    pthread_mutex_lock(&c->lock);
    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        if (object != NULL ? p->state >= READY && p->key == key : p->state == FAILED)
            piece_clear(c, p);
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
    const size_t pieces = bytes_max / CACHE_PIECE_BYTES + RANGES;
    struct cache *c = calloc(1, sizeof *c + pieces * sizeof *c->piece);

    assert(bytes_max >= CACHE_BYTES_MIN);
    if (c == NULL)
        return -ENOMEM;
    c->fetch = fetch;
    c->arg = arg;
    c->pieces = pieces;
    c->free_bytes = bytes_max;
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
    for (unsigned i = 0; i < FETCHERS_MAX; i++)
        thread_join(&c->fetcher[i]);
}

void cache_close(struct cache *c)
{
    if (c == NULL)
        return;
    cache_stop(c);
    for (struct piece *p = c->piece; p < c->piece + c->pieces; p++) {
        piece_clear(c, p);
    }
    free(c);
}
