/*
 * afxdp.c - datagrams from the driver: for every queue of an interface one UMEM, and an AF_XDP
 * socket for each class.
 *
 * A datagram stays in its frame until batch has copied its events. Datagrams that cannot be taken
 * yet stay in the ring of their class, so a flood of one class fills only its own ring. There are
 * enough frames for the fill ring, even when all rings are flooded: see umem.c.
 *
 * Thread:  the worker's; afxdp_open() and afxdp_close() any.
 * Memory:  mapped in afxdp_open() and locked by the kernel; umem.c says how much.
 * Limits:  ingest.xdp.ring; halved while memory cannot be locked (RLIMIT_MEMLOCK). JOINED_BYTES of
 *          packets with several frames in a turn.
 * Counts:  ring_taken, DROP_CHECKSUM, DROP_TOO_LONG, DROP_RING_FULL_x and DROP_FILL_EMPTY.
 */
#include <assert.h>
#include <errno.h>
#include <linux/if_link.h>
#include <linux/if_xdp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <xdp/xsk.h>

#include "base/alloc.h"
#include "bpf/stamp.h"
#include "ingest/core/core.h"
#include "ingest/udp/afxdp.h"
#include "ingest/udp/checksum.h"
#include "ingest/udp/datagram.h"
#include "ingest/udp/flood.h"
#include "ingest/udp/meter.h"
#include "ingest/udp/moderation.h"
#include "ingest/udp/umem.h"
#include "ingest/xdp/prefilter.h"

#ifndef XDP_USE_SG /* Linux 6.6 */
#define XDP_USE_SG    (1 << 4)
#define XDP_PKT_CONTD (1 << 0)
#endif

#define JOINED_BYTES     (256u * 1024u)
#define PACKET_BYTES_MAX 4096u /* the program redirects no longer one */
#define PEEKED_MAX       64u
#define FETCH_AHEAD      12u
#define FETCH_LINE       64u
/* Bytes to fetch of each frame. The processor fetches the following ones itself, because they are
 * read in order. */
#define FETCH_BYTES 256u
/* Waking a sleeping worker for every datagram takes several times as long as handling the datagram.
 * So if a ring had a datagram a short time ago, it is checked again after LOOK_AGAIN_NS, as a
 * network card waits before it interrupts. A datagram that comes later than BUSY_NS after the last
 * one wakes the worker at once. A ring that stays busy may rest for longer: see moderation.h. */
#define LOOK_AGAIN_NS 50000u
#define BUSY_NS       (4 * LOOK_AGAIN_NS)
/* How long a datagram waits for an earlier one of its queue to appear: oldest_after_gap(). */
#define GAP_WAIT_NS (500 * NS_PER_US)
/* The pause after a poll has failed, for example because the kernel was short of memory. */
#define POLL_AGAIN_NS NS_PER_MS

struct class_ring {
    struct xsk_socket *socket;
    struct xsk_ring_cons rx;
    uint32_t at, peeked; /* descriptors that were looked at and are still waiting */
    uint32_t done;       /* descriptors to give back to the ring at the end of the turn */
    uint32_t counted_to; /* afxdp_count_waiting() has looked at the descriptors before this one */
    uint32_t counted;    /* the packets among them that still wait */
    bool armed, broken;
    uint64_t took_ns, look_ns;        /* time of the last datagram taken; no poll before look_ns */
    uint64_t full_seen, dropped_seen; /* the kernel's counters so far */
    uint64_t rests_until_ns;          /* neither poll nor timer before this time */
    struct queue_pace pace;
    struct meter taken; /* descriptors */
};

struct afxdp {
    struct prefilter_port *port;
    uint32_t queue;
    struct umem_shape shape;
    bool unfinished; /* senders on this machine may leave checksums unfinished */
    bool verify;
    uint8_t *memory;
    struct xsk_umem *umem;
    struct xsk_ring_prod fill;
    struct xsk_ring_cons completion;
    uint64_t *free; /* frames to be given to the driver at the end of the turn */
    uint32_t free_n;
    bool timer;           /* armed */
    uint32_t next_number; /* in the stamp of the oldest frame, unless the kernel has dropped some */
    uint32_t gap_number;  /* the last one that was missing ... */
    uint64_t gap_until_ns; /* ... and the end of the wait for it, even if the clock is set back */
    struct class_ring ring[WORKER_CLASSES];
    struct packet packet; /* of the datagram that afxdp_next() returned ... */
    uint32_t parts;       /* ... and the number of its frames */
};

