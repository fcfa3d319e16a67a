/*
 * joining.c - finishes the addition or replacement of a node without its operator
 * (docs/design/shared-work.md#a-new-node-gets-its-vote).
 *
 * Copying the log can outlast the operator's command and several leaders. So the audit entries of
 * each operation of change.c carry the list of the nodes that are joining, and the replicated state
 * keeps the last list. The members decide which of its rows are still unfinished. When such a node
 * has the log, the leader begins the operation again.
 *
 * Thread: the node's. Errors: those of change.c.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "cluster/node/change.h"

#define LOOK_MS    500u
#define ATTEMPT_MS 15000u /* the node has the log, so the rest is quick */
#define PAUSE_MS   10000u /* after a failed attempt, which leaves room for operators' changes */

/* A switchover may have made the other region the active one since the node was added. */
static enum member_role wanted_role(const struct cluster *c, const sluice_v1_Joining *j,
                                    const struct member *m)
{
    return j->votes && m->region == c->config.region ? MEMBER_VOTER : MEMBER_STANDBY;
}

/* Returns the rows that are unfinished among these members. A failover ends all of them, because it
 * chooses the voters anew. */
static sluice_v1_Joinings unfinished(const struct cluster *c, const sluice_v1_Joinings *list,
                                     struct members *now)
{
    sluice_v1_Joinings ret = { .epoch = c->state.term >> CLUSTER_EPOCH_SHIFT };

    for (pb_size_t i = 0; list->epoch == ret.epoch && i < list->nodes_count; i++) {
        sluice_v1_Joining j = list->nodes[i];
        const struct member *m = members_find(now->m, now->n, (uint16_t)j.node);

        if (members_find(now->m, now->n, (uint16_t)j.replaces) == NULL)
            j = (sluice_v1_Joining){ j.node, .votes = j.votes };
        if (m != NULL && (j.replaces != 0 || m->role < wanted_role(c, &j, m)))
            ret.nodes[ret.nodes_count++] = j;
    }
    return ret;
}

sluice_v1_Joinings joining_list(struct cluster *c, const sluice_v1_Joinings *list)
{
    struct members now = { .n = 0 };
    const int n = list->nodes_count > 0 ? consensus_members(c, now.m) : 0;

    assert(consensus_leads(c));
    now.n = n > 0 ? (unsigned)n : 0;
    return unfinished(c, list, &now);
}

void joining_tell_status(struct cluster *c, sluice_v1_NodeStatus *ret)
{
    if (consensus_leads(c))
        ret->joining = joining_list(c, &c->engine->joining);
    ret->has_joining = ret->joining.nodes_count > 0;
}

/* Takes the node's row out of the list, and returns it; its node is 0 if there was none. */
static sluice_v1_Joining take_row(sluice_v1_Joinings *list, uint16_t node)
{
    sluice_v1_Joining row = { 0 };
    pb_size_t kept = 0;

    for (pb_size_t i = 0; i < list->nodes_count; i++) {
        if (list->nodes[i].node == node)
            row = list->nodes[i];
        else
            list->nodes[kept++] = list->nodes[i];
    }
    list->nodes_count = kept;
    return row;
}

void joining_begin(struct cluster *c)
{
    struct member_change *h = c->change;
    const struct change_request *r = &h->request;
    const bool adds = r->kind == CHANGE_ADD || r->kind == CHANGE_REPLACE;
    struct members now;

    h->joining = h->joining_if_refused = joining_list(c, &c->engine->joining);
    if (!adds || change_members(c, &now) < 0)
        return;
    for (unsigned i = 0; i <= r->others_n; i++) {
        const struct member *new = change_added(r, i);
        const struct member *was = members_find(now.m, now.n, new->node);
        const sluice_v1_Joining before = take_row(&h->joining, new->node);
        sluice_v1_Joining j = { new->node, .votes = new->role == MEMBER_VOTER };

        if (before.node == 0 && was != NULL && was->role == MEMBER_VOTER)
            continue; /* it has nothing to copy */
        if (r->kind == CHANGE_REPLACE) {
            j.replaces = r->node;
            j.dead = r->dead;
        } else if (before.node != 0 && before.votes == j.votes) {
            j = before; /* for example, `add` gives the new node of a replacement another address */
        }
        /* With a full list, the operation is refused for too many members. */
        if ((j.votes || j.replaces != 0) && h->joining.nodes_count < CLUSTER_MEMBERS_MAX)
            h->joining.nodes[h->joining.nodes_count++] = j;
        if (h->is_resumed)
            (void)take_row(&h->joining_if_refused, new->node);
    }
}

