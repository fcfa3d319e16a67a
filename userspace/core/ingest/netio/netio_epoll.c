/*
 * netio_epoll.c - netio.h by epoll, for where the kernel refuses io_uring.
 *
 * An operation that can go on stands in a queue. A submission asks epoll once which descriptors
 * have become ready, and makes the system calls of the queued operations, none of which blocks.
 * docs/design/ingest.md says how each kind is registered, and why.
 *
 * A request takes an operation from IDLE to WAITING. It becomes QUEUED when it can go on, and is
 * WAITING again while it is carried out. It stays so after EAGAIN and after a completion with
 * NETIO_MORE. Its last completion makes it IDLE.
 *
 * Thread:  as netio.h says.
 * Memory:  one struct operation for each kind and index, touched when it is used.
 * Limits:  an operation stays queued while the circle of completions is nearly full, so that none
 *          is lost.
 * Errors:  an operation whose descriptor cannot be registered ends with that error.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "ingest/netio/netio.h"
#include "ingest/netio/netio_open.h"

#define COMPLETIONS 8192u
#define EVENTS_MAX  512u /* of one epoll_wait(); the kernel brings the others next time */
#define BURST_MAX   64u  /* datagrams or new connections of one socket, before the next is served */

/* After one of these, a short read does not prove that the socket is empty: the end of the stream
 * may be left, and a read stops at TCP's urgent mark. */
#define EVENTS_UNUSUAL (EPOLLRDHUP | EPOLLHUP | EPOLLERR | EPOLLPRI)
#define EVENTS_RECEIVE (EPOLLIN | EPOLLRDHUP | EPOLLPRI | EPOLLET)

static_assert(EPOLLIN == POLLIN && EPOLLERR == POLLERR && EPOLLHUP == POLLHUP,
              "NETIO_POLL returns the bits of epoll as those of poll()");

enum state { IDLE, WAITING, QUEUED };

struct operation {
    struct operation *next; /* in its queue */
    const void *data;       /* NETIO_SEND */
    uint64_t due_ns;        /* NETIO_TIMER */
    uint32_t bytes;         /* NETIO_SEND */
    uint32_t index;
    int fd;
    int last_result; /* not 0: the operation ends with this, without a system call */
    /* The events for which fd is registered, or 0. A connection has them in its NETIO_RECEIVE. */
    uint32_t registered;
    uint8_t op;      /* enum netio_op */
    uint8_t state;   /* enum state */
    bool is_quick;   /* NETIO_SEND */
    bool may_read;   /* NETIO_RECEIVE: the socket was not found empty since epoll last named it */
    bool is_unusual; /* NETIO_RECEIVE: the connection has had one of EVENTS_UNUSUAL */
};

struct queue {
    struct operation *first, *last;
};

struct poller {
    struct netio io;
    int fd;
    struct operation *operation[NETIO_OPS]; /* by index */
    uint32_t limit[NETIO_OPS];
    uint32_t timers; /* that are WAITING */
    /* Sends go first, because receipts must not wait for reads. Receives and datagrams stay in
     * their queues while there is no buffer, so sockets get the buffers in turn. */
    struct queue sends, receives, datagrams, others;
    uint16_t taken[NETIO_POOLS]; /* counts the buffers that have left each pool */
    unsigned head, tail;
    struct netio_completion completion[COMPLETIONS];
    struct epoll_event event[EVENTS_MAX];
    struct mmsghdr message[BURST_MAX];
    struct iovec payload[BURST_MAX];
};

static struct poller *poller_of(struct netio *io) { return (struct poller *)io; }

static struct operation *operation_at(struct poller *p, enum netio_op op, uint32_t index)
{
    assert(index < p->limit[op]);
    return &p->operation[op][index];
}

/* --- queues, pools and completions --------------------------------------------------------- */

static void queue_put(struct queue *q, struct operation *o)
{
    assert(o->state == WAITING);
    o->state = QUEUED;
    o->next = NULL;
    if (q->first == NULL)
        q->first = o;
    else
        q->last->next = o;
    q->last = o;
}

