/*
 * memory_plan.h - lowers the memory keys of a configuration until the node fits into its limit
 * (docs/design/memory.md).
 *
 * Thread:  any.
 */
#ifndef SLUICE_DOCTOR_MEMORY_PLAN_H
#define SLUICE_DOCTOR_MEMORY_PLAN_H

#include "base/job/budget.h"
#include "config/config.h"

#define MEMORY_KEYS 9u

struct memory_plan {
    struct budget_config budget; /* without `measure` */
    uint64_t least_bytes;        /* the limit that the lowered keys and the largest job need */
    unsigned lowered_n;
    struct lowered_key {
        const char *key;
        uint64_t configured, effective;
    } lowered[MEMORY_KEYS];
};

/* Changes only numbers in *c, so a shallow copy can be planned. */
void memory_plan(struct config *c, uint64_t limit, struct memory_plan *ret);
/* Returns about the lowest limit for which a plan fits. */
uint64_t memory_plan_lowest_limit(const struct config *c);
/* Does a running node still fit if its limit changes to `limit`? It does not if a restart would
 * make it smaller. `c` has the keys that `p` has lowered. */
bool memory_plan_holds(const struct memory_plan *p, const struct config *c, uint64_t limit);

/* Returns a limit that the plan would fit. The margin is for caches that grow with the limit. */
static inline uint64_t memory_plan_advice(const struct memory_plan *p)
{
    return p->least_bytes + p->least_bytes / 32;
}

static inline bool memory_plan_fits(const struct memory_plan *p)
{
    return p->least_bytes <= p->budget.limit_bytes;
}

#endif
