/*
 * failover.h - the room of failover: a region goes on in a new epoch, without the other one.
 *
 *   failover.c          the node that leads the others of its region there
 *   failover_members.c  the members with which the region goes on
 *   enter_epoch.c       recovery: a node is brought into a later epoch, in a failover or when it
 *                       comes back after one
 *   copy_log.c          its log becomes another node's
 *   rewind.c            freed records come back from the bucket, if the logs part before them
 *   orphan.c            entries that are not in that log, in files of their own (orphan.h)
 *   orphan_unchecked.c  marks those files until they are searched for readers to roll back
 *   reconcile.c         offers the events in such files to the cluster again
 *   reconcile_read.c    joins their records into large blocks for that
 *
 * Entries that are only missing or damaged are for repair (repair/repair.h).
 */
#ifndef SLUICE_CLUSTER_FAILOVER_H
#define SLUICE_CLUSTER_FAILOVER_H

#include "cluster/failover/orphan.h"
#include "cluster/raft/consensus.h"
#include "cluster/wire/peer_recover.h"

#define RECOVERY_WAY_OUT                                                                           \
    "stop it, and save the events that only it has with `sluice replay --dir`. Then replace this " \
    "node with `sluice cluster remove --dead` and `add` (the runbook: \"A node cannot rejoin\")"

enum recovery_copy {
    COPY_NONE,
    COPY_SEARCH,    /* for where the two logs part */
    COPY_SET_ASIDE, /* what is behind that here */
    COPY_CUT,
    COPY_FETCH,
    COPY_DONE,
};

/* What is being set aside. */
struct orphan {
    int file; /* -1: nothing */
    uint64_t next, offset;
    uint64_t own; /* of events_own, that are in it */
    struct orphan_head head;
    struct orphan_note withdrawals, schemas;
};

/* One round of rewind.c. */
struct rewind {
    uint64_t last; /* the base that is being lowered; 0: no round is under way */
    uint64_t again_ns;
    uint64_t unpruned; /* see NodeReply */
    int result;
    bool has_changed; /* the base, perhaps */
    char error[LOG_ERROR_BYTES];
};

struct recovery_finish {
    struct peer_recover head;
    uint8_t audit[PEER_RECOVER_AUDIT_MAX], change[CLUSTER_CONFIGURATION_BYTES_MAX];
};

struct recovery {
    /* To another's log. */
    enum recovery_copy copy;
    uint16_t source;                     /* whose it is */
    uint64_t target;                     /* its end */
    uint8_t target_digest[SHA256_BYTES]; /* of the chain there */
    uint64_t differs, probe;             /* different there, but not at c->shared; asked about */
    uint64_t next;                       /* of what comes */
    int64_t granted;                     /* bytes that may come yet */
    uint64_t ask_ns, retry_ns, heard_ns;
    struct orphan orphan;
    struct rewind rewind;

    /* By a coordinator. */
    bool asked; /* and not answered yet */
    uint16_t asker;
    struct peer_recover request;
    struct recovery_finish finish;

    /* By itself. */
    uint16_t newer_from; /* who is to be asked about c->newer_epoch */
    uint16_t newer_last; /* who was */
    bool newer_asked;    /* nobody has spoken since */
    uint64_t look_ns;
    bool rejoins;
    uint16_t rejoin_source;
    uint64_t rejoin_index;
    uint8_t rejoin_digest[SHA256_BYTES];

    char note[LOG_ERROR_BYTES]; /* for status */
};

enum failover_step {
    FAILOVER_NONE,
    FAILOVER_LOOK,
    FAILOVER_PROMISE,
    FAILOVER_COPY,
    FAILOVER_FINISH,
};

#define FAILOVER_LOOKED   1u /* what a node has answered; a set */
#define FAILOVER_PROMISED 2u
#define FAILOVER_REFUSED  4u
#define FAILOVER_COPIED   8u
#define FAILOVER_FINISHED 16u
#define FAILOVER_MEMBER   32u

struct failover_node {
    uint16_t node;
    bool other; /* of another region, or declared dead: it is looked at, and not counted */
    bool dead;
    bool voter; /* of the region that is to go on */
    unsigned marks;
    struct peer_recover seen; /* the last LOOK, then the first PROMISE */
    uint64_t committed;       /* the highest of the two, if its log is the same */
};

/* The failover that this node leads; failover.c. */
struct failover {
    enum failover_step step;
    struct failover_request request;
    void (*done)(void *arg, int result, const struct failover_report *report);
    void *arg;
    uint64_t epoch, attempt;
    uint64_t step_ns, deadline_ns, repeat_ns, enough_ns;
    struct failover_node node[CLUSTER_MEMBERS_MAX];
    unsigned nodes;
    unsigned voters_needed;  /* failover_voters_needed() */
    uint16_t best;           /* whose log it is */
    struct peer_recover log; /* that one's end */
    uint64_t time_ns;
    uint8_t audit[PEER_RECOVER_AUDIT_MAX], change[CLUSTER_CONFIGURATION_BYTES_MAX];
    uint32_t audit_bytes, change_bytes;
    struct failover_report report;
};