static struct operation *queue_take(struct queue *q)
{
    struct operation *o = q->first;

    assert(o->state == QUEUED);
    q->first = o->next;
    o->state = WAITING;
    return o;
}

static void queue_remove(struct queue *q, struct operation *o)
{
    struct queue rest = { 0 };

    while (q->first != NULL) {
        struct operation *next = queue_take(q);

        if (next != o)
            queue_put(&rest, next);
    }
    *q = rest;
    assert(o->state == WAITING);
}

static struct queue *queue_of(struct poller *p, const struct operation *o)
{
    if (o->last_result != 0)
        return &p->others;
    switch (o->op) {
    case NETIO_SEND:
        return &p->sends;
    case NETIO_RECEIVE:
        return &p->receives;
    case NETIO_DATAGRAMS:
        return &p->datagrams;
    default:
        return &p->others;
    }
}

/* Queues an operation if it waits. */
static void make_ready(struct poller *p, struct operation *o)
{
    if (o->state == WAITING)
        queue_put(queue_of(p, o), o);
}

/* Lets an operation end with this result when its turn comes. */
static void end_with(struct poller *p, struct operation *o, int result)
{
    assert(o->state != IDLE && result != 0);
    if (o->state == QUEUED)
        queue_remove(queue_of(p, o), o);
    o->last_result = result;
    make_ready(p, o);
}

static uint32_t pool_count(const struct poller *p, enum netio_pool_name name)
{
    return (uint16_t)(p->io.pool[name].entry->tail - p->taken[name]);
}

/* The buffer that is i places behind the pool's next one. */
static const struct netio_buffer *pool_peek(const struct poller *p, enum netio_pool_name name,
                                            uint32_t i)
{
    return &p->io.pool[name].entry[(p->taken[name] + i) & p->io.pool[name].mask];
}

/* Takes the pool's next buffer, and returns the flags of the completion that gives it back. */
static uint32_t pool_take(struct poller *p, enum netio_pool_name name)
{
    const uint32_t id = pool_peek(p, name, 0)->id;

    p->taken[name]++;
    return NETIO_HAS_BUFFER | id << NETIO_BUFFER_SHIFT;
}

/* Is there room for all completions that one operation can bring at a time? */
static bool has_room(const struct poller *p) { return p->tail - p->head < COMPLETIONS - BURST_MAX; }

static void complete(struct poller *p, struct operation *o, int result, uint32_t flags)
{
    assert(o->state == WAITING && p->tail - p->head < COMPLETIONS);
    p->completion[p->tail++ % COMPLETIONS] =
        (struct netio_completion){ netio_tag(o->op, o->index), result, flags };
    if (!(flags & NETIO_MORE))
        o->state = IDLE;
}

/* --- registering --------------------------------------------------------------------------- */

/* Lets epoll name this operation for these events of its descriptor. */
static int enroll(struct poller *p, struct operation *o, uint32_t events)
{
    struct epoll_event e = { .events = events, .data.ptr = o };

    /* ENOSPC is the limit fs.epoll.max_user_watches, which stands for the kernel's memory. */
    if (epoll_ctl(p->fd, o->registered != 0 ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, o->fd, &e) < 0)
        return errno == ENOSPC ? -ENOMEM : -errno;
    o->registered = events;
    return 0;
}

/* close() would not be enough: epoll keeps a socket while any process has a copy of it. */
static void withdraw(struct poller *p, struct operation *o)
{
    if (o->registered != 0 && epoll_ctl(p->fd, EPOLL_CTL_DEL, o->fd, NULL) < 0)
        netio_fail("epoll_ctl", errno);
    o->registered = 0;
}

/* --- requests ------------------------------------------------------------------------------ */

static struct operation *begin(struct poller *p, enum netio_op op, uint32_t index, int fd)
{
    struct operation *o = operation_at(p, op, index);

