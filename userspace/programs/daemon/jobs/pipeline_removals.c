/*
 * pipeline_removals.c - the job that asks the other members which tokens and identities they have
 * removed, and whether they agree with an edit that this node holds back (net/auth/removals.h).
 * It also finds out that this node was removed, after which nobody would tell it of a removal.
 *
 * Thread:  the start's, and then the job's. files_lock is held while the node's grants change.
 */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/report.h"
#include "daemon/state/pipeline_internal.h"
#include "net/auth/removals.h"

#define EVERY_NS       (2 * NS_PER_S)
#define ANSWER_NS      NS_PER_S
#define START_NS       (2 * NS_PER_S)
#define START_PAUSE_MS 20

/* Takes a member's first page, and asks it for the others. Returns whether all have come. */
static bool learn(struct pipeline *p, uint16_t node, sluice_v1_NodeRequest *request,
                  sluice_v1_NodeReply *reply)
{
    const sluice_v1_GrantsPage *page = &reply->grants;

    while (reply->has_grants) {
        pthread_mutex_lock(&p->files_lock);
        removals_learn(p->auth, page);
        pthread_mutex_unlock(&p->files_lock);
        if (!page->more || page->changes_count == 0)
            return true;
        request->body.grants.after = page->changes[page->changes_count - 1].id;
        (void)cluster_ask_node(p->cluster, node, request, ANSWER_NS, reply);
    }
    return false;
}

/* Returns how many members have not answered, or -ENOMEM. */
static int ask_members(struct pipeline *p)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_grants_tag };
    sluice_v1_NodeReply *reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    int n, e, silent = 0;

    if (reply == NULL)
        return -ENOMEM;
    pthread_mutex_lock(&p->files_lock);
    request.body.grants.digest = removals_digest(p->auth);
    pthread_mutex_unlock(&p->files_lock);
    n = cluster_ask_all(p->cluster, &request, ANSWER_NS, member, reply);
    for (int i = 0; i < n; i++)
        silent += !learn(p, (uint16_t)member[i].node, &request, &reply[i]);
    free(reply);
    pthread_mutex_lock(&p->files_lock);
    e = removals_apply(p->auth);
    pthread_mutex_unlock(&p->files_lock);
    return e ?: silent;
}

/* If an edit is held back, asks the members what their files grant. Returns 0 or -ENOMEM. */
static int ask_voters(struct pipeline *p)
{
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply *reply;
    bool is_held;
    int n, e;

    pthread_mutex_lock(&p->files_lock);
    is_held = removals_are_held(p->auth);
    pthread_mutex_unlock(&p->files_lock);
    if (!is_held)
        return 0;
    reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);
    if (reply == NULL)
        return -ENOMEM;
    n = cluster_members(p->cluster, ANSWER_NS, member, reply);
    pthread_mutex_lock(&p->files_lock);
    e = n < 0 ? 0 : removals_count_votes(p->auth, member, reply, (unsigned)n);
    pthread_mutex_unlock(&p->files_lock);
    free(reply);
    return e;
}

static bool lists_node(const sluice_v1_NodeStatus *s, uint32_t node)
{
    for (pb_size_t i = 0; i < s->members_count; i++) {
        if (s->members[i].node == node)
            return true;
    }
    return false;
}

/* Returns the status that knows the members best: a leader's, or else that of a node which has a
 * leader. A leader does not answer a removed node that connects again. NULL: there is none. */
static const sluice_v1_NodeStatus *best_informed(const sluice_v1_NodeReply *reply, int n,
                                                 uint32_t self)
{
    const sluice_v1_NodeStatus *best = NULL;

    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &reply[i].status;

        if (!reply[i].has_status || s->node == self || s->leader == 0 || s->members_count == 0)
            continue;
        if (s->leader == s->node)
            return s;
        if (best == NULL || s->applied_index > best->applied_index)
            best = s;
    }
    return best;
}

/* A removed node is not told of that, so a node that is not current asks the others. Their silence
 * changes nothing, because a member that is cut off has to go on serving. Returns 0 or -ENOMEM. */
static int check_membership(struct pipeline *p)
{
    const uint32_t self = p->config->node.id;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    struct cluster_status node;
    bool has_left = false;

    cluster_status(p->cluster, &node);
    if (node.lag_ns >= EVERY_NS) {
        sluice_v1_NodeReply *reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);

        if (reply == NULL)
            return -ENOMEM;
        const int n = cluster_members(p->cluster, ANSWER_NS, member, reply);
        const sluice_v1_NodeStatus *best = best_informed(reply, n, self);
        const bool is_known = best != NULL;

        has_left = is_known && !lists_node(best, self);
        free(reply);
        if (!is_known)
            return 0;
    }
    if (auth_set_left(p->auth, has_left) && has_left)
        report_warn("node_removed", "this node is no member of its cluster any more, so it "
                                    "accepts no token or certificate: stop it");
    return 0;
}

int pipeline_removals_catch_up(struct pipeline *p)
{
    const uint64_t until_ns = clock_monotonic_ns() + START_NS;
    int silent, e;

    if (!removals_are_shared(p->auth))
        return 0;
    silent = ask_members(p);
    while (silent > 0 && clock_monotonic_ns() < until_ns) {
        (void)poll(NULL, 0, START_PAUSE_MS);
        silent = ask_members(p);
    }
    if (silent > 0)
        report_info("removals_unheard",
                    "%d of the members have not said yet which tokens they have removed", silent);
    pthread_mutex_lock(&p->files_lock);
    e = silent < 0 ? silent : removals_start(p->auth);
    pthread_mutex_unlock(&p->files_lock);
    if (e == 0 && silent > 0)
        e = check_membership(p);
    return e ?: ask_voters(p);
}

/* A member that does not answer has a problem of its own, so it is no failure here. */
int pipeline_removals_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    int e = ask_members(p);

    e = e < 0 ? e : check_membership(p) ?: ask_voters(p);
    pthread_mutex_lock(&p->files_lock);
    e = e < 0 ? e : removals_save(p->auth);
    pthread_mutex_unlock(&p->files_lock);
    job_due(j, job_now_ns(j) + EVERY_NS);
    return e < 0 ? job_fail(j, e, "%s/grants: %s", p->config->data.dir, strerror(-e)) : 0;
}