/* enter_epoch.c */
/* A frame of a sender of this epoch: is this node to hear it now? Takes note of later epochs. */
bool recovery_hears(struct cluster *c, uint16_t from, uint32_t type, uint64_t epoch);
int recovery_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t recovery_deadline_ns(const struct cluster *c, uint64_t now_ns);
/* A request, of this node's own coordinator, too. */
int recovery_asked(struct cluster *c, uint16_t from, const struct peer_recover_view *v);
/* For node_receive(). */
int recovery_receive(struct cluster *c, uint16_t from, const void *body, size_t bytes);
bool recovery_expects(const struct cluster *c, uint16_t from);
int recovery_fetched(struct cluster *c, uint16_t from, const void *body, size_t bytes);
void recovery_forget(struct cluster *c); /* what is under way; frees what it holds */

/* copy_log.c */
/* This fenced node's log is to be node `source`'s, up to there. */
void recovery_copy_begin(struct cluster *c, uint16_t source, uint64_t index,
                         const uint8_t digest[SHA256_BYTES]);
/* The work done or a negative errno; c->recovery->copy is COPY_DONE in the end. */
int recovery_copy_turn(struct cluster *c, uint64_t now_ns);

/* failover.c */
/* done is called once, perhaps before this returns; not when the node ends first. Returns 0, what
 * done was told if it was refused at once, or an error that is final. */
int failover_begin(struct cluster *c, const struct failover_request *r,
                   void (*done)(void *arg, int result, const struct failover_report *report),
                   void *arg);
int failover_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t failover_deadline_ns(const struct cluster *c, uint64_t now_ns);
int failover_answered(struct cluster *c, uint16_t from, const struct peer_recover *a);

/* failover_leaders.c */
struct failover_node *failover_asked_node(struct failover *f, uint16_t node); /* or NULL */
const struct failover_node *failover_find_led(struct failover *f);
bool failover_expects_old_leader(struct failover *f);

/* failover_members.c */
bool failover_is_dead(const struct failover_request *r, uint16_t node); /* as it was declared */
/* The members with which the region goes on: all of it vote, without the dead and with those that
 * are fresh, and the others do not. m has room for all. Returns how many there are, or -E2BIG. */
int failover_members(const struct failover_request *r, struct member *m, unsigned n);
/* So many of the region's own voters, together, have all that was committed; 0: it has fewer, and
 * what only the others have is lost with them; or somebody has said that it may be. */
unsigned failover_voters_needed(const struct failover_request *r, const struct member *m,
                                unsigned n);
/* Does the log end during a change that an operator has begun, or do its last entries not tell? */
bool failover_meets_change(struct cluster *c);
/* Who is declared dead, and who is new: does it fit this node's configuration? Returns NULL, or
 * what is wrong. */
const char *failover_check(const struct cluster *c, const struct failover_request *r,
                           const struct member *now, unsigned n);
/* Are the members what an attempt before has begun with? */
bool failover_is_done(const struct failover_request *r, struct member *m, unsigned n);

/* reconcile.c */
/* Sends a request to that epoch's leader, and gives its result to reconcile_asked(). */
typedef void reconcile_ask(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request);
void reconcile_asked(struct cluster *c, int status, uint64_t index);
/* All files of this node that were not offered yet. done is called once, perhaps before this
 * returns; not when the node ends first. Returns false if it was refused at once. */
bool reconcile_begin(struct cluster *c, reconcile_ask *ask,
                     void (*done)(void *arg, int result, const struct reconcile_report *report),
                     void *arg);
/* Tells a reconcile that has just begun about the other nodes' files. */
void reconcile_set_request(struct cluster *c, const sluice_v1_ReconcileRequest *request);
void reconcile_tell_progress(const struct cluster *c, sluice_v1_NodeStatus *ret);
int reconcile_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t reconcile_deadline_ns(const struct cluster *c, uint64_t now_ns);
void reconcile_answered(struct cluster *c, struct block *b); /* a block of its is decided */
void reconcile_close(struct cluster *c);                     /* after log_close() */

/* orphan.c */
/* Begins to set aside the log's entries from first to last, its end. Returns 0; 1: a file has them,
 * for the same epoch; or a negative errno. */
[[nodiscard]] int orphan_create(struct cluster *c, uint64_t first, uint64_t last, uint64_t into);
[[nodiscard]] int
orphan_write(struct cluster *c); /* a piece: 1: more; 0: it is done; or an error, and closed */
void orphan_close(struct cluster *c);
/* Removes a file that an earlier process had begun to write. To be called after a start, before
 * orphan_create(). */
void orphan_forget_new(const char *dir);

/* rewind.c. Begins a round, unless the last one has just failed. Until rewind.last is 0 again, only
 * rewind_turn() may take turns. They return the work done, or a final error. */
int rewind_begin(struct cluster *c, uint64_t now_ns);
int rewind_turn(struct cluster *c, uint64_t now_ns);
/* For a node that runs: undoes a prune that a failover has cut. Returns 0, or a final error. */
int rewind_prune(struct cluster *c, uint64_t now_ns);

#endif
