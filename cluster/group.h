/*
 * group.h - group commit: holds the workers' small blocks until their group is due, and joins them
 * into one block. docs/design/raft.md has the rules and invariants.
 *
 * Thread:  the cluster thread's. The workers use only struct cluster_schedule and group_is_small().
 * Memory:  group_init() maps GROUP_JOINED_MAX blocks, which take memory from their first use on.
 * Limits:  while all of these are in use, blocks are released without being joined.
 */
#ifndef SLUICE_CLUSTER_GROUP_H
#define SLUICE_CLUSTER_GROUP_H

#include "cluster/cluster.h"

#define GROUP_SMALL_EVENTS    64u
#define GROUP_SMALL_BYTES     (32u << 10)
#define GROUP_JOINED_MAX      32u
#define GROUP_SAVED_INTERVALS 8u
#define GROUP_PER_ROUND_TRIP  6u /* at a far node */

/* Blocks that are linked by `next`. */
struct group_list {
    struct block *first, *last;
};

struct group {
    struct cluster_group_config config;
    struct cluster_schedule *schedule;
    struct group_list held, released;
    uint64_t held_ns;     /* when the first held block arrived */
    uint64_t paid_ns;     /* the groups so far have used up the time until then */
    uint64_t response_ns; /* the leader's estimated response time; 0: unknown, or this node leads */
    uint64_t answered_ns; /* when a grouped block was last answered */
    unsigned in_progress; /* grouped blocks that are not answered yet, including the held ones */
    unsigned lone_groups; /* in a row */
    struct group_sharer {
        uint16_t node;
        uint16_t records; /* small ones of that node, for which no group has paid yet */
    } sharer[CLUSTER_MEMBERS_MAX];
    struct group_pool *pool; /* NULL: group commit is off */
};

/* bytes: of the block's header and events. */
static inline bool group_is_small(uint32_t events, uint32_t bytes)
{
    return events < GROUP_SMALL_EVENTS && bytes < GROUP_SMALL_BYTES;
}

/* Borrows the schedule, which may be NULL if the interval is 0. Returns 0 or -ENOMEM. */
int group_init(struct group *g, struct cluster_group_config config,
               struct cluster_schedule *schedule);
/* The log and the app must have given back all joined blocks. */
void group_fini(struct group *g);

/* Takes any block that was submitted through a link. */
void group_add(struct group *g, struct block *b, uint64_t now_ns);
/* The time at which group_release() is due, or UINT64_MAX if no block is held. */
uint64_t group_due_ns(const struct group *g);
/* Joins and releases the held blocks, if there are any, and schedules the next group. */
void group_release(struct group *g, uint64_t now_ns);
/* Gives the next released block, or NULL. */
struct block *group_next(struct group *g);
/* Takes such a block back with its result. Returns the list of submitted blocks that it stands for.
 * scratch: BLOCK_BYTES_MAX. */
struct block *group_answer(struct group *g, struct block *b, void *scratch, uint64_t now_ns);

/* A block of another node has entered this node's log. */
void group_note_foreign(struct group *g, const struct block_header *h);
/* The leader has decided a forwarded block within this time. 0: this node leads. */
void group_note_response(struct group *g, uint64_t ns);

#endif
