/*
 * amendments.h - says which trades were cancelled or corrected, for bars and for last trades.
 * docs/read/bars.md has the rules.
 *
 * Thread:  any.
 * Memory:  some 500 bytes for each cancel or correction, of which there are at most 500,000.
 * Errors:  as query.h.
 */
#ifndef SLUICE_STORE_BARS_AMENDMENTS_H
#define SLUICE_STORE_BARS_AMENDMENTS_H

#include "query/engine/query.h"

struct trade {
    __int128 price;
    uint64_t size;
    uint32_t size_scale;
    uint32_t rule; /* of its conditions */
};

/* A cancelled or corrected trade. */
struct change {
    uint64_t index;
    uint32_t slot;
    bool counts; /* false: it is cancelled, or its correction does not match the pattern */
    struct trade trade;
    struct query_place by; /* the cancel or correction that decides, */
    uint64_t by_ns;        /* and its time */
};

struct changes {
    struct change *at; /* in the order of the log; the owner frees it */
    uint32_t n;
};

/* Finds what the cancels and corrections in the query's range have changed. The query is for
 * trades. Adds its work to *result, and returns 0, 1 if it has ended late or full, or an error. */
int amendments_within(struct parts *p, const struct query *q, struct query_result *result,
                      struct changes *ret);

/* NULL: this trade is unchanged. */
const struct change *amendments_change(const struct changes *c, const struct event_out *trade);

#endif
