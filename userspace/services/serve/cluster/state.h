/*
 * state.h - the state of a cluster, from the answers of all members: what is wrong, how far members
 * and regions are behind, and all of it as JSON. The command, `top` and HTTP say the same.
 *
 * health.c       problems and notes
 * setup.c        those of the nodes' certificates and configurations, and clones
 * regions.c      the two regions, and what a failover would lose
 * status_json.c  the JSON of `sluice cluster status`
 *
 * Thread: any; no state.  Memory: the caller's; JSON belongs to who gets it.
 */
#ifndef SLUICE_SERVE_CLUSTER_STATE_H
#define SLUICE_SERVE_CLUSTER_STATE_H

#include <jansson.h>
#include <stdint.h>

#include "proto/admin.pb.h"
#include "serve/problem.h"

#define CLUSTER_VOTERS_MIN 3u /* as in cluster/wire/member.h */
#define CLUSTER_REGIONS    2u

/* Writes a sentence if a node's log makes no progress, by the status of the node, or "". Returns
 * ret. */
#define CLUSTER_PROBLEM_BYTES 256u
const char *cluster_log_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node, uint32_t leader,
                                uint64_t last_index, uint64_t still_ms, uint32_t lost_node);

/* Writes a sentence if a node has not caught up, by NodeStatus.behind_ms, or "". Returns ret. */
const char *cluster_behind_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node,
                                   uint64_t behind_ms);

/* Writes the sentence for two nodes whose digests differ. Returns ret. */
const char *cluster_digest_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node, uint32_t other,
                                   uint64_t index);

/* The leader. If several members say that they lead, it is the one of the highest term. NULL:
 * none. */
const sluice_v1_NodeStatus *cluster_leader(const sluice_v1_ClusterStatusResponse *s);

/* "leader", "follower", "standby", "silent" ... */
const char *cluster_role(const sluice_v1_ClusterMember *m);

/* HOST:PORT of a member's address. */
#define CLUSTER_PLACE_BYTES 272u
const char *cluster_place(char ret[CLUSTER_PLACE_BYTES], const char *address);

/* Is the asked node a member that lacks the log, which names the others? Then ret says so. */
#define CLUSTER_WAITS_BYTES 640u
bool cluster_member_waits(char ret[CLUSTER_WAITS_BYTES], const sluice_v1_ClusterStatusResponse *s);

void cluster_find_problems(const sluice_v1_ClusterStatusResponse *s, int64_t now_s,
                           const struct problem_sink *to);
/* Parts of that, for one member. */
void cluster_judge_setup(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                         int64_t now_s, const struct problem_sink *to);
void cluster_judge_access(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                          int64_t now_s, const struct problem_sink *to);
void cluster_judge_clone(const sluice_v1_ClusterStatusResponse *s, uint32_t node,
                         const struct problem_sink *to);
void cluster_judge_restart(const sluice_v1_NodeStatus *n, const struct problem_sink *to);

/* Does the asked node's list cover the cluster? One of an early release makes none. */
static inline bool cluster_has_list(const sluice_v1_ClusterStatusResponse *s)
{
    return s->has_problems && s->members_count > 0;
}
/* Divides the sentences of that list, or else those of cluster_find_problems(), between two JSON
 * arrays: one for problems that make the cluster unhealthy, and one for notes. */
void cluster_judge(const sluice_v1_ClusterStatusResponse *s, int64_t now_s, json_t *problems,
                   json_t *notes);

/* How far a member is behind the leader. */
struct cluster_lag {
    bool known;
    uint64_t entries, bytes;
    double seconds;
};
struct cluster_lag cluster_lag_of(const sluice_v1_NodeStatus *n,
                                  const sluice_v1_NodeStatus *leader);

/* 1 or 2; 0 if its address names none. */
unsigned cluster_region_of(const sluice_v1_ClusterMember *m);

/* The state of a region, as its members report it. */
struct cluster_region {
    unsigned members, answer, voters;
    uint64_t last; /* the most that one of the answering members has on its disk */
    int64_t last_time_ns;
};
void cluster_regions(const sluice_v1_ClusterStatusResponse *s,
                     struct cluster_region ret[CLUSTER_REGIONS]);
bool cluster_region_is_active(const struct cluster_region *r);

/* The committed entries that a failover to region r would lose now. */
struct cluster_loss {
    uint64_t entries, bytes;
    double seconds;
};
struct cluster_loss cluster_loss_of(const struct cluster_region *r,
                                    const sluice_v1_NodeStatus *leader);

/* An object for each region, if there are two. */
json_t *cluster_regions_json(const sluice_v1_ClusterStatusResponse *s);
void cluster_judge_regions(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to);

/* problems and notes stay the caller's. */
json_t *cluster_status_json(const sluice_v1_ClusterStatusResponse *s, json_t *problems,
                            json_t *notes);

#endif
