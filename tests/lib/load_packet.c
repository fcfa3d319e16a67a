/*
 * load_packet.c - see load_packet.h. It does the same as sender.bpf.c, line by line, in user space.
 */
#include "tests/lib/load_packet.h"

#include <errno.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"

#define BATCH   16u
#define NAP_NS  400000u
#define LATE_NS 1000000u /* what was due longer ago is left out: no burst follows a pause */

struct batch {
    int fd;
    unsigned n;
    uint8_t frame[BATCH][SENDER_FRAME_BYTES];
    struct iovec part[BATCH];
    struct mmsghdr message[BATCH];
};

static bool is_due(struct sender_stream *s, uint64_t now_ns)
{
    if (s->bytes == 0 || now_ns < s->due_ns)
        return false;
    if (s->due_ns + LATE_NS < now_ns)
        s->due_ns = now_ns;
    s->due_ns += s->interval_ns;
    return true;
}

static void flush(struct batch *b)
{
    for (unsigned at = 0; at < b->n;) {
        int n = sendmmsg(b->fd, b->message + at, b->n - at, 0);

        at += n > 0 ? (unsigned)n : 1; /* that frame is lost, but counts as sent */
    }
    b->n = 0;
}

static uint32_t fold(uint32_t sum)
{
    sum = (sum & 0xffff) + (sum >> 16);
    return (sum & 0xffff) + (sum >> 16);
}

/* Returns what the value adds to the checksum. At an odd offset the bytes change places (RFC
 * 1071). */
static uint32_t put(uint8_t *frame, uint32_t at, uint64_t v)
{
    uint32_t part =
        fold((uint32_t)((v & 0xffff) + (v >> 16 & 0xffff) + (v >> 32 & 0xffff) + (v >> 48)));

    memcpy(frame + at, &v, sizeof v);
    return at & 1 ? (part & 0xff) << 8 | part >> 8 : part;
}

/* Every event gets a new id and the current time, and the checksum follows. */
static void add(struct batch *b, struct sender_state *state, struct sender_stream *s,
                uint64_t now_ns)
{
    uint8_t *frame = b->frame[b->n];
    uint32_t sum = s->sum;
    uint16_t checksum;

    memcpy(frame, s->frame, s->bytes);
    for (uint32_t i = 0; i < s->ids; i++) {
        sum += put(frame, s->id_at + i * s->stride, state->next_id++);
        sum += put(frame, s->time_at + i * s->stride, state->unix_ns + now_ns);
    }
    checksum = (uint16_t)~fold(sum);
    checksum = checksum != 0 ? checksum : 0xffff;
    if (s->ids > 0)
        memcpy(frame + SENDER_CHECKSUM_AT, &checksum, sizeof checksum);
    b->part[b->n] = (struct iovec){ frame, s->bytes };
    b->message[b->n].msg_hdr = (struct msghdr){ .msg_iov = &b->part[b->n], .msg_iovlen = 1 };
    s->sent++;
    if (++b->n == BATCH)
        flush(b);
}

static int socket_at(uint32_t ifindex)
{
    struct sockaddr_ll at = { .sll_family = AF_PACKET, .sll_ifindex = (int)ifindex };
    int fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0), one = 1, e; /* 0: it receives nothing */

    if (fd >= 0 && setsockopt(fd, SOL_PACKET, PACKET_QDISC_BYPASS, &one, sizeof one) == 0 &&
        bind(fd, (const struct sockaddr *)&at, sizeof at) == 0)
        return fd;
    e = -errno;
    if (fd >= 0)
        close(fd);
    return e;
}

/* No frame is due. Counts only this thread's own time, and not that of other threads. */
static void spin(struct sender_state *state, volatile const struct sender_state *told)
{
    uint64_t began = clock_read(CLOCK_THREAD_CPUTIME_ID), now_ns;

    do {
        now_ns = clock_monotonic_ns();
    } while (now_ns < told->stop_ns && now_ns < state->stream[0].due_ns &&
             (state->stream[1].bytes == 0 || now_ns < state->stream[1].due_ns));
    state->spun_ns += clock_read(CLOCK_THREAD_CPUTIME_ID) - began;
}

/* Like the program in the kernel, this thread must not wait for other ones. */
int load_packet_run(struct sender_state *state)
{
    static struct batch b;
    volatile struct sender_state *told = state; /* another thread sets stop_ns */
    uint64_t now_ns;

    (void)setpriority(PRIO_PROCESS, 0, -20); /* of this thread alone */
    b.n = 0;
    b.fd = socket_at(state->ifindex);
    if (b.fd < 0)
        return b.fd;
    while ((now_ns = clock_monotonic_ns()) < told->stop_ns) {
        if (is_due(&state->stream[0], now_ns)) {
            add(&b, state, &state->stream[0], now_ns);
        } else if (is_due(&state->stream[1], now_ns)) {
            add(&b, state, &state->stream[1], now_ns);
        } else if (b.n > 0) {
            flush(&b);
        } else if (state->naps) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = NAP_NS }, NULL);
        } else {
            spin(state, told);
        }
    }
    flush(&b);
    close(b.fd);
    return 0;
}
