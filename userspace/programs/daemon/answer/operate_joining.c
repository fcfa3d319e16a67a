/*
 * operate_joining.c - see operate_joining.h.
 */
#include "daemon/answer/operate_joining.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/text_fault.h"

#define LOOK_NS   (500 * NS_PER_MS)
#define STATUS_NS (2 * NS_PER_S)
#define STILL_MS  5000u

#define END(ret, e, ...) text_fail((ret)->sentence, sizeof(ret)->sentence, e, __VA_ARGS__)

struct look {
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
    const sluice_v1_NodeStatus *leader; /* NULL: none has answered */
};

static unsigned count_new(const sluice_v1_MembershipRequest *m, uint32_t node)
{
    for (pb_size_t i = 0; i < m->all_count; i++) {
        if (m->all[i].node == node)
            return 1;
    }
    return m->all_count == 0 && m->node == node;
}

/* A log grows by whole packs, and one pack can take longer than the command's patience. But each
 * step of its copy restarts still_ms, which is 0 if the node knows of nothing that it lacks. */
static bool is_copying(const sluice_v1_NodeStatus *s)
{
    return s->still_ms > 0 && s->still_ms < STILL_MS;
}

static int look(struct joining_watch *w, const sluice_v1_MembershipRequest *m, struct look *l)
{
    const int n = cluster_members(w->cluster, STATUS_NS, l->member, l->reply);
    uint64_t records = 0;
    bool copies = false;

    l->leader = NULL;
    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &l->reply[i].status;

        if (strcmp(s->role, "leader") == 0 && (l->leader == NULL || s->term > l->leader->term))
            l->leader = s;
        if (count_new(m, s->node) == 0 || s->behind_ms == 0)
            continue;
        records += s->last_index + s->applied_index;
        copies |= is_copying(s);
    }
    if (copies || records != w->records)
        w->until_ns = clock_monotonic_ns() + JOINING_PATIENCE_NS;
    w->records = records;
    return n;
}

static bool is_joining(const sluice_v1_MembershipRequest *m, const sluice_v1_NodeStatus *leader)
{
    for (pb_size_t i = 0; i < leader->joining.nodes_count; i++) {
        if (count_new(m, leader->joining.nodes[i].node) > 0)
            return true;
    }
    return false;
}

/* The leader no longer lists the new nodes. The request must not add a node again that somebody has
 * removed meanwhile, and a node that was itself replaced cannot send it. */
static int conclude(const sluice_v1_MembershipRequest *m, const sluice_v1_NodeStatus *leader,
                    sluice_v1_NodeReply *ret)
{
    unsigned added = 0;
    bool has_old = false;

    for (pb_size_t i = 0; i < leader->members_count; i++) {
        added += count_new(m, leader->members[i].node);
        has_old |= leader->members[i].node == m->old;
    }
    if (added < (m->all_count ?: 1u))
        return END(ret, -ECANCELED, "a new node was removed before it had the log");
    if (m->kind == sluice_v1_MembershipRequest_Kind_REPLACE && !has_old)
        return END(ret, 0, "node %" PRIu32 " is in the place of node %" PRIu32, m->node, m->old);
    return -EAGAIN;
}

static int watch(struct joining_watch *w, const sluice_v1_MembershipRequest *m, struct look *l,
                 bool was_listed, sluice_v1_NodeReply *ret)
{
    for (;; was_listed = true) {
        if (look(w, m, l) < 0)
            return END(ret, -ESHUTDOWN, "this node is being stopped: see sluice cluster status");
        if (l->leader != NULL ? !is_joining(m, l->leader) : !was_listed)
            return was_listed ? conclude(m, l->leader, ret) : -EAGAIN;
        if (!*w->wanted || clock_monotonic_ns() >= w->until_ns)
            return END(ret, -ETIMEDOUT,
                       "the change makes no progress; the leader finishes it when it can: see "
                       "sluice cluster status");
        if (cluster_wait(w->cluster, UINT64_MAX, LOOK_NS) == -ESHUTDOWN)
            return END(ret, -ESHUTDOWN, "this node is being stopped: see sluice cluster status");
    }
}

int joining_await(struct joining_watch *w, const sluice_v1_MembershipRequest *m, bool was_listed,
                  sluice_v1_NodeReply *ret)
{
    struct look *l;
    int e;

    if (m->kind != sluice_v1_MembershipRequest_Kind_ADD &&
        m->kind != sluice_v1_MembershipRequest_Kind_ADD_ALL &&
        m->kind != sluice_v1_MembershipRequest_Kind_REPLACE)
        return -EAGAIN;
    l = calloc(1, sizeof *l);
    e = l != NULL ? watch(w, m, l, was_listed, ret) : END(ret, -ENOMEM, "no memory");
    free(l);
    return e;
}
