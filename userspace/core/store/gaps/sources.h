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

#include "cluster/gaps.h"

#define SOURCES_NAMED_MAX 32u

/* Names the sources of which a run's open or closed gap, or without one the run, may lack events.
 * Returns their number, or 0 for any source. A stream has 0, because its name says what it has.
 * The names are borrowed from g. */
uint32_t sources_of(const struct cluster_gaps *g, uint64_t run_id, const sluice_v1_Gap *gap,
                    const char *ret[SOURCES_NAMED_MAX]);

#endif
