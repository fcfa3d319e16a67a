/*
 * positions.h - named subscriptions: the position of each, and the programs that read it.
 *
 * Programs and operators ask for changes, which are entries of the log (entry.proto). The effect of
 * a change depends only on the entries, and on the times that the log gave them, so all nodes have
 * the same positions at the same entry. A change that does not fit has no effect, so the caller
 * looks at the position afterwards.
 *
 * A name is read by one program at a time, or divided among `shares` programs, each of which has a
 * position of its own. The program's node renews its hold every few seconds. After
 * POSITIONS_HOLD_NS without that, another program may take over. The members of a consumer group
 * hold shares, too (groups.h).
 *
 * A position only moves forward, with three exceptions: an operator's POSITIONS_SEEK, some
 * rollbacks after a failover (share_rollback.h), and a new number of shares. Then all shares begin
 * at the earliest position, so that no event is missed.
 *
 * Thread:  one at a time.
 * Memory:  700 KiB.
 * Limits:  CLUSTER_POSITIONS_MAX positions, counting each share.
 */
#ifndef SLUICE_STORE_STATE_POSITIONS_H
#define SLUICE_STORE_STATE_POSITIONS_H

#include <stddef.h>
#include <stdint.h>

#include "cluster/cluster.h"
#include "proto/entry.pb.h"

#define POSITIONS_HOLD_NS    15000000000ull
#define POSITIONS_SHARES_MAX 64u
#define POSITIONS_NAME_MAX   (sizeof((sluice_v1_NamedPosition *)0)->name - 1)
#define MEMBER_NAME_MAX      (sizeof((sluice_v1_NamedPosition *)0)->member_name - 1)

struct positions {
    uint32_t n;
    sluice_v1_NamedPosition at[CLUSTER_POSITIONS_MAX]; /* by name, then by share */
};

/* Is it 1 to 64 letters, digits, '.', '_' and '-' ? */
bool positions_name_is_good(const char *name);

/* Writes an entry's payload with as many of the *n changes, from the first on, as there is room
 * for. epoch: of the log in which their places were seen. room: at least POSITIONS_ROOM_MIN.
 * Returns the number of bytes. */
#define POSITIONS_ROOM_MIN (sluice_v1_PositionChange_size + 16u)
size_t positions_encode(uint64_t epoch, const sluice_v1_PositionChange *change, size_t *n,
                        uint8_t *to, size_t room);

/* Applies a committed LOG_POSITIONS. Returns 0, or -EBADMSG if it cannot be read. */
int positions_apply(struct positions *p, const struct log_record *r, const void *payload);

/* Does this LOG_POSITIONS have a JOIN of that name? */
bool positions_has_join(const struct log_record *r, const void *payload, const char *name);

/* Makes the changes that create a name at the positions of another one: those that fixed consumers
 * would write if they began at the slowest share, and read up to the source's positions. `like` has
 * the name, session and keeps_rollbacks. Returns their number: two for each share. */
size_t positions_copy(const sluice_v1_NamedPosition *source, const sluice_v1_PositionChange *like,
                      sluice_v1_PositionChange *ret);

/* Finds the first share of a name, with the others behind it, or returns NULL. */
const sluice_v1_NamedPosition *positions_find(const struct positions *p, const char *name);

/* Does a program read it at this time (Unix time, as the log has it)? */
static inline bool position_is_held(const sluice_v1_NamedPosition *at, uint64_t time_ns)
{
    return at->holder[0] != '\0' && at->renewed_ns + POSITIONS_HOLD_NS > time_ns;
}

static inline bool position_is_before(const sluice_v1_NamedPosition *at, uint64_t index,
                                      uint32_t slot)
{
    return at->index < index || (at->index == index && at->slot < slot);
}

/* Two steps of applying a change of this record. The first stores the change's place, and the
 * second makes the change's program the holder. */
void position_move(sluice_v1_NamedPosition *at, const struct log_record *r,
                   const sluice_v1_PositionChange *c);
void position_hold(sluice_v1_NamedPosition *at, const struct log_record *r,
                   const sluice_v1_PositionChange *c);

#endif
