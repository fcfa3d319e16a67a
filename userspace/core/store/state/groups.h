/*
 * groups.h - the effect of a consumer group's entries on the shares of its name (positions.h).
 *
 * Each change comes from one connection of a member. Every kind renews that connection's holds,
 * stores the member's commit, and replaces the set of shares that the member wants.
 *
 *   WANT   does nothing more.
 *   JOIN   releases the member's shares that others want. It grants the member's other shares, and
 *          the free shares that the member wants, in a new generation.
 *   LEAVE  releases the connection's shares.
 *
 * Every change also ends the expired holds and wants of the whole name, so that nodes need no clock
 * to divide the shares. docs/design/groups.md has the invariants.
 *
 * Thread:  one at a time. `first` is always the first share of a name, with the others behind it.
 */
#ifndef SLUICE_STORE_STATE_GROUPS_H
#define SLUICE_STORE_STATE_GROUPS_H

#include "store/state/positions.h"

#define GROUP_SHARES_DEFAULT 16u

static inline uint64_t share_bit(uint32_t share) { return 1ull << share; }

/* Does the share belong to a group? Nobody may be reading it. */
static inline bool share_is_of_group(const sluice_v1_NamedPosition *at)
{
    return at->pattern_digest != 0;
}

/* Does a consumer with a fixed share hold it? The group leaves such a share alone. */
static inline bool share_is_fixed(const sluice_v1_NamedPosition *at)
{
    return at->holder[0] != '\0' && !share_is_of_group(at);
}

/* The session of the member that holds the share, or 0. */
static inline uint64_t share_member(const sluice_v1_NamedPosition *at)
{
    return at->holder[0] != '\0' && share_is_of_group(at) ? at->session : 0;
}

/* Is any share held or wanted? */
bool group_is_in_use(const sluice_v1_NamedPosition *first);

/* Is a share held or wanted with another pattern? */
bool group_has_other_pattern(const sluice_v1_NamedPosition *first, uint64_t digest);
/* Would a change at this Unix time end a hold or a want? */
bool group_has_expired(const sluice_v1_NamedPosition *first, uint64_t time_ns);

/* The part of a change that also applies if the member does not fit the group: notes a new leader
 * or epoch, renews the member's holds, and ends the expired ones. */
void group_age(sluice_v1_NamedPosition *first, const struct log_record *r,
               const sluice_v1_PositionChange *c);
/* Applies the rest of the change. */
void group_apply(sluice_v1_NamedPosition *first, const struct log_record *r,
                 const sluice_v1_PositionChange *c);
/* Takes a share out of its group, and forgets its rollback. */
void group_forget(sluice_v1_NamedPosition *at);
/* The share's next holder is told of all expired events again. */
void group_forget_report(sluice_v1_NamedPosition *at);

#endif
