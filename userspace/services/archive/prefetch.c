/*
 * prefetch.c - see prefetch.h. The items from `oldest` up to `next` each have a slot in a ring.
 */
#include "archive/prefetch.h"

#include <string.h>
#include <sys/param.h>

#include "base/text_fault.h"
#include "base/thread/thread.h"

#define STACK_BYTES (1u << 20)

struct slot {
    struct bucket_call call;
    uint64_t bytes;
    int outcome;
    bool is_done;
};

struct prefetch {
    struct prefetch_list list;
    struct bucket_call *call;
    unsigned threads, slots;
    size_t untaken; /* the owner's: the lowest item that it may still take */
    struct thread thread[PREFETCH_THREADS_MAX];
    _Atomic bool stop;

    pthread_mutex_t lock;
    pthread_cond_t has_room, has_result;
    size_t oldest, next;
    uint64_t bytes;
    /* Twice the threads, so that one slow response does not leave them idle. */
    struct slot slot[2 * PREFETCH_THREADS_MAX];
    alignas(max_align_t) char results[];
};

static void *result_of(const struct prefetch *p, size_t item)
{
    return (char *)p->results + item % p->slots * p->list.result_bytes;
}

/* Fetches the next item if it has room. The caller has the lock, which is released meanwhile. */
static bool fetch_next(struct prefetch *p)
{
    const size_t item = p->next;
    struct slot *s = &p->slot[item % p->slots];

    if (item == p->list.items || item - p->oldest == p->slots)
        return false;
    assert(!s->is_done);
    s->bytes = MIN(p->list.weigh(p->list.arg, item), PREFETCH_BYTES_MAX);
    if (p->bytes + s->bytes > PREFETCH_BYTES_MAX)
        return false;
    p->bytes += s->bytes;
    p->next++;
    pthread_cond_signal(&p->has_room); /* there may be room for another item */
    pthread_mutex_unlock(&p->lock);
    memset(result_of(p, item), 0, p->list.result_bytes);
    s->outcome = p->list.fetch(p->list.arg, item, &s->call, result_of(p, item));
    pthread_mutex_lock(&p->lock);
    s->is_done = true;
    pthread_cond_signal(&p->has_result);
    return true;
}

static void work(void *arg)
{
    struct prefetch *p = arg;

    pthread_mutex_lock(&p->lock);
    while (!p->stop) {
        const bool has_fetched = fetch_next(p);

        if (!has_fetched)
            pthread_cond_wait(&p->has_room, &p->lock);
    }
    pthread_mutex_unlock(&p->lock);
}

int prefetch_start(struct prefetch **ret, const struct prefetch_list *list, unsigned threads,
                   struct bucket_call *call)
{
    const unsigned wanted = threads > 1 && list->items > 1 ? MIN(threads, list->items) : 0;
    const unsigned slots = MAX(2 * wanted, 1);
    struct prefetch *p = calloc(1, sizeof *p + slots * list->result_bytes);

    assert(threads <= PREFETCH_THREADS_MAX && (wanted == 0 || call->stop == NULL));
    if (p == NULL)
        return text_fail(call->why, sizeof call->why, -ENOMEM, "there is no memory");
    p->list = *list;
    p->call = call;
    p->slots = slots;
    for (unsigned i = 0; i < slots; i++) {
        p->slot[i].call = *call;
        p->slot[i].call.stop = wanted > 0 ? &p->stop : call->stop;
    }
    for (int e = 0; e == 0 && p->threads < wanted; p->threads += e == 0) {
        p->thread[p->threads].stack_bytes = STACK_BYTES;
        e = thread_start(&p->thread[p->threads], "sluice-prefetch", work, p);
    }
    *ret = p;
    return 0;
}

static void release_oldest(struct prefetch *p)
{
    struct slot *s = &p->slot[p->oldest % p->slots];

    assert(p->oldest < p->next && s->is_done && s->bytes <= p->bytes);
    if (p->list.release != NULL)
        p->list.release(result_of(p, p->oldest));
    s->is_done = false;
    p->bytes -= s->bytes;
    p->oldest++;
}

int prefetch_take(struct prefetch *p, size_t item)
{
    const struct slot *s = &p->slot[item % p->slots];

    assert(item >= p->untaken && item < p->list.items);
    p->untaken = item + 1;
    pthread_mutex_lock(&p->lock);
    while (p->oldest < item) {
        if (p->oldest == p->next)
            p->oldest = p->next = item;
        else if (p->slot[p->oldest % p->slots].is_done)
            release_oldest(p);
        else
            pthread_cond_wait(&p->has_result, &p->lock);
    }
    pthread_cond_signal(&p->has_room);
    if (p->threads == 0)
        (void)fetch_next(p);
    while (!s->is_done)
        pthread_cond_wait(&p->has_result, &p->lock);
    pthread_mutex_unlock(&p->lock);
    if (s->outcome < 0)
        memcpy(p->call->why, s->call.why, sizeof s->call.why);
    return s->outcome;
}

void *prefetch_result(const struct prefetch *p)
{
    assert(p->untaken > 0);
    return result_of(p, p->untaken - 1);
}

void prefetch_stop(struct prefetch *p)
{
    if (p == NULL)
        return;
    pthread_mutex_lock(&p->lock);
    p->stop = true;
    pthread_cond_broadcast(&p->has_room);
    pthread_mutex_unlock(&p->lock);
    for (unsigned i = 0; i < p->threads; i++)
        thread_join(&p->thread[i]);
    while (p->oldest < p->next)
        release_oldest(p);
    assert(p->bytes == 0);
    free(p);
}
