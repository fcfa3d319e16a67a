/*
 * status_json.c - the status of a cluster as JSON, for `sluice cluster status --json` and HTTP.
 */
#include "base/hex.h"
#include "base/json/json_make.h"
#include "serve/cluster/state.h"

#define NS_PER_S 1e9

struct cluster_lag cluster_lag_of(const sluice_v1_NodeStatus *n, const sluice_v1_NodeStatus *leader)
{
    struct cluster_lag lag = { .known = leader != NULL };
    uint64_t held;

    if (leader == NULL || n->applied_index >= leader->commit_index)
        return lag;
    held = leader->last_index - leader->first_index + 1;
    lag.entries = leader->commit_index - n->applied_index;
    lag.bytes = (uint64_t)((double)leader->content_bytes / (double)held * (double)lag.entries);
    if (leader->last_time_ns > n->last_time_ns && n->last_time_ns != 0)
        lag.seconds = (double)(leader->last_time_ns - n->last_time_ns) / NS_PER_S;
    return lag;
}

static json_t *member_json(const sluice_v1_ClusterMember *m, const sluice_v1_NodeStatus *leader)
{
    const sluice_v1_NodeStatus *n = &m->status;
    char place[CLUSTER_PLACE_BYTES], digest[2 * sizeof n->digest + 1];
    struct cluster_lag lag = cluster_lag_of(n, leader);
    json_t *o =
        JSON_ADD(json_object(), FIELDS(&m->member, node, voter), MEMBER("role", cluster_role(m)),
                 MEMBER("address", cluster_place(place, m->member.address)));

    if (!m->has_status)
        return JSON_ADD(o, MEMBER("silent", m->sentence));
    JSON_ADD(o, FIELDS(n, zone, region, version, term, epoch, leader, first_index, last_index,
                       persisted_index, commit_index, applied_index, last_time_ns));
    if (lag.known)
        JSON_ADD(o, MEMBER("lagEntries", lag.entries), MEMBER("lagBytes", lag.bytes),
                 MEMBER("lagSeconds", lag.seconds));
    return JSON_ADD(o, FIELDS(n, log_bytes, disk_free_bytes, disk_full),
                    MEMBER("certificateUntil", n->certificate_until_s),
                    MEMBER("certificateEndsWith", n->cas.ending), MEMBER("release", n->version),
                    MEMBER("digest", hex_put(digest, n->digest, sizeof n->digest)),
                    FIELDS(n, change),
                    MEMBER_IF(n->needs.http_url[0] != '\0', "httpUrl", n->needs.http_url));
}

/* NULL if the node has made no list. */
static json_t *codes_json(const sluice_v1_ClusterStatusResponse *s)
{
    json_t *codes = cluster_has_list(s) ? json_array() : NULL;

    for (pb_size_t i = 0; codes != NULL && i < s->problems.problems_count; i++) {
        if (problem_is_unhealthy(&s->problems.problems[i]))
            json_array_append_new(codes, json_string(s->problems.problems[i].code));
    }
    return codes;
}

json_t *cluster_status_json(const sluice_v1_ClusterStatusResponse *s, json_t *problems,
                            json_t *notes)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    char id[2 * sizeof s->self.cluster_id + 1];
    json_t *members = JSON_LIST(m, s->members, member_json(m, leader));

    hex_put(id, s->self.cluster_id, sizeof s->self.cluster_id);
    return json_pack("{s:I, s:s, s:s, s:I, s:b, s:o, s:o, s:O, s:o*, s:O}", "node",
                     (json_int_t)s->self.node, "role", s->self.role, "clusterId", id, "leader",
                     (json_int_t)(leader != NULL ? leader->node : 0), "healthy",
                     json_array_size(problems) == 0, "members", members, "regions",
                     cluster_regions_json(s), "problems", problems, "codes", codes_json(s), "notes",
                     notes);
}
