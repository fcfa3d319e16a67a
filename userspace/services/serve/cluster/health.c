/*
 * health.c - finds problems of a cluster in the status of its members.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/output/bytes_text.h"
#include "cluster/cluster.h"
#include "cluster/wire/peer_frame.h"
#include "net/fault.h"
#include "serve/cluster/state.h"

#define LAG_ENTRIES_MAX 10000 /* more than what is on its way at any rate: it catches up */

const sluice_v1_NodeStatus *cluster_leader(const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_NodeStatus *leader = NULL;

    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_NodeStatus *n = &s->members[i].status;

        if (s->members[i].has_status && strcmp(n->role, "leader") == 0 &&
            (leader == NULL || n->term > leader->term))
            leader = n;
    }
    return leader;
}

const char *cluster_role(const sluice_v1_ClusterMember *m)
{
    if (!m->has_status)
        return "silent";
    return strcmp(m->status.role, "follower") == 0 && !m->member.voter ? "standby" : m->status.role;
}

const char *cluster_place(char ret[CLUSTER_PLACE_BYTES], const char *address)
{
    snprintf(ret, CLUSTER_PLACE_BYTES, "%.*s", (int)strcspn(address, "/"), address);
    return ret;
}

/* Problems during a failover, or after one. */
static void judge_epochs(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);

    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_NodeStatus *n = &s->members[i].status;

        if (!s->members[i].has_status)
            continue;
        if (strcmp(n->role, "fenced") == 0)
            problem_of_node(to, PROBLEM_FENCED, n->node, "node %" PRIu32 " is %.400s", n->node,
                            n->note[0] != '\0' ? n->note : "fenced");
        else if (leader != NULL && n->epoch != leader->epoch && n->last_index > 0)
            problem_of_node(to, PROBLEM_EPOCH, n->node,
                            "node %" PRIu32 " is in epoch %" PRIu64 ", and the leader in %" PRIu64,
                            n->node, (uint64_t)n->epoch, (uint64_t)leader->epoch);
        else if (n->note_kind == FAULT_KIND(PRUNE_TAKEN_BACK))
            problem_of_node(to, PROBLEM_LOGS_DIFFER, n->node, "node %" PRIu32 ": %.400s", n->node,
                            n->note);
    }
}

const char *cluster_behind_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node,
                                   uint64_t behind_ms)
{
    ret[0] = '\0';
    if (behind_ms == UINT64_MAX)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "node %" PRIu32 " has not caught up with the leader yet", node);
    else if (behind_ms > 0)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "node %" PRIu32 " has not caught up with the leader for %" PRIu64 " s", node,
                 behind_ms / 1000);
    return ret;
}

/* Does this member help to commit new entries? If not, adds the reason as a problem, unless another
 * message reports it. */
static bool is_of_use(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_ClusterMember *m,
                      const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s), *n = &m->status;
    char behind[CLUSTER_PROBLEM_BYTES];

    if (!m->has_status || strcmp(n->role, "fenced") == 0)
        return false; /* another message reports that */
    if (strcmp(n->role, "repairing") == 0 || strcmp(n->role, "waiting") == 0) {
        problem_of_node(to, PROBLEM_NODE_NOT_READY, n->node, "node %" PRIu32 " is %s%s%.400s",
                        n->node, n->role, n->note[0] != '\0' ? ": " : "", n->note);
        return false;
    }
    if (leader != NULL && n->behind_ms > 0) {
        problem_of_node(to, PROBLEM_NODE_BEHIND, n->node,
                        "%s, and has the log to index %" PRIu64 " of %" PRIu64 "%s",
                        cluster_behind_problem(behind, n->node, n->behind_ms), n->last_index,
                        leader->commit_index,
                        n->leader == 0 && n->note_kind != FAULT_KIND(NO_PROGRESS)
                            ? "; it hears no leader: can the others reach its peer port?"
                            : "");
        /* A voter that only applies entries late still confirms them. */
        return n->leader == leader->node && n->behind_ms != UINT64_MAX && n->still_ms == 0 &&
               n->last_index + LAG_ENTRIES_MAX >= leader->commit_index;
    }
    /* Another message reports how far the other region is behind. */
    if (leader == NULL || !m->member.voter ||
        n->last_index + LAG_ENTRIES_MAX >= leader->commit_index)
        return true;
    problem_of_node(to, PROBLEM_NODE_BEHIND, n->node,
                    "node %" PRIu32 " has the log to index %" PRIu64 " of %" PRIu64
                    ": it catches up",
                    n->node, (uint64_t)n->last_index, (uint64_t)leader->commit_index);
    return false;
}

