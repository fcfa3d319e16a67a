/*
 * operate_cluster.c - answers operators about the cluster: its members' state, a new cluster,
 * changes of its members, and the point up to which a read has to see the log.
 *
 * Each request has a thread of the admin server, so it may wait; cluster_interrupt() ends the
 * waiting. A change continues for up to a minute when the operator disconnects. The leader finishes
 * the addition of a node in any case (cluster/node/joining.c).
 */
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/report.h"
#include "daemon/answer/operate_blocked.h"
#include "daemon/answer/operate_joining.h"
#include "daemon/answer/operate_reconcile.h"
#include "daemon/answer/operate_upgrade.h"
#include "daemon/state/operate.h"
#include "ingest/blocks/region_receipts.h"
#include "serve/cluster/datagrams.h"
#include "audit/trail/trail.h"

#define STATUS_NS       (2 * NS_PER_S)  /* unless the request has another value */
#define STATUS_NS_MAX   (30 * NS_PER_S) /* the most that a request may ask for */
#define LEADER_NS_MAX   (15 * NS_PER_S) /* for a new cluster's first election */
#define MEMBERS_NS_MAX  (5 * NS_PER_S)  /* and for its members to find each other */
#define BARRIER_NS_MAX  (10 * NS_PER_S)
#define FAILOVER_NS_MAX (75 * NS_PER_S) /* the node itself ends it after a minute */
#define RIVAL_NS_MIN    (4 * NS_PER_S)  /* a failover takes two */
#define RIVAL_NS_MAX    (20 * NS_PER_S)
#define AUDIT_NS_MAX    (10 * NS_PER_S)
#define ORPHANS_NS_MAX  (2 * NS_PER_S)
#define ASK_NS_MAX      (75 * NS_PER_S) /* the leader itself ends a change after a minute */
#define SHORT_NS_MAX    (60 * NS_PER_S)
#define PAUSE_NS        (50 * NS_PER_MS)

static void pause_briefly(void)
{
    const struct timespec pause = { .tv_nsec = (long)PAUSE_NS };

    nanosleep(&pause, NULL);
}

/* --- status -------------------------------------------------------------------------------------
 */

void pipeline_peers(struct pipeline *p, sluice_v1_StatusResponse *r)
{
    uint64_t connected_ns[CLUSTER_MEMBERS_MAX], now = clock_monotonic_ns();
    sluice_v1_NodeStatus *self = calloc(1, sizeof *self);

    if (self != NULL && cluster_self(p->cluster, self, connected_ns) == 0) {
        for (unsigned i = 0; i < self->members_count; i++) {
            const sluice_v1_Member *m = &self->members[i];
            sluice_v1_PeerStatus *to = &r->peers[r->peers_count];

            if (m->node == self->node || r->peers_count == sizeof r->peers / sizeof *r->peers)
                continue;
            r->peers_count++;
            to->node = m->node;
            to->voter = m->voter;
            memcpy(to->address, m->address, sizeof to->address);
            if (connected_ns[i] != 0)
                to->connected_ns = now > connected_ns[i] ? now - connected_ns[i] : 1;
        }
    }
    free(self);
}

void pipeline_region(struct pipeline *p, sluice_v1_StatusResponse *r, sluice_v1_NodeFacts *facts)
{
    uint64_t lost_ns = atomic_load(&p->link[0].common.region_lost_ns), now = clock_monotonic_ns();

    r->region_index = atomic_load(&p->link[0].common.region_index);
    if (lost_ns != 0)
        r->region_lost_ns = now > lost_ns ? now - lost_ns : 1;
    pthread_mutex_lock(&p->policy_lock);
    const struct settings *s = &p->policy->admission.settings;

    for (unsigned t = 1; t < SETTINGS_TYPES; t++)
        facts->degrades |= s->known[t] && s->durability[t] == SETTINGS_AUTO;
    facts->degrades &= now >= hold_degrades_ns(&p->link[0].common, s);
    pthread_mutex_unlock(&p->policy_lock);
}

