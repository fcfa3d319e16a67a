/*
 * bootstrap.c - begins a new cluster: asks the waiting nodes for their identity, and gives all of
 * them the same beginning (struct cluster_bootstrap), from which each makes entry 1 of its log.
 * Runs on the cluster thread.
 *
 * The command goes to one node, whose region becomes the active one. The nodes of that region
 * become voters, and those of the other region standbys.
 *
 * The node with the lowest id gets the beginning first, and the others only if it accepts. It
 * accepts one, so two attempts at the same time cannot divide the nodes between them.
 *
 * If the command's node has a copied log (copy/copy.h), only it begins, with that log. The others
 * are offered their places then, as if they were added, and get the log from it.
 *
 * If the command is interrupted, it may be given again, to any of the nodes. A node that has a
 * beginning already reports it, and the others get the same one. An incomplete cluster loses
 * nothing, because a cluster takes no events without a majority of its nodes.
 *
 * Without a command (founders.h), only the node with the lowest id begins, and only if all answer
 * and are empty. It begins before it tells the others, so it never makes two beginnings. If it dies
 * then, they get the beginning when it offers them their places.
 */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/text_fault.h"
#include "cluster/wire/handshake.h"
#include "cluster/raft/consensus.h"
#include "cluster/node/founders.h"
#include "cluster/node/node.h"
#include "cluster/node/node_call.h"
#include "cluster/peers/peer.h"

#define FOUND_NS_MAX  (10 * NS_PER_S) /* for each round */
#define FIRST_LOOK_NS NS_PER_S        /* so that the status soon says who is missing */

static const uint8_t no_id[16];

/* --- a node that waits --------------------------------------------------------------------------
 */

static bool waits(const struct cluster *c) { return c->log == NULL && node_waits(c); }

static bool begins_with(const struct cluster *c, const sluice_v1_Bootstrap *b);

/* Does that node know this one's id with another directory? Then this one has forgotten its votes,
 * and says so. */
static bool notice_wiped(struct cluster *c, const sluice_v1_NodeStatus *s)
{
    for (unsigned i = 0; i < s->members_count; i++) {
        struct member m = { 0 };

        if (s->members[i].node != c->config.node ||
            member_parse(s->members[i].address, &m) != NULL || m.port == 0 ||
            memcmp(m.directory_id, c->state.directory_id, sizeof m.directory_id) == 0)
            continue;
        c->beginning->is_wiped = true;
        cluster_note(
            c->beginning->note, "wiped",
            "node %u is a member, but has lost its data: start it with a new node.id and an "
            "empty directory, and run `sluice cluster replace %u NEW=HOST:PORT` at a member",
            c->config.node, c->config.node);
        return true;
    }
    return false;
}

static void offer_answered(void *arg, const struct peer_answer *a)
{
    struct cluster *c = arg;
    sluice_v1_NodeReply reply;
    char sentence[LOG_ERROR_BYTES];

    assert(c->beginning->asks);
    c->beginning->asks = false;
    if (!waits(c) || c->beginning->is_given)
        return;
    if (node_reply_decode(&reply, a) == 0 && reply.has_status && reply.status.has_bootstrap &&
        begins_with(c, &reply.status.bootstrap) &&
        found_take(c, &reply.status.bootstrap, sentence) == 0)
        return;
    /* A node that repairs its log cannot tell who the members are. Offers are repeated.
     * A node that cannot be asked may advertise an address that nobody reaches, so its offer is
     * taken, unless `cluster init` or peer.founders may still tell this one more. */
    if (reply.has_status ? reply.status.members_count == 0 || notice_wiped(c, &reply.status)
                         : c->beginning->is_wiped || node_now_ns(c) < c->beginning->founding_ns)
        return;
    memcpy(c->beginning->join_id, c->beginning->offer_id, sizeof c->beginning->join_id);
    c->beginning->is_offered = true;
}

/* If a node offers this one a place, it is asked how the cluster began. This node may belong to the
 * first members, but was not told in time, or died before it had begun. Then it begins as they did,
 * because otherwise none of them might have a majority. */
