/*
 * marks.c - a bit for each of the latest applied records, which is set if it has no events.
 */
#include "store/state/marks.h"

#include <stdatomic.h>

#define MARKS (1u << 18)

static _Atomic uint64_t bits[MARKS / 64];
static _Atomic uint64_t first, applied; /* the records between them were applied without a break */

void marks_applied(const struct log_record *r)
{
    _Atomic uint64_t *word = &bits[r->index % MARKS / 64];
    const uint64_t bit = 1ull << r->index % 64, old = atomic_load(word);

    if (r->index != atomic_load(&applied) + 1)
        atomic_store(&first, r->index);
    atomic_store_explicit(word, r->type != LOG_EVENTS ? old | bit : old & ~bit,
                          memory_order_release);
    atomic_store_explicit(&applied, r->index, memory_order_release);
}

uint64_t marks_next(uint64_t after, uint64_t last)
{
    const uint64_t known = atomic_load(&applied), from = atomic_load(&first);
    uint64_t i = after + 1;

    while (i >= from && i < last && i <= known &&
           (atomic_load(&bits[i % MARKS / 64]) >> i % 64 & 1) == 0)
        i++;
    /* The bits may have been used again meanwhile. */
    return atomic_load(&first) == from && atomic_load(&applied) < after + MARKS ? i : after + 1;
}
