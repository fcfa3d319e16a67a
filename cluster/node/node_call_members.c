/*
 * node_call_members.c - answers requests to change the members, or the leader. Each new node is
 * asked who it is first, one after the other. Then the leader makes the change (change.c).
 * A member that has moved to another machine is asked who it is, too, when it wants a witness.
 */
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node.h"
#include "cluster/node/node_call.h"
#include "cluster/peers/peer.h"

/* --- new nodes ----------------------------------------------------------------------------------
 */

bool node_address(const char *place, const sluice_v1_NodeStatus *s,
                  char ret[sizeof((sluice_v1_Member *)0)->address])
{
    struct member m = { 0 };
    char text[MEMBER_ADDRESS_BYTES];
    int n = snprintf(text, sizeof text, "%s/%u/%032u", place, s->region, 0u);

    if (n <= 0 || n >= (int)sizeof text || member_parse(text, &m) != NULL)
        return false;
    memcpy(m.directory_id, s->directory_id, sizeof m.directory_id);
    return member_format(&m, text) == NULL && snprintf(ret, MEMBER_ADDRESS_BYTES, "%s", text) > 0;
}

const char *node_newcomer(const struct cluster *c, uint32_t node, const char *place,
                          const sluice_v1_NodeStatus *s, struct member *ret)
{
    static const uint8_t no_id[sizeof s->cluster_id];
    char address[sizeof((sluice_v1_Member *)0)->address];

    if (s->node != node)
        return "another node is there";
    if (memcmp(s->cluster_id, no_id, sizeof no_id) != 0 &&
        memcmp(s->cluster_id, c->state.cluster_id, sizeof no_id) != 0)
        return "it belongs to another cluster";
    if (s->copies == sluice_v1_NodeStatus_Copies_HAS_ONE)
        return "its directory was restored, and can only begin a new cluster";
    if (s->peer_version < (cluster_writes(c, PEER_VERSION_MIN) ? c->writes : PEER_VERSION_MAX))
        return "its release is older than that of the cluster: upgrade it first";
    if (!node_address(place, s, address) || member_parse(address, ret) != NULL)
        return "the address is not HOST:PORT";
    ret->node = (uint16_t)node;
    return NULL;
}

/* Is the member that it replaces in the other region, if it is still a member? */
static bool crosses_over(struct cluster *c, const sluice_v1_MembershipRequest *m, uint8_t region)
{
    struct member now[CLUSTER_MEMBERS_MAX];
    int n = consensus_members(c, now);
    const struct member *old =
        n > 0 && m->old != 0 ? members_find(now, (unsigned)n, (uint16_t)m->old) : NULL;

    assert(m->old <= UINT16_MAX && n <= (int)CLUSTER_MEMBERS_MAX);
    return old != NULL && old->region != region;
}

/* Says what is wrong if a member is named with a new address, from which s has come. */
static const char *move_check(struct cluster *c, const struct member *new, const char *place,
                              const sluice_v1_NodeStatus *s)
{
    struct member now[CLUSTER_MEMBERS_MAX];
    const int n = consensus_leads(c) ? consensus_members(c, now) : 0;

    assert(s->node == new->node && c->peers != NULL);
    if (n <= 1 || !change_moves(members_find(now, (unsigned)n, new->node), new))
        return NULL;
    if (new->node == c->config.node)
        return "it leads, so nobody can try its new address: run `sluice cluster transfer` first";
    /* A node with two addresses hears this leader by the old one. A copy hears nobody. */
    if (peers_connected_ns(c->peers, new->node) != 0 && s->leader != c->config.node)
        return "it still runs at its old address, so this is a copy: stop the copy";
    /* A member that misses the entry looks for the node where that says it is. */
    if (strcmp(s->address, place) != 0)
        return "it advertises another address: set its peer.advertise to this one, and start it "
               "again";
    return NULL;
}

static const char *newcomer_check(struct cluster *c, const sluice_v1_MembershipRequest *m,
                                  const sluice_v1_Member *new, const sluice_v1_NodeStatus *s,
                                  struct member *ret)
{
    const char *wrong = node_newcomer(c, new->node, new->address, s, ret);

