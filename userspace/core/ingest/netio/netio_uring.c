/*
 * netio_uring.c - netio.h by io_uring: each request is one entry of the submission queue.
 *
 * The ring has a single issuer and defers its work (SINGLE_ISSUER, DEFER_TASKRUN), so the kernel
 * completes operations only inside the one system call that submits and waits.
 *
 * Thread:  as netio.h says.
 * Errors:  io_uring_enter() may have temporary errors. Any other error of it ends the program.
 */
#include <errno.h>
#include <liburing.h>
#include <poll.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "ingest/netio/netio.h"
#include "ingest/netio/netio_open.h"

#define SQ_ENTRIES 1024u
#define CQ_ENTRIES 8192u

#define IS_ALIKE(ours, our_member, theirs, their_member)                                           \
    (offsetof(struct ours, our_member) == offsetof(struct theirs, their_member))

static_assert(sizeof(struct netio_completion) == sizeof(struct io_uring_cqe) &&
                  IS_ALIKE(netio_completion, tag, io_uring_cqe, user_data) &&
                  IS_ALIKE(netio_completion, result, io_uring_cqe, res) &&
                  IS_ALIKE(netio_completion, flags, io_uring_cqe, flags),
              "the kernel writes completions");
static_assert(NETIO_HAS_BUFFER == IORING_CQE_F_BUFFER && NETIO_MORE == IORING_CQE_F_MORE &&
                  NETIO_BUFFER_SHIFT == IORING_CQE_BUFFER_SHIFT,
              "the kernel writes their flags");
static_assert(sizeof(struct netio_buffer) == sizeof(struct io_uring_buf) &&
                  IS_ALIKE(netio_buffer, address, io_uring_buf, addr) &&
                  IS_ALIKE(netio_buffer, bytes, io_uring_buf, len) &&
                  IS_ALIKE(netio_buffer, id, io_uring_buf, bid) &&
                  IS_ALIKE(netio_buffer, tail, io_uring_buf_ring, tail),
              "the kernel reads pools");
static_assert(offsetof(struct netio_datagram, name) == sizeof(struct io_uring_recvmsg_out) &&
                  IS_ALIKE(netio_datagram, name_bytes, io_uring_recvmsg_out, namelen) &&
                  IS_ALIKE(netio_datagram, control_bytes, io_uring_recvmsg_out, controllen) &&
                  IS_ALIKE(netio_datagram, flags, io_uring_recvmsg_out, flags),
              "the kernel writes datagrams");

struct uring {
    struct netio io;
    struct io_uring ring;
    bool is_open;
    uint32_t stream_buffer_bytes;
    struct msghdr datagram;           /* the room for a datagram's name and control messages */
    struct __kernel_timespec sleep;   /* of netio_wait() */
    struct io_uring_cqe *ignored;     /* liburing's wait returns the first completion here */
    struct __kernel_timespec timer[]; /* the kernel reads one when its timer is submitted */
};

static struct uring *uring_of(struct netio *io) { return (struct uring *)io; }

/* After a temporary error (EAGAIN, EBUSY, EINTR and the like), the next call tries again. */
static void entered(int rc)
{
    if (rc >= 0 || rc == -ETIME || rc == -EINTR || rc == -EAGAIN || rc == -EBUSY || rc == -ENOMEM)
        return;
    netio_fail("io_uring_enter", -rc);
}

/* Submits a full submission queue until it has room. */
__attribute__((cold, noinline)) static struct io_uring_sqe *entry_after_submit(struct uring *u)
{
    struct io_uring_sqe *sqe;

    do {
        entered(io_uring_submit(&u->ring));
        sqe = io_uring_get_sqe(&u->ring);
    } while (sqe == NULL);
    return sqe;
}

/* An entry of the submission queue; never NULL. */
static inline struct io_uring_sqe *entry(struct netio *io)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(&uring_of(io)->ring);

    return sqe != NULL ? sqe : entry_after_submit(uring_of(io));
}

static struct __kernel_timespec timespec_of(uint64_t ns)
{
    return (struct __kernel_timespec){ (long long)(ns / NS_PER_S), (long long)(ns % NS_PER_S) };
}

/* --- requests ------------------------------------------------------------------------------ */

static void uring_watch(struct netio *io, int fd)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_poll_multishot(sqe, fd, POLLIN);
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_WATCH, 0));
}

static void uring_datagrams(struct netio *io, uint32_t index, int fd)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_recvmsg_multishot(sqe, fd, &uring_of(io)->datagram, 0);
    sqe->flags |= IOSQE_BUFFER_SELECT;
    sqe->buf_group = NETIO_POOL_DATAGRAMS;
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_DATAGRAMS, index));
}

static void uring_poll(struct netio *io, uint32_t index, int fd)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_poll_add(sqe, fd, POLLIN);
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_POLL, index));
}

static void uring_timer(struct netio *io, uint32_t index, uint64_t ns)
{
    struct __kernel_timespec *after = &uring_of(io)->timer[index];
    struct io_uring_sqe *sqe = entry(io);

    *after = timespec_of(ns);
    io_uring_prep_timeout(sqe, after, 0, 0);
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_TIMER, index));
}

static void uring_accept(struct netio *io, uint32_t index, int fd)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_multishot_accept(sqe, fd, NULL, NULL, SOCK_CLOEXEC);
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_ACCEPT, index));
}

static void uring_receive(struct netio *io, uint32_t index, int fd)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_recv(sqe, fd, NULL, uring_of(io)->stream_buffer_bytes, 0);
    sqe->flags |= IOSQE_BUFFER_SELECT;
    sqe->buf_group = NETIO_POOL_STREAMS;
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_RECEIVE, index));
}

