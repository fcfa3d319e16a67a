/*
 * stuck.h - a consumer group's shares that fail at a bad event, and the events that an operator
 * lets the group skip. docs/design/groups.md has the rules.
 *
 * A skip does not move a share's position, because the events in front of the bad one may not be
 * committed yet. The share keeps the event's place until its position has passed it.
 *
 * Thread:  one at a time. `first` is the first share of a name, with the others behind it.
 */
#ifndef SLUICE_STORE_STATE_STUCK_H
#define SLUICE_STORE_STATE_STUCK_H

#include "cluster/log/block.h"
#include "store/state/positions.h"

#define GROUP_FAILURES_STUCK 3u
#define GROUP_STUCK_NS       10000000000ull /* in which the next member can still commit */
#define GROUP_SKIPS_MAX      pb_arraysize(sluice_v1_NamedPosition, skips) /* for each share */

/* An event's place as one number, which is never 0. */
static inline uint64_t skip_of(uint64_t index, uint32_t slot)
{
    return index * BLOCK_EVENTS_MAX + slot;
}

/* The skip_of() of all skips of a name. A share's list ends with its first 0. */
struct skipped_events {
    uint64_t of[POSITIONS_SHARES_MAX][GROUP_SKIPS_MAX];
};

bool stuck_has_skip(const sluice_v1_NamedPosition *at, uint64_t index, uint32_t slot);
/* Is the share stuck at this Unix time? */
bool stuck_at_time(const sluice_v1_NamedPosition *at, uint64_t time_ns);

/* Applies an operator's SKIP. */
void stuck_add_skip(sluice_v1_NamedPosition *first, const sluice_v1_PositionChange *c);
/* Counts the failure of the member that holds the share. */
void stuck_add_failure(sluice_v1_NamedPosition *at, const struct log_record *r);
/* The position has moved: forgets the failures, and the skips that it has passed. */
void stuck_note_move(sluice_v1_NamedPosition *at);
/* Forgets the failures and all skips. */
void stuck_forget(sluice_v1_NamedPosition *at);

#endif