void node_offered(struct cluster *c, const struct hello *h)
{
    const sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_status_tag,
                                            .body.status.beginning = true };
    uint8_t bytes[sluice_v1_NodeRequest_size];
    int e;

    if (!waits(c) || c->state.copied || memcmp(h->cluster_id, no_id, sizeof no_id) == 0 ||
        c->beginning->is_given || c->beginning->asks || c->beginning->is_offered)
        return;
    if (memcmp(c->beginning->offer_id, h->cluster_id, sizeof no_id) != 0)
        report_info("join", "node %u is offered a place by node %u", c->config.node, h->node);
    memcpy(c->beginning->offer_id, h->cluster_id, sizeof c->beginning->offer_id);
    memcpy(c->beginning->offer_log_id,
           memcmp(h->log_id, no_id, sizeof no_id) == 0 ? h->cluster_id : h->log_id,
           sizeof c->beginning->offer_log_id);
    c->beginning->offer_epoch = h->epoch;
    c->beginning->asks = true;
    e = peers_call(c->peers, h->node, h->address, bytes, node_request_encode(&request, bytes),
                   FOUND_NS_MAX, offer_answered, c);
    if (e < 0)
        offer_answered(c, &(struct peer_answer){ .status = e, .body = "" });
}

#define REFUSE(sentence, e, ...) text_fail(sentence, LOG_ERROR_BYTES, e, __VA_ARGS__)

static int from_wire(struct cluster_bootstrap *ret, const sluice_v1_Bootstrap *b)
{
    *ret = (struct cluster_bootstrap){ .time_ns = b->time_ns, .members = b->members_count };
    memcpy(ret->cluster_id, b->cluster_id, sizeof ret->cluster_id);
    for (unsigned i = 0; i < b->members_count; i++) {
        struct member *m = &ret->member[i];

        if (b->members[i].node == 0 || b->members[i].node > UINT16_MAX ||
            member_parse(b->members[i].address, m) != NULL || m->port == 0)
            return -EBADMSG;
        m->node = (uint16_t)b->members[i].node;
        m->role = b->members[i].voter ? MEMBER_VOTER : MEMBER_STANDBY;
    }
    return 0;
}

/* Is this node one of the members, with this directory? */
static bool begins_with(const struct cluster *c, const sluice_v1_Bootstrap *b)
{
    struct cluster_bootstrap begin;
    const struct member *self;

    if (memcmp(b->cluster_id, c->beginning->offer_id, sizeof c->beginning->offer_id) != 0 ||
        from_wire(&begin, b) < 0)
        return false;
    self = members_find(begin.member, begin.members, c->config.node);
    return self != NULL &&
           memcmp(self->directory_id, c->state.directory_id, sizeof self->directory_id) == 0;
}

void found_tell(struct cluster *c, sluice_v1_NodeStatus *ret)
{
    sluice_v1_Bootstrap *b = &ret->bootstrap;
    struct member member[CLUSTER_MEMBERS_MAX];
    struct peer_entry first;
    int n;

    c->beginning->founding_ns = node_now_ns(c) + 3 * FOUND_NS_MAX;
    /* With a copied log, entry 1 is of the cluster that the log comes from. */
    ret->has_bootstrap = c->log != NULL && !state_has_log_id(&c->state);
    /* The first entry is the same on every node of a cluster, so it counts as committed. */
    if (!ret->has_bootstrap || log_persisted_index(c->log) < 1 || entry_get(c, 1, &first) < 0 ||
        first.record->type != LOG_CHANGE)
        return;
    n = members_list(first.payload, first.record->payload_bytes, member);
    memcpy(b->cluster_id, c->state.cluster_id, sizeof b->cluster_id);
    b->time_ns = first.record->time_ns;
    b->version = c->beginning->version; /* an offer may overtake the node that tells it */
    node_tell_members(member, n, b->members, &b->members_count);
}

