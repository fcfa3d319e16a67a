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

#define MEMORY_KEYS 8u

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

static inline bool memory_plan_fits(const struct memory_plan *p)
{
    return p->least_bytes <= p->budget.limit_bytes;
}

#endif
