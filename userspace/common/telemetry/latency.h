/*
 * latency.h - how long things took: a histogram with fixed bounds, and the sum.
 *
 * Thread:  one owner; others get a copy.
 */
#ifndef SLUICE_TELEMETRY_LATENCY_H
#define SLUICE_TELEMETRY_LATENCY_H

#include <stdint.h>

#include "base/clock.h"

#define LATENCY_BOUNDS 16u

/* Each is the longest time that counts in its place. */
static const uint64_t latency_bound_ns[LATENCY_BOUNDS] = {
    100 * NS_PER_US,  250 * NS_PER_US,  500 * NS_PER_US, 1 * NS_PER_MS,
    2500 * NS_PER_US, 5 * NS_PER_MS,    10 * NS_PER_MS,  25 * NS_PER_MS,
    50 * NS_PER_MS,   100 * NS_PER_MS,  250 * NS_PER_MS, 500 * NS_PER_MS,
    1 * NS_PER_S,     2500 * NS_PER_MS, 5 * NS_PER_S,    10 * NS_PER_S,
};

struct latency {
    uint64_t n[LATENCY_BOUNDS + 1]; /* the last place has no bound */
    uint64_t sum_ns;
};

/* Counts n things that took ns each. */
static inline void latency_count(struct latency *l, uint64_t ns, uint64_t n)
{
    unsigned at = 0;

    while (at < LATENCY_BOUNDS && ns > latency_bound_ns[at])
        at++;
    l->n[at] += n;
    l->sum_ns += n * ns;
}

/* The bound below which so many percent of n[] lie. UINT64_MAX: they are above the last one. */
static inline uint64_t latency_percentile_ns(const uint64_t n[LATENCY_BOUNDS + 1], unsigned percent)
{
    uint64_t all = 0, seen = 0;

    for (unsigned i = 0; i <= LATENCY_BOUNDS; i++)
        all += n[i];
    for (unsigned i = 0; i < LATENCY_BOUNDS; i++) {
        seen += n[i];
        if (100 * seen >= percent * all)
            return latency_bound_ns[i];
    }
    return UINT64_MAX;
}

#endif
