/*
 * grow.c - a node that has a log, and no others beside it.
 *
 * If it began alone, without peer.listen, its own membership has no address. When it is started
 * with one, it writes an entry with its address, so that others can be added (change_add.c). It
 * does the same if its address has changed while it was alone.
 *
 * If it is to begin a cluster of several nodes with a copied log, it is alone at first, and then
 * all others become members at once, in a later epoch.
 *
 * While it is alone, it commits and applies the copied log, and takes a checkpoint at its end. So
 * the other nodes get the log up to there in bulk, because the engine would send them each entry by
 * itself. Until they are members, it takes no events, since no other node would have them.
 *
 * There is never a cluster of two: the step from one voter to all of them is a single one, as after
 * a failover. They have no log yet, so this node leads with the vote of one of them, and commits as
 * soon as one has all of it.
 *
 * Thread: the node's. Errors: a negative errno is final for the node. A crash leaves a copied log
 * that is of no cluster, and the operator gives the command again.
 */
#include <assert.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "cluster/node/node.h"
#include "cluster/node/node_call.h"
#include "cluster/raft/consensus.h"

#define RETRY_NS (10 * NS_PER_MS)

/* Returns 1, or 0: there is no room yet. */
static int append(struct cluster *c, struct proposal *p)
{
    int e = p != NULL ? propose_entry(c, p) : -ENOMEM;

    assert(consensus_leads(c));
    if (e == 0)
        return 1;
    if (e == -EAGAIN || e == -ENOSPC) {
        proposal_free(p);
        return 0;
    }
    proposal_failed(c, p);
    return cluster_fail(c, e, "the log cannot be continued: %s", strerror(-e));
}

/* Ends the segment, which takes a checkpoint. */
static int seal(struct cluster *c)
{
    int e = append(c, proposal_new(LOG_SEAL, NULL, 0));

    if (e == 1)
        c->beginning->sealed = log_last_index(c->log);
    return e;
}

/* This node as a member, with the address that it has now. */
static bool self_now(struct cluster *c, struct member *ret)
{
    char address[sizeof((sluice_v1_Member *)0)->address];
    sluice_v1_NodeStatus status;

    node_tell_status(c, &status);
    *ret = (struct member){ .node = c->config.node, .role = MEMBER_VOTER };
    return node_address(status.address, &status, address) && member_parse(address, ret) == NULL;
}

static bool lacks_place(const struct cluster *c)
{
    return !c->beginning->has_place && c->config.peering != NULL && c->lead == LEAD_READY;
}

/* Makes its membership say where it listens. */
static int take_place(struct cluster *c)
{
    struct member member[CLUSTER_MEMBERS_MAX], self;
    uint8_t bytes[CLUSTER_CONFIGURATION_BYTES_MAX];
    int n = consensus_members(c, member), e;
    struct member *was;

    assert(consensus_leads(c) && !c->state.copied);
    if (n < 0)
        return cluster_fail(c, n, "the members of the configuration cannot be read: %s",
                            strerror(-n));
    was = members_find(member, (unsigned)n, c->config.node);
    c->beginning->has_place = was == NULL || members_voters(member, (unsigned)n) > 1 ||
                              !self_now(c, &self) || member_same(was, &self);
    if (c->beginning->has_place || c->raft.configuration_uncommitted_index != 0)
        return 0;
    *was = self;
    e = members_encode(member, (unsigned)n, bytes, sizeof bytes);
    if (e < 0) /* another member has that address: this one keeps the old one */
        c->beginning->has_place = true;
    return e < 0 ? 0 : append(c, proposal_new(LOG_CHANGE, bytes, (size_t)e));
}

int grow_turn(struct cluster *c, uint64_t now_ns)
{
    int e;

    (void)now_ns;
    if (!c->state.copied)
        return lacks_place(c) ? take_place(c) : 0;
    assert(c->config.bootstrap != NULL && c->config.bootstrap->members > 1);
    if (c->lead != LEAD_READY || c->applied_index < log_last_index(c->log) ||
        c->engine->checkpoint_writing)
        return 0;
    /* Without room for a checkpoint it continues, too. Then it only takes longer. */
    if (c->beginning->sealed < log_last_index(c->log))
        return seal(c);
    assert(log_at_segment_end(c->log) && log_persisted_index(c->log) == log_last_index(c->log));
    e = log_reserve_own(c->log, 0); /* the first entries need a new segment */
    if (e == 0)
        e = c->control->stand_down(c);
    if (e == -EAGAIN || e == -ENOSPC)
        return 0;
    if (e == 0)
        e = consensus_take_over(c, c->config.bootstrap->members);
    if (e == 0)
        e = c->control->reopen(c);
    if (e == 0)
        report_info("begun", "node %u has begun a cluster with a copied log", c->config.node);
    return e < 0 ? e : 1;
}

uint64_t grow_deadline_ns(const struct cluster *c, uint64_t now_ns)
{
    return c->state.copied || lacks_place(c) ? now_ns + RETRY_NS : UINT64_MAX;
}
