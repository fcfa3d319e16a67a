/*
 * missing.h - the sorted array of gaps in struct cluster_gaps, and the list of closed ones.
 *
 * Thread:  one at a time.
 */
#ifndef SLUICE_STORE_GAPS_MISSING_H
#define SLUICE_STORE_GAPS_MISSING_H

#include "store/gaps/gaps.h"

/* The first gap of the run that ends at this number or above, or the place for one. */
uint32_t missing_find(const struct cluster_gaps *g, uint64_t run_id, uint64_t number);

/* Is there a gap of the run at this place, which begins at that number or below? */
static inline bool missing_is_at(const struct cluster_gaps *g, uint32_t at, uint64_t run_id,
                                 uint64_t last)
{
    return at < g->n && g->gap[at].run_id == run_id && g->gap[at].first <= last;
}

/* Has the run a gap with one of these numbers? */
static inline bool missing_has(const struct cluster_gaps *g, uint64_t run_id, uint64_t first,
                               uint64_t last)
{
    return missing_is_at(g, missing_find(g, run_id, first), run_id, last);
}

/* Adds a gap that overlaps no other one. */
void missing_add(struct cluster_gaps *g, const sluice_v1_Gap *gap);

/* Takes the range out of the run's gaps. Returns how many batches were missing in it. */
uint64_t missing_fill(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                      const struct block_range *range, uint64_t now_ns);

/* GAPS_OPEN and GAPS_ACCEPT, for one run. */
void missing_open(struct cluster_gaps *g, uint64_t run_id, const struct block_range *range);
void missing_accept(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                    const struct block_range *range, const char *actor, uint64_t now_ns);
/* Marks the accepted gaps of the range as false. They need no run. */
void missing_dismiss(struct cluster_gaps *g, const struct block_range *range, const char *actor,
                     uint64_t now_ns);

#endif
