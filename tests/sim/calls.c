/*
 * calls.c - passes the requests of a job to another node, which the daemon does over its
 * connections. A request or its answer is lost if the link is blocked, or a node crashes.
 *
 * Checked: no request is carried out in a later epoch than its own.
 */
#include "tests/sim/loans.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/node/node_call.h"

#define STALL_NS (8 * NS_PER_S)

static struct pending {
    uint64_t id;
    struct sim_node *asker;
    sluice_v1_NodeReply *reply;
    int status; /* 1: there is no answer yet */
    struct pending *next;
    ask_take take; /* NULL: the answer is a NodeReply */
    void *take_arg;
    uint64_t until_ns;
} * pendings;

static bool is_blocked(const struct sim_node *from, const struct sim_node *to)
{
    return sim.now_ns < sim.link[number_of(from)][number_of(to)].blocked_ns;
}

/* The nodes have no connections here, so the links say who is connected. */
WRAP(peers_connected_ns);
uint64_t __wrap_peers_connected_ns(const struct peers *p, uint16_t node)
{
    return sim.node[node].c != NULL && !is_blocked(sim.current, &sim.node[node]);
}

WRAP(peers_reply);
void __wrap_peers_reply(struct peers *p, const struct peer_caller *to, int status, const void *body,
                        size_t bytes)
{
    for (struct pending *w = pendings; w != NULL; w = w->next) {
        if (w->id != to->id || sim.current->is_dying || is_blocked(sim.current, w->asker))
            continue;
        if (w->take != NULL && status == 0)
            w->status = w->take(w->take_arg, body, bytes);
        else
            w->status =
                node_reply_decode(w->reply, &(struct peer_answer){ true, status, body, bytes });
        fibers_tell(w->asker);
    }
}

/* w has its reply, and its take if it has one. call_end() follows, unless this fails. */
static int call_begin(struct pending *w, struct sim_node *to, uint64_t epoch,
                      const sluice_v1_NodeRequest *request, uint64_t timeout_ns)
{
    static uint64_t ids;
    struct sim_node *n = sim.current;
    const bool is_far = region_of(number_of(n)) != region_of(number_of(to));

    w->id = ++ids;
    w->asker = n;
    w->status = 1;
    w->until_ns = sim.now_ns + timeout_ns;
    *w->reply = (sluice_v1_NodeReply)sluice_v1_NodeReply_init_zero;
    if (!fiber_pause(between(100 * NS_PER_US, is_far ? sim.wan_ns : NS_PER_MS)))
        return -ESHUTDOWN;
    if (to->c == NULL || is_blocked(n, to) || sim.now_ns < to->stopped_ns)
        return -ENOTCONN;
    w->next = pendings;
    pendings = w;
    machine_enter(to);
    node_do(&(struct node_caller){ .c = to->c,
                                   .remote = { .id = w->id,
                                               .epoch = epoch,
                                               .node = (uint16_t)number_of(n),
                                               .member = operator_role(to->c, number_of(n)) >= 0 },
                                   .epoch = epoch },
            request);
    to->turn_ns = sim.now_ns;
    machine_enter(n);
    return 0;
}

static int call_end(struct pending *w, uint64_t until_ns)
{
    struct pending **at = &pendings;

    while (w->status > 0 && sim.now_ns < until_ns && fiber_await(until_ns)) {
    }
    while (*at != w)
        at = &(*at)->next;
    *at = w->next;
    return w->status <= 0 ? w->status : w->asker->is_dying ? -ESHUTDOWN : -ETIMEDOUT;
}

static int call(struct sim_node *to, uint64_t epoch, const sluice_v1_NodeRequest *request,
                uint64_t timeout_ns, sluice_v1_NodeReply *ret)
{
    struct pending w = { .reply = ret };

    return call_begin(&w, to, epoch, request, timeout_ns) ?: call_end(&w, w.until_ns);
}