static void judge_voters(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    unsigned voters = 0, answer = 0;

    for (pb_size_t i = 0; i < s->members_count; i++) {
        bool counts = is_of_use(s, &s->members[i], to) && s->members[i].member.voter;

        voters += s->members[i].member.voter;
        answer += counts;
    }
    if (voters == 1 && leader != NULL && leader->has_joining) {
        problem_say(to, PROBLEM_ONE_VOTER, "", "only one node votes until the others have the log");
        return;
    }
    if (voters == 1) {
        problem_say(
            to, PROBLEM_ONE_VOTER, "",
            s->members_count == 1
                ? "a cluster of one: no other node has what this one has"
                : "only one node votes: repeat the `sluice cluster add` that named the others, "
                  "or remove them");
        return;
    }
    if (answer <= voters / 2)
        problem_say(to, PROBLEM_NO_QUORUM, "", "%u of %u voters are up: nothing can be committed",
                    answer, voters);
    else if (answer < CLUSTER_VOTERS_MIN)
        problem_say(to, PROBLEM_QUORUM_AT_RISK, "",
                    "%u of %u voters are up: with the loss of another nothing can be committed",
                    answer, voters);
    else if (voters % 2 == 0)
        problem_say(to, PROBLEM_EVEN_VOTERS, "",
                    "%u voters survive the loss of no more nodes than %u would", voters,
                    voters - 1);
}

/* NULL: that member has not answered. */
static const sluice_v1_NodeStatus *status_of(const sluice_v1_ClusterStatusResponse *s,
                                             uint32_t node)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (s->members[i].member.node == node && s->members[i].has_status)
            return &s->members[i].status;
    }
    return NULL;
}

/* Records that have left the leader's disk are not copied, so they do not count. */
static void judge_joining(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);

    for (pb_size_t i = 0; leader != NULL && i < leader->joining.nodes_count; i++) {
        const sluice_v1_Joining *j = &leader->joining.nodes[i];
        const sluice_v1_NodeStatus *n = status_of(s, j->node);
        const uint64_t before = MAX(leader->first_index, 1) - 1;
        const uint64_t all = MAX(leader->commit_index, before + 1) - before;
        char what[48] = "being added", progress[96] = "does not answer";

        if (j->replaces != 0)
            snprintf(what, sizeof what, "replacing node %" PRIu32, j->replaces);
        if (n != NULL) {
            const uint64_t has = MIN(MAX(n->last_index, before) - before, all);

            snprintf(progress, sizeof progress,
                     "has %" PRIu64 " of %" PRIu64 " records (%" PRIu64 " %%)", has, all,
                     has * 100 / all);
        }
        problem_of_node(to, PROBLEM_NODE_JOINING, j->node,
                        "node %" PRIu32 " is %s, and %s: the leader finishes the change when the "
                        "node has the log and the other voters answer",
                        j->node, what, progress);
    }
}

/* Finds a voter whose leader does not answer here. (A standby never forgets its leader.) */
static const sluice_v1_NodeStatus *follower_of_silent(const sluice_v1_ClusterStatusResponse *s)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];

        for (pb_size_t k = 0; m->has_status && m->member.voter && k < s->members_count; k++) {
            if (s->members[k].member.node == m->status.leader && !s->members[k].has_status)
                return &m->status;
        }
    }
    return NULL;
}

