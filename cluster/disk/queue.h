/*
 * queue.h - carries out the real disk's reads and writes while the caller goes on.
 *
 * There are two kinds: io_uring (queue_uring.c), and threads (queue_threads.c) for a process that
 * may not use io_uring. A request is one system call, which is never tried again after a failure.
 * Requests complete in any order.
 *
 * The writes of a killed process may continue for a moment. Both kinds keep the directory's lock
 * until then, so that a successor does not read a log that is still being written.
 *
 * Thread:  one at a time.
 * Memory:  allocated by the open. A request's buffer and descriptor are borrowed until take().
 * Limits:  the caller has at most `depth` requests between add() and take().
 * Errors:  a request's error is its result.
 */
#ifndef SLUICE_CLUSTER_DISK_QUEUE_H
#define SLUICE_CLUSTER_DISK_QUEUE_H

#include <stddef.h>
#include <stdint.h>

enum disk_request_kind { DISK_REQUEST_READ, DISK_REQUEST_WRITE, DISK_REQUEST_SYNC };

struct disk_request {
    enum disk_request_kind kind;
    int file;
    void *buf;
    size_t bytes;
    uint64_t offset;
    void *tag; /* the caller's; not NULL */
};

struct disk_queue;

struct disk_queue_ops {
    /* Copies the request, which begins by the next submit(). Returns false if it is not taken. */
    bool (*add)(struct disk_queue *q, const struct disk_request *r);
    /* Begins the added requests. With `wait`, blocks until take() has one. Returns false if the
     * kernel could not take all of them now: the caller has to submit again. */
    bool (*submit)(struct disk_queue *q, bool wait);
    /* Returns the tag of a completed request, with its bytes or negative errno, or else NULL. */
    void *(*take)(struct disk_queue *q, int *ret_result);
    /* Every request must have been taken. */
    void (*close)(struct disk_queue *q);
};

struct disk_queue {
    const struct disk_queue_ops *ops;
    int event_fd; /* after take() has returned NULL, it is readable when a request has completed */
};

/* These return 0 or a negative errno. lock: the descriptor of the directory's lock, or -1. */
int queue_uring_open(struct disk_queue **ret, unsigned depth, int lock);

/* Starts one thread for each request, so that add() neither fails nor allocates. */
int queue_threads_open_writes(struct disk_queue **ret, unsigned depth);

/* Has a few threads, and starts each when it is first needed. add() takes no read of a caller
 * with a background priority. */
int queue_threads_open_reads(struct disk_queue **ret, unsigned depth);

#endif
