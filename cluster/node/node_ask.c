/*
 * node_ask.c - sends requests of this process to a node, with the functions of cluster.h that wait
 * for the answer. The cluster thread passes them to the node that has to answer, which may be this
 * one.
 *
 * Thread: any but the cluster thread; functions with a struct ask as their `arg` are its own.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "cluster/failover/failover.h"
#include "cluster/node/node_call.h"
#include "cluster/node/node.h"
#include "cluster/node/upgrade.h"
#include "cluster/peers/peer.h"

#define RETRY_NS        (50 * NS_PER_MS) /* until there is a leader again, for example */
#define FENCED_NS       (3 * NS_PER_S)   /* fenced nodes: for a moment, or for long */
#define NEXT_ENTRY_NS   (2 * NS_PER_MS)  /* under load, the leader's next entry comes sooner */
#define BARRIER_NS_MAX  (200 * NS_PER_MS)
#define SETTING_NS_MAX  (10 * NS_PER_S)
#define SPREAD_NS       (20 * NS_PER_MS)  /* between the questions whether a change has spread */
#define LEASE_MARGIN_NS (100 * NS_PER_MS) /* for clocks that run at different rates */
#define ENDLESS_NS      (NS_PER_S * 86400 * 20) /* for a call that only its progress limits */

/* A request of this process. It is freed by the waiting thread or with the answer, whichever comes
 * later. */
struct ask {
    struct cluster *c;
    sluice_v1_NodeRequest request;
    uint16_t node;  /* 0: the leader */
    uint64_t epoch; /* 0: any, for a request to one node about itself */
    uint64_t timeout_ns;
    sluice_v1_NodeReply reply;
    int status;
    ask_take take; /* NULL: the answer is a NodeReply */
    void *take_arg;
    bool is_for_reconcile;
    bool answered, left; /* under c->lock */
    struct ask *next;    /* of those that are under way here; the cluster thread's */
};

static void ask_end(struct ask *a, int status)
{
    struct cluster *c = a->c;
    struct ask **at;
    bool left;

    assert(!a->answered && status <= 0);
    for (at = &c->asks; *at != NULL && *at != a; at = &(*at)->next) {
    }
    assert(*at == a);
    *at = a->next;
    if (a->is_for_reconcile)
        reconcile_asked(c, status, a->reply.index);
    pthread_mutex_lock(&c->lock);
    a->status = status;
    a->answered = true;
    left = a->left;
    pthread_cond_broadcast(&c->changed);
    pthread_mutex_unlock(&c->lock);
    if (left)
        free(a);
}

void ask_answered(struct ask *a, int status, const sluice_v1_NodeReply *reply)
{
    a->reply = *reply;
    ask_end(a, status);
}

/* The lock keeps the waiting thread, whose memory take() writes, from leaving meanwhile. */
static int take_bytes(struct ask *a, const struct peer_answer *answered)
{
    int e;

    assert(answered->there && answered->status == 0);
    pthread_mutex_lock(&a->c->lock);
    e = a->left ? -ETIMEDOUT : a->take(a->take_arg, answered->body, answered->bytes);
    pthread_mutex_unlock(&a->c->lock);
    return e;
}

static void on_reply(void *arg, const struct peer_answer *answered)
{
    struct ask *a = arg;

    if (a->take != NULL && answered->status == 0)
        ask_end(a, take_bytes(a, answered));
    else
        ask_end(a, node_reply_decode(&a->reply, answered));
}

/* A leader of the previous release would answer that its own upgrade is finished. Returns true if
 * the request is refused. */
static bool ask_refuse_early(const struct node_caller *self)
{
    const bool finishes = self->ask->request.which_body == sluice_v1_NodeRequest_finish_tag;
    const uint32_t lacking = finishes ? peers_lacking(self->c->peers, PEER_VERSION_MAX) : 0;

    assert(!self->ask->answered);
    if (lacking != 0)
        node_refuse(self, -EOPNOTSUPP, "%s: %s", cluster_lack(lacking).text, NEEDS_ALL_NODES);
    return lacking != 0;
}

