/*
 * standing.h - the layer that says what stands. It leaves out cancels, corrections and cancelled
 * trades, and gives a corrected trade its new values (amendments.h). It also leaves out the earlier
 * revisions of stored bars (superseded.h), and with query.overlaps the second copies of trades
 * (overlaps.h). The functions of query.h lie below the layer, and give every row as it was sent.
 *
 * The changes are found for a window of time, when the first event that may have changed needs
 * them. The windows grow, so that a page costs little and a long export needs few of them.
 *
 * Thread:  any; a struct standing has one owner.
 * Memory:  the changes of one window.
 * Errors:  as amendments.h and overlaps.h.
 */
#ifndef SLUICE_STORE_BARS_STANDING_H
#define SLUICE_STORE_BARS_STANDING_H

#include "query/bars/amendments.h"

/* It begins as zeros, and serves all slices of one query. */
struct standing {
    struct changes changes;
    uint64_t from_ns, to_ns; /* the window */
    uint64_t width_ns;       /* of the next window; 0: the query has not begun */
    uint64_t passed_ns;      /* a time that the reader has reached; 0: none */
    bool needs_unmatched;    /* a correction may make a trade match the pattern */
};

void standing_fini(struct standing *s);

/* As query_read(). The query's match() sees a corrected trade with its new values. If the reader
 * has a limit, events_read_max does not interrupt the search for a window's changes. */
int standing_read(struct standing *s, struct parts *p, const struct query *q,
                  struct query_reader *to, struct query_result *ret);

/* Gives each() the changes of the query's range, one window after the other. Returns 1 if the query
 * has ended late or full. */
int standing_changes(struct parts *p, const struct query *q, struct query_result *result,
                     int (*each)(void *arg, struct changes *c), void *arg);

/* Takes the result of query_counts() for q, and leaves only the events that
 * standing_read() gives. If that ends late or full, no groups are left. */
int standing_counts(struct parts *p, const struct query *q, enum query_group group,
                    struct query_count **groups, size_t *n, struct query_result *result);

#endif
