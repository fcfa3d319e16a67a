/*
 * fixed_rollback.h - lets a fixed consumer whose share awaits a rollback read up to where the logs
 * part, and then ends its subscription with FOLLOW_TAKEN_BACK (docs/design/groups.md#rollbacks).
 *
 * The fault's position has the slot POSITION_RECORD_END, which no frame before it has. A consumer
 * that comes back with that position has therefore been told.
 *
 * Thread:  the subscription's.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_FIXED_ROLLBACK_H
#define SLUICE_SERVE_SUBSCRIBE_FIXED_ROLLBACK_H

#include "query/follow/follower.h"

/* All zero: the share awaits no rollback. */
struct fixed_rollback {
    struct ingestion_id parting; /* the last position before the fault; index 0: none is due */
    enum follow_cause cause;
    bool is_known; /* the consumer has brought a position that makes the fault needless */
};

/* A fixed consumer, when it has got its share. */
struct fixed_reader {
    uint64_t rollback_epoch;
    struct ingestion_id stored; /* the share's position */
    struct ingestion_id after;  /* the consumer's own, which is valid; index 0: it has none */
    uint64_t after_epoch;
    bool has_lost_grant; /* so a position of a later epoch does not show that it has been told */
};

/* Lets a follower that has been started end at the parting. Changes *fault if the log cannot tell
 * where that is. */
void fixed_rollback_plan(struct fixed_rollback *ret, const struct record_source *log,
                         const struct fixed_reader *reader, struct follower *f,
                         struct follow_fault *fault);
/* To be called whenever the follower has been started or run. Sets *fault at the parting, and keeps
 * a report of missed events from leading past it. at: the consumer has all events up to there. */
void fixed_rollback_check(const struct fixed_rollback *r, const struct follower *f,
                          const struct ingestion_id *at, struct follow_fault *fault);
/* The log cannot tell a new name from one that a failover has removed. */
void fixed_rollback_warn_of_new_name(struct follow_fault *ret);

#endif
