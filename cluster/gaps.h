/*
 * gaps.h - the batch numbers of tracked producers, and the streams and feeds of collectors, as
 * every node has them at the same entry.
 *
 * The cluster only keeps this in checkpoints. store/gaps/gaps.h gives it its meaning.
 */
#ifndef SLUICE_CLUSTER_GAPS_H
#define SLUICE_CLUSTER_GAPS_H

#include <stdint.h>

#include "proto/entry.pb.h"

#define CLUSTER_RUNS_MAX        1024u  /* of producers */
#define CLUSTER_STREAMS_MAX     16384u /* further runs, of collectors */
#define CLUSTER_MARKERS_MAX     256u   /* further streams, which stand for untracked ones */
#define CLUSTER_FEEDS_MAX       64u
#define CLUSTER_GAPS_MAX        32768u
#define CLUSTER_CLOSED_GAPS_MAX 512u
#define CLUSTER_SOURCES_MAX     4096u /* of all producers' runs together */
#define CLUSTER_SPANS_MAX       4096u
#define CLUSTER_LOADED_MAX      10000u
#define CLUSTER_LOADED_BYTES    800000u /* of those spans in a checkpoint */
#define CLUSTER_ALL_RUNS_MAX    (CLUSTER_RUNS_MAX + CLUSTER_STREAMS_MAX + CLUSTER_MARKERS_MAX)
/* The limits of releases before 0.6, which apply until the log has a GAPS_WIDEN. */
#define CLUSTER_NARROW_STREAMS_MAX 4096u
#define CLUSTER_NARROW_GAPS_MAX    8192u

/* Less than 12 MiB, of which only the used parts are ever touched. */
struct cluster_gaps {
    sluice_v1_GapCounts counts;
    uint32_t runs, n, closed_n, feeds, sources, spans, loads;
    bool is_wide;        /* the log has a GAPS_WIDEN */
    uint64_t removed_ns; /* of the last GAPS_EXPIRE: all earlier records are removed */
    sluice_v1_ProducerRun run[CLUSTER_ALL_RUNS_MAX];    /* by name and number */
    sluice_v1_Gap gap[CLUSTER_GAPS_MAX];                /* by run_id, then by first */
    sluice_v1_GapEntry closed[CLUSTER_CLOSED_GAPS_MAX]; /* the latest ones, oldest first */
    sluice_v1_CollectedFeed feed[CLUSTER_FEEDS_MAX];
    sluice_v1_RunSource source[CLUSTER_SOURCES_MAX]; /* by run_id */
    sluice_v1_Span span[CLUSTER_SPANS_MAX];          /* by source, type, symbol and time */
    sluice_v1_LoadSpan load[CLUSTER_LOADED_MAX];     /* oldest first */
};

static inline void cluster_gaps_clear(struct cluster_gaps *g)
{
    g->counts = (sluice_v1_GapCounts)sluice_v1_GapCounts_init_zero;
    g->runs = g->n = g->closed_n = g->feeds = g->sources = g->spans = g->loads = 0;
    g->is_wide = false;
    g->removed_ns = 0;
}

static inline uint32_t cluster_streams_limit(const struct cluster_gaps *g)
{
    return g->is_wide ? CLUSTER_STREAMS_MAX : CLUSTER_NARROW_STREAMS_MAX;
}

static inline uint32_t cluster_gaps_limit(const struct cluster_gaps *g)
{
    return g->is_wide ? CLUSTER_GAPS_MAX : CLUSTER_NARROW_GAPS_MAX;
}

#endif
