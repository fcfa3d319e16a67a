/*
 * standby.c - in a cluster of two regions, a node without a vote gets only committed entries.
 *
 * A failover keeps all entries of the remaining region, since it cannot know which are committed.
 * An entry of a deposed leader would then take the place of the one that its successor has
 * committed, and that readers have seen at the same position.
 *
 * The engine takes entries for sent once it has made their message. So the leader notes their
 * range, and sends each part of it when that is committed.
 *
 * Thread: the node's. Memory: struct engine. Errors: of the transport, which are final.
 */
#include <assert.h>
#include <sys/param.h>

#include "base/clock.h"
#include "cluster/raft/consensus.h"

static bool has_entries(const struct cluster *c, const struct withheld *w)
{
    return w->next.term == c->state.term && w->last > w->next.prev_log_index;
}

static struct withheld *withheld_of(struct cluster *c, raft_id node)
{
    for (unsigned i = 0; i < CLUSTER_MEMBERS_MAX; i++) {
        if (c->engine->withheld[i].node == node)
            return &c->engine->withheld[i];
    }
    return NULL;
}

/* There are as many places as members, so one is of a node that has left, or is not used. */
static struct withheld *withheld_new(struct cluster *c, raft_id node)
{
    struct withheld *w = c->engine->withheld;
    raft_index match;

    while (w->node != 0 && raft_match_index(&c->raft, w->node, &match) == 0) {
        w++;
        assert(w < c->engine->withheld + CLUSTER_MEMBERS_MAX);
    }
    *w = (struct withheld){ .node = (uint16_t)node };
    return w;
}

/* A node that catches up for its vote has little time for that. The engine may go on with it after
 * the operation's end, but failover_meets_change() takes that end for committed. */
static bool waits_for_commit(struct cluster *c, raft_id node)
{
    return !guard_votes_in(&c->raft.configuration, node) &&
           !(c->promotes && node == c->raft.leader_state.promotee_id) && region_has_two(c);
}

/* is_due: the node is to hear of its leader, also without entries. */
static int send_committed(struct cluster *c, struct withheld *w, bool is_due)
{
    const uint64_t commit = raft_commit_index(&c->raft);
    const uint64_t last = waits_for_commit(c, w->node) ? MIN(w->last, commit) : w->last;
    struct raft_message m = { .type = RAFT_APPEND_ENTRIES,
                              .server_id = w->node,
                              .append_entries = w->next };

    m.append_entries.leader_commit = commit;
    if (last > w->next.prev_log_index) {
        m.append_entries.n_entries = (unsigned)(last - w->next.prev_log_index);
        w->next.prev_log_index = last;
        w->next.prev_log_term = consensus_term(c, last);
        assert(w->next.prev_log_term != 0);
    } else if (!is_due) {
        return 0;
    }
    w->sent_ms = node_now_ns(c) / NS_PER_MS;
    return c->environment.send(c->environment.arg, &m);
}

int standby_send(struct cluster *c, const struct raft_message *m)
{
    const struct raft_append_entries *a = &m->append_entries;
    struct withheld *w = withheld_of(c, m->server_id);
    raft_index match;

    assert(m->type == RAFT_APPEND_ENTRIES);
    /* A message that does not continue the range repeats entries, and replaces it. */
    if (w == NULL || !has_entries(c, w) || a->prev_log_index != w->last) {
        if (!waits_for_commit(c, m->server_id) ||
            raft_match_index(&c->raft, m->server_id, &match) != 0) {
            if (w != NULL)
                w->last = 0;
            return c->environment.send(c->environment.arg, m);
        }
        w = w ?: withheld_new(c, m->server_id);
        w->next = *a;
        w->next.entries = NULL;
        w->next.n_entries = 0;
    }
    w->last = a->prev_log_index + a->n_entries;
    return send_committed(c, w,
                          a->n_entries == 0 ||
                              node_now_ns(c) / NS_PER_MS >= w->sent_ms + c->raft.heartbeat_timeout);
}

int standby_committed(struct cluster *c)
{
    int e = 0;

    for (unsigned i = 0; e == 0 && i < CLUSTER_MEMBERS_MAX && consensus_leads(c); i++) {
        if (has_entries(c, &c->engine->withheld[i]))
            e = send_committed(c, &c->engine->withheld[i], false);
    }
    return e;
}
