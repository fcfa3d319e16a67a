/*
 * sources.h - the sources that producers' runs write, and the spans in which they watch them.
 *
 * A range of batches lists its sources behind the producer's name (cluster/log/block.h). Nodes
 * write such ranges only after the upgrade is finished, so older ones compute the same tables.
 * docs/design/coverage.md has the rules.
 *
 * Thread:  one at a time.
 * Limits:  CLUSTER_SOURCES_MAX. A source without room gets no span, and the gaps of its run may be
 *          of any source.
 */
#ifndef SLUICE_STORE_GAPS_SOURCES_H
#define SLUICE_STORE_GAPS_SOURCES_H

#include "store/gaps/gaps.h"
#include "store/gaps/spans.h"

#define SOURCES_NAMED_MAX 32u

/* Names the sources of which a run's open or closed gap, or without one the run, may lack events.
 * Returns their number, or 0 for any source. A stream has 0, because its name says what it has.
 * The names are borrowed from g. */
uint32_t sources_of(const struct cluster_gaps *g, uint64_t run_id, const sluice_v1_Gap *gap,
                    const char *ret[SOURCES_NAMED_MAX]);
bool sources_has(const struct cluster_gaps *g, uint64_t run_id, const char *source);
/* Gives the times before and after each run of the source in which only others have watched it, up
 * to the nearest run that may be the same producer's. */
void sources_visit_absences(const struct cluster_gaps *g, const char *source, spans_fn visit,
                            void *arg);

static inline bool sources_are_listed(const struct block_range *r)
{
    return gaps_next_source(r, r->producer) != NULL || (r->flags & RANGE_MORE_SOURCES);
}

/* Takes the sources of a range that the run has just taken, and extends the run's spans.
 * had_events: the run had some before that range. */
void sources_note(struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                  const struct block_range *r, bool had_events);
/* Is this a heartbeat that extends the run's spans enough to be worth an entry? */
bool sources_need(const struct cluster_gaps *g, const sluice_v1_ProducerRun *run,
                  const struct block_range *r);

#endif