/* --- open and close -----------------------------------------------------------------------------
 */

static void queue_close(struct afxdp *q)
{
    for (unsigned c = WORKER_CLASSES; c-- > 0;) {
        if (q->ring[c].socket)
            xsk_socket__delete(q->ring[c].socket);
        q->ring[c].socket = NULL;
    }
    if (q->umem)
        (void)xsk_umem__delete(q->umem);
    q->umem = NULL;
    alloc_unmap(q->memory, q->shape.bytes);
    q->memory = NULL;
    free(q->free);
    q->free = NULL;
}

static uint32_t fill_size_of(uint32_t frames)
{
    uint32_t n = UMEM_RING_MIN;

    while (n < frames)
        n *= 2;
    return n;
}

static int umem_open(struct afxdp *q)
{
    struct xsk_umem_config config = {
        .fill_size = fill_size_of(q->shape.frames),
        .comp_size = UMEM_RING_MIN, /* nothing is sent */
        .frame_size = q->shape.chunk_bytes,
        .frame_headroom = q->shape.headroom,
        .flags = q->shape.small ? XDP_UMEM_UNALIGNED_CHUNK_FLAG : 0,
    };

    q->memory = alloc_map(q->shape.bytes, 0);
    if (q->memory == NULL)
        return -ENOMEM;
    (void)madvise(q->memory, q->shape.bytes, MADV_HUGEPAGE);
    q->free = calloc(q->shape.frames, sizeof *q->free);
    if (!q->free)
        return -ENOMEM;
    for (; q->free_n < q->shape.frames; q->free_n++)
        q->free[q->free_n] = (uint64_t)q->free_n * q->shape.stride;
    return xsk_umem__create(&q->umem, q->memory, q->shape.bytes, &q->fill, &q->completion, &config);
}

static int sockets_open(struct afxdp *q)
{
    struct xsk_socket_config config = {
        .rx_size = q->shape.descriptors,
        .libxdp_flags = XSK_LIBXDP_FLAGS__INHIBIT_PROG_LOAD,
        .xdp_flags = q->port->mode == PREFILTER_NATIVE ? XDP_FLAGS_DRV_MODE : XDP_FLAGS_SKB_MODE,
        .bind_flags = q->port->plan.bind_flags | (q->shape.small ? XDP_USE_SG : 0),
    };

    for (unsigned c = 0; c < WORKER_CLASSES; c++) {
        struct class_ring *r = &q->ring[c];
        int rc = xsk_socket__create_shared(&r->socket, q->port->name, q->queue, q->umem, &r->rx,
                                           NULL, &q->fill, &q->completion, &config);

        if (rc < 0)
            return rc;
    }
    return 0;
}

/* These frames need no wake-up of the driver: see card_plan(). */
static void refill(struct afxdp *q)
{
    uint32_t at, n = q->free_n;

    if (n == 0 || xsk_ring_prod__reserve(&q->fill, n, &at) != n)
        return;
    for (uint32_t i = 0; i < n; i++)
        *xsk_ring_prod__fill_addr(&q->fill, at + i) = q->free[i];
    xsk_ring_prod__submit(&q->fill, n);
    assert(*q->fill.producer == at + n); /* the kernel reads the entries that were written */
    q->free_n = 0;
}

/* The mode that the kernel reports, not the one that was asked for. */
static bool is_zero_copy(const struct afxdp *q)
{
    struct xdp_options o = { 0 };
    socklen_t len = sizeof o;

    return getsockopt(xsk_socket__fd(q->ring[0].socket), SOL_XDP, XDP_OPTIONS, &o, &len) == 0 &&
           (o.flags & XDP_OPTIONS_ZEROCOPY) != 0;
}

/* Provides the frames before the driver looks for them. */
static int queue_bind(struct afxdp *q, struct umem_shape shape)
{
    int rc;

    /* libxdp does not reset the position that an earlier attempt has left in this structure. */
    q->fill = (struct xsk_ring_prod){ 0 };
    q->free_n = 0;
    q->shape = shape;
    rc = umem_open(q);
    if (rc == 0) {
        refill(q);
        assert(q->free_n == 0);
        rc = sockets_open(q);
    }
    if (rc < 0)
        queue_close(q);
    return rc;
}