int found_take(struct cluster *c, const sluice_v1_Bootstrap *b, char sentence[LOG_ERROR_BYTES])
{
    uint8_t bytes[sizeof c->engine->configuration];
    struct cluster_bootstrap begin;
    const struct member *self;

    if (memcmp(b->cluster_id, c->state.cluster_id, sizeof c->state.cluster_id) == 0 && !waits(c))
        return 0;
    if (!waits(c) || c->beginning->is_offered)
        return REFUSE(sentence, -EEXIST, "node %u already belongs to another cluster",
                      c->config.node);
    if (from_wire(&begin, b) < 0)
        return REFUSE(sentence, -EBADMSG, "the members cannot be read");
    self = members_find(begin.member, begin.members, c->config.node);
    if (self == NULL || self->region != c->config.region ||
        memcmp(self->directory_id, c->state.directory_id, sizeof self->directory_id) != 0)
        return REFUSE(sentence, -EINVAL, "node %u is not among the members as it is",
                      c->config.node);
    if (memcmp(b->cluster_id, no_id, sizeof no_id) == 0 ||
        members_encode(begin.member, begin.members, bytes, sizeof bytes) < 0)
        return REFUSE(sentence, -EINVAL, "these members cannot make a cluster");
    if (c->beginning->is_given)
        return memcmp(&begin, &c->beginning->given, sizeof begin) == 0
                   ? 0
                   : REFUSE(sentence, -EEXIST, "node %u already belongs to another cluster",
                            c->config.node);
    c->beginning->given = begin;
    c->beginning->version = b->version;
    c->beginning->is_given = true;
    return 0;
}

/* --- who makes it -------------------------------------------------------------------------------
 */

/* A node answers a turn before its beginning is durable, so the lowest one is told twice. */
enum round { ROUND_ASK, ROUND_LOWEST, ROUND_AGAIN, ROUND_REST };

struct found {
    struct cluster *c;
    enum found_mode mode;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX]; /* as the operator has named them */
    unsigned members, open;                       /* answers that are outstanding */
    uint32_t lowest;                              /* of their ids */
    enum round round;
    sluice_v1_NodeStatus status[CLUSTER_MEMBERS_MAX];
    sluice_v1_Bootstrap begin;
    int result;
    char sentence[LOG_ERROR_BYTES];
    bool done, left; /* under c->lock; the last one to finish frees it */
};

struct answer {
    struct found *f;
    unsigned i;
};

static void found_end(struct found *f, int result)
{
    struct cluster *c = f->c;
    bool left;

    assert((c->beginning->found == f) == (f->mode == FOUND_ORDERED));
    assert(f->open == 0 && result <= 0);
    if (f->mode == FOUND_ORDERED)
        c->beginning->found = NULL;
    pthread_mutex_lock(&c->lock);
    f->result = result;
    f->done = true;
    left = f->left;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
    if (left)
        free(f);
}

/* "HOST:PORT" of a member's address. */
static void place_of(const char *address, char ret[sizeof((sluice_v1_Member *)0)->address])
{
    size_t n = strcspn(address, "/");

    memcpy(ret, address, n);
    ret[n] = '\0';
}

/* Are these the nodes that the operator has named? */
static bool found_matches(const struct found *f, const sluice_v1_Bootstrap *b)
{
    char place[sizeof f->member[0].address];

    if (b->members_count != f->members)
        return false;
    for (unsigned i = 0; i < f->members; i++) {
        bool there = false;

        for (unsigned j = 0; j < b->members_count; j++) {
            place_of(b->members[j].address, place);
            there = there || (b->members[j].node == f->member[i].node &&
                              strcmp(place, f->member[i].address) == 0);
        }
        if (!there)
            return false;
    }
    return true;
}