    if (wrong == NULL && crosses_over(c, m, ret->region))
        return "its node.region is not that of the node that it replaces; set it, and begin with "
               "an empty directory";
    /* Only the active region votes, and this node, the leader, is in that region. */
    if (wrong == NULL)
        ret->role = m->standby || ret->region != c->config.region ? MEMBER_STANDBY : MEMBER_VOTER;
    return wrong ?: move_check(c, ret, new->address, s);
}

/* --- changes ------------------------------------------------------------------------------------
 */

/* A change that waits for the new nodes to report their identity. */
struct newcomers {
    struct node_caller to;
    sluice_v1_MembershipRequest request; /* its `all` has them, also a single one */
    struct change_request change;
    unsigned known; /* that have reported it */
};

static void on_changed(void *arg, int result, const char *sentence)
{
    struct node_caller *to = arg;
    sluice_v1_NodeReply reply = sluice_v1_NodeReply_init_zero;

    snprintf(reply.sentence, sizeof reply.sentence, "%s", sentence);
    node_answer(to, result < 0 ? result : 0, &reply);
    free(to);
}

static void begin_change(const struct node_caller *to, const struct change_request *r)
{
    struct node_caller *kept = node_keep_caller(to);

    if (kept != NULL)
        (void)change_begin(to->c, r, on_changed, kept);
}

static void ask_newcomer(struct newcomers *w);

/* A new node has reported its identity. Takes w. */
static void take_newcomer(struct newcomers *w, const sluice_v1_NodeStatus *s)
{
    const sluice_v1_Member *m = &w->request.all[w->known];
    struct member *to = w->known == 0 ? &w->change.member : &w->change.others[w->known - 1];
    const char *wrong = newcomer_check(w->to.c, &w->request, m, s, to);

    assert(w->known < w->request.all_count);
    if (wrong == NULL) {
        w->change.others_n = w->known++;
        ask_newcomer(w);
        return;
    }
    node_refuse(&w->to, -EINVAL, "node %u at %s: %s", m->node, m->address, wrong);
    free(w);
}

static void on_newcomer(void *arg, const struct peer_answer *a)
{
    struct newcomers *w = arg;
    const sluice_v1_Member *m = &w->request.all[w->known];
    sluice_v1_NodeReply reply;

    if (a->there && node_reply_decode(&reply, a) == 0 && reply.has_status) {
        take_newcomer(w, &reply.status);
        return;
    }
    if (!a->there)
        node_refuse(&w->to, -EHOSTUNREACH, "node %u at %s does not answer: %.*s", m->node,
                    m->address, (int)a->bytes, (const char *)a->body);
    else
        node_refuse(&w->to, -EBADMSG, "node %u at %s: its answer cannot be read", m->node,
                    m->address);
    free(w);
}

/* Asks the next one, or begins the change if there is none. Takes w. */
static void ask_newcomer(struct newcomers *w)
{
    const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };
    const sluice_v1_Member *m = &w->request.all[w->known];
    uint8_t bytes[sluice_v1_NodeRequest_size];
    sluice_v1_NodeStatus self;
    int e;

    assert(w->known <= w->request.all_count);
    if (w->known == w->request.all_count) {
        if (node_leads(&w->to))
            begin_change(&w->to, &w->change);
        free(w);
        return;
    }
    if (m->node == w->to.c->config.node) { /* no node connects to itself */
        node_tell_status(w->to.c, &self);
        take_newcomer(w, &self);
        return;
    }
    e = peers_call(w->to.c->peers, (uint16_t)m->node, m->address, bytes,
                   node_request_encode(&status, bytes), NEWCOMER_NS_MAX, on_newcomer, w);
    if (e < 0) {
        node_refuse(&w->to, e, "node %u at %s cannot be asked: %s", m->node, m->address,
                    strerror(-e));
        free(w);
    }
}

