/*
 * regions.c - the two regions of a cluster, as their members report them, and what a failover would
 * lose now.
 */
#include <string.h>

#include "base/json/json_make.h"
#include "serve/cluster/state.h"

#define NS_PER_S 1e9

unsigned cluster_region_of(const sluice_v1_ClusterMember *m)
{
    const char *slash = strchr(m->member.address, '/');

    return slash != NULL && (slash[1] == '1' || slash[1] == '2') ? (unsigned)(slash[1] - '0') : 0;
}

void cluster_regions(const sluice_v1_ClusterStatusResponse *s,
                     struct cluster_region ret[CLUSTER_REGIONS])
{
    memset(ret, 0, CLUSTER_REGIONS * sizeof *ret);
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];
        struct cluster_region *r = &ret[cluster_region_of(m) == 2];
        /* A failover keeps all that is on the disk, also what a restarted node has not applied. */
        const int64_t end_ns = (int64_t)(m->status.end_time_ns ?: m->status.last_time_ns);

        r->members += cluster_region_of(m) != 0;
        r->voters += m->member.voter;
        r->answer += m->has_status;
        if (!m->has_status)
            continue;
        if (m->status.persisted_index > r->last)
            r->last = m->status.persisted_index;
        if (end_ns > r->last_time_ns)
            r->last_time_ns = end_ns;
    }
}

struct cluster_loss cluster_loss_of(const struct cluster_region *r,
                                    const sluice_v1_NodeStatus *leader)
{
    struct cluster_loss loss = { 0 };
    uint64_t held = leader->last_index + 1 - leader->first_index;

    if (leader->commit_index <= r->last)
        return loss;
    loss.entries = leader->commit_index - r->last;
    if (held > 0)
        loss.bytes =
            (uint64_t)((double)leader->content_bytes / (double)held * (double)loss.entries);
    if ((int64_t)leader->last_time_ns > r->last_time_ns && r->last_time_ns != 0)
        loss.seconds = (double)((int64_t)leader->last_time_ns - r->last_time_ns) / NS_PER_S;
    return loss;
}

bool cluster_region_is_active(const struct cluster_region *r)
{
    return r->voters >= CLUSTER_VOTERS_MIN;
}

json_t *cluster_regions_json(const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    struct cluster_region all[CLUSTER_REGIONS];
    json_t *list = json_array();

    cluster_regions(s, all);
    for (unsigned i = 0; i < CLUSTER_REGIONS && all[0].members > 0 && all[1].members > 0; i++) {
        const struct cluster_region *r = &all[i];
        json_t *o = JSON_MAKE(
            MEMBER("region", i + 1), MEMBER("active", json_boolean(cluster_region_is_active(r))),
            FIELDS(r, members, answer, voters), MEMBER("persistedIndex", r->last));

        if (leader != NULL && leader->region_index > 0 &&
            r->answer > r->members / 2) { /* otherwise, it is not known */
            const struct cluster_loss loss = cluster_loss_of(r, leader);

            JSON_ADD(o, MEMBER("durableIndex", leader->region_index),
                     MEMBER("lossEntries", loss.entries), MEMBER("lossBytes", loss.bytes),
                     MEMBER("lossSeconds", loss.seconds));
        }
        json_array_append_new(list, o);
    }
    return list;
}

void cluster_judge_regions(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    struct cluster_region all[CLUSTER_REGIONS];

    cluster_regions(s, all);
    if (leader != NULL && leader->change[0] == '\0' && all[0].voters > 0 && all[1].voters > 0) {
        problem_say(to, PROBLEM_BOTH_REGIONS_VOTE, "",
                    "both regions vote, and no switchover is under way: end it by sluice cluster "
                    "switchover --to %u",
                    all[0].answer >= all[1].answer ? 1 : 2);
    }
    for (unsigned i = 0; i < CLUSTER_REGIONS; i++) {
        const struct cluster_region *r = &all[i], *other = &all[1 - i];

        /* Only a node of the standby region can begin a failover. */
        if (s->self.region == i + 1 && r->voters == 0 && r->answer > r->members / 2 &&
            other->answer <= other->members / 2)
            problem_advise(to, PROBLEM_NO_LEADER, "sluice cluster failover --to %u --dry-run",
                           i + 1);
        if (r->members == 0 || r->voters > 0 || r->answer > r->members / 2)
            continue;
        problem_say(to, PROBLEM_REGION_DOWN, "",
                    "%u of %u nodes of region %u answer: nothing can be durable in both regions",
                    r->answer, r->members, i + 1);
    }
}
