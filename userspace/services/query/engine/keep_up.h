/*
 * keep_up.h - keeps a node's parts close behind the log while somebody is querying, so that a query
 * finds little left to index (docs/design/query-index.md). The functions are in parts.c.
 *
 * Thread:  any. None of these functions waits for a query.
 * Memory:  while the parts are watched, as build.h for the open segment.
 * Errors:  after one, nothing is indexed until the next query, which repeats the work.
 */
#ifndef SLUICE_STORE_QUERY_KEEP_UP_H
#define SLUICE_STORE_QUERY_KEEP_UP_H

#include "query/engine/parts.h"

/* Says that a user's query follows. The node's own queries do not call this. */
void parts_watch(struct parts *p);
/* While this is on, the calling thread's queries do not end a burst's pause of the jobs. It is for
 * queries that need no record of the burst. */
void parts_keep_pause(bool is_on);
/* The monotonic time of the last such call; 0: the parts are not watched. */
uint64_t parts_watched_ns(const struct parts *p);

/* Indexes the records up to `last`, if the previous query has left the parts up to date. Returns
 * false if a query is using the parts, so the caller has to try again. stop: as make.h. */
bool parts_keep_up(struct parts *p, uint64_t last, const _Atomic bool *stop);
/* Ends the watch, and frees its memory. Returns false as above. */
bool parts_unwatch(struct parts *p);
/* Frees the indexes and tables that are only in memory (parts_memory.c). The next query makes them
 * again. Returns false as above. */
bool parts_shed(struct parts *p);

#endif
