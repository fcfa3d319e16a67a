/*
 * visible.h - what counts and bars share to correct an index's totals by minute, which include
 * withdrawn events. The first query computes a correction from the part's single events, and leaves
 * it in store/unpacked.h. The key has every input, so a correction is never outdated.
 *
 * Thread:  that of the run.
 */
#ifndef SLUICE_STORE_QUERY_VISIBLE_H
#define SLUICE_STORE_QUERY_VISIBLE_H

#include "query/engine/opened.h"

/* The whole minutes of a range in a part. A bound beyond the part's events is 0 or UINT64_MAX, so
 * that queries for different ranges can share a correction. Empty if from_ns >= to_ns. */
struct whole_minutes {
    uint64_t from_ns, to_ns;
};

struct whole_minutes visible_minutes(const struct part *part, uint64_t from_ns, uint64_t to_ns);

/* The key of a correction for the query's symbols, kinds and withdrawals. opened_is_whole() must
 * hold. */
struct unpacked_key visible_key(const struct opened *o, const struct query *q,
                                struct whole_minutes minutes, enum unpacked_kind kind,
                                uint32_t number);

#endif
