/*
 * prefetch.h - hides a bucket's latency: threads fetch a list's next items, and the owner takes
 * them in order. The owner sees an item's error only when it takes that item, so results do not
 * depend on the number of threads. The pool (base/job/pool.h) is for CPU work, and must not wait.
 *
 * Thread:  one owner, and up to `threads` others. If there are none, or the system refuses them,
 *          the owner fetches each item when it takes it.
 * Memory:  items of PREFETCH_BYTES_MAX in total, or a single larger item.
 */
#ifndef SLUICE_ARCHIVE_PREFETCH_H
#define SLUICE_ARCHIVE_PREFETCH_H

#include "archive/bucket/bucket.h"

#define PREFETCH_THREADS_MAX 32u
#define PREFETCH_BYTES_MAX   (64u << 20)

struct prefetch_list {
    size_t items, result_bytes;
    void *arg;
    /* The memory that the item needs until its release. Runs on any thread, and must not wait. */
    uint64_t (*weigh)(void *arg, size_t item);
    /* Runs on any thread. `result` is zeroed, and does not move. Returns 0 or more, or a negative
     * errno with a sentence in the call. */
    int (*fetch)(void *arg, size_t item, struct bucket_call *call, void *result);
    void (*release)(void *result); /* follows every fetch(), also a failed one; may be NULL */
};

struct prefetch;

/* Borrows the owner's call, which gets the sentences. With threads, the call must have no `stop`.
 * Returns 0 or -ENOMEM. */
int prefetch_start(struct prefetch **ret, const struct prefetch_list *list, unsigned threads,
                   struct bucket_call *call);
/* Releases all earlier items, waits for this one, and returns what fetch() has returned. Items must
 * ascend, and may be skipped. */
int prefetch_take(struct prefetch *p, size_t item);
/* The result of the item that was taken last. */
void *prefetch_result(const struct prefetch *p);
/* Cancels the requests in flight, and releases all items. Safe on NULL. */
void prefetch_stop(struct prefetch *p);

#endif
