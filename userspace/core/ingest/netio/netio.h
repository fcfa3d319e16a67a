/*
 * netio.h - what a worker asks of the kernel: operations on sockets, and their completions.
 *
 * netio_uring.c and netio_epoll.c implement it, and netio_open.h chooses between them. A request
 * only notes an operation. netio_submit() or netio_wait() carries it out, and its result comes as
 * a completion, which names the kind of operation and the caller's index. An index has at most one
 * operation of each kind at a time. A receive and a send of one index belong to one connection.
 *
 * Completions, pools and datagrams are laid out as io_uring writes and reads them. So the functions
 * for them are the same for both engines, and nothing is copied.
 *
 * Thread:  one, from netio_start() to netio_stop(). Any thread may open, provide and close.
 * Memory:  all is allocated in netio_open(). Buffers and the bytes of a send are borrowed until
 *          their completion. A descriptor stays open until its last completion or its cancellation.
 * Errors:  those of an operation are its result. If the engine itself fails, the program ends,
 *          because the node cannot take events any more.
 */
#ifndef SLUICE_INGEST_NETIO_NETIO_H
#define SLUICE_INGEST_NETIO_NETIO_H

#include <netinet/in.h>
#include <stdint.h>
#include <sys/socket.h>
#include <time.h>

#include "base/thread/wake.h"

/* The kinds of operations, with the result of each. A negative result is an errno. */
enum netio_op {
    NETIO_WATCH,     /* not negative */
    NETIO_DATAGRAMS, /* the bytes of a struct netio_datagram, with its payload */
    NETIO_POLL,      /* the bits of poll() */
    NETIO_TIMER,     /* -ETIME */
    NETIO_ACCEPT,    /* a descriptor, which blocks and is closed on exec */
    NETIO_RECEIVE,   /* bytes; 0: the peer has ended its side */
    NETIO_SEND,      /* bytes, which may be fewer than were given */
    NETIO_WAKE,      /* only a failure completes: the thread was not woken */
    NETIO_CANCEL,    /* may complete, and means nothing */
    NETIO_OPS,
};

#define NETIO_HAS_BUFFER   1u /* the completion gives a buffer back: netio_buffer_of() */
#define NETIO_MORE         2u /* the operation goes on, and will complete again */
#define NETIO_BUFFER_SHIFT 16

struct netio_completion {
    uint64_t tag; /* netio_tag() */
    int32_t result;
    uint32_t flags;
};

/* Receives take their buffers from a pool when there are bytes, so an idle socket holds none. */
enum netio_pool_name { NETIO_POOL_DATAGRAMS, NETIO_POOL_STREAMS, NETIO_POOLS };

struct netio_buffer {
    uint64_t address;
    uint32_t bytes;
    uint16_t id;
    uint16_t tail; /* only in a pool's first entry: counts the buffers that were provided */
};

struct netio_pool {
    struct netio_buffer *entry; /* NULL: the pool is not used */
    uint32_t mask;
};

/* Room for a sender's address. The control messages behind it must be aligned to 8 bytes. */
#define NETIO_NAME_BYTES 32u
/* Room for the control messages SO_TIMESTAMPNS, SO_RXQ_OVFL, UDP_GRO and IPV6_PKTINFO. */
#define NETIO_CONTROL_BYTES                                                                        \
    (CMSG_SPACE(sizeof(struct timespec)) + CMSG_SPACE(sizeof(uint32_t)) +                          \
     CMSG_SPACE(sizeof(int)) + CMSG_SPACE(sizeof(struct in6_pktinfo)))

/* The beginning of a buffer that NETIO_DATAGRAMS has filled. The payload follows it. */
struct netio_datagram {
    uint32_t name_bytes, control_bytes;
    uint32_t reserved;
    uint32_t flags; /* of recvmsg() */
    uint8_t name[NETIO_NAME_BYTES];
    alignas(struct cmsghdr) uint8_t control[NETIO_CONTROL_BYTES];
};

struct netio_limits {
    uint32_t sockets, polls, timers, listeners, connections; /* each index is below its limit */
    uint32_t buffers[NETIO_POOLS]; /* that a pool holds at most: a power of two, or 0 */
    uint32_t stream_buffer_bytes;  /* of each buffer in NETIO_POOL_STREAMS */
};

struct netio;

/* An engine. The functions of the same names below say what each does. */
struct netio_engine {
    int (*start)(struct netio *io);
    void (*stop)(struct netio *io);
    void (*close)(struct netio *io);
    void (*watch)(struct netio *io, int fd);
    void (*datagrams)(struct netio *io, uint32_t index, int fd);
    void (*poll)(struct netio *io, uint32_t index, int fd);
    void (*timer)(struct netio *io, uint32_t index, uint64_t ns);
    void (*accept)(struct netio *io, uint32_t index, int fd);
    void (*receive)(struct netio *io, uint32_t index, int fd);
    void (*send)(struct netio *io, uint32_t index, int fd, const void *data, uint32_t bytes,
                 bool is_quick);
    void (*wake)(struct netio *io, struct wake *wake);
    void (*cancel)(struct netio *io, enum netio_op op, uint32_t index);
    void (*forget)(struct netio *io, uint32_t index);
    void (*submit)(struct netio *io);
    void (*wait)(struct netio *io, unsigned completions, uint64_t ns);
};

/* The first member of each engine's own struct. */
struct netio {
    struct netio_engine engine;
    struct netio_pool pool[NETIO_POOLS];
    /* The circle of completions. The engine moves its tail, and netio_consume() its head. */
    const struct netio_completion *completion;
    unsigned *head;
    const unsigned *tail;
    unsigned mask;
};

