/*
 * node_call.h - requests of operators and of other nodes: the messages of node.proto, and
 * their answers. For the cluster thread, except for the functions of cluster.h.
 */
#ifndef SLUICE_CLUSTER_NODE_CALL_H
#define SLUICE_CLUSTER_NODE_CALL_H

#include "cluster/raft/consensus.h"
#include "cluster/peers/peer.h"

#define NEEDS_ALL_NODES "an upgrade can only be finished while all nodes run this release"

/* Reads a REPLY's body. Returns its status, or -EBADMSG if the body cannot be read. If there is
 * none, or if no answer came, ret's sentence says why. */
int node_reply_decode(sluice_v1_NodeReply *ret, const struct peer_answer *a);

/* Writes a CALL. Returns its bytes. */
size_t node_request_encode(const sluice_v1_NodeRequest *request,
                           uint8_t ret[sluice_v1_NodeRequest_size]);

/* Writes the n members m into a message, without those that have no address. */
void node_tell_members(const struct member *m, int n, sluice_v1_Member ret[CLUSTER_MEMBERS_MAX],
                       pb_size_t *ret_n);

/* Handles messages of other nodes, for peers_open(). */
extern const struct peer_handler node_peer_handler;

/* To be called before the thread ends: answers all requests that still wait. */
void node_calls_end(struct cluster *c);

/* The receiver of an answer. */
struct node_caller {
    struct cluster *c;
    struct ask *ask; /* NULL: remote */
    struct peer_caller remote;
    uint64_t epoch; /* to which the request is bound; 0: to none */
    uint64_t fence; /* for the reply to a barrier */
};

/* Passes the answer to the thread in this process that has asked; node_ask.c. */
void ask_answered(struct ask *a, int status, const sluice_v1_NodeReply *reply);
void ask_for_reconcile(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request);

/* As cluster_ask_node(), for a request to another node whose answer is plain bytes, and in two
 * steps, so that several can be under way. take() gets the bytes on the cluster thread, and never
 * after node_ask_end(). That waits for so long, frees the ask, and returns the result of take(). */
typedef int (*ask_take)(void *arg, const void *body, size_t bytes);
int node_ask_begin(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                   uint64_t timeout_ns, ask_take take, void *arg, struct ask **ret);
int node_ask_end(struct ask *a, uint64_t wait_ns);

/* Answers the request, now or later. */
void node_do(const struct node_caller *to, const sluice_v1_NodeRequest *request);
void node_answer(const struct node_caller *to, int status, const sluice_v1_NodeReply *reply);
void node_refuse(const struct node_caller *to, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Copies the caller for a later answer, after which the copy is freed. Returns NULL if there is no
 * memory; the request is answered then. */
struct node_caller *node_keep_caller(const struct node_caller *to);

/* Is this node in the epoch of the request? Otherwise the request is answered. */
bool node_shares_epoch(const struct node_caller *to);
/* Does this node lead that epoch, and may the caller change the cluster? The same. */
bool node_leads(const struct node_caller *to);

/* node_call_members.c */
void node_do_membership(const struct node_caller *to, const sluice_v1_MembershipRequest *request);
/* Answers with the status if the asking process runs at its member's recorded address. */
void node_do_witness(const struct node_caller *to, const sluice_v1_WitnessRequest *request);
/* Fills in a member's address (member.h): the place from the operator (HOST:PORT), and the rest
 * from the node itself. Returns false if the place is invalid. */
bool node_address(const char *place, const sluice_v1_NodeStatus *s,
                  char ret[sizeof((sluice_v1_Member *)0)->address]);
/* Makes a member from a node's place and its own report. The caller sets the role. Returns NULL, or
 * a sentence that says what is wrong. */
const char *node_newcomer(const struct cluster *c, uint32_t node, const char *place,
                          const sluice_v1_NodeStatus *s, struct member *ret);
#define NEWCOMER_NS_MAX (5 * NS_PER_S) /* limit for that report */

/* node_call_hurry.c */
void node_do_hurry(const struct node_caller *to, const sluice_v1_HurryRequest *request);

/* node_call_recovery.c */
void node_do_recovery(const struct node_caller *to, const sluice_v1_NodeRequest *request);

#endif
