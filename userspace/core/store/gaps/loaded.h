/*
 * loaded.h - the spans of loads (docs/design/coverage.md#loaded-spans). A LOG_POSITIONS carries
 * them, once the upgrade to PEER_VERSION_CRASHES is finished.
 *
 * LoadSpan.filter has a bit for each type in its first 16 bytes. The rest is a Bloom filter of the
 * series, which Python's _guard.py makes in the same way. The table needs no filter for one series.
 *
 * Thread:  one at a time.
 * Limits:  CLUSTER_LOADED_MAX and CLUSTER_LOADED_BYTES. A full table drops its oldest finished
 *          span.
 */
#ifndef SLUICE_STORE_GAPS_LOADED_H
#define SLUICE_STORE_GAPS_LOADED_H

#include "cluster/gaps.h"
#include "cluster/log/record.h"

#define LOADED_BITS 5u

struct loaded_key {
    uint64_t digest;
    uint16_t bit[LOADED_BITS];
};

struct loaded_key loaded_key_of(uint32_t type, const void *symbol, size_t bytes);
/* Each series is added once. */
void loaded_add_series(sluice_v1_LoadSpan *s, const struct loaded_key *key);
bool loaded_may_have(const sluice_v1_LoadSpan *s, const struct loaded_key *key);
/* Applies a committed LOG_POSITIONS. */
void loaded_apply(struct cluster_gaps *g, const struct log_record *r, const void *payload);

#endif
