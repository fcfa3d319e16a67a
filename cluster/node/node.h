/*
 * node.h - the room of a node as a whole, which is opened, and then takes turns.
 *
 *   node_open.c           opens it, and closes and opens it again
 *   node.c                its turns
 *   change.c              changes members and leader when an operator asks for it
 *   change_add.c          adds members, also all others to a single node
 *   change_request.c      checks and describes such a request
 *   joining.c             finishes an addition or replacement without its operator
 *   bootstrap.c           a new cluster, made from nodes that wait
 *   grow.c                a node that is alone, with its own log or a copied one
 *   node_call.c           answers the requests of operators, and of other nodes for them
 *   node_call_members.c   answers those to change the members
 *   node_call_recovery.c  answers those after the loss of a region
 *   node_ask.c            passes requests of this process to the node that has to answer
 *   upgrade.c             decides whether a format may be written
 *   clocks.c              asks the other members what their clocks show
 *   compare.c             the thread that compares events that came again in other bytes
 */
#ifndef SLUICE_CLUSTER_NODE_H
#define SLUICE_CLUSTER_NODE_H

#include "cluster/raft/consensus.h"

struct hello;

enum change_step {
    CHANGE_NONE,
    CHANGE_BEGINS, /* its first entry is not in the log yet */
    CHANGE_WORKS,
    CHANGE_ENDS,   /* the entry with its result is not in the log yet */
    CHANGE_LOGGED, /* that entry is not committed yet */
};

struct members {
    struct member m[CLUSTER_MEMBERS_MAX];
    unsigned n;                      /* 0: not read yet */
    uint64_t committed, uncommitted; /* the entries of that configuration */
};

/* The operation under way; change.c. */
struct member_change {
    enum change_step step;
    struct change_request request;
    void (*done)(void *arg, int result, const char *sentence);
    void *arg;
    uint64_t term; /* the operation ends with this term */
    uint64_t begun_ms, deadline_ms;
    uint64_t result_index; /* of the result's entry */
    int result;
    char sentence[CHANGE_SENTENCE_BYTES];
    char waits[CHANGE_SENTENCE_BYTES / 2]; /* the reason to wait; may be empty */
    uint16_t catching_up;           /* the node whose catch-up this operation has begun; 0: none */
    uint64_t round_index, round_ms; /* a cluster of one grows: the others need this entry since */
    bool told;                      /* the next leader has been told to take over */
    bool back;                      /* a switchover is being taken back; why: the reason */
    char why[CHANGE_SENTENCE_BYTES / 2];
    uint16_t transfer_to;
    uint64_t transfer_due_ms;
    struct members now;
    bool has_begun;  /* its first entry is in the log */
    bool is_resumed; /* the leader has begun it by itself */
    /* The nodes that are joining since its first entry, and those that remain if it is refused. */
    sluice_v1_Joinings joining, joining_if_refused;
    /* The operation that takes its place (change.c); next_done NULL: none. */
    struct change_request next;
    void (*next_done)(void *arg, int result, const char *sentence);
    void *next_arg;
};

/* The start of this node in its cluster; bootstrap.c. */
struct beginning {
    struct found *found;            /* a new cluster that this node is creating */
    struct cluster_bootstrap given; /* the beginning that this node got while it waited */
    uint8_t join_id[16];            /* the cluster that it was offered a place in */
    uint8_t offer_id[16];           /* the cluster whose node is being asked about it */
    uint8_t offer_log_id[16];       /* the id with which that cluster's log began */
    uint64_t offer_epoch;           /* of that one */
    uint64_t founding_ns;           /* until then, the rounds of one that has asked may last */
    uint32_t version;               /* that all nodes of `given` speak; 0: not known */
    bool is_given, is_offered, asks;
    bool is_wiped;              /* a cluster knows its id with another directory */
    char note[LOG_ERROR_BYTES]; /* why it waits */
    bool has_place;             /* its membership says where it listens; grow.c */
    uint64_t sealed;            /* the entry that ended a copied log; grow.c */
};