void pipeline_refusal(struct pipeline *p, char *ret, size_t bytes)
{
    uint64_t lost_ns = atomic_load(&p->link[0].common.region_lost_ns), stop_ns;
    bool paused;

    pthread_mutex_lock(&p->policy_lock);
    paused = p->policy->admission.settings.ingest_paused != 0;
    stop_ns = p->policy->admission.settings.region_stop_after_s * NS_PER_S;
    pthread_mutex_unlock(&p->policy_lock);
    ret[0] = '\0';
    if (paused)
        snprintf(ret, bytes, PROBLEM_PAUSED_TEXT);
    else if (stop_ns > 0 && lost_ns > 0 && clock_monotonic_ns() >= lost_ns + stop_ns)
        snprintf(ret, bytes,
                 "events are refused, since the other region is out of reach for longer than "
                 "region.stop_after_s");
}

/* The members, and the status that each reports. */
struct asked {
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
};

/* Replaces the digests of the identities by small numbers, which are equal where the digests were.
 * With a digest, a reader could test guesses of a token. 0 still means that a node has none. */
static void hide_digests(sluice_v1_ClusterStatusResponse *s)
{
    uint64_t digest[CLUSTER_MEMBERS_MAX + 2] = { 0 };

    for (unsigned i = 0; i <= s->members_count; i++) {
        sluice_v1_NodeStatus *node = i < s->members_count ? &s->members[i].status : &s->self;
        unsigned first = 0;

        digest[i + 1] = node->access.identities;
        while (digest[first] != node->access.identities)
            first++;
        node->access.identities = first;
        node->access.grants = 0;
    }
}

static int gather_status(struct pipeline *p, const sluice_v1_ClusterStatusRequest *request,
                         sluice_v1_ClusterStatusResponse *ret, char error[ADMIN_ERROR_BYTES])
{
    struct asked *all = alloc_sparse(sizeof *all);
    uint64_t ns = request->timeout_ms != 0 ? request->timeout_ms * NS_PER_MS : STATUS_NS;
    int n;

    if (all == NULL)
        return refuse(error, -ENOMEM, "no memory");
    needs_look(p);
    n = cluster_members(p->cluster, ns < STATUS_NS_MAX ? ns : STATUS_NS_MAX, all->member,
                        all->reply);
    if (n >= 0)
        n = cluster_self(p->cluster, &ret->self, NULL) < 0 ? -ESHUTDOWN : n;
    ret->has_self = true;
    pipeline_refusal(p, ret->refuses, sizeof ret->refuses);
    for (int i = 0; i < n; i++) {
        sluice_v1_ClusterMember *to = &ret->members[ret->members_count++];

        to->has_member = true;
        to->member = all->member[i];
        to->has_status = all->reply[i].has_status;
        to->status = all->reply[i].status;
        snprintf(to->sentence, sizeof to->sentence, "%.*s", (int)sizeof to->sentence - 1,
                 all->reply[i].sentence);
    }
    alloc_sparse_free(all, sizeof *all);
    if (n < 0)
        return refuse(error, n, "this node is being stopped");
    hide_digests(ret);
    return request->problems ? pipeline_problems(p, ret, error) : 0;
}

int pipeline_cluster_status(struct pipeline *p, const sluice_v1_ClusterStatusRequest *request,
                            const struct admin_asker *asker, sluice_v1_ClusterStatusResponse *ret,
                            char error[ADMIN_ERROR_BYTES])
{
    const bool was_impatient = cluster_set_impatient(true);
    bool is_blocked = pipeline_answer_blocked(p, ret);
    int e = 0;

    if (!is_blocked) {
        e = gather_status(p, request, ret, error);
        is_blocked = e < 0 && pipeline_answer_blocked(p, ret);
    }
    cluster_set_impatient(was_impatient);
    return is_blocked ? 0 : e;
}

/* --- a new cluster ------------------------------------------------------------------------------
 */

