/*
 * cluster_stop.c - decides whether a node may be stopped now, for `sluice cluster ok-to-stop` and
 * `upgrade`. It may if all other members of its region have caught up, and no problem bars it. This
 * needs only the members' status, so a node of any release can be asked.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/json/json_make.h"
#include "cli/cluster/cluster.h"
#include "net/fault.h"
#include "serve/cluster/witnesses.h"

#define LOOKS_MAX 20
#define LOOK_NS   100000000

static const sluice_v1_ClusterMember *member_of(const sluice_v1_ClusterStatusResponse *s,
                                                uint32_t node)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (s->members[i].member.node == node)
            return &s->members[i];
    }
    return NULL;
}

/* Does the cluster rely on `other` while `stopped` is down? Without `stopped`, any may be down.
 * Nodes with full disks take no events anyway, and a larger volume may need their restart. */
static bool is_needed(const sluice_v1_ClusterMember *other, const sluice_v1_ClusterMember *stopped)
{
    return stopped == NULL || (other != NULL && other != stopped &&
                               cluster_region_of(other) == cluster_region_of(stopped) &&
                               !(other->status.disk_full && stopped->status.disk_full));
}

/* A problem without a node, such as quorum_at_risk, sums up others that name theirs. */
static void add_problems(const sluice_v1_ClusterStatusResponse *s, uint32_t node, json_t *waits)
{
    sluice_v1_ProblemList *list = cli_alloc(sizeof *list);

    cluster_find_problems(s, time(NULL), &(struct problem_sink){ list });
    for (pb_size_t i = 0; i < list->problems_count; i++) {
        const sluice_v1_Problem *p = &list->problems[i];
        const enum problem_bar bars = problem_bars(problem_kind_of(p->code));
        const uint32_t subject = (uint32_t)strtoul(p->subject, NULL, 10);

        if (bars == PROBLEM_BARS_ALL ||
            (bars == PROBLEM_BARS_SUBJECT && (node == 0 || node == subject)) ||
            (bars == PROBLEM_BARS_NEIGHBOURS &&
             is_needed(member_of(s, subject), member_of(s, node))))
            json_array_append_new(waits, json_string(p->text));
    }
    free(list);
}

/* A blocked node has the status of no member, not even its own. The others may well be healthy. */
static bool is_blocked(const sluice_v1_ClusterStatusResponse *s)
{
    const sluice_v1_ClusterMember *self = member_of(s, s->self.node);

    return self != NULL && !self->has_status && s->self.note_kind == FAULT_KIND(NO_PROGRESS);
}

static void add_blocked(const sluice_v1_ClusterStatusResponse *s, json_t *waits)
{
    for (pb_size_t i = 0; i < s->problems.problems_count; i++)
        json_array_append_new(waits, json_string(s->problems.problems[i].text));
    json_array_append_new(waits, json_string("the state of the cluster is unknown here: ask "
                                             "another member"));
}

/* Under load, followers always lack the newest entries. So they get a moment to reach the index
 * that was committed at the first look. */
int cluster_find_waits(const struct cluster_options *o, sluice_v1_ClusterStatusResponse *s,
                       uint32_t node, json_t *waits)
{
    char behind[CLUSTER_PROBLEM_BYTES];
    uint64_t wanted = 0;

    for (int looks = 1;; looks++) {
        const int rc = cluster_fetch_status(o, s);
        const sluice_v1_NodeStatus *leader = cluster_leader(s);

        if (rc != CLI_OK)
            return rc;
        if (is_blocked(s))
            add_blocked(s, waits);
        else
            add_problems(s, node, waits);
        if (leader == NULL || json_array_size(waits) > 0)
            return CLI_OK;
        wanted = looks == 1 ? leader->commit_index : wanted;
        for (pb_size_t i = 0; i < s->members_count; i++) {
            const sluice_v1_NodeStatus *n = &s->members[i].status;

            if (is_needed(&s->members[i], member_of(s, node)) &&
                (n->applied_index < wanted || n->leader != leader->node))
                json_array_append_new(
                    waits, json_string(cluster_behind_problem(behind, n->node, UINT64_MAX)));
        }
        witnesses_add_waits(s, node, waits);
        if (json_array_size(waits) == 0 || looks == LOOKS_MAX)
            return CLI_OK;
        json_array_clear(waits);
        nanosleep(&(struct timespec){ .tv_nsec = LOOK_NS }, NULL);
    }
}

/* A receipt needs most voters, and one for both regions also needs most standbys. */
static bool is_indispensable(const sluice_v1_ClusterStatusResponse *s,
                             const sluice_v1_ClusterMember *m)
{
    struct cluster_region all[CLUSTER_REGIONS];
    const struct cluster_region *r = &all[cluster_region_of(m) == 2];

    cluster_regions(s, all);
    if (m->member.voter)
        return r->voters < CLUSTER_VOTERS_MIN;
    return r->voters == 0 && r->members < CLUSTER_VOTERS_MIN;
}

static int answer(const struct cluster_options *o, const sluice_v1_ClusterStatusResponse *s,
                  uint32_t node, json_t *waits)
{
    const sluice_v1_ClusterMember *m = member_of(s, node);
    int rc;

    if (s->members_count == 0)
        return cli_error(CLI_REFUSED, "this node knows no members yet: ask another");
    if (m == NULL)
        return cli_error(CLI_REFUSED, "node %" PRIu32 " is no member", node);
    if (!o->force && is_indispensable(s, m))
        json_array_append_new(waits, json_sprintf("its region has too few nodes, so receipts%s "
                                                  "wait while it is down; --force accepts that",
                                                  m->member.voter ? "" : " for both regions"));
    rc = json_array_size(waits) == 0 ? CLI_OK : CLI_NEGATIVE;
    if (o->common.json)
        return cli_print_json(JSON_MAKE(MEMBER("node", node),
                                        MEMBER("ok", json_boolean(rc == CLI_OK)),
                                        MEMBER("waits", json_incref(waits))),
                              rc);
    for (size_t i = 0; i < json_array_size(waits); i++)
        printf("wait: %s\n", json_string_value(json_array_get(waits, i)));
    printf("it is %s to stop node %" PRIu32 " now\n", rc == CLI_OK ? "safe" : "not safe", node);
    return cli_finish(rc);
}

int cluster_ok_to_stop(const struct cluster_options *o)
{
    sluice_v1_ClusterStatusResponse *s = cli_alloc(sizeof *s);
    json_t *waits = json_array();
    uint32_t node = 0;
    int rc;

    if (o->common.words.args > 0) {
        rc = cluster_parse_node(o->common.words.arg[0], &node);
    } else {
        rc = cluster_fetch_status(o, s);
        node = s->self.node;
    }
    if (rc == CLI_OK)
        rc = cluster_find_waits(o, s, node, waits);
    if (rc == CLI_OK)
        rc = answer(o, s, node, waits);
    json_decref(waits);
    free(s);
    return rc;
}