/* node.c */
/* Opens the disk and reads the state. */
int node_prepare(struct cluster *c);
/* Does it still belong to no cluster? After node_prepare(). */
bool node_waits(const struct cluster *c);
/* Recovers the log and applies the committed entries. If other nodes are needed for that, the turns
 * do it: c->repairing is set until then. */
int node_open(struct cluster *c);
/* Returns the work done, 0 if nothing can be done before node_deadline_ns() or a completion, or a
 * negative errno. */
int node_turn(struct cluster *c);
uint64_t node_deadline_ns(const struct cluster *c, uint64_t now_ns);

/* Takes a message of another node, with its body aligned to 8 and borrowed. Returns 0, -EAGAIN if
 * it has to be passed again after a completion (later messages wait), -EBADMSG if the sender sends
 * invalid messages, or a final error. */
int node_receive(struct cluster *c, uint16_t from, enum peer_type type, const void *body,
                 size_t bytes);

bool node_disk_is_full(struct cluster *c); /* as far as it knows, and asks again */
/* Names the disk or link that delays this node. Returns the kind of the sentence, which may be
 * empty. */
sluice_v1_FaultKind node_describe_delay(const struct cluster *c, char ret[CLUSTER_DELAY_BYTES]);
/* A node that gets its environment from the caller: for cluster.c, and tests. */
[[nodiscard]] struct cluster *node_new(const struct cluster_config *config,
                                       const struct cluster_app *app,
                                       const struct node_environment *environment);
void node_free(struct cluster *c);

/* change_request.c */
/* Returns NULL, or a sentence that says what is wrong. */
const char *change_check(const struct change_request *r);
void change_describe(const struct change_request *r, char *ret, size_t bytes);
/* The members that it adds: 0 to r->others_n. */
const struct member *change_added(const struct change_request *r, unsigned i);
/* Says what they are now. */
void change_tell_added(const struct change_request *r, char *ret, size_t bytes);

/* change.c */
/* done is called once, perhaps before this returns; not if the node ends first. Returns 0, or the
 * result that done got if the operation was refused at once. */
int change_begin(struct cluster *c, const struct change_request *r,
                 void (*done)(void *arg, int result, const char *sentence), void *arg);
int change_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
void change_stop(struct cluster *c);                 /* the engine stops, and the operation ends */
/* Writes the name of the change that is under way, and its reason to wait; "": there is none. */
void change_tell_status(const struct cluster *c, char *ret, size_t bytes);

/* change_add.c */
/* Is `new` that member, with its directory, at another address? `was` may be NULL. */
bool change_moves(const struct member *was, const struct member *new);

/* joining.c */
/* The rows of the list that are still unfinished. For the leader. */
sluice_v1_Joinings joining_list(struct cluster *c, const sluice_v1_Joinings *list);
void joining_tell_status(struct cluster *c, sluice_v1_NodeStatus *ret);
void joining_begin(struct cluster *c); /* sets both lists of the operation that begins */
int joining_turn(struct cluster *c, uint64_t now_ns);
uint64_t joining_deadline_ns(const struct cluster *c, uint64_t now_ns);

/* bootstrap.c */
/* A node has connected to this one, and one of the two belongs to no cluster. */
void node_offered(struct cluster *c, const struct hello *h);
/* Accepts it, or writes the reason against it into sentence. */
int found_take(struct cluster *c, const sluice_v1_Bootstrap *b, char sentence[LOG_ERROR_BYTES]);
/* The members that this node began with, beside its status; none: it did not begin a cluster. */
void found_tell(struct cluster *c, sluice_v1_NodeStatus *ret);

/* grow.c */
[[nodiscard]] int grow_turn(struct cluster *c,
                            uint64_t now_ns); /* the work done or a negative errno */
uint64_t grow_deadline_ns(const struct cluster *c, uint64_t now_ns);

/* node_call.c */
void node_tell_status(struct cluster *c, sluice_v1_NodeStatus *ret);
/* Returns a sentence that says why the node waits, or "". A repair comes before a failover. */
const char *node_note(const struct cluster *c);

#endif