    assert(o->state == IDLE && (o->registered == 0 || o->fd == fd));
    o->op = (uint8_t)op;
    o->index = index;
    o->fd = fd;
    o->last_result = 0;
    o->state = WAITING;
    return o;
}

static void wait_for(struct poller *p, struct operation *o, uint32_t events)
{
    const int rc = enroll(p, o, events);

    if (rc < 0)
        end_with(p, o, rc);
}

static void poller_watch(struct netio *io, int fd)
{
    struct poller *p = poller_of(io);

    wait_for(p, begin(p, NETIO_WATCH, 0, fd), EPOLLIN | EPOLLET);
}

static void poller_datagrams(struct netio *io, uint32_t index, int fd)
{
    struct poller *p = poller_of(io);

    wait_for(p, begin(p, NETIO_DATAGRAMS, index, fd), EPOLLIN);
}

static void poller_poll(struct netio *io, uint32_t index, int fd)
{
    struct poller *p = poller_of(io);

    wait_for(p, begin(p, NETIO_POLL, index, fd), EPOLLIN | EPOLLONESHOT);
}

static void poller_timer(struct netio *io, uint32_t index, uint64_t ns)
{
    struct poller *p = poller_of(io);

    begin(p, NETIO_TIMER, index, -1)->due_ns = clock_monotonic_ns() + ns;
    p->timers++;
}

/* accept4() has no flag that keeps it from blocking, so the listener itself must not block. */
static void poller_accept(struct netio *io, uint32_t index, int fd)
{
    struct poller *p = poller_of(io);
    struct operation *o = begin(p, NETIO_ACCEPT, index, fd);

    if (fcntl(fd, F_SETFL, O_NONBLOCK) < 0)
        end_with(p, o, -errno);
    else
        wait_for(p, o, EPOLLIN);
}

static void poller_receive(struct netio *io, uint32_t index, int fd)
{
    struct poller *p = poller_of(io);
    struct operation *o = begin(p, NETIO_RECEIVE, index, fd);

    if (o->registered == 0)
        wait_for(p, o, EVENTS_RECEIVE);
    else if (o->may_read)
        make_ready(p, o);
}

static void poller_send(struct netio *io, uint32_t index, int fd, const void *data, uint32_t bytes,
                        bool is_quick)
{
    struct poller *p = poller_of(io);
    struct operation *o = begin(p, NETIO_SEND, index, fd);

    o->data = data;
    o->bytes = bytes;
    o->is_quick = is_quick;
    make_ready(p, o);
}

static void poller_wake(struct netio *io, struct wake *wake) { wake_up(wake); }

static void poller_cancel(struct netio *io, enum netio_op op, uint32_t index)
{
    struct poller *p = poller_of(io);
    struct operation *o = operation_at(p, op, index);

    assert(op == NETIO_DATAGRAMS || op == NETIO_ACCEPT);
    if (o->state == IDLE)
        return;
    withdraw(p, o);
    end_with(p, o, -ECANCELED);
}

static void poller_forget(struct netio *io, uint32_t index)
{
    struct poller *p = poller_of(io);
    struct operation *o = operation_at(p, NETIO_RECEIVE, index);

    assert(o->state == IDLE && operation_at(p, NETIO_SEND, index)->state == IDLE);
    withdraw(p, o);
    o->may_read = o->is_unusual = false;
}

/* --- carrying operations out --------------------------------------------------------------- */

/* A connection asks for EPOLLOUT only once its socket has been full. Else each of its events would
 * end a sleep, even one whose bytes were read meanwhile. */
static int wait_for_room(struct poller *p, const struct operation *send)
{
    struct operation *o = operation_at(p, NETIO_RECEIVE, send->index);

    if (o->registered & EPOLLOUT)
        return 0;
    assert(o->registered == 0 || o->fd == send->fd);
    o->op = NETIO_RECEIVE; /* the connection may not have had a receive yet */
    o->index = send->index;
    o->fd = send->fd;
    return enroll(p, o, EVENTS_RECEIVE | EPOLLOUT);
}

