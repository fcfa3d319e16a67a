/*
 * runs.h - the sorted array of runs in struct cluster_gaps.
 */
#ifndef SLUICE_STORE_GAPS_RUNS_H
#define SLUICE_STORE_GAPS_RUNS_H

#include <string.h>

#include "base/clock.h"
#include "store/gaps/gaps.h"
#include "store/gaps/missing.h"

#define RUNS_ACTIVE_NS (600 * NS_PER_S)
#define RUNS_BRIEF_NS  NS_PER_S

/* The runs of one producer, oldest first. */
struct runs {
    uint32_t from, end;
};

static inline bool runs_is_brief(const sluice_v1_ProducerRun *run, uint64_t heard_ns)
{
    return heard_ns < run->began_ns + RUNS_BRIEF_NS;
}

/* The place of the first run with this name, or for one. A stream comes before a producer. */
static inline uint32_t runs_find(const struct cluster_gaps *g, const char *name)
{
    uint32_t from = 0, end = g->runs;

    while (from < end) {
        const uint32_t at = (from + end) / 2;

        if (strcmp(g->run[at].producer, name) < 0)
            from = at + 1;
        else
            end = at;
    }
    return from;
}

static inline bool runs_is_stream(const struct cluster_gaps *g, uint32_t at, const char *name)
{
    return at < g->runs && g->run[at].unit != GAPS_BATCHES &&
           strcmp(g->run[at].producer, name) == 0;
}

static inline bool runs_is_channel(const char *stream, const char *ending)
{
    return strcmp(strrchr(stream, '/') ?: "", ending) == 0;
}

static inline bool runs_has_no_books(const char *stream)
{
    return runs_is_channel(stream, "/trades") || runs_is_channel(stream, "/quotes");
}

/* A producer's run without gaps gives way in a full table. If it was still active, its next gap is
 * missed. */
static inline bool runs_is_in_use(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                                  uint64_t now_ns)
{
    return run->heard_ns + RUNS_ACTIVE_NS > now_ns || missing_has(g, run->id, 0, UINT64_MAX);
}

static inline void runs_insert(struct cluster_gaps *g, uint32_t at,
                               const sluice_v1_ProducerRun *run)
{
    assert(g->runs < CLUSTER_ALL_RUNS_MAX);
    memmove(&g->run[at + 1], &g->run[at], (g->runs++ - at) * sizeof *run);
    g->run[at] = *run;
    g->counts.streams += run->unit != GAPS_BATCHES;
}

static inline void runs_remove(struct cluster_gaps *g, uint32_t at)
{
    g->counts.streams -= g->run[at].unit != GAPS_BATCHES;
    memmove(&g->run[at], &g->run[at + 1], (--g->runs - at) * sizeof g->run[0]);
}

/* gaps.c: the numbers between these two are missing, if there are any. Both may have wrapped. */
void runs_add_gap(struct cluster_gaps *g, const sluice_v1_ProducerRun *run, uint64_t below,
                  uint64_t above, uint64_t before_ns, uint64_t after_ns, uint64_t now_ns);
/* Adds the range to the run. Returns how many of its numbers are new. */
uint64_t runs_extend(struct cluster_gaps *g, sluice_v1_ProducerRun *run,
                     const struct block_range *r, uint64_t now_ns);

#endif