static void ask_run(void *arg)
{
    struct ask *a = arg;
    struct cluster *c = a->c;
    const struct node_caller self = { .c = c, .ask = a, .epoch = a->epoch };
    uint16_t node = a->node;
    uint8_t bytes[sluice_v1_NodeRequest_size];
    int e;

    a->next = c->asks;
    c->asks = a;
    a->reply = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    /* A CALL carries this node's epoch to the leader. */
    if (!node_shares_epoch(&self) || ask_refuse_early(&self))
        return;
    if (node == 0 && c->log != NULL)
        node = consensus_leader(c);
    if (node == 0 || node == c->config.node || c->peers == NULL) {
        node_do(&self, &a->request);
        return;
    }
    e = peers_call(c->peers, node, NULL, bytes, node_request_encode(&a->request, bytes),
                   a->timeout_ns, on_reply, a);
    if (e < 0) {
        const char *said = peers_said(c->peers, node);

        node_refuse(&self, e == -ENOTCONN || e == -ENOENT ? -ENOTCONN : e,
                    "there is no connection to node %u%s%s", node, *said != '\0' ? ": " : "", said);
    }
}

/* On the cluster thread. */
void ask_for_reconcile(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request)
{
    struct ask *a = malloc(sizeof *a);

    if (a == NULL) {
        reconcile_asked(c, -ENOMEM, 0);
        return;
    }
    *a = (struct ask){ .c = c, .request = *request, .epoch = epoch, .timeout_ns = SETTING_NS_MAX };
    a->is_for_reconcile = a->left = true;
    ask_run(a);
}

/* Waits for the answer, with the lock. Returns false if it does not come in time; then the answer
 * frees a. */
static bool ask_wait(struct ask *a, uint64_t until_ns)
{
    struct cluster *c = a->c;

    while (!a->answered && !c->ended && !c->interrupted) {
        if (!thread_wait(&c->changed, &c->lock, until_ns))
            break;
    }
    a->left = !a->answered && !c->ended;
    return !a->left;
}

/* See cluster_ask_node_while(). */
struct ask_watch {
    uint64_t look_ns;
    bool (*goes_on)(void *arg);
    void *arg;
};

/* As ask_wait(), for as long as the watch wants. It releases the lock while it calls the watch. */
static bool ask_wait_watched(struct ask *a, const struct ask_watch *w)
{
    struct cluster *c = a->c;

    for (bool goes_on = true;;) {
        const bool there = ask_wait(a, clock_monotonic_ns() + (goes_on ? w->look_ns : 0));

        if (there || !goes_on || c->interrupted)
            return there;
        a->left = false;
        pthread_mutex_unlock(&c->lock);
        goes_on = w->goes_on(w->arg);
        pthread_mutex_lock(&c->lock);
    }
}

/* Sends the request of a, or else frees a. */
static int ask_send(struct ask *a, uint64_t until_ns)
{
    const uint64_t now = clock_monotonic_ns();
    int e;

    a->timeout_ns = until_ns > now ? until_ns - now : 1;
    e = cluster_call(a->c, ask_run, a);
    if (e < 0)
        free(a);
    return e;
}

/* Takes a, and waits for its answer. watch may be NULL. */
static int ask_receive(struct ask *a, uint64_t until_ns, const struct ask_watch *watch,
                       sluice_v1_NodeReply *ret)
{
    struct cluster *c = a->c;
    bool there, over;
    int e;

    pthread_mutex_lock(&c->lock);
    there = watch != NULL ? ask_wait_watched(a, watch) : ask_wait(a, until_ns + NS_PER_MS);
    over = c->interrupted;
    pthread_mutex_unlock(&c->lock);
    if (!there && over)
        return -ESHUTDOWN;
    if (!there) {
        snprintf(ret->sentence, sizeof ret->sentence, "no answer in time; it may still be done");
        return -ETIMEDOUT;
    }
    *ret = a->reply;
    e = a->answered ? a->status : -ESHUTDOWN;
    free(a);
    return e;
}

/* Sends a request once. */
static int ask_once(struct cluster *c, uint16_t node, uint64_t epoch,
                    const sluice_v1_NodeRequest *request, uint64_t until_ns,
                    const struct ask_watch *watch, sluice_v1_NodeReply *ret)
{
    struct ask *a = malloc(sizeof *a);

    if (a == NULL)
        return -ENOMEM;
    *a = (struct ask){ .c = c, .request = *request, .node = node, .epoch = epoch };
    return ask_send(a, until_ns) ?: ask_receive(a, until_ns, watch, ret);
}

int node_ask_begin(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                   uint64_t timeout_ns, ask_take take, void *arg, struct ask **ret)
{
    struct ask *a = malloc(sizeof *a);
    int e;

    assert(node != 0 && node != c->config.node);
    if (a == NULL)
        return -ENOMEM;
    *a = (struct ask){ .c = c, .request = *request, .node = node, .take = take, .take_arg = arg };
    e = ask_send(a, clock_monotonic_ns() + timeout_ns);
    if (e == 0)
        *ret = a;
    return e;
}

