/*
 * unreplaced.h - counts the events that an answer needs, but that are withdrawn and not replaced
 * (docs/design/withdraw.md#withdrawn-and-not-replaced).
 *
 * Thread:  any.
 * Memory:  as query_counts() and amendments.h, about 1 MiB, and 64 KiB for the process.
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
