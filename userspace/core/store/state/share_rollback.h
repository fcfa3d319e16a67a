/*
 * share_rollback.h - whether a share of a name (positions.h) awaits a rollback, and from where.
 * The same state serves groups and fixed consumers. docs/design/groups.md#rollbacks has the rules.
 *
 * Thread:  one at a time. `first` is the first share of a name, with the others behind it.
 */
#ifndef SLUICE_STORE_STATE_SHARE_ROLLBACK_H
#define SLUICE_STORE_STATE_SHARE_ROLLBACK_H

#include "store/state/positions.h"

/* In place of an epoch: the share is undone from its position, without catching up. */
#define SHARE_ROLLBACK_AT_POSITION UINT64_MAX

/* Was the share last used before this epoch? Its next use then makes it await a rollback. */
static inline bool share_rollback_is_due(const sluice_v1_NamedPosition *at, uint64_t epoch)
{
    return at->term != 0 && at->term >> CLUSTER_EPOCH_SHIFT < epoch;
}

/* Returns the earliest epoch from whose end one of these shares awaits a rollback, or 0. Release
 * 0.7 has not stored that epoch, and then the epoch of the share's position stands in. */
uint64_t share_rollback_epoch(const sluice_v1_NamedPosition *first, uint32_t shares);
/* Lets a share await a rollback from the end of this epoch, unless it awaits one already. */
void share_rollback_await(sluice_v1_NamedPosition *at, uint64_t epoch);
void share_rollback_end(sluice_v1_NamedPosition *at);

/* Rule 1, for a share that this record uses. */
void share_rollback_note_use(sluice_v1_NamedPosition *at, const struct log_record *r);
/* Rule 3, for a fixed consumer's MOVE or RELEASE. */
void share_rollback_note_move(sluice_v1_NamedPosition *at, const struct log_record *r,
                              const sluice_v1_PositionChange *c);
/* Rule 4, for a member's change. Returns whether the share now has a rollback that its holder does
 * not know of. */
bool share_rollback_note_results(sluice_v1_NamedPosition *at, const struct log_record *r,
                                 const sluice_v1_PositionChange *c);
/* Rule 6, for a ROLL_BACK. */
void share_rollback_repeat(sluice_v1_NamedPosition *first, const struct log_record *r,
                           const sluice_v1_PositionChange *c);
/* Rule 6: was a fixed consumer's MOVE or RELEASE made before it knew of the repeated rollback? */
bool share_rollback_overtakes(const sluice_v1_NamedPosition *at, const struct log_record *r,
                              const sluice_v1_PositionChange *c);

#endif
