/*
 * socket.c - receives UDP datagrams with their times of arrival, and sorts them by class.
 *
 * One repeating receive per address fills the buffers of a shared pool. With UDP_GRO a buffer holds
 * several datagrams of one sender; each is checked and counted by itself. Source, size and policy
 * are checked when a buffer arrives, as the program in the driver does it. The remaining datagrams
 * wait in the queue of their class, still in their buffer, until receive.c takes them.
 *
 * Thread:  the worker's.
 * Memory:  buffers are mapped in udp_open(). Only UDP_PUBLISHED_MAX are with the kernel at a time
 *          and the rest form a LIFO, so that in normal running few and warm ones are used.
 * Limits:  ingest.udp.*; UDP_SEGMENTS_MAX datagrams in a buffer.
 * Counts:  the datagrams that it drops. DROP_KERNEL is the kernel's own count, in which joined
 * datagrams (UDP_GRO) count as one.
 */
#include <assert.h>
#include <errno.h>
#include <linux/sock_diag.h>
#include <netinet/udp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/text_fault.h"
#include "ingest/core/core.h"
#include "ingest/udp/datagram.h"
#include "ingest/transport/endpoint.h"
#include "ingest/udp/flood.h"
#include "ingest/transport/reserve.h"
#include "ingest/udp/socket.h"
#include "ingest/udp/unread.h"
#include "net/inherited.h"
#include "ingest/xdp/bypass.h"
#include "net/multicast.h"

#define UDP_PUBLISHED_MAX 256u /* buffers that the kernel holds; the rest stay cold */
#define UDP_GRO_BYTES     65536u
#define HOLD_BYTES_MIN    (16u << 20) /* a smaller buffer may overflow between two looks at it */
#define OVERLOAD_NS       NS_PER_S
/* For a buffer, Linux charges its bytes with the headers, rounded up to a power of two or to the
 * card's buffer, and its own bookkeeping. */
#define CHARGED_BYTES 832u
/* The charge for a datagram of an Ethernet frame's size. */
#define CHARGED_FRAME_BYTES (2048u + CHARGED_BYTES)
/* A socket with more than this in its kernel buffer has a backlog, and does not rest. */
#define REST_UNREAD_BYTES_MAX (32u << 10)

#ifndef UDP_GRO
#define UDP_GRO 104
#endif

#define HEADER_BYTES sizeof(struct netio_datagram)
/* Buffers begin at different places in their pages, or all small datagrams would compete for the
 * same few sets of the CPU's caches. An Ethernet frame's payload still ends in the first page. */
#define SHIFTS      8u
#define SHIFT_BYTES 320u

/* For a socket on every address: finds the address that the datagram was sent to, because that one
 * has to answer. */
static int ask_for_address(int fd, const struct in6_addr *ip)
{
    int one = 1, rc = 0;

    if (listener_is_any(ip) && IN6_IS_ADDR_V4MAPPED(ip))
        rc = setsockopt(fd, IPPROTO_IP, IP_PKTINFO, &one, sizeof one);
    else if (listener_is_any(ip))
        rc = setsockopt(fd, IPPROTO_IPV6, IPV6_RECVPKTINFO, &one, sizeof one);
    return rc < 0 ? -errno : 0;
}

static int socket_options(struct worker *w, uint32_t at)
{
    const int fd = w->udp->at[at].fd;
    int bytes = (int)w->config->ingest.udp.receive_buffer_bytes, one = 1, got = 0;
    socklen_t len = sizeof got;

    if (setsockopt(fd, SOL_SOCKET, SO_RXQ_OVFL, &one, sizeof one) < 0)
        return -errno;
    if (setsockopt(fd, SOL_SOCKET, SO_TIMESTAMPNS, &one, sizeof one) < 0)
        worker_note(w, "no SO_TIMESTAMPNS: receiveTime is when a datagram is read");
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes) < 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes) < 0)
        return -errno;
    /* The kernel reports twice the size that was asked for. */
    if (getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &got, &len) == 0 && got / 2 < bytes)
        worker_note(w, "UDP receive buffer is %d of %d bytes (net.core.rmem_max)", got / 2, bytes);
    w->udp->rest[at] = (struct udp_rest){ .capacity = (uint32_t)got / CHARGED_FRAME_BYTES };
    if (setsockopt(fd, IPPROTO_UDP, UDP_GRO, &one, sizeof one) < 0)
        w->udp->gro = false;
    return 0;
}