static void do_send(struct poller *p, struct operation *o)
{
    const ssize_t n = send(o->fd, o->data, o->bytes, MSG_DONTWAIT | MSG_NOSIGNAL);
    int result = n < 0 ? -errno : (int)n;

    if (result == -EAGAIN && !o->is_quick) {
        result = wait_for_room(p, o);
        if (result == 0)
            return;
    }
    complete(p, o, result, 0);
}

/* A read that does not fill its buffer has emptied the socket, and later bytes bring a new event.
 * So no second read is needed to see EAGAIN. */
static void do_receive(struct poller *p, struct operation *o)
{
    const struct netio_buffer *b = pool_peek(p, NETIO_POOL_STREAMS, 0);
    const ssize_t n = recv(o->fd, (void *)(uintptr_t)b->address, b->bytes, MSG_DONTWAIT);

    if (n > 0) {
        o->may_read = n == b->bytes || o->is_unusual;
        complete(p, o, (int)n, pool_take(p, NETIO_POOL_STREAMS));
    } else if (n < 0 && errno == EAGAIN) {
        o->may_read = false;
    } else {
        complete(p, o, n < 0 ? -errno : 0, 0);
    }
}

/* Points the first n messages at the pool's next buffers. */
static void messages_prepare(struct poller *p, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const struct netio_buffer *b = pool_peek(p, NETIO_POOL_DATAGRAMS, i);
        struct netio_datagram *d = (void *)(uintptr_t)b->address;

        p->payload[i] = (struct iovec){ d + 1, b->bytes - sizeof *d };
        p->message[i].msg_hdr = (struct msghdr){
            .msg_name = d->name,
            .msg_namelen = sizeof d->name,
            .msg_iov = &p->payload[i],
            .msg_iovlen = 1,
            .msg_control = d->control,
            .msg_controllen = sizeof d->control,
        };
    }
}

/* Returns 0, or the error that ends the operation. A socket that may have more goes to the end of
 * the queue. An empty one waits for epoll, which it may have left in datagrams_rest(). */
static int do_datagrams(struct poller *p, struct operation *o)
{
    const uint32_t buffers = pool_count(p, NETIO_POOL_DATAGRAMS);
    const uint32_t wanted = buffers < BURST_MAX ? buffers : BURST_MAX;
    int n;

    messages_prepare(p, wanted);
    n = recvmmsg(o->fd, p->message, wanted, MSG_DONTWAIT, NULL);
    if (n < 0 && errno != EAGAIN)
        return -errno;
    for (int i = 0; i < n; i++) {
        const struct mmsghdr *m = &p->message[i];
        struct netio_datagram *d = (struct netio_datagram *)p->payload[i].iov_base - 1;

        d->name_bytes = m->msg_hdr.msg_namelen;
        d->control_bytes = (uint32_t)m->msg_hdr.msg_controllen;
        d->flags = (uint32_t)m->msg_hdr.msg_flags;
        complete(p, o, (int)(sizeof *d + m->msg_len),
                 NETIO_MORE | pool_take(p, NETIO_POOL_DATAGRAMS));
    }
    if (n < (int)wanted)
        return o->registered == 0 ? enroll(p, o, EPOLLIN) : 0;
    make_ready(p, o);
    return 0;
}

/* Takes the sockets that wait for buffers out of epoll, or their datagrams would end the sleep. */
static void datagrams_rest(struct poller *p)
{
    for (struct operation *o = p->datagrams.first; o != NULL; o = o->next)
        withdraw(p, o);
}

/* Returns 0, or the error that ends the operation. */
static int do_accept(struct poller *p, struct operation *o)
{
    for (unsigned i = 0; i < BURST_MAX; i++) {
        const int fd = accept4(o->fd, NULL, NULL, SOCK_CLOEXEC);

        if (fd < 0)
            return errno == EAGAIN ? 0 : -errno;
        complete(p, o, fd, NETIO_MORE);
    }
    return 0;
}