/* Has this node lost its beginning, and did one of the members offer it its place meanwhile? */
static bool is_offered(const struct found *f, const sluice_v1_NodeStatus *s)
{
    if (s->last_index != 0 || s->bootstrap.members_count != 0)
        return false;
    for (unsigned i = 0; i < f->members; i++) {
        const sluice_v1_Bootstrap *b = &f->status[i].bootstrap;

        if (b->members_count != 0 && memcmp(b->cluster_id, s->cluster_id, sizeof no_id) == 0)
            return true;
    }
    return false;
}

/* Only the node that gets the command may have a copied log. */
static int check_copies(struct found *f)
{
    const bool copied = f->c->state.copied;

    for (unsigned i = 0; i < f->members; i++) {
        const sluice_v1_NodeStatus *s = &f->status[i];

        if (s->node == f->c->config.node)
            continue;
        if (s->copies == sluice_v1_NodeStatus_Copies_HAS_ONE)
            return REFUSE(f->sentence, -EINVAL, "the directory of node %u is a restored one%s",
                          s->node,
                          copied ? ", too: only one can have the log that the cluster begins with"
                                 : ": run the command there, with --from");
        if (copied && memcmp(s->cluster_id, no_id, sizeof no_id) != 0)
            return REFUSE(f->sentence, -EEXIST, "node %u already belongs to another cluster",
                          s->node);
    }
    return 0;
}

/* This node's clock, unless most of the others are far behind it. */
static uint64_t first_time_ns(const struct found *f)
{
    const uint64_t own_ns = node_unix_ns(f->c);
    uint64_t latest_ns = 0;
    unsigned behind = 0;

    for (unsigned i = 0; i < f->members; i++) {
        const uint64_t ns = f->status[i].unix_ns;

        if (ns != 0 && ns + LOG_TIME_NEAR_NS < own_ns) {
            behind++;
            latest_ns = ns > latest_ns ? ns : latest_ns;
        }
    }
    return behind > f->members / 2 ? latest_ns : own_ns;
}

/* Returns the beginning that one of the nodes has already, or makes a new one. */
static int found_decide(struct found *f)
{
    struct cluster *c = f->c;
    const sluice_v1_Bootstrap *old = NULL;
    unsigned at = 0, voters = 0;
    int e = check_copies(f);

    if (e < 0)
        return e;
    for (unsigned i = 0; i < f->members; i++) {
        const sluice_v1_NodeStatus *s = &f->status[i];

        if (memcmp(s->cluster_id, no_id, sizeof no_id) == 0 || is_offered(f, s))
            continue;
        if (s->node == c->config.node && s->members_count == 1)
            return REFUSE(
                f->sentence, -EEXIST,
                "node %u has a log of its own; `sluice cluster add` gives it to the other "
                "nodes",
                s->node);
        if (!s->has_bootstrap || !found_matches(f, &s->bootstrap))
            return REFUSE(f->sentence, -EEXIST,
                          "node %u already belongs to a cluster with other members; if you do not "
                          "need its events, stop it, move its data directory away, and start it",
                          s->node);
        if (old != NULL && memcmp(old->cluster_id, s->bootstrap.cluster_id, sizeof no_id) != 0)
            return REFUSE(f->sentence, -EEXIST,
                          "the nodes belong to different clusters, which were made at the same "
                          "time; empty the data directory of node %u",
                          s->node);
        old = &s->bootstrap;
    }
    if (old != NULL) {
        f->begin = *old;
        return 0;
    }
    node_random(c, f->begin.cluster_id, sizeof f->begin.cluster_id);
    f->begin.time_ns = first_time_ns(f);
    f->begin.members_count = (pb_size_t)f->members;
    f->begin.version = PEER_VERSION_MAX;
    /* Puts the active region first, because the epoch begins in the first member's region. */
    for (unsigned i = 0; i < 2 * f->members; i++) {
        const sluice_v1_Member *m = &f->member[i % f->members];
        const sluice_v1_NodeStatus *s = &f->status[i % f->members];
        sluice_v1_Member *to = &f->begin.members[at];
        bool active = s->region == c->config.region;

        if (active != (i < f->members))
            continue;
        if (!node_address(m->address, s, to->address))
            return REFUSE(f->sentence, -EINVAL, "node %u: %s is not HOST:PORT", s->node,
                          m->address);
        to->node = m->node;
        to->voter = active;
        voters += active;
        if (s->peer_version < f->begin.version)
            f->begin.version = s->peer_version;
        at++;
    }
    assert(at == f->members);
    if (voters < CLUSTER_VOTERS_MIN)
        return REFUSE(f->sentence, -EINVAL,
                      "in region %u, which is the active one since this node is in it, there are "
                      "%u of these nodes; it takes %u",
                      c->config.region, voters, CLUSTER_VOTERS_MIN);
    return 0;
}