static int memory_open(struct worker *w)
{
    struct udp *u = w->udp;
    const size_t payload = u->gro ? UDP_GRO_BYTES : w->config->ingest.udp.datagram_bytes_max;
    const size_t each = roundup((SHIFTS - 1) * SHIFT_BYTES + HEADER_BYTES + payload, 4096);

    u->buffers = w->config->ingest.udp.buffers;
    u->low_water = u->buffers / 8 + 1;
    if (reserve_open(&u->memory, each, u->buffers) < 0)
        return -ENOMEM;
    u->buffer = calloc(u->buffers, sizeof *u->buffer);
    u->free = calloc(u->buffers, sizeof *u->free);
    u->published_max = u->buffers < UDP_PUBLISHED_MAX ? u->buffers : UDP_PUBLISHED_MAX;
    if (!u->buffer || !u->free || !reserve_reach(&u->memory, u->published_max - 1))
        return -ENOMEM;
    for (uint32_t i = u->buffers; i > 0; i--)
        u->free[u->free_n++] = i - 1;
    for (unsigned c = 0; c < WORKER_CLASSES; c++)
        u->queue[c] = (struct udp_queue){ NONE32, NONE32 };
    return 0;
}

int udp_open(struct worker *w, char error[256])
{
    struct udp *u = w->udp;
    uint16_t port = (uint16_t)w->config->ingest.port;
    int rc;

    u->rests_until_ns = UINT64_MAX;
    if (!w->config->ingest.udp.enabled)
        return 0;
    u->gro = true;
    w->block_time_ns_max = inherited_block_time_ns_max();
    u->arrival_ns_min = w->block_time_ns_max + 1;
    for (unsigned i = 0; i < w->config->ingest.address.n; i++) {
        const struct in6_addr *ip = &w->config->ingest.address.at[i].ip;
        uint32_t drops_seen = 0;
        int fd = inherited_adopt_socket(ip, port, &drops_seen);

        if (fd == -ENOENT)
            fd = endpoint_bind(w, ip, SOCK_DGRAM, port, error);
        if (fd < 0)
            return fd;
        u->at[u->n++] = (struct listener){ .fd = fd, .ip = *ip, .drops_seen = drops_seen };
        port = endpoint_port(fd); /* port 0: the same one everywhere */
        rc = socket_options(w, i);
        if (rc == 0)
            rc = ask_for_address(fd, &u->at[i].ip);
        /* Else each worker would get a copy of the datagrams to a group with this port. */
        if (rc == 0 && w->config->ingest.feeds.n > 0)
            rc = multicast_own_groups_only(fd, IN6_IS_ADDR_V4MAPPED(&u->at[i].ip));
        if (rc < 0)
            return text_fail(error, 256, rc, "UDP socket options: %s", strerror(-rc));
    }
    u->lines_at = u->n;
    if (!u->gro)
        worker_note(w, "no UDP_GRO: one receive a datagram");
    if (memory_open(w) < 0)
        return text_fail(error, 256, -ENOMEM, "no memory for ingest.udp.buffers = %u",
                         w->config->ingest.udp.buffers);
    return 0;
}

/* Returns the index of a line's socket, or u->n if the line has none yet. */
static uint32_t index_of_line(const struct udp *u, uint32_t line)
{
    uint32_t i = u->lines_at;

    while (i < u->n && u->line_of[i - u->lines_at] != line)
        i++;
    return i;
}

int udp_line_socket(const struct worker *w, uint32_t line)
{
    const uint32_t i = index_of_line(w->udp, line);

    return i < w->udp->n ? w->udp->at[i].fd : -1;
}

void udp_set_line(struct worker *w, uint32_t line, int fd)
{
    struct udp *u = w->udp;
    const uint32_t i = index_of_line(u, line);
    struct listener *l = &u->at[i];

    if (i == u->n) {
        u->line_of[u->n++ - u->lines_at] = (uint8_t)line;
        *l = (struct listener){ .fd = -1, .ip = w->config->ingest.feeds.line[line].group.ip };
    }
    if (l->fd >= 0 && l->armed)
        netio_cancel(w->io, NETIO_DATAGRAMS, i);
    if (l->fd >= 0) {
        datagram_count(w, DROP_KERNEL, (uint32_t)unread_discard(l->fd, l->drops_seen));
        close(l->fd);
    }
    l->fd = fd;
    l->drops_seen = 0;
    if (fd >= 0)
        (void)socket_options(w, i); /* they have worked for the addresses */
}