static const enum change_kind change_of[] = {
    [sluice_v1_MembershipRequest_Kind_ADD] = CHANGE_ADD,
    [sluice_v1_MembershipRequest_Kind_REMOVE] = CHANGE_REMOVE,
    [sluice_v1_MembershipRequest_Kind_REPLACE] = CHANGE_REPLACE,
    [sluice_v1_MembershipRequest_Kind_TRANSFER] = CHANGE_TRANSFER,
    [sluice_v1_MembershipRequest_Kind_SWITCHOVER] = CHANGE_SWITCHOVER,
    [sluice_v1_MembershipRequest_Kind_ADD_ALL] = CHANGE_ADD,
};

static bool is_possible(const sluice_v1_MembershipRequest *m)
{
    bool possible = m->kind > sluice_v1_MembershipRequest_Kind_NONE &&
                    m->kind <= sluice_v1_MembershipRequest_Kind_ADD_ALL && m->region <= 2 &&
                    m->node <= UINT16_MAX && m->old <= UINT16_MAX &&
                    (m->kind == sluice_v1_MembershipRequest_Kind_ADD_ALL) == (m->all_count > 0);

    for (pb_size_t i = 0; i < m->all_count; i++)
        possible = possible && m->all[i].node <= UINT16_MAX;
    return possible;
}

void node_do_membership(const struct node_caller *to, const sluice_v1_MembershipRequest *m)
{
    const bool replaces = m->kind == sluice_v1_MembershipRequest_Kind_REPLACE;
    struct newcomers *w;

    if (!is_possible(m)) {
        node_refuse(to, -EINVAL, "no such change");
        return;
    }
    if (!node_leads(to))
        return;
    w = calloc(1, sizeof *w);
    if (w == NULL) {
        node_refuse(to, -ENOMEM, "out of memory");
        return;
    }
    w->to = *to;
    w->request = *m;
    w->change.kind = change_of[m->kind];
    w->change.node = (uint16_t)(replaces ? m->old : m->node);
    w->change.region = (uint8_t)m->region;
    w->change.dead = m->dead;
    w->change.again = m->again;
    snprintf(w->change.actor, sizeof w->change.actor, "%s", m->actor);
    if (replaces || m->kind == sluice_v1_MembershipRequest_Kind_ADD) {
        w->request.all[0].node = m->node;
        snprintf(w->request.all[0].address, sizeof w->request.all[0].address, "%s", m->address);
        w->request.all_count = 1;
    }
    if (w->request.all_count > 0 && to->c->peers == NULL) {
        node_refuse(
            to, -ENOTSUP,
            "other nodes cannot reach this one: set its peer.listen, and start it again; it "
            "keeps its events");
        free(w);
        return;
    }
    ask_newcomer(w);
}

/* --- moved members ---------------------------------------------------------------------------- */

#define CALL_BACK_NS NS_PER_S

static const sluice_v1_NodeRequest status_request = { .which_body =
                                                          sluice_v1_NodeRequest_status_tag };

struct witness_call {
    struct node_caller to;
    uint64_t process;
};

static void on_called_back(void *arg, const struct peer_answer *answer)
{
    struct witness_call *call = arg;
    sluice_v1_NodeReply reply;

    assert(call->process != 0); /* a status without homes must not match */
    if (node_reply_decode(&reply, answer) == 0 && reply.status.homes.process == call->process)
        node_do(&call->to, &status_request);
    else
        node_refuse(&call->to, -EXDEV, "the asker does not answer at the address of node %u",
                    call->to.remote.node);
    free(call);
}

/* A reply returns on the caller's connection, so without the call back a clone would get one. */
void node_do_witness(const struct node_caller *to, const sluice_v1_WitnessRequest *request)
{
    uint8_t bytes[sluice_v1_NodeRequest_size];
    struct witness_call *call;
    int e = -ENOMEM;

    if (to->ask != NULL || !to->remote.member || request->process == 0) {
        node_refuse(to, -EACCES, "only other members may ask for a witness");
        return;
    }
    call = malloc(sizeof *call);
    if (call != NULL) {
        *call = (struct witness_call){ *to, request->process };
        e = peers_call(to->c->peers, to->remote.node, NULL, bytes,
                       node_request_encode(&status_request, bytes), CALL_BACK_NS, on_called_back,
                       call);
    }
    if (e < 0) {
        free(call);
        node_refuse(to, e, "node %u cannot be called back: %s", to->remote.node, strerror(-e));
    }
}
