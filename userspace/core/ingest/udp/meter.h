/*
 * meter.h - the present rate of a counter, and how long some room lasts at that rate.
 *
 * The rate is that of the last half second to second, however often somebody asks.
 *
 * Thread:  one.
 */
#ifndef SLUICE_INGEST_UDP_METER_H
#define SLUICE_INGEST_UDP_METER_H

#include <stdint.h>

#include "base/clock.h"

#define METER_STEP_NS (500 * NS_PER_MS)
#define METER_FOREVER UINT32_MAX

struct meter_mark {
    uint64_t ns, count;
};

struct meter {
    uint64_t count; /* the owner adds to it */
    struct meter_mark older, newer;
};

/* To be called in every turn. */
static inline void meter_turn(struct meter *m, uint64_t now_ns)
{
    if (now_ns - m->newer.ns < METER_STEP_NS)
        return;
    m->older = m->newer;
    m->newer = (struct meter_mark){ now_ns, m->count };
    if (now_ns - m->older.ns > 2 * METER_STEP_NS) /* the time without turns says nothing */
        m->older = m->newer;
}

/* The milliseconds in which the counter grows by `room`, or METER_FOREVER if it stands still. */
static inline uint32_t meter_lasts_ms(const struct meter *m, uint64_t now_ns, uint64_t room)
{
    double ms;

    if (m->count == m->older.count)
        return METER_FOREVER;
    ms = (double)room * (double)(now_ns - m->older.ns) / (double)(m->count - m->older.count) / 1e6;
    return ms < METER_FOREVER ? (uint32_t)ms : METER_FOREVER - 1;
}

#endif
