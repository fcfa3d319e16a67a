/*
 * operate_problems.c - gathers the state of the node's parts, and makes the list of problems of it.
 *
 * Thread:  an operation's or a task's, several at a time.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "daemon/state/operate.h"
#include "serve/health/caps.h"
#include "serve/problem.h"
#include "store/rules/rules.h"

struct gathered {
    sluice_v1_StatusResponse status;
    struct status_list list;
    struct cluster_rules rules;
    struct caps caps;
};

struct checking {
    struct problem_sink to;
    uint64_t now_ns, node_lag_ns;
    bool has_any;   /* there is a named subscription */
    bool has_still; /* a subscription has not moved for a while */
};

static void note_still(void *arg, struct shares s)
{
    struct checking *c = arg;

    c->has_any = true;
    c->has_still |= problems_is_still(s, c->now_ns);
}

static void check_subscription(void *arg, struct shares s)
{
    const struct checking *c = arg;

    problems_check_subscription(&c->to, s, c->now_ns, c->node_lag_ns);
}

static void check_refusals(struct timeline *t, const struct problem_sink *to)
{
    problems_check_refusals(
        to, timeline_last_minute(t, TIMELINE_REFUSED) + timeline_last_minute(t, TIMELINE_DROPPED),
        timeline_last_minute(t, TIMELINE_EVENTS) + timeline_last_minute(t, TIMELINE_DUPLICATES));
}

int pipeline_problems(struct pipeline *p, sluice_v1_ClusterStatusResponse *cluster,
                      char error[ADMIN_ERROR_BYTES])
{
    struct checking c = { .to.list = &cluster->problems, .now_ns = clock_unix_ns() };
    const uint64_t archive_s = p->config->archive.delay_s_max + PROBLEMS_GRACE_S;
    const struct problem_limits limits = {
        .reserve_bytes = p->config->log.disk_free_bytes_min,
        .archive_s = archive_s,
        .table_s = p->config->table.delay_s_max + PROBLEMS_GRACE_S,
        .events_due = timeline_log_events_ago(&p->timeline, archive_s),
    };
    struct gathered *g = alloc_sparse(sizeof *g);
    struct admin_source source;
    uint64_t redriving;
    int e = 0;

    if (g == NULL)
        return refuse(error, -ENOMEM, "no memory");
    cluster->has_problems = true;
    pipeline_admin_source(p, p->committed, &source);
    source.status(p, &g->status, &g->list);
    if (g->list.error < 0)
        e = refuse(error, g->list.error, "no memory");
    problems_check_node(&c.to, &g->status, &g->list, cluster, &limits, c.now_ns);
    check_refusals(&p->timeline, &c.to);
    pipeline_caps(p, &g->caps);
    caps_check(&c.to, &g->caps);
    if (g->status.has_rules && bus_copy_rules(p->cluster, p->store, &g->rules) < 0)
        e = refuse(error, -ESHUTDOWN, "this node is being stopped");
    for (uint32_t i = 0; e == 0 && i < g->rules.n; i++) {
        const sluice_v1_RuleState *r = &g->rules.rule[i];

        problems_check_rule(&c.to, r, rules_letters(&g->rules, r->id, &redriving), c.now_ns);
    }
    c.node_lag_ns = g->status.lag_ns;
    if (e == 0 && g->status.commit_index > 0)
        e = pipeline_subscriptions_each(p, LAGS_NONE, note_still, &c, error);
    /* Only a share that stands still needs its lag. */
    if (e == 0 && c.has_any)
        e = pipeline_subscriptions_each(p, c.has_still ? LAGS_OF_LOG : LAGS_NONE,
                                        check_subscription, &c, error);
    status_list_fini(&g->list);
    alloc_sparse_free(g, sizeof *g);
    return e;
}
