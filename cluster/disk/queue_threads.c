/*
 * queue_threads.c - the disk's queue as threads that make blocking system calls; see queue.h.
 *
 * The caller puts a request into a free slot, and wakes the thread that serves this slot. The slot
 * that was freed last is used first, so a light load keeps to a few threads. A thread pushes its
 * completed slot onto a stack, from which the caller takes all slots at once. Nobody takes a lock.
 *
 * The event descriptor counts like a semaphore. The thread that finds the stack empty adds one, and
 * the caller subtracts one when it empties the stack. So completions that come together cost one
 * wake-up, and a look at an empty stack costs no system call.
 *
 * The directory's lock needs no care here. Threads share their descriptors, and the kernel closes
 * those of a killed process only when its last thread has returned from its write.
 */
#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <link.h>
#include <poll.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/thread/thread.h"
#include "cluster/disk/queue.h"

#define READ_THREADS 8u
#define STACK_BYTES  (128u * 1024u)

struct slot {
    struct disk_request request;
    int result;
    _Atomic bool waits; /* for its thread */
    struct slot *next;  /* among the free, the completed or the collected slots */
};

/* Of n servers, number i serves the slots i, i + n, i + 2n and so on. */
struct server {
    struct queue_threads *queue;
    struct thread thread;
    sem_t requests; /* one for each of its slots that waits, and one more to end the thread */
};

struct queue_threads {
    struct disk_queue queue;
    const char *thread_name;
    unsigned slots, servers, in_flight;
    struct slot *slot;
    struct server *server;
    struct slot *unused;
    _Atomic(struct slot *) completed; /* the latest first */
    struct slot *collected;           /* from `completed`, for take(); the earliest first */
};

static struct queue_threads *threads_of(struct disk_queue *q) { return (struct queue_threads *)q; }

/* --- the threads ---------------------------------------------------------------------------- */

/* Returns the number of bytes, or a negative errno. An interrupted read or write has done nothing,
 * and is made again. A sync never is: after a failure, the next may succeed without the data. */
static int carry_out(const struct disk_request *r)
{
    ssize_t n;

    if (r->kind == DISK_REQUEST_SYNC)
        return fsync(r->file) < 0 ? -errno : 0;
    do {
        n = r->kind == DISK_REQUEST_WRITE ? pwrite(r->file, r->buf, r->bytes, (off_t)r->offset)
                                          : pread(r->file, r->buf, r->bytes, (off_t)r->offset);
    } while (n < 0 && errno == EINTR);
    return n < 0 ? -errno : (int)n;
}

static void complete(struct queue_threads *t, struct slot *s)
{
    struct slot *top = atomic_load(&t->completed);
    bool pushed;

    do {
        s->next = top;
        pushed = atomic_compare_exchange_weak(&t->completed, &top, s);
    } while (!pushed);
    if (top == NULL) {
        const int e = eventfd_write(t->queue.event_fd, 1);

        assert(e == 0);
    }
}

/* Sleeps until one of the server's slots waits, and returns it. NULL: the thread is to end. */
static struct slot *next_slot(struct server *s)
{
    struct queue_threads *t = s->queue;
    int e;

    do {
        e = sem_wait(&s->requests);
    } while (e < 0 && errno == EINTR);
    assert(e == 0);
    for (size_t i = (size_t)(s - t->server); i < t->slots; i += t->servers) {
        const bool waits = atomic_exchange(&t->slot[i].waits, false);

        if (waits)
            return &t->slot[i];
    }
    return NULL;
}

static void serve(void *arg)
{
    struct server *s = arg;

    for (struct slot *slot = next_slot(s); slot != NULL; slot = next_slot(s)) {
        slot->result = carry_out(&slot->request);
        complete(s->queue, slot);
    }
}

/* --- the caller ----------------------------------------------------------------------------- */

static int server_start(struct server *s)
{
    return s->thread.started ? 0 : thread_start(&s->thread, s->queue->thread_name, serve, s);
}

/* A caller that has stepped back (step_back.h) reads by itself. Its threads would inherit the low
 * priority, and keep it when the caller is given a higher one. */
static bool caller_has_stepped_back(void)
{
    const int policy = sched_getscheduler(0);

    return policy == SCHED_BATCH || policy == SCHED_IDLE;
}

static bool threads_add(struct disk_queue *q, const struct disk_request *r)
{
    struct queue_threads *t = threads_of(q);
    struct slot *slot = t->unused;
    struct server *server;
    int e;

    assert(slot != NULL && r->tag != NULL && r->bytes <= INT_MAX);
    if (r->kind == DISK_REQUEST_READ && caller_has_stepped_back())
        return false;
    server = &t->server[(size_t)(slot - t->slot) % t->servers];
    e = server_start(server);
    if (e < 0)
        return false;
    t->unused = slot->next;
    t->in_flight++;
    slot->request = *r;
    atomic_store(&slot->waits, true);
    sem_post(&server->requests);
    return true;
}

