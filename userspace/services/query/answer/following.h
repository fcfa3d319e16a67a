/*
 * following.h - a query that goes on after its history, for both servers
 * (docs/design/following.md).
 *
 * A server runs following_slice() in place of live_query_slice(), whenever the query has `more`.
 * While no slice runs and its reader has room, it calls following_turn(): after each slice, and
 * when a turn is due. Both give rows to the sink, and a turn may add the mark that follows them.
 *
 * Thread:  that of the log's source, except for following_slice().
 * Memory:  that of a follower and a matcher; during a slice, that of a query.
 * Errors:  a mark that ends the answer.
 */
#ifndef SLUICE_QUERY_ANSWER_FOLLOWING_H
#define SLUICE_QUERY_ANSWER_FOLLOWING_H

#include "query/answer/live.h"

struct following;

/* Returns NULL, or a sentence if the request follows, but cannot. */
const char *following_check(const sluice_v1_QueryRequest *r);

/* Borrows the query before its first slice. Returns 0, or an error with a sentence in the query. */
int following_open(struct following **ret, struct live_query *q);
void following_close(struct following *f); /* safe on NULL */

void following_slice(struct following *f, const struct record_source *log, struct parts *parts,
                     const _Atomic bool *stop, const struct answer_sink *sink);

/* Returns whether the rows so far have to be followed by the mark. */
bool following_turn(struct following *f, const struct record_source *log,
                    const struct answer_sink *sink, sluice_v1_QueryMark *ret);
/* While no slice runs. The server has to be woken for commits, and at following_turn_ns(). */
bool following_is_due(const struct following *f, const struct record_source *log, uint64_t now_ns);
/* Monotonic. */
uint64_t following_turn_ns(const struct following *f);

static inline bool following_mark_ends(const sluice_v1_QueryMark *mark)
{
    return mark->reason >= sluice_v1_QueryMark_Reason_RETRY;
}

#endif
