/*
 * forward.h - blocks to the leader, and their results back: forward.c, and forward_leader.c at the
 * leader. The cluster thread's.
 */
#ifndef SLUICE_CLUSTER_FORWARD_H
#define SLUICE_CLUSTER_FORWARD_H

#include "cluster/log/block.h"

#define CLUSTER_FORWARD_WINDOW 8u /* of a node's blocks with the leader: 2.2 MiB */
#define CLUSTER_LATE_WINDOW    4u /* and of its late ones */

struct cluster;
struct forward_pool;

struct forward {
    uint64_t process, last_id;
    unsigned waiting;     /* blocks among the answers that nobody has decided about yet */
    unsigned late;        /* late ones of those */
    uint64_t blocked_ns;  /* until then nothing is sent: no connection, or it was not taken */
    uint64_t crossed_ns;  /* the blocks that were sent before this time have left the link */
    uint64_t progress_ns; /* when the leader last decided about a block of a backlog */
    uint64_t term;        /* of the last sending, and to whom it went */
    uint16_t to;
    uint32_t place;            /* of that among the sendings (peer_forward.h) */
    bool anew;                 /* the next one is the oldest block that waits */
    struct forward_pool *pool; /* for blocks of other nodes; NULL: there was none yet */
    unsigned unsent;           /* answers in it that could not be posted */
    uint64_t sent, resent;     /* blocks; resent after a time in which no answer came */
};

#define FORWARDED_WORKER UINT32_MAX       /* block.worker: another node's */
#define RECONCILE_WORKER (UINT32_MAX - 1) /* of an orphan file */
static inline bool is_of_worker(const struct block *b)
{
    return b->worker < RECONCILE_WORKER && !b->of_rules;
}
void forward_init(struct cluster *c);
void forward_fini(struct cluster *c);                 /* after log_close() */
int forward_turn(struct cluster *c, uint64_t now_ns); /* the work done or a negative errno */
uint64_t forward_deadline_ns(const struct cluster *c, uint64_t now_ns);
/* Posts: see node_receive(). */
int forward_receive(struct cluster *c, uint16_t from, const void *body, size_t bytes);
int forward_receive_answer(struct cluster *c, uint16_t from, const void *body, size_t bytes);
/* The node ends, and no write is under way: what is not decided about is refused, whoever would
 * have to decide. */
void forward_give_up(struct cluster *c);
/* A connection to or from that node is lost, and the blocks or answers on it may be. */
void forward_lost(struct cluster *c, uint16_t node);
/* A block of this node's workers, among the answers, is for the leader to decide about. */
void forward_begin(struct cluster *c, struct block *b);
/* A block is decided. If it was sent before, it may have met itself in the log. */
void forward_decided(struct cluster *c, const struct block *b);
/* This leader has refused a block, of any origin, while it goes on leading. */
void forward_refused(struct cluster *c, const struct block *b);
/* Is it a block of another node that must be sent again, because one before it was refused? */
bool forward_would_overtake(const struct block *b);
/* A block of another node is decided about. Takes it. Returns 0 or a negative errno. */
int forward_answer(struct cluster *c, struct block *b);
/* Those that could not be told so, once more; when that is due. */
int forward_answer_again(struct cluster *c, uint64_t now_ns);
uint64_t forward_answer_due_ns(const struct cluster *c);

static inline bool forward_waits(const struct block *b) { return b->forward.id != 0; }

#endif