/* A new cluster can only be used when it has a leader. */
static int wait_for_leader(struct pipeline *p, sluice_v1_NodeStatus *self)
{
    uint64_t until = clock_monotonic_ns() + LEADER_NS_MAX;

    for (;;) {
        int e = cluster_self(p->cluster, self, NULL);

        if (e < 0)
            return e;
        if (self->copies == sluice_v1_NodeStatus_Copies_HAS_ONE) /* which it reads through first */
            until = clock_monotonic_ns() + LEADER_NS_MAX;
        if (self->leader != 0)
            return 0;
        if (clock_monotonic_ns() >= until)
            return -ETIMEDOUT;
        e = cluster_wait(p->cluster, UINT64_MAX, PAUSE_NS);
        if (e != -ETIMEDOUT)
            return e;
    }
}

/* They find each other in a moment. `status` reports a member that does not. */
static void wait_for_members(struct pipeline *p)
{
    const uint64_t until = clock_monotonic_ns() + MEMBERS_NS_MAX;
    struct asked *all = calloc(1, sizeof *all);
    int n = 1, silent = 1;

    while (all != NULL && n > 0 && silent > 0 && clock_monotonic_ns() < until) {
        n = cluster_members(p->cluster, STATUS_NS, all->member, all->reply);
        silent = 0;
        for (int i = 0; i < n; i++)
            silent += !all->reply[i].has_status || all->reply[i].status.leader == 0 ||
                      all->reply[i].status.behind_ms > 0;
        if (silent > 0)
            pause_briefly();
    }
    free(all);
}

int pipeline_cluster_init(struct pipeline *p, const sluice_v1_ClusterInitRequest *request,
                          const struct admin_asker *asker, sluice_v1_ClusterDone *ret,
                          char error[ADMIN_ERROR_BYTES])
{
    char sentence[LOG_ERROR_BYTES] = "";
    sluice_v1_NodeStatus *self;
    int e;

    e = cluster_found(p->cluster, request->members, request->members_count, sentence);
    if (e < 0)
        return refuse(error, e, "%s", sentence[0] != '\0' ? sentence : strerror(-e));
    self = calloc(1, sizeof *self);
    if (self == NULL)
        return refuse(error, -ENOMEM, "no memory");
    e = wait_for_leader(p, self);
    if (e == 0)
        wait_for_members(p);
    if (e == 0)
        snprintf(ret->sentence, sizeof ret->sentence,
                 "a cluster of %u nodes; node %" PRIu32 " leads", (unsigned)self->members_count,
                 self->leader);
    else
        snprintf(
            error, ADMIN_ERROR_BYTES,
            "the cluster is made, but no node leads yet; sluice cluster status shows the nodes");
    free(self);
    return e;
}

/* --- changes ------------------------------------------------------------------------------------
 */

static bool may_be_long(const sluice_v1_MembershipRequest *m)
{
    return m->kind == sluice_v1_MembershipRequest_Kind_ADD ||
           m->kind == sluice_v1_MembershipRequest_Kind_ADD_ALL ||
           m->kind == sluice_v1_MembershipRequest_Kind_SWITCHOVER ||
           m->kind == sluice_v1_MembershipRequest_Kind_REPLACE;
}

static bool is_among(const sluice_v1_Member *member, pb_size_t n, uint32_t node)
{
    for (pb_size_t i = 0; i < n; i++) {
        if (member[i].node == node)
            return true;
    }
    return false;
}

static bool is_member(struct pipeline *p, uint32_t node)
{
    sluice_v1_NodeStatus *self = calloc(1, sizeof *self);
    bool ret = self == NULL || cluster_self(p->cluster, self, NULL) < 0 ||
               is_among(self->members, self->members_count, node);

    free(self);
    return ret;
}

/* A removed node is not told of that, and will soon know no leader. But the present leader
 * knows. */
static bool was_taken_out(struct pipeline *p)
{
    struct asked *all = calloc(1, sizeof *all);
    int n = all != NULL ? cluster_members(p->cluster, STATUS_NS, all->member, all->reply) : 0;
    bool ret = false;

    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &all->reply[i].status;

        if (all->reply[i].has_status && strcmp(s->role, "leader") == 0)
            ret = !is_among(s->members, s->members_count, p->config->node.id);
    }
    free(all);
    return ret;
}

