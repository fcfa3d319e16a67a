/*
 * lags.h - tells how far the shares of named subscriptions are behind, without making an index
 * (docs/design/groups.md#lags).
 *
 * The index files that exist give the lag in the sealed segments (backlog.h, share_lag.h). The
 * records after those are counted by their descriptors, in chunks whose sums all names share.
 *
 * Thread:  any. One caller at a time is between lags_begin() and lags_end().
 * Memory:  at most 7 MiB for the chunks, and what parts.h needs for sealed segments.
 * Errors:  as parts.h. -ETIMEDOUT: the deadline has passed; the next call gets further.
 */
#ifndef SLUICE_QUERY_ENGINE_LAGS_H
#define SLUICE_QUERY_ENGINE_LAGS_H

#include "base/clock.h"
#include "query/engine/share_lag.h"
#include "query/follow/source.h"

/* A long backlog is counted only until so long before the deadline, so that the other names get
 * their turn. */
#define LAGS_RESERVE_NS (1500 * NS_PER_MS)

struct lags;

struct name_lags {
    /* The caller sets own.shares, own.at and wants_own, and zeroes the rest. */
    struct share_lags own;
    bool wants_own;

    bool has_own;
    struct behind all[SHARE_LAG_SHARES_MAX]; /* the events of all shares after each position */
};

/* dir: the log's. Borrows the parts of packs from `lender`, which is closed later. */
int lags_open(struct lags **ret, const char *dir, struct parts *lender);
void lags_close(struct lags *l); /* safe on NULL */

/* Takes the log as it is now, and borrows it. After a success, lags_end() must follow.
 * deadline_ns: monotonic. */
int lags_begin(struct lags *l, const struct record_source *log, uint64_t deadline_ns);
int lags_count(struct lags *l, struct name_lags *name);
void lags_end(struct lags *l);

#endif