/* Is it worth trying another mode after this error? */
static bool queue_again(struct worker *w, struct afxdp *q, int rc, uint32_t *n, const char **limit)
{
    struct card_plan *plan = &q->port->plan;

    if (rc == -EBUSY) /* the sockets of a dead process are removed later than the process */
        return prefilter_again(w->wc.prefilter);
    /* Older kernels do not know the flag, and cannot allocate such large rings. */
    if (q->shape.small && (rc == -EINVAL || rc == -ENOMEM || rc == -ENOBUFS)) {
        w->rings->no_small = true;
        *n = umem_ring(w, false, limit);
        return *n >= UMEM_RING_MIN;
    }
    if (rc == -ENOBUFS || rc == -ENOMEM) {
        *n = q->shape.descriptors / 2;
        return *n >= UMEM_RING_MIN;
    }
    if (!plan->zero_copy)
        return false;
    prefilter_note(q->port, "no zero copy: %s refuses it: %s", q->port->card.driver, strerror(-rc));
    plan->zero_copy = false;
    plan->bind_flags = XDP_COPY;
    return true;
}

static int queue_open(struct worker *w, struct afxdp *q, uint32_t port)
{
    const struct config_xdp *x = &w->config->ingest.xdp;
    const char *limit;
    uint32_t n = umem_ring(w, !w->rings->no_small, &limit);
    int rc;

    q->verify = x->checksum != CONFIG_CHECKSUM_NEVER;
    q->unfinished = x->checksum == CONFIG_CHECKSUM_AUTO && card_leaves_checksums(&q->port->card);
    if (n < UMEM_RING_MIN)
        return -ENOBUFS;
    do {
        rc = queue_bind(q, umem_shape(&q->port->plan, n, !w->rings->no_small));
    } while (rc < 0 && queue_again(w, q, rc, &n, &limit));
    if (rc < 0)
        return rc;
    /* Frames of full size in place of small ones are usual, and need no note. */
    if (n < x->ring &&
        q->shape.descriptors != umem_shape(&q->port->plan, x->ring, false).descriptors)
        prefilter_note(q->port, "ingest.xdp.ring is %u: %s", q->shape.descriptors, limit);
    q->port->zero_copy += is_zero_copy(q);
    for (unsigned c = 0; c < WORKER_CLASSES && rc == 0; c++)
        rc = prefilter_add_socket(w->wc.prefilter, port, q->queue, c,
                                  xsk_socket__fd(q->ring[c].socket));
    if (rc < 0)
        queue_close(q);
    return rc;
}

/* Distributes the queues of an interface over the workers. */
static uint32_t queues_of(const struct worker *w, const struct prefilter_port *port)
{
    uint32_t workers = config_workers(w->config);

    return port->mode == PREFILTER_SOCKET ? 0 : (port->queues + workers - 1 - w->wc.id) / workers;
}

static void port_open(struct worker *w, uint32_t p)
{
    struct prefilter_port *port = prefilter_port(w->wc.prefilter, p);
    uint32_t n = queues_of(w, port);
    const char *limit;

    if (n > 0 && umem_ring(w, !w->rings->no_small, &limit) == 0) {
        prefilter_note(port, "no AF_XDP on any queue: %s", limit);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        struct afxdp *q = &w->rings->at[w->rings->n];
        int rc;

        *q = (struct afxdp){ .port = port, .queue = w->wc.id + i * config_workers(w->config) };
        rc = queue_open(w, q, p);
        if (rc < 0) {
            prefilter_note(port, "no AF_XDP on queue %u: %s", q->queue,
                           rc == -ENOBUFS ? "RLIMIT_MEMLOCK"
                           : rc == -EPERM ? "it asks for CAP_NET_RAW"
                           : rc == -EBUSY ? "another program has AF_XDP sockets there"
                                          : strerror(-rc));
            return;
        }
        w->rings->n++;
    }
}

int afxdp_open(struct worker *w)
{
    uint32_t ports = prefilter_ports(w->wc.prefilter), queues = 0;

    for (uint32_t p = 0; p < ports; p++)
        queues += queues_of(w, prefilter_port(w->wc.prefilter, p));
    if (queues == 0)
        return 0;
    w->rings->at = calloc(queues, sizeof *w->rings->at);
    w->rings->joined = malloc(JOINED_BYTES);
    if (!w->rings->at || !w->rings->joined)
        return -ENOMEM;
    for (uint32_t p = 0; p < ports; p++)
        port_open(w, p);
    return 0;
}

