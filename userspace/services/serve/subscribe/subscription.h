/*
 * subscription.h - the events that one reader wants, and its position in the log.
 *
 * It is a receiver of query/follow/follower.h, which makes frames of the events, and errors of the
 * follower's faults.
 *
 * Thread:  one at a time, and so for the log that it is given.
 * Memory:  the compiled pattern; with a pattern that asks for the risk score, that of
 *          query/index/risk/risk.h.
 * Errors:  an ErrorCode of wire.proto, with a sentence, and for some codes a position.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_SUBSCRIPTION_H
#define SLUICE_SERVE_SUBSCRIBE_SUBSCRIPTION_H

#include <stddef.h>
#include <stdint.h>

#include "proto/entry.pb.h"
#include "proto/wire.pb.h"
#include "query/follow/position.h"
#include "serve/subscribe/error.h"
#include "serve/subscribe/request_check.h"
#include "store/state/share_rollback.h"
#include "store/state/stuck.h"

/* The least room that subscription_fill() needs: for the largest event, and the fields around
 * it. */
#define SUBSCRIPTION_ROOM_MIN (72u * 1024)

struct subscription;

/* 0 or an ErrorCode; then ret_error is filled in, but for `closing`. */
unsigned subscription_open(struct subscription **ret, const struct record_source *log,
                           const sluice_v1_Subscribe *request, sluice_v1_Error *ret_error);
void subscription_close(struct subscription *s); /* safe on NULL */

/* The position after which it has begun; index 0: it has begun with the log. */
void subscription_begun(const struct subscription *s, struct ingestion_id *ret);

/* The warning of its first frame if its `after` is in doubt, or else NULL. */
const struct follow_fault *subscription_warning(const struct subscription *s);

/* The state of a name in the cluster, at the moment when a program has got it. */
struct subscription_name {
    struct ingestion_id at;  /* the last position that was acknowledged */
    bool continued;          /* the program had the name before, and no other program since */
    bool is_new;             /* this request has made the name */
    uint64_t rollback_epoch; /* it awaits a rollback from the end of this epoch, or 0 */
    uint64_t epoch;          /* of the entry that gave the program the name, or an earlier one */
    bool has_lost_grant;     /* its rollback may be a repeated one */
};

static inline struct subscription_name subscription_name_of(const sluice_v1_NamedPosition *held)
{
    return (struct subscription_name){ .at = { held->epoch, held->index, held->slot },
                                       .continued = held->continued,
                                       .is_new = held->moved_ns == held->renewed_ns,
                                       .rollback_epoch = share_rollback_epoch(held, 1),
                                       .epoch = held->term >> CLUSTER_EPOCH_SHIFT,
                                       .has_lost_grant = held->lost_grant_ns != 0 };
}

/* A subscription with a name calls this once, before it is filled. It then begins where the cluster
 * or the program says. Returns as subscription_open(). */
unsigned subscription_resume(struct subscription *s, const struct record_source *log,
                             const struct subscription_name *name, sluice_v1_Error *ret_error);
/* After subscription_resume() or an error: returns the log's epoch if the name's rollback is done
 * with, or else 0. */
uint64_t subscription_told_epoch(const struct subscription *s);
/* Takes an acknowledgement. Returns false for a position that another connection has given, or
 * that a failover has taken back. */
bool subscription_ack(struct subscription *s, const struct record_source *log,
                      const struct ingestion_id *at);
/* Has it ended, and has a program with a name acknowledged all events that it was given? */
bool subscription_is_over(const struct subscription *s);
/* Gives the position of the last frame. Returns false if a failover may have taken it back. */
bool subscription_end(const struct subscription *s, const struct record_source *log,
                      struct ingestion_id *ret);
/* After an error: does the name move past the events that the program was told it has missed? */
bool subscription_skips(const struct subscription *s, struct ingestion_id *ret_to);

/* Is there something to do? */
bool subscription_is_due(const struct subscription *s, const struct record_source *log,
                         uint64_t now_ns);

/* Writes the body of an Events frame, without its tag and length, into room of at least
 * SUBSCRIPTION_ROOM_MIN bytes, after a bounded piece of work; *ret_bytes is 0 when there is nothing
 * to say. Returns 0 or an ErrorCode. now_ns is monotonic. */
unsigned subscription_fill(struct subscription *s, const struct record_source *log, uint64_t now_ns,
                           uint8_t *to, size_t room, size_t *ret_bytes, sluice_v1_Error *ret_error);

/* Lets heartbeats begin before the first frame, which a named subscription has to wait for. */
void subscription_start_heartbeats(struct subscription *s, uint64_t now_ns);
/* Is the heartbeat due that the request has asked for? */
bool subscription_heartbeat_is_due(const struct subscription *s, uint64_t now_ns);
/* Writes a heartbeat as subscription_fill() writes its frame, and returns its length. */
size_t subscription_heartbeat(struct subscription *s, const struct record_source *log,
                              uint64_t now_ns, uint8_t *to, size_t room);

/* Did the last frame say that the subscription has ended? */
bool subscription_has_ended(const struct subscription *s);

/* --- for a member of a consumer group (member_stream.h) --------------------------------------- */

struct assigned_shares {
    uint64_t mask; /* one bit for each share */
    struct ingestion_id after[POSITIONS_SHARES_MAX];
    /* The expired events that an earlier holder of each share was told of. */
    sluice_v1_ExpiryReport reported[POSITIONS_SHARES_MAX];
    /* As in struct recall_past. */
    struct ingestion_id began[POSITIONS_SHARES_MAX];
    uint64_t began_entry;
    struct ingestion_id until; /* the end of a record, at which it stops; index 0: it goes on */
    bool is_new; /* this request has made the name, so it expects no events that had expired */
};

/* Reads these shares from now on, each from its own position. There is at least one. */
void subscription_assign(struct subscription *s, const struct record_source *log,
                         const struct assigned_shares *shares);
/* Borrows the list, which may change between two frames, and omits its events from now on. */
void subscription_leave_out(struct subscription *s, const struct skipped_events *skipped);
/* Is the frame that subscription_fill() has just made one that the program has to finish? */
bool subscription_frame_is_work(const struct subscription *s);
/* The shares of that frame's events. */
uint64_t subscription_frame_shares(const struct subscription *s);
/* Have the frames reached assigned_shares.until? */
bool subscription_has_caught_up(const struct subscription *s);
/* Must the member be told now that it has missed events? */
bool subscription_has_missed(const struct subscription *s);
/* Puts that report into a frame, and continues after the missed events. */
void subscription_pass_missed(struct subscription *s, const struct record_source *log,
                              uint64_t now_ns, sluice_v1_Events *frame);
/* The report of expired events that the assignment's last Ack has passed, or NULL. */
const sluice_v1_ExpiryReport *subscription_acked_report(const struct subscription *s);

#endif