int node_ask_end(struct ask *a, uint64_t wait_ns)
{
    sluice_v1_NodeReply refusal;

    return ask_receive(a, clock_monotonic_ns() + wait_ns, NULL, &refusal);
}

struct epoch_asked {
    const struct cluster *c;
    uint64_t epoch;
    bool is_fenced;
};

static void epoch_run(void *arg)
{
    struct epoch_asked *a = arg;

    a->epoch = a->c->state.term >> CLUSTER_EPOCH_SHIFT;
    a->is_fenced = a->c->fenced;
}

/* Returns false if there is no time for another attempt. */
static bool pause_before(uint64_t until_ns)
{
    if (clock_monotonic_ns() + RETRY_NS > until_ns)
        return false;
    nanosleep(&(struct timespec){ .tv_nsec = (long)RETRY_NS }, NULL);
    return true;
}

uint64_t cluster_epoch(struct cluster *c, uint64_t timeout_ns)
{
    const uint64_t until = clock_monotonic_ns() + (timeout_ns < FENCED_NS ? timeout_ns : FENCED_NS);
    struct epoch_asked a = { .c = c };

    while (cluster_call(c, epoch_run, &a) == 0 && a.is_fenced && !cluster_is_over(c) &&
           pause_before(until)) {
    }
    return a.epoch;
}

int cluster_ask_in(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request,
                   uint64_t timeout_ns, sluice_v1_NodeReply *ret)
{
    const uint64_t until = clock_monotonic_ns() + timeout_ns;

    for (;;) {
        int e;

        *ret = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
        e = ask_once(c, 0, epoch, request, until, NULL, ret);
        if (e != -EAGAIN && e != -ENOTCONN)
            return e;
        if (cluster_is_over(c))
            return -ESHUTDOWN;
        if (!pause_before(until))
            return e;
    }
}

int cluster_ask(struct cluster *c, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                sluice_v1_NodeReply *ret)
{
    return cluster_ask_in(c, cluster_epoch(c, timeout_ns), request, timeout_ns, ret);
}

int cluster_ask_node(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                     uint64_t timeout_ns, sluice_v1_NodeReply *ret)
{
    *ret = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    return ask_once(c, node != 0 ? node : c->config.node, 0, request,
                    clock_monotonic_ns() + timeout_ns, NULL, ret);
}

int cluster_ask_node_while(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                           uint64_t look_ns, bool (*goes_on)(void *arg), void *arg,
                           sluice_v1_NodeReply *ret)
{
    const struct ask_watch watch = { look_ns, goes_on, arg };

    *ret = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    return ask_once(c, node != 0 ? node : c->config.node, 0, request,
                    clock_monotonic_ns() + ENDLESS_NS, &watch, ret);
}

/* A follower learns of a commit with the leader's next message, which on a quiet log is only its
 * heartbeat. So it asks for a barrier, whose entry brings that news at once. It does not depend on
 * the answer, since the record may still come from any leader. */
int cluster_wait_receipted(struct cluster *c, uint64_t index, uint64_t timeout_ns)
{
    static const sluice_v1_NodeRequest barrier = { .which_body =
                                                       sluice_v1_NodeRequest_barrier_tag };
    const uint64_t last_ns = c->receipted_ns + CLUSTER_RECEIPTED_NS;
    uint64_t now_ns = clock_monotonic_ns();
    const uint64_t until_ns = MIN(last_ns, now_ns + timeout_ns);
    sluice_v1_NodeReply reply;

    if (cluster_commit_index(c) >= index)
        return 0;
    if (now_ns >= until_ns)
        return -ETIMEDOUT;
    if (cluster_wait(c, index, NEXT_ENTRY_NS) == 0)
        return 0;
    (void)ask_once(c, 0, cluster_epoch(c, 0), &barrier, MIN(until_ns, now_ns + BARRIER_NS_MAX),
                   NULL, &reply);
    now_ns = clock_monotonic_ns();
    return cluster_wait(c, index, until_ns - MIN(now_ns, until_ns));
}

/* The change is in force here, too, when this returns. */
static int64_t ask_commit(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request,
                          char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeReply reply;
    int e = cluster_ask_in(c, epoch, request, SETTING_NS_MAX, &reply);

    if (e == 0) {
        e = cluster_wait(c, reply.index, SETTING_NS_MAX);
        if (e == -ETIMEDOUT)
            snprintf(reply.sentence, sizeof reply.sentence,
                     "the change is committed, at index %" PRIu64
                     ", but this node is behind, and does not have it yet",
                     (uint64_t)reply.index);
    }
    snprintf(sentence, LOG_ERROR_BYTES, "%s",
             e < 0 && !reply.sentence[0] ? strerror(-e) : reply.sentence);
    return e < 0 ? e : (int64_t)reply.index;
}