/* --- begin and end ------------------------------------------------------------------------- */

/* Makes the calling thread the only one that requests and submits. */
static inline int netio_start(struct netio *io) { return io->engine.start(io); }

/* The same thread calls this last. Operations end without completions. */
static inline void netio_stop(struct netio *io) { io->engine.stop(io); }

/* Safe on NULL. It closes none of the caller's descriptors. */
void netio_close(struct netio *io);

/* --- requests ------------------------------------------------------------------------------ */

/* Completes after writes to an eventfd, even if nobody reads it. Its index is 0. */
static inline void netio_watch(struct netio *io, int fd) { io->engine.watch(io, fd); }

/* Completes for each datagram. If the pool is empty, datagrams stay in the socket, and the
 * operation either waits for a buffer or ends with -ENOBUFS. An empty datagram may end it, too. */
static inline void netio_datagrams(struct netio *io, uint32_t index, int fd)
{
    io->engine.datagrams(io, index, fd);
}

/* Completes once, when fd is readable or broken. An index always has the same descriptor. */
static inline void netio_poll(struct netio *io, uint32_t index, int fd)
{
    io->engine.poll(io, index, fd);
}

/* Completes once, after ns. */
static inline void netio_timer(struct netio *io, uint32_t index, uint64_t ns)
{
    io->engine.timer(io, index, ns);
}

/* Completes for each new connection, and ends with the first error. */
static inline void netio_accept(struct netio *io, uint32_t index, int fd)
{
    io->engine.accept(io, index, fd);
}

/* Completes once, with one buffer at most. If the pool is empty, it either waits for a buffer or
 * completes with -ENOBUFS. shutdown() ends it. */
static inline void netio_receive(struct netio *io, uint32_t index, int fd)
{
    io->engine.receive(io, index, fd);
}

/* Completes once, and raises no SIGPIPE. It waits for room in the socket, or for shutdown(). A
 * quick send does not wait: it completes while it is submitted, if need be with -EAGAIN. */
static inline void netio_send(struct netio *io, uint32_t index, int fd, const void *data,
                              uint32_t bytes, bool is_quick)
{
    io->engine.send(io, index, fd, data, bytes, is_quick);
}

/* As wake_up(), but the write may be left to the next submission, which must follow soon. */
static inline void netio_wake(struct netio *io, struct wake *wake) { io->engine.wake(io, wake); }

/* Ends NETIO_DATAGRAMS or NETIO_ACCEPT, unless it has ended. Its last completion is still to come,
 * but the caller may close the descriptor now. */
static inline void netio_cancel(struct netio *io, enum netio_op op, uint32_t index)
{
    io->engine.cancel(io, op, index);
}

/* Must be called before a connection's descriptor is closed or given to another thread, when it
 * has no operation. The index may then be used again, with any descriptor. */
static inline void netio_forget(struct netio *io, uint32_t index) { io->engine.forget(io, index); }

/* Lends a buffer to a pool, which must have room for it. */
static inline void netio_provide(struct netio *io, enum netio_pool_name name, void *at,
                                 uint32_t bytes, uint32_t id)
{
    struct netio_buffer *first = io->pool[name].entry;
    const uint16_t tail = first->tail;
    struct netio_buffer *b = &first[tail & io->pool[name].mask];

    b->address = (uintptr_t)at;
    b->bytes = bytes;
    b->id = (uint16_t)id;
    __atomic_store_n(&first->tail, (uint16_t)(tail + 1), __ATOMIC_RELEASE);
}

/* --- completions --------------------------------------------------------------------------- */

/* Carries out the operations that need not wait. */
static inline void netio_submit(struct netio *io) { io->engine.submit(io); }

/* The same, and then sleeps until so many completions are there, but for ns at most. It may return
 * earlier. */
static inline void netio_wait(struct netio *io, unsigned completions, uint64_t ns)
{
    io->engine.wait(io, completions, ns);
}

/* The number of completions that are not consumed yet. */
static inline unsigned netio_completed(const struct netio *io)
{
    return __atomic_load_n(io->tail, __ATOMIC_ACQUIRE) - *io->head;
}

/* One of those, the oldest first. It stays valid until it is consumed. */
static inline const struct netio_completion *netio_completion(const struct netio *io, unsigned i)
{
    return &io->completion[(*io->head + i) & io->mask];
}

/* Removes the n oldest completions. */
static inline void netio_consume(struct netio *io, unsigned n)
{
    __atomic_store_n(io->head, *io->head + n, __ATOMIC_RELEASE);
}

static inline uint64_t netio_tag(enum netio_op op, uint32_t index)
{
    return (uint64_t)op << 32 | index;
}

static inline enum netio_op netio_op_of(const struct netio_completion *c)
{
    return (enum netio_op)(c->tag >> 32);
}

static inline uint32_t netio_index_of(const struct netio_completion *c) { return (uint32_t)c->tag; }

/* The id that netio_provide() was given. */
static inline uint32_t netio_buffer_of(const struct netio_completion *c)
{
    return c->flags >> NETIO_BUFFER_SHIFT;
}

/* --- for the engines ----------------------------------------------------------------------- */

/* Maps the empty pools. netio_close() unmaps them, also after a failure. */
[[nodiscard]] int netio_map_pools(struct netio *io, const struct netio_limits *limits);
/* Reports that a system call of the engine has failed with this errno, and ends the program. */
__attribute__((noreturn)) void netio_fail(const char *call, int error);

#endif
