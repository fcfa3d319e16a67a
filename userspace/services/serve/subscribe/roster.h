/*
 * roster.h - the members of consumer groups that are connected to this node, and the changes that
 * the node writes to the log for them (store/state/groups.h).
 *
 * The roster has no thread, clock or socket, so the simulator runs it, too. Each connection's
 * member_stream.h calls member_x(). roster_writer.h calls roster_x() in rounds: roster_prepare(),
 * and if that gave changes, roster_written() or roster_failed(). docs/design/groups.md has the
 * states.
 *
 * Thread:  any, under the roster's own lock; one round at a time. Times are monotonic.
 * Memory:  9 KiB for each member.
 * Errors:  a member is refused with an ErrorCode and a sentence.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_ROSTER_H
#define SLUICE_SERVE_SUBSCRIBE_ROSTER_H

#include "serve/subscribe/subscription.h"
#include "store/state/groups.h"
#include "store/state/stuck.h"

#define ROSTER_CHANGES_MAX 160u

struct roster;
struct group_member;

/* on_added may be NULL. It is called without the lock after each member_add(). */
[[nodiscard]] struct roster *roster_new(void (*on_added)(void *arg), void *arg);
/* All members have been removed. Safe on NULL. */
void roster_free(struct roster *r);
bool roster_is_empty(struct roster *r);

/* --- rounds ----------------------------------------------------------------------------------- */

struct roster_round {
    /* The caller sets these. */
    const struct positions *positions; /* as this node has applied them */
    bool is_behind;                    /* the node may lack recent entries */
    uint64_t epoch;                    /* the node's, read before the positions; 0: it has none */
    uint64_t now_ns, unix_ns;          /* when the round began */

    /* roster_prepare() sets these. The caller lowers n to the changes that fit into its entry. */
    sluice_v1_PositionChange change[ROSTER_CHANGES_MAX];
    struct group_member *member[ROSTER_CHANGES_MAX];
    size_t n;
    bool has_news; /* the state of a member has changed */
};

/* The reason why an entry is not known to be applied. It may still be committed. */
struct roster_failure {
    const char *sentence;
    bool is_stale; /* the node is behind its cluster, which heartbeats tell the members */
    bool is_full;  /* the cluster has no room for the entry */
};

void roster_prepare(struct roster *r, struct roster_round *round);
/* This node has applied the round's entry, and round->positions includes it. */
void roster_written(struct roster *r, struct roster_round *round);
void roster_failed(struct roster *r, struct roster_round *round, const struct roster_failure *why);

/* --- members ---------------------------------------------------------------------------------- */

/* The generation that a member brings. */
enum last_generation {
    LAST_GENERATION_NONE,
    LAST_GENERATION_ENDED, /* it is of another epoch */
    LAST_GENERATION_OWN,   /* or the log no longer knows to which group it has granted it */
    LAST_GENERATION_OF_OTHER_GROUP,
};

struct member_request {
    const sluice_v1_Subscribe *subscribe;
    const char *address;
    uint64_t epoch;            /* of the log that has these positions */
    struct ingestion_id begin; /* of a new name */
    uint64_t generation;       /* of an earlier connection in this epoch, or 0 */
    struct ingestion_id committed;
    uint64_t results_epoch;     /* as PositionChange.results_epoch */
    struct ingestion_id resume; /* as PositionChange.resume; index 0: none */
    enum last_generation last_generation;
};

/* Returns NULL without memory. */
struct group_member *member_add(struct roster *r, const struct member_request *request,
                                uint64_t now_ns);
/* The member is about to be removed, and has got events of these shares in its assignment. Each of
 * them that it has not moved counts a failure (store/state/stuck.h), unless it is expected back. */
void member_note_delivered(struct group_member *m, uint64_t shares);
/* The connection has ended, and the caller must not use the member any more. A member that is
 * expected back keeps its shares until their holds expire. Safe on NULL. */
void member_remove(struct group_member *m, bool is_expected_back);

enum member_state {
    MEMBER_NEW,      /* its first entry shows whether it fits the group */
    MEMBER_JOINING,  /* it waits for an assignment */
    MEMBER_READING,  /* or it is a spare */
    MEMBER_REVOKING, /* its program has to end the assignment */
    MEMBER_REFUSED,
};

struct member_status {
    enum member_state state;
    uint64_t grants;    /* counts its assignments */
    uint64_t leased_ns; /* its holds cannot expire before this time */
    uint64_t skips;     /* counts the changes of member_skips() */
};
struct member_status member_status(struct group_member *m);

struct member_grant {
    uint64_t number; /* as member_status.grants */
    uint64_t generation;
    struct assigned_shares shares;
    uint64_t rollback; /* the shares that await one, a bit for each */
    /* The epoch from whose end each of them is undone. 0: an earlier release has stored none, so
     * the share cannot catch up first, and is undone from its position. */
    uint64_t rollback_epoch[POSITIONS_SHARES_MAX];
    bool is_unproven; /* a share is new since a failover, and nothing shows if it had results */
};
/* Gives the latest assignment. */
void member_grant(struct group_member *m, struct member_grant *ret);
/* Gives the events that the group skips. An assignment's skips are there before its grant. */
void member_skips(struct group_member *m, struct skipped_events *ret);
/* Gives the reason for MEMBER_REFUSED. */
void member_refusal(struct group_member *m, sluice_v1_Error *ret);

/* The program has dealt with the events of its assignment up to there. Returns whether that is
 * further than before. */
bool member_commit(struct group_member *m, const struct ingestion_id *at);
/* The assignment announces no rollback of these shares, so its commits leave that pending. */
void member_catch_up(struct group_member *m, uint64_t shares);
/* The program has handled this report of expired events. */
void member_note_report(struct group_member *m, const sluice_v1_ExpiryReport *report);
/* The program has ended its assignment. */
void member_revoked(struct group_member *m);

#endif