/* Datagrams and accepts leave epoll when they end, or their ready sockets would end each sleep. */
static void do_repeating(struct poller *p, struct operation *o)
{
    const int rc = o->op == NETIO_DATAGRAMS ? do_datagrams(p, o) : do_accept(p, o);

    if (rc == 0)
        return;
    withdraw(p, o);
    complete(p, o, rc, 0);
}

static void carry_out(struct poller *p, struct operation *o)
{
    if (o->last_result != 0)
        complete(p, o, o->last_result, 0);
    else if (o->op == NETIO_SEND)
        do_send(p, o);
    else if (o->op == NETIO_RECEIVE)
        do_receive(p, o);
    else if (o->op == NETIO_WATCH)
        complete(p, o, POLLIN, NETIO_MORE);
    else
        do_repeating(p, o);
}

static void serve(struct poller *p, struct queue *q)
{
    while (q->first != NULL && has_room(p))
        carry_out(p, queue_take(q));
}

static bool can_serve_with(const struct poller *p, const struct queue *q, enum netio_pool_name name)
{
    return q->first != NULL && pool_count(p, name) > 0;
}

/* Serves operations that each need a buffer of this pool. */
static void serve_with(struct poller *p, struct queue *q, enum netio_pool_name name)
{
    while (can_serve_with(p, q, name) && has_room(p))
        carry_out(p, queue_take(q));
}

static bool has_work(const struct poller *p)
{
    return p->others.first != NULL || can_serve_with(p, &p->datagrams, NETIO_POOL_DATAGRAMS) ||
           can_serve_with(p, &p->receives, NETIO_POOL_STREAMS);
}

/* --- waiting ------------------------------------------------------------------------------- */

static void on_event(struct poller *p, struct operation *o, uint32_t events)
{
    if (o->op == NETIO_POLL) {
        end_with(p, o, (int)events);
        return;
    }
    if (o->op != NETIO_RECEIVE) {
        make_ready(p, o);
        return;
    }
    if (events & (EPOLLOUT | EPOLLHUP | EPOLLERR))
        make_ready(p, operation_at(p, NETIO_SEND, o->index));
    if (events & (EPOLLIN | EVENTS_UNUSUAL)) {
        o->may_read = true;
        o->is_unusual |= (events & EVENTS_UNUSUAL) != 0;
        make_ready(p, o);
    }
}

/* Sleeps for ns at most, and returns the number of events. epoll_wait() counts whole milliseconds,
 * so it ends early, and ppoll() sleeps for less than one. epoll_pwait2() could do both, but older
 * seccomp profiles refuse it. */
static int events_wait(struct poller *p, uint64_t ns)
{
    const uint64_t ms = ns / NS_PER_MS;
    int n;

    if (ms == 0 && ns > 0) {
        const struct timespec sleep = clock_timespec(ns);
        struct pollfd any = { .fd = p->fd, .events = POLLIN };

        n = ppoll(&any, 1, &sleep, NULL);
        if (n < 0 && errno != EINTR && errno != ENOMEM)
            netio_fail("ppoll", errno);
        if (n == 0)
            return 0;
    }
    n = epoll_wait(p->fd, p->event, EVENTS_MAX, ms < INT_MAX ? (int)ms : INT_MAX);
    if (n < 0 && errno != EINTR)
        netio_fail("epoll_wait", errno);
    return n < 0 ? 0 : n;
}

/* Queues the timers that are due. Returns the time until the next of the others, or UINT64_MAX. */
static uint64_t timers_check(struct poller *p)
{
    uint64_t now, next = UINT64_MAX;

    if (p->timers == 0)
        return next;
    now = clock_monotonic_ns();
    for (uint32_t i = 0; i < p->limit[NETIO_TIMER]; i++) {
        struct operation *o = operation_at(p, NETIO_TIMER, i);

        if (o->state == WAITING && o->due_ns <= now) {
            p->timers--;
            end_with(p, o, -ETIME);
        } else if (o->state == WAITING && o->due_ns - now < next) {
            next = o->due_ns - now;
        }
    }
    return next;
}

