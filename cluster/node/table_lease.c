/*
 * table_lease.c - see table_lease.h. The numbers of invariants are those of the design.
 */
#include "cluster/node/table_lease.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/report.h"
#include "cluster/node/node_call.h"

#define MARGIN_NS NS_PER_S         /* for messages under way, and the drift of clocks */
#define OFFER_NS  (3 * NS_PER_S)   /* for so long, an offer counts */
#define KEPT_NS   (60 * NS_PER_S)  /* after a follower's problem, the leader writes for so long */
#define PASSED_NS (600 * NS_PER_S) /* and that follower does not */
#define ORIGIN_NS (60 * NS_PER_S)  /* the table waits so long for a silent member's better scores */

#define EACH_CANDIDATE(x, l)                                                                       \
    for (struct table_candidate *x = (l)->candidate; x < (l)->candidate + 2 * CLUSTER_MEMBERS_MAX; \
         x++)

/* The circumstances of one offer. */
struct decision {
    struct cluster *c;
    struct table_lease *l;
    uint64_t now_ns;
    struct member member[CLUSTER_MEMBERS_MAX];
    unsigned members;
};

/* A new member gets a free record, or that of the former member whose lease ends first. */
static struct table_candidate *candidate_of(struct decision *d, uint16_t node)
{
    struct table_candidate *spare = NULL;

    EACH_CANDIDATE(x, d->l)
    {
        if (x->node == node)
            return x;
        if (members_find(d->member, d->members, x->node) == NULL &&
            (spare == NULL || x->writes_until_ns < spare->writes_until_ns))
            spare = x;
    }
    assert(spare != NULL);
    *spare = (struct table_candidate){ .node = node };
    return spare;
}

/* T1. Every member may have a lease of an earlier term, also one that has just been removed. */
static void begin_term(struct decision *d)
{
    *d->l = (struct table_lease){ .term = d->c->state.term };
    if (d->c->members_changed_ns != 0 && d->members > 1)
        d->l->strangers_until_ns = d->c->members_changed_ns + TABLE_LEASE_NS + MARGIN_NS;
    for (unsigned i = 0; i < d->members; i++)
        candidate_of(d, d->member[i].node)->writes_until_ns =
            d->now_ns + TABLE_LEASE_NS + MARGIN_NS;
    for (unsigned i = 0; i < d->members; i++) {
        struct table_candidate *x = candidate_of(d, d->member[i].node);

        x->risk_origin = 1; /* until its first offer, it may have the whole history */
        x->origin_until_ns = d->now_ns + ORIGIN_NS;
    }
}

static void take_offer(struct decision *d, uint16_t node, const sluice_v1_TableOffer *offer)
{
    struct table_candidate *x = candidate_of(d, node);
    struct table_lease *l = d->l;

    x->place = offer->place;
    x->has_seen = offer->has_seen;
    x->has_crashed = offer->has_crashed;
    x->rebuild_requests = offer->rebuild_requests;
    x->offered_ns = d->now_ns;
    x->risk_origin = offer->risk_origin ?: UINT64_MAX;
    x->origin_until_ns = d->now_ns + ORIGIN_NS;
    if (!offer->holds)
        x->writes_until_ns = 0;
    if (node != l->holder)
        return;
    if (offer->needs != l->report.needs || offer->status.size != l->report.status.size ||
        memcmp(offer->status.bytes, l->report.status.bytes, offer->status.size) != 0)
        jobs_tell(JOB_ON_CONSUMER); /* this node's own offer fetches the report */
    l->report = *offer;
    l->needs = offer->needs ?: l->needs;
    l->stuck_ns = node == d->c->config.node && offer->fails ? l->stuck_ns ?: d->now_ns : 0;
    if (l->stuck_ns != 0)
        l->kept_until_ns = 0;
    if (node == d->c->config.node || (!offer->fails && offer->place != 0))
        return;
    if (d->now_ns >= l->kept_until_ns)
        report_info("table_writer", "node %u cannot write the table, so another takes over", node);
    l->kept_until_ns = d->now_ns + KEPT_NS;
    x->passed_until_ns = offer->fails ? d->now_ns + PASSED_NS : x->passed_until_ns;
}

/* T4. Returns the first record that the risk scores of any member of the region follow from. */
static uint64_t best_origin(struct decision *d)
{
    uint64_t origin = UINT64_MAX;

    for (const struct member *m = d->member; m < d->member + d->members; m++) {
        const struct table_candidate *x = candidate_of(d, m->node);

        if (m->region == d->c->config.region && d->now_ns < x->origin_until_ns)
            origin = MIN(origin, x->risk_origin);
    }
    return origin;
}

/* Returns the follower that should write, or 0. One that has had a problem counts only if `passed`
 * is set. A leader that is stuck tries each follower once, and then keeps the lease, so that a
 * problem of all nodes stays in the status. */
static uint16_t choose_follower(struct decision *d, uint64_t origin, bool passed)
{
    const struct table_lease *l = d->l;
    const struct table_candidate *self = candidate_of(d, d->c->config.node);
    uint16_t best = 0;

    for (const struct member *m = d->member; m < d->member + d->members; m++) {
        const struct table_candidate *x = candidate_of(d, m->node);

        if (x == self || m->region != d->c->config.region || x->place != self->place ||
            d->now_ns >= x->offered_ns + OFFER_NS || x->has_seen < self->has_seen ||
            x->risk_origin > origin || (!passed && (l->stuck_ns ?: d->now_ns) < x->passed_until_ns))
            continue;
        if (l->report.rebuilds && x->node == l->holder)
            return x->node;
        best = MAX(best, x->node);
    }
    return best;
}

