/*
 * reopen.c - see reopen.h.
 */
#include "store/gaps/reopen.h"

#include <sys/param.h>

#include "store/gaps/missing.h"
#include "store/gaps/runs.h"

struct block_range reopen_range(const char *producer, const sluice_v1_Gap *gap)
{
    struct block_range r = { .first = gap->last + 1,
                             .last = gap->first - 1,
                             .earliest_ns = gap->from_ns,
                             .latest_ns = gap->to_ns,
                             .flags =
                                 RANGE_REOPEN | (gap->unit != GAPS_BATCHES ? RANGE_STREAM : 0) };

    strcpy(r.producer, producer);
    assert(reopen_is_range(&r));
    return r;
}

/* A stream comes before the runs of a producer with the same name. */
static uint32_t first_run(const struct cluster_gaps *g, const struct block_range *r)
{
    const uint32_t at = runs_find(g, r->producer);

    return at + ((r->flags & RANGE_STREAM) == 0 && runs_is_stream(g, at, r->producer));
}

static bool is_run_of(const struct cluster_gaps *g, uint32_t at, const struct block_range *r)
{
    return (r->flags & RANGE_STREAM) != 0
               ? runs_is_stream(g, at, r->producer)
               : at < g->runs && strcmp(g->run[at].producer, r->producer) == 0;
}

bool reopen_is_listed(const struct cluster_gaps *g, const struct block_range *r)
{
    for (uint32_t at = first_run(g, r); is_run_of(g, at, r); at++) {
        const uint32_t i = missing_find(g, g->run[at].id, r->first - 1);

        if (missing_is_at(g, i, g->run[at].id, r->last + 1) &&
            g->gap[i].from_ns <= r->earliest_ns && g->gap[i].to_ns >= r->latest_ns)
            return true;
    }
    return false;
}

/* Of the runs that reach beyond the gap, returns the newest that began before the gap's end, or
 * else the oldest. Returns NULL if there is none. */
static sluice_v1_ProducerRun *run_of(struct cluster_gaps *g, const struct block_range *r)
{
    sluice_v1_ProducerRun *found = NULL;

    for (uint32_t at = first_run(g, r); is_run_of(g, at, r); at++) {
        sluice_v1_ProducerRun *run = &g->run[at];

        if ((r->flags & RANGE_STREAM) != 0) /* it may end with a gap */
            return run->highest >= r->first - 1 ? run : NULL;
        if (run->highest >= r->first && run->lowest - MIN(r->last, run->lowest) <= GAPS_JUMP &&
            (found == NULL || run->earliest_ns <= r->latest_ns))
            found = run;
    }
    return found;
}

/* Adds the numbers that are in no gap yet. A gap that has some of them gets the range's times, too,
 * so that queries of both times warn. */
void reopen_apply(struct cluster_gaps *g, const struct block_range *r, uint64_t now_ns)
{
    sluice_v1_ProducerRun *run = reopen_is_listed(g, r) ? NULL : run_of(g, r);

    assert(reopen_is_range(r));
    if (run == NULL)
        return;
    run->lowest = MIN(run->lowest, r->last + (run->unit != GAPS_BATCHES));
    for (uint64_t below = r->last; below < r->first - 1;) {
        const uint32_t i = missing_find(g, run->id, below + 1);
        const uint64_t above = missing_is_at(g, i, run->id, r->first) ? g->gap[i].first : r->first;

        if (above > below + 1) {
            runs_add_gap(g, run, below, above, r->earliest_ns, r->latest_ns, now_ns);
            run->received -= MIN(above - below - 1, run->received);
            below = above - 1;
        } else {
            g->gap[i].from_ns = MIN(g->gap[i].from_ns, r->earliest_ns);
            g->gap[i].to_ns = MAX(g->gap[i].to_ns, r->latest_ns);
            below = g->gap[i].last;
        }
    }
}
