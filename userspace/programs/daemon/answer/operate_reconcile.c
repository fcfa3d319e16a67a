/*
 * operate_reconcile.c - see operate_reconcile.h.
 */
#include "daemon/answer/operate_reconcile.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"

#define ANSWER_NS_MAX (2 * NS_PER_S) /* for a list of files, or a status */
#define LEADER_NS_MAX (10 * NS_PER_S)
#define LOOK_NS       (10 * NS_PER_S) /* between two checks of a member's progress */
#define STILL_S_MAX   900u            /* without any progress */

struct turn {
    uint16_t node;
    uint64_t records; /* of its longest file that is not reconciled */
};

struct run {
    struct cluster *cluster;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply files[CLUSTER_MEMBERS_MAX];
    struct turn turn[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeRequest request;
    /* The member whose turn it is. */
    uint16_t node;
    uint64_t read, advanced_ns;
    sluice_v1_NodeReply reply, status;
};

/* A file whose name finds no room is never covered, so its owner sends it. */
static void add_name(sluice_v1_ReconcileRequest *q, const sluice_v1_Orphan *file)
{
    static_assert(sizeof *q->names == sizeof file->name, "a name fits");
    for (pb_size_t i = 0; i < q->names_count; i++) {
        if (strcmp(q->names[i], file->name) == 0)
            return;
    }
    if (q->names_count < sizeof q->names / sizeof *q->names)
        memcpy(q->names[q->names_count++], file->name, sizeof file->name);
}

static int longest_first(const void *a, const void *b)
{
    const struct turn *x = a, *y = b;

    if (x->records != y->records)
        return x->records > y->records ? -1 : 1;
    return x->node - y->node;
}

/* Fills in the request and the turns. Returns the number of members, or a negative errno. */
static int plan(struct run *r)
{
    static const sluice_v1_NodeRequest list = { .which_body = sluice_v1_NodeRequest_orphans_tag };
    const int n = cluster_ask_all(r->cluster, &list, ANSWER_NS_MAX, r->member, r->files);

    if (n <= 0)
        return n < 0 ? n : -ENXIO;
    r->request.which_body = sluice_v1_NodeRequest_reconcile_tag;
    for (int i = 0; i < n; i++) {
        r->turn[i].node = (uint16_t)r->member[i].node;
        for (pb_size_t k = 0; k < r->files[i].orphans_count; k++) {
            const sluice_v1_Orphan *file = &r->files[i].orphans[k];

            if (file->reconciled)
                continue;
            add_name(&r->request.body.reconcile, file);
            r->turn[i].records = MAX(r->turn[i].records, file->last - file->first + 1);
        }
    }
    qsort(r->turn, (size_t)n, sizeof *r->turn, longest_first);
    return n;
}

/* Returns false if the member has read no event for too long. */
static bool check_progress(void *run)
{
    static const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };
    struct run *r = run;
    const int e = cluster_ask_node(r->cluster, r->node, &status, ANSWER_NS_MAX, &r->status);

    if (e == 0 && r->status.status.reconcile_read != r->read) {
        r->read = r->status.status.reconcile_read;
        r->advanced_ns = clock_monotonic_ns();
    }
    return clock_monotonic_ns() < r->advanced_ns + STILL_S_MAX * NS_PER_S;
}

static void add_report(sluice_v1_ReconcileReport *sum, const sluice_v1_ReconcileReport *one)
{
    sum->files += one->files;
    sum->accepted += one->accepted;
    sum->duplicates += one->duplicates;
    sum->conflicts += one->conflicts;
    sum->others += one->others;
    sum->kept += one->kept;
}

static int ask_member(struct run *r, uint16_t node, sluice_v1_ClusterDone *ret,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_NodeReply *reply = &r->reply;
    int e;

    r->node = node;
    r->read = 0;
    r->advanced_ns = clock_monotonic_ns();
    e = cluster_ask_node_while(r->cluster, node, &r->request, LOOK_NS, check_progress, r,
                               &r->reply);
    if (e == -ENOTCONN) {
        ret->silent[ret->silent_count++] = node;
        return 0;
    }
    /* The next member must not begin, because two reconciles end each other's leases. */
    if (e == -ETIMEDOUT && !reply->has_reconcile)
        return refuse(error, e,
                      "node %u has reported no progress for %u s, and may still be reconciling: "
                      "repeat the command later",
                      node, STILL_S_MAX);
    if (e < 0)
        return refuse(error, e, "%s", reply->sentence[0] != '\0' ? reply->sentence : strerror(-e));
    ret->has_reconcile = true;
    add_report(&ret->reconcile, &reply->reconcile);
    r->request.body.reconcile.covered = reply->reconcile.covered;
    r->request.body.reconcile.epoch = reply->reconcile.epoch;
    return 0;
}

/* Tells the members up to which entry they need the log, to have the cluster's present schemas. */
static int find_index(struct run *r, char error[ADMIN_ERROR_BYTES])
{
    static const sluice_v1_NodeRequest barrier = { .which_body =
                                                       sluice_v1_NodeRequest_barrier_tag };
    const int e = cluster_ask(r->cluster, &barrier, LEADER_NS_MAX, &r->reply);

    r->request.body.reconcile.index = r->reply.index;
    return e < 0 ? refuse(error, e, "the leader cannot be asked: %s", strerror(-e)) : 0;
}

int operate_reconcile(struct cluster *c, const char *divert, sluice_v1_ClusterDone *ret,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_ReconcileReport *sum = &ret->reconcile;
    struct run *r = calloc(1, sizeof *r);
    int n, e = 0;

    if (r == NULL)
        return refuse(error, -ENOMEM, "no memory");
    r->cluster = c;
    n = plan(r);
    if (n == -ENXIO)
        e = refuse(error, n, "this node waits for its log: ask another member");
    else if (n < 0)
        e = refuse(error, n, "the members cannot be asked: %s", strerror(-n));
    else
        e = find_index(r, error);
    snprintf(r->request.body.reconcile.divert, sizeof r->request.body.reconcile.divert, "%s",
             divert);
    for (int i = 0; e == 0 && i < n; i++)
        e = ask_member(r, r->turn[i].node, ret, error);
    if (e == 0)
        snprintf(
            ret->sentence, sizeof ret->sentence,
            "%" PRIu32 " files: %" PRIu64 " events were missing and are in the log now, "
            "%" PRIu64 " were in it, %" PRIu64 " conflict with others of their id, %" PRIu64
            " entries are no events (settings, schemas or audit)%s",
            sum->files, (uint64_t)sum->accepted, (uint64_t)sum->duplicates,
            (uint64_t)sum->conflicts, (uint64_t)sum->others,
            sum->kept > 0
                ? "; the other region does not have all of them yet: repeat the command when it has"
                : "");
    free(r);
    return e;
}