/* Stands for the struct ask of node_ask.c. */
struct asked_bytes {
    struct pending pending;
    sluice_v1_NodeReply refusal;
};

int calls_ask_begin(struct sim_node *to, const sluice_v1_NodeRequest *request, uint64_t timeout_ns,
                    ask_take take, void *arg, struct ask **ret)
{
    struct asked_bytes *a = malloc(sizeof *a);
    int e;

    if (a == NULL)
        return -ENOMEM;
    a->pending = (struct pending){ .reply = &a->refusal, .take = take, .take_arg = arg };
    e = call_begin(&a->pending, to, 0, request, timeout_ns);
    if (e < 0)
        free(a);
    else
        *ret = (struct ask *)a;
    return e;
}

WRAP(node_ask_end);
int __wrap_node_ask_end(struct ask *ask, uint64_t wait_ns)
{
    struct asked_bytes *a = (struct asked_bytes *)ask;
    const int e = call_end(&a->pending, MIN(a->pending.until_ns, sim.now_ns + wait_ns));

    free(a);
    return e;
}

static bool failover_is_near(void)
{
    for (unsigned i = 1; i <= sim.nodes; i++) {
        if (sim.node[i].c != NULL && sim.node[i].c->failover->step != FAILOVER_NONE)
            return true;
    }
    return sim.failover_ns < sim.now_ns + NS_PER_S;
}

static bool knows_later_leader(struct cluster *c, uint64_t epoch)
{
    return c->state.term >> CLUSTER_EPOCH_SHIFT > epoch && c->log != NULL && !c->fenced &&
           consensus_leader(c) != 0;
}

/* By chance alone, a job would hardly ever wake up just after its node has rejoined. */
static void outlast_failover(struct cluster *c, uint64_t epoch)
{
    const uint64_t until_ns = sim.now_ns + STALL_NS;

    while (!knows_later_leader(c, epoch)) {
        if (sim.current->is_dying || sim.now_ns > until_ns || !fiber_pause(100 * NS_PER_MS))
            return;
    }
    reach(RARE_STALE_REQUEST);
}

/* A job may stand still between making a request and sending it. */
WRAP(cluster_ask_in);
int __wrap_cluster_ask_in(struct cluster *c, uint64_t epoch, const sluice_v1_NodeRequest *request,
                          uint64_t timeout_ns, sluice_v1_NodeReply *ret)
{
    uint64_t present;
    uint16_t leader;
    int e;

    if (sim.stalls_requests && !sim.healing && epoch != 0 && failover_is_near())
        outlast_failover(c, epoch);
    else if (sim.fails_over && !sim.cuts_uploads && !sim.healing && chance(sim.has_trades ? 1 : 15))
        (void)fiber_pause(draw(4 * NS_PER_S));
    present = c->state.term >> CLUSTER_EPOCH_SHIFT;
    leader = c->log != NULL ? consensus_leader(c) : 0;
    /* As the daemon does: the node judges the request's epoch, and its call has its own. */
    if (leader != 0 && leader != c->config.node && epoch != 0 &&
        node_shares_epoch(&(struct node_caller){ .c = c, .epoch = epoch }))
        e = call(&sim.node[leader], present, request, timeout_ns, ret);
    else
        e = __real_cluster_ask_in(c, epoch, request, timeout_ns, ret);
    if (e == 0 && epoch != 0 && epoch < present)
        violation("node %u has a request of an earlier epoch carried out", number_of(sim.current));
    return e;
}

WRAP(cluster_ask_node);
int __wrap_cluster_ask_node(struct cluster *c, uint16_t node, const sluice_v1_NodeRequest *request,
                            uint64_t timeout_ns, sluice_v1_NodeReply *ret)
{
    if (node == 0 || node == c->config.node)
        return __real_cluster_ask_node(c, node, request, timeout_ns, ret);
    return call(&sim.node[node], 0, request, timeout_ns, ret);
}