/* Is the node still of an earlier epoch? Then it has not set its own events aside yet. A node that
 * has just come back is connected in a moment. */
static bool comes_back(struct pipeline *p, uint16_t node, sluice_v1_NodeReply *reply)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag };
    const uint64_t until = clock_monotonic_ns() + STATUS_NS;
    struct cluster_status c;
    int e;

    while ((e = cluster_ask_node(p->cluster, node, &request, STATUS_NS, reply)) == -ENOTCONN &&
           clock_monotonic_ns() < until)
        pause_briefly();
    cluster_status(p->cluster, &c);
    return e == 0 && reply->status.last_index > 0 &&
           (reply->status.epoch < c.epoch || strcmp(reply->status.role, "fenced") == 0);
}

/* Returns the member that the change takes out, or 0. */
static uint16_t leaving_member(struct pipeline *p, const sluice_v1_MembershipRequest *m)
{
    const bool replaced = m->kind == sluice_v1_MembershipRequest_Kind_REPLACE;
    const uint32_t node = replaced ? m->old : m->node;

    if (!replaced && m->kind != sluice_v1_MembershipRequest_Kind_REMOVE)
        return 0;
    return node <= UINT16_MAX && is_member(p, node) ? (uint16_t)node : 0;
}

/* May the node be taken out? Its events that are set aside would go with it. If it does not answer,
 * the operator has to wait for it, or to declare it dead. */
static int check_reconciled(struct pipeline *p, const sluice_v1_MembershipRequest *m,
                            char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_orphans_tag };
    const uint32_t node = leaving_member(p, m);
    sluice_v1_NodeReply *reply;
    uint64_t events = 0;
    bool comes;

    if (m->force || m->dead || node == 0)
        return 0;
    reply = calloc(1, sizeof *reply);
    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    comes = comes_back(p, (uint16_t)node, reply);
    if (!comes &&
        cluster_ask_node(p->cluster, (uint16_t)node, &request, ORPHANS_NS_MAX, reply) == 0) {
        for (pb_size_t i = 0; i < reply->orphans_count; i++)
            events += reply->orphans[i].reconciled ? 0 : reply->orphans[i].events;
    }
    free(reply);
    if (comes)
        return refuse(error, -EAGAIN,
                      "node %" PRIu32 " is not of this epoch yet, and may have events that the log "
                      "lacks: wait (`sluice cluster rejoin`); with --force they stay in its "
                      "directory alone",
                      node);
    if (events == 0)
        return 0;
    return refuse(error, -EPERM,
                  "node %" PRIu32 " has set aside %" PRIu64
                  " events since a failover, which were not offered again: `sluice cluster "
                  "reconcile` does that; with --force they stay in its directory alone",
                  node, events);
}

/* Refuses to take out a node that has spilled events. With --force, or if the node does not
 * respond, the change proceeds, and its result gets the warning. */
static int check_spill(struct pipeline *p, const sluice_v1_MembershipRequest *m,
                       sluice_v1_NodeReply *reply, char warning[DATAGRAMS_TEXT_BYTES],
                       char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag };
    const uint16_t node = leaving_member(p, m);
    bool responds;

    if (node == 0)
        return 0;
    responds = !m->dead && cluster_ask_node(p->cluster, node, &request, STATUS_NS, reply) == 0;
    datagrams_left_behind(warning, node, responds ? &reply->status.needs.spill : NULL);
    if (responds && !m->force && warning[0] != '\0')
        return refuse(error, -EPERM, "%s: wait for the replay, or add --force", warning);
    return 0;
}

/* Is a switchover in the other direction under way? Then this one replaces it. */
static bool is_other_way(const sluice_v1_MembershipRequest *m, const char *under_way)
{
    char other[64];

    snprintf(other, sizeof other, "switch over to region %" PRIu32, 3 - m->region);
    return m->kind == sluice_v1_MembershipRequest_Kind_SWITCHOVER &&
           strncmp(under_way, other, strlen(other)) == 0;
}

