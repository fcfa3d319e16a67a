/*
 * umem_size.c - decides how many frames a queue gets, and how large they are.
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
 * Limits:  large rings take at most one part in CARD_MEMORY_PARTS of the node's memory, and no
 *          rings take more than half of it.
 */
#include "ingest/udp/umem_size.h"

#include <sys/param.h>

#include "ingest/core/core.h"

#define SMALL_CHUNK_BYTES 2048u
#define SMALL_PER_FULL    16u /* so many small frames are replaced by one of full size */

/* Besides the frames: the entries of a frame in the rings and in our free list, and the kernel's
 * records of chunks and pages, which take less than one part in RECORD_PARTS. */
#define FRAME_ENTRY_BYTES 40u
#define RECORD_PARTS      16u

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

struct umem_total umem_total(const struct umem_cards *cards, uint32_t ring, bool small)
{
    struct umem_total total = { 0 };

    for (const struct umem_card *c = cards->at; ring > 0 && c < cards->at + cards->n; c++) {
        const struct umem_shape s = umem_shape(&c->plan, ring, small);

        total.locked_bytes += (uint64_t)c->queues * s.bytes;
        total.bytes +=
            c->queues * (s.bytes + s.bytes / RECORD_PARTS + (uint64_t)s.frames * FRAME_ENTRY_BYTES);
    }
    return total;
}

uint32_t umem_smaller(uint32_t ring)
{
    /* The largest rings of full-size frames take more memory than the next ones of small frames. */
    return ring / 2 == CARD_FULL_RING_MAX ? CARD_FULL_RING_USUAL : ring / 2;
}

uint32_t umem_fit(const struct umem_cards *cards, uint32_t ring, bool small, uint64_t memory_bytes,
                  const char **ret_limit)
{
    const uint64_t share = MAX(memory_bytes / CARD_MEMORY_PARTS,
                               umem_total(cards, CARD_FULL_RING_USUAL, small).locked_bytes);

    while (ring > CARD_FULL_RING_MAX && umem_total(cards, ring, small).locked_bytes > share) {
        *ret_limit = "more would take over an eighth of the memory";
        ring = umem_smaller(ring);
    }
    while (umem_total(cards, ring, small).bytes > memory_bytes / 2) {
        *ret_limit = "the rings may take half of the memory: raise its limit, or use fewer queues "
                     "(ethtool -L)";
        ring = ring > UMEM_RING_USEFUL ? umem_smaller(ring) : 0;
    }
    return ring;
}
