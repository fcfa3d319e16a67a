/*
 * groups.h - runs in which programs read as one consumer group (docs/design/groups.md), through the
 * real roster and member_stream. Their faults last twice as long, so that holds expire.
 *
 * groups.c         the nodes' connections and writers, the faults, and the end of a run
 * group_operator.c the operator's releases, seeks, skips, copies and deletions
 * group_members.c  the programs, which follow docs/reference/group-protocol.md
 * group_results.c  their shared database, and its comparison with the log
 * group_entries.c  checks of the group's entries
 * group_frames.c   checks of the frames that the nodes send
 *
 * The numbers of invariants and rules are those of the design page.
 */
#ifndef SLUICE_TESTS_SIM_GROUPS_H
#define SLUICE_TESTS_SIM_GROUPS_H

#include "serve/subscribe/member_stream.h"
#include "tests/sim/readers.h"

#define GROUPS_FIRST_SEED 9000000u
#define GROUPS_SEEDS      1000000u
#define GROUP_NAME        READER_NAME "group"
#define GROUP_OTHER_NAME  READER_NAME "other" /* a second group of the same programs */
#define GROUP_ACKS_MAX    64u                 /* under way on one connection */

#define GROUP_RARE_PATHS(X)                                                                        \
    X(SPARE, "a member is a spare")                                                                \
    X(STALLED, "a member stalls")                                                                  \
    X(HOLD_EXPIRED, "a hold expires")                                                              \
    X(LEASE_ENDED, "a node has not renewed a reading member for 15 s")                             \
    X(LATE_ENTRY, "an entry is committed after its writer gave it up")                             \
    X(LATE_COMMIT, "a commit comes after its assignment")                                          \
    X(COMMIT_BROUGHT, "a member brings its commit to another connection")                          \
    X(OUTDATED, "the database refuses an outdated member")                                         \
    X(UNDONE, "a rollback deletes results")                                                        \
    X(CATCH_UP, "a share catches up before its rollback")                                          \
    X(NEVER_COMMITS, "a member commits nothing while it catches up")                               \
    X(CONFIRMED, "a member's last generation gives a new group a rollback")                        \
    X(REBUILT, "the operator has to rebuild a share's results")                                    \
    X(DELETED, "the operator deletes the group")                                                   \
    X(COPIED, "the operator creates the group from another one")                                   \
    X(BACKLOG_LOST, "a failover removes a group that has an older backlog")                        \
    X(WENT_BACK, "a late member takes a new group back")                                           \
    X(OTHER_REFUSED, "a member with another group's generation is refused")                        \
    X(SKIPPED, "a member passes a skipped event")                                                  \
    X(NARROWED, "a deployment narrows the pattern")                                                \
    X(PRUNED, "a member is told of pruned events")                                                 \
    X(EXPIRED, "a member is told of expired events")                                               \
    X(SEEK, "the operator moves the group")

#define GROUP_PATH_NAME(name, text) GROUP_PATH_##name,
enum group_path { GROUP_RARE_PATHS(GROUP_PATH_NAME) GROUP_PATHS };

static inline bool groups_are_in(uint64_t seed)
{
    return seed >= GROUPS_FIRST_SEED && seed < GROUPS_FIRST_SEED + GROUPS_SEEDS;
}

/* All members of a run subscribe with these. */
struct group_options {
    uint32_t shares;
    bool trades_only, from_first;
    bool is_narrowed, was_deleted; /* by a deployment in this run */
    bool waits_for_outage;         /* the group begins only when a failover is going to remove it */
    bool is_paused;                /* in that outage, a member pauses after its first commit */
    bool has_commit;               /* one has done so */
    uint8_t region;                /* members join only its nodes; 0: any node */
    bool needs_seek;               /* a member was refused for its narrower pattern */
};

extern struct group_options group_options;

/* A share once an entry is applied. */
struct share_state {
    struct ingestion_id at;
    struct ingestion_id floor; /* the group began there, or an operator has skipped to there */
    uint64_t session, generation;
    uint64_t renewed_ns, term; /* of the holder's last change, and of the group's last entry */
    unsigned connection;       /* of the holder; 0: the share is free */
    bool is_wanted, is_used;
    uint64_t rollback_epoch;   /* it awaits a rollback from the end of this epoch; 0: it does not */
    uint64_t knows_epoch;      /* the group does not know of results from earlier epochs */
    bool is_new;               /* since a failover, and without a commit */
    uint64_t began_epoch;      /* in which the group first read it; 0: it has not */
    struct ingestion_id began; /* index 0 after a seek */
    uint64_t skips[GROUP_SKIPS_MAX];
};

struct group_state {
    uint64_t seek_index, seek_term; /* of the entry with the last seek, or 0 */
    uint64_t lost_grant_ns;         /* of the last ROLL_BACK that has had an effect */
    struct share_state share[];
};

struct assignment {
    sluice_v1_Assignment message;
    struct history *log;
    uint64_t generation, mask;
    const struct group_state *granted;
    bool trades_only;
    uint64_t catching_up;      /* the shares whose rollback is still to come */
    struct ingestion_id start; /* the earliest one of those shares */
    bool may_undo_kept;        /* its program has not committed while it caught up */

    struct ingestion_id sent; /* the position of its last frame */
    bool was_told;            /* of the expired range */
    struct assignment *older; /* of any member */
};