/* Asks until the change is done. The leader makes one change at a time, and gives each a minute. A
 * node that has to fetch a whole log may take longer. */
static int ask_change(struct joining_watch *w, uint64_t epoch, sluice_v1_NodeRequest *request,
                      sluice_v1_NodeReply *reply)
{
    sluice_v1_MembershipRequest *m = &request->body.membership;

    for (;; m->again = true) {
        const int e = cluster_ask_in(w->cluster, epoch, request, ASK_NS_MAX, reply);
        int watched;

        if ((e != -EBUSY && e != -ETIMEDOUT && e != -EINPROGRESS) || !*w->wanted ||
            is_other_way(m, reply->sentence))
            return e;
        watched = e != -EBUSY ? joining_await(w, m, e == -EINPROGRESS, reply) : -EAGAIN;
        if (watched != -EAGAIN || clock_monotonic_ns() >= w->until_ns)
            return watched != -EAGAIN ? watched : e;
        pause_briefly();
    }
}

int pipeline_cluster_change(struct pipeline *p, const sluice_v1_MembershipRequest *asked,
                            const struct admin_asker *asker, sluice_v1_ClusterDone *ret,
                            char error[ADMIN_ERROR_BYTES])
{
    struct joining_watch watch = {
        p->cluster, asker->wanted,
        .until_ns = clock_monotonic_ns() + (may_be_long(asked) ? JOINING_PATIENCE_NS : SHORT_NS_MAX)
    };
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_membership_tag };
    sluice_v1_MembershipRequest *m = &request.body.membership;
    const uint64_t epoch = cluster_epoch(p->cluster, ASK_NS_MAX);
    char warning[DATAGRAMS_TEXT_BYTES] = "";
    struct cluster_status now;
    sluice_v1_NodeReply *reply;
    int e;

    cluster_status(p->cluster, &now);
    /* Also while it knows a leader: it may forget that one before it has asked. */
    if (now.state != CLUSTER_LEADER && was_taken_out(p))
        return refuse(error, -EACCES,
                      "node %u is not a member of this cluster any more: ask another",
                      p->config->node.id);
    e = check_reconciled(p, asked, error);
    if (e < 0)
        return e;
    reply = calloc(1, sizeof *reply);
    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    e = check_spill(p, asked, reply, warning, error);
    if (e < 0) {
        free(reply);
        return e;
    }
    *m = *asked;
    pipeline_actor(p, asker, m->actor, sizeof m->actor);
    e = ask_change(&watch, epoch, &request, reply);
    /* The leader refuses this node as soon as the change has taken it out. */
    if (e == -EACCES && m->kind == sluice_v1_MembershipRequest_Kind_REPLACE &&
        m->old == p->config->node.id)
        e = joining_await(&watch, m, true, reply);
    if (e == -EBUSY)
        refuse(error, e, "another change is under way: %s", reply->sentence);
    else if (e < 0)
        refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    else if (warning[0] != '\0')
        snprintf(ret->sentence, sizeof ret->sentence, "%.280s; %s", reply->sentence, warning);
    else
        snprintf(ret->sentence, sizeof ret->sentence, "%s", reply->sentence);
    free(reply);
    return e;
}

/* --- after the loss of a region -----------------------------------------------------------------
 */

