/*
 * expire.c - see expire.h.
 */
#include "store/gaps/expire.h"

#include <sys/param.h>

#include "store/gaps/missing.h"

/* found_ns is the time of the record after the gap. A gap that has grown or was joined keeps its
 * first found_ns, so its length is added. to_ns alone would not do: replayed events have old
 * timestamps in new records. */
static bool is_expired(const sluice_v1_ProducerRun *run, const sluice_v1_Gap *gap,
                       uint64_t removed_ns)
{
    const uint64_t length_ns = gap->to_ns - MIN(gap->from_ns, gap->to_ns);

    if (!gap->is_open || gap->found_ns >= removed_ns || gap->to_ns >= removed_ns)
        return false;
    return run->heard_ns < removed_ns || length_ns < removed_ns - gap->found_ns;
}

bool gaps_want_room(const struct cluster_gaps *g)
{
    return g->runs - g->counts.streams >= CLUSTER_RUNS_MAX / 2 ||
           g->counts.streams >= cluster_streams_limit(g) / 2 || g->n >= cluster_gaps_limit(g) / 2;
}

bool gaps_expire_is_due(const struct cluster_gaps *g, uint64_t removed_ns)
{
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        if (g->is_wide && run->unit != GAPS_BATCHES && g->removed_ns <= run->heard_ns &&
            run->heard_ns < removed_ns)
            return true;
        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++)
            if (is_expired(run, &g->gap[i], removed_ns))
                return true;
    }
    return false;
}

/* Empties the expired gaps first, so that the others move only once. */
void gaps_expire(struct cluster_gaps *g, uint64_t removed_ns)
{
    uint32_t kept = 0;

    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        for (uint32_t i = missing_find(g, run->id, 0); missing_is_at(g, i, run->id, UINT64_MAX);
             i++) {
            if (!is_expired(run, &g->gap[i], removed_ns))
                continue;
            g->counts.accepted += run->unit == GAPS_BATCHES ? g->gap[i].missing : 0;
            g->gap[i].missing = 0;
        }
    }
    for (uint32_t i = 0; i < g->n; i++)
        if (g->gap[i].missing > 0)
            g->gap[kept++] = g->gap[i];
    g->n = kept;
    g->removed_ns = removed_ns;
    assert(!gaps_expire_is_due(g, removed_ns));
}