struct group_event {
    struct ingestion_id id;
    bool is_missed; /* the frame has passed it, because retention has removed it */
};

struct group_frame {
    enum { GROUP_ASSIGNMENT, GROUP_EVENTS, GROUP_POSITION, GROUP_REVOKE } kind;
    struct assignment *assignment; /* NULL: the member is a spare */
    struct ingestion_id position;
    struct group_event *event;
    size_t events;
    bool reports_range; /* of expired events */
    struct group_frame *next;
};

struct group_commit {
    const struct assignment *assignment; /* NULL: there is none */
    struct ingestion_id at;
};

struct group_connection {
    unsigned number; /* from 1; it is also the member's address */
    uint64_t session;
    uint32_t stall_s, frame_events;
    bool trades_only;
    struct sim_node *node;
    struct member_stream *stream; /* NULL: the node has closed it */
    unsigned error;               /* with which the node did so, or 0 */
    uint64_t closes_ns;         /* when the node notices that the program has gone; 0: it has not */
    struct group_frame *frames; /* under way */
    sluice_v1_Ack ack[GROUP_ACKS_MAX];
    unsigned acks;

    /* The checks' knowledge of the node's side. Times are those of the node. */
    struct history *log;
    uint64_t history;
    struct assignment *assignment;    /* NULL: it has none, or the program has ended it */
    const struct assignment *revoked; /* the last one that the program has ended */
    uint64_t results_epoch;    /* of the last generation, if that has ended; 0 once it has shares */
    bool has_other_generation; /* its member has brought one of the other group */
    struct group_commit
        lost; /* the commit that it has brought, if a failover took its generation */
    struct group_commit commit; /* the last one that has reached the node */
    uint64_t sent, finished;    /* frames with events */
    bool is_revoking, is_expected_back, has_made_name;
    uint64_t renewed_ns, silent_ns;
    uint64_t quotes_at_open_ns; /* older quotes had expired when it connected */
    struct group_connection *next_open;
};

/* main.c */
void groups_reach(enum group_path path);

/* groups.c */
void groups_draw(void); /* changes the features of an ordinary run */
void groups_step(void);
void groups_lost(const struct sim_node *n);
/* Runs until the group is balanced and has read the whole log, and then checks the database. */
void groups_finish(void);
/* Returns NULL if the node does not respond. The connection stays valid for the whole run. */
struct group_connection *groups_connect(struct sim_node *n, const sluice_v1_Subscribe *request,
                                        const struct group_commit *last);
struct group_connection *groups_connection(const char *address);
/* Sends an operator's entry. One that creates the group is dropped if it might come too late. */
void groups_send(struct sim_node *from, const sluice_v1_PositionChange *change, size_t n);

/* group_operator.c. Each writes one entry, or none. */
/* RELEASE releases some shares. SEEK and REMOVE release all, and then move the group, which is
 * mostly backwards, or delete it. */
void group_operator_change(struct sim_node *n, sluice_v1_PositionChange_Kind kind);
void group_operator_skip(struct sim_node *n);
/* Creates the group with a backlog, as `sluice subscription create --from` does. */
void group_operator_copy(struct sim_node *n);
/* Lets a member of the other group join and leave. */
void group_operator_run_other(struct sim_node *n);

/* group_members.c */
void group_members_step(void);
void group_members_stop(void);
/* Says why the running programs do not read even parts of all shares, or returns NULL. */
const char *group_members_imbalance(const struct group_state *state);

/* group_results.c. The first two are the transactions. They return false for an outdated member. */
bool group_results_assign(const struct assignment *a);
bool group_results_store(const struct group_frame *f);
/* The greatest generation in the database, or NULL. */
const struct assignment *group_results_last_generation(void);
/* Has a holder of the share handled a report of the expired range? */
bool group_results_was_told(uint32_t share);
void group_results_check_end(const struct group_state *state);

/* group_entries.c */
/* The node has applied an entry that no node knew to be committed. */
void group_entries_note(const struct sim_node *n, struct history *h, const struct log_record *r,
                        const void *payload);
void group_entries_check_prepared(const sluice_v1_PositionChange *change);
/* The latest generation that this log has granted to the other group up to an entry, or 0. */
uint64_t group_other_generation(const struct history *h, uint64_t last);
/* Has an entry of this log told the group to skip that event? */
bool group_was_skipped(const struct history *h, const struct ingestion_id *id);
/* Does the pattern match this event? */
bool group_wants(const struct committed_entry *e, uint32_t slot, bool trades_only);
/* The first entry after those that the failover at the end of this epoch has surely kept. */
uint64_t group_first_in_doubt(const struct history *h, uint64_t epoch);
/* Is the first history the second one, or has it followed from it by failovers? */
bool group_log_continues(const struct history *h, const struct history *earlier);

/* group_frames.c */
/* Checks a frame that the node has just made, and sends it. */
void group_frames_send(struct group_connection *c, const struct record_source *log,
                       const uint8_t *body, size_t bytes);
void group_frames_note_ack(struct group_connection *c, const sluice_v1_Ack *ack);
/* Checks the code that member_stream_fill() has returned, which may be 0. */
void group_frames_check_code(struct group_connection *c, unsigned code);

#endif