/* Writes the command to the log, through the leader. */
static int keep_audit(struct pipeline *p, const struct admin_asker *asker, const char *command,
                      const char *result, int error, char sentence[ADMIN_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_audit_tag };
    sluice_v1_Audit *a = &request.body.audit;
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e;

    if (reply == NULL)
        return refuse(sentence, -ENOMEM, "no memory");
    *a = (sluice_v1_Audit){ .time_ns = clock_unix_ns(), .error = error };
    pipeline_actor(p, asker, a->actor, sizeof a->actor);
    snprintf(a->command, sizeof a->command, "%s", command);
    snprintf(a->result, sizeof a->result, "%.*s", (int)sizeof a->result - 1, result);
    e = cluster_ask(p->cluster, &request, AUDIT_NS_MAX, reply);
    if (e < 0)
        refuse(sentence, e,
               "the command cannot be recorded in the log, so it is not carried out: %s",
               reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    free(reply);
    return e;
}

/* If two failovers are asked for at once, one wins. The other one gives it time to end, then looks
 * again and reports the result. It ends with -EAGAIN if the first one had begun its epoch when the
 * second one looked for the best log. */
static int ask_failover(struct pipeline *p, const sluice_v1_NodeRequest *request,
                        const struct admin_asker *asker, sluice_v1_NodeReply *reply)
{
    const uint64_t until = clock_monotonic_ns() + RIVAL_NS_MAX;

    for (;;) {
        int e = cluster_ask_node(p->cluster, 0, request, FAILOVER_NS_MAX, reply);
        uint64_t now = clock_monotonic_ns(), again = now + RIVAL_NS_MIN;
        struct cluster_status status = { .leader = 0 };

        if ((e != -EBUSY && e != -EAGAIN) || now >= until)
            return e;
        again += randombytes_uniform(RIVAL_NS_MIN / NS_PER_MS) * NS_PER_MS;
        while (status.leader == 0 && clock_monotonic_ns() < again) {
            if (!atomic_load(asker->wanted))
                return e;
            pause_briefly();
            cluster_status(p->cluster, &status);
        }
    }
}

static int do_failover(struct pipeline *p, const sluice_v1_RecoveryRequest *asked,
                       const struct admin_asker *asker, sluice_v1_ClusterDone *ret,
                       char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_failover_tag };
    sluice_v1_FailoverRequest *f = &request.body.failover;
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e;

    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    f->region = asked->region;
    f->dry_run = asked->dry_run;
    f->force = asked->force;
    f->dead_count = asked->dead_count;
    memcpy(f->dead, asked->dead, sizeof f->dead);
    f->fresh_count = asked->fresh_count;
    memcpy(f->fresh, asked->fresh, sizeof f->fresh);
    pipeline_actor(p, asker, f->actor, sizeof f->actor);
    e = ask_failover(p, &request, asker, reply);
    if (e < 0)
        refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    snprintf(ret->sentence, sizeof ret->sentence, "%s", reply->sentence);
    ret->has_failover = reply->has_failover;
    ret->failover = reply->failover;
    free(reply);
    if (e == 0 && !asked->dry_run && p->tls != NULL && ret->failover.epoch > 0) {
        int kept = manifest_of_failover(p, asked, ret);

        if (kept < 0) /* the failover is done, and the log has its audit entry */
            report_warn("failover", "its loss manifest was not kept: %s", strerror(-kept));
    }
    return e;
}

static void add_orphans(sluice_v1_ClusterDone *ret, const sluice_v1_NodeReply *reply)
{
    const pb_size_t max = sizeof ret->orphans / sizeof *ret->orphans;

    for (pb_size_t i = 0; i < reply->orphans_count && ret->orphans_count < max; i++)
        ret->orphans[ret->orphans_count++] = reply->orphans[i];
}

/* Asks one member after the other for its files. A member that does not answer is reported. */
static int list_orphans(struct pipeline *p, sluice_v1_ClusterDone *ret,
                        char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_orphans_tag };
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    sluice_v1_NodeStatus *self = calloc(1, sizeof *self);
    int e = reply != NULL && self != NULL ? cluster_self(p->cluster, self, NULL) : -ENOMEM;

    if (e == 0 && self->members_count == 0)
        e = strcmp(self->role, "waiting") == 0
                ? refuse(error, -ENXIO, "this node is of no cluster")
                : refuse(error, -ENXIO, "this node waits for its log: ask another member");
    for (pb_size_t i = 0; e == 0 && i < self->members_count; i++) {
        uint32_t node = self->members[i].node;

        e = cluster_ask_node(p->cluster, (uint16_t)node, &request, ORPHANS_NS_MAX, reply);
        if (e == -ENOTCONN || e == -ETIMEDOUT) {
            ret->silent[ret->silent_count++] = node;
            e = 0;
        } else if (e < 0) {
            refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
        } else {
            add_orphans(ret, reply);
        }
    }
    free(reply);
    free(self);
    return e;
}

