/*
 * burst.h - decides whether the jobs pause, whether producers are slowed for them, and whether the
 * index keeps up with the log. docs/design/bursts.md has the states and the reasons.
 *
 * Thread:  the caller's. The functions depend on their arguments alone.
 * Memory:  the caller's struct burst, which begins as zeros.
 */
#ifndef SLUICE_BASE_JOB_BURST_H
#define SLUICE_BASE_JOB_BURST_H

#include "base/clock.h"

#define BURST_BYTES_PER_S     (8u << 20)
#define BURST_SHORT_NS        (3 * NS_PER_S)  /* of a pause for producers that can be slowed */
#define BURST_PAUSE_NS_MAX    (30 * NS_PER_S) /* of a pause for datagrams */
#define BURST_DATAGRAMS_PER_S 5000u
#define BURST_USUAL_NS        (10 * NS_PER_S) /* the usual rate is an average over about so long */
#define BURST_PACE_BYTES      (96u << 20)     /* of backlog, which the default cache still has */
#define BURST_SLOWEST_BYTES   (192u << 20)    /* of backlog, at which the pace is slowest */
#define BURST_SLOWEST_PER_S   100000u         /* events, of all workers together */
#define BURST_PACE_NS_MAX     (30 * NS_PER_S) /* a job that needs longer rebuilds, or hangs */
#define BURST_IDLE_LOOKS      10u             /* in a row with paced producers and an idle core */
#define BURST_DEMAND_NS       (10 * NS_PER_S) /* no pause begins for so long after a demand */
#define BURST_WATCH_NS        (60 * NS_PER_S) /* the index keeps up for so long after a query */
#define BURST_LOSS_NS         (10 * NS_PER_S) /* but not for so long after lost datagrams */
#define BURST_CAUGHT_UP_BYTES (128u << 20)
#define BURST_CALM_LOOKS      3u  /* in a row end a pause */
#define BURST_RUNS_MAX        16u /* of the dedupe index, that a pause leaves unmerged */

struct burst_facts {
    uint64_t now_ns;
    uint64_t given_bytes, backlog_bytes; /* as in pause.h */
    uint64_t backlog_bytes_max;
    uint64_t pacing_bytes;                 /* as jobs_pacing_bytes() */
    uint64_t bytes_per_s, datagrams_per_s; /* since the last look */
    double idle_cores;                     /* on average since the last look */
    unsigned cores;
    bool is_demanded; /* somebody has needed the jobs since the last look */
    bool disk_is_short, signer_waits;
    bool is_watched;      /* a user has queried within BURST_WATCH_NS */
    bool memory_is_short; /* the indexes in memory leave no room for the next one */
    bool loses_datagrams; /* for lack of room, since the last look */
};

struct burst {
    enum { BURST_READY, BURST_OPEN, BURST_SPENT } state;
    bool pauses;
    bool keeps_up; /* new records are indexed at once, at normal priority */
    bool paces;    /* the fastest connections are slowed */
    bool hurries;  /* that leaves a core idle, so the job `index` should wait for nothing */
    unsigned calm_looks, idle_looks;
    uint64_t looked_ns, opened_ns, barred_until_ns, lossy_until_ns;
    uint32_t paced_per_s; /* events of all workers together, if it paces */
    uint64_t slowest_ns;  /* since when the backlog calls for the slowest pace; 0: it does not */
    double usual_bytes_per_s;
    uint64_t owed_bytes; /* given_bytes at the end of the last pause */
};

/* Takes the facts of one look. Returns whether the jobs pause until the next one. */
bool burst_decide(struct burst *b, const struct burst_facts *f);

/* May merges take part in a pause? merged_runs is the number of runs when nothing was last left to
 * merge. Each further run slows the look-ups, and at runs_max new events are refused. */
static inline bool burst_spares_merges(uint64_t runs, uint64_t merged_runs, uint64_t runs_max,
                                       bool has_lookups)
{
    return !has_lookups && runs < merged_runs + BURST_RUNS_MAX && runs < runs_max / 2;
}

#endif