static uint8_t *buffer_at(const struct udp *u, uint32_t b)
{
    return u->memory.at + b * u->memory.each + b % SHIFTS * SHIFT_BYTES;
}

void udp_provide(struct worker *w)
{
    struct udp *u = w->udp;

    while (u->free_n > 0 && u->published < u->published_max) {
        uint32_t b = u->free[--u->free_n];

        if (!reserve_reach(&u->memory, b)) {
            /* There is no more memory. The buffers below have not been opened either, so the socket
             * continues with those that it has. */
            u->free_n = 0;
            u->low_water = (uint32_t)u->memory.open / 8 + 1;
            break;
        }
        netio_provide(w->io, NETIO_POOL_DATAGRAMS, buffer_at(u, b),
                      (uint32_t)u->memory.each - (SHIFTS - 1) * SHIFT_BYTES, b);
        u->published++;
    }
}

void udp_close(struct worker *w)
{
    struct udp *u = w->udp;

    for (uint32_t i = 0; i < u->n; i++) {
        if (u->at[i].fd >= 0)
            close(u->at[i].fd);
    }
    u->n = 0;
    reserve_close(&u->memory);
    free(u->buffer);
    free(u->free);
}

static void udp_arm(struct worker *w)
{
    if (w->udp->published == 0) /* a receive would fail at once */
        return;
    for (uint32_t i = w->udp->released; i < w->udp->n; i++) {
        if (w->udp->at[i].armed || w->udp->at[i].fd < 0 || w->udp->rest[i].is_resting)
            continue;
        netio_datagrams(w->io, i, w->udp->at[i].fd);
        w->udp->at[i].armed = true;
    }
}

/* The kernel's counter runs modulo 2^32, and the value that comes with a datagram is older than
 * that of SO_MEMINFO. */
static void kernel_drops(struct worker *w, struct listener *l, uint32_t counter)
{
    uint32_t delta = counter - l->drops_seen;

    if (delta == 0 || delta > INT32_MAX)
        return;
    l->drops_seen = counter;
    datagram_count(w, DROP_KERNEL, delta);
}

void udp_count_kernel_drops(struct worker *w)
{
    for (uint32_t i = w->udp->released; i < w->udp->n; i++) {
        uint32_t info[SK_MEMINFO_VARS];
        socklen_t len = sizeof info;

        if (getsockopt(w->udp->at[i].fd, SOL_SOCKET, SO_MEMINFO, info, &len) == 0 &&
            len == sizeof info)
            kernel_drops(w, &w->udp->at[i], info[SK_MEMINFO_DROPS]);
    }
}

static void buffer_free(struct udp *u, uint32_t b)
{
    assert(u->free_n < u->buffers);
    u->free[u->free_n++] = b;
}

/* The address that a datagram was sent to. For multicast, the route chooses the address that
 * answers. */
static void local_read(struct udp_buffer *slot, const struct cmsghdr *c)
{
    struct in6_pktinfo v6;
    struct in_pktinfo v4;

    if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) {
        memcpy(&v6, CMSG_DATA(c), sizeof v6);
        if (!IN6_IS_ADDR_MULTICAST(&v6.ipi6_addr))
            slot->local = v6.ipi6_addr;
    } else if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_PKTINFO) {
        memcpy(&v4, CMSG_DATA(c), sizeof v4);
        slot->local = (struct in6_addr){ .s6_addr = { [10] = 0xff, [11] = 0xff } };
        memcpy(slot->local.s6_addr + 12, &v4.ipi_spec_dst, 4);
    }
}