void afxdp_close(struct worker *w)
{
    for (uint32_t i = 0; i < w->rings->n; i++)
        queue_close(&w->rings->at[i]);
    w->rings->n = 0;
    free(w->rings->at);
    free(w->rings->joined);
}

/* --- taking -------------------------------------------------------------------------------------
 */

static bool ring_look(struct class_ring *r)
{
    if (r->peeked == 0)
        r->peeked = xsk_ring_cons__peek(&r->rx, PEEKED_MAX, &r->at);
    return r->peeked > 0;
}

static bool continues(const struct xdp_desc *d) { return (d->options & XDP_PKT_CONTD) != 0; }

static const uint8_t *data_of(const struct afxdp *q, const struct xdp_desc *d)
{
    return q->memory + xsk_umem__add_offset_to_addr(d->addr);
}

/* Gives back the frames of the ring's first packet. */
static void ring_done(struct afxdp *q, struct class_ring *r)
{
    /* The address of a frame, from that of the data in it. */
    uint64_t mask = q->shape.small ? XSK_UNALIGNED_BUF_ADDR_MASK : ~(uint64_t)(q->shape.stride - 1);

    assert(r->peeked >= q->parts && q->free_n + q->parts <= q->shape.frames);
    r->counted -= r->counted > 0;
    for (uint32_t i = 0; i < q->parts; i++)
        q->free[q->free_n++] = xsk_ring_cons__rx_desc(&r->rx, r->at++)->addr & mask;
    r->peeked -= q->parts;
    r->done += q->parts;
    q->next_number++;
}

/* Copies the frames of the ring's first packet into one piece. The kernel shows all of them at
 * once. When there is no room for another packet, the turn ends. */
static struct slice ring_join(struct worker *w, struct afxdp *q, struct class_ring *r)
{
    uint8_t *to = w->rings->joined + w->rings->joined_bytes;
    const struct xdp_desc *d;
    uint32_t bytes = 0, next;

    q->parts = 0;
    do {
        if (q->parts == r->peeked)
            r->peeked += xsk_ring_cons__peek(&r->rx, 1, &next);
        assert(q->parts < r->peeked);
        d = xsk_ring_cons__rx_desc(&r->rx, r->at + q->parts++);
        if (bytes + d->len > PACKET_BYTES_MAX) /* its lengths do not add up then */
            continue;
        memcpy(to + bytes, data_of(q, d), d->len);
        bytes += d->len;
    } while (continues(d));
    w->rings->joined_bytes += bytes;
    if (w->rings->joined_bytes > JOINED_BYTES - PACKET_BYTES_MAX)
        w->turn_events += TURN_EVENTS_MAX;
    return (struct slice){ to, bytes };
}

/* Another processor has written the frames, so the next ones are fetched while this one is
 * processed. */
static void fetch_ahead(const struct afxdp *q, const struct class_ring *r)
{
    const struct xdp_desc *d;
    const uint8_t *frame;

    if (r->rx.cached_prod - r->at <= FETCH_AHEAD)
        return;
    d = xsk_ring_cons__rx_desc(&r->rx, r->at + FETCH_AHEAD);
    frame = data_of(q, d);
    for (uint32_t at = 0; at < d->len && at < FETCH_BYTES; at += FETCH_LINE)
        __builtin_prefetch(frame + at);
}

/* The offset is a whole number of seconds, which changes when a time daemon starts and at a leap
 * second. A thread that was stopped between two readings has to read the clocks again. */
void afxdp_turn_begin(struct worker *w)
{
    uint64_t unix_ns, tai_ns = clock_read(CLOCK_TAI);

    if (tai_ns - w->rings->tai_offset_ns - w->now_unix_ns < NS_PER_S / 2)
        return;
    do {
        unix_ns = clock_unix_ns();
        tai_ns = clock_read(CLOCK_TAI);
    } while (clock_unix_ns() - unix_ns >= NS_PER_S / 2);
    w->rings->tai_offset_ns = tai_ns - unix_ns - (tai_ns - unix_ns) % NS_PER_S;
}

/* The Unix time of a stamp. A frame may have arrived since the turn began, but a time in the future
 * means that the stamp has wrapped, or that the clock was set back. */