/* A node whose first entry does not name them is asked again: are these its members? */
static int check_begun(struct found *f)
{
    struct member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_Bootstrap now = sluice_v1_Bootstrap_init_zero;

    node_tell_members(member, consensus_newest_members(f->c, member), now.members,
                      &now.members_count);
    return found_matches(f, &now)
               ? 0
               : REFUSE(f->sentence, -EEXIST,
                        "node %u already belongs to a cluster with other members",
                        f->c->config.node);
}

/* A node that has removed its first entry cannot tell its beginning, and its cluster needs none.
 * Returns false if there is no such node. */
static bool found_is_late(struct found *f)
{
    for (unsigned i = 0; i < f->members; i++) {
        const sluice_v1_NodeStatus *s = &f->status[i];

        if (s->first_index <= 1)
            continue;
        if (f->c->log != NULL &&
            memcmp(s->cluster_id, f->c->state.cluster_id, sizeof s->cluster_id) == 0)
            f->result = check_begun(f);
        else
            f->result = REFUSE(f->sentence, -EEXIST,
                               "node %u already belongs to a cluster; `sluice cluster add` there "
                               "gives its log to other nodes",
                               s->node);
        return true;
    }
    return false;
}

/* Have all answered, and are all empty? A cluster matters more than a node that is silent. */
static int check_empty(struct found *f)
{
    struct cluster *c = f->c;
    char why[LOG_ERROR_BYTES];

    assert(f->mode != FOUND_ORDERED && f->round == ROUND_ASK);
    if (!waits(c) || c->beginning->found != NULL)
        return REFUSE(f->sentence, -EBUSY, "it is being given a cluster");
    for (unsigned i = 0; i < f->members; i++) {
        const sluice_v1_NodeStatus *s = &f->status[i];

        if (s->copies == sluice_v1_NodeStatus_Copies_HAS_ONE)
            return REFUSE(
                f->sentence, -EEXIST,
                "node %u has a restored directory: run `sluice cluster init --from` there",
                s->node);
        if (memcmp(s->cluster_id, no_id, sizeof no_id) == 0)
            continue;
        (void)notice_wiped(c, s);
        return REFUSE(f->sentence, -EEXIST,
                      "node %u has a cluster already: this node waits for `sluice cluster add` or "
                      "`replace` there",
                      s->node);
    }
    if (memcmp(c->beginning->offer_id, no_id, sizeof no_id) != 0 || c->beginning->is_wiped)
        return REFUSE(f->sentence, -EEXIST, "a cluster knows this node, so it begins no other");
    if (f->result == 0)
        return 0;
    memcpy(why, f->sentence, sizeof why);
    return REFUSE(f->sentence, f->result, "it waits for all of peer.founders: %s", why);
}

static int begin_if_lowest(struct found *f)
{
    assert(f->mode == FOUND_BEGIN && f->result == 0);
    if (f->lowest != f->c->config.node)
        return REFUSE(f->sentence, -EAGAIN,
                      "all of peer.founders are up: it waits for node %u to begin the cluster",
                      f->lowest);
    return found_decide(f) ?: found_take(f->c, &f->begin, f->sentence);
}

static void found_round(struct found *f);

/* The next turn makes this node's beginning durable, before any connection of the second round is
 * up. */
