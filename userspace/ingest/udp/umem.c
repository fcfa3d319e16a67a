/*
 * umem.c - decides how many frames a queue gets, and how large they are.
 *
 * The kernel wants chunks of 2 KiB at the least, and most datagrams fill a tenth of that. But in
 * its unaligned mode chunks may overlap, and when it copies a packet, it writes only after a
 * chunk's headroom. So large rings have chunks that are nearly all headroom, one every
 * CARD_SMALL_FRAME_BYTES:
 *
 *   | headroom                 | frame 0 |
 *             | headroom                 | frame 1 |
 *
 * A longer packet continues in further frames (XDP_USE_SG, Linux 6.6). Where that is not possible,
 * such a ring has fewer frames of full size.
 *
 * Thread:  any.
 * Limits:  all queues together leave some lockable memory (RLIMIT_MEMLOCK) for io_uring. Large
 *          rings take at most one part in CARD_MEMORY_PARTS of the node's memory.
 */
#include "ingest/udp/umem.h"

#include <linux/capability.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "ingest/xdp/prefilter.h"

#define SMALL_CHUNK_BYTES 2048u
#define SMALL_PER_FULL    16u /* so many small frames are replaced by one of full size */

/* The memory that io_uring still has to lock after AF_XDP: for the log's ring, and for a
 * worker's. */
#define LOCKED_BYTES_LOG    (512u * 1024u)
#define LOCKED_BYTES_WORKER (128u * 1024u)

static uint32_t at_most(uint32_t a, uint32_t b) { return a < b ? a : b; }

struct umem_shape umem_shape(const struct card_plan *plan, uint32_t ring, bool small)
{
    struct umem_shape s = { .descriptors = ring, .stride = plan->frame_bytes };

    s.small = ring > CARD_FULL_RING_MAX && small && !plan->zero_copy;
    s.chunk_bytes = s.small ? SMALL_CHUNK_BYTES : s.stride;
    if (s.small) {
        s.stride = CARD_SMALL_FRAME_BYTES;
        s.headroom = s.chunk_bytes - CARD_FRAME_HEADROOM - s.stride;
    } else if (ring > CARD_FULL_RING_MAX) {
        s.descriptors /= SMALL_PER_FULL;
    }
    /* Enough for full rings, for a worker's turn, and for the driver. With zero copy, the driver
     * holds a queue of them, and if it gets none, all reception there stops, also the host's. */
    s.frames = WORKER_CLASSES * s.descriptors +
               at_most(TURN_EVENTS_MAX, WORKER_CLASSES * s.descriptors) +
               (plan->zero_copy ? plan->held : at_most(plan->held, s.descriptors));
    s.bytes = ((size_t)(s.frames - 1) * s.stride + s.chunk_bytes + 4095) & ~(size_t)4095;
    return s;
}

/* The bytes that all queues together may lock. */
static uint64_t lock_budget(const struct worker *w)
{
    struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
    uint64_t others = LOCKED_BYTES_LOG + config_workers(w->config) * LOCKED_BYTES_WORKER;
    struct __user_cap_data_struct data[2] = { 0 };
    struct rlimit limit;

    if ((syscall(SYS_capget, &header, data) == 0 &&
         (data[0].effective & 1u << CAP_IPC_LOCK) != 0) ||
        getrlimit(RLIMIT_MEMLOCK, &limit) < 0)
        return UINT64_MAX;
    return limit.rlim_cur > others ? limit.rlim_cur - others : 0;
}

/* The bytes for the frames of all queues. */
static uint64_t locked_bytes(const struct worker *w, uint32_t ring, bool small)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < prefilter_ports(w->wc.prefilter); i++) {
        const struct prefilter_port *port = prefilter_port(w->wc.prefilter, i);

        if (port->mode != PREFILTER_SOCKET)
            bytes += (uint64_t)umem_shape(&port->plan, ring, small).bytes * port->queues;
    }
    return bytes;
}

uint32_t umem_ring(const struct worker *w, bool small, const char **ret_limit)
{
    uint64_t share = w->wc.memory_bytes > 0 ? w->wc.memory_bytes / CARD_MEMORY_PARTS : UINT64_MAX;
    uint64_t budget = lock_budget(w);
    uint32_t n = w->config->ingest.xdp.ring;

    share = MAX(share, locked_bytes(w, CARD_FULL_RING_USUAL, small));
    *ret_limit = "RLIMIT_MEMLOCK";
    while (n > CARD_FULL_RING_MAX && locked_bytes(w, n, small) > share) {
        *ret_limit = "more would take over an eighth of the memory";
        n = n / 2 > CARD_FULL_RING_MAX ? n / 2 : CARD_FULL_RING_USUAL;
    }
    for (; n >= UMEM_RING_MIN && locked_bytes(w, n, small) > budget; n /= 2)
        *ret_limit = "RLIMIT_MEMLOCK";
    return n >= UMEM_RING_MIN ? n : 0;
}