static bool all_voters_answer(const struct decision *d)
{
    for (const struct member *m = d->member; m < d->member + d->members; m++) {
        if (m->role == MEMBER_VOTER && m->node != d->c->config.node &&
            !guard_healthy(d->c, m->node))
            return false;
    }
    return true;
}

/* Returns the node that should write, or 0. */
static uint16_t choose(struct decision *d)
{
    const struct table_lease *l = d->l;
    const struct table_candidate *self = candidate_of(d, d->c->config.node);
    const bool rebuilds = l->holder == self->node && l->report.rebuilds && l->stuck_ns == 0;
    const uint64_t origin = best_origin(d);

    if (self->place == 0 || (self->has_crashed && !all_voters_answer(d))) /* T5 */
        return 0;
    if (self->risk_origin > origin)
        return choose_follower(d, origin, false) ?: choose_follower(d, origin, true);
    if (!self->has_seen || d->now_ns < l->kept_until_ns || rebuilds)
        return self->node;
    return choose_follower(d, origin, false) ?: self->node;
}

static bool others_have_stopped(const struct decision *d, uint16_t node)
{
    EACH_CANDIDATE(x, d->l)
    {
        if (x->node != node && d->now_ns < x->writes_until_ns)
            return false;
    }
    return d->now_ns >= d->l->strangers_until_ns;
}

/* The latest time at which a majority of the voters was known to follow this node. */
static uint64_t majority_heard_ns(const struct decision *d)
{
    uint64_t heard_ns[CLUSTER_MEMBERS_MAX], latest_ns = 0;
    unsigned voters = 0;

    for (const struct member *m = d->member; m < d->member + d->members; m++) {
        const struct peer_heard *h = guard_heard_of(d->c, m->node);

        if (m->role == MEMBER_VOTER)
            heard_ns[voters++] = m->node == d->c->config.node ? d->now_ns
                                 : h != NULL                  ? h->ms * NS_PER_MS
                                                              : 0;
    }
    for (unsigned i = 0; i < voters; i++) {
        unsigned as_late = 0;

        for (unsigned k = 0; k < voters; k++)
            as_late += heard_ns[k] >= heard_ns[i];
        if (as_late > voters / 2)
            latest_ns = MAX(latest_ns, heard_ns[i]);
    }
    return latest_ns;
}

/* Returns the duration of the lease, which may be 0. */
static uint64_t give_lease(struct decision *d, uint16_t node)
{
    const uint64_t until_ns = majority_heard_ns(d) + TABLE_LEASE_NS;
    struct table_lease *l = d->l;

    assert(others_have_stopped(d, node));
    if (until_ns <= d->now_ns)
        return 0;
    if (l->holder != node) {
        l->holder = node;
        l->number++;
        l->stuck_ns = 0;
        l->report = (sluice_v1_TableOffer)sluice_v1_TableOffer_init_zero;
    }
    candidate_of(d, node)->writes_until_ns = d->members > 1 ? until_ns + MARGIN_NS : UINT64_MAX;
    return d->members > 1 ? until_ns - d->now_ns : UINT64_MAX;
}

static void fill_grant(struct decision *d, uint16_t node, sluice_v1_TableGrant *ret)
{
    const struct table_lease *l = d->l;
    const uint16_t self = d->c->config.node;

    ret->writer = choose(d);
    if (ret->writer == node && others_have_stopped(d, node))
        ret->valid_ns = give_lease(d, node);
    ret->number = l->number;
    ret->commit_index = d->c->commit_index;
    ret->awaited = cluster_hurried(d->c, CLUSTER_HURRY_TABLE);
    ret->needs = l->needs;
    ret->has_seen = candidate_of(d, self)->has_seen;
    EACH_CANDIDATE(x, d->l) { ret->rebuild_requests += x->rebuild_requests; }
    if (node != self || l->holder == self || l->holder != ret->writer)
        return;
    static_assert(sizeof ret->status == sizeof l->report.status, "node.options");
    memcpy(&ret->status, &l->report.status, sizeof ret->status);
}

void table_lease_answer(const struct node_caller *to, const sluice_v1_TableOffer *offer)
{
    struct decision d = { to->c, to->c->lease, .now_ns = node_now_ns(to->c) };
    const uint16_t node = to->ask != NULL ? to->c->config.node : to->remote.node;
    sluice_v1_NodeReply reply = { .has_table = true };

    if (!node_leads(to))
        return;
    d.members = (unsigned)MAX(consensus_newest_members(d.c, d.member), 0);
    if (offer->term != d.c->state.term || members_find(d.member, d.members, node) == NULL) {
        node_refuse(to, -EAGAIN, "the offer is of another term, or of no member");
        return;
    }
    if (d.l->term != offer->term)
        begin_term(&d);
    take_offer(&d, node, offer);
    fill_grant(&d, node, &reply.table);
    node_answer(to, 0, &reply);
}
