/*
 * bars.h - answers a request for bars (docs/read/bars.md).
 *
 * Thread:  any, as query.h.
 * Memory:  that of one piece (pieces.h), and 400 bytes for each cancel or correction.
 * Errors:  those of query.h; -EINVAL and -EAGAIN with a sentence.
 */
#ifndef SLUICE_STORE_BARS_BARS_H
#define SLUICE_STORE_BARS_BARS_H

#include "event/bar_out.h"
#include "proto/admin.pb.h"
#include "query/bars/choices.h"
#include "query/engine/query.h"

#define BARS_ERROR_BYTES CHOICES_ERROR_BYTES

struct bars;
struct calendar_set;

/* Reads quotes that are not stored, in the order of their times. Returns as a step of making.h. */
typedef int bars_quotes_fn(struct parts *p, const struct query *q,
                           const sluice_v1_QueryRequest *request,
                           int (*each)(void *arg, const struct event_out *quote), void *arg,
                           struct query_result *result);

struct bars_wanted {
    const sluice_v1_QueryRequest *request; /* its options of bars, its types and its limit */
    const struct calendar_set *calendars;  /* NULL: only the built-in one */
    /* Gets the next n bars, by symbol and then by time. Returns 0, 1 to end after them, or a
     * negative errno. */
    int (*each)(void *arg, const struct bar_out *bar, uint32_t n);
    void *arg;
    struct bars_setting setting;
    /* It begins as NULL. If each() ends a call, the result is `cut`, and the next call with the
     * same state continues there. NULL: there is one call. */
    struct bars **state;
    bars_quotes_fn *book_quotes; /* for a request with book_quotes */
};

/* q chooses the events, but not their type. The result of the first call has the warnings and cuts
 * of the whole answer. Some bars may be given before an error, or before it ends late or full. */
int bars_answer(struct parts *p, const struct query *q, const struct bars_wanted *wanted,
                struct query_result *ret, char error[BARS_ERROR_BYTES]);

void bars_free(struct bars *b); /* safe on NULL */

#endif