int64_t cluster_propose_setting(struct cluster *c, uint64_t epoch, const sluice_v1_Setting *setting,
                                char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_setting_tag };

    request.body.setting = *setting;
    return ask_commit(c, epoch, &request, sentence);
}

int64_t cluster_begins(struct cluster *c, uint64_t epoch, const sluice_v1_Begins *b,
                       char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_begins_tag };

    request.body.begins = *b;
    return ask_commit(c, epoch, &request, sentence);
}

int64_t cluster_finish_upgrade(struct cluster *c, const sluice_v1_Audit *audit,
                               char sentence[LOG_ERROR_BYTES])
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_finish_tag };

    request.body.finish = *audit;
    return ask_commit(c, cluster_epoch(c, SETTING_NS_MAX), &request, sentence);
}

/* --- this node ----------------------------------------------------------------------------------
 */

struct self {
    struct cluster *c;
    sluice_v1_NodeStatus *ret;
    uint64_t *connected_ns;
};

static void self_run(void *arg)
{
    const struct self *s = arg;

    node_tell_status(s->c, s->ret);
    for (unsigned i = 0; s->connected_ns != NULL && i < s->ret->members_count; i++)
        s->connected_ns[i] =
            s->c->peers == NULL
                ? 0
                : peers_connected_ns(s->c->peers, (uint16_t)s->ret->members[i].node);
}

int cluster_self(struct cluster *c, sluice_v1_NodeStatus *ret,
                 uint64_t ret_connected_ns[CLUSTER_MEMBERS_MAX])
{
    struct self s = { c, ret, ret_connected_ns };

    return cluster_call(c, self_run, &s);
}

struct first_follower {
    struct cluster *c;
    uint16_t node, self;
};

static void first_follower_run(void *arg)
{
    struct first_follower *f = arg;
    struct cluster *c = f->c;
    struct member m[CLUSTER_MEMBERS_MAX];
    const int n = c->log != NULL ? consensus_newest_members(c, m) : 0;

    f->self = c->config.node;
    for (int i = 0; i < n; i++) {
        const uint16_t node = m[i].node;

        if (node != consensus_leader(c) && m[i].region == c->config.region &&
            (node == f->self || peers_connected_ns(c->peers, node) != 0) &&
            (f->node == 0 || node < f->node))
            f->node = node;
    }
}

uint16_t cluster_first_follower(struct cluster *c, uint16_t *ret_self)
{
    struct first_follower f = { .c = c };

    (void)cluster_call(c, first_follower_run, &f);
    *ret_self = f.self;
    return f.node ?: f.self;
}

struct figures_given {
    struct cluster *c;
    const sluice_v1_RuleFigures *figures;
};

static void figures_run(void *arg)
{
    const struct figures_given *f = arg;

    f->c->figures = *f->figures;
}

int cluster_set_figures(struct cluster *c, const sluice_v1_RuleFigures *figures)
{
    struct figures_given f = { c, figures };

    return cluster_call(c, figures_run, &f);
}

struct beginning_asked {
    const struct cluster *c;
    sluice_v1_Begins *ret;
};

static void beginning_run(void *arg)
{
    const struct beginning_asked *b = arg;

    *b->ret = b->c->engine->begins;
}

int cluster_beginning(struct cluster *c, sluice_v1_Begins *ret)
{
    struct beginning_asked b = { c, ret };

    return cluster_call(c, beginning_run, &b);
}

struct lacking_asked {
    const struct cluster *c;
    uint16_t version;
    uint32_t node;
};

static void lacking_run(void *arg)
{
    struct lacking_asked *l = arg;

    assert(l->node == 0);
    l->node = upgrade_lacking(l->c, l->version);
}

int cluster_lacking(struct cluster *c, uint16_t version)
{
    struct lacking_asked l = { c, version, 0 };
    const int e = cluster_call(c, lacking_run, &l);

    return e < 0 ? e : (int)l.node;
}

/* --- all members --------------------------------------------------------------------------------
 */

struct all {
    struct cluster *c;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    unsigned members;
};

static void all_run(void *arg)
{
    struct all *a = arg;
    sluice_v1_NodeStatus status;

    node_tell_status(a->c, &status);
    a->members = status.members_count;
    memcpy(a->member, status.members, sizeof a->member);
}

struct all_start {
    struct ask *ask[CLUSTER_MEMBERS_MAX];
    unsigned n;
};