static void found_next_unasked(struct found *f)
{
    int e = f->round == ROUND_ASK ? check_empty(f) : 0;

    if (e == 0 && f->round == ROUND_ASK && f->mode == FOUND_BEGIN &&
        (e = begin_if_lowest(f)) == 0) {
        report_info("founded", "node %u begins the cluster of peer.founders", f->c->config.node);
        f->round = ROUND_REST;
        cluster_wake(f->c);
        found_round(f);
        return;
    }
    found_end(f, e);
}

static void found_next(struct found *f)
{
    if (f->open > 0)
        return;
    if (f->mode != FOUND_ORDERED) {
        found_next_unasked(f);
        return;
    }
    if (f->result == 0 && f->round == ROUND_ASK && found_is_late(f)) {
        found_end(f, f->result);
        return;
    }
    if (f->result == 0 && f->round == ROUND_ASK)
        f->result = found_decide(f);
    if (f->result == 0 && f->round != ROUND_REST && !f->c->state.copied) {
        f->round++;
        found_round(f);
        return;
    }
    found_end(f, f->result ?: found_take(f->c, &f->begin, f->sentence));
}

static void found_answered(void *arg, const struct peer_answer *answered)
{
    struct answer *a = arg;
    struct found *f = a->f;
    const sluice_v1_Member *m = &f->member[a->i];
    sluice_v1_NodeReply reply;
    int status = node_reply_decode(&reply, answered);

    if (status < 0 && f->result == 0)
        f->result = REFUSE(f->sentence, status, "node %u at %s: %s", m->node, m->address,
                           reply.sentence[0] != '\0' ? reply.sentence : strerror(-status));
    if (status == 0 && f->round == ROUND_ASK) {
        f->status[a->i] = reply.status;
        if (f->result == 0 && reply.status.node != m->node)
            f->result = REFUSE(f->sentence, -EINVAL, "the node at %s is node %u, not node %u",
                               m->address, reply.status.node, m->node);
    }
    free(a);
    assert(f->open > 0);
    f->open--;
    found_next(f);
}

/* Asks each other node for its identity, then gives each the beginning. */
static void found_round(struct found *f)
{
    uint8_t bytes[sluice_v1_NodeRequest_size];
    sluice_v1_NodeRequest request = sluice_v1_NodeRequest_init_zero;
    const bool is_first = f->mode == FOUND_LOOK && f->c->beginning->note[0] == '\0';
    size_t n;

    request.which_body = f->round != ROUND_ASK ? sluice_v1_NodeRequest_bootstrap_tag
                                               : sluice_v1_NodeRequest_status_tag;
    if (f->round != ROUND_ASK)
        request.body.bootstrap = f->begin;
    else
        request.body.status.beginning = !f->c->state.copied; /* then only offers follow */
    n = node_request_encode(&request, bytes);
    f->open = 1; /* this function, while it asks */
    for (unsigned i = 0; i < f->members; i++) {
        struct answer *a;
        int e;

        if (f->round != ROUND_ASK && (f->member[i].node == f->lowest) == (f->round == ROUND_REST))
            continue;
        if (f->member[i].node == f->c->config.node) {
            if (f->round == ROUND_LOWEST) {
                f->result = found_take(f->c, &f->begin, f->sentence);
                cluster_wake(f->c);
            }
            node_tell_status(f->c, &f->status[i]);
            found_tell(f->c, &f->status[i]);
            continue;
        }
        a = malloc(sizeof *a);
        if (a == NULL) {
            f->result = REFUSE(f->sentence, -ENOMEM, "out of memory");
            break;
        }
        *a = (struct answer){ f, i };
        f->open++;
        e = peers_call(f->c->peers, (uint16_t)f->member[i].node, f->member[i].address, bytes, n,
                       is_first ? FIRST_LOOK_NS : FOUND_NS_MAX, found_answered, a);
        if (e < 0)
            found_answered(a, &(struct peer_answer){ .status = e, .body = "" });
    }
    f->open--;
    found_next(f);
}