/* Asks epoll even if there is work already, so that a busy connection cannot hide the others. */
static void poller_wait(struct netio *io, unsigned completions, uint64_t ns)
{
    struct poller *p = poller_of(io);
    uint64_t timer_ns;
    int n;

    serve(p, &p->sends);
    timer_ns = timers_check(p);
    if (netio_completed(io) >= completions || has_work(p))
        ns = 0;
    if (ns > 0)
        datagrams_rest(p);
    n = events_wait(p, ns < timer_ns ? ns : timer_ns);
    for (int i = 0; i < n; i++)
        on_event(p, p->event[i].data.ptr, p->event[i].events);
    (void)timers_check(p);
    serve(p, &p->sends);
    serve(p, &p->others);
    serve_with(p, &p->datagrams, NETIO_POOL_DATAGRAMS);
    serve_with(p, &p->receives, NETIO_POOL_STREAMS);
}

static void poller_submit(struct netio *io) { poller_wait(io, 0, 0); }

/* --- begin and end ------------------------------------------------------------------------- */

/* By default, Linux may end each sleep of this thread 50 us late, which is as long as the shortest
 * ones. If it refuses the change, the deadlines are only less exact. */
static int poller_start(struct netio *io)
{
    (void)prctl(PR_SET_TIMERSLACK, 1000ul, 0ul, 0ul, 0ul);
    return 0;
}

/* Nothing happens between two submissions, so there is nothing to stop. */
static void poller_stop(struct netio *io) {}

static void poller_close(struct netio *io)
{
    struct poller *p = poller_of(io);

    if (p->fd >= 0)
        close(p->fd);
    for (unsigned op = 0; op < NETIO_OPS; op++)
        free(p->operation[op]);
}

static const struct netio_engine poller_engine = {
    .start = poller_start,
    .stop = poller_stop,
    .close = poller_close,
    .watch = poller_watch,
    .datagrams = poller_datagrams,
    .poll = poller_poll,
    .timer = poller_timer,
    .accept = poller_accept,
    .receive = poller_receive,
    .send = poller_send,
    .wake = poller_wake,
    .cancel = poller_cancel,
    .forget = poller_forget,
    .submit = poller_submit,
    .wait = poller_wait,
};

static int memory_open(struct poller *p, const struct netio_limits *limits)
{
    p->limit[NETIO_WATCH] = 1;
    p->limit[NETIO_DATAGRAMS] = limits->sockets;
    p->limit[NETIO_POLL] = limits->polls;
    p->limit[NETIO_TIMER] = limits->timers;
    p->limit[NETIO_ACCEPT] = limits->listeners;
    p->limit[NETIO_RECEIVE] = p->limit[NETIO_SEND] = limits->connections;
    for (unsigned op = 0; op < NETIO_OPS; op++) {
        if (p->limit[op] == 0)
            continue;
        p->operation[op] = calloc(p->limit[op], sizeof *p->operation[op]);
        if (p->operation[op] == NULL)
            return -ENOMEM;
    }
    return netio_map_pools(&p->io, limits);
}

int netio_epoll_open(struct netio **ret, const struct netio_limits *limits, char error[256])
{
    struct poller *p = calloc(1, sizeof *p);
    int rc;

    if (p == NULL)
        return text_fail(error, 256, -ENOMEM, "no memory for epoll");
    p->io = (struct netio){
        .engine = poller_engine,
        .completion = p->completion,
        .head = &p->head,
        .tail = &p->tail,
        .mask = COMPLETIONS - 1,
    };
    p->fd = epoll_create1(EPOLL_CLOEXEC);
    rc = p->fd < 0 ? -errno : memory_open(p, limits);
    if (rc < 0) {
        netio_close(&p->io);
        return text_fail(error, 256, rc, "epoll: %s", strerror(-rc));
    }
    *ret = &p->io;
    return 0;
}