/* A removed node hears nothing more of the cluster, so its list of members is old. */
static void judge_members(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s),
                               *knows = leader != NULL ? leader : follower_of_silent(s);

    if (knows == NULL)
        problem_say(to, PROBLEM_NO_LEADER, "", "no node leads: no events are accepted now");
    else if (leader == NULL)
        problem_of_node(to, PROBLEM_LEADER_SILENT, knows->leader,
                        "node %" PRIu32 " leads, says node %" PRIu32 ", and does not answer here",
                        knows->leader, knows->node);
    for (pb_size_t i = 0; knows != NULL && i < s->members_count; i++) {
        const sluice_v1_Needs *needs = &s->members[i].status.needs;
        bool there = false;

        for (pb_size_t k = 0; k < knows->members_count; k++)
            there = there || knows->members[k].node == s->members[i].member.node;
        if (!there)
            problem_of_node(to, PROBLEM_NODE_REMOVED, s->members[i].member.node,
                            "node %" PRIu32 " is no member any more, says node %" PRIu32 "%s%s",
                            s->members[i].member.node, knows->node,
                            leader != NULL ? ", which leads" : "",
                            needs->spill.bytes + needs->queued_events > 0
                                ? "; it can never replay its spill: send datagrams elsewhere, and "
                                  "see docs/runbook.md#move-a-spill"
                                : "");
    }
}

/* The first member of a zone names all others that share it. */
static void judge_zone(const sluice_v1_ClusterStatusResponse *s, pb_size_t at,
                       const struct problem_sink *to)
{
    const char *zone = s->members[at].status.zone;
    char nodes[128] = "";
    size_t used = 0;

    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];

        if (!m->has_status || !m->member.voter || strcmp(m->status.zone, zone) != 0)
            continue;
        if (i < at)
            return;
        used += (size_t)snprintf(nodes + used, sizeof nodes - used, "%s%" PRIu32,
                                 used > 0 ? ", " : "", m->member.node);
    }
    if (strchr(nodes, ',') != NULL)
        problem_say(to, PROBLEM_SHARED_ZONE, "",
                    "nodes %s share the zone '%s', and may all fail together", nodes, zone);
}

/* The answers may be this old. By default, events that are further ahead are refused after 5 s. */
#define CLOCK_NS_MAX (3 * (int64_t)1000000000)

static void judge_clock(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                        const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    int64_t ahead_ns = leader == NULL ? 0 : (int64_t)(n->unix_ns - leader->unix_ns);

    if (ahead_ns <= CLOCK_NS_MAX && ahead_ns >= -CLOCK_NS_MAX)
        return;
    problem_of_node(
        to, PROBLEM_CLOCK, n->node,
        "node %" PRIu32 ": its clock is %.0f s %s that of node %" PRIu32 ", which leads; set the "
        "one that is wrong",
        n->node, (double)llabs(ahead_ns) / 1e9, ahead_ns > 0 ? "ahead of" : "behind", leader->node);
}

/* Logs that end at the same index have the same chain, if all their entries are committed. */
static void judge_digests(const sluice_v1_ClusterStatusResponse *s, const sluice_v1_NodeStatus *n,
                          const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);

    if (leader == NULL || n->last_index != leader->last_index || n->commit_index != n->last_index ||
        leader->commit_index != leader->last_index ||
        memcmp(n->digest, leader->digest, sizeof n->digest) == 0)
        return;
    problem_of_node(to, PROBLEM_LOGS_DIFFER, n->node,
                    "node %" PRIu32 ": its log to index %" PRIu64
                    " is not the leader's; replace that "
                    "node (its directory, once it is stopped, can be checked by sluice log verify)",
                    n->node, (uint64_t)n->last_index);
}

#define STILL_MS_MAX 5000 /* much longer than fetching the missing entries takes */

const char *cluster_log_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node, uint32_t leader,
                                uint64_t last_index, uint64_t still_ms, uint32_t lost_node)
{
    ret[0] = '\0';
    if (lost_node != 0)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "node %" PRIu32
                 " has lost the end of its log, which it had confirmed, and does not follow any "
                 "more: make another node the leader (sluice cluster transfer), and then update it",
                 lost_node);
    else if (still_ms >= STILL_MS_MAX && node == leader)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "the disk of the leader, node %" PRIu32 ", has finished no write for %" PRIu64
                 " s, so receipts wait: if that lasts and there are other voters, kill the node",
                 node, still_ms / 1000);
    else if (still_ms >= STILL_MS_MAX && leader == 0)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "node %" PRIu32 " does not follow any more: for %" PRIu64
                 " s its log has ended at index %" PRIu64 ", and it knows of no leader",
                 node, still_ms / 1000, last_index);
    else if (still_ms >= STILL_MS_MAX)
        snprintf(ret, CLUSTER_PROBLEM_BYTES,
                 "node %" PRIu32 " does not follow any more: for %" PRIu64
                 " s its log has ended at index %" PRIu64 ", and the leader, node %" PRIu32
                 ", has committed more",
                 node, still_ms / 1000, last_index, leader);
    return ret;
}

