/*
 * untracked.h - tells readers about streams that have no place in the table of streams.
 *
 * A wide table records them in markers, which are streams of times with reserved places. A marker's
 * name is the first part of the streams' names, up to the slash, followed by one of the endings
 * below. A marker that has only the ending stands for every source. A narrow table has no markers,
 * so that old entries keep their effect. docs/design/gap-tables.md has the rules.
 *
 * Thread:  any; no state.
 */
#ifndef SLUICE_STORE_GAPS_UNTRACKED_H
#define SLUICE_STORE_GAPS_UNTRACKED_H

#include "store/gaps/list.h"

#define MARKER_REFUSED   "*untracked" /* has a gap for the time in which reports found no room */
#define MARKER_DISPLACED "*displaced" /* covers the times at which displaced books had stopped */

bool untracked_is_marker(const char *stream);
/* Does the marker stand for streams of this source? */
bool untracked_marks(const char *marker, const char *source);
/* The same for any source that the query reads. */
bool untracked_concerns(const char *marker, const sluice_v1_QueryRequest *query);

/* May streams have found no room in a narrow table? */
bool untracked_is_unmarked(const struct cluster_gaps *g);
/* May such a stream have events of this query? */
bool untracked_may_hide_gap(const struct cluster_gaps *g, const struct gaps_question *q);
/* May this book have had an untracked stream since its snapshot? own: its stream, or NULL. */
bool untracked_has_book(const struct cluster_gaps *g, const struct gaps_question *q,
                        const sluice_v1_ProducerRun *own);

#endif
