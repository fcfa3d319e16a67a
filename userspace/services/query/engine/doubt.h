/*
 * doubt.h - finds out whether a query names a place at which a forced failover may have replaced
 * events. See "Positions in doubt" in docs/read/subscriptions.md.
 *
 * Thread:  that of the log's source.  Memory: the caller's.
 */
#ifndef SLUICE_STORE_QUERY_DOUBT_H
#define SLUICE_STORE_QUERY_DOUBT_H

#include "proto/admin.pb.h"
#include "query/engine/query.h"

struct query_cursor {
    struct ingestion_id after, as_of; /* index 0: none; epoch 0: not named */
    uint64_t log_epoch;               /* of the log that has given them; 0: not known */
    bool log_order;
};

struct query_cursor query_cursor_of(const sluice_v1_QueryRequest *request);

/* Only a reader in the log's order gets a position to go back to in ret_warning. */
bool query_cursor_is_in_doubt(const struct record_source *log, const struct query_cursor *c,
                              struct follow_fault *ret_warning);

/* log_order.c: the same for a directory's records up to `last`. It is false if they cannot be read,
 * because the query itself reports the damage that concerns it. */
bool query_parts_doubt(struct parts *p, uint64_t last, const struct query_cursor *c,
                       struct follow_fault *ret_warning);

#endif
