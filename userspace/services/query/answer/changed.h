/*
 * changed.h - counts and lists the trades of a query that were cancelled or corrected.
 *
 * Thread:  any.
 * Memory:  as amendments.h, and at most 3 KiB for each listed trade.
 */
#ifndef SLUICE_QUERY_ANSWER_CHANGED_H
#define SLUICE_QUERY_ANSWER_CHANGED_H

#include "base/output/buffer.h"
#include "query/engine/query.h"

#define CHANGED_LISTED_MAX 200u

struct changed_trades {
    uint32_t limit;     /* the newest trades to list */
    struct buffer json; /* as Changes of openapi.json; the caller frees it */
};

/* Returns 0 or an error of amendments.h. If it ends late or full, it says so in *result, and leaves
 * the JSON empty. */
int changed_list(struct parts *p, const struct query *q, struct query_result *result,
                 struct changed_trades *ret);

#endif