static uint64_t arrival_of(const struct worker *w, uint64_t stamp)
{
    const uint64_t offset_ns = w->rings->tai_offset_ns;
    const uint64_t ns = stamp_tai_ns(stamp, w->now_unix_ns + offset_ns) - offset_ns;

    return ns < w->now_unix_ns + 100 * NS_PER_MS ? ns : MIN(ns, clock_unix_ns());
}

/* Looks at the headers of the ring's first frame. The program has already checked them. */
static bool ring_first(struct worker *w, struct afxdp *q, unsigned class, struct datagram *ret)
{
    struct class_ring *r = &q->ring[class];
    const struct xdp_desc *d = xsk_ring_cons__rx_desc(&r->rx, r->at);
    struct slice frame = { data_of(q, d), d->len };
    enum datagram_drop why = DROP_LENGTH;

    assert(frame.data + frame.bytes <= q->memory + q->shape.bytes);
    fetch_ahead(q, r);
    q->parts = 1;
    if (continues(d))
        frame = ring_join(w, q, r);
    if (packet_parse(frame.data, frame.data + frame.bytes, &q->packet) == PACKET_UDP) {
        *ret = (struct datagram){
            .bytes = { q->packet.udp + 8, q->packet.payload_bytes },
            .packet = &q->packet,
            .arrival_ns = arrival_of(w, stamp_read(frame.data)),
            .ifindex = q->port->ifindex,
        };
        if (q->verify && !checksum_ok(&q->packet, q->unfinished))
            why = DROP_CHECKSUM;
        else if (ret->bytes.bytes > w->config->ingest.udp.datagram_bytes_max)
            why = DROP_TOO_LONG;
        else
            return true;
    }
    w->ledger.ring_taken[class]++;
    w->turn_events++;
    datagram_discard(w, why,
                     &(struct datagram){
                         .bytes = frame,
                         .packet = why != DROP_LENGTH ? &q->packet : NULL,
                         .ifindex = q->port->ifindex,
                     });
    ring_done(q, r);
    return false;
}

bool afxdp_next(struct worker *w, unsigned class, struct datagram *ret)
{
    struct rings *g = w->rings;

    for (uint32_t tried = 0; tried < g->n && flood_allows(w->flood, class); tried++) {
        struct afxdp *q = &g->at[g->turn[class]];

        while (w->turn_events < TURN_EVENTS_MAX && ring_look(&q->ring[class])) {
            if (ring_first(w, q, class, ret))
                return true;
        }
        g->turn[class] = (g->turn[class] + 1) % g->n;
    }
    return false;
}

static uint64_t first_stamp(const struct afxdp *q, unsigned class)
{
    const struct class_ring *r = &q->ring[class];

    return stamp_read(data_of(q, xsk_ring_cons__rx_desc(&r->rx, r->at)));
}

/* Finds the oldest frame if none of those in sight has the next number. The kernel publishes the
 * rings one after the other, so the missing frame may be about to appear. If it does not within
 * GAP_WAIT_NS, the kernel has dropped it. The worker does not sleep meanwhile, because
 * afxdp_waiting() reports the frames in sight. */
static struct oldest oldest_after_gap(const struct worker *w, struct afxdp *q)
{
    struct oldest oldest = { .arrival_ns = UINT64_MAX };
    int gap = 0;

    for (unsigned c = 0; c < WORKER_CLASSES; c++) {
        if (q->ring[c].peeked == 0)
            continue;
        const uint64_t stamp = first_stamp(q, c), ns = arrival_of(w, stamp);
        const int ahead = stamp_ahead(stamp, q->next_number);

        if (ns < oldest.arrival_ns || (ns == oldest.arrival_ns && ahead < gap)) {
            oldest = (struct oldest){ ns, c };
            gap = ahead;
        }
    }
    if (gap > 0 && (q->gap_until_ns == 0 || q->gap_number != q->next_number)) {
        q->gap_number = q->next_number;
        q->gap_until_ns = clock_monotonic_ns() + GAP_WAIT_NS;
    }
    if (gap > 0 && w->now_ns < q->gap_until_ns && w->now_unix_ns < oldest.arrival_ns + GAP_WAIT_NS)
        return (struct oldest){ .arrival_ns = UINT64_MAX };
    q->next_number += (uint32_t)gap;
    return oldest;
}

static struct oldest oldest_of_queue(const struct worker *w, struct afxdp *q)
{
    for (unsigned c = 0; c < WORKER_CLASSES; c++) {
        if (ring_look(&q->ring[c]) && stamp_ahead(first_stamp(q, c), q->next_number) == 0)
            return (struct oldest){ arrival_of(w, first_stamp(q, c)), c };
    }
    return oldest_after_gap(w, q);
}

