/*
 * search.h - what the searches for cancels (amendments.h) and for revisions (superseded.h) share.
 *
 * Every window of an answer searches again. So a search makes a *note* about each segment, with
 * all that it needs of the segment at any time, and leaves it in store/unpacked.h.
 *
 * Thread:  that of the query.
 * Errors:  as query.h. 1: the query has ended late or full.
 */
#ifndef SLUICE_STORE_BARS_SEARCH_H
#define SLUICE_STORE_BARS_SEARCH_H

#include "base/output/buffer.h"
#include "query/engine/scans.h"
#include "query/index/format/names.h"

struct standing;

/* As query_read(), or as standing_read() unless `layer` is NULL. It keeps to the part of the
 * query's limit that *result has left, and adds its work to that. */
int search_read(struct standing *layer, struct parts *p, const struct query *q,
                struct query_reader *to, struct query_result *result);

/* Lists the segments that the run wants, with those of a pack one by one, and without lost ones.
 * contents: only segments that may have these; 0: all. parts_put() follows, also after an error. */
int search_segments(struct run *r, enum part_contents contents, struct part_list *ret);

/* Gets a segment's note for the run's symbols and sources. make() writes it unless it is cached.
 * inputs: a hash of all else that it depends on. (*ret)->data is a struct buffer. */
int search_note(struct run *r, struct part *segment, enum unpacked_kind kind, uint64_t inputs,
                int (*make)(struct run *r, struct part *segment, struct buffer *ret),
                struct unpacked **ret);

/* The symbols to which a search narrows its query. It begins as zeros. */
struct search_symbols {
    struct watch_list list;
    bool are_too_many; /* so scans would gain little */
};

void search_symbols_add(struct search_symbols *s, const void *text, size_t bytes);
/* The query borrows the list. It keeps its symbols if there are too many. */
void search_symbols_apply(struct search_symbols *s, struct query *q);

#endif
