/* SPDX-License-Identifier: BSD-2-Clause OR GPL-2.0 */
/*
 * stamp.h - the time and the order in which a frame arrived, which the program writes over the
 * source MAC address of each frame that goes to a ring. Compiled for the kernel and for the daemon.
 *
 *   47                              12 11                             0
 *   | CLOCK_TAI, in units of 256 ns   | number in its queue of the card |
 *
 * Both parts wrap: the time after 4.9 hours, and the number after 4,096 frames. CLOCK_TAI differs
 * from Unix time by whole seconds, in every time namespace, so the conversion adds no error. XDP's
 * metadata is no alternative: not all drivers have it, and umem.c leaves no room for it.
 */
#ifndef SLUICE_BPF_STAMP_H
#define SLUICE_BPF_STAMP_H

#include "packet.h"

#define STAMP_OFFSET      6 /* in the frame */
#define STAMP_BYTES       6
#define STAMP_NUMBER_BITS 12
#define STAMP_NUMBERS     (1u << STAMP_NUMBER_BITS)
#define STAMP_UNIT_BITS   8
#define STAMP_PERIOD_NS   (1ull << (8 * STAMP_BYTES - STAMP_NUMBER_BITS + STAMP_UNIT_BITS))

/* The number of a queue's next frame. It fills a cache line, because each queue has its own CPU. */
struct stamp_counter {
    __u32 next;
    __u32 padding[15];
};

static __always_inline __u64 stamp_make(__u64 tai_ns, __u32 number)
{
    return tai_ns >> STAMP_UNIT_BITS << STAMP_NUMBER_BITS | number % STAMP_NUMBERS;
}

static __always_inline __u64 stamp_read(const __u8 *frame)
{
    return LOAD_RAW(__u64, frame + STAMP_OFFSET - 2) >> 16;
}

/* By how much the stamp's number is ahead of `number`; negative if it is behind. */
static __always_inline int stamp_ahead(__u64 stamp, __u32 number)
{
    return (int)((stamp - number + STAMP_NUMBERS / 2) % STAMP_NUMBERS) - (int)STAMP_NUMBERS / 2;
}

/* Of all the times that the stamp can mean, returns the one nearest to `near_tai_ns`. */
static __always_inline __u64 stamp_tai_ns(__u64 stamp, __u64 near_tai_ns)
{
    const __u64 from_ns = near_tai_ns - STAMP_PERIOD_NS / 2;

    return from_ns + ((stamp >> STAMP_NUMBER_BITS << STAMP_UNIT_BITS) - from_ns) % STAMP_PERIOD_NS;
}

#endif