struct oldest afxdp_oldest(struct worker *w)
{
    struct rings *g = w->rings;

    for (uint32_t tried = 0; tried < g->n; tried++) {
        const struct oldest oldest = oldest_of_queue(w, &g->at[g->oldest_turn]);

        if (oldest.arrival_ns != UINT64_MAX)
            return oldest;
        g->oldest_turn = (g->oldest_turn + 1) % g->n;
    }
    return (struct oldest){ .arrival_ns = UINT64_MAX };
}

bool afxdp_next_oldest(struct worker *w, unsigned class, struct datagram *ret)
{
    struct rings *g = w->rings;

    assert(g->at[g->oldest_turn].ring[class].peeked > 0);
    g->turn[class] = g->oldest_turn; /* for afxdp_done() */
    return ring_first(w, &g->at[g->oldest_turn], class, ret);
}

void afxdp_done(struct worker *w, unsigned class)
{
    struct rings *g = w->rings;
    struct afxdp *q = &g->at[g->turn[class]];

    w->ledger.ring_taken[class]++;
    flood_take(w->flood, class);
    ring_done(q, &q->ring[class]);
    /* The next queue has its turn when this one's batch is done. */
    if (q->ring[class].peeked == 0)
        g->turn[class] = (g->turn[class] + 1) % g->n;
}

static bool ring_waits(struct class_ring *r)
{
    return r->peeked > 0 || xsk_cons_nb_avail(&r->rx, 1) > 0;
}

bool afxdp_waiting(const struct worker *w, unsigned class)
{
    for (uint32_t i = 0; i < w->rings->n; i++) {
        if (ring_waits(&w->rings->at[i].ring[class]))
            return flood_allows(w->flood, class);
    }
    return false;
}

/* Decides when to look again at a ring from which this turn has taken datagrams. */
static void moderate(struct worker *w, struct class_ring *r, unsigned class)
{
    if (w->now_ns < r->took_ns + BUSY_NS)
        r->look_ns = w->now_ns + LOOK_AGAIN_NS;
    r->took_ns = w->now_ns;
    if (class == 0)
        return;
    moderation_count(&r->pace, r->done, w->now_ns);
    r->rests_until_ns = moderation_begin_rest(w->moderation, &r->pace, r->rx.size, w->now_ns);
}

/* No datagram of this turn is in use any more. */
void afxdp_turn_end(struct worker *w)
{
    for (uint32_t i = 0; i < w->rings->n; i++) {
        struct afxdp *q = &w->rings->at[i];

        refill(q);
        for (unsigned c = 0; c < WORKER_CLASSES; c++) {
            meter_turn(&q->ring[c].taken, w->now_ns);
            q->ring[c].taken.count += q->ring[c].done;
            if (q->ring[c].done > 0) {
                xsk_ring_cons__release(&q->ring[c].rx, q->ring[c].done);
                moderate(w, &q->ring[c], c);
            }
            q->ring[c].done = 0;
        }
    }
    w->rings->joined_bytes = 0;
}

/* --- sleeping -----------------------------------------------------------------------------------
 */

static void arm_timer(struct worker *w, uint32_t queue)
{
    if (w->rings->at[queue].timer)
        return;
    netio_timer(w->io, queue, LOOK_AGAIN_NS);
    w->rings->at[queue].timer = true;
}

/* Before the worker sleeps: starts a poll on every empty ring that has none, or a timer. The kernel
 * checks the ring when the poll starts, so no datagram is missed. A ring with datagrams gets no
 * poll, because that would return at once, again and again. Those datagrams wait for a block, and
 * the cluster wakes the worker for that. */
uint64_t afxdp_arm(struct worker *w)
{
    uint64_t wake_ns = UINT64_MAX;

    for (uint32_t i = 0; i < w->rings->n * WORKER_CLASSES; i++) {
        struct class_ring *r = &w->rings->at[i / WORKER_CLASSES].ring[i % WORKER_CLASSES];

        if (r->armed || r->broken || ring_waits(r))
            continue;
        if (w->now_ns < r->rests_until_ns) {
            wake_ns = MIN(wake_ns, r->rests_until_ns);
            continue;
        }
        if (w->now_ns < r->look_ns) {
            arm_timer(w, i / WORKER_CLASSES);
            continue;
        }
        netio_poll(w->io, i, xsk_socket__fd(r->socket));
        r->armed = true;
    }
    return wake_ns;
}