const char *cluster_digest_problem(char ret[CLUSTER_PROBLEM_BYTES], uint32_t node, uint32_t other,
                                   uint64_t index)
{
    snprintf(ret, CLUSTER_PROBLEM_BYTES,
             "the committed entries of node %" PRIu32 " and node %" PRIu32 " up to index %" PRIu64
             " are not the same: replace the one that differs from all others, and keep its "
             "directory",
             node, other, index);
    return ret;
}

static void judge_log(const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    char problem[CLUSTER_PROBLEM_BYTES];

    if (cluster_log_problem(problem, n->node, n->leader, n->last_index, n->still_ms,
                            n->lost_node)[0] != '\0')
        problem_of_node(to, PROBLEM_LOG_STALLED, n->node, "%s", problem);
    if (n->note_kind == FAULT_KIND(NO_PROGRESS))
        problem_of_node(to, PROBLEM_NODE_NOT_READY, n->node, "%.400s", n->note);
    if (n->note_kind == FAULT_KIND(DISK_SLOW))
        problem_of_node(to, PROBLEM_DISK_SLOW, n->node, "%.400s", n->note);
    if (n->note_kind == FAULT_KIND(LINK_SLOW))
        problem_of_node(to, PROBLEM_LINK_SLOW, n->node, "%.400s", n->note);
    if (n->note_kind == FAULT_KIND(LOG_DAMAGED))
        problem_of_node(to, PROBLEM_LOG_DAMAGED, n->node, "the log of node %" PRIu32 ": %.400s",
                        n->node, n->note);
    if (n->differs_from != 0)
        problem_of_node(to, PROBLEM_LOGS_DIFFER, n->node, "%s",
                        cluster_digest_problem(problem, n->node, n->differs_from, n->differs_at));
}

/* A follower may not have the entry yet that has finished the upgrade. Without a leader, a node of
 * an older cluster may be alone among members that refuse it, and cannot finish anything. */
static void judge_upgrade(const sluice_v1_ClusterStatusResponse *s, const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *leader = cluster_leader(s);
    const sluice_v1_NodeStatus *n =
        leader != NULL && leader->writes_version != 0 ? leader : &s->self;

    if (leader == NULL && n->writes_version < PEER_VERSION_MIN)
        return;
    if (n->writes_version != 0 && n->writes_version < s->self.peer_version)
        problem_say(to, PROBLEM_UPGRADE, "",
                    "the upgrade to %s is not finished: once all nodes run it well, "
                    "run sluice cluster upgrade finish",
                    s->self.version);
    if (leader == NULL || problems_have(to->list, PROBLEM_VERSIONS) ||
        problems_have(to->list, PROBLEM_NODE_DOWN)) /* `finish` would be refused */
        problem_advise(to, PROBLEM_UPGRADE, "sluice cluster upgrade");
}

bool cluster_member_waits(char ret[CLUSTER_WAITS_BYTES], const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_NodeStatus *n = &s->self;

    if (s->members_count > 0 || strcmp(n->role, "waiting") == 0)
        return false;
    snprintf(ret, CLUSTER_WAITS_BYTES,
             "node %" PRIu32 " %s, and waits for the other members: start those that are down%s%s",
             n->node,
             strcmp(n->role, "repairing") == 0 ? "is repairing its log"
                                               : "does not have the log yet",
             n->note[0] != '\0' ? "; " : "", n->note);
    return true;
}

static const char *cause_or(const char *cause, const char *advice)
{
    return cause[0] != '\0' ? cause : advice;
}

