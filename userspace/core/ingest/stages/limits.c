/*
 * limits.c - see limits.h.
 */
#include "ingest/stages/limits.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <xxhash.h>

#include "base/alloc.h"

#define WAYS 4u

struct source_entry {
    uint64_t key; /* a keyed hash of source and kind; 0: free */
    __u64 tat_ns;
};

int limits_open(struct limits *l, struct policy_cells *cells, size_t sources)
{
    assert(sources >= WAYS && (sources & (sources - 1)) == 0);
    memset(l, 0, sizeof *l);
    /* A secret key, so that nobody can find sources that share a set. */
    if (getrandom(&l->seed, sizeof l->seed, 0) != (ssize_t)sizeof l->seed)
        return -EIO;
    l->cells = cells;
    if (cells == NULL) {
        l->cells = alloc_map(sizeof *l->cells, 0);
        l->cells_mapped = l->cells != NULL;
    }
    l->sources = sources;
    l->source = alloc_map(sources * sizeof *l->source, 0);
    return l->cells && l->source ? 0 : -ENOMEM;
}

void limits_close(struct limits *l)
{
    if (l->cells_mapped)
        alloc_unmap(l->cells, sizeof *l->cells);
    alloc_unmap(l->source, l->sources * sizeof *l->source);
    memset(l, 0, sizeof *l);
}

/* Returns the entry of this key, or the one to replace: a free one, or the one that ends first. */
static struct source_entry *entry_of(struct source_entry *set, uint64_t key)
{
    struct source_entry *oldest = &set[0];
    uint64_t oldest_ns = UINT64_MAX;

    for (unsigned i = 0; i < WAYS; i++) {
        uint64_t there = __atomic_load_n(&set[i].key, __ATOMIC_RELAXED);
        uint64_t tat_ns = there ? __atomic_load_n(&set[i].tat_ns, __ATOMIC_RELAXED) : 0;

        if (there == key)
            return &set[i];
        if (tat_ns < oldest_ns) {
            oldest_ns = tat_ns;
            oldest = &set[i];
        }
    }
    return oldest;
}

/* Gives the entry to this key. Returns false if another source was faster. The usage of the old key
 * is removed, but not that of a thread with the same new key. */
static bool entry_claim(struct source_entry *e, uint64_t key, uint64_t now_ns)
{
    uint64_t tat_ns = __atomic_load_n(&e->tat_ns, __ATOMIC_RELAXED);
    uint64_t there = __atomic_load_n(&e->key, __ATOMIC_RELAXED);

    if (there == key)
        return true;
    if (!__atomic_compare_exchange_n(&e->key, &there, key, false, __ATOMIC_RELAXED,
                                     __ATOMIC_RELAXED))
        return there == key;
    if (tat_ns > now_ns)
        (void)__sync_bool_compare_and_swap(&e->tat_ns, tat_ns, now_ns);
    return true;
}

bool limits_take(struct limits *l, const struct in6_addr *ip, enum bucket_kind kind,
                 uint64_t now_ns, uint64_t interval_ns, uint64_t burst_ns)
{
    uint64_t key = XXH3_64bits_withSeed(ip, sizeof *ip, l->seed + kind) | 1;
    struct source_entry *e = entry_of(&l->source[(key >> 8) & (l->sources - WAYS)], key);

    return !entry_claim(e, key, now_ns) || rate_take(&e->tat_ns, now_ns, interval_ns, burst_ns);
}

bool limits_type_has_room(const struct policy_type *t, struct policy_cell *cell, uint64_t now_ns)
{
    assert(t->action == POLICY_RATE && t->burst_ns >= t->interval_ns);
    if (policy_is_overdrawn(t, cell, now_ns))
        return false;
    /* Takes nothing, from a burst that is one event smaller. */
    return rate_take(&cell->tat_ns, now_ns, 0, t->burst_ns - t->interval_ns);
}

void limits_type_charge(const struct policy_type *t, struct policy_cell *cell, uint64_t now_ns)
{
    assert(t->action == POLICY_RATE);
    if (!policy_is_overdrawn(t, cell, now_ns)) {
        if (rate_take(&cell->tat_ns, now_ns, t->interval_ns, t->burst_ns))
            return;
    }
    const uint64_t tat_ns = __sync_add_and_fetch(&cell->tat_ns, t->interval_ns);

    __atomic_store_n(&cell->overdrawn_interval_ns, t->interval_ns, __ATOMIC_RELAXED);
    __atomic_store_n(&cell->overdrawn_until_ns, tat_ns > t->burst_ns ? tat_ns - t->burst_ns : 0,
                     __ATOMIC_RELAXED);
}