void afxdp_on_timer(struct worker *w, uint32_t queue) { w->rings->at[queue].timer = false; }

void afxdp_on_poll(struct worker *w, uint32_t index, int res)
{
    struct class_ring *r = &w->rings->at[index / WORKER_CLASSES].ring[index % WORKER_CLASSES];

    r->armed = false;
    if (res < 0) {
        r->rests_until_ns = w->now_ns + POLL_AGAIN_NS;
        return;
    }
    /* The interface is gone: no frame will ever arrive, and every poll would return at once. */
    if ((res & (POLLERR | POLLHUP | POLLNVAL)) != 0)
        r->broken = true;
}

/* --- counting -----------------------------------------------------------------------------------
 */

static void count_drops(struct worker *w, enum datagram_drop reason, uint64_t *seen, uint64_t now)
{
    w->ledger.datagrams_seen += now - *seen;
    w->ledger.datagram_drop[reason] += now - *seen;
    *seen = now;
}

static uint32_t descriptors_waiting(const struct class_ring *r)
{
    return __atomic_load_n(r->rx.producer, __ATOMIC_ACQUIRE) - *r->rx.consumer - r->done;
}

/* Looks at each descriptor once, however often a backlog is counted. */
uint64_t afxdp_count_waiting(const struct worker *w, unsigned class)
{
    uint64_t n = 0;

    for (uint32_t q = 0; q < w->rings->n; q++) {
        struct class_ring *r = &w->rings->at[q].ring[class];
        const uint32_t first = *r->rx.consumer + r->done, end = first + descriptors_waiting(r);

        if (r->counted == 0)
            r->counted_to = first;
        for (; r->counted_to != end; r->counted_to++)
            r->counted += !continues(xsk_ring_cons__rx_desc(&r->rx, r->counted_to));
        n += r->counted;
    }
    return n;
}

void afxdp_count_drops(struct worker *w)
{
    for (uint32_t i = 0; i < w->rings->n; i++) {
        for (unsigned c = 0; c < WORKER_CLASSES; c++) {
            struct class_ring *r = &w->rings->at[i].ring[c];
            struct xdp_statistics s = { 0 };
            socklen_t len = sizeof s;

            if (getsockopt(xsk_socket__fd(r->socket), SOL_XDP, XDP_STATISTICS, &s, &len) == 0) {
                count_drops(w, DROP_RING_FULL_0 + c, &r->full_seen, s.rx_ring_full);
                count_drops(w, DROP_FILL_EMPTY, &r->dropped_seen, s.rx_dropped);
            }
        }
    }
}

uint32_t afxdp_lasts_ms(const struct worker *w)
{
    uint32_t least = METER_FOREVER;

    for (uint32_t i = 0; i < w->rings->n * WORKER_CLASSES; i++) {
        const struct class_ring *r = &w->rings->at[i / WORKER_CLASSES].ring[i % WORKER_CLASSES];
        uint32_t ms = meter_lasts_ms(&r->taken, w->now_ns, r->rx.size - descriptors_waiting(r));

        least = ms < least ? ms : least;
    }
    return least;
}

bool afxdp_may_delay(const struct worker *w, unsigned class)
{
    for (uint32_t i = 0; i < w->rings->n; i++) {
        const struct class_ring *r = &w->rings->at[i].ring[class];
        const uint32_t n = descriptors_waiting(r);

        if (n > 0 && (n >= r->rx.size / FLOOD_QUEUE_PARTS ||
                      meter_lasts_ms(&r->taken, w->now_ns, n) >= FLOOD_DELAY_MS))
            return false;
    }
    return true;
}

/* Drops the datagrams that are left when the worker stops taking them. No new ones arrive:
 * prefilter_stop(). */
void afxdp_stop(struct worker *w)
{
    struct datagram d;

    for (unsigned c = 0; c < WORKER_CLASSES; c++) {
        /* Dropped frames count as events of the turn. Without a reset, many of them would end
         * it. */
        while (afxdp_waiting(w, c)) {
            w->turn_events = w->rings->joined_bytes = 0;
            if (!afxdp_next(w, c, &d))
                continue;
            datagram_discard(w, DROP_STOPPING, &d);
            afxdp_done(w, c);
        }
    }
}