static void found_run(void *arg)
{
    struct member member[CLUSTER_MEMBERS_MAX];
    struct found *f = arg;

    if (f->mode != FOUND_ORDERED) {
        assert(f->c->peers != NULL);
        found_round(f);
        return;
    }
    if (f->c->beginning->found != NULL || f->c->peers == NULL) {
        REFUSE(
            f->sentence, -EBUSY, "%s",
            f->c->peers == NULL
                ? "this node has no peer.listen, and is a cluster of one: set peer.listen, start "
                  "it again, and give its log to the others by `sluice cluster add`"
                : "another command is doing that now");
        f->result = -EBUSY;
        f->done = true;
        return;
    }
    if (f->c->log != NULL && f->c->state.copied) {
        f->done = true; /* it is working on the beginning that it was given */
        return;
    }
    if (f->c->log != NULL && state_has_log_id(&f->c->state)) {
        f->result = check_begun(f);
        f->done = true;
        return;
    }
    if (f->c->log != NULL && consensus_newest_members(f->c, member) == 1) {
        f->result = REFUSE(f->sentence, -EEXIST,
                           "node %u has a log of its own; `sluice cluster add` gives it to the "
                           "others",
                           f->c->config.node);
        f->done = true;
        return;
    }
    f->c->beginning->found = f;
    found_round(f);
}

int found_try(struct cluster *c, enum found_mode mode, const sluice_v1_Member *member,
              unsigned members, char sentence[LOG_ERROR_BYTES])
{
    struct found *f = calloc(1, sizeof *f);
    bool self = false, left;
    int e;

    if (f == NULL)
        return REFUSE(sentence, -ENOMEM, "out of memory");
    assert(members <= CLUSTER_MEMBERS_MAX);
    f->c = c;
    f->mode = mode;
    f->members = members;
    memcpy(f->member, member, members * sizeof *member);
    f->lowest = c->config.node;
    for (unsigned i = 0; i < members; i++) {
        self = self || member[i].node == c->config.node;
        f->lowest = member[i].node < f->lowest ? member[i].node : f->lowest;
    }
    if (!self || members < CLUSTER_VOTERS_MIN) {
        free(f);
        if (mode != FOUND_ORDERED)
            return REFUSE(sentence, -EINVAL,
                          "peer.founders does not list node %u: it waits to be added to a cluster",
                          c->config.node);
        return REFUSE(sentence, -EINVAL,
                      !self ? "the node that you ask, node %u, is not among them"
                            : "a cluster of fewer than three nodes does not survive the loss of "
                              "one; node %u stays alone without peer.listen",
                      c->config.node);
    }
    e = cluster_call(c, found_run, f);
    pthread_mutex_lock(&c->lock);
    while (e == 0 && !f->done && !c->ended && !c->interrupted)
        pthread_cond_wait(&c->changed, &c->lock);
    f->left = e == 0 && !f->done && !c->ended;
    if (e == 0)
        e = f->done ? f->result : -ESHUTDOWN;
    left = f->left;
    pthread_mutex_unlock(&c->lock);
    if (left)
        return REFUSE(sentence, e, "this node is being stopped");
    snprintf(sentence, LOG_ERROR_BYTES, "%s", f->sentence);
    free(f);
    return e;
}

int cluster_found(struct cluster *c, const sluice_v1_Member *member, unsigned members,
                  char sentence[LOG_ERROR_BYTES])
{
    return found_try(c, FOUND_ORDERED, member, members, sentence);
}

struct note_call {
    struct cluster *c;
    const char *sentence;
};

static void note_set(void *arg)
{
    const struct note_call *n = arg;
    struct beginning *b = n->c->beginning;

    if (!waits(n->c) || b->is_wiped || strcmp(b->note, n->sentence) == 0)
        return;
    snprintf(b->note, sizeof b->note, "%s", n->sentence);
    report_info("waiting", "%s", b->note);
}

void found_note(struct cluster *c, const char *sentence)
{
    (void)cluster_call(c, note_set, &(struct note_call){ c, sentence });
}
