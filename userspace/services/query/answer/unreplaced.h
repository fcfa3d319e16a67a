/*
 * unreplaced.h - counts the events of a query's range that are withdrawn, and not replaced yet
 * (docs/design/withdraw.md#withdrawn-and-not-replaced).
 *
 * Thread:  any.
 * Memory:  as query_counts(), and 64 KiB for the process.
 */
#ifndef SLUICE_QUERY_ANSWER_UNREPLACED_H
#define SLUICE_QUERY_ANSWER_UNREPLACED_H

#include "proto/admin.pb.h"
#include "query/engine/query.h"

/* Sets result->withdrawn and result->withdrawal. q has the request's names, times and last record.
 * A withdrawal that cannot be checked is named without its events, and never fails the query. */
void unreplaced_count(struct parts *p, const struct query *q, const sluice_v1_QueryRequest *request,
                      struct query_result *result);

#endif
