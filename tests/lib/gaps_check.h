/*
 * gaps_check.h - what always holds for struct cluster_gaps, for unit tests and the fuzzer.
 */
#ifndef SLUICE_TESTS_LIB_GAPS_CHECK_H
#define SLUICE_TESTS_LIB_GAPS_CHECK_H

#include <assert.h>
#include <string.h>

#include "store/gaps/missing.h"

/* Runs and gaps are in order, each gap lies inside its run, and no run counts more batches than it
 * has numbers. */
static inline void gaps_check(const struct cluster_gaps *g)
{
    uint32_t gaps = 0, streams = 0;

    assert(g->runs - g->counts.streams <= CLUSTER_RUNS_MAX && g->n <= cluster_gaps_limit(g));
    assert(g->closed_n <= CLUSTER_CLOSED_GAPS_MAX);
    for (const sluice_v1_ProducerRun *run = g->run; run < g->run + g->runs; run++) {
        const int order = run > g->run ? strcmp(run[-1].producer, run->producer) : -1;
        const bool is_stream = run->unit != GAPS_BATCHES; /* it may begin or end with a gap */
        uint64_t least = run->lowest + !is_stream, batches = run->received;

        assert(order < 0 || (order == 0 && run[-1].number < run->number));
        for (uint32_t at = missing_find(g, run->id, 0); missing_is_at(g, at, run->id, UINT64_MAX);
             at++, gaps++) {
            const sluice_v1_Gap *gap = &g->gap[at];

            assert(least <= gap->first && gap->first <= gap->last &&
                   (gap->last < run->highest ||
                    (gap->last == run->highest && (is_stream || run->is_client))));
            assert(gap->missing > 0 && gap->missing - 1 <= gap->last - gap->first);
            least = gap->last + 1;
            batches += gap->missing;
        }
        streams += is_stream;
        assert((is_stream && batches == 0) || batches - 1 <= run->highest - run->lowest);
    }
    for (uint32_t i = 1; i < g->sources; i++)
        assert(g->source[i - 1].run_id <= g->source[i].run_id);
    for (const sluice_v1_Span *s = g->span; s < g->span + g->spans; s++)
        assert(s->from_ns <= s->to_ns &&
               (s == g->span || s[-1].to_ns < s->from_ns || s[-1].type != s->type ||
                strcmp(s[-1].source, s->source) != 0 || strcmp(s[-1].symbol, s->symbol) != 0));
    assert(gaps == g->n && streams == g->counts.streams);
    assert(streams <= cluster_streams_limit(g) + (g->is_wide ? CLUSTER_MARKERS_MAX : 0));
}

#endif
