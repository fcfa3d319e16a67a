/*
 * spans.h - the times in which a source was watched: see docs/design/coverage.md.
 *
 * A span says nothing about the gaps in it. gaps_count() of list.h finds those of a source, and
 * sources_of() of sources.h names the sources of a producer's gap.
 *
 * Thread:  one at a time. A node reads store_gaps() in a cluster_call(), and a command without a
 *          node uses state_dir_gaps() with runs.
 * Limits:  CLUSTER_SPANS_MAX. A full table drops its shortest span, which only makes time unknown.
 */
#ifndef SLUICE_STORE_GAPS_SPANS_H
#define SLUICE_STORE_GAPS_SPANS_H

#include "cluster/gaps.h"

/* Adds a span, and joins it with those of the same source, type and symbol that it touches.
 * All nodes must do the same, so only call it for a record that is written after the finish of the
 * upgrade to PEER_VERSION_CRASHES. */
void spans_add(struct cluster_gaps *g, const sluice_v1_Span *span);
/* Removes the time strictly between from_ns and to_ns from the spans that have hole's source,
 * type and symbol. The same rule applies. */
void spans_cut(struct cluster_gaps *g, const sluice_v1_Span *hole);

/* Borrows the span. */
typedef void (*spans_fn)(void *arg, const sluice_v1_Span *span);

/* Gives all spans of a source: those of the table in its order, and then one for each of the
 * source's streams. Spans that differ in type or symbol may overlap, as may a stream's. */
void spans_visit(const struct cluster_gaps *g, const char *source, spans_fn visit, void *arg);

#endif