static void uring_send(struct netio *io, uint32_t index, int fd, const void *data, uint32_t bytes,
                       bool is_quick)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_send(sqe, fd, data, bytes, MSG_NOSIGNAL | (is_quick ? MSG_DONTWAIT : 0));
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_SEND, index));
}

/* The ring's system call takes the write along. That is not worth a wait behind more than one
 * operation, which is mostly the next receive. */
static void uring_wake(struct netio *io, struct wake *wake)
{
    static const uint64_t one = 1;

    if (io_uring_sq_ready(&uring_of(io)->ring) > 1) {
        wake_up(wake);
    } else if (wake_claim(wake)) {
        struct io_uring_sqe *sqe = entry(io);

        io_uring_prep_write(sqe, wake->fd, &one, sizeof one, 0);
        sqe->flags |= IOSQE_CQE_SKIP_SUCCESS;
        io_uring_sqe_set_data64(sqe, netio_tag(NETIO_WAKE, 0));
    }
}

static void uring_cancel(struct netio *io, enum netio_op op, uint32_t index)
{
    struct io_uring_sqe *sqe = entry(io);

    io_uring_prep_cancel64(sqe, netio_tag(op, index), 0);
    io_uring_sqe_set_data64(sqe, netio_tag(NETIO_CANCEL, 0));
}

/* The ring knows a descriptor only while it has an operation. */
static void uring_forget(struct netio *io, uint32_t index) {}

static void uring_submit(struct netio *io)
{
    entered(io_uring_submit_and_get_events(&uring_of(io)->ring));
}

static void uring_wait(struct netio *io, unsigned completions, uint64_t ns)
{
    struct uring *u = uring_of(io);

    u->sleep = timespec_of(ns);
    entered(io_uring_submit_and_wait_timeout(&u->ring, &u->ignored, completions, &u->sleep, NULL));
}

/* --- begin and end ------------------------------------------------------------------------- */

/* io_uring_enable_rings() is declared by liburing 2.3 but not exported. */
static int uring_start(struct netio *io)
{
    const unsigned fd = (unsigned)uring_of(io)->ring.ring_fd;
    const int rc = io_uring_register(fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0);

    return rc < 0 ? rc : 0;
}

/* The ring's operations end with the thread that issued them. */
static void uring_stop(struct netio *io)
{
    struct uring *u = uring_of(io);

    if (u->is_open)
        io_uring_queue_exit(&u->ring);
    u->is_open = false;
}

static const struct netio_engine uring_engine = {
    .start = uring_start,
    .stop = uring_stop,
    .close = uring_stop,
    .watch = uring_watch,
    .datagrams = uring_datagrams,
    .poll = uring_poll,
    .timer = uring_timer,
    .accept = uring_accept,
    .receive = uring_receive,
    .send = uring_send,
    .wake = uring_wake,
    .cancel = uring_cancel,
    .forget = uring_forget,
    .submit = uring_submit,
    .wait = uring_wait,
};

static int ring_open(struct uring *u, char error[256])
{
    struct io_uring_params p = {
        .flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_R_DISABLED |
                 IORING_SETUP_CQSIZE,
        .cq_entries = CQ_ENTRIES,
    };
    int rc = io_uring_queue_init_params(SQ_ENTRIES, &u->ring, &p);

    if (rc < 0)
        return text_fail(error, 256, rc, "io_uring: %s%s", strerror(-rc),
                         rc == -EINVAL   ? " (Linux 6.1 or newer is needed)"
                         : rc == -EPERM  ? " (see the sysctl kernel.io_uring_disabled)"
                         : rc == -ENOMEM ? " (see the limit of locked memory, ulimit -l)"
                                         : "");
    u->is_open = true;
    u->io.completion = (const void *)u->ring.cq.cqes;
    u->io.head = u->ring.cq.khead;
    u->io.tail = u->ring.cq.ktail;
    u->io.mask = u->ring.cq.ring_mask;
    return 0;
}

static int pools_register(struct uring *u, const struct netio_limits *limits, char error[256])
{
    if (netio_map_pools(&u->io, limits) < 0)
        return text_fail(error, 256, -ENOMEM, "no memory for a buffer ring");
    for (uint16_t name = 0; name < NETIO_POOLS; name++) {
        struct io_uring_buf_reg reg = { .ring_addr = (uintptr_t)u->io.pool[name].entry,
                                        .ring_entries = limits->buffers[name],
                                        .bgid = name };
        const int rc = reg.ring_entries > 0 ? io_uring_register_buf_ring(&u->ring, &reg, 0) : 0;

        if (rc < 0)
            return text_fail(error, 256, rc,
                             "io_uring buffer ring: %s (Linux 6.1 or newer is needed)",
                             strerror(-rc));
    }
    return 0;
}

int netio_uring_open(struct netio **ret, const struct netio_limits *limits, char error[256])
{
    struct uring *u = calloc(1, sizeof *u + limits->timers * sizeof u->timer[0]);
    int rc;

    if (u == NULL)
        return text_fail(error, 256, -ENOMEM, "no memory for io_uring");
    u->io.engine = uring_engine;
    u->stream_buffer_bytes = limits->stream_buffer_bytes;
    u->datagram.msg_namelen = NETIO_NAME_BYTES;
    u->datagram.msg_controllen = NETIO_CONTROL_BYTES;
    rc = ring_open(u, error);
    if (rc == 0)
        rc = pools_register(u, limits, error);
    if (rc < 0) {
        netio_close(&u->io);
        return rc;
    }
    *ret = &u->io;
    return 0;
}