/* --- the leader goes on ----------------------------------------------------------------------- */

static bool has_log(struct cluster *c, uint16_t node, uint64_t index)
{
    raft_index match = 0;

    (void)raft_match_index(&c->raft, node, &match);
    return node == c->config.node || (guard_healthy(c, node) && match >= index);
}

/* Makes the request that finishes row j. Returns false if the operation would have to wait. */
static bool request_for(struct cluster *c, struct members *now, const sluice_v1_Joining *j,
                        uint64_t index, struct change_request *ret)
{
    const uint16_t old = (uint16_t)j->replaces;
    const struct member *m = members_find(now->m, now->n, (uint16_t)j->node);
    char why[CHANGE_SENTENCE_BYTES];

    assert(m != NULL);
    *ret = (struct change_request){
        .kind = old != 0 ? CHANGE_REPLACE : CHANGE_ADD, .dead = j->dead, .node = old, .member = *m
    };
    ret->member.role = wanted_role(c, j, m);
    if (old != 0 && !j->dead && m->role >= ret->member.role &&
        !region_allows(c, m->region, true, why, sizeof why))
        return false;
    return has_log(c, m->node, index) && guard_change(c, &old, 1, why, sizeof why);
}

/* A single node gives all new voters their votes at once (change_add.c), so they share one request.
 * Otherwise the first node that is ready goes on. */
static bool find_request(struct cluster *c, struct members *now, uint64_t index,
                         struct change_request *ret)
{
    const sluice_v1_Joinings list = unfinished(c, &c->engine->joining, now);
    const bool grows = members_voters(now->m, now->n) == 1;
    struct change_request one;

    for (pb_size_t i = 0; i < list.nodes_count; i++) {
        const bool is_ready =
            request_for(c, now, &list.nodes[i], index, i == 0 || !grows ? ret : &one);

        if (is_ready != grows)
            return is_ready;
        if (grows && i > 0)
            ret->others[ret->others_n++] = one.member;
    }
    return grows && list.nodes_count > 0;
}

static void on_resumed(void *arg, int result, const char *sentence)
{
    struct cluster *c = arg;

    if (result == 0 || result == -EAGAIN)
        report_info("node_joining", "%s", sentence);
    else
        report_warn("node_joining", "the change of members is not finished: %s", sentence);
    c->joining_due_ms = change_now_ms(c) + (result == 0 ? 0 : PAUSE_MS);
}

uint64_t joining_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return c->engine->joining.nodes_count > 0 && c->lead == LEAD_READY && !c->changing
               ? c->joining_due_ms * NS_PER_MS
               : UINT64_MAX;
}

/* A node has the log if it has all that was committed at the previous look. */
int joining_turn(struct cluster *c, uint64_t now_ns)
{
    const uint64_t index = c->joining_index > c->lead_index ? c->joining_index : c->lead_index;
    struct change_request r;
    struct members now;
    int n;

    if (now_ns < joining_deadline_ns(c, now_ns))
        return 0;
    c->joining_due_ms = change_now_ms(c) + LOOK_MS;
    c->joining_index = c->commit_index;
    if (!consensus_leads(c) || (n = consensus_members(c, now.m)) <= 0)
        return 0;
    now.n = (unsigned)n;
    if (!find_request(c, &now, index, &r))
        return 0;
    snprintf(r.actor, sizeof r.actor, "node %u, the leader", c->config.node);
    r.timeout_ms = ATTEMPT_MS;
    if (change_begin(c, &r, on_resumed, c) == 0)
        c->change->is_resumed = true;
    return 1;
}