/* Lists the faults that only the member itself can find. */
static void judge_needs(const sluice_v1_NodeStatus *n, const struct problem_sink *to)
{
    const sluice_v1_Needs *needs = &n->needs;

    if (n->tls_refused)
        problem_of_node(to, PROBLEM_TLS_FILES, n->node,
                        "node %" PRIu32 ": its new files for TLS are not in use: %s", n->node,
                        cause_or(needs->tls_problem, "sluice status there says why"));
    if (n->archive_problem)
        problem_of_node(to, PROBLEM_NODE_ARCHIVE, n->node,
                        "node %" PRIu32 ": its archive has a problem: %s", n->node,
                        cause_or(needs->archive_problem, "sluice archive status there says which"));
    else if (needs->failing_job[0] != '\0')
        problem_of_node(to, PROBLEM_NODE_JOB, n->node,
                        "node %" PRIu32 ": its job %s has a problem: %s", n->node,
                        needs->failing_job,
                        cause_or(needs->job_problem, "sluice status there says which"));
    cluster_judge_restart(n, to);
}

void cluster_find_problems(const sluice_v1_ClusterStatusResponse *s, int64_t now_s,
                           const struct problem_sink *to)
{
    const sluice_v1_NodeStatus *first = NULL;
    char why[CLUSTER_WAITS_BYTES];

    if (cluster_member_waits(why, s)) {
        problem_of_node(to, PROBLEM_NODE_NOT_READY, s->self.node, "%s", why);
        return;
    }
    judge_members(s, to);
    if (s->refuses[0] != '\0')
        problem_say(to, PROBLEM_REFUSING, "", "%s", s->refuses);
    for (pb_size_t i = 0; i < s->members_count; i++) {
        const sluice_v1_ClusterMember *m = &s->members[i];
        char room[BYTES_TEXT_BYTES], log[BYTES_TEXT_BYTES];

        cluster_judge_clone(s, m->member.node, to);
        if (!m->has_status) {
            problem_of_node(to, PROBLEM_NODE_DOWN, m->member.node, "node %" PRIu32 " is silent: %s",
                            m->member.node, m->sentence);
            continue;
        }
        if (m->status.disk_full)
            problem_of_node(to, PROBLEM_DISK_FULL, m->member.node,
                            "node %" PRIu32 ": its disk is full", m->member.node);
        else if (m->status.disk_free_bytes < m->status.log_bytes / 8)
            problem_of_node(to, PROBLEM_DISK_LOW, m->member.node,
                            "node %" PRIu32 ": its disk has room for %s, beside a log of %s",
                            m->member.node, bytes_text(room, m->status.disk_free_bytes),
                            bytes_text(log, m->status.log_bytes));
        judge_log(&m->status, to);
        cluster_judge_setup(s, &m->status, now_s, to);
        if (m->status.events_set_aside > 0)
            problem_of_node(to, PROBLEM_SET_ASIDE, m->member.node,
                            "node %" PRIu32 " has set aside %" PRIu64 " events after a failover, "
                            "which the log may lack: `sluice cluster reconcile` offers them again",
                            m->member.node, m->status.events_set_aside);
        judge_needs(&m->status, to);
        judge_clock(s, &m->status, to);
        judge_digests(s, &m->status, to);
        if (m->member.voter)
            judge_zone(s, i, to);
        if (first != NULL && strcmp(first->version, m->status.version) != 0)
            problem_say(to, PROBLEM_VERSIONS, "",
                        "node %" PRIu32 " has version %s, node %" PRIu32 " %s", first->node,
                        first->version, m->status.node, m->status.version);
        first = first == NULL ? &m->status : first;
        if (m->status.change[0] != '\0')
            problem_say(to, PROBLEM_CHANGE, "", "under way: %s", m->status.change);
    }
    judge_upgrade(s, to);
    judge_epochs(s, to);
    judge_joining(s, to);
    judge_voters(s, to);
    cluster_judge_regions(s, to);
}

void cluster_judge(const sluice_v1_ClusterStatusResponse *s, int64_t now_s, json_t *problems,
                   json_t *notes)
{
    sluice_v1_ProblemList own = { 0 };
    const sluice_v1_ProblemList *list = &s->problems;

    if (!cluster_has_list(s)) {
        cluster_find_problems(s, now_s, &(struct problem_sink){ &own });
        list = &own;
    }
    for (pb_size_t i = 0; i < list->problems_count; i++) {
        const sluice_v1_Problem *p = &list->problems[i];

        if (problem_kind_of(p->code) != PROBLEM_NOTE) /* those belong to `sluice status` */
            json_array_append_new(problem_is_unhealthy(p) ? problems : notes, json_string(p->text));
    }
}