static void await_event(const struct queue_threads *t)
{
    struct pollfd p = { .fd = t->queue.event_fd, .events = POLLIN };

    (void)poll(&p, 1, -1); /* every caller looks again */
}

/* Requests have begun in add() already. */
static bool threads_submit(struct disk_queue *q, bool wait)
{
    struct queue_threads *t = threads_of(q);

    assert(!wait || t->in_flight > 0);
    while (wait && t->collected == NULL && atomic_load(&t->completed) == NULL)
        await_event(t);
    return true;
}

/* Subtracts one from the event descriptor. The thread may be just about to add it. Without waiting
 * for that, the descriptor would become readable with nothing to take, and stay so. */
static void consume_event(const struct queue_threads *t)
{
    for (;;) {
        eventfd_t one;
        const int e = eventfd_read(t->queue.event_fd, &one);

        if (e == 0)
            return;
        assert(errno == EAGAIN);
        await_event(t);
    }
}

static void collect(struct queue_threads *t)
{
    struct slot *s = atomic_exchange(&t->completed, NULL);

    assert(s != NULL && t->collected == NULL);
    consume_event(t);
    while (s != NULL) {
        struct slot *earlier = s->next;

        s->next = t->collected;
        t->collected = s;
        s = earlier;
    }
}

static void *threads_take(struct disk_queue *q, int *ret_result)
{
    struct queue_threads *t = threads_of(q);
    struct slot *s;

    if (t->collected == NULL && atomic_load(&t->completed) != NULL)
        collect(t);
    s = t->collected;
    if (s == NULL)
        return NULL;
    assert(t->in_flight > 0);
    t->in_flight--;
    t->collected = s->next;
    s->next = t->unused;
    t->unused = s;
    *ret_result = s->result;
    return s->request.tag;
}

/* Accepts a half-built queue. */
static void threads_close(struct disk_queue *q)
{
    struct queue_threads *t = threads_of(q);

    assert(t->in_flight == 0);
    for (unsigned i = 0; i < t->servers; i++)
        sem_post(&t->server[i].requests);
    for (unsigned i = 0; i < t->servers; i++) {
        thread_join(&t->server[i].thread);
        sem_destroy(&t->server[i].requests);
    }
    if (q->event_fd >= 0)
        close(q->event_fd);
    free(t->server);
    free(t->slot);
    free(t);
}

static const struct disk_queue_ops threads_ops = {
    .add = threads_add,
    .submit = threads_submit,
    .take = threads_take,
    .close = threads_close,
};

static int add_thread_locals(struct dl_phdr_info *object, size_t size, void *arg)
{
    size_t *bytes = arg;

    for (unsigned i = 0; i < object->dlpi_phnum; i++) {
        if (object->dlpi_phdr[i].p_type == PT_TLS)
            *bytes += object->dlpi_phdr[i].p_memsz;
    }
    return 0;
}

/* The stacks are small, since they all count where memory is not overcommitted. The C library puts
 * the thread-local variables of the whole program on each, and starts no thread without room. */
static size_t stack_bytes(void)
{
    size_t bytes = STACK_BYTES;

    (void)dl_iterate_phdr(add_thread_locals, &bytes);
    return bytes;
}

/* Makes a queue whose threads are not started yet. */
static int threads_open(struct disk_queue **ret, unsigned slots, unsigned servers, const char *name)
{
    struct queue_threads *t = calloc(1, sizeof *t);
    const size_t stack = stack_bytes();
    int e = 0;

    assert(slots > 0 && servers > 0);
    if (t == NULL)
        return -ENOMEM;
    t->queue.ops = &threads_ops;
    t->queue.event_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK | EFD_SEMAPHORE);
    if (t->queue.event_fd < 0)
        e = -errno;
    t->slot = calloc(slots, sizeof *t->slot);
    t->server = calloc(servers, sizeof *t->server);
    if (e < 0 || t->slot == NULL || t->server == NULL) {
        threads_close(&t->queue);
        return e < 0 ? e : -ENOMEM;
    }
    t->thread_name = name;
    t->slots = slots;
    t->servers = servers;
    t->unused = t->slot;
    for (unsigned i = 0; i + 1 < slots; i++)
        t->slot[i].next = &t->slot[i + 1];
    for (unsigned i = 0; i < servers; i++) {
        t->server[i].queue = t;
        t->server[i].thread.stack_bytes = stack;
        sem_init(&t->server[i].requests, 0, 0);
    }
    *ret = &t->queue;
    return 0;
}

int queue_threads_open_writes(struct disk_queue **ret, unsigned depth)
{
    struct disk_queue *q;
    int e = threads_open(&q, depth, depth, "sluice-write");

    if (e < 0)
        return e;
    for (unsigned i = 0; i < depth && e == 0; i++)
        e = server_start(&threads_of(q)->server[i]);
    if (e < 0) {
        threads_close(q);
        return e;
    }
    *ret = q;
    return 0;
}

int queue_threads_open_reads(struct disk_queue **ret, unsigned depth)
{
    return threads_open(ret, depth, READ_THREADS, "sluice-ahead");
}