static uint64_t arrival_read(const struct cmsghdr *c)
{
    struct timespec t;

    memcpy(&t, CMSG_DATA(c), sizeof t);
    return (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
}

/* Copies the data that the kernel wrote in front of the payload into the buffer's slot. Returns
 * the flags of recvmsg(). A line's buffer may be from its previous socket, which had another
 * counter of drops, so only udp_count_kernel_drops() counts those of lines. */
static uint32_t buffer_parse(struct worker *w, uint32_t at, uint32_t b, uint32_t bytes)
{
    struct udp *u = w->udp;
    struct udp_buffer *slot = &u->buffer[b];
    const struct netio_datagram *d = (const void *)buffer_at(u, b);

    slot->socket = (uint16_t)at;
    slot->arrival_ns = w->now_unix_ns;
    slot->number = u->next_number++;
    slot->nodes = 0;
    slot->segment_bytes = 0;
    slot->local = in6addr_any;
    slot->bytes = bytes - (uint32_t)HEADER_BYTES;
    for (size_t from = 0; from + CMSG_LEN(sizeof(uint32_t)) <= d->control_bytes;) {
        const struct cmsghdr *c = (const void *)(d->control + from);
        uint32_t value;

        assert(c->cmsg_len >= sizeof *c && from + c->cmsg_len <= sizeof d->control);
        memcpy(&value, CMSG_DATA(c), sizeof value);
        if (c->cmsg_level == SOL_SOCKET && c->cmsg_type == SCM_TIMESTAMPNS)
            slot->arrival_ns = arrival_read(c);
        else if (c->cmsg_level == SOL_SOCKET && c->cmsg_type == SO_RXQ_OVFL && at < u->lines_at)
            kernel_drops(w, &u->at[at], value);
        else if (c->cmsg_level == IPPROTO_UDP && c->cmsg_type == UDP_GRO)
            slot->segment_bytes = value;
        else
            local_read(slot, c);
        from += CMSG_ALIGN(c->cmsg_len);
    }
    if (slot->arrival_ns < u->arrival_ns_min && u->arrival_ns_min <= w->now_unix_ns)
        slot->arrival_ns = u->arrival_ns_min;
    endpoint_map_ipv4(&slot->peer, d->name);
    return d->flags;
}

static void node_add(struct udp *u, uint32_t b, unsigned class, uint32_t segment)
{
    struct udp_buffer *slot = &u->buffer[b];
    struct udp_node *node = &slot->node[class];
    struct udp_queue *q = &u->queue[class];
    bool there = false;

    for (unsigned i = 0; i < UDP_SEGMENTS_MAX / 64; i++)
        there |= node->mask[i] != 0;
    node->mask[segment / 64] |= 1ull << (segment % 64);
    if (there)
        return;
    node->next = NONE32;
    if (q->tail == NONE32)
        q->head = b;
    else
        u->buffer[q->tail].node[class].next = b;
    q->tail = b;
    slot->nodes++;
}

/* Sets one member after the other. GCC would build a whole struct on the stack first, and its wide
 * loads from there wait for the narrow stores. */
static inline void datagram_of(const struct udp *u, uint32_t b, uint32_t segment,
                               struct datagram *ret)
{
    const struct udp_buffer *slot = &u->buffer[b];
    const uint32_t from = segment * slot->segment_bytes;

    ret->bytes.data = buffer_at(u, b) + HEADER_BYTES + from;
    ret->bytes.bytes = MIN(slot->bytes - from, slot->segment_bytes);
    ret->peer = &slot->peer;
    ret->local = &slot->local;
    ret->packet = NULL;
    ret->arrival_ns = slot->arrival_ns;
    ret->socket = slot->socket;
    ret->ifindex = 0;
}

static void sort(struct worker *w, uint32_t b, uint32_t segments)
{
    const struct udp *u = w->udp;
    struct source_verdict source;
    struct datagram d;
    unsigned class;

    datagram_source(w, &u->buffer[b].peer.sin6_addr, &source);
    for (uint32_t i = 0; i < segments; i++) {
        datagram_of(u, b, i, &d);
        if (i >= UDP_SEGMENTS_MAX)
            datagram_discard(w, DROP_NO_BUFFER, &d);
        else if (datagram_judge(w, &d, &source, &class))
            node_add(w->udp, b, class, i);
    }
}

/* Drops a whole buffer. All datagrams in it count under the same reason. */
static void drop_all(struct worker *w, enum datagram_drop reason, uint32_t b, uint32_t segments)
{
    struct datagram d;

    for (uint32_t i = 0; i < segments; i++) {
        datagram_of(w->udp, b, i, &d);
        datagram_discard(w, reason, &d);
    }
}

/* Counts a buffer that should have come through the XDP program. A sender on this host uses a
 * loopback address or the address that it sends to, and a line may be configured without XDP. */
static void count_if_remote(struct worker *w, const struct udp_buffer *slot)
{
    struct udp *u = w->udp;
    const struct in6_addr *from = &slot->peer.sin6_addr;

    if (config_address_is_loopback(from) || IN6_ARE_ADDR_EQUAL(from, &slot->local) ||
        IN6_ARE_ADDR_EQUAL(from, &u->at[slot->socket].ip))
        return;
    if (slot->socket >= u->lines_at &&
        !w->config->ingest.feeds.line[u->line_of[slot->socket - u->lines_at]].xdp)
        return;
    if (u->remote_n == 0 || slot->arrival_ns < u->remote_arrival_ns)
        u->remote_arrival_ns = slot->arrival_ns;
    u->remote_n++;
}

void udp_on_receive(struct worker *w, uint32_t at, const struct netio_completion *done)
{
    struct udp *u = w->udp;
    struct udp_buffer *slot;
    uint32_t b, flags, segments;

    if (!(done->flags & NETIO_MORE))
        u->at[at].armed = false;
    if (!(done->flags & NETIO_HAS_BUFFER))
        return; /* no buffer (-ENOBUFS) or no datagram: armed again at the end of the turn */
    b = netio_buffer_of(done);
    assert(b < u->buffers && u->published > 0);
    u->published--;
    slot = &u->buffer[b];
    if (done->result < (int)HEADER_BYTES) {
        buffer_free(u, b);
        return;
    }
    flags = buffer_parse(w, at, b, (uint32_t)done->result);
    u->received.count++;
    u->rest[at].taken++;
    u->charged.count += CHARGED_BYTES + slot->bytes + (slot->bytes > 192 ? slot->bytes : 0);
    if (slot->segment_bytes == 0 || slot->segment_bytes > slot->bytes)
        slot->segment_bytes = slot->bytes;
    segments = slot->bytes == 0 ? 1 : (slot->bytes - 1) / slot->segment_bytes + 1;
    if (u->stopped)
        drop_all(w, DROP_STOPPING, b, segments);
    else if ((flags & MSG_TRUNC) || slot->segment_bytes > w->config->ingest.udp.datagram_bytes_max)
        drop_all(w, DROP_TOO_LONG, b, segments);
    else
        sort(w, b, segments);
    if (slot->nodes == 0)
        buffer_free(u, b);
    else if (w->wc.prefilter != NULL)
        count_if_remote(w, slot);
}

/* Finds the first waiting datagram of a class, or returns false. */
static inline bool queue_first(const struct udp *u, unsigned class, uint32_t *ret_b,
                               uint32_t *ret_segment)
{
    uint32_t b = u->queue[class].head;

    if (b == NONE32)
        return false;
    for (unsigned i = 0; i < UDP_SEGMENTS_MAX / 64; i++) {
        uint64_t m = u->buffer[b].node[class].mask[i];

        if (m == 0)
            continue;
        *ret_b = b;
        *ret_segment = i * 64 + (uint32_t)__builtin_ctzll(m);
        return true;
    }
    assert(!"a node without datagrams is in no queue");
    return false;
}

static inline void queue_take(struct udp *u, unsigned class, uint32_t b, uint32_t segment)
{
    struct udp_node *node = &u->buffer[b].node[class];
    struct udp_queue *q = &u->queue[class];

    node->mask[segment / 64] &= ~(1ull << (segment % 64));
    for (unsigned i = 0; i < UDP_SEGMENTS_MAX / 64; i++) {
        if (node->mask[i] != 0)
            return;
    }
    q->head = node->next;
    if (q->head == NONE32)
        q->tail = NONE32;
    if (--u->buffer[b].nodes == 0)
        buffer_free(u, b);
}

bool udp_next(struct worker *w, unsigned class, struct datagram *ret)
{
    uint32_t b, segment;

    if (!flood_allows(w->flood, class) || !queue_first(w->udp, class, &b, &segment))
        return false;
    datagram_of(w->udp, b, segment, ret);
    return true;
}

void udp_done(struct worker *w, unsigned class)
{
    uint32_t b, segment;

    flood_take(w->flood, class);
    if (queue_first(w->udp, class, &b, &segment))
        queue_take(w->udp, class, b, segment);
}

/* Was the first datagram of one class read before that of the other? Their times cannot tell,
 * because the datagrams of one buffer share a time, and the clock may be set back. */
static inline bool is_read_before(const struct udp *u, unsigned class, unsigned other)
{
    uint32_t b = u->queue[class].head, other_b = u->queue[other].head;
    uint32_t segment = 0, other_segment = 0;

    if (b != other_b)
        return u->buffer[b].number < u->buffer[other_b].number;
    (void)queue_first(u, class, &b, &segment);
    (void)queue_first(u, other, &other_b, &other_segment);
    return segment < other_segment;
}

struct oldest udp_oldest(const struct worker *w)
{
    const struct udp *u = w->udp;
    struct oldest oldest = { .arrival_ns = UINT64_MAX };

    if (u->n == 0)
        return oldest;
#pragma GCC unroll 4
    for (unsigned class = 0; class < WORKER_CLASSES; class ++) {
        const uint32_t b = u->queue[class].head;

        if (b != NONE32 &&
            (oldest.arrival_ns == UINT64_MAX || is_read_before(u, class, oldest.class)))
            oldest = (struct oldest){ u->buffer[b].arrival_ns, class };
    }
    return oldest;
}

static void drop_first(struct worker *w, unsigned class, enum datagram_drop reason)
{
    struct datagram d;
    uint32_t b, segment;

    if (!queue_first(w->udp, class, &b, &segment))
        return;
    datagram_of(w->udp, b, segment, &d);
    datagram_discard(w, reason, &d);
    queue_take(w->udp, class, b, segment);
}

/* The free bytes of the kernel's fullest buffer. `to_hold`: only those in which datagrams may be
 * left, which are three quarters of a large buffer. */
static uint64_t kernel_room(const struct udp *u, bool to_hold)
{
    uint64_t least = UINT64_MAX;

    for (uint32_t i = 0; i < u->n; i++) {
        uint32_t info[SK_MEMINFO_VARS] = { 0 }, bytes;
        socklen_t len = sizeof info;

        if (u->at[i].fd < 0)
            continue;
        (void)getsockopt(u->at[i].fd, SOL_SOCKET, SO_MEMINFO, info, &len);
        bytes = info[SK_MEMINFO_RCVBUF];
        if (to_hold)
            bytes = bytes < HOLD_BYTES_MIN ? 0 : bytes / 4 * 3;
        bytes = bytes > info[SK_MEMINFO_RMEM_ALLOC] ? bytes - info[SK_MEMINFO_RMEM_ALLOC] : 0;
        least = bytes < least ? bytes : least;
    }
    return least;
}

static bool is_short(const struct udp *u) { return u->free_n + u->published < u->low_water; }

/* When the buffers run short, the log may only pause, so new datagrams wait in the kernel. But the
 * kernel knows no classes. If its buffer fills up, too, this is an overload: until that is over,
 * the worker reads everything, and drops the lowest class, oldest first. */
void udp_shed(struct worker *w)
{
    struct udp *u = w->udp;

    u->holds = false;
    if (u->released == u->n || !is_short(u))
        return;
    u->holds = w->now_ns >= u->overload_until_ns && !w->draining && kernel_room(u, true) > 0;
    if (u->holds)
        return;
    u->overload_until_ns = w->now_ns + OVERLOAD_NS;
    for (unsigned class = WORKER_CLASSES; class -- > 0;) {
        while (is_short(u) && u->queue[class].head != NONE32)
            drop_first(w, class, DROP_OVERLOAD_0 + class);
    }
}

uint32_t udp_lasts_ms(const struct worker *w, bool running)
{
    const struct udp *u = w->udp;
    uint32_t spare = is_short(u) ? 0 : u->free_n + u->published - u->low_water;
    uint64_t ms = meter_lasts_ms(&u->charged, w->now_ns, kernel_room(u, running));

    if (running && w->now_ns < u->overload_until_ns)
        ms = 0;
    if (running)
        ms += meter_lasts_ms(&u->received, w->now_ns, spare);
    return ms < METER_FOREVER ? (uint32_t)ms : METER_FOREVER;
}

bool udp_waiting(const struct worker *w, unsigned class)
{
    return w->udp->n > 0 && w->udp->queue[class].head != NONE32 && flood_allows(w->flood, class);
}

bool udp_may_delay(const struct worker *w, unsigned class)
{
    const struct udp *u = w->udp;
    const uint32_t used = u->buffers - u->free_n - u->published;

    return u->n == 0 || u->queue[class].head == NONE32 ||
           (used < u->buffers / FLOOD_QUEUE_PARTS && !is_short(u) &&
            meter_lasts_ms(&u->received, w->now_ns, used) < FLOOD_DELAY_MS);
}

static bool is_nearly_empty(int fd)
{
    uint32_t info[SK_MEMINFO_VARS];
    socklen_t len = sizeof info;

    return getsockopt(fd, SOL_SOCKET, SO_MEMINFO, info, &len) == 0 &&
           info[SK_MEMINFO_RMEM_ALLOC] <= REST_UNREAD_BYTES_MAX;
}

/* The system call comes last, so that a socket which cannot rest does not pay for it. */
static bool may_rest(const struct worker *w, uint32_t at)
{
    const struct udp_rest *r = &w->udp->rest[at];

    return r->was_read && !r->is_resting && w->udp->at[at].armed &&
           moderation_allows(w->moderation, &r->pace, w->now_ns) &&
           moderation_rest_ns(w->moderation, r->capacity) > 0 && is_nearly_empty(w->udp->at[at].fd);
}

bool udp_begin_rests(struct worker *w)
{
    struct udp *u = w->udp;
    bool has_begun = false;

    /* A rest's datagrams may fill the whole pool, and that must not look like an overload. */
    if (u->free_n < u->low_water)
        return false;
    for (uint32_t i = u->released; i < u->n; i++) {
        struct udp_rest *r = &u->rest[i];
        uint64_t until_ns;

        if (!may_rest(w, i))
            continue;
        until_ns = moderation_begin_rest(w->moderation, &r->pace, r->capacity, w->now_ns);
        assert(until_ns > w->now_ns);
        u->rests_until_ns = MIN(u->rests_until_ns, until_ns);
        netio_cancel(w->io, NETIO_DATAGRAMS, i);
        r->is_resting = has_begun = true;
    }
    return has_begun;
}

bool udp_end_rests(struct worker *w)
{
    struct udp *u = w->udp;

    if (u->rests_until_ns == UINT64_MAX)
        return false;
    u->rests_until_ns = UINT64_MAX;
    for (uint32_t i = 0; i < u->n; i++)
        u->rest[i].is_resting = false;
    udp_arm(w);
    return true;
}

static void count_paces(struct worker *w)
{
    for (struct udp_rest *r = w->udp->rest; r < w->udp->rest + w->udp->n; r++) {
        r->was_read = r->taken > 0;
        if (r->was_read)
            moderation_count(&r->pace, r->taken, w->now_ns);
        r->taken = 0;
    }
}

void udp_turn_end(struct worker *w)
{
    if (w->udp->n == 0)
        return;
    if (w->udp->remote_n > 0)
        bypass_add(w->wc.prefilter, w->udp->remote_n, w->udp->remote_arrival_ns);
    w->udp->remote_n = 0;
    meter_turn(&w->udp->received, w->now_ns);
    meter_turn(&w->udp->charged, w->now_ns);
    udp_provide(w);
    count_paces(w);
    if (w->now_ns >= w->udp->rests_until_ns) /* other work has kept the worker from sleeping */
        (void)udp_end_rests(w);
    else
        udp_arm(w);
}

void udp_release(struct worker *w, uint32_t n)
{
    struct udp *u = w->udp;

    assert(n <= u->n);
    for (; u->released < n; u->released++) {
        if (u->at[u->released].armed && u->at[u->released].fd >= 0)
            netio_cancel(w->io, NETIO_DATAGRAMS, u->released);
    }
}

bool udp_is_drained(const struct worker *w)
{
    for (uint32_t i = 0; i < w->udp->released; i++) {
        if (w->udp->at[i].armed)
            return false;
    }
    for (uint32_t i = w->udp->released; i < w->udp->n; i++) {
        uint32_t info[SK_MEMINFO_VARS];
        socklen_t len = sizeof info;

        if (w->udp->at[i].fd < 0)
            continue;
        if (getsockopt(w->udp->at[i].fd, SOL_SOCKET, SO_MEMINFO, info, &len) < 0 ||
            info[SK_MEMINFO_RMEM_ALLOC] != 0)
            return false;
    }
    return true;
}

void udp_stop(struct worker *w)
{
    struct udp *u = w->udp;

    u->stopped = true;
    for (unsigned class = 0; class < WORKER_CLASSES; class ++) {
        while (u->n > 0 && u->queue[class].head != NONE32)
            drop_first(w, class, DROP_STOPPING);
    }
}