static void all_ask(void *arg)
{
    struct all_start *s = arg;

    for (unsigned i = 0; i < s->n; i++)
        ask_run(s->ask[i]);
}

int cluster_ask_all(struct cluster *c, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                    sluice_v1_Member member[CLUSTER_MEMBERS_MAX],
                    sluice_v1_NodeReply ret[CLUSTER_MEMBERS_MAX])
{
    const uint64_t until = clock_monotonic_ns() + timeout_ns;
    struct all all = { .c = c };
    struct all_start start = { .n = 0 };
    int e = cluster_call(c, all_run, &all);

    if (e < 0)
        return e;
    for (unsigned i = 0; i < all.members; i++) {
        struct ask *a = calloc(1, sizeof *a);

        if (a == NULL)
            break;
        *a = (struct ask){ .c = c, .timeout_ns = timeout_ns, .node = (uint16_t)all.member[i].node };
        a->request = *request;
        start.ask[start.n++] = a;
    }
    e = cluster_call(c, all_ask, &start);
    for (unsigned i = 0; i < start.n; i++) {
        struct ask *a = start.ask[i];
        bool there, has_answered = false;

        member[i] = all.member[i];
        ret[i] = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
        pthread_mutex_lock(&c->lock);
        there = e < 0 || ask_wait(a, until + NS_PER_MS);
        pthread_mutex_unlock(&c->lock);
        if (there) {
            ret[i] = a->reply;
            has_answered = e == 0 && a->status == 0;
            free(a);
        }
        if (!has_answered && ret[i].sentence[0] == '\0')
            snprintf(ret[i].sentence, sizeof ret[i].sentence, "no answer");
    }
    return e < 0 ? e : (int)start.n;
}

int cluster_members(struct cluster *c, uint64_t timeout_ns,
                    sluice_v1_Member member[CLUSTER_MEMBERS_MAX],
                    sluice_v1_NodeReply ret[CLUSTER_MEMBERS_MAX])
{
    static const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };

    return cluster_ask_all(c, &status, timeout_ns, member, ret);
}

struct all_heard {
    struct cluster *c;
    int n;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX];
};

static void all_heard_run(void *arg)
{
    const struct all_heard *h = arg;

    assert(h->n <= (int)CLUSTER_MEMBERS_MAX);
    for (int i = 0; i < h->n; i++) {
        if (h->reply[i].has_status)
            forget_heard(h->c, &h->reply[i].status);
    }
}

int cluster_follow_removals(struct cluster *c, uint64_t timeout_ns)
{
    struct all_heard *h = calloc(1, sizeof *h);
    int e;

    if (h == NULL)
        return -ENOMEM;
    h->c = c;
    h->n = cluster_members(c, timeout_ns, h->member, h->reply);
    e = h->n < 0 ? h->n : cluster_call(c, all_heard_run, h);
    free(h);
    return e;
}

void node_calls_end(struct cluster *c)
{
    propose_abandon(c);
    while (c->asks != NULL)
        ask_end(c->asks, -ESHUTDOWN);
}

static bool all_have_applied(const sluice_v1_NodeReply *reply, int n, uint64_t epoch,
                             uint64_t index)
{
    for (int i = 0; i < n; i++) {
        const sluice_v1_NodeStatus *s = &reply[i].status;

        if (!reply[i].has_status || s->epoch != epoch || s->applied_index < index)
            return false;
    }
    return n > 0;
}

int cluster_spread_types(struct cluster *c, char sentence[LOG_ERROR_BYTES])
{
    const uint64_t epoch = cluster_epoch(c, 0), index = cluster_commit_index(c);
    const uint64_t until_ns = clock_monotonic_ns() + CLUSTER_TYPE_LEASE_NS + LEASE_MARGIN_NS;
    sluice_v1_NodeReply *reply = calloc(CLUSTER_MEMBERS_MAX, sizeof *reply);
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    int e = reply != NULL ? 0 : -ENOMEM;

    for (uint64_t now_ns = clock_monotonic_ns(); e == 0 && now_ns < until_ns;
         now_ns = clock_monotonic_ns()) {
        const int n = cluster_members(c, until_ns - now_ns, member, reply);

        if (all_have_applied(reply, n, epoch, index))
            break;
        nanosleep(&(struct timespec){ .tv_nsec = (long)SPREAD_NS }, NULL);
        e = cluster_is_over(c) ? -ESHUTDOWN : 0;
    }
    if (e < 0)
        snprintf(sentence, LOG_ERROR_BYTES,
                 "the change is committed, but other nodes may not have it yet: %s", strerror(-e));
    free(reply);
    return e;
}
