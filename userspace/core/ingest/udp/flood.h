/*
 * flood.h - keeps a flood of the lowest class from slowing the receipts of the highest.
 */
#ifndef SLUICE_INGEST_UDP_FLOOD_H
#define SLUICE_INGEST_UDP_FLOOD_H

#include <stdint.h>

#include "base/clock.h"

#define FLOOD_STEP_NS (500 * NS_PER_MS)
#define FLOOD_CLASS   3u

/* While the highest class waits for receipts, each other one has so many bytes in blocks. The rest
 * waits in its queue, but no longer than so, and in only one such part of it. */
#define FLOOD_AHEAD_BYTES (128u << 10)
#define FLOOD_DELAY_MS    50u
#define FLOOD_QUEUE_PARTS 8u

/* A class that is held back may exceed its rate while it has fewer bytes in blocks than this. */
#define FLOOD_WINDOW_BYTES (24u << 10)

/* Totals of a worker. */
struct flood_counts {
    uint64_t ns;
    uint64_t taken, lost;      /* datagrams of the lowest class */
    uint64_t urgent, receipts; /* events of the highest class; receipts of any */
};

struct flood {
    uint64_t taken; /* so far */
    struct flood_counts before;
    bool urgent;                 /* the highest class waited for receipts in the last step */
    double best_per_ns;          /* the highest rate at which the class was ever taken */
    uint64_t began_ns, until_ns; /* of the losses, and of the verdict that they are a flood */
    uint64_t interval_ns;        /* for each datagram; 0: the class is not held back */
    uint64_t allowed, next_ns;   /* `taken` may grow so far until then */
    bool has_window; /* the class is below FLOOD_WINDOW_BYTES; receive.c keeps this current */
};

static inline bool flood_is_due(const struct flood *f, uint64_t now_ns)
{
    return now_ns >= f->before.ns + FLOOD_STEP_NS;
}

/* To be called when it is due. `percent` is pipeline.flood_percent. */
void flood_step(struct flood *f, const struct flood_counts *now, uint32_t percent);

/* To be called at the beginning of a turn. */
void flood_turn(struct flood *f, uint64_t now_ns);

/* May a datagram of this class be taken now? */
static inline bool flood_allows(const struct flood *f, unsigned class)
{
    return class != FLOOD_CLASS || f->interval_ns == 0 || f->has_window || f->taken < f->allowed;
}

static inline void flood_take(struct flood *f, unsigned class) { f->taken += class == FLOOD_CLASS; }

#endif