/* Are all members there, and of the last epoch? Only then no more events will be set aside. */
static bool all_have_come(struct pipeline *p)
{
    struct asked *all = calloc(1, sizeof *all);
    int n = all != NULL ? cluster_members(p->cluster, STATUS_NS, all->member, all->reply) : 0;
    uint64_t epoch = 0;
    bool ret = n > 0;

    for (int i = 0; i < n; i++) {
        if (all->reply[i].has_status && all->reply[i].status.epoch > epoch)
            epoch = all->reply[i].status.epoch;
    }
    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &all->reply[i].status;

        ret &= all->reply[i].has_status && s->epoch == epoch &&
               (strcmp(s->role, "leader") == 0 || strcmp(s->role, "follower") == 0);
    }
    free(all);
    return ret;
}

static int do_orphans(struct pipeline *p, sluice_v1_ClusterDone *ret, char error[ADMIN_ERROR_BYTES])
{
    const bool complete = all_have_come(p); /* before the files are listed */
    int e = list_orphans(p, ret, error);

    if (e == 0 && p->tls != NULL) {
        const bool all = ret->orphans_count < sizeof ret->orphans / sizeof *ret->orphans;

        e = manifest_of_losses(p, complete && all && ret->silent_count == 0, ret);
        if (e < 0)
            refuse(error, e, "the loss manifest cannot be made: %s", strerror(-e));
    }
    manifest_count_committed(ret); /* last, because the manifest also has the files' own figures */
    return e;
}

static int do_reconcile(struct pipeline *p, const char *divert, const struct admin_asker *asker,
                        sluice_v1_ClusterDone *ret, char error[ADMIN_ERROR_BYTES])
{
    char command[ADMIN_ERROR_BYTES], sentence[ADMIN_ERROR_BYTES];
    int e;

    snprintf(command, sizeof command, "offer again what was set aside%s%.255s",
             divert[0] != '\0' ? ", and divert " : "", divert);
    e = keep_audit(p, asker, command, "", 0, error);
    if (e < 0)
        return e;
    e = operate_reconcile(p->cluster, divert, ret, error);
    if (keep_audit(p, asker, command, e == 0 ? ret->sentence : error, e, sentence) < 0)
        report_warn("reconcile", "%s", sentence);
    return e;
}

int pipeline_recovery(struct pipeline *p, const sluice_v1_RecoveryRequest *asked,
                      const struct admin_asker *asker, sluice_v1_ClusterDone *ret,
                      char error[ADMIN_ERROR_BYTES])
{
    switch (asked->kind) {
    case sluice_v1_RecoveryRequest_Kind_FAILOVER:
        return do_failover(p, asked, asker, ret, error);
    case sluice_v1_RecoveryRequest_Kind_ORPHANS:
        return do_orphans(p, ret, error);
    case sluice_v1_RecoveryRequest_Kind_RECONCILE:
        return do_reconcile(p, asked->divert, asker, ret, error);
    case sluice_v1_RecoveryRequest_Kind_FINISH_UPGRADE:
        return pipeline_finish_upgrade(p, asker, ret, error);
    default:
        return refuse(error, -EINVAL, "no such request");
    }
}

/* --- reads --------------------------------------------------------------------------------------
 */

int pipeline_barrier(struct pipeline *p, char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_barrier_tag };
    sluice_v1_NodeReply *reply = calloc(1, sizeof *reply);
    int e;

    if (reply == NULL)
        return refuse(error, -ENOMEM, "no memory");
    e = cluster_ask(p->cluster, &request, BARRIER_NS_MAX, reply);
    if (e < 0)
        refuse(error, e, "the leader cannot be asked, and only it knows what was committed: %s",
               reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    else if ((e = cluster_wait(p->cluster, reply->index, BARRIER_NS_MAX)) < 0)
        refuse(error, e,
               "this node does not get all committed entries, up to index %" PRIu64 ", in time",
               (uint64_t)reply->index);
    free(reply);
    return e;
}

