/*
 * fake_ring.c - rings in plain memory, and the operations that a worker uses.
 */
#include "tests/instructions/fake_ring.h"

#include <assert.h>
#include <liburing.h>
#include <netinet/in.h>
#include <poll.h>
#include <semaphore.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "tests/instructions/wrap.h"

#define ENTRIES     1024u
#define WAITING_MAX 64u
#define GROUPS_MAX  4u

static struct io_uring_sqe sqe[ENTRIES], waiting[WAITING_MAX];
static unsigned sq_head, sq_tail, cq_head, cq_tail, flags, waiting_n;
static struct io_uring *ring;
static sem_t entered, left;

static struct group {
    struct io_uring_buf_ring *ring;
    uint16_t head, mask;
} group[GROUPS_MAX];

/* --- the worker's thread ---------------------------------------------------------------------- */

WRAP(int, io_uring_queue_init_params,
     (unsigned entries, struct io_uring *r, struct io_uring_params *p))
{
    assert(ring == NULL);
    ring = r;
    *r = (struct io_uring){
        .sq = { .khead = &sq_head,
                .ktail = &sq_tail,
                .kflags = &flags,
                .sqes = sqe,
                .ring_mask = ENTRIES - 1,
                .ring_entries = ENTRIES },
        .cq = { .khead = &cq_head,
                .ktail = &cq_tail,
                .cqes = calloc(ENTRIES, sizeof *r->cq.cqes),
                .ring_mask = ENTRIES - 1,
                .ring_entries = ENTRIES },
        .ring_fd = -1,
    };
    sem_init(&entered, 0, 0);
    sem_init(&left, 0, 0);
    return 0;
}

WRAP(int, io_uring_register, (unsigned fd, unsigned opcode, const void *arg, unsigned n))
{
    return 0;
}

WRAP(int, io_uring_register_buf_ring,
     (struct io_uring * r, struct io_uring_buf_reg *reg, unsigned f))
{
    assert(reg->bgid < GROUPS_MAX);
    group[reg->bgid] = (struct group){ .ring = (void *)(uintptr_t)reg->ring_addr,
                                       .mask = (uint16_t)(reg->ring_entries - 1) };
    return 0;
}

WRAP(int, io_uring_submit_and_get_events, (struct io_uring * r))
{
    fake_ring_on_turn(false);
    sem_post(&entered);
    while (sem_wait(&left) < 0) {
    }
    fake_ring_on_turn(true);
    return 0;
}

WRAP(int, io_uring_submit_and_wait_timeout,
     (struct io_uring * r, struct io_uring_cqe **cqe, unsigned n, struct __kernel_timespec *t,
      sigset_t *mask))
{
    return __wrap_io_uring_submit_and_get_events(r);
}

/* --- the caller's thread ---------------------------------------------------------------------- */

static void complete(const struct io_uring_sqe *s, size_t result, unsigned with)
{
    struct io_uring_cqe *c = &ring->cq.cqes[cq_tail++ % ENTRIES];

    assert(cq_tail - cq_head <= ENTRIES);
    c->user_data = s->user_data;
    c->res = (int)result;
    c->flags = with;
}

static unsigned take_submissions(void)
{
    unsigned sends = 0;

    while (sem_wait(&entered) < 0) {
    }
    for (; sq_head != ring->sq.sqe_tail; sq_head++) {
        const struct io_uring_sqe *s = &sqe[sq_head % ENTRIES];

        if (s->opcode == IORING_OP_SEND) {
            complete(s, s->len, 0);
            sends++;
        } else {
            assert(waiting_n < WAITING_MAX);
            waiting[waiting_n++] = *s;
        }
    }
    return sends;
}

void fake_ring_begin(void) { (void)take_submissions(); }

unsigned fake_ring_turn(void)
{
    sem_post(&left);
    return take_submissions();
}

/* fd: -1 for any. */
static struct io_uring_sqe *waiting_for(unsigned opcode, int fd)
{
    unsigned i = 0;

    while (i < waiting_n && (waiting[i].opcode != opcode || (fd >= 0 && waiting[i].fd != fd)))
        i++;
    assert(i < waiting_n);
    return &waiting[i];
}

static struct io_uring_buf buffer_take(const struct io_uring_sqe *s)
{
    struct group *g = &group[s->buf_group];

    assert(g->head != g->ring->tail);
    return g->ring->bufs[g->head++ & g->mask];
}

static unsigned buffer_flags(struct io_uring_buf b)
{
    return IORING_CQE_F_BUFFER | (unsigned)b.bid << IORING_CQE_BUFFER_SHIFT;
}

int fake_ring_accept(void)
{
    struct pollfd p[WAITING_MAX];
    unsigned i;
    int fd;

    for (i = 0; i < waiting_n; i++)
        p[i] = (struct pollfd){ .fd = waiting[i].opcode == IORING_OP_ACCEPT ? waiting[i].fd : -1,
                                .events = POLLIN };
    (void)poll(p, waiting_n, 20000);
    for (i = 0; i < waiting_n && p[i].revents == 0; i++) {
    }
    assert(i < waiting_n);
    fd = accept(p[i].fd, NULL, NULL);
    assert(fd >= 0);
    complete(&waiting[i], (size_t)fd, IORING_CQE_F_MORE);
    return fd;
}

size_t fake_ring_receive(int fd, const uint8_t *data, size_t bytes)
{
    struct io_uring_sqe *s = waiting_for(IORING_OP_RECV, fd);
    const struct io_uring_buf b = buffer_take(s);

    bytes = bytes < b.len ? bytes : b.len;
    memcpy((void *)(uintptr_t)b.addr, data, bytes);
    complete(s, bytes, buffer_flags(b));
    *s = waiting[--waiting_n];
    return bytes;
}

/* A buffer has a header, room for the sender's address and for control messages, and the bytes. */
void fake_ring_datagram(const uint8_t *data, size_t bytes)
{
    const struct sockaddr_in from = { AF_INET, htons(4000), { htonl(INADDR_LOOPBACK) }, { 0 } };
    const struct timespec arrival = clock_timespec(clock_unix_ns());
    const struct cmsghdr control = { .cmsg_len = CMSG_LEN(sizeof arrival),
                                     .cmsg_level = SOL_SOCKET,
                                     .cmsg_type = SCM_TIMESTAMPNS };
    const struct io_uring_recvmsg_out out = { .namelen = sizeof from,
                                              .controllen = CMSG_SPACE(sizeof arrival),
                                              .payloadlen = (uint32_t)bytes };
    const struct io_uring_sqe *s = waiting_for(IORING_OP_RECVMSG, -1);
    const struct msghdr *m = (const void *)(uintptr_t)s->addr;
    const size_t at = sizeof out + m->msg_namelen + m->msg_controllen;
    const struct io_uring_buf b = buffer_take(s);
    uint8_t *to = (void *)(uintptr_t)b.addr;

    assert(at + bytes <= b.len);
    memcpy(mempcpy(to, &out, sizeof out), &from, sizeof from);
    memcpy(mempcpy(to + sizeof out + m->msg_namelen, &control, sizeof control), &arrival,
           sizeof arrival);
    memcpy(to + at, data, bytes);
    complete(s, at + bytes, buffer_flags(b) | IORING_CQE_F_MORE);
}
