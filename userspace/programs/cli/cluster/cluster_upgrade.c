/*
 * cluster_upgrade.c - `sluice cluster upgrade`: finds the next step of a rolling upgrade, or of
 * the way back, and finishes the upgrade.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/json/json_make.h"
#include "cli/cluster/cluster.h"
#include "cli/print/columns.h"
#include "client/sluice.h"
#include "cluster/wire/peer_frame.h"

struct plan {
    sluice_v1_ClusterStatusResponse s;
    sluice_v1_NodeStatus newest; /* has the newest release among the members and this program */
    bool back;
    json_t *waits; /* sentences: why no node should stop now */
    const char *step;
    const sluice_v1_ClusterMember *next; /* NULL unless the step is "node" */
    char text[512];
};

static bool is_older(const sluice_v1_NodeStatus *a, const sluice_v1_NodeStatus *b)
{
    const int order = strverscmp(a->version, b->version);

    return order != 0 ? order < 0 : a->peer_version < b->peer_version;
}

static bool is_done(const struct plan *p, const sluice_v1_ClusterMember *m)
{
    return m->has_status && is_older(&m->status, &p->newest) == p->back;
}

/* The lowest comes first. */
static int rank_of(const struct plan *p, const sluice_v1_ClusterMember *m)
{
    return 2 * (&m->status == cluster_leader(&p->s)) + m->member.voter;
}

#define STEP(p, name, ...) ((p)->step = (name), snprintf((p)->text, sizeof(p)->text, __VA_ARGS__))

static void find_newest(struct plan *p)
{
    p->newest =
        (sluice_v1_NodeStatus){ .version = SLUICE_VERSION, .peer_version = PEER_VERSION_MAX };
    for (pb_size_t i = 0; i < p->s.members_count; i++) {
        if (is_older(&p->newest, &p->s.members[i].status))
            p->newest = p->s.members[i].status;
    }
}

/* Returns the exit code. */
static int decide(struct plan *p)
{
    const sluice_v1_ClusterMember *const end = p->s.members + p->s.members_count;
    const char *release = p->newest.version;
    bool finished = false, mixed = false, may_roll = false, is_cut_off = false;

    find_newest(p);
    for (const sluice_v1_ClusterMember *m = p->s.members; m < end; m++) {
        finished |= m->status.writes_version >= p->newest.peer_version;
        may_roll |= m->status.writes_version >= PEER_VERSION_MIN;
        mixed |= m->has_status && is_older(&m->status, &p->newest);
        /* Members before release 0.9 refuse this node, so it cannot learn their release. */
        is_cut_off |= !m->has_status && cluster_leader(&p->s) == NULL;
        if (!is_done(p, m) && (p->next == NULL || rank_of(p, m) < rank_of(p, p->next)))
            p->next = m;
    }
    /* A node says nothing of its upgrades until it has applied the beginning of its log. */
    const bool is_known =
        p->s.self.writes_version != 0 || p->s.self.peer_version < PEER_VERSION_MIN;

    if (is_known && !may_roll && p->back && !mixed && !is_cut_off)
        return cli_error(CLI_REFUSED, "no node can go back after a stopped upgrade");
    if (is_known && !may_roll && !p->back && (mixed || is_cut_off))
        return cli_error(CLI_REFUSED,
                         "a rolling upgrade needs release 0.9, with its upgrade finished: stop all "
                         "nodes, and start them with %s",
                         release);
    if (p->back && finished && !mixed)
        return cli_error(
            CLI_REFUSED,
            "the cluster writes the formats of %s: no node can go back to a release without them",
            release);
    if (json_array_size(p->waits) > 0) {
        p->next = NULL;
        STEP(p, "wait", "it is not safe to stop a node now");
        return CLI_NEGATIVE;
    }
    if (p->next != NULL)
        STEP(p, "node", "it is safe to go on: install %s on node %" PRIu32 ", and restart it%s",
             p->back ? "the earlier release" : release, p->next->member.node,
             p->s.members_count == 1 ? "; no other node takes events meanwhile" : "");
    else if (p->back || finished)
        STEP(p, "done", "%s %s, and nothing is left to do",
             p->back ? "no node runs" : "all nodes run", release);
    else
        STEP(p, "finish",
             "all nodes run %s: once you need no way back, run sluice cluster upgrade finish",
             release);
    return CLI_OK;
}