static int check_lag(const struct cluster_status *c, uint32_t ms_max, char error[ADMIN_ERROR_BYTES])
{
    if (ms_max == 0 || c->lag_ns <= ms_max * NS_PER_MS)
        return 0;
    if (c->lag_ns == UINT64_MAX)
        return refuse(error, -EAGAIN,
                      "node %u does not know how far it is behind: it has not heard from a leader",
                      c->node);
    return refuse(
        error, -EAGAIN,
        "node %u may be %.1f s behind, and at most %.1f s are wanted: ask the leader%s, or "
        "later",
        c->node, (double)c->lag_ns / 1e9, ms_max / 1e3,
        c->leader == 0 ? ", once there is one" : "");
}

int pipeline_read_point(struct pipeline *p, const sluice_v1_ReadPointRequest *request,
                        const struct admin_asker *asker, sluice_v1_ReadPoint *ret,
                        char error[ADMIN_ERROR_BYTES])
{
    const uint64_t begun = clock_monotonic_ns();
    sluice_v1_NodeStatus *self = calloc(1, sizeof *self);
    struct cluster_status c;
    int e = 0;

    if (self == NULL)
        return refuse(error, -ENOMEM, "no memory");
    if (request->barrier)
        e = pipeline_barrier(p, error);
    cluster_status(p->cluster, &c);
    if (request->barrier)
        c.lag_ns = clock_monotonic_ns() - begun;
    if (e == 0)
        e = check_lag(&c, request->lag_ms_max, error);
    if (e == 0 && cluster_self(p->cluster, self, NULL) < 0)
        e = refuse(error, -ESHUTDOWN, "this node is being stopped");
    *ret = (sluice_v1_ReadPoint){
        .node = c.node,
        .leader = c.leader,
        .applied_index = c.applied_index,
        .last_time_ns = c.last_time_ns,
        .lag_ns = c.lag_ns,
        .members = self->members_count,
    };
    free(self);
    return e;
}

int pipeline_table(struct pipeline *p, const sluice_v1_TableRequest *request,
                   const struct admin_asker *asker, sluice_v1_TableResponse *ret,
                   char error[ADMIN_ERROR_BYTES])
{
    return p->table != NULL ? table_answer(p->table, request, ret, error)
                            : refuse(error, -ENOTSUP, "this node has no table: set table.url");
}

int pipeline_audit(struct pipeline *p, const sluice_v1_AuditRequest *request,
                   const struct admin_asker *asker, struct admin_rule_answer *ret,
                   char error[ADMIN_ERROR_BYTES])
{
    char why[BUCKET_WHY_BYTES];
    json_t *page;
    int e;

    if (p->archiver != NULL)
        archiver_await_start(p->archiver);
    e = trail_answer(p->trail, request, &page, why);
    if (e < 0)
        return refuse(error, e, "%s", why);
    ret->bytes = json_dumpb(page, (char *)ret->data, sizeof ret->data, JSON_COMPACT);
    json_decref(page);
    return ret->bytes > 0 && ret->bytes <= sizeof ret->data ? 0 : -EMSGSIZE;
}

#define OPERATE(name, number, member, message, handler, ...)                                       \
    case number:                                                                                   \
        return handler(arg, &request->member, asker, &ret->member, error);

static bool works_while_blocked(const struct admin_request *r)
{
    return r->which == ADMIN_CLUSTER_STATUS || r->which == ADMIN_AUDIT || r->which == ADMIN_SIGNED;
}

int pipeline_operate(void *arg, const struct admin_request *request,
                     const struct admin_asker *asker, union admin_operation_answer *ret,
                     char error[ADMIN_ERROR_BYTES])
{
    const int e = works_while_blocked(request) ? 0 : pipeline_await_unblocked(arg, error);

    if (e < 0) /* `sluice wait` repeats a request that was refused as busy */
        return request->which == ADMIN_WAIT ? -EBUSY : e;
    switch (request->which) {
        ADMIN_REQUESTS(ADMIN_SKIP, OPERATE)
    default:
        return refuse(error, -EOPNOTSUPP, "this is no operation");
    }
}
