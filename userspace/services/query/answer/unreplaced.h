/*
 * unreplaced.h - counts the events that an answer needs, but that are withdrawn and not replaced
 * (docs/design/withdraw.md#withdrawn-and-not-replaced).
 *
 * Thread:  any.
 * Memory:  as query_counts() and amendments.h, about 1 MiB, and 384 KiB for the process.
 */
#ifndef SLUICE_QUERY_ANSWER_UNREPLACED_H
#define SLUICE_QUERY_ANSWER_UNREPLACED_H

#include "proto/admin.pb.h"
#include "query/engine/query.h"

#define UNREPLACED_PERIODS_MAX 32u

/* When the events were that each withdrawal has taken. If there are more withdrawals, the last
 * period takes in the rest, and has neither a number nor a source. */
struct unreplaced_periods {
    /* If not NULL, it gets a query for the hidden events of each such withdrawal. */
    void (*visit)(void *arg, const struct query *hidden, const struct withdrawal *w);
    void *arg;
    uint32_t n;
    struct unreplaced_period {
        uint32_t withdrawal;
        char source[sizeof((sluice_v1_Withdrawal *)0)->source];
        uint64_t events, first_ns, last_ns;
    } at[UNREPLACED_PERIODS_MAX];
};

/* Sets result->withdrawn and result->withdrawal, and adds to `periods` unless that is NULL.
 * q has the request's names, times and last record.
 * A withdrawal that cannot be checked is named without its events, and never fails the query. */
void unreplaced_count(struct parts *p, const struct query *q, const sluice_v1_QueryRequest *request,
                      struct query_result *result, struct unreplaced_periods *periods);

#endif
