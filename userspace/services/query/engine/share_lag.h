/*
 * share_lag.h - counts, for each share of a subscription, its own events after its position.
 *
 * The symbols' rows in the indexes give the counts, and a scan gives those of a segment in which a
 * share's backlog begins. Like backlog.h, it never reads the events of a pack, so the count is an
 * estimate if a position lies in a packed segment, or if time is short.
 * Each part remembers its last results, so that a long backlog is counted only once.
 *
 * Thread:  one at a time in a process, because lists of parts share their parts.
 * Memory:  16 bytes for each share, up to 32 times for each part, as long as the part exists.
 * Errors:  as parts.h. -ENODATA: a packed segment has no summary. -ETIMEDOUT: the deadline has
 *          passed; the next call gets further.
 */
#ifndef SLUICE_STORE_QUERY_SHARE_LAG_H
#define SLUICE_STORE_QUERY_SHARE_LAG_H

#include "query/engine/backlog.h"

#define SHARE_LAG_SHARES_MAX 64u

struct share_lags {
    /* The caller sets these, and zeroes the rest. */
    uint32_t shares;
    struct ingestion_id at[SHARE_LAG_SHARES_MAX];
    uint64_t deadline_ns;    /* monotonic */
    uint64_t exact_until_ns; /* after that, a segment's events are not counted one by one */

    struct share_lag {
        uint64_t events;
        uint64_t since_ns; /* when the log took the first of them; 0: there is none */
    } of[SHARE_LAG_SHARES_MAX];
    uint64_t estimated; /* one bit for each share */
};

int share_lag_count(const struct backlog *b, struct share_lags *lags);

#endif
