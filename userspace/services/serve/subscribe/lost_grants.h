/*
 * lost_grants.h - finds the names that a lost region has granted to readers after the failover, in
 * the entries that this node has set aside. Their rollback has to be repeated
 * (docs/design/groups.md#readers-that-return-to-the-lost-region).
 *
 * Thread:  any that may wait for the disk.
 * Memory:  an orphan reader, and a change for each name.
 * Errors:  those of the log and of orphan.h. -EAGAIN: the log does not show the failover yet.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_LOST_GRANTS_H
#define SLUICE_SERVE_SUBSCRIBE_LOST_GRANTS_H

#include "proto/entry.pb.h"
#include "query/follow/source.h"

struct lost_grants {
    uint64_t epoch;                   /* of the log for which the changes are made */
    sluice_v1_PositionChange *change; /* of the kind ROLL_BACK; for free(), also after an error */
    size_t n, room;
    const char *doubt; /* why names may be missing for good, or NULL */
};

/* dir: the data directory. name: from orphan_find_unchecked(). */
int lost_grants_find(struct lost_grants *ret, const char *dir, const char *name,
                     const struct record_source *log);

#endif
