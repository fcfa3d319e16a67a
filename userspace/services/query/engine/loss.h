/*
 * loss.h - counts the events that a change of retention would take from readers.
 *
 * Thread:  any. It waits for the disk, and may wait for the bucket.
 * Errors:  as query.h; -ETIMEDOUT: the query's deadline has come.
 */
#ifndef SLUICE_STORE_QUERY_LOSS_H
#define SLUICE_STORE_QUERY_LOSS_H

#include "query/engine/query.h"

struct loss {
    uint64_t events;
    uint64_t from_ns, to_ns; /* the log took the first of them then, and none after that time */
    uint64_t young;          /* of them: by their own timestamps, they would stay */
};

/* all: a query for the whole log, with the expiry that holds now. after: hides at least as much. */
int loss_count(struct loss *ret, struct parts *p, const struct query *all,
               const struct expiry *after);

#endif
