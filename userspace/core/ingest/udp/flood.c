/*
 * flood.c - decides when the lowest class is held back, and to which rate.
 *
 * The log has one order, so a receipt waits for everything that was taken before it. A node that
 * runs at its limit cannot answer quickly. But a class must not lose what the node could store. So
 * it is held back only while all of these are true:
 *
 *   - it has lost datagrams for two steps in a row, although the log went on
 *   - it sends more than this worker has ever taken of it
 *   - the highest class has events, and somebody waits for receipts
 *
 * A class that is held back keeps a small window of bytes in progress, so it gets what the log can
 * store without a queue. Slow commits would starve such a window, so the class also has a rate.
 *
 * The node may have become faster meanwhile. So the verdict ends after some time, and the class has
 * one step to show it. That time grows with the age of the flood.
 *
 * Before that, a worker keeps about 128 KiB of each lower class in progress, and takes more only
 * from a queue that holds 50 ms of datagrams, or is an eighth full. A class that is held back has
 * 24 KiB, until half a second after the flood.
 *
 * Thread:  the worker's.
 */
#include "ingest/udp/flood.h"

#define MARGIN         1.1 /* a steady rate differs less from step to step */
#define PORTION_NS     (250 * NS_PER_US)
#define VERDICT_TIMES  8u
#define VERDICT_NS_MAX (60 * NS_PER_S)

/* Does a pause of the disk or the worker explain the losses of a step? Half of the best rate is a
 * sign of that only before the first verdict, because the background work that a flood causes can
 * slow the node as much. */
static bool has_paused(const struct flood *f, double taken_per_ns)
{
    return taken_per_ns == 0 || (f->until_ns == 0 && taken_per_ns < f->best_per_ns / 2);
}

void flood_step(struct flood *f, const struct flood_counts *now, uint32_t percent)
{
    const struct flood_counts was = f->before;
    double ns = (double)(now->ns - was.ns), taken = (double)(now->taken - was.taken) / ns;
    double lost = (double)(now->lost - was.lost) / ns;
    bool held = f->interval_ns != 0;

    f->urgent = now->urgent > was.urgent && now->receipts > was.receipts && percent < 100;
    f->before = *now;
    f->best_per_ns = taken > f->best_per_ns ? taken : f->best_per_ns;
    if (lost == 0 || taken + lost <= f->best_per_ns * MARGIN) {
        f->began_ns = f->until_ns = 0;
    } else if (!held && has_paused(f, taken)) {
        f->began_ns = f->until_ns = 0;
    } else if (f->began_ns == 0) {
        f->began_ns = was.ns;
    } else if (!held) {
        uint64_t lasts_ns = (now->ns - f->began_ns) * VERDICT_TIMES;

        f->until_ns = now->ns + (lasts_ns < VERDICT_NS_MAX ? lasts_ns : VERDICT_NS_MAX);
    }
    f->interval_ns =
        now->ns < f->until_ns && f->urgent ? (uint64_t)(100 / (f->best_per_ns * percent)) + 1 : 0;
}

/* Small portions, which do not add up: a receipt waits for one at most. */
void flood_turn(struct flood *f, uint64_t now_ns)
{
    uint64_t datagrams;

    if (f->interval_ns == 0 || now_ns < f->next_ns)
        return;
    datagrams = PORTION_NS / f->interval_ns + 1;
    f->allowed = f->taken + datagrams;
    f->next_ns = now_ns + datagrams * f->interval_ns;
}