static json_t *member_json(const struct plan *p, const sluice_v1_ClusterMember *m)
{
    char place[CLUSTER_PLACE_BYTES];

    return JSON_MAKE(FIELDS(&m->member, node), MEMBER("role", cluster_role(m)),
                     MEMBER("address", cluster_place(place, m->member.address)),
                     MEMBER("release", m->status.version), MEMBER("done", is_done(p, m)));
}

static json_t *plan_json(const struct plan *p)
{
    json_t *members = JSON_LIST(m, p->s.members, member_json(p, m));

    return JSON_MAKE(FIELDS(p, step, text), MEMBER("release", p->newest.version),
                     MEMBER("next", p->next != NULL ? member_json(p, p->next) : json_null()),
                     MEMBER("waits", json_incref(p->waits)), MEMBER("members", members));
}

static int print_plan(const struct plan *p, int rc)
{
    struct columns *t = columns_open("rllll", false, "node|role|address|release|state");
    char place[CLUSTER_PLACE_BYTES];

    for (pb_size_t i = 0; i < p->s.members_count; i++) {
        const sluice_v1_ClusterMember *m = &p->s.members[i];

        columns_text(t, "%" PRIu32, m->member.node);
        columns_text(t, "%s", cluster_role(m));
        columns_text(t, "%s", cluster_place(place, m->member.address));
        columns_text(t, "%s", m->status.version);
        columns_text(t, "%s",
                     !m->has_status  ? "?"
                     : m == p->next  ? "next"
                     : is_done(p, m) ? "done"
                                     : "to do");
    }
    columns_close(t);
    for (size_t i = 0; i < json_array_size(p->waits); i++)
        printf("wait: %s\n", json_string_value(json_array_get(p->waits, i)));
    puts(p->text);
    return cli_finish(rc);
}

/* A node finishes the upgrade to its own release, and reports success if that upgrade was finished
 * long ago. So a node of an earlier release is asked only if its own upgrade is still open, and no
 * member is newer. A node of the newest release checks the other members itself. */
static bool may_ask_to_finish(const struct plan *p)
{
    const sluice_v1_NodeStatus *asked = &p->s.self;

    for (pb_size_t i = 0; i < p->s.members_count; i++) {
        if (is_older(asked, &p->s.members[i].status))
            return false;
    }
    return !is_older(asked, &p->newest) || asked->writes_version < asked->peer_version;
}

int cluster_upgrade_finish(const struct cluster_options *o)
{
    const struct admin_request r = { .which = ADMIN_RECOVERY,
                                     .recovery.kind =
                                         sluice_v1_RecoveryRequest_Kind_FINISH_UPGRADE };
    struct plan *p;
    int rc;

    p = cli_alloc(sizeof *p);
    rc = cluster_fetch_status(o, &p->s);
    if (rc == CLI_OK)
        find_newest(p);
    if (rc == CLI_OK && !may_ask_to_finish(p))
        rc = cli_error(CLI_REFUSED,
                       "node %" PRIu32 " still runs release %s, so the upgrade to %s cannot be "
                       "finished: `sluice cluster upgrade` shows the next step",
                       p->s.self.node, p->s.self.version, p->newest.version);
    free(p);
    return rc == CLI_OK ? cluster_carry_out(o, &r) : rc;
}

int cluster_guide_upgrade(const struct cluster_options *o)
{
    struct plan *p;
    int rc;

    p = cli_alloc(sizeof *p);
    p->back = o->back;
    p->waits = json_array();
    rc = cluster_find_waits(o, &p->s, 0, p->waits);
    if (rc == CLI_OK && p->s.members_count == 0 && strcmp(p->s.self.role, "waiting") == 0)
        rc = cli_error(CLI_REFUSED, "this node belongs to no cluster yet: ask a member");
    if (rc == CLI_OK)
        rc = decide(p);
    if (p->step != NULL)
        rc = o->common.json ? cli_print_json(plan_json(p), rc) : print_plan(p, rc);
    json_decref(p->waits);
    free(p);
    return rc;
}
